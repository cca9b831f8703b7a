//! The records in the cluster: their keys, their number, and the latest known context of each.

use std::collections::{BTreeSet, HashMap};
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use parking_lot::Mutex;
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// The inclusive lower bound of all keys.
const KEYS_BEGIN: &str = "user";
/// The exclusive upper bound of all keys.
pub(crate) const KEYS_END: &[u8] = b"usez";

#[derive(Debug, Default)]
pub(crate) struct Records {
    loaded: u64,
    run: u64,
    next: AtomicU64,
    /// All records before this one are available for reads and updates.
    available: AtomicU64,
    /// Inserts that finished out of order. They become available once all earlier ones have finished.
    available_ahead: Mutex<BTreeSet<u64>>,
    /// The last known context of each record, or `None` if the workload has no updates.
    contexts: Option<Mutex<HashMap<u64, Bytes>>>,
}

impl Records {
    /// The first `loaded` records have the same keys in every run. Keys inserted later are unique to `run`.
    pub fn new(loaded: u64, run: u64, keeps_contexts: bool) -> Self {
        Self {
            loaded,
            run,
            contexts: keeps_contexts.then(Mutex::default),
            ..Self::default()
        }
    }

    /// Ends the load phase with `count` records.
    pub fn with_loaded(mut self, count: u64) -> Self {
        self.loaded = count;
        self.next = count.into();
        self.available = count.into();
        self
    }

    pub fn count(&self) -> u64 {
        self.available.load(Ordering::Relaxed)
    }

    /// Reserves the number of a new record.
    pub fn insert(&self) -> u64 {
        self.next.fetch_add(1, Ordering::Relaxed)
    }

    /// Records the end of an insert. Must be called even if it failed, or later records never become
    /// available.
    pub fn finish_insert(&self, record: u64) {
        let mut available_ahead = self.available_ahead.lock();
        available_ahead.insert(record);
        while available_ahead.remove(&self.available.load(Ordering::Relaxed)) {
            self.available.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Returns the record's key. Keys are hashes, so consecutive records are not adjacent in key order.
    pub fn key(&self, record: u64) -> Bytes {
        let run = if record < self.loaded { 0 } else { self.run };
        let hash = xxh3_64_with_seed(&record.to_be_bytes(), run);
        format!("{KEYS_BEGIN}{hash:016x}").into()
    }

    pub fn keeps_contexts(&self) -> bool {
        self.contexts.is_some()
    }

    pub fn context(&self, record: u64) -> Option<Bytes> {
        self.contexts.as_ref()?.lock().get(&record).cloned()
    }

    pub fn remember_context(&self, record: u64, context: &[u8]) {
        if let Some(contexts) = &self.contexts {
            // Copy the context, because a slice would keep the whole response alive.
            contexts.lock().insert(record, Bytes::copy_from_slice(context));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_is_available_after_all_records_before_it() {
        let records = Records::new(10, 7, false).with_loaded(10);
        let [first, second, third] = [(); 3].map(|()| records.insert());
        assert_eq!((first, second, third), (10, 11, 12));
        records.finish_insert(second);
        assert_eq!(records.count(), 10);
        records.finish_insert(first);
        assert_eq!(records.count(), 12);
        records.finish_insert(third);
        assert_eq!(records.count(), 13);
    }

    #[test]
    fn runs_share_only_the_keys_of_loaded_records() {
        let [one, other] = [1, 2].map(|run| Records::new(10, run, false));
        assert_eq!(one.key(9), other.key(9));
        assert_ne!(one.key(10), other.key(10));
        let keys: BTreeSet<_> = (0..10_000).map(|record| one.key(record)).collect();
        assert_eq!(keys.len(), 10_000);
        assert!(
            keys.iter()
                .all(|key| &key[..] >= KEYS_BEGIN.as_bytes() && &key[..] < KEYS_END)
        );
    }

    #[test]
    fn contexts_are_remembered_only_if_records_are_updated() {
        let records = Records::new(1, 1, true);
        assert_eq!(records.context(0), None);
        records.remember_context(0, b"seen");
        assert_eq!(records.context(0), Some(Bytes::from_static(b"seen")));
        let without_contexts = Records::new(1, 1, false);
        without_contexts.remember_context(0, b"seen");
        assert_eq!(without_contexts.context(0), None);
    }
}
