//! Implements a map that sorts its keys only when somebody needs their order.
//!
//! Writes and gets use a hash table. A search in a tree would miss the processor's caches several times for each key, because
//! other work runs between two batches. Scans and flushes sort many keys at once, which is much cheaper.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::{Mutex, PoisonError};

use indexmap::IndexMap;
use indexmap::map::Entry;
use lsm_tree::Slice;

use crate::database::{KeyRange, token_of};
use crate::sync::lock;
use crate::yielding::{Turns, yielding};

/// A sort looks at the clock after this many comparisons, to offer its core to other threads.
const COMPARISONS_PER_STEP: usize = 1_024;

pub struct Map<V> {
    entries: IndexMap<Slice, V>,
    /// No key has a lower [`SortKey`] number.
    lowest: u64,
    /// The places of the first entries, by their keys. Later entries are not sorted yet.
    order: Mutex<BTreeMap<SortKey<Slice>, usize>>,
}

/// The first eight bytes of a key as a number, and the key. The number decides most comparisons.
type SortKey<K> = (u64, K);

fn sort_key<K: AsRef<[u8]>>(key: K) -> SortKey<K> {
    (token_of(key.as_ref()), key)
}

impl<V> Default for Map<V> {
    fn default() -> Self {
        Self::with_capacity(0)
    }
}

impl<V> Map<V> {
    pub fn with_capacity(keys: usize) -> Self {
        Self { entries: IndexMap::with_capacity(keys), lowest: u64::MAX, order: Mutex::default() }
    }

    pub fn len(&self) -> usize {
        self.entries.len()
    }

    pub fn get(&self, key: &[u8]) -> Option<&V> {
        self.entries.get(key)
    }

    /// The caller must not remove the entry.
    pub fn entry(&mut self, key: Slice) -> Entry<'_, Slice, V> {
        self.lowest = self.lowest.min(token_of(&key));
        self.entries.entry(key)
    }

    pub fn values(&self) -> impl Iterator<Item = &V> {
        self.entries.values()
    }

    /// Returns how many keys must be sorted for a scan of `range`. `None`: the range ends before the first key.
    pub fn keys_to_sort(&self, (_, end): &KeyRange) -> Option<usize> {
        match end {
            Bound::Included(end) | Bound::Excluded(end) if token_of(end) < self.lowest => None,
            _ => Some(self.len()),
        }
    }

    /// Sorts at most `count` further keys, and returns the number of sorted keys.
    pub fn sort(&self, count: usize) -> usize {
        let mut order = lock(&self.order);
        for place in (order.len()..self.len()).take(count) {
            order.insert(sort_key(self.at(place).0.clone()), place);
        }
        order.len()
    }

    /// Returns the first `count` results of `pick` for the [sorted](Self::sort) keys in `range`, which must not be empty.
    pub fn range<T>(&self, range: &KeyRange, count: usize, pick: impl Fn(&Slice, &V) -> Option<T>) -> Vec<T> {
        let bound = |bound: &Bound<Vec<u8>>| bound.as_ref().map(|key| sort_key(Slice::from(key)));
        let order = lock(&self.order);
        let entries = order.range((bound(&range.0), bound(&range.1))).map(|(_, place)| self.at(*place));
        entries.filter_map(|(key, value)| pick(key, value)).take(count).collect()
    }

    /// Returns all entries in the order of their keys.
    pub fn sorted(&self) -> impl Iterator<Item = (&Slice, &V)> {
        let mut entries: Vec<_> = self.entries.iter().map(|(key, value)| (sort_key(key), value)).collect();
        let (mut turns, mut comparisons) = (Turns::default(), 0_usize);
        entries.sort_unstable_by(|(one, _), (other, _)| {
            comparisons += 1;
            if comparisons.is_multiple_of(COMPARISONS_PER_STEP) {
                turns.yield_if_due();
            }
            one.cmp(other)
        });
        entries.into_iter().map(|((_, key), value)| (key, value))
    }

    /// Returns the entries in the order in which they were added.
    pub fn into_entries(self) -> impl Iterator<Item = (Slice, V)> {
        yielding(self.order.into_inner().unwrap_or_else(PoisonError::into_inner)).for_each(drop);
        self.entries.into_iter()
    }

    fn at(&self, place: usize) -> (&Slice, &V) {
        self.entries.get_index(place).expect("no entry is removed")
    }
}
