//! The records of one group commit, while updates are applied to them.

use bytes::Bytes;
use cartwheel_core::listing::SIBLINGS_INDEX_BYTES_MAX;
use cartwheel_core::replica::UpdateError;
use cartwheel_core::storage::StorageError;
use cartwheel_core::version::Value;
use cartwheel_core::{Change, Key, Record, Update};
use cartwheel_wire::{encode_key, encode_record_delta, is_delta};
use indexmap::map::Entry;

use crate::database::record::encode_with_checksum;
use crate::engine::{Engine, RecordChange, RecordChanges};
use crate::error::EngineError;

/// How many times a key counts toward the size of a batch. A key is written to several keyspaces and their
/// table indexes, and a batch of deletes with long keys must still fit on a full disk.
const KEY_WEIGHT: u64 = 16;

/// Updates that are committed together. An update sees the effect of earlier updates to its key through
/// `records`.
pub struct Batch<'a> {
    engine: &'a Engine,
    records: RecordChanges,
    /// The approximate size of all records that the batch has read or changed, with the index entries of the
    /// changed ones.
    record_bytes: u64,
}

impl<'a> Batch<'a> {
    pub fn new(engine: &'a Engine) -> Self {
        Self {
            engine,
            records: RecordChanges::default(),
            record_bytes: 0,
        }
    }

    /// Applies an update on top of the earlier updates in this batch.
    ///
    /// A damaged record is left unchanged unless the update is an [`Update::Rebuild`]. So is a record that
    /// the update would make too large to read back.
    ///
    /// The outer error is a failure of the store. The inner one means that the update itself was refused.
    pub fn apply(&mut self, key: &Key, update: &Update) -> Result<Result<Change, UpdateError>, StorageError> {
        let disk_key = encode_key(key);
        let record = match self.records.entry(disk_key.clone()) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) => {
                let stored = self.engine.read_for_update(key, &disk_key);
                let is_damaged =
                    stored == Err(StorageError::Corrupt) && matches!(update, Update::Rebuild { .. });
                let before = if is_damaged { None } else { stored? };
                let now = before.clone();
                let record = RecordChange {
                    key: key.clone(),
                    before,
                    is_damaged,
                    now,
                    encoded: None,
                };
                self.record_bytes += bytes(&record) + KEY_WEIGHT * disk_key.len() as u64;
                entry.insert(record)
            }
        };

        let (now, change) = match update.apply(record.now.as_ref()) {
            Ok(applied) => applied,
            Err(refused) => return Ok(Err(refused)),
        };

        if now != record.now {
            let index_bytes =
                [&record.now, &now].map(|state| self.engine.indexing.bytes(key, state.as_ref()));
            if outgrows_index(update, &change, index_bytes) {
                let bytes = record
                    .now
                    .as_ref()
                    .map_or(0, |record| record.siblings.value_bytes());
                return Ok(Err(UpdateError::SiblingsTooLarge { bytes }));
            }

            let encoded = match &now {
                Some(now) => Some(encode_change(key, &disk_key, record.before.as_ref(), now)?),
                None => None,
            };
            self.record_bytes -= bytes(record);
            record.encoded = encoded;
            record.now = now;
            self.record_bytes += bytes(record) + index_bytes.iter().sum::<u64>();
        }
        Ok(Ok(change))
    }

    pub fn reserve(&mut self, records: usize) {
        self.records.reserve(records);
    }

    pub fn contains(&self, key: &Key) -> bool {
        self.records.contains_key(&encode_key(key))
    }

    /// Returns whether the batch holds just a delta for `key`.
    pub fn has_delta(&self, key: &Key) -> bool {
        self.records
            .get(&encode_key(key))
            .and_then(|record| record.encoded.as_deref())
            .is_some_and(is_delta)
    }

    pub fn record_bytes(&self) -> u64 {
        self.record_bytes
    }

    pub fn has_changes(&self) -> bool {
        self.records.values().any(RecordChange::is_needed)
    }

    /// Commits the changed records. On return they are visible, but not yet durable.
    pub fn commit(mut self) -> Result<(), EngineError> {
        self.records.retain(|_, record| record.is_needed());
        self.engine.commit(&self.records)
    }
}

/// Returns whether `update` is a client's write that takes the index entries of siblings further beyond their
/// limit. A merge must never fail, and the client APIs limit the entries of a single value.
fn outgrows_index(update: &Update, change: &Change, [before, after]: [u64; 2]) -> bool {
    let versions = change.siblings.versions().iter();
    matches!(update, Update::Coordinate { .. })
        && after > before.max(SIBLINGS_INDEX_BYTES_MAX)
        && versions
            .filter(|version| version.value != Value::Tombstone)
            .count()
            > 1
}

fn bytes(RecordChange { before, encoded, .. }: &RecordChange) -> u64 {
    match encoded {
        Some(encoded) if !is_delta(encoded) => encoded.len() as u64,
        // The commit may have to write the full record instead of the delta.
        _ => before.as_ref().map_or(0, |record| record.siblings.value_bytes()),
    }
}

/// Encodes `now` as a delta against `before` if possible, and in full otherwise.
fn encode_change(
    key: &Key,
    disk_key: &[u8],
    before: Option<&Record>,
    now: &Record,
) -> Result<Bytes, StorageError> {
    if let Some(before) = before
        && let Some(delta) = encode_record_delta(before, now)
    {
        return Ok(delta.into());
    }

    encode_with_checksum(disk_key, now)
        .map(Bytes::from)
        .map_err(|error| {
            tracing::error!(%key, %error, "refused an update that makes the record too large");
            StorageError::Failed
        })
}
