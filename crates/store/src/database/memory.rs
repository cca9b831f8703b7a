//! Keeps the writes that are not in tables yet.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::ops::Bound;
use std::sync::{Mutex, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};

use lsm_tree::Slice;

use super::batch::Change;
use super::{KEYSPACES, KeyRange, Keyspace};
use crate::sync::lock;
use crate::yielding::yielding;

/// The approximate memory of an entry, without the bytes of its key and value.
const ENTRY_BYTES: usize = 128;

/// A key and its value. `None`: the key was removed.
pub type Write = (Slice, Option<Slice>);

/// The writes between two freezes, in one map for each keyspace. They are flushed to tables together, and their journal
/// segments are deleted together.
#[derive(Default)]
pub struct Generation(RwLock<Maps>);

#[derive(Default)]
pub struct Maps {
    keyspaces: [BTreeMap<MapKey, Versions>; KEYSPACES.len()],
    /// The approximate memory of all entries.
    pub bytes: usize,
    /// The sequence number of the last batch.
    pub sequence: u64,
}

/// Sorts in the same order as the bytes of the key.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub struct MapKey {
    /// The first eight bytes as a number. It decides most comparisons, so that the map rarely has to read the whole
    /// key.
    prefix: u64,
    bytes: Slice,
}

impl From<Slice> for MapKey {
    fn from(bytes: Slice) -> Self {
        let mut first = [0; 8];
        let length = bytes.len().min(first.len());
        first[..length].copy_from_slice(&bytes[..length]);
        Self { prefix: u64::from_be_bytes(first), bytes }
    }
}

/// The values of a key. Earlier values are kept only while a snapshot may need them.
struct Versions {
    latest: Version,
    /// The earlier values, newest first.
    earlier: Vec<Version>,
}

struct Version {
    sequence: u64,
    value: Option<Slice>,
}

impl Version {
    fn bytes(&self) -> usize {
        ENTRY_BYTES + self.value.as_ref().map_or(0, |value| value.len())
    }
}

impl Generation {
    /// Creates an empty generation, for the writes after the batch `sequence`.
    pub fn after(sequence: u64) -> Self {
        Self(RwLock::new(Maps { sequence, ..Maps::default() }))
    }

    /// Offers the core to other threads in between, because a full generation takes dozens of milliseconds to free.
    pub fn free(self) {
        let maps = self.0.into_inner().unwrap_or_else(PoisonError::into_inner);
        yielding(maps.keyspaces.into_iter().flatten()).for_each(drop);
    }

    pub fn read(&self) -> RwLockReadGuard<'_, Maps> {
        // The lock can be used after a panic: if a thread has panicked during a write, the store is fenced.
        self.0.read().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn write(&self) -> RwLockWriteGuard<'_, Maps> {
        self.0.write().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Maps {
    /// Applies a whole batch. `last_snapshot` is the newest sequence number that a snapshot sees. `None`: there are no
    /// snapshots.
    pub fn apply(
        &mut self,
        sequence: u64,
        changes: impl Iterator<Item = Change>,
        last_snapshot: Option<u64>,
    ) {
        for Change { keyspace, key, value } in changes {
            let version = Version { sequence, value };
            // The keys of a batch share their memory, so a key takes space even if the map already has it.
            self.bytes += key.len() + version.bytes();
            match self.keyspaces[keyspace as usize].entry(key.into()) {
                Entry::Vacant(entry) => drop(entry.insert(Versions { latest: version, earlier: Vec::new() })),
                Entry::Occupied(mut entry) => self.bytes -= entry.get_mut().replace(version, last_snapshot),
            }
        }
        self.sequence = sequence;
    }

    /// Returns the value that a key had after the batch `sequence`. The outer `None` means that this generation had not
    /// changed the key by then.
    pub fn as_of(&self, keyspace: Keyspace, key: &MapKey, sequence: u64) -> Option<&Option<Slice>> {
        self.keyspaces[keyspace as usize].get(key)?.as_of(sequence)
    }

    /// Returns the last change of a key, with the sequence number of its batch.
    pub fn latest(&self, keyspace: Keyspace, key: Slice) -> Option<(u64, Option<Slice>)> {
        let Version { sequence, value } = &self.keyspaces[keyspace as usize].get(&key.into())?.latest;
        Some((*sequence, value.clone()))
    }

    /// Returns all entries of a keyspace in order, with the sequence numbers of their batches.
    pub fn entries(&self, keyspace: Keyspace) -> impl Iterator<Item = (&Slice, u64, &Option<Slice>)> {
        let map = &self.keyspaces[keyspace as usize];
        map.iter().map(|(key, versions)| (&key.bytes, versions.latest.sequence, &versions.latest.value))
    }

    /// Returns the first entries of a range, as of the batch `sequence`, and at most `entries_max`.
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
        let bound = |bound: &Bound<Vec<u8>>| bound.as_ref().map(|key| MapKey::from(Slice::from(key)));
        let entries = self.keyspaces[keyspace as usize].range((bound(&range.0), bound(&range.1)));
        let visible = entries.filter_map(|(key, it)| Some((key.bytes.clone(), it.as_of(sequence)?.clone())));
        visible.take(entries_max).collect()
    }
}

/// `BTreeMap::range` would panic for some empty ranges, and for ends in the wrong order.
pub fn is_empty(range: &KeyRange) -> bool {
    match range {
        (Bound::Included(from), Bound::Included(to)) => from > to,
        (Bound::Included(from) | Bound::Excluded(from), Bound::Included(to) | Bound::Excluded(to)) => {
            from >= to
        }
        _ => false,
    }
}

impl Versions {
    /// Replaces the latest value. It returns the number of bytes that this frees.
    fn replace(&mut self, version: Version, last_snapshot: Option<u64>) -> usize {
        let old = std::mem::replace(&mut self.latest, version);
        match last_snapshot {
            None => self.earlier.clear(),
            Some(last_snapshot) if last_snapshot < old.sequence => {}
            Some(_) => {
                self.earlier.insert(0, old);
                return 0;
            }
        }
        old.bytes()
    }

    fn as_of(&self, sequence: u64) -> Option<&Option<Slice>> {
        let mut versions = std::iter::once(&self.latest).chain(&self.earlier);
        versions.find(|version| version.sequence <= sequence).map(|version| &version.value)
    }
}

/// Counts the snapshots in use, by the last sequence number that they see.
#[derive(Default)]
pub struct ActiveSnapshots(Mutex<BTreeMap<u64, usize>>);

impl ActiveSnapshots {
    pub fn add(&self, sequence: u64) {
        *lock(&self.0).entry(sequence).or_default() += 1;
    }

    pub fn remove(&self, sequence: u64) {
        let mut snapshots = lock(&self.0);
        if let Some(count) = snapshots.get_mut(&sequence) {
            *count -= 1;
            if *count == 0 {
                snapshots.remove(&sequence);
            }
        }
    }

    /// Returns the newest sequence number that any snapshot sees.
    pub fn latest(&self) -> Option<u64> {
        lock(&self.0).last_key_value().map(|(sequence, _)| *sequence)
    }
}
