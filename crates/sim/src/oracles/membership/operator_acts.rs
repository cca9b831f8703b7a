//! Part of `RingConverge`: a membership change that a node acknowledged takes effect, unless that node loses
//! its disk or a later action overrides it.

use std::collections::BTreeSet;
use std::sync::Arc;

use cartwheel_check::{Skip, ViolationKind};
use cartwheel_core::id::{CallId, NodeId};
use cartwheel_core::membership::{Change, Cluster, MemberStatus};
use cartwheel_core::ring::{Phase, Ring, RingEpoch};
use cartwheel_core::{AdminOp, AdminRequest, Input, Output};

use crate::oracles::Findings;
use crate::oracles::facts::{Scene, Subscriber};
use crate::oracles::findings::found;
use crate::scenario::invariant::Invariant;
use crate::util::words::seconds;

#[derive(Debug, Default)]
pub struct OperatorActOracle {
    /// The calls whose effect must persist.
    calls: BTreeSet<(NodeId, CallId)>,
    acknowledged: Vec<AcknowledgedAction>,
    was_cancel_tried: bool,
    /// The epoch of the latest ring change that an operator has tried to cancel.
    cancelled_epoch: RingEpoch,
    second_leaves: Vec<SecondLeave>,
}

#[derive(Debug)]
struct AcknowledgedAction {
    node: NodeId,
    at_ns: u64,
    /// The cluster state that the node had saved at the time.
    saved: Arc<Cluster>,
}

/// A commit that makes `member` leave, on a `node` that knows an earlier leave was cancelled. A later cancel
/// voids it.
#[derive(Debug)]
struct SecondLeave {
    node: NodeId,
    call: CallId,
    member: NodeId,
    requested_ns: u64,
}

impl Subscriber for OperatorActOracle {
    fn received(&mut self, Scene { snapshot, .. }: Scene<'_>, node: NodeId, input: &Input) {
        let Input::Admin(AdminRequest { call, op }) = input else {
            return;
        };
        let cluster = snapshot.status(node).map(|status| status.cluster());
        match op {
            AdminOp::Cancel { .. } => self.on_cancel(cluster),
            AdminOp::Commit { .. } => {
                if let Some(cluster) = cluster {
                    self.on_commit(snapshot.at_ns, node, *call, cluster);
                }
            }
            _ => {}
        }

        if matches!(op, AdminOp::Commit { .. } | AdminOp::Cancel { .. }) {
            self.calls.insert((node, *call));
        }
    }

    fn emitted(&mut self, Scene { snapshot, .. }: Scene<'_>, node: NodeId, output: &Output) {
        let Output::AdminReply(reply) = output else { return };
        let must_persist = self.calls.remove(&(node, reply.call));
        if reply.result.is_err() {
            self.second_leaves
                .retain(|leave| (leave.node, leave.call) != (node, reply.call));
        } else if must_persist && let Some(saved) = &snapshot.disk(node).cluster {
            self.acknowledged.push(AcknowledgedAction {
                node,
                at_ns: snapshot.at_ns,
                saved: saved.clone(),
            });
        }
    }

    fn ended(
        &mut self,
        Scene {
            snapshot,
            evidence,
            findings,
        }: Scene<'_>,
        _: &Ring,
    ) {
        // A run that did not settle is reported elsewhere.
        let Some(status) = snapshot.statuses().find(|status| status.serves()) else {
            return;
        };
        let last = status.cluster();
        if last.ring.phase().is_some() {
            return;
        }

        let is_lost = |node: NodeId, since_ns| {
            evidence.losses.is_cluster_state_lost_since(since_ns, node) || !snapshot.process(node).exists
        };
        self.check_second_leaves(snapshot.at_ns, last, is_lost, findings);
        self.check_acknowledged(last, is_lost, findings);
    }
}

impl OperatorActOracle {
    fn on_cancel(&mut self, cluster: Option<&Cluster>) {
        self.was_cancel_tried = true;
        self.second_leaves.clear();

        if let Some(Cluster { ring, .. }) = cluster
            && ring.phase() == Some(Phase::Copying)
        {
            self.cancelled_epoch = self.cancelled_epoch.max(ring.epoch());
        }
    }

    fn on_commit(&mut self, requested_ns: u64, node: NodeId, call: CallId, cluster: &Cluster) {
        // A node that has not heard of a cancelled change may commit it again. The cancel applies to that too.
        if cluster.ring.phase().is_some() || cluster.ring.epoch() < self.cancelled_epoch {
            return;
        }

        for (&member, change) in &cluster.staged.value {
            if *change == Change::Leave && has_begun_to_leave(cluster, member) {
                self.second_leaves.push(SecondLeave {
                    node,
                    call,
                    member,
                    requested_ns,
                });
            }
        }
    }

    fn check_second_leaves(
        &self,
        at_ns: u64,
        last: &Cluster,
        is_lost: impl Fn(NodeId, u64) -> bool,
        findings: &mut Findings,
    ) {
        for &SecondLeave {
            node,
            call,
            member,
            requested_ns,
        } in &self.second_leaves
        {
            let is_acknowledged = !self.calls.contains(&(node, call));
            if is_acknowledged
                && !is_lost(node, requested_ns)
                && last.status(member) == Some(MemberStatus::Member)
            {
                let facts = found(ViolationKind::Other, node, at_ns);
                findings.add(Invariant::RingConverge, facts, || {
                    format!(
                        "{node} acknowledged the second leave of {member}, but at the end it is still \
                         a member"
                    )
                });
            }
        }
    }

