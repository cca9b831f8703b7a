//! A cache of decoded records that were recently read or overwritten. A hit needs neither a database lookup
//! nor a checksum.
//!
//! A slow read can return a record that a commit has replaced in the meantime, and that record must not be
//! cached. To notice this without remembering every changed key, the cache divides the keys into stripes by
//! their tokens, and remembers the last commit that changed each stripe.

use std::sync::Arc;

use bytes::Bytes;
use cartwheel_core::version::{Siblings, Value, Version};
use cartwheel_core::{Key, Record};
use cartwheel_wire::{LargeCache, bytes_after_siblings, has_large_value};
use parking_lot::Mutex;
use quick_cache::Weighter;
use quick_cache::unsync::Cache;

use super::RecordChange;

/// The cache's capacity. Approximate, because record sizes are estimated.
const BYTES_MAX: u64 = 48 << 20;
/// The separate capacity for records with large sets and maps, not counting the largest of them.
const LARGE_BYTES_MAX: u64 = 96 << 20;
/// The approximate size of a record without its versions: its key, and its entry in the cache.
const RECORD_BYTES: u64 = 512;
/// The approximate size of a version without its value.
const VERSION_BYTES: u64 = 256;
/// Written records with larger plain values are not copied into the cache. They are cached on their next read.
const COPIED_BYTES_MAX: u64 = 16 << 10;

/// Enough that the commits during one read from a slow disk change only a few stripes.
const STRIPES: usize = 4_096;

pub struct RecentRecords(Mutex<State>);

struct State {
    records: Cache<Key, Record, Weight>,
    large_records: LargeCache<Key, Record>,
    /// The number of commits that the cache has processed.
    commits: u64,
    /// For each stripe of keys, the value of `commits` after its last change.
    changed_at: Vec<u64>,
}

fn stripe(key: &Key) -> usize {
    key.token().0 as usize % STRIPES
}

#[derive(Clone)]
struct Weight;

impl Weighter<Key, Record> for Weight {
    fn weight(&self, key: &Key, record: &Record) -> u64 {
        // The allocator rounds sizes up.
        let versions = record.siblings.versions().iter();
        let bytes: u64 = versions
            .map(|version| VERSION_BYTES + version.memory_bytes() * 5 / 4)
            .sum();
        RECORD_BYTES + (key.bucket().len() + key.key().len()) as u64 + bytes
    }
}

impl Default for RecentRecords {
    fn default() -> Self {
        let records = Cache::with_weighter(BYTES_MAX, Weight);
        Self(Mutex::new(State {
            records,
            large_records: LargeCache::new(LARGE_BYTES_MAX),
            commits: 0,
            changed_at: vec![0; STRIPES],
        }))
    }
}

impl RecentRecords {
    /// Returns the record of `key`, as of the last commit, if it is cached.
    pub fn get(&self, key: &Key) -> Option<Record> {
        self.0.lock().get(key).cloned()
    }

    /// Like [`get`](Self::get), for only the state.
    pub fn siblings(&self, key: &Key) -> Option<Siblings> {
        self.0.lock().get(key).map(|record| record.siblings.clone())
    }

    /// Returns the number of commits so far, for [`note_read`](Self::note_read).
    pub fn moment(&self) -> u64 {
        self.0.lock().commits
    }

    /// Caches a record that was read after `moment`, unless a commit since then may have changed it.
    pub fn note_read(&self, moment: u64, key: &Key, record: &Record) {
        let mut state = self.0.lock();
        if state.changed_at[stripe(key)] > moment {
            return;
        }

        let evicted = state.insert(key, record.clone());
        // A large value takes milliseconds to free.
        drop(state);
        drop(evicted);
    }

