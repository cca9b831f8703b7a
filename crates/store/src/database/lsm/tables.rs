//! Reads from the tables of a tree that avoid `lsm-tree`'s locks.

use std::ops::Bound;
use std::sync::Arc;

use lsm_tree::merge::Merger;
use lsm_tree::mvcc_stream::MvccStream;
use lsm_tree::table::filter::standard_bloom::Builder as BloomFilter;
use lsm_tree::{AbstractTree, InternalValue, SeqNo};

use super::{EngineError, Entry, KEY_BYTES_MAX, Slice, Tree, from_internal};

pub type KeyRange = (Bound<Vec<u8>>, Bound<Vec<u8>>);

type Scan = Box<dyn Iterator<Item = Result<Entry, EngineError>> + Send>;

type Lookup = dyn Fn(&[u8]) -> lsm_tree::Result<Option<InternalValue>> + Send + Sync;

/// The tables of a keyspace at one point in time. Their files stay on the disk as long as this value exists.
pub struct Tables {
    // The version type is private to `lsm-tree`, so only a closure can hold it.
    get: Box<Lookup>,
    range: Box<dyn Fn(KeyRange) -> Scan + Send + Sync>,
    /// The number of flushes whose tables are not merged yet.
    pub runs: usize,
    pub bytes: u64,
}

impl Tree {
    pub fn snapshot(&self) -> Tables {
        let version = self.inner.current_version();
        let runs: Vec<_> = version.iter_levels().flat_map(|level| level.iter()).cloned().collect();
        let get = move |key: &[u8]| {
            let hash = BloomFilter::get_hash(key);
            let runs = version.iter_levels().flat_map(|level| level.iter());
            for table in runs.filter_map(|run| run.get_for_key(key)) {
                if let Some(found) = table.get(key, SeqNo::MAX, hash)? {
                    return Ok(Some(found));
                }
            }
            Ok(None)
        };
        // `lsm-tree`'s own range scans hide removed keys, and may skip any number of them in one call.
        let range = move |(from, to): KeyRange| -> Scan {
            let range = (from.map(Slice::from), to.map(Slice::from));
            let readers = runs.iter().filter_map(|run| {
                let (first, last) = run.range_overlap_indexes::<Slice, _>(&range)?;
                let run = Arc::clone(run);
                let range = range.clone();
                Some((first..=last).flat_map(move |table| run[table].range(range.clone())))
            });
            Box::new(MvccStream::new(Merger::new(readers.collect())).map(|found| Ok(from_internal(found?))))
        };
        Tables {
            get: Box::new(get),
            range: Box::new(range),
            runs: self.inner.l0_run_count(),
            bytes: self.bytes(),
        }
    }

    /// Returns a predicate for whether any current table has a value for a key from before a given batch. An
    /// unreadable table is assumed to have one.
    pub fn earlier_values(&self) -> impl Fn(&[u8], u64) -> bool {
        let version = self.inner.current_version();
        move |key, sequence| {
            let hash = BloomFilter::get_hash(key);
            let runs = version.iter_levels().flat_map(|level| level.iter());
            let mut earlier =
                runs.filter_map(|run| run.get_for_key(key)).map(|table| table.get(key, sequence, hash));
            earlier
                .any(|found| !found.is_ok_and(|found| found.is_none_or(|version| version.key.is_tombstone())))
        }
    }
}

impl Tables {
    pub fn get(&self, key: &[u8]) -> Result<Option<Slice>, EngineError> {
        Ok(self.latest(key)?.and_then(|(.., value)| value))
    }

    pub fn latest(&self, key: &[u8]) -> Result<Option<Entry>, EngineError> {
        let found = if key.len() > KEY_BYTES_MAX { None } else { (self.get)(key)? };
        Ok(found.map(from_internal))
    }

    /// Returns the last write to each key in `range`, including removals.
    pub fn range(&self, range: KeyRange) -> Scan {
        match within_key_limit(range) {
            range if is_empty(&range) => Box::new(std::iter::empty()),
            range => (self.range)(range),
        }
    }
}

/// Returns an equivalent range whose bounds are no longer than the longest possible key. `lsm-tree` panics
/// otherwise.
fn within_key_limit((from, to): KeyRange) -> KeyRange {
    let cut = |bound: Bound<Vec<u8>>, at_limit: fn(Vec<u8>) -> Bound<Vec<u8>>| match bound {
        Bound::Included(key) | Bound::Excluded(key) if key.len() > KEY_BYTES_MAX => {
            at_limit(key[..KEY_BYTES_MAX].to_vec())
        }
        bound => bound,
    };
    (cut(from, Bound::Excluded), cut(to, Bound::Included))
}

/// Returns whether `range` is empty. `BTreeMap::range` panics on some empty ranges, and on reversed bounds.
pub fn is_empty(range: &KeyRange) -> bool {
    match range {
        (Bound::Included(from), Bound::Included(to)) => from > to,
        (Bound::Included(from) | Bound::Excluded(from), Bound::Included(to) | Bound::Excluded(to)) => {
            from >= to
        }
        _ => false,
    }
}
