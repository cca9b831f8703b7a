//! The `NoResurrect` invariant during a run: once all nodes have reaped a tombstone, the versions it
//! superseded must not reappear.
//!
//! Until then, a copy of the tombstone suppresses those versions. Afterwards, no node knows what the delete's
//! client had seen, so gets need not return that. Even a stale disk must not pass anything on, because its
//! node detects that it is stale. A version may reappear only if a causal history was pruned, or if a request
//! was executed twice.

use std::collections::BTreeMap;

use cartwheel_check::{Skip, ViolationKind, WriteId};
use cartwheel_core::Key;
use cartwheel_core::id::NodeId;
use cartwheel_core::version::Siblings;

use crate::oracles::Findings;
use crate::oracles::findings::found;
use crate::scenario::invariant::Invariant;
use crate::util::words::seconds;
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

/// An update of a disk, which receives `incoming` and then holds `after`.
pub struct Merge<'a> {
    pub incoming: &'a Siblings,
    pub after: &'a Siblings,
    /// The fence of the node, if its disk is stale.
    pub stale_fence: Option<u64>,
}

impl Merge<'_> {
    /// Returns the writes that must not have been deleted behind `fence`. A stale disk may hold those already. It
    /// cannot refuse a late one either, until its node has learned of that fence again.
    fn arrivals(&self, truth: &Truth, fence: u64) -> Vec<WriteId> {
        let incoming = truth.of_siblings(self.incoming);
        match self.stale_fence {
            None => incoming.chain(truth.of_siblings(self.after)).collect(),
            Some(known) if known < fence => Vec::new(),
            Some(_) => {
                let is_stored = |write: &WriteId| truth.of_siblings(self.after).any(|held| held == *write);
                incoming.filter(is_stored).collect()
            }
        }
    }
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

    pub fn on_merge(
        &mut self,
        snapshot: &ClusterSnapshot<'_>,
        node: NodeId,
        key: &Key,
        merge: &Merge<'_>,
        may_return: impl Fn(WriteId) -> bool,
        findings: &mut Findings,
    ) {
        let Some(known) = self.keys.get_mut(key) else {
            return;
        };
        if !known.partly_reaped.is_empty() {
            let disks: Vec<Siblings> = snapshot.copies(key).map(|(_, held)| held.clone()).collect();
            known.update_reaped(snapshot, &disks);
        }

        let truth = snapshot.truth;
        for write in merge.arrivals(truth, known.fence) {
            if !truth.is_among(write, &known.superseded) {
                continue;
            }
            if may_return(write) {
                findings.skip(Skip::MayReturn);
                continue;
            }

            let facts = found(ViolationKind::Returned, node, snapshot.at_ns)
                .key(key)
                .write(write);
            findings.add(Invariant::NoResurrect, facts, || {
                let at = seconds(snapshot.at_ns);
                format!(
                    "{write} of {key} reached {node} at {at}: it had been deleted, and all nodes had \
                     reaped the tombstone"
                )
            });
            return;
        }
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
    use cartwheel_core::version::Policy;

    use super::*;
    use crate::oracles::test_history::{TestHistory, dot, key, siblings, version};

    /// Returns the findings if `incoming` reaches a disk after the second write, a tombstone that superseded
    /// the first, was reaped behind fence 5.
    fn check_merge(incoming: u128, after: u128, stale_fence: Option<u64>) -> Vec<String> {
        let mut history = TestHistory::new(3);
        let first = history.write(&[]);
        history.write(&[first]);
        let state = |request: u128| siblings(&[version(dot(1, request as u64), &[], request)]);
        let snapshot = history.snapshot(2_000_000);
        let mut oracle = ReapedTombstones::default();
        let mut findings = Findings::new(Policy::KeepSiblings);
        oracle.on_reaped(&snapshot, &key(), &state(2), 5);
        oracle.keys.get_mut(&key()).unwrap().update_reaped(&snapshot, &[]);
        let merge = Merge {
            incoming: &state(incoming),
            after: &state(after),
            stale_fence,
        };
        oracle.on_merge(&snapshot, NodeId(3), &key(), &merge, |_| false, &mut findings);
        findings.examples(Invariant::NoResurrect).to_vec()
    }

    #[test]
    fn a_version_may_not_return_after_all_nodes_have_reaped_its_tombstone() {
        assert_eq!(
            check_merge(1, 1, None),
            ["w1 of b/k reached n3 at 0.002 s: it had been deleted, and all nodes had reaped the tombstone"]
        );
        assert_eq!(
            check_merge(2, 2, None),
            [] as [&str; 0],
            "the tombstone itself may, and is reaped again"
        );
    }

    #[test]
    fn only_a_stale_disk_may_receive_a_deleted_version_and_store_it_only_if_it_lacks_the_fence() {
        assert_eq!(check_merge(1, 1, Some(4)).len(), 0);
        assert_eq!(check_merge(1, 1, Some(5)).len(), 1);
        assert_eq!(check_merge(1, 2, Some(5)).len(), 0);
        assert_eq!(check_merge(1, 2, None).len(), 1);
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
        oracle.on_reaped(&snapshot, &key(), &state(2), 5);
        let optional = [1, 2, 3].map(|request| oracle.are_optional(snapshot.truth, &key(), &state(request)));
        assert_eq!(optional, [true, true, false]);
    }
}
