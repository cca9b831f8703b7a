//! The in-memory writes that have not been flushed to tables yet.

mod map;

use std::collections::BTreeMap;
use std::iter;

use indexmap::map::Entry;
use parking_lot::{Mutex, RwLock, RwLockReadGuard, RwLockWriteGuard};

use self::map::Map;
use super::batch::Change;
use super::chain::StoredValue;
use super::links::{LastLinks, Link, Links};
use super::lsm::{self, is_empty};
use super::{KEYSPACES, KeyRange, Keyspace, Slice};
use crate::system::yielding::{Turns, yielding};

/// The approximate memory overhead of an entry, excluding its key and value.
const ENTRY_BYTES: usize = 128;
/// How many keys a scan sorts at a time before letting the writer in.
const SORT_STEP: usize = 256;

/// A key and its value, or `None` if the key was removed.
pub type Write = (Slice, Option<StoredValue>);

/// The writes between two freezes, in one map for each keyspace. They are flushed to tables together, and
/// their journal segments are deleted together.
#[derive(Default)]
pub struct Generation(RwLock<Maps>);

#[derive(Default)]
pub struct Maps {
    keyspaces: [Map<Versions>; KEYSPACES.len()],
    last_links: LastLinks,
    /// The approximate memory usage of all entries.
    pub bytes: usize,
    /// The space that the entries will take in the indexes of tables.
    index_bytes: usize,
    /// The sequence number of the last batch.
    pub sequence: u64,
}

/// The values of a key. Earlier values are kept only while a snapshot may need them.
struct Versions {
    latest: Version,
    /// The earlier values, newest first.
    earlier: Vec<Version>,
}

struct Version {
    sequence: u64,
    value: Option<StoredValue>,
}

impl Version {
    fn bytes(&self) -> usize {
        ENTRY_BYTES + self.value.as_ref().map_or(0, StoredValue::bytes)
    }
}

impl Generation {
    /// Creates an empty generation for the writes after batch `sequence`, with capacity for as many keys as
    /// this one.
    pub fn successor(&self, sequence: u64) -> Self {
        let keyspaces = self
            .read()
            .keyspaces
            .each_ref()
            .map(|map| Map::with_capacity(map.len() * 9 / 8));
        Self(RwLock::new(Maps {
            keyspaces,
            sequence,
            ..Maps::default()
        }))
    }

    pub fn into_garbage(self) -> Garbage {
        let maps = self.0.into_inner();
        let mut entries = maps.keyspaces.map(Map::into_entries);
        // Each round frees one entry per keyspace, because the writes allocated them side by side.
        let free_round = move || {
            let entries = entries.iter_mut().filter_map(Iterator::next);
            entries
                .map(|(key, versions)| key.len() + versions.latest.bytes())
                .reduce(usize::saturating_add)
        };
        Garbage(Box::new(iter::from_fn(free_round).fuse()))
    }

    /// Sorts the keys that `keyspace` currently has in `range`, yielding the CPU between steps.
    pub fn sort(&self, keyspace: Keyspace, range: &KeyRange) {
        let keys = self.read().keyspaces[keyspace as usize].len();
        let mut turns = Turns::default();
        while !self.read().keyspaces[keyspace as usize].sort(keys, range, SORT_STEP) {
            turns.yield_if_due();
        }
    }

    pub fn read(&self) -> RwLockReadGuard<'_, Maps> {
        self.0.read()
    }

    pub fn write(&self) -> RwLockWriteGuard<'_, Maps> {
        self.0.write()
    }
}

/// The memory of a flushed generation. The writer frees as much of it as it allocates, so that the allocator
/// reuses the same pages. Otherwise the allocator would return them to the OS, and every new page would cause
/// a page fault.
pub struct Garbage(Box<dyn Iterator<Item = usize> + Send>);

impl Garbage {
    /// Frees everything, yielding the CPU in between, because a full generation takes dozens of milliseconds
    /// to free.
    pub fn free_all(self) {
        for _freed_bytes in yielding(self.0) {}
    }

    pub fn free(&mut self, mut bytes: usize) {
        while bytes > 0
            && let Some(freed) = self.0.next()
        {
            bytes = bytes.saturating_sub(freed);
        }
    }
}

