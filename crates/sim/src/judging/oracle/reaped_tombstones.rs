//! Checks the promise `NoResurrect` during a run: after all nodes have reaped a tombstone, the versions that it had
//! superseded must not return.
//!
//! Until then, a copy of the tombstone suppresses these versions. Afterwards, no node knows what the client of the delete
//! had seen, so gets need not return that. Even an old copy of a disk must bring nothing back, because its node detects
//! the copy. A version may return only if the causal history of a version was pruned, or if a request was executed twice.

use std::collections::BTreeMap;

use cartwheel_check::{ViolationKind, WriteId};
use cartwheel_core::Key;
use cartwheel_core::id::NodeId;
use cartwheel_core::version::Siblings;

use super::findings::found;
use super::{ClusterSnapshot, Findings, Promise, seconds};
use crate::simulator::workload::{Truth, WriteSet};

#[derive(Debug, Default)]
pub struct ReapedTombstones {
    keys: BTreeMap<Key, KeyTombstones>,
}

#[derive(Debug, Default)]
struct KeyTombstones {
    /// Tombstones that any node has reaped, and what their clients had seen. Gets need not return these writes.
    optional_writes: WriteSet,
    /// Tombstones that at least one node has reaped, but perhaps not all nodes.
    partly_reaped: Vec<Siblings>,
    /// The writes that were superseded by tombstones that all nodes have reaped. They must not return.
    superseded: WriteSet,
    last_reaped: Option<WriteId>,
}

impl ReapedTombstones {
    pub fn on_reaped(&mut self, snapshot: &ClusterSnapshot<'_>, key: &Key, tombstone: &Siblings) {
        let known = self.keys.entry(key.clone()).or_default();
        known.optional_writes.join(&snapshot.truth.known_in(tombstone));
        known.last_reaped = known.last_reaped.max(snapshot.truth.of_siblings(tombstone).max());
        if !known.partly_reaped.contains(tombstone) {
            known.partly_reaped.push(tombstone.clone());
        }
    }

    /// A write has replaced tombstones that its client had not read. For gets, they are like reaped ones.
    pub fn on_replaced_unread(&mut self, key: &Key, known_to_them: &WriteSet) {
        self.keys.entry(key.clone()).or_default().optional_writes.join(known_to_them);
    }

    pub fn forget_before(&mut self, key: &Key, floor: usize) {
        if let Some(known) = self.keys.get_mut(key) {
            known.optional_writes.forget_before(floor);
            known.superseded.forget_before(floor);
        }
    }

    /// All nodes have old copies of their disks, which may be older than the deletes.
    pub fn on_rollback(&mut self) {
        for known in self.keys.values_mut() {
            (known.partly_reaped, known.superseded) = Default::default();
        }
    }

    /// Returns the writes that a get of `key` accounts for if it returns `state`: those that the state knows, and those
    /// that gets need not return any more.
    pub fn shown_by(&self, truth: &Truth, key: &Key, state: &Siblings) -> WriteSet {
        let mut shown = truth.known_in(state);
        if let Some(known) = self.keys.get(key) {
            shown.join(&known.optional_writes);
        }
        shown
    }

    /// Returns whether gets need not return `write` any more.
    pub fn is_optional(&self, truth: &Truth, key: &Key, write: WriteId) -> bool {
        self.keys.get(key).is_some_and(|known| truth.is_among(write, &known.optional_writes))
    }

    pub fn has_reaped_after(&self, key: &Key, write: WriteId) -> bool {
        self.keys.get(key).is_some_and(|known| known.last_reaped > Some(write))
    }

    pub fn are_optional(&self, truth: &Truth, key: &Key, state: &Siblings) -> bool {
        truth.of_siblings(state).all(|write| self.is_optional(truth, key, write))
    }

