//! Atomic batches of changes, and their format in the journal.
//!
//! A batch is the concatenation of its changes. All numbers are little-endian:
//!
//! | bytes | content |
//! |---|---|
//! | 1 | the keyspace: its index in [`KEYSPACES`](super::KEYSPACES) |
//! | 1 | 1 if the key is set, 0 if it is removed |
//! | 2 | length of the key |
//! | 4 | length of the value |
//! | rest | the key, then the value |
//!
//! The [links](super::links) of a record that is written as a delta have 128 in place of the keyspace.

use std::mem;

use bytes::{Bytes, BytesMut};
use cartwheel_core::Record;

use super::links::Links;
use super::lsm::{KEY_BYTES_MAX, index_bytes};
use super::removals::Removal;
use super::{Database, EngineError, KEYSPACES, Keyspace, Slice};
use crate::database::disk_space::AllowedUpdates;
use crate::database::record::encode_with_checksum;

const HEAD_BYTES: usize = 8;
const LINKS: u8 = 128;

/// The size at which a [`BatchWriter`] writes out its batch.
const WRITER_BATCH_BYTES: usize = 1 << 20;

#[derive(Clone, Debug)]
pub struct Change {
    pub keyspace: Keyspace,
    pub key: Slice,
    pub value: Option<Slice>,
}

/// A write of a record whose delta is known. The commit decides whether journaling the delta is enough.
#[derive(Clone, Debug)]
struct DeltaWrite {
    key: Slice,
    delta: Slice,
    /// The record after the delta.
    record: Record,
}

#[derive(Clone, Debug, Default)]
pub struct Batch {
    changes: Vec<Change>,
    delta_records: Vec<DeltaWrite>,
    links: Vec<Links>,
    /// The encoded size of the changes.
    bytes: usize,
    /// The updates that the disk must still allow after this batch, or else the commit fails. `None` if the
    /// batch may use up the entire reserve.
    pub needs: Option<AllowedUpdates>,
}

impl Batch {
    pub fn with_capacity(changes: usize) -> Self {
        Self {
            changes: Vec::with_capacity(changes),
            ..Self::default()
        }
    }

    /// Sets `key` to `value`. Like `remove` and `push`, panics if the key is empty or longer than
    /// [`KEY_BYTES_MAX`].
    pub fn insert(&mut self, keyspace: Keyspace, key: impl Into<Slice>, value: impl Into<Slice>) {
        self.push(Change {
            keyspace,
            key: key.into(),
            value: Some(value.into()),
        });
    }

    pub fn remove(&mut self, keyspace: Keyspace, key: impl Into<Slice>) {
        self.push(Change {
            keyspace,
            key: key.into(),
            value: None,
        });
    }

    pub fn push(&mut self, change: Change) {
        assert!(
            (1..=KEY_BYTES_MAX).contains(&change.key.len()),
            "a key of {} bytes",
            change.key.len()
        );
        self.bytes += HEAD_BYTES + change.key.len() + change.value.as_ref().map_or(0, |value| value.len());
        self.changes.push(change);
    }

    /// Sets `key` to `record`. `delta` must turn the stored record into `record`, and the batch must contain
    /// no other change to the key.
    pub fn insert_delta(&mut self, key: impl Into<Slice>, delta: impl Into<Slice>, record: Record) {
        self.delta_records.push(DeltaWrite {
            key: key.into(),
            delta: delta.into(),
            record,
        });
    }

    /// Writes each delta as links, or as the full record if `links_for` reports that links are not enough.
    /// Returns the links in both cases.
    pub fn link(
        &mut self,
        links_for: impl Fn(&Slice, Slice) -> Option<(Links, bool)>,
    ) -> Result<Vec<Links>, EngineError> {
        let mut all = Vec::new();
        for DeltaWrite { key, delta, record } in mem::take(&mut self.delta_records) {
            let found = links_for(&key, delta);
            if let Some((links, true)) = &found {
                self.links.push(links.clone());
            } else {
                let full = encode_with_checksum(&key, &record);
                let full = full.map_err(|error| EngineError::Journal(error.to_string()))?;
                self.insert(Keyspace::Records, key, Bytes::from(full));
            }

            if let Some((links, _)) = found {
                all.push(links);
            }
        }
        Ok(all)
    }

    pub fn take_links(&mut self) -> Vec<Links> {
        mem::take(&mut self.links)
    }

    pub fn is_empty(&self) -> bool {
        self.changes.is_empty() && self.delta_records.is_empty()
    }

