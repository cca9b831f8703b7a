//! A map that sorts its keys lazily.
//!
//! Writes and gets use a hash table. A tree lookup would take several CPU cache misses per key, because other
//! work runs between batches. Scans and flushes sort many keys at once, which is much cheaper.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};
use std::ops::Bound;

use foldhash::fast::RandomState;
use indexmap::IndexMap;
use indexmap::map::Entry;
use parking_lot::Mutex;

use crate::database::{KeyRange, Slice, token_of};
use crate::system::yielding::{Turns, yielding};

/// The number of comparisons after which a sort checks whether it should yield the CPU.
const COMPARISONS_PER_STEP: usize = 1_024;

pub struct Map<V> {
    entries: IndexMap<Slice, V, RandomState>,
    /// A lower bound on the [`SortKey`] numbers of all keys.
    lowest: u64,
    order: Mutex<Order>,
}

/// The sort state of a prefix of the entries, each of which has its index in one of the two fields. No scan
/// has seen the later entries yet.
#[derive(Default)]
struct Order {
    sorted: BTreeMap<SortKey<Slice>, usize>,
    /// Keys beyond the end of every scan so far, with their [`SortKey`] numbers.
    waiting: BinaryHeap<Reverse<(u64, usize)>>,
}

/// The first eight bytes of a key as a number, and the key. The number decides most comparisons.
type SortKey<K> = (u64, K);

fn sort_key<K: AsRef<[u8]>>(key: K) -> SortKey<K> {
    (token_of(key.as_ref()), key)
}

/// Returns the first 16 bytes, padded with zeros, as a number that sorts like them.
fn first_bytes(key: &[u8]) -> u128 {
    let mut bytes = [0; 16];
    let length = key.len().min(bytes.len());
    bytes[..length].copy_from_slice(&key[..length]);
    u128::from_be_bytes(bytes)
}

impl<V> Default for Map<V> {
    fn default() -> Self {
        Self::with_capacity(0)
    }
}

impl<V> Map<V> {
    pub fn with_capacity(keys: usize) -> Self {
        Self {
            entries: IndexMap::with_capacity_and_hasher(keys, RandomState::default()),
            lowest: u64::MAX,
            order: Mutex::default(),
        }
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

    /// Spends at most `steps` sorting those of the first `keys` keys that may be in `range`. Returns `true`
    /// once they are sorted.
    pub fn sort(&self, keys: usize, (_, end): &KeyRange, steps: usize) -> bool {
        let last = match end {
            Bound::Included(end) | Bound::Excluded(end) => token_of(end),
            Bound::Unbounded => u64::MAX,
        };
        if last < self.lowest {
            return true;
        }

        let Order { sorted, waiting } = &mut *self.order.lock();
        for _ in 0..steps {
            let next = sorted.len() + waiting.len();
            match waiting.peek() {
                Some(&Reverse((number, index))) if number <= last => {
                    waiting.pop();
                    sorted.insert((number, self.at(index).0.clone()), index);
                }
                _ if next < keys => waiting.push(Reverse((token_of(self.at(next).0), next))),
                _ => return true,
            }
        }
        false
    }

    #[cfg(test)]
    pub fn sorted_len(&self) -> usize {
        self.order.lock().sorted.len()
    }

    /// Returns the first `count` results of `pick` for the [sorted](Self::sort) keys in `range`, which must
    /// not be empty.
    pub fn range<T>(&self, range: &KeyRange, count: usize, pick: impl Fn(&Slice, &V) -> Option<T>) -> Vec<T> {
        let bound = |bound: &Bound<Vec<u8>>| bound.as_ref().map(|key| sort_key(Slice::from(key)));
        let order = self.order.lock();
        let entries = order
            .sorted
            .range((bound(&range.0), bound(&range.1)))
            .map(|(_, index)| self.at(*index));
        entries
            .filter_map(|(key, value)| pick(key, value))
            .take(count)
            .collect()
    }

    /// Returns all entries in key order.
    pub fn sorted(&self) -> impl Iterator<Item = (&Slice, &V)> {
        // The keys of one index share a prefix, which is useless for comparing them.
        let shared = self.shared_prefix_bytes();
        let mut entries: Vec<_> = self
            .entries
            .iter()
            .map(|(key, value)| ((first_bytes(&key[shared..]), key), value))
            .collect();

        let mut turns = Turns::default();
        let mut comparisons = 0_usize;
        entries.sort_unstable_by(|(one, _), (other, _)| {
            comparisons += 1;
            if comparisons.is_multiple_of(COMPARISONS_PER_STEP) {
                turns.yield_if_due();
            }
            one.cmp(other)
        });

        entries.into_iter().map(|((_, key), value)| (key, value))
    }

    fn shared_prefix_bytes(&self) -> usize {
        let Some((first, _)) = self.entries.first() else {
            return 0;
        };
        let shared_with = |bytes: usize, key: &Slice| {
            first[..bytes]
                .iter()
                .zip(key.iter())
                .take_while(|(one, other)| one == other)
                .count()
        };
        self.entries.keys().fold(first.len(), shared_with)
    }

    /// Returns the entries in insertion order.
    pub fn into_entries(self) -> impl Iterator<Item = (Slice, V)> {
        let order = self.order.into_inner();
        for entry in yielding(order.sorted) {
            drop(entry);
        }
        self.entries.into_iter()
    }

    fn at(&self, index: usize) -> (&Slice, &V) {
        self.entries.get_index(index).expect("no entry is removed")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    cartwheel_laws::laws! {
        fn keys_with_a_shared_prefix_are_sorted(prefix: Vec<u8>, ends: Vec<Vec<bool>>) -> bool {
            let mut map = Map::default();
            for end in ends {
                let key: Vec<u8> = prefix.iter().copied().chain(end.into_iter().map(u8::from)).collect();
                map.entry(key.into()).or_insert(());
            }
            map.sorted().count() == map.len() && map.sorted().is_sorted()
        }
    }
}