    /// Checks an update of the disk of `node`, which receives `incoming`, and then holds `after`.
    pub fn on_merge(
        &mut self,
        snapshot: &ClusterSnapshot<'_>,
        node: NodeId,
        key: &Key,
        (incoming, after): (&Siblings, &Siblings),
        may_return: impl Fn(WriteId) -> bool,
        findings: &mut Findings,
    ) {
        let Some(known) = self.keys.get_mut(key) else { return };
        if !known.partly_reaped.is_empty() {
            let disks: Vec<Siblings> = snapshot.copies(key).map(|(_, held)| held.clone()).collect();
            known.update_reaped(snapshot, &disks);
        }
        let truth = snapshot.truth;
        let mut writes = truth.of_siblings(incoming).chain(truth.of_siblings(after));
        let returned = writes.find(|write| truth.is_among(*write, &known.superseded) && !may_return(*write));
        if let Some(write) = returned {
            let facts = found(ViolationKind::Returned, node, snapshot.at_ns).key(key).write(write);
            findings.add(Promise::NoResurrect, facts, || {
                format!(
                    "{write} of {key} came to {node} at {}: it had been deleted, and the tombstone was reaped by everybody",
                    seconds(snapshot.at_ns)
                )
            });
        }
    }
}

impl KeyTombstones {
    /// Finds the tombstones that all nodes have reaped: no disk holds them, or a version that has seen them.
    fn update_reaped(&mut self, snapshot: &ClusterSnapshot<'_>, disks: &[Siblings]) {
        let truth = snapshot.truth;
        let held = truth.known_to(disks.iter().flat_map(|held| truth.of_siblings(held)));
        let is_gone =
            |state: &mut Siblings| !truth.of_siblings(state).any(|write| truth.is_among(write, &held));
        for tombstone in self.partly_reaped.extract_if(.., is_gone) {
            self.superseded.join(&snapshot.superseded_by(&tombstone));
        }
    }
}

#[cfg(test)]
mod tests {
    use cartwheel_core::version::Policy;

    use super::*;
    use crate::judging::oracle::test_history::{TestHistory, dot, key, siblings, version};

    /// Returns the findings if `incoming` reaches a disk after the second write was reaped. That write is a tombstone
    /// that had superseded the first one. The other disks then hold `left`.
    fn check_merge(incoming: u128, left: &[u128]) -> Vec<String> {
        let mut history = TestHistory::new(3);
        let first = history.write(&[]);
        history.write(&[first]);
        let state = |request: u128| siblings(&[version(dot(1, request as u64), &[], request)]);
        let snapshot = history.snapshot(2_000_000);
        let mut oracle = ReapedTombstones::default();
        let mut findings = Findings::new(Policy::KeepSiblings);
        oracle.on_reaped(&snapshot, &key(), &state(2));
        let left: Vec<Siblings> = left.iter().map(|request| state(*request)).collect();
        oracle.keys.get_mut(&key()).unwrap().update_reaped(&snapshot, &left);
        let states = (&state(incoming), &state(incoming));
        oracle.on_merge(&snapshot, NodeId(3), &key(), states, |_| false, &mut findings);
        findings.examples(Promise::NoResurrect).to_vec()
    }

    #[test]
    fn a_version_may_not_return_after_all_nodes_have_reaped_its_tombstone() {
        assert_eq!(
            check_merge(1, &[]),
            [
                "w1 of b/k came to n3 at 0.002 s: it had been deleted, and the tombstone was reaped by everybody"
            ]
        );
        assert_eq!(check_merge(2, &[]), [] as [&str; 0], "the tombstone itself may, and is reaped again");
    }

    #[test]
    fn only_a_reaped_tombstone_and_what_it_had_superseded_are_optional() {
        let mut history = TestHistory::new(3);
        let first = history.write(&[]);
        history.write(&[first]);
        history.write(&[]);
        let state = |request: u128| siblings(&[version(dot(1, request as u64), &[], request)]);
        let snapshot = history.snapshot(2_000_000);
        let mut oracle = ReapedTombstones::default();
        oracle.on_reaped(&snapshot, &key(), &state(2));
        let optional = [1, 2, 3].map(|request| oracle.are_optional(snapshot.truth, &key(), &state(request)));
        assert_eq!(optional, [true, true, false]);
    }
}