impl Maps {
    /// Estimates the space that a flush of all entries takes.
    pub fn table_bytes(&self) -> u64 {
        (self.bytes + self.index_bytes) as u64
    }

    /// Applies a batch. `last_snapshot` is the newest sequence number that a snapshot sees, or `None` if
    /// there are no snapshots.
    pub fn apply(
        &mut self,
        sequence: u64,
        changes: impl Iterator<Item = Change>,
        last_snapshot: Option<u64>,
    ) {
        for Change { keyspace, key, value } in changes {
            let value = value.map(StoredValue::Full);
            self.set(keyspace, key, Version { sequence, value }, last_snapshot);
        }
        self.sequence = sequence;
    }

    /// Returns the links that end with `delta`, and whether they can replace the full record. Returns `None`
    /// if this generation does not have the record.
    pub fn links_for(&self, key: &Slice, delta: Slice) -> Option<(Links, bool)> {
        let (base, stored) = self.latest(Keyspace::Records, key)?;
        Some(self.last_links.with(key.clone(), &stored?, Link { base, delta }))
    }

    pub fn note_links(&mut self, sequence: u64, links: Links) {
        self.bytes = self
            .bytes
            .saturating_add_signed(self.last_links.note(sequence, links));
    }

    /// Applies the links of batch `sequence` that follow the stored record. Returns `false` if none do.
    pub fn apply_links(
        &mut self,
        sequence: u64,
        Links { key, links }: Links,
        last_snapshot: Option<u64>,
    ) -> bool {
        let Some((written, Some(stored))) = self.latest(Keyspace::Records, &key) else {
            return false;
        };
        let Some(first) = links.iter().position(|link| link.base == written) else {
            return false;
        };

        // A snapshot that keeps the earlier value shares it with the new one.
        let shared_bytes = if last_snapshot >= Some(written) {
            stored.bytes()
        } else {
            0
        };
        let mut value = stored;
        for link in links.into_iter().skip(first) {
            value = value.with_delta(&key, link.delta);
        }

        let version = Version {
            sequence,
            value: Some(value),
        };
        self.set(Keyspace::Records, key, version, last_snapshot);
        self.bytes -= shared_bytes;
        true
    }

    #[inline]
    fn set(&mut self, keyspace: Keyspace, key: Slice, version: Version, last_snapshot: Option<u64>) {
        // The keys of a batch share one buffer, so a key uses memory even if the map already has it.
        self.bytes += key.len() + version.bytes();
        match self.keyspaces[keyspace as usize].entry(key) {
            Entry::Vacant(entry) => {
                self.index_bytes += lsm::index_bytes(entry.key().len(), version.bytes());
                entry.insert(Versions {
                    latest: version,
                    earlier: Vec::new(),
                });
            }
            Entry::Occupied(mut entry) => self.bytes -= entry.get_mut().replace(version, last_snapshot),
        }
    }

    /// Returns a key's value as of batch `sequence`, or `None` if this generation had not changed the key by
    /// then.
    pub fn as_of(&self, keyspace: Keyspace, key: &[u8], sequence: u64) -> Option<&Option<StoredValue>> {
        self.keyspaces[keyspace as usize].get(key)?.as_of(sequence)
    }

    /// Returns the last change of a key, with the sequence number of its batch.
    pub fn latest(&self, keyspace: Keyspace, key: &[u8]) -> Option<(u64, Option<StoredValue>)> {
        let Version { sequence, value } = &self.keyspaces[keyspace as usize].get(key)?.latest;
        Some((*sequence, value.clone()))
    }

    /// Returns all entries of a keyspace in key order, in the form that tables store.
    pub fn entries(&self, keyspace: Keyspace) -> impl Iterator<Item = lsm::Entry> {
        let entries = self.keyspaces[keyspace as usize].sorted();
        entries.map(|(key, Versions { latest, .. })| {
            let value = latest.value.clone().map(StoredValue::into_full);
            lsm::Entry::new(key.clone(), latest.sequence, value)
        })
    }

