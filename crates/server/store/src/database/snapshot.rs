//! Snapshots. A snapshot contains only complete batches, and is unaffected by later writes, flushes and
//! compactions.

use std::iter::{self, Peekable};
use std::ops::Bound;
use std::sync::Arc;

use super::chain::StoredValue;
use super::lsm::Tables;
use super::memory::{ActiveSnapshots, Generation, Write};
use super::{EngineError, KEYSPACES, KeyRange, Keyspace, Slice};

/// A scan first copies this many entries from memory, and then twice as many each time, up to `CHUNK_MAX`.
const CHUNK_MIN: usize = 4;
const CHUNK_MAX: usize = 256;

/// The current generations in memory, newest first, and the current tables of each keyspace.
#[derive(Clone)]
pub struct View {
    pub generations: Vec<Arc<Generation>>,
    pub tables: [Arc<Tables>; KEYSPACES.len()],
}

impl View {
    /// Returns a key's in-memory value as of batch `sequence`, or `None` if the tables have to be consulted.
    pub fn recent(&self, keyspace: Keyspace, key: &[u8], sequence: u64) -> Option<Option<StoredValue>> {
        self.generations
            .iter()
            .find_map(|generation| generation.read().as_of(keyspace, key, sequence).cloned())
    }
}

#[derive(Clone)]
pub struct Snapshot(Arc<SnapshotState>);

struct SnapshotState {
    view: View,
    /// The last batch that the snapshot contains.
    sequence: u64,
    snapshots: Arc<ActiveSnapshots>,
}

impl Drop for SnapshotState {
    fn drop(&mut self) {
        self.snapshots.remove(self.sequence);
    }
}

impl Snapshot {
    /// The first generation of `view` must be the one that receives new writes.
    pub fn of(view: &View, snapshots: &Arc<ActiveSnapshots>) -> Self {
        // The lock keeps a batch from being partly visible, and keeps writes from dropping a value that the
        // snapshot needs.
        let active = view.generations[0].read();
        let sequence = active.sequence;
        snapshots.add(sequence);
        Self(Arc::new(SnapshotState {
            view: view.clone(),
            sequence,
            snapshots: Arc::clone(snapshots),
        }))
    }

    pub fn get(&self, keyspace: Keyspace, key: &[u8]) -> Result<Option<Slice>, EngineError> {
        match self.0.view.recent(keyspace, key, self.0.sequence) {
            Some(found) => Ok(found.map(StoredValue::into_full)),
            None => self.0.view.tables[keyspace as usize].get(key),
        }
    }

    /// Returns the entries of a range in key order.
    pub fn range(&self, keyspace: Keyspace, range: KeyRange) -> Entries {
        Entries(self.writes(keyspace, range))
    }

    /// Like [`range`](Self::range), but includes removed keys that no merge has dropped yet.
    pub fn writes(&self, keyspace: Keyspace, range: KeyRange) -> Writes {
        let recent = self.0.view.generations.iter().map(|generation| {
            source(read_in_chunks(Arc::clone(generation), keyspace, self.0.sequence, range.clone()).map(Ok))
        });
        let tables = self.0.view.tables[keyspace as usize].range(range.clone());
        let tables = tables.map(|entry| entry.map(|entry| (entry.key, entry.value.map(StoredValue::Full))));
        Writes {
            sources: recent.chain([source(tables)]).collect(),
            _snapshot: self.clone(),
        }
    }

    pub fn prefix(&self, keyspace: Keyspace, prefix: &[u8]) -> Entries {
        self.range(
            keyspace,
            (Bound::Included(prefix.to_vec()), end_of_prefix(prefix)),
        )
    }

    pub fn iter(&self, keyspace: Keyspace) -> Entries {
        self.range(keyspace, (Bound::Unbounded, Bound::Unbounded))
    }
}

/// Returns the upper bound of the keys that start with `prefix`. Even a scan that stops by itself needs one,
/// because finding the next key means stepping over all deleted keys before it.
pub fn end_of_prefix(prefix: &[u8]) -> Bound<Vec<u8>> {
    match prefix.iter().rposition(|byte| *byte < u8::MAX) {
        Some(last) => Bound::Excluded([&prefix[..last], &[prefix[last] + 1]].concat()),
        None => Bound::Unbounded,
    }
}

/// An iterator over live entries. It ends after an error.
pub struct Entries(Writes);

impl Iterator for Entries {
    type Item = Result<(Slice, Slice), EngineError>;

    fn next(&mut self) -> Option<Self::Item> {
        self.0.find_map(|write| {
            write
                .map(|(key, value)| Some((key, value?.into_full())))
                .transpose()
        })
    }
}

/// An iterator over the latest write to each key, including removals. It ends after an error.
pub struct Writes {
    /// The generations and the tables, newest first. If several have the same key, the first wins.
    sources: Vec<Source>,
    _snapshot: Snapshot,
}

type Source = Peekable<Box<dyn Iterator<Item = Result<Write, EngineError>> + Send>>;

fn source(writes: impl Iterator<Item = Result<Write, EngineError>> + Send + 'static) -> Source {
    let writes: Box<dyn Iterator<Item = _> + Send> = Box::new(writes);
    writes.peekable()
}

impl Iterator for Writes {
    type Item = Result<Write, EngineError>;

    fn next(&mut self) -> Option<Self::Item> {
        // An error has no key, and so comes first. For equal keys, `min_by` returns the newest source.
        let heads = self.sources.iter_mut().enumerate().filter_map(|(index, source)| {
            let next = source.peek()?;
            Some((index, next.as_ref().ok().map(|(key, _)| key)))
        });
        let (newest, _) = heads.min_by(|(_, a), (_, b)| a.cmp(b))?;
        let write = self.sources[newest].next()?;
        #[cfg(test)]
        crate::testing::count_entry();

        match &write {
            Ok((key, _)) => {
                // Skip the writes to the same key in older sources, which this one supersedes.
                for older in &mut self.sources[newest + 1..] {
                    older.next_if(|next| next.as_ref().is_ok_and(|(other, _)| other == key));
                }
            }
            Err(_) => self.sources.clear(),
        }
        Some(write)
    }
}

/// Reads a generation in chunks, while other threads may be writing to it.
fn read_in_chunks(
    generation: Arc<Generation>,
    keyspace: Keyspace,
    sequence: u64,
    range: KeyRange,
) -> impl Iterator<Item = Write> {
    generation.sort(keyspace, &range);

    let mut remaining = Some((range, CHUNK_MIN));
    let next_chunk = move || {
        let (range, chunk_max) = remaining.take()?;
        let chunk = generation.read().range(keyspace, &range, sequence, chunk_max);
        if chunk.len() == chunk_max
            && let Some((last, _)) = chunk.last()
        {
            let rest = (Bound::Excluded(last.to_vec()), range.1);
            remaining = Some((rest, (2 * chunk_max).min(CHUNK_MAX)));
        }
        Some(chunk)
    };
    iter::from_fn(next_chunk).flatten()
}
