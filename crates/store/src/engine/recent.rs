//! Implements a cache of decoded records that were recently read or replaced. Reads from the cache need no lookup and no checksum.

use std::sync::Mutex;

use bytes::Bytes;
use cartwheel_core::Key;
use cartwheel_core::internal::Record;
use cartwheel_core::version::{Siblings, Value, Version};
use cartwheel_wire::{LargeCache, bytes_after_siblings, has_large_value};
use quick_cache::Weighter;
use quick_cache::unsync::Cache;

use super::RecordChange;
use crate::sync::lock;

/// This limit is compared with estimated sizes, so it is approximate.
const BYTES_MAX: u64 = 48 << 20;
/// Records with large sets and maps have a limit of their own, beside the largest of them.
const LARGE_BYTES_MAX: u64 = 96 << 20;
/// The approximate size of a record without its versions: its key, and its entry in the cache.
const RECORD_BYTES: u64 = 512;
/// The approximate size of a version without its value.
const VERSION_BYTES: u64 = 256;
/// The memory of a data type, relative to the bytes of its parts. Each part has versions of its own.
const DATA_TYPE_FACTOR: u64 = 8;
/// The cache does not copy a written record with larger values. The next read of that record adds it to the cache.
const COPIED_BYTES_MAX: u64 = 16 << 10;

pub struct RecentRecords(Mutex<State>);

struct State {
    records: Cache<Key, Record, Weight>,
    large_records: LargeCache<Key, Record>,
    /// The number of commits that the cache has processed.
    commits: u64,
}

#[derive(Clone)]
struct Weight;

impl Weighter<Key, Record> for Weight {
    fn weight(&self, key: &Key, record: &Record) -> u64 {
        let value = |version: &Version| match &version.value {
            // The allocator rounds sizes up.
            Value::Data(data) => data.len() as u64 * 5 / 4,
            Value::Tombstone => 0,
            Value::DataType(value) if value.is_large() => value.memory_bytes(),
            Value::DataType(value) => value.value_bytes() * DATA_TYPE_FACTOR,
        };
        let versions = record.siblings.versions().iter();
        let bytes: u64 = versions.map(|version| VERSION_BYTES + value(version)).sum();
        RECORD_BYTES + (key.bucket().len() + key.key().len()) as u64 + bytes
    }
}

impl Default for RecentRecords {
    fn default() -> Self {
        let records = Cache::with_weighter(usize::try_from(BYTES_MAX >> 11).unwrap_or(0), BYTES_MAX, Weight);
        Self(Mutex::new(State { records, large_records: LargeCache::new(LARGE_BYTES_MAX), commits: 0 }))
    }
}

impl RecentRecords {
    /// Returns the record of `key`, as of the last commit, if it is cached.
    pub fn get(&self, key: &Key) -> Option<Record> {
        let State { records, large_records, .. } = &mut *lock(&self.0);
        records.get(key).or_else(|| large_records.get(key)).cloned()
    }

    /// Returns the number of commits so far, for [`note_read`](Self::note_read).
    pub fn moment(&self) -> u64 {
        lock(&self.0).commits
    }

    /// Adds a record that was read after `moment`, unless there was a commit since then, which may have changed the
    /// record.
    pub fn note_read(&self, moment: u64, key: &Key, record: &Record) {
        let mut state = lock(&self.0);
        let evicted = (state.commits == moment).then(|| state.insert(key, record.clone()));
        // A large value takes milliseconds to free.
        drop(state);
        drop(evicted);
    }

    /// Updates the cache after a commit. The store must call this before it reports the commit.
    ///
    /// New records are not added, because many of them are never read. Their first read adds them.
    pub fn note_commit<'a>(&self, changes: impl Iterator<Item = &'a RecordChange>) {
        let mut state = lock(&self.0);
        state.commits += 1;
        let mut evicted = Vec::new();
        for RecordChange { key, now, encoded, .. } in changes.filter(|change| change.before.is_some()) {
            match now.as_ref().zip(encoded.as_ref()).and_then(|(now, encoded)| copy_record(now, encoded)) {
                Some(record) => evicted.extend(state.insert(key, record)),
                None => {
                    state.records.remove(key);
                    evicted.extend(state.large_records.remove(key).map(|record| (key.clone(), record)));
                }
            }
        }
        drop(state);
    }

    pub fn clear(&self) {
        let mut state = lock(&self.0);
        state.commits += 1;
        state.records.clear();
        state.large_records = LargeCache::new(LARGE_BYTES_MAX);
    }
}

