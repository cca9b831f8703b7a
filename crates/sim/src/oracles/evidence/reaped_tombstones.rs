//! Records which tombstones have been reaped. No node then knows what the delete's client had seen, so gets need not
//! return that.

use std::collections::BTreeMap;

use cartwheel_check::WriteId;
use cartwheel_core::Key;
use cartwheel_core::version::Siblings;

use crate::workload::{Truth, WriteSet};
use crate::world::cluster_snapshot::ClusterSnapshot;

#[derive(Debug, Default)]
pub struct ReapedTombstones {
    keys: BTreeMap<Key, KeyTombstones>,
}

#[derive(Debug, Default)]
struct KeyTombstones {
    /// The tombstones that any node has reaped, and what their clients had seen. Gets need not return these
    /// writes.
    optional_writes: WriteSet,
    /// The tombstones that at least one node has reaped, but perhaps not all.
    partly_reaped: Vec<Siblings>,
    /// The writes superseded by tombstones that all nodes have reaped. They must not reappear.
    superseded: WriteSet,
    last_reaped: Option<WriteId>,
    /// The highest fence that a node had when it reaped a tombstone.
    fence: u64,
}

impl ReapedTombstones {
    /// Called when a node that has `fence` reaps `tombstone`.
    pub fn on_reaped(&mut self, snapshot: &ClusterSnapshot<'_>, key: &Key, tombstone: &Siblings, fence: u64) {
        let known = self.keys.entry(key.clone()).or_default();
        known.fence = known.fence.max(fence);
        known.optional_writes.join(&snapshot.truth.known_in(tombstone));
        known.last_reaped = known.last_reaped.max(snapshot.truth.of_siblings(tombstone).max());
        if !known.partly_reaped.contains(tombstone) {
            known.partly_reaped.push(tombstone.clone());
        }
    }

    /// Called when a write replaces tombstones that its client had not read. For gets, they count as reaped.
    pub fn on_replaced_unread(&mut self, key: &Key, known_to_them: &WriteSet) {
        self.keys
            .entry(key.clone())
            .or_default()
            .optional_writes
            .join(known_to_them);
    }

    pub fn forget_before(&mut self, key: &Key, floor: usize) {
        if let Some(known) = self.keys.get_mut(key) {
            known.optional_writes.forget_before(floor);
            known.superseded.forget_before(floor);
        }
    }

    /// Called when all nodes are restored from snapshots, which may predate the deletes.
    pub fn on_rollback(&mut self) {
        for known in self.keys.values_mut() {
            known.partly_reaped.clear();
            known.fence = 0;
            known.superseded = WriteSet::default();
        }
    }

    /// Returns the writes that a get of `key` accounts for by returning `state`: those that `state` has seen,
    /// and those that gets need not return any more.
    pub fn shown_by(&self, truth: &Truth, key: &Key, state: &Siblings) -> WriteSet {
        let mut shown = truth.known_in(state);
        if let Some(known) = self.keys.get(key) {
            shown.join(&known.optional_writes);
        }
        shown
    }

    /// Returns whether gets need not return `write` any more.
    pub fn is_optional(&self, truth: &Truth, key: &Key, write: WriteId) -> bool {
        self.keys
            .get(key)
            .is_some_and(|known| truth.is_among(write, &known.optional_writes))
    }

    /// Returns whether any node has reaped a tombstone that superseded `write`.
    pub fn is_reaped(&self, truth: &Truth, key: &Key, write: WriteId) -> bool {
        self.keys.get(key).is_some_and(|known| {
            let supersedes = |tombstone| truth.is_among(write, &truth.known_in(tombstone));
            truth.is_among(write, &known.superseded) || known.partly_reaped.iter().any(supersedes)
        })
    }

    pub fn has_reaped_after(&self, key: &Key, write: WriteId) -> bool {
        self.keys
            .get(key)
            .is_some_and(|known| known.last_reaped > Some(write))
    }

    pub fn are_optional(&self, truth: &Truth, key: &Key, state: &Siblings) -> bool {
        truth
            .of_siblings(state)
            .all(|write| self.is_optional(truth, key, write))
    }

    /// Called when a disk has merged a state of `key`.
    pub fn on_merge(&mut self, snapshot: &ClusterSnapshot<'_>, key: &Key) {
        if let Some(known) = self
            .keys
            .get_mut(key)
            .filter(|known| !known.partly_reaped.is_empty())
        {
            let disks: Vec<Siblings> = snapshot.copies(key).map(|(_, held)| held.clone()).collect();
            known.update_reaped(snapshot, &disks);
        }
    }

    /// Returns the writes that must not reappear, and the highest fence behind which their tombstones were reaped.
    pub fn superseded(&self, key: &Key) -> Option<(&WriteSet, u64)> {
        self.keys.get(key).map(|known| (&known.superseded, known.fence))
    }
}

impl KeyTombstones {
    /// Finds the tombstones that all nodes have reaped, meaning that no disk holds them or a version that has
    /// seen them.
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
    use super::*;
    use crate::oracles::test_history::{TestHistory, dot, key, siblings, version};

    #[test]
    fn only_a_reaped_tombstone_and_what_it_had_superseded_are_optional() {
        let mut history = TestHistory::new(3);
        let first = history.write(&[]);
        history.write(&[first]);
        history.write(&[]);
        let state = |request: u128| siblings(&[version(dot(1, request as u64), &[], request)]);
        let snapshot = history.snapshot(2_000_000);
        let mut oracle = ReapedTombstones::default();
        oracle.on_reaped(&snapshot, &key(), &state(2), 5);
        let optional = [1, 2, 3].map(|request| oracle.are_optional(snapshot.truth, &key(), &state(request)));
        assert_eq!(optional, [true, true, false]);
    }
}