    fn check_acknowledged(
        &self,
        last: &Cluster,
        is_lost: impl Fn(NodeId, u64) -> bool,
        findings: &mut Findings,
    ) {
        for AcknowledgedAction { node, at_ns, saved } in &self.acknowledged {
            findings.count(Invariant::RingConverge, 1);
            let Some(what) = self.find_lost_action(saved, last) else {
                continue;
            };
            if is_lost(*node, *at_ns) {
                findings.skip(Skip::DataLost);
                continue;
            }

            let facts = found(ViolationKind::Other, *node, *at_ns);
            findings.add(Invariant::RingConverge, facts, || {
                let at = seconds(*at_ns);
                format!("{node} acknowledged {what} to an operator at {at}, but at the end it has no effect")
            });
        }
    }

    /// Names an action that is in the `saved` cluster state, but not in the `last` one of the run.
    fn find_lost_action(&self, saved: &Cluster, last: &Cluster) -> Option<&'static str> {
        for &node in saved.members.keys() {
            let may_be_cancelled =
                self.was_cancel_tried && has_begun_to_leave(last, node) && saved.is_active(node);
            if last.status(node) < saved.status(node) && !may_be_cancelled {
                return Some("a membership change");
            }
        }

        let reachable_n = usize::from(saved.wanted_n()).min(last.active().count());
        if usize::from(last.homes_per_get()) < reachable_n && !self.was_cancel_tried {
            return Some("a higher N");
        }
        None
    }
}

/// Returns whether the entry of `node` says that it is leaving, which it still does after a cancel.
fn has_begun_to_leave(cluster: &Cluster, node: NodeId) -> bool {
    cluster
        .members
        .get(&node)
        .is_some_and(|member| member.status == MemberStatus::Leaving)
}

#[cfg(test)]
mod tests {
    use cartwheel_core::ring::Ring;

    use super::*;
    use crate::oracles::evidence::Evidence;
    use crate::oracles::evidence::losses::Losses;
    use crate::oracles::test_history::found_after;

    #[test]
    fn a_final_state_without_an_acknowledged_action_is_reported() {
        let before = Cluster::new_node(&Ring::new(&[NodeId(1)], 8, 1).unwrap(), 1);
        let mut after = before.clone();
        after
            .members
            .update(NodeId(2), |member| member.status = MemberStatus::Member);
        let oracle = OperatorActOracle::default();
        assert_eq!(oracle.find_lost_action(&before, &after), None);
        assert_eq!(
            oracle.find_lost_action(&after, &before),
            Some("a membership change")
        );
    }

    #[test]
    fn a_cancel_does_not_excuse_a_leave_that_has_vanished() {
        let mut before = Cluster::new_node(&Ring::new(&[NodeId(1)], 8, 1).unwrap(), 1);
        before
            .members
            .update(NodeId(2), |member| member.status = MemberStatus::Member);
        let mut after = before.clone();
        after
            .members
            .update(NodeId(2), |member| member.status = MemberStatus::Leaving);
        let oracle = OperatorActOracle {
            was_cancel_tried: true,
            ..OperatorActOracle::default()
        };
        assert_eq!(
            oracle.find_lost_action(&after, &before),
            Some("a membership change")
        );
    }

    #[test]
    fn a_cancel_voids_a_later_commit_only_on_a_node_that_has_not_heard_of_the_change() {
        let mut unaware = Cluster::new_node(&Ring::new(&[NodeId(1), NodeId(2)], 8, 1).unwrap(), 1);
        unaware
            .members
            .update(NodeId(2), |member| member.status = MemberStatus::Leaving);
        unaware.staged.value.insert(NodeId(2), Change::Leave);

        let mut copying = unaware.clone();
        copying.ring = unaware.ring.moving_to(vec![NodeId(1); 8]);
        let mut aware = copying.clone();
        aware.ring = copying.ring.advanced().advanced();

        for (cluster, checked) in [(unaware, 0), (aware, 1)] {
            let mut oracle = OperatorActOracle::default();
            oracle.on_cancel(Some(&copying));
            oracle.on_commit(0, NodeId(1), CallId(1), &cluster);
            assert_eq!(oracle.second_leaves.len(), checked);
        }
    }

    #[test]
    fn only_a_later_loss_of_its_own_state_excuses_a_node() {
        crate::oracles::test_history::with_running_cluster(|snapshot| {
            let mut saved = Cluster::new_node(&Ring::new(&[NodeId(1)], 8, 1).unwrap(), 1);
            saved
                .members
                .update(NodeId(99), |member| member.status = MemberStatus::Member);
            for (lost_ns, node, violations) in [(11, 1, 0), (9, 1, 1), (11, 2, 1)] {
                let mut oracle = OperatorActOracle::default();
                oracle.acknowledged.push(AcknowledgedAction {
                    node: NodeId(1),
                    at_ns: 10,
                    saved: Arc::new(saved.clone()),
                });
                let mut losses = Losses::default();
                losses.on_cluster_state_lost(lost_ns, NodeId(node));
                losses.on_disk_lost(5, NodeId(1));
                losses.on_disk_damaged(NodeId(1));
                let mut evidence = Evidence::default();
                evidence.losses = losses;
                let found = found_after(Invariant::RingConverge, snapshot, &evidence, |scene| {
                    oracle.ended(scene, &saved.ring);
                });
                assert_eq!(found.len(), violations);
            }
        });
    }
}
