//! Part of `DurableAck`: once a node has agreed to reap a key, it stores no write to that key with a lower
//! fence, even after a restart.
//!
//! Such a write resurrects a deleted value only if it is very late, so the oracle does not wait for that to
//! happen.

use cartwheel_check::{Skip, ViolationKind};
use cartwheel_core::Key;
use cartwheel_core::id::{NodeId, OpId};

use crate::oracles::Findings;
use crate::oracles::findings::found;
use crate::scenario::invariant::Invariant;
use crate::util::lookup::Lookup;
use crate::util::words::seconds;

#[derive(Debug, Default)]
pub struct FenceOracle {
    /// The last reap request that the first node received from the second, and its fence.
    questions: Lookup<(NodeId, NodeId), (OpId, u64)>,
    /// The highest fence under which a node has agreed to reap a key.
    agreed: Lookup<Key, Vec<(NodeId, u64)>>,
    /// The current input, if it is a write whose fence is too low.
    barred_write: Option<BarredWrite>,
}

#[derive(Clone, Copy, Debug)]
struct BarredWrite {
    fence: u64,
    /// The higher fence under which the node has agreed to reap the key.
    agreed: u64,
}

impl FenceOracle {
    /// Must be called first for each input.
    pub fn on_input(&mut self) {
        self.barred_write = None;
    }

    pub fn on_question(&mut self, node: NodeId, from: NodeId, op: OpId, fence: u64) {
        self.questions.insert((node, from), (op, fence));
    }

    pub fn on_agreement(&mut self, node: NodeId, to: NodeId, op: OpId, keys: &[Key]) {
        let Some(&(_, fence)) = self.questions.get(&(node, to)).filter(|(asked, _)| *asked == op) else {
            return;
        };

        for key in keys {
            let agreed = self.agreed.get_or_default(key.clone());
            agreed.retain(|(other, earlier)| *other != node || *earlier > fence);
            agreed.push((node, fence));
        }
    }

    pub fn on_write(&mut self, node: NodeId, key: &Key, fence: u64) {
        let mut agreed = self.agreed.get(key).into_iter().flatten();
        let higher = agreed.find(|(other, agreed)| *other == node && fence < *agreed);
        self.barred_write = higher.map(|&(_, agreed)| BarredWrite { fence, agreed });
    }

    /// Called when `node` merges a state into its record of `key`. A node `may_have_forgotten` if it lost its
    /// disk or its saved state.
    pub fn on_merge(
        &self,
        at_ns: u64,
        node: NodeId,
        key: &Key,
        may_have_forgotten: impl FnOnce() -> bool,
        findings: &mut Findings,
    ) {
        let Some(BarredWrite { fence, agreed }) = self.barred_write else {
            return;
        };
        if may_have_forgotten() {
            findings.skip(Skip::DataLost);
            return;
        }

        let facts = found(ViolationKind::Other, node, at_ns).key(key);
        findings.add(Invariant::DurableAck, facts, || {
            let at = seconds(at_ns);
            format!(
                "{node} stored a write of {key} with fence {fence} at {at}, after it had agreed to \
                 reap that key under fence {agreed}"
            )
        });
    }

    /// Forgets all agreements, to bound memory in long runs.
    pub fn forget(&mut self) {
        self.agreed.clear();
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
        oracle.on_agreement(NodeId(1), NodeId(2), OpId(7), &[key()]);
        let mut is_reported = |node, fence| {
            let mut findings = Findings::default();
            oracle.on_write(NodeId(node), &key(), fence);
            oracle.on_merge(0, NodeId(node), &key(), || false, &mut findings);
            findings.violations(Invariant::DurableAck).count > 0
        };
        assert!(is_reported(1, 4));
        assert!(!is_reported(1, 5) && !is_reported(2, 4));
    }
}
