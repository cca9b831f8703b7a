//! Reads of single records.

use bytes::Bytes;
use cartwheel_core::storage::StorageError;
use cartwheel_core::version::Siblings;
use cartwheel_core::{Key, Record};
use cartwheel_wire::{encode_key, key_fits};

use super::{Engine, copy_encoded, decode_or_log, log_damage};
use crate::database::record::decode_with_checksum;
use crate::database::{Keyspace, Slice, StoredValue};

/// A larger record takes longer to decode than to pass to another thread.
const INLINE_BYTES_MAX: usize = 16 << 10;
const DECODED_ALONE_BYTES_MIN: usize = 2 << 20;

impl Engine {
    /// Like [`read`](Self::read), but returns `None` unless the read is quick and needs no disk.
    pub fn read_from_memory(&self, key: &Key) -> Option<Siblings> {
        self.check_not_fenced().ok()?;
        if let Some(siblings) = self.recent.siblings(key) {
            return Some(siblings);
        }
        if !key_fits(key) {
            return None;
        }

        let disk_key = encode_key(key);
        let moment = self.recent.moment();
        match self.db.record_in_memory(&disk_key)? {
            None => Some(Siblings::default()),
            Some(StoredValue::Full(encoded)) if encoded.len() <= INLINE_BYTES_MAX => {
                let record = decode_with_checksum(&disk_key, &copy_encoded(&encoded)).ok()?;
                self.recent.note_read(moment, key, &record);
                Some(record.siblings)
            }
            Some(_) => None,
        }
    }

    /// Returns whether the record of `key` is on the disk, and small enough that dozens fit in the cache.
    pub fn is_worth_reading_ahead(&self, key: &Key) -> bool {
        let disk_key = encode_key(key);
        self.db.record_in_memory(&disk_key).is_none()
            && !self.db.token_filter.may_be_large(&disk_key)
            && self.recent.get(key).is_none()
    }

    /// Returns whether `key` has had a large record. Rarely, that is wrongly `true`.
    pub fn may_be_large(&self, key: &Key) -> bool {
        self.db.token_filter.may_be_large(&key.token().0.to_be_bytes())
    }

    /// Reads a record as of the last commit, even if that commit is not synced yet.
    pub fn read(&self, key: &Key) -> Result<Option<Record>, StorageError> {
        self.check_not_fenced()?;
        if let Some(record) = self.recent.get(key) {
            return Ok(Some(record));
        }

        let moment = self.recent.moment();
        let mut decoding = None;
        let take = |encoded: Slice| {
            decoding = (encoded.len() >= DECODED_ALONE_BYTES_MIN).then(|| self.large_decoding.lock());
            copy_encoded(&encoded)
        };
        let record = self.read_stored(key, &encode_key(key), take)?;
        drop(decoding);
        if let Some(record) = &record {
            self.recent.note_read(moment, key, record);
        }
        Ok(record)
    }

    /// Reads a record for an update. Unlike [`read`](Self::read), this does not cache it, because the commit
    /// will cache the new record.
    pub fn read_for_update(&self, key: &Key, disk_key: &[u8]) -> Result<Option<Record>, StorageError> {
        self.check_not_fenced()?;
        match self.recent.get(key) {
            Some(record) => Ok(Some(record)),
            None => self.read_stored(key, disk_key, Bytes::from),
        }
    }

    /// Reads a record from the database. `take` produces the buffer that the decoded values will share.
    fn read_stored(
        &self,
        key: &Key,
        disk_key: &[u8],
        take: impl FnOnce(Slice) -> Bytes,
    ) -> Result<Option<Record>, StorageError> {
        if !key_fits(key) {
            tracing::error!(bytes = key.key().len(), "refused a key that is too long to store");
            return Err(StorageError::Failed);
        }

        let stored = self.db.stored_value(Keyspace::Records, disk_key);
        let record = match stored.map_err(|error| self.read_failed(&error))? {
            None => return Ok(None),
            Some(StoredValue::Full(encoded)) => decode_or_log(key, disk_key, &take(encoded))?,
            Some(StoredValue::Chain(chain)) => chain.decode().map_err(|damage| log_damage(key, &damage))?,
        };
        Ok(Some(record))
    }
}
