//! The index of expiring records. Each record with an expiring value has one entry in a separate range of the
//! `index` keyspace: [`PREFIX`], the earliest expiry, and the record's disk key. Each retained tombstone has
//! one too. It holds the start of the retention period rather than its end, so that the period can be
//! reconfigured.

use std::ops::Bound;

use bytes::Bytes;
use cartwheel_core::storage::{Page, StorageError};
use cartwheel_core::time::WallTime;
use cartwheel_core::{Key, Record};
use cartwheel_wire::{decode_key, encode_key};

use super::{Engine, decode_key_or_log, decode_stored};
use crate::database::{BatchWriter, Keyspace, end_of_prefix};
use crate::engine::read_ahead::read_ahead;
use crate::error::EngineError;

/// No listing entry starts like this, because zeros in names are escaped.
pub const PREFIX: &[u8] = &[0, 0];

/// Set in the times of retained tombstones, so that their entries sort after every expiry that a clock can
/// reach.
const WAITING: u64 = 1 << 63;

pub fn expiry_entry(key: &Key, record: &Record) -> Option<Bytes> {
    let time = match record.waits_since() {
        Some(since) => WAITING | since.0,
        None => record.siblings.next_expiry().time()?.0,
    };
    Some([PREFIX, &time.to_be_bytes(), &encode_key(key)].concat().into())
}

/// Returns the disk key of the record, or `None` if `entry` is a listing entry.
pub fn record_of_entry(entry: &[u8]) -> Option<&[u8]> {
    entry.strip_prefix(PREFIX)?.get(size_of::<u64>()..)
}

impl Engine {
    /// Returns the first page of [due](Record::is_due) records: expired values, then tombstones whose
    /// retention has ended, which are those that have been retained since `stamped_by` or earlier.
    pub fn scan_expired(
        &self,
        now: WallTime,
        stamped_by: WallTime,
        limit: u32,
    ) -> Result<Page, StorageError> {
        self.check_not_fenced()?;

        let position = |time: u64| [PREFIX, &time.to_be_bytes()].concat();
        let expired_values = (0, now.0.min(WAITING - 1));
        let due_tombstones = (WAITING, WAITING | stamped_by.0);
        let entries = [expired_values, due_tombstones]
            .into_iter()
            .flat_map(|(first, last)| {
                let range = (Bound::Included(position(first)), end_of_prefix(&position(last)));
                let (_, entries) = self.db.sweep(Keyspace::Index, range);
                entries
            });

        let entries = read_ahead(self, entries, |entry| {
            let (entry, _) = entry.as_ref().ok()?;
            decode_key(record_of_entry(entry)?).ok()
        });
        let records = entries.map(|entry| {
            let (entry, _) = entry.map_err(|error| self.read_failed(&error))?;
            let Some(key) = record_of_entry(&entry).and_then(decode_key_or_log) else {
                return Ok(None);
            };
            // This read fills the cache, so the update that follows does not go to the tables again.
            match self.read(&key) {
                Err(StorageError::Corrupt) => Ok(None),
                record => Ok(record?.map(|record| (key, record))),
            }
        });

        // Older releases do not remove entries, so the record has the final say.
        Self::page(records, limit, |record| record.is_due(now, stamped_by))
    }

    /// Migrates the entries of retained tombstones from the end of their retention period, where release
    /// 803ff86f stores them, to its start.
    pub(super) fn move_waiting_tombstones(&self, writer: &mut BatchWriter<'_>) -> Result<(), EngineError> {
        for entry in self.db.snapshot().prefix(Keyspace::Index, PREFIX) {
            let (entry, _) = entry?;
            let Some(disk_key) = record_of_entry(&entry) else {
                continue;
            };
            let Some(encoded) = self.db.get(Keyspace::Records, disk_key)? else {
                continue;
            };

            if let Some((key, record)) = decode_stored(disk_key, encoded)
                && let Some(moved) = expiry_entry(&key, &record)
                && moved[..] != entry[..]
            {
                writer.add(|batch| {
                    batch.remove(Keyspace::Index, entry);
                    batch.insert(Keyspace::Index, moved, []);
                })?;
            }
        }
        Ok(())
    }
}
