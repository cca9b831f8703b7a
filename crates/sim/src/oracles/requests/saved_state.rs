//! `DurableAck` for the cluster state: a node agrees to a reaping, reports a step of a ring change, or answers an
//! operator, only if it would still know the fence, the ring or the change after a crash at that moment.
//!
//! Others rely on these immediately. Clients would notice an error only after a crash and several more
//! coincidences.

use std::collections::BTreeMap;

use cartwheel_check::ViolationKind;
use cartwheel_core::id::{CallId, NodeId, OpId};
use cartwheel_core::membership::Cluster;
use cartwheel_core::message::{MembershipMessage, Message, ReapMessage};
use cartwheel_core::ring::RingVersion;
use cartwheel_core::{AdminOp, AdminReply, Input, Output};

use crate::oracles::Findings;
use crate::oracles::facts::{Scene, Subscriber};
use crate::oracles::findings::found;
use crate::scenario::invariant::Invariant;
use crate::util::index::NodeIndex;
use crate::util::words::seconds;
use crate::world::cluster_snapshot::ClusterSnapshot;

#[derive(Debug, Default)]
pub struct SavedStateOracle {
    /// The last reaping round that each node started, with its fence.
    rounds: BTreeMap<NodeId, (OpId, u64)>,
    /// The latest ring that each node reported. A node that lost its disk relearns this report from its
    /// peers, and repeats it.
    reports: BTreeMap<NodeId, RingVersion>,
    /// The operator's call that each node has handled last, unless it has had another input since.
    latest_calls: Vec<Option<CallId>>,
    /// The cluster state that each earlier, unanswered call has produced.
    results: BTreeMap<(NodeId, CallId), Cluster>,
}

impl Subscriber for SavedStateOracle {
    fn received(&mut self, Scene { snapshot, .. }: Scene<'_>, node: NodeId, input: &Input) {
        self.note_result(snapshot, node);
        if let Input::Admin(request) = input
            && !matches!(request.op, AdminOp::Plan | AdminOp::ForceStart)
            && !request.op.changes_settings()
        {
            *NodeIndex::from_id(node).entry_in(&mut self.latest_calls) = Some(request.call);
        }
    }

    fn emitted(
        &mut self,
        Scene {
            snapshot, findings, ..
        }: Scene<'_>,
        node: NodeId,
        output: &Output,
    ) {
        let (to, message) = match output {
            Output::Send { to, message } => (to, message),
            Output::AdminReply(reply) => return self.on_admin_reply(snapshot, node, reply, findings),
            _ => return,
        };

        let claim = match message {
            Message::Reap(ReapMessage::Ask { op, fence, .. }) => {
                self.rounds.insert(node, (*op, *fence));
                None
            }
            Message::Reap(ReapMessage::Agree { op, keys, .. }) if !keys.is_empty() => {
                self.check_agreement(snapshot, node, *to, *op)
            }
            Message::Membership(MembershipMessage::State { cluster, .. }) => {
                self.check_report(snapshot, node, cluster)
            }
            _ => None,
        };
        let Some(claim) = claim else { return };

        let facts = found(ViolationKind::Other, node, snapshot.at_ns);
        findings.add(Invariant::DurableAck, facts, || {
            let at = seconds(snapshot.at_ns);
            format!("{node} {claim} to {to} at {at}, before it had saved that")
        });
    }
}

impl SavedStateOracle {
    fn note_result(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeId) {
        if let Some(call) = NodeIndex::from_id(node).entry_in(&mut self.latest_calls).take()
            && let Some(status) = snapshot.status(node)
        {
            self.results.insert((node, call), status.cluster().clone());
        }
    }

    fn on_admin_reply(
        &mut self,
        snapshot: &ClusterSnapshot<'_>,
        node: NodeId,
        reply: &AdminReply,
        findings: &mut Findings,
    ) {
        self.note_result(snapshot, node);
        let result = self.results.remove(&(node, reply.call));
        let Some(result) = result.filter(|_| reply.result.is_ok()) else {
            return;
        };

        let saved = snapshot.disk(node).cluster.as_deref();
        if !saved.is_some_and(|saved| has_operator_changes(saved, &result)) {
            let facts = found(ViolationKind::Other, node, snapshot.at_ns);
            findings.add(Invariant::DurableAck, facts, || {
                let at = seconds(snapshot.at_ns);
                format!("{node} acknowledged a change to an operator at {at}, before it had saved that")
            });
        }
    }

    /// Describes the agreement if `node` has not saved the fence of the `leader`'s round.
    fn check_agreement(
        &self,
        snapshot: &ClusterSnapshot<'_>,
        node: NodeId,
        leader: NodeId,
        op: OpId,
    ) -> Option<String> {
        let (_, fence) = self.rounds.get(&leader).filter(|(round, _)| *round == op)?;
        let saved = snapshot.disk(node).cluster.as_deref();
        let saved_fence = saved.map_or(0, |cluster| cluster.fence);
        (saved_fence < *fence).then(|| format!("agreed to a reaping behind fence {fence}"))
    }

    /// Records the ring that `node` reports in `sent`, and describes the report if it is new and unsaved.
    fn check_report(
        &mut self,
        snapshot: &ClusterSnapshot<'_>,
        node: NodeId,
        sent: &Cluster,
    ) -> Option<String> {
        let seen = sent.members.get(&node)?.progress.seen;
        let reported = self.reports.entry(node).or_default();
        if seen <= *reported {
            return None;
        }
        *reported = seen;

        let saved = snapshot.disk(node).cluster.as_deref();
        let is_saved = saved.is_some_and(|cluster| cluster.ring.version() >= seen);
        (!is_saved).then(|| format!("reported the ring of {seen}"))
    }
}

fn has_operator_changes(saved: &Cluster, result: &Cluster) -> bool {
    saved.staged >= result.staged && saved.ring.version() >= result.ring.version()
}