impl State {
    /// Returns the large records that had to make room.
    fn insert(&mut self, key: &Key, record: Record) -> Vec<(Key, Record)> {
        if !has_large_value(&record.siblings) {
            self.large_records.remove(key);
            self.records.insert(key.clone(), record);
            return Vec::new();
        }
        self.records.remove(key);
        let bytes = Weight.weight(key, &record);
        self.large_records.insert(key.clone(), record, bytes)
    }
}

/// Copies a record and its values. The values of a record that was just written are slices of a network buffer, and
/// would keep the whole buffer in memory. The function returns `None` if the copy would take long.
///
/// A single value is not copied. It becomes a slice of `encoded`, which is hardly larger, and which the database keeps in
/// memory too.
fn copy_record(record: &Record, encoded: &Bytes) -> Option<Record> {
    // A large value owns its bytes, and the next change needs it decoded.
    if has_large_value(&record.siblings) {
        return Some(record.clone());
    }
    if record.siblings.value_bytes() > COPIED_BYTES_MAX {
        return None;
    }
    let is_single = record.siblings.versions().len() == 1;
    let value_end = encoded.len().saturating_sub(bytes_after_siblings(record));
    let copy = |version: &Version| {
        let value = match &version.value {
            Value::Data(data) if is_single && encoded[..value_end].ends_with(data) => {
                Value::Data(encoded.slice(value_end - data.len()..value_end))
            }
            Value::Data(data) => Value::Data(Bytes::copy_from_slice(data)),
            Value::Tombstone => Value::Tombstone,
            Value::DataType(_) => return None,
        };
        Some(Version { value, ..version.clone() })
    };
    let versions = record.siblings.versions().iter().map(copy).collect::<Option<_>>()?;
    Some(Record { siblings: Siblings::from_versions(versions), ..record.clone() })
}

#[cfg(test)]
mod tests {
    use cartwheel_core::id::NodeId;

    use super::*;
    use crate::engine::tests::{change, record_with as record};

    /// Notes a commit that replaces a record with `now`. It returns the encoded form of `now`.
    fn note_replaced(recent: &RecentRecords, key: &Key, now: Option<&Record>) -> Option<Bytes> {
        let change = change(key, Some(record(0, &Bytes::new())), now.cloned());
        recent.note_commit([&change].into_iter());
        change.encoded
    }

    #[test]
    fn a_single_value_shares_the_memory_of_the_encoded_record() {
        let recent = RecentRecords::default();
        let key = Key::new(b"b", b"k");
        let single = record(1, &Bytes::from(vec![7; 1_000]));
        let last_dot = Some(single.siblings.versions()[0].dot);
        let single = Record { hints: vec![NodeId(2)], last_dot, ..single };
        let encoded = note_replaced(&recent, &key, Some(&single)).expect("encoded");
        let cached = recent.get(&key).expect("cached");
        assert_eq!(cached, single);
        let Value::Data(data) = &cached.siblings.versions()[0].value else { panic!("{cached:?}") };
        assert!(encoded.as_ptr_range().contains(&data.as_ptr()));
    }

    #[test]
    fn a_new_record_is_cached_by_its_first_read() {
        let recent = RecentRecords::default();
        let key = Key::new(b"b", b"k");
        let new = record(1, &Bytes::from_static(b"value"));
        recent.note_commit([change(&key, None, Some(new.clone()))].iter());
        assert_eq!(recent.get(&key), None);
        recent.note_read(recent.moment(), &key, &new);
        assert_eq!(recent.get(&key), Some(new));
    }

    #[test]
    fn a_read_from_before_a_commit_is_not_cached() {
        let recent = RecentRecords::default();
        let key = Key::new(b"b", b"k");
        let [old, new] = [1, 2].map(|counter| record(counter, &Bytes::from_static(b"value")));
        let before = recent.moment();
        note_replaced(&recent, &key, Some(&new));
        recent.note_read(before, &key, &old);
        assert_eq!(recent.get(&key), Some(new));
        note_replaced(&recent, &key, None);
        recent.note_read(before, &key, &old);
        assert_eq!(recent.get(&key), None, "deleted");
        recent.note_read(recent.moment(), &key, &old);
        assert_eq!(recent.get(&key), Some(old));
    }

    #[test]
    fn a_cached_value_does_not_hold_its_network_buffer() {
        let recent = RecentRecords::default();
        let key = Key::new(b"b", b"k");
        let buffer = Bytes::from(vec![7; 1 << 16]);
        note_replaced(&recent, &key, Some(&record(1, &buffer.slice(..10))));
        assert!(buffer.is_unique() && recent.get(&key).is_some());
        note_replaced(&recent, &key, Some(&record(2, &buffer)));
        assert_eq!(recent.get(&key), None, "too large to be copied");
    }
}