    pub fn changes(&self) -> &[Change] {
        &self.changes
    }

    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Estimates the disk space that the changes need: in the journal, in the flushed tables, and in the
    /// output of the next merge.
    pub fn disk_bytes(&self) -> u64 {
        let in_index = |Change { key, value, .. }: &Change| {
            index_bytes(key.len(), value.as_ref().map_or(0, |value| value.len()))
        };
        // The changes are written to all three places, but only the two sets of tables have an index.
        (3 * self.bytes + 2 * self.changes.iter().map(in_index).sum::<usize>()) as u64
    }

    pub fn removals(&self, sequence: u64) -> impl Iterator<Item = Removal> {
        self.changes
            .iter()
            .filter_map(move |change| Removal::of(sequence, change))
    }

    pub fn encode(&self, into: &mut Vec<u8>) {
        into.reserve(self.bytes);
        for links in &self.links {
            encode_change(into, [LINKS, 1], &links.key, &links.encode());
        }
        for Change { keyspace, key, value } in &self.changes {
            let kind = [*keyspace as u8, u8::from(value.is_some())];
            encode_change(into, kind, key, value.as_deref().unwrap_or_default());
        }
    }

    pub fn decode(mut bytes: &[u8]) -> Option<Self> {
        let mut batch = Self::default();
        while !bytes.is_empty() {
            let ([keyspace, is_set], rest) = bytes.split_first_chunk()?;
            let (key_bytes, rest) = rest.split_first_chunk()?;
            let (value_bytes, rest) = rest.split_first_chunk()?;
            let key_bytes = usize::from(u16::from_le_bytes(*key_bytes));
            let value_bytes = usize::try_from(u32::from_le_bytes(*value_bytes)).ok()?;
            let (key, rest) = rest.split_at_checked(key_bytes)?;
            let (value, rest) = rest.split_at_checked(value_bytes)?;

            if *keyspace == LINKS {
                batch.links.push(Links::decode(key, value)?);
            } else {
                let keyspace = *KEYSPACES.get(usize::from(*keyspace))?;
                batch.push(Change {
                    keyspace,
                    key: key.into(),
                    value: (*is_set == 1).then(|| value.into()),
                });
            }
            bytes = rest;
        }
        Some(batch)
    }

    /// Returns the changes, with their keys copied into one buffer. Keys stay in memory for a long time, and
    /// two allocations per key would cost more than the copy.
    pub fn into_changes(self) -> impl Iterator<Item = Change> {
        let mut keys = BytesMut::with_capacity(self.changes.iter().map(|change| change.key.len()).sum());
        self.changes.into_iter().map(move |change| {
            keys.extend_from_slice(&change.key);
            Change {
                key: keys.split().freeze().into(),
                ..change
            }
        })
    }
}

/// Appends a change in the journal's format. `kind` is its first two bytes.
fn encode_change(into: &mut Vec<u8>, kind: [u8; 2], key: &[u8], value: &[u8]) {
    let key_bytes = u16::try_from(key.len()).expect("checked when it was added");
    let value_bytes = u32::try_from(value.len()).expect("a value is smaller than 4 GiB");

    into.extend(kind);
    into.extend(key_bytes.to_le_bytes());
    into.extend(value_bytes.to_le_bytes());
    into.extend_from_slice(key);
    into.extend_from_slice(value);
}

/// Writes any number of changes as a series of durable batches, for work that need not be atomic.
pub struct BatchWriter<'a> {
    database: &'a Database,
    batch: Batch,
}

impl<'a> BatchWriter<'a> {
    pub fn new(database: &'a Database, batch: Batch) -> Self {
        Self { database, batch }
    }

    pub fn add(&mut self, add: impl FnOnce(&mut Batch)) -> Result<(), EngineError> {
        add(&mut self.batch);
        if self.batch.bytes() >= WRITER_BATCH_BYTES {
            self.database.write(mem::take(&mut self.batch))?;
        }
        Ok(())
    }

    pub fn finish(self) -> Result<(), EngineError> {
        self.database.write(self.batch)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_keys_of_a_batch_share_one_buffer() {
        let mut batch = Batch::default();
        ["first", "second"]
            .into_iter()
            .for_each(|key| batch.insert(Keyspace::Records, key, []));
        let keys: Vec<Slice> = batch.into_changes().map(|change| change.key).collect();
        assert_eq!(keys, [Slice::from("first"), Slice::from("second")]);
        assert_eq!(keys[0].as_ptr_range().end, keys[1].as_ptr());
    }
}
