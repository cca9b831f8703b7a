//! `DurableAck` for the cluster state: a node agrees to a reaping, or reports a step of a ring change, only
//! if it would still know the fence or the ring after a crash at that moment.
//!
//! Peers rely on both immediately. Clients would notice an error only after a crash and several more
//! coincidences.

use std::collections::BTreeMap;

use cartwheel_check::ViolationKind;
use cartwheel_core::Output;
use cartwheel_core::id::{NodeId, OpId};
use cartwheel_core::membership::Cluster;
use cartwheel_core::message::{MembershipMessage, Message, ReapMessage};
use cartwheel_core::ring::RingVersion;

use crate::oracles::Findings;
use crate::oracles::findings::found;
use crate::scenario::invariant::Invariant;
use crate::util::words::seconds;
use crate::world::cluster_snapshot::ClusterSnapshot;

#[derive(Debug, Default)]
pub struct SavedStateOracle {
    /// The last reaping round that each node started, with its fence.
    rounds: BTreeMap<NodeId, (OpId, u64)>,
    /// The latest ring that each node reported. A node that lost its disk relearns this report from its
    /// peers, and repeats it.
    reports: BTreeMap<NodeId, RingVersion>,
}

impl SavedStateOracle {
    pub fn on_output(
        &mut self,
        snapshot: &ClusterSnapshot<'_>,
        node: NodeId,
        output: &Output,
        findings: &mut Findings,
    ) {
        let Output::Send { to, message } = output else {
            return;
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
