//! Checks a change against what only the driver knows: which nodes run, and which release they have.

use cartwheel_core::id::NodeId;
use cartwheel_core::membership::{Change, Cluster, MemberStatus, Plan};

use super::Server;
use crate::admin::cluster::{AdminError, Names, abandoned_partitions};
use crate::lifecycle::start::RunError;
use crate::peers::contact::can_raise_n;
use crate::peers::generation::next_name;

impl Server {
    /// Compares the members with what this node's configuration says.
    pub(super) fn check_members(&mut self) {
        let status = self.node.status();
        let cluster = status.cluster();
        if self.may_rejoin && cluster.is_gone(status.node()) {
            self.stop_reason = Some(RunError::Gone(next_name(cluster, &self.about.node)));
        }
        if self.lists_only_itself && cluster.active().count() > 1 {
            self.lists_only_itself = false;
            tracing::warn!(
                "this node would found another cluster if it lost its disk; replace the [[member]] in its configuration with the other members"
            );
        }
    }

    /// Every step of a change waits for every member. A removal may go on without them, because other removals may have to follow.
    pub(super) fn check_commit(&self, plan: &Plan, is_forced: bool) -> Result<(), AdminError> {
        let status = self.node.status();
        let cluster = status.cluster();
        let newcomers = plan.changes.iter().filter_map(|(node, change)| match change {
            Change::Join(_) => Some(*node),
            Change::Replace { with, .. } => Some(*with),
            _ => None,
        });
        let is_dead = |node: &NodeId| plan.changes.get(node).is_some_and(Change::is_forced);
        let needed: Vec<NodeId> = cluster.active().chain(newcomers).filter(|node| !is_dead(node)).collect();
        if plan.ring.n_of_sets()[1] > cluster.n {
            check_releases(cluster, &needed)?;
        }
        let abandoned = abandoned_partitions(cluster, plan);
        if abandoned > 0 && cluster.homes_per_get() < cluster.homes_per_key() && !is_forced {
            let message = format!(
                "n is still being raised, so the plan may remove the only copies of {abandoned} partitions; start their homes \
                 again and `clear` the plan, or give that data up with --force"
            );
            return Err(AdminError::new("last_copy", message));
        }
        let stopped = self.stopped(&needed);
        if stopped.is_empty() || is_forced || plan.changes.values().any(Change::is_forced) {
            return Ok(());
        }
        let message = format!(
            "the change cannot end without {stopped}, which this node cannot reach; start it, or stage `remove` if it is dead, or \
             `clear` the plan; with --force, the change waits for it"
        );
        Err(AdminError::new("stopped", message))
    }

    /// A newcomer may hold copies of acknowledged writes, so only an operator can declare it dead.
    pub(super) fn check_cancel(&self, dead: &[NodeId]) -> Result<(), AdminError> {
        let mut newcomers = self.node.status().cluster().newcomers();
        newcomers.retain(|node| !dead.contains(node));
        match self.stopped(&newcomers) {
            stopped if stopped.is_empty() => Ok(()),
            stopped => Err(AdminError::new(
                "stopped",
                format!(
                    "{stopped} would have to hand over its copies, but this node cannot reach it; start it, or name it with --dead"
                ),
            )),
        }
    }

    /// Returns the names of those `nodes` that do not answer.
    fn stopped(&self, nodes: &[NodeId]) -> String {
        let status = self.node.status();
        let (cluster, silent) = (status.cluster(), [status.down(), status.suspected()]);
        let is_silent = |node: &NodeId| {
            cluster.status(*node) != Some(MemberStatus::Joining) && silent.iter().any(|it| it.contains(node))
        };
        let stopped = nodes.iter().copied().filter(|node| is_silent(node) || self.peers.has_failed(*node));
        Names(cluster).all(&Vec::from_iter(stopped)).join(", ")
    }
}

/// An earlier release would go on with the founding N, so its quorums would miss those of the others.
fn check_releases(cluster: &Cluster, nodes: &[NodeId]) -> Result<(), AdminError> {
    let Some(old) = nodes.iter().find(|node| !can_raise_n(&cluster.members[node].contact.value)) else {
        return Ok(());
    };
    let message = format!(
        "{} runs an earlier release, which knows only the founding n; upgrade it first",
        Names(cluster).of(*old)
    );
    Err(AdminError::new("old_release", message))
}
