//! A value that any node may replace, and that all nodes come to agree on.

use alloc::collections::BTreeMap;

use crate::model::id::NodeId;

/// A last-writer-wins register that orders writes by a count, never by a clock.
///
/// Concurrent writes can have the same count. The node with the higher ID then wins. If even the node is the
/// same, because its disk was swapped, the greater value wins.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Register<T> {
    /// The number of writes, as far as the last writer knew.
    pub count: u64,
    pub by: NodeId,
    pub value: T,
}

impl<T: Clone + Ord> Register<T> {
    /// Writes `value`.
    ///
    /// The count saturates, because after wrapping around, this write would be older than all others. No
    /// cluster writes that often, but a faulty peer may claim to have. From then on, only the writer and the
    /// value decide which write wins.
    pub fn set(&mut self, by: NodeId, value: T) {
        *self = Self {
            count: self.count.saturating_add(1),
            by,
            value,
        };
    }

    pub(crate) fn set_if_different(&mut self, by: NodeId, value: T) {
        if self.value != value {
            self.set(by, value);
        }
    }

    /// Merging is commutative, associative and idempotent.
    pub fn merge(&mut self, other: &Self) {
        if *other > *self {
            self.clone_from(other);
        }
    }
}

/// Calls `merge` for the entries that are in both maps, and copies the missing ones.
pub(super) fn merge_entries<K: Clone + Ord, V: Clone>(
    ours: &mut BTreeMap<K, V>,
    theirs: &BTreeMap<K, V>,
    merge: impl Fn(&mut V, &V),
) {
    for (key, theirs) in theirs {
        match ours.get_mut(key) {
            Some(ours) => merge(ours, theirs),
            None => _ = ours.insert(key.clone(), theirs.clone()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn register((count, by, value): (u8, u8, u8)) -> Register<u8> {
        Register {
            count: (count % 3).into(),
            by: NodeId((by % 3).into()),
            value,
        }
    }

    #[test]
    fn the_count_does_not_start_again_at_zero() {
        let last = Register {
            count: u64::MAX,
            by: NodeId(1),
            value: 1,
        };
        let mut after = last.clone();
        after.set(NodeId(2), 0);
        assert!(after > last, "{after:?}");
    }

    cartwheel_laws::laws! {
        fn merging_is_a_semilattice(a: (u8, u8, u8), b: (u8, u8, u8), c: (u8, u8, u8)) -> bool {
            let merged = |a: &Register<u8>, b: &Register<u8>| {
                let mut merged = a.clone();
                merged.merge(b);
                merged
            };
            let a = register(a);
            let b = register(b);
            let c = register(c);
            merged(&a, &b) == merged(&b, &a)
                && merged(&merged(&a, &b), &c) == merged(&a, &merged(&b, &c))
                && merged(&a, &a) == a
        }

        fn a_write_replaces_everything_that_its_writer_knew(a: (u8, u8, u8), by: u8, value: u8) -> bool {
            let before = register(a);
            let mut after = before.clone();
            after.set(NodeId(by.into()), value);
            let mut merged = before;
            merged.merge(&after);
            merged == after
        }
    }
}
