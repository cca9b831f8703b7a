//! Finds the records with expired values. Each record with a value that expires has one entry in the index of listings, apart
//! from all others: [`PREFIX`], the earliest expiry, and the disk key of the record. So has each tombstone that waits.

use std::ops::Bound;

use bytes::Bytes;
use cartwheel_core::Key;
use cartwheel_core::internal::Record;
use cartwheel_core::storage::{Page, StorageError};
use cartwheel_core::time::WallTime;
use cartwheel_wire::encode_key;

use super::{Engine, decode_key_or_log};
use crate::database::{Keyspace, end_of_prefix};

/// No entry of a listing begins like this, because a zero in a name is escaped.
pub const PREFIX: &[u8] = &[0, 0];

pub fn expiry_entry(key: &Key, record: &Record) -> Option<Bytes> {
    let WallTime(time) = record.next_expiry().time()?;
    Some([PREFIX, &time.to_be_bytes(), &encode_key(key)].concat().into())
}

/// Returns the disk key of the record, or `None` if `entry` is one of a listing.
pub fn record_of_entry(entry: &[u8]) -> Option<&[u8]> {
    entry.strip_prefix(PREFIX)?.get(size_of::<u64>()..)
}

impl Engine {
    /// Returns the first page of the records with a value that has expired at `now`, beginning with the earliest.
    pub fn scan_expired(&self, now: WallTime, limit: u32) -> Result<Page, StorageError> {
        self.check_not_fenced()?;
        let due = (Bound::Included(PREFIX.to_vec()), end_of_prefix(&[PREFIX, &now.0.to_be_bytes()].concat()));
        let (_, entries) = self.db.sweep(Keyspace::Index, due);
        let records = entries.map(|entry| {
            let (entry, _) = entry.map_err(|error| self.read_failed(&error))?;
            let Some(key) = record_of_entry(&entry).and_then(decode_key_or_log) else { return Ok(None) };
            // This read fills the cache, so the update that follows does not ask the tables again.
            match self.read(&key) {
                Err(StorageError::Corrupt) => Ok(None),
                record => Ok(record?.map(|record| (key, record))),
            }
        });
        // An older release does not remove entries. So the record decides.
        Self::page(records, limit, |record| record.next_expiry().is_due(now))
    }
}
