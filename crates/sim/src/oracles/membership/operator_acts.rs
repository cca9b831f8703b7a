//! Part of `RingConverge`: an operator action that a node acknowledged takes effect, unless that node loses
//! its disk or a later action overrides it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use cartwheel_check::{Skip, ViolationKind};
use cartwheel_core::id::{CallId, NodeId};
use cartwheel_core::membership::{Change, Cluster, MemberStatus};
use cartwheel_core::{AdminOp, AdminReply, AdminRequest};

use crate::oracles::Findings;
use crate::oracles::evidence::losses::Losses;
use crate::oracles::findings::found;
use crate::scenario::promise::Promise;
use crate::util::words::seconds;
use crate::world::cluster_snapshot::ClusterSnapshot;

#[derive(Debug, Default)]
pub struct OperatorActOracle {
    /// The calls whose effect must persist.
    calls: BTreeSet<(NodeId, CallId)>,
    /// The state that each node had saved when it acknowledged an action, with the time.
    acknowledged: Vec<(NodeId, u64, Arc<Cluster>)>,
    was_cancel_tried: bool,
    /// When a fault last destroyed the saved cluster state of each node.
    state_lost_ns: BTreeMap<NodeId, u64>,
    /// The commits that make a member leave, on a node that knows an earlier leave was cancelled. A later
    /// cancel voids them.
    second_leaves: Vec<(NodeId, CallId, NodeId)>,
}

impl OperatorActOracle {
    pub fn on_request(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeId, request: &AdminRequest) {
        let AdminRequest { call, op } = request;
        match (op, snapshot.status(node).map(|status| status.cluster())) {
            (AdminOp::Cancel { .. }, _) => {
                self.was_cancel_tried = true;
                self.second_leaves.clear();
            }
            (AdminOp::Commit { .. }, Some(cluster)) if cluster.ring.phase().is_none() => {
                let stays = |member: &NodeId| {
                    cluster
                        .members
                        .get(member)
                        .is_some_and(|entry| entry.status == MemberStatus::Leaving)
                };
                let staged = cluster.staged.value.iter();
                let leaving = staged.filter(|(member, change)| **change == Change::Leave && stays(member));
                self.second_leaves
                    .extend(leaving.map(|(member, _)| (node, *call, *member)));
            }
            _ => {}
        }
        if !matches!(
            op,
            AdminOp::Stage { .. } | AdminOp::StageN { .. } | AdminOp::Clear | AdminOp::Plan
        ) {
            self.calls.insert((node, *call));
        }
    }

    pub fn on_reply(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeId, reply: &AdminReply) {
        if reply.result.is_err() {
            self.second_leaves
                .retain(|(other, call, _)| (*other, *call) != (node, reply.call));
        }
        if self.calls.remove(&(node, reply.call)) && reply.result.is_ok() {
            self.acknowledged.extend(
                snapshot
                    .disk(node)
                    .cluster
                    .clone()
                    .map(|saved| (node, snapshot.at_ns, saved)),
            );
        }
    }

    pub fn on_saved_state_lost(&mut self, at_ns: u64, node: NodeId) {
        self.state_lost_ns.insert(node, at_ns);
        self.second_leaves.retain(|(other, ..)| *other != node);
    }

    pub fn finish(&self, snapshot: &ClusterSnapshot<'_>, losses: &Losses, findings: &mut Findings) {
        // A run that did not settle is reported elsewhere.
        let mut serving = snapshot.statuses().filter(cartwheel_core::Status::serves);
        let Some(last) = serving
            .next()
            .map(|status| status.cluster())
            .filter(|cluster| cluster.ring.phase().is_none())
        else {
            return;
        };
        let is_lost = |node: NodeId| losses.has_lost(node) || !snapshot.process(node).exists;
        for &(node, call, member) in &self.second_leaves {
            let is_acknowledged = !self.calls.contains(&(node, call));
            if is_acknowledged && !is_lost(node) && last.status(member) == Some(MemberStatus::Member) {
                findings.add(
                    Promise::RingConverge,
                    found(ViolationKind::Other, node, snapshot.at_ns),
                    || {
                        format!(
                            "{node} acknowledged the second leave of {member}, but at the end it is still \
                         a member"
                        )
                    },
                );
            }
        }
        for (node, at_ns, saved) in &self.acknowledged {
            if findings.skip_if(
                is_lost(*node) || self.state_lost_ns.get(node) >= Some(at_ns),
                Skip::DataLost,
            ) {
                continue;
            }
            findings.count(Promise::RingConverge, 1);
            if let Some(what) = self.find_lost_action(saved, last) {
                findings.add(Promise::RingConverge, found(ViolationKind::Other, *node, *at_ns), || {
                    format!(
                        "{node} acknowledged {what} to an operator at {}, but at the end it has no effect",
                        seconds(*at_ns)
                    )
                });
            }
        }
    }

    fn find_lost_action(&self, saved: &Cluster, last: &Cluster) -> Option<&'static str> {
        let lacks_props = saved
            .props
            .iter()
            .any(|(bucket, props)| last.props.get(bucket) < Some(props));
        let lacks_type = saved
            .types
            .iter()
            .any(|(name, acked)| last.types.get(name).map(|kept| &kept.props) < Some(&acked.props));
        let may_stay = |node: NodeId| {
            let has_begun_to_leave = last
                .members
                .get(&node)
                .is_some_and(|member| member.status == MemberStatus::Leaving);
            self.was_cancel_tried && has_begun_to_leave && saved.is_active(node)
        };
        let lacks_status = saved
            .members
            .keys()
            .any(|node| last.status(*node) < saved.status(*node) && !may_stay(*node));
        let lacks_homes =
            usize::from(last.homes_per_get()) < usize::from(saved.wanted_n()).min(last.active().count());
        let acts = [
            (lacks_props, "bucket properties"),
            (lacks_type, "a bucket type"),
            (lacks_status, "a membership change"),
            (lacks_homes && !self.was_cancel_tried, "a higher N"),
        ];
        acts.into_iter()
            .find_map(|(is_lost, what)| is_lost.then_some(what))
    }
}

#[cfg(test)]
mod tests {
    use cartwheel_core::ring::Ring;

    use super::*;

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
    fn only_a_later_loss_of_its_own_state_excuses_a_node() {
        crate::oracles::test_history::with_running_cluster(|snapshot| {
            let mut saved = Cluster::new_node(&Ring::new(&[NodeId(1)], 8, 1).unwrap(), 1);
            saved
                .members
                .update(NodeId(99), |member| member.status = MemberStatus::Member);
            for (lost_ns, node, violations) in [(11, 1, 0), (9, 1, 1), (11, 2, 1)] {
                let mut oracle = OperatorActOracle::default();
                oracle.acknowledged.push((NodeId(1), 10, Arc::new(saved.clone())));
                oracle.on_saved_state_lost(lost_ns, NodeId(node));
                let mut findings = Findings::default();
                oracle.finish(snapshot, &Losses::default(), &mut findings);
                assert_eq!(findings.violations(Promise::RingConverge).count, violations);
            }
        });
    }
}