    /// Updates the cache after a commit. Must be called before the commit is reported.
    ///
    /// New records are not cached until their first read, because many are never read.
    pub fn note_commit<'a>(&self, changes: impl Iterator<Item = &'a RecordChange>) {
        let mut state = self.0.lock();
        state.commits += 1;

        let mut evicted = Vec::new();
        for change in changes.filter(|change| change.before.is_some()) {
            let key = &change.key;
            state.changed_at[stripe(key)] = state.commits;
            if let (Some(now), Some(encoded)) = (&change.now, &change.encoded)
                && let Some(record) = copy_record(now, encoded)
            {
                evicted.extend(state.insert(key, record));
            } else {
                state.records.remove(key);
                if let Some(record) = state.large_records.remove(key) {
                    evicted.push((key.clone(), record));
                }
            }
        }

        // Readers must not wait for the lock while large values are freed.
        drop(state);
        drop(evicted);
    }

    pub fn clear(&self) {
        let mut state = self.0.lock();
        state.commits += 1;
        state.changed_at = vec![state.commits; STRIPES];
        state.records.clear();
        state.large_records = LargeCache::new(LARGE_BYTES_MAX);
    }
}

impl State {
    fn get(&mut self, key: &Key) -> Option<&Record> {
        self.records.get(key).or_else(|| self.large_records.get(key))
    }

    /// Caches a record, and returns any large records that were evicted.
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

/// Copies a record and its values, or returns `None` if that would be slow. The values of a freshly written
/// record are slices of a network buffer, and would keep the entire buffer alive.
///
/// A single value is not copied. It becomes a slice of `encoded`, which is barely larger and which the
/// database keeps in memory anyway.
fn copy_record(record: &Record, encoded: &Bytes) -> Option<Record> {
    // A large value owns its bytes, and the next change needs it decoded.
    if has_large_value(&record.siblings) {
        return Some(record.clone());
    }
    let plain_bytes = |version: &Version| match &version.value {
        Value::Data(data) => data.len() as u64,
        Value::Tombstone | Value::DataType(_) => 0,
    };
    if record.siblings.versions().iter().map(plain_bytes).sum::<u64>() > COPIED_BYTES_MAX {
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
            // Its next update begins with a read, which would have to decode the request log.
            Value::DataType(value) => Value::DataType(Arc::new(value.with_own_bytes())),
        };
        Version {
            value,
            ..version.clone()
        }
    };

    let versions = record.siblings.versions().iter().map(copy).collect();
    Some(Record {
        siblings: Siblings::from_versions(versions),
        ..record.clone()
    })
}

#[cfg(test)]
mod tests {
    use cartwheel_core::datatype::{DataType, FieldOp, MapOp, Mutation, Op};
    use cartwheel_core::id::NodeId;

    use super::*;
    use crate::engine::tests::{change, record_with as record};

    /// Reports a commit that replaces a record with `now`, and returns the encoding of `now`.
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
        let single = Record {
            hints: vec![NodeId(2)],
            last_dot,
            ..single
        };
        let encoded = note_replaced(&recent, &key, Some(&single)).expect("encoded");
        let cached = recent.get(&key).expect("cached");
        assert_eq!(cached, single);
        let Value::Data(data) = &cached.siblings.versions()[0].value else {
            panic!("{cached:?}")
        };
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
    fn a_written_data_type_stays_cached_without_its_network_buffer() {
        let recent = RecentRecords::default();
        let key = Key::new(b"b", b"k");
        let buffer = Bytes::from(vec![7; 1 << 16]);
        let with_map = |name: Bytes| {
            let mut version = record(1, &Bytes::new()).siblings.versions()[0].clone();
            let op = Op::Map(MapOp {
                removes: Vec::new(),
                updates: vec![(name.clone(), FieldOp::Register(name))],
            });
            let mut map = DataType::new(op.kind());
            let mutation = Mutation { op, context: None };
            map.apply(&mutation, version.dot, version.request)
                .expect("accepted");
            version.value = Value::DataType(Arc::new(map));
            Record {
                siblings: Siblings::from_versions(vec![version]),
                ..Record::default()
            }
        };

        note_replaced(&recent, &key, Some(&with_map(buffer.slice(..10))));
        assert_eq!(recent.get(&key), Some(with_map(vec![7; 10].into())));
        assert!(buffer.is_unique());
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
