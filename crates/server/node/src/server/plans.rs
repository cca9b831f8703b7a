//! Checks that reject changes that the core considers risky, or that a member's release does not support.

use cartwheel_core::id::NodeId;
use cartwheel_core::membership::{Cluster, NotReadyReason, Plan, PlanRisks};

use super::Server;
use crate::admin::cluster::Names;
use crate::admin::error::{AdminError, AdminErrorKind};
use crate::config::Member;
use crate::config::addresses::{Addresses, can_raise_n};
use crate::server::error::RunError;

impl Server {
    /// Stops the server if this node is gone from the cluster and may rejoin under a new name. Also warns,
    /// once, if the cluster has several members but the configuration lists only this node.
    pub(super) fn check_members(&mut self) {
        let status = self.node.status();
        let cluster = status.cluster();

        // A node with a stale copy may still have writes to hand off. The core decides when its data can be
        // quarantined.
        let has_stale_copy = matches!(
            status.held_back(self.now.monotonic),
            Some(NotReadyReason::OldCopy { .. })
        );
        if self.may_rejoin && cluster.is_gone(status.node()) && !has_stale_copy {
            let contacts = cluster.active().map(|node| &cluster.members[&node].contact.value);
            let members = contacts.filter_map(|contact| {
                let addresses = Addresses::parse(&contact.address)?;
                Some(Member::new(contact.name.clone(), addresses.peer))
            });
            let name = cluster.next_name(&self.about.node);
            self.stop_reason = Some(RunError::Gone {
                name,
                members: members.collect(),
            });
        }

        if self.lists_only_itself && cluster.active().count() > 1 {
            self.lists_only_itself = false;
            tracing::warn!(
                "this node would bootstrap a new cluster if it lost its disk; replace the [[member]] \
                 in its configuration with the other members"
            );
        }
    }

    /// Rejects a plan that a node's release does not support. Unless forced, also rejects one that may remove
    /// the last copy of some data, or that must wait for an unreachable node.
    pub(super) fn check_commit(&self, plan: &Plan, is_forced: bool) -> Result<(), AdminError> {
        let status = self.node.status();
        let cluster = status.cluster();
        let [_, next_n] = plan.ring.n_of_sets();
        if next_n > cluster.n {
            check_releases(cluster, &cluster.participants(plan))?;
        }

        let PlanRisks {
            last_copies, awaited, ..
        } = cluster.risks_of_commit(plan, &self.unreachable());
        if last_copies > 0 && !is_forced {
            let message = format!(
                "n is still being raised, so the plan may remove the only copies of \
                    {last_copies} partitions; restart their homes and `clear` the plan, or abandon that \
                    data with --force"
            );
            return Err(AdminError::new(AdminErrorKind::LastCopy, message));
        }

        let stopped = Names(cluster).all(&awaited).join(", ");
        if stopped.is_empty() || is_forced {
            return Ok(());
        }
        let message = format!(
            "the change cannot finish without {stopped}, which this node cannot reach; \
            start it or repair the network, or `clear` the plan; if it is dead, stage `remove` or `replace --dead`, which loses any \
            writes that only it has; with --force, the change waits for it"
        );
        Err(AdminError::new(AdminErrorKind::Stopped, message))
    }

    /// Rejects a cancellation that must wait for an unreachable node.
    pub(super) fn check_cancel(&self, dead: &[NodeId]) -> Result<(), AdminError> {
        let cluster = self.node.status().cluster();
        let risks = cluster.risks_of_cancel(dead, &self.unreachable());
        let stopped = Names(cluster).all(&risks.awaited).join(", ");
        if stopped.is_empty() {
            return Ok(());
        }

        let message = format!(
            "{stopped} would have to hand over its copies, but this node cannot reach it; \
             start it, or name it with --dead, which loses any writes that only it has"
        );
        Err(AdminError::new(AdminErrorKind::Stopped, message))
    }

    fn unreachable(&self) -> Vec<NodeId> {
        self.node.status().unreachable(|node| self.peers.has_failed(node))
    }
}

/// Checks that all `nodes` support a raised N. An earlier release would keep using the original N, so its
/// quorums would not overlap with the other nodes'.
fn check_releases(cluster: &Cluster, nodes: &[NodeId]) -> Result<(), AdminError> {
    let Some(old) = nodes
        .iter()
        .find(|node| !can_raise_n(&cluster.members[node].contact.value))
    else {
        return Ok(());
    };

    let message = format!(
        "{} runs an earlier release, which only supports the original n; upgrade it first",
        Names(cluster).of(*old)
    );
    Err(AdminError::new(AdminErrorKind::OldRelease, message))
}
