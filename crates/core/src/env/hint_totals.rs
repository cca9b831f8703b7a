//! Counts the hints that this node stores for other nodes.
//!
//! The total for each home is limited, so that a home that stays down cannot fill the disks of the other
//! nodes.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use crate::env::invariants::ends;
use crate::io::config::HintTotal;
use crate::model::id::NodeId;

/// The totals of the homes for which this node counts at least one hint.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct HintTotals(BTreeMap<NodeId, HintTotal>);

impl HintTotals {
    pub fn new(totals: &[(NodeId, HintTotal)]) -> Self {
        Self(totals.iter().copied().collect())
    }

    pub fn add(&mut self, home: NodeId, bytes: u64) {
        let total = self.0.entry(home).or_default();
        total.keys += 1;
        total.bytes += bytes;
    }

    /// Subtracts one hint for `home`. The values may have grown or shrunk since [`add`](Self::add), so the
    /// byte count can drift. The drift ends when the last key is removed.
    pub fn remove(&mut self, home: NodeId, bytes: u64) {
        let Some(total) = self.0.get_mut(&home) else {
            return;
        };

        total.keys = total.keys.saturating_sub(1);
        total.bytes = total.bytes.saturating_sub(bytes);
        if total.keys == 0 {
            self.0.remove(&home);
        }
    }

    /// Call this when the store has no hints for `home`, whatever the total says.
    pub fn reset(&mut self, home: NodeId) {
        self.0.remove(&home);
    }

    pub fn has_hints(&self, home: NodeId) -> bool {
        self.0.contains_key(&home)
    }

    /// Returns whether this node may store another hint for `home`, given a limit of `bytes_max` per home.
    /// Tombstones have no bytes, so the limit also applies to the number of keys.
    pub fn has_room(&self, home: NodeId, bytes_max: u64) -> bool {
        self.0
            .get(&home)
            .is_none_or(|total| total.bytes.max(total.keys) < bytes_max)
    }

    pub fn totals(&self) -> Vec<(NodeId, HintTotal)> {
        self.0.iter().map(|(&home, &total)| (home, total)).collect()
    }

    pub fn homes(&self) -> impl DoubleEndedIterator<Item = &NodeId> {
        self.0.keys()
    }

    pub fn check_invariants(&self) {
        for total in ends(self.0.values()) {
            assert!(total.keys > 0, "a home without hints has a total");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_total_exceeds_its_limit_by_at_most_one_hint() {
        let home = NodeId(2);
        let mut totals = HintTotals::new(&[(home, HintTotal { keys: 1, bytes: 60 })]);
        assert!(totals.has_room(home, 100));
        totals.add(home, 60);
        assert!(!totals.has_room(home, 100));
        assert!(totals.has_room(NodeId(3), 100));
        totals.remove(home, 60);
        assert!(totals.has_room(home, 100));
        totals.remove(home, 10);
        assert_eq!(totals.totals(), []);
    }

    #[test]
    fn tombstones_count_towards_the_limit() {
        let mut totals = HintTotals::default();
        (0..3).for_each(|_| totals.add(NodeId(2), 0));
        assert!(totals.has_room(NodeId(2), 4) && !totals.has_room(NodeId(2), 3));
    }
}
