//! Reads from the tables of a tree.

use std::ops::Bound;

use lsm_tree::SeqNo;
use lsm_tree::merge::Merger;
use lsm_tree::mvcc_stream::MvccStream;
use lsm_tree::table::filter::standard_bloom::Builder as BloomFilter;

use super::runs::Runs;
use super::{EngineError, Entry, KEY_BYTES_MAX, Slice, Tree, from_internal};

pub type KeyRange = (Bound<Vec<u8>>, Bound<Vec<u8>>);

type Scan = Box<dyn Iterator<Item = Result<Entry, EngineError>> + Send>;

/// The tables of a keyspace at one point in time. Their files stay on the disk as long as this value exists.
pub struct Tables {
    runs: Runs,
    pub bytes: u64,
}

impl Tree {
    pub fn snapshot(&self) -> Tables {
        let runs = self.runs();
        Tables {
            bytes: runs.bytes(),
            runs,
        }
    }

    /// Returns a predicate for whether any current table has a value for a key from before a given batch. An
    /// unreadable table is assumed to have one.
    pub fn earlier_values(&self) -> impl Fn(&[u8], u64) -> bool {
        let runs = self.runs();
        move |key, sequence| {
            let hash = BloomFilter::get_hash(key);
            runs.tables_of(key)
                .any(|table| match table.get(key, sequence, hash) {
                    Ok(Some(version)) => !version.key.is_tombstone(),
                    Ok(None) => false,
                    Err(_) => true,
                })
        }
    }
}

impl Tables {
    /// Returns the number of flushes whose tables are not merged yet.
    pub fn flushes(&self) -> usize {
        self.runs.flushes()
    }

    pub fn get(&self, key: &[u8]) -> Result<Option<Slice>, EngineError> {
        Ok(self.latest(key)?.and_then(|entry| entry.value))
    }

    pub fn latest(&self, key: &[u8]) -> Result<Option<Entry>, EngineError> {
        if key.len() > KEY_BYTES_MAX {
            return Ok(None);
        }

        let hash = BloomFilter::get_hash(key);
        for table in self.runs.tables_of(key) {
            if let Some(found) = table.get(key, SeqNo::MAX, hash)? {
                return Ok(Some(from_internal(found)));
            }
        }
        Ok(None)
    }

    /// Returns the last write to each key in `range`, including removals.
    pub fn range(&self, range: KeyRange) -> Scan {
        let range = within_key_limit(range);
        if is_empty(&range) {
            return Box::new(std::iter::empty());
        }

        let range = (range.0.map(Slice::from), range.1.map(Slice::from));
        let readers = self.runs.all().iter().filter(|run| !run.is_empty()).map(|run| {
            let indexes = run.indexes(key_of(&range.0).unwrap_or_default(), key_of(&range.1));
            let run = run.clone();
            let range = range.clone();
            indexes.flat_map(move |index| run.tables()[index].range(range.clone()))
        });
        Box::new(MvccStream::new(Merger::new(readers.collect())).map(|found| Ok(from_internal(found?))))
    }
}

fn key_of(bound: &Bound<Slice>) -> Option<&[u8]> {
    match bound {
        Bound::Included(key) | Bound::Excluded(key) => Some(key),
        Bound::Unbounded => None,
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
    // No key lies between a truncated bound and the original. The truncated one sorts first, so it is outside
    // the range at the start, and inside it at the end.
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