    /// Returns the last batch that changed a keyspace.
    pub fn last_change(&self, keyspace: Keyspace) -> Option<u64> {
        self.keyspaces[keyspace as usize]
            .values()
            .map(|versions| versions.latest.sequence)
            .max()
    }

    /// Returns up to `entries_max` entries from the start of a range, as of batch `sequence`. The generation
    /// must have been [sorted](Generation::sort) since that batch.
    pub fn range(
        &self,
        keyspace: Keyspace,
        range: &KeyRange,
        sequence: u64,
        entries_max: usize,
    ) -> Vec<Write> {
        if is_empty(range) {
            return Vec::new();
        }
        let visible =
            |key: &Slice, versions: &Versions| Some((key.clone(), versions.as_of(sequence)?.clone()));
        self.keyspaces[keyspace as usize].range(range, entries_max, visible)
    }
}

impl Versions {
    /// Replaces the latest value, and returns the number of bytes freed.
    fn replace(&mut self, version: Version, last_snapshot: Option<u64>) -> usize {
        let old = std::mem::replace(&mut self.latest, version);
        match last_snapshot {
            None => self.earlier.clear(),
            // Every snapshot is older than the replaced value, so none can see it.
            Some(last_snapshot) if last_snapshot < old.sequence => {}
            Some(_) => {
                self.earlier.insert(0, old);
                return 0;
            }
        }
        old.bytes()
    }

    fn as_of(&self, sequence: u64) -> Option<&Option<StoredValue>> {
        let mut versions = iter::once(&self.latest).chain(&self.earlier);
        versions
            .find(|version| version.sequence <= sequence)
            .map(|version| &version.value)
    }
}

/// The number of live snapshots at each sequence number.
#[derive(Default)]
pub struct ActiveSnapshots(Mutex<BTreeMap<u64, usize>>);

impl ActiveSnapshots {
    pub fn add(&self, sequence: u64) {
        *self.0.lock().entry(sequence).or_default() += 1;
    }

    pub fn remove(&self, sequence: u64) {
        let mut snapshots = self.0.lock();
        if let Some(count) = snapshots.get_mut(&sequence) {
            *count -= 1;
            if *count == 0 {
                snapshots.remove(&sequence);
            }
        }
    }

    /// Returns the newest sequence number that any snapshot sees.
    pub fn latest(&self) -> Option<u64> {
        self.0.lock().last_key_value().map(|(sequence, _)| *sequence)
    }
}

#[cfg(test)]
mod tests {
    use std::ops::Bound;

    use super::*;

    /// Returns a generation whose keys were written in descending order, each with `value`.
    fn generation(keys: u16, value: &Slice) -> Generation {
        let generation = Generation::default();
        let change = |key: u16| Change {
            keyspace: Keyspace::Index,
            key: key.to_be_bytes().into(),
            value: Some(value.clone()),
        };
        generation.write().apply(1, (1..=keys).rev().map(change), None);
        generation
    }

    #[test]
    fn keys_are_sorted_only_for_a_scan_that_reaches_them() {
        let generation = generation(1_000, &Slice::default());
        let sorted_for = |end: Bound<Vec<u8>>| {
            generation.sort(Keyspace::Index, &(Bound::Unbounded, end));
            generation.read().keyspaces[Keyspace::Index as usize].sorted_len()
        };
        assert_eq!(sorted_for(Bound::Excluded(vec![0, 0, 9])), 0);
        assert_eq!(sorted_for(Bound::Included(vec![0, 7])), 7);
        assert_eq!(sorted_for(Bound::Unbounded), 1_000);
        let found = generation
            .read()
            .range(Keyspace::Index, &(Bound::Unbounded, Bound::Unbounded), 1, 2_000);
        assert!(
            found
                .iter()
                .map(|(key, _)| key.clone())
                .eq(generation.read().entries(Keyspace::Index).map(|entry| entry.key))
        );
        assert!(found.is_sorted_by_key(|(key, _)| key));
    }

    #[test]
    fn garbage_is_freed_as_far_as_new_writes_need() {
        let generation = generation(100, &Slice::from([7; 1_000]));
        let bytes = generation.read().bytes;
        let mut garbage = generation.into_garbage();
        garbage.free(bytes / 4);
        assert_eq!(garbage.0.count(), 75);
    }
}
