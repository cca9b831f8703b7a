//! Part of `DurableAck`: once a node has agreed to reap a key, it stores no write to that key with a lower
//! fence, even after a restart.
//!
//! Such a write resurrects a deleted value only if it is very late, so the oracle does not wait for that to
//! happen.

use cartwheel_check::{Skip, ViolationKind};
use cartwheel_core::id::{NodeId, OpId};
use cartwheel_core::message::{Message, ReapMessage, ReplicaMessage};
use cartwheel_core::storage::StorageOp;
use cartwheel_core::{Input, Key, Output, Update};

use crate::oracles::Findings;
use crate::oracles::evidence::losses::Losses;
use crate::oracles::facts::{Forgotten, Scene, Subscriber};
use crate::oracles::findings::found;
use crate::oracles::versions::dots::NodeStart;
use crate::scenario::invariant::Invariant;
use crate::util::lookup::Lookup;
use crate::util::words::seconds;
use crate::world::cluster_snapshot::ClusterSnapshot;

#[derive(Debug, Default)]
pub struct FenceOracle {
    /// The last reap request that the first node received from the second, and its fence.
    questions: Lookup<(NodeId, NodeId), (OpId, u64)>,
    /// The agreements to reap a key, oldest first. A node's later one replaces those without a higher fence.
    agreed: Lookup<Key, Vec<Agreement>>,
    /// The current input, if it is a write whose fence is too low.
    barred_write: Option<BarredWrite>,
}

#[derive(Clone, Copy, Debug)]
struct BarredWrite {
    fence: u64,
    /// The node's latest agreement to reap the key under a higher fence.
    agreed: Agreement,
}

#[derive(Clone, Copy, Debug)]
struct Agreement {
    node: NodeId,
    fence: u64,
    at_ns: u64,
}

impl Subscriber for FenceOracle {
    /// Forgets all agreements, to bound memory in long runs.
    fn forgotten(&mut self, _: Scene<'_>, _: &Forgotten<'_>) {
        self.agreed.clear();
    }

    fn started(&mut self, _: Scene<'_>, _: NodeId, _: NodeStart) {
        self.barred_write = None;
    }

    fn received(&mut self, _: Scene<'_>, node: NodeId, input: &Input) {
        self.barred_write = None;
        let Input::Peer { from, message } = input else {
            return;
        };
        match message {
            Message::Replica(ReplicaMessage::Write { key, fence, .. }) => self.on_write(node, key, *fence),
            Message::Reap(ReapMessage::Ask { op, fence, .. }) => self.on_question(node, *from, *op, *fence),
            _ => {}
        }
    }

    fn emitted(
        &mut self,
        Scene {
            snapshot,
            evidence,
            findings,
        }: Scene<'_>,
        node: NodeId,
        output: &Output,
    ) {
        match output {
            Output::Storage(request)
                if let StorageOp::Apply {
                    key,
                    update: Update::Merge { .. },
                } = &request.op =>
            {
                self.on_merge(snapshot.at_ns, node, key, &evidence.losses, findings);
            }
            Output::Send {
                to,
                message: Message::Reap(ReapMessage::Agree { op, keys, .. }),
            } => {
                self.on_agreement(snapshot.at_ns, node, *to, *op, keys);
                check_no_put(snapshot, node, keys, findings);
            }
            _ => {}
        }
    }
}

/// A running put may still send or hint its old state, and would do so under the new fence.
fn check_no_put(snapshot: &ClusterSnapshot<'_>, node: NodeId, keys: &[Key], findings: &mut Findings) {
    let Some(status) = snapshot.status(node) else {
        return;
    };
    if let Some(key) = keys.iter().find(|key| status.has_put(key)) {
        let facts = found(ViolationKind::Other, node, snapshot.at_ns).key(key);
        findings.add(Invariant::DurableAck, facts, || {
            let at = seconds(snapshot.at_ns);
            format!("{node} agreed to reap {key} at {at}, while it still coordinated a put of it")
        });
    }
}

impl FenceOracle {
    pub fn on_question(&mut self, node: NodeId, from: NodeId, op: OpId, fence: u64) {
        self.questions.insert((node, from), (op, fence));
    }

    pub fn on_agreement(&mut self, at_ns: u64, node: NodeId, to: NodeId, op: OpId, keys: &[Key]) {
        let Some(&(_, fence)) = self.questions.get(&(node, to)).filter(|(asked, _)| *asked == op) else {
            return;
        };

        for key in keys {
            let agreed = self.agreed.get_or_default(key.clone());
            agreed.retain(|earlier| earlier.node != node || earlier.fence > fence);
            agreed.push(Agreement { node, fence, at_ns });
        }
    }

    pub fn on_write(&mut self, node: NodeId, key: &Key, fence: u64) {
        let mut agreed = self.agreed.get(key).into_iter().flatten();
        let higher = agreed.rfind(|agreed| agreed.node == node && fence < agreed.fence);
        self.barred_write = higher.map(|&agreed| BarredWrite { fence, agreed });
    }

    /// Called when `node` merges a state into its record of `key`.
    pub fn on_merge(&self, at_ns: u64, node: NodeId, key: &Key, losses: &Losses, findings: &mut Findings) {
        let Some(BarredWrite { fence, agreed }) = self.barred_write else {
            return;
        };
        if losses.is_cluster_state_lost_since(agreed.at_ns, node) {
            findings.skip(Skip::DataLost);
            return;
        }

        let facts = found(ViolationKind::Other, node, at_ns).key(key);
        findings.add(Invariant::DurableAck, facts, || {
            let at = seconds(at_ns);
            format!(
                "{node} stored a write of {key} with fence {fence} at {at}, after it had agreed to \
                 reap that key under fence {}",
                agreed.fence
            )
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::oracles::test_history::key;

    #[test]
    fn only_the_node_that_has_agreed_must_refuse_a_lower_fence() {
        let mut oracle = FenceOracle::default();
        oracle.on_question(NodeId(1), NodeId(2), OpId(7), 5);
        oracle.on_agreement(10, NodeId(1), NodeId(2), OpId(7), &[key()]);
        let mut is_reported = |node, fence, disk_lost_ns| {
            let mut losses = Losses::default();
            losses.on_disk_lost(disk_lost_ns, NodeId(node));
            let mut findings = Findings::default();
            oracle.on_write(NodeId(node), &key(), fence);
            oracle.on_merge(20, NodeId(node), &key(), &losses, &mut findings);
            findings.violations(Invariant::DurableAck).count > 0
        };
        assert!(is_reported(1, 4, 9));
        assert!(!is_reported(1, 4, 11));
        assert!(!is_reported(1, 5, 9) && !is_reported(2, 4, 9));
    }
}
