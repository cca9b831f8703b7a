//! Manages tables on the disk, which the library `lsm-tree` writes and reads. Only its tables, its lists of tables and
//! its compaction are used. The memory, the journal and the snapshots are implemented in this crate.

use std::fs::{self, File};
use std::io::{self, BufReader};
use std::ops::Bound;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use lsm_tree::config::{
    BloomConstructionPolicy, CompressionPolicy, FilterPolicy, FilterPolicyEntry, RestartIntervalPolicy,
};
use lsm_tree::merge::Merger;
use lsm_tree::table::filter::standard_bloom::Builder as BloomFilter;
use lsm_tree::{
    AbstractTree, AnyTree, Cache, Checksum, CompressionType, Config, DescriptorTable, InternalValue, SeqNo,
    SequenceNumberCounter, Slice, Table, Tree, ValueType,
};
use xxhash_rust::xxh3::{Xxh3Default, xxh3_128};

use super::EngineError;
use super::pacing::{PacedMerges, Pacer, Slack};
use crate::file_system::sync_directory;

/// The size of the block cache for all keyspaces.
const CACHE_BYTES: u64 = 32 << 20;
const FILES_MAX: usize = 256;

/// The sequence number that tells `lsm-tree` that earlier versions of all keys can be dropped. No reader needs them,
/// because each reader holds the tables that it reads.
pub const DROP_OLD_VERSIONS: SeqNo = SeqNo::MAX >> 1;

pub type KeyRange = (Bound<Vec<u8>>, Bound<Vec<u8>>);

pub type TableEntries = Box<dyn Iterator<Item = lsm_tree::Result<(Slice, Slice)>> + Send>;

type Lookup = dyn Fn(&[u8]) -> lsm_tree::Result<Option<Slice>> + Send + Sync;

/// The caches that the trees of all keyspaces share.
pub struct Caches {
    cache: Arc<Cache>,
    files: Arc<DescriptorTable>,
    pub slack: Slack,
}

impl Default for Caches {
    fn default() -> Self {
        Self {
            cache: Arc::new(Cache::with_capacity_bytes(CACHE_BYTES)),
            files: Arc::new(DescriptorTable::new(FILES_MAX)),
            slack: Slack::default(),
        }
    }
}

impl Caches {
    /// Returns an error if a part of the tree is missing, so that it is not treated as an empty tree.
    pub fn open(&self, path: &Path) -> Result<Tree, EngineError> {
        check_version(path)?;
        // The previous process may have been killed before it has made this list durable. From now on, the journal and the tables that
        // the list replaces are deleted.
        sync_directory(path)
            .map_err(|error| EngineError::Journal(format!("cannot sync {}: {error}", path.display())))?;
        self.create(path)
    }

    /// Creates an empty tree, or opens an existing one without a check.
    pub fn create(&self, path: &Path) -> Result<Tree, EngineError> {
        let merges = Arc::new(PacedMerges::default());
        let config = config(path)
            .use_cache(self.cache.clone())
            .use_descriptor_table(Some(self.files.clone()))
            .with_compaction_filter_factory(Some(merges.clone()));
        let AnyTree::Standard(tree) = config.open()? else {
            return Err(EngineError::damaged(path, "it has values in files of their own"));
        };
        merges.0.get_or_init(|| Pacer::new(&tree, &self.slack));
        Ok(tree)
    }
}

/// Returns the settings that fjall uses, because the tables can come from fjall.
fn config(path: &Path) -> Config {
    let (rate, per_key) =
        (BloomConstructionPolicy::FalsePositiveRate(0.0001), BloomConstructionPolicy::BitsPerKey(10.0));
    Config::new(path, SequenceNumberCounter::default(), SequenceNumberCounter::default())
        .data_block_restart_interval_policy(RestartIntervalPolicy::new([10, 16]))
        .data_block_compression_policy(CompressionPolicy::new([
            CompressionType::None,
            CompressionType::None,
            CompressionType::Lz4,
        ]))
        .filter_policy(FilterPolicy::new([FilterPolicyEntry::Bloom(rate), FilterPolicyEntry::Bloom(per_key)]))
}

/// Returns the path of the file that names the current list of tables, and the number of that list.
pub fn current(path: &Path) -> Result<(PathBuf, u64), EngineError> {
    let name = path.join("current");
    let bytes = fs::read(&name).map_err(|error| match error.kind() {
        io::ErrorKind::NotFound => EngineError::damaged(&name, "it is gone"),
        _ => error.into(),
    })?;
    let number = bytes.first_chunk().ok_or_else(|| EngineError::damaged(&name, "it is cut short"))?;
    Ok((name, u64::from_le_bytes(*number)))
}

/// Returns an error if the list of tables is damaged. `lsm-tree` stores a checksum of this list, but never checks it.
/// With one flipped bit, `lsm-tree` could read a shorter list, and would then delete the tables that are not in it.
fn check_version(path: &Path) -> Result<(), EngineError> {
    let (current, number) = current(path)?;
    let name = path.join(format!("v{number}"));
    let list = fs::read(&name).map_err(|_| EngineError::damaged(&name, "it cannot be read"))?;
    match fs::read(current)?.get(8..24) == Some(&xxh3_128(&list).to_le_bytes()) {
        true => Ok(()),
        false => Err(EngineError::damaged(&name, "the list of tables is not what was written")),
    }
}

/// Compares each table of `tree` with its checksum.
pub fn check_tables(tree: &Tree) -> Result<(), EngineError> {
    let folder = tree.tree_config().path.join("tables");
    for table in tree.current_version().iter_tables() {
        let name = folder.join(table.id().to_string());
        let mut hash = Xxh3Default::new();
        io::copy(&mut BufReader::with_capacity(1 << 20, File::open(&name)?), &mut hash)?;
        if hash.digest128() != table.checksum().into_u128() {
            return Err(EngineError::damaged(&name, "it is not what was written"));
        }
    }
    Ok(())
}

/// The tables of a keyspace at one point in time. Their files stay on the disk as long as this value exists.
pub struct Tables {
    // The type of a version is private to `lsm-tree`, so only a closure can hold it.
    get: Box<Lookup>,
    range: Box<dyn Fn(KeyRange) -> TableEntries + Send + Sync>,
    /// The number of flushes whose tables are not merged yet.
    pub runs: usize,
}

impl Tables {
    pub fn of(tree: &Tree) -> Self {
        let version = tree.current_version();
        let get = move |key: &[u8]| {
            let hash = BloomFilter::get_hash(key);
            let runs = version.iter_levels().flat_map(|level| level.iter());
            for table in runs.filter_map(|run| run.get_for_key(key)) {
                if let Some(found) = table.get(key, SeqNo::MAX, hash)? {
                    return Ok((!found.key.is_tombstone()).then_some(found.value));
                }
            }
            Ok(None)
        };
        let version = tree.get_version_history_lock().latest_version();
        let range = move |range: KeyRange| -> TableEntries {
            let entries = Tree::create_internal_range(version.clone(), &range, SeqNo::MAX, None);
            Box::new(entries.map(|entry| entry.map(|entry| (entry.key.user_key, entry.value))))
        };
        Self { get: Box::new(get), range: Box::new(range), runs: tree.l0_run_count() }
    }

    /// Reads the tables of a tree that cannot be opened. This includes all readable tables in its directory, even
    /// obsolete ones.
    pub fn open_damaged(path: &Path) -> Self {
        let folder = path.join("tables");
        let files = fs::read_dir(&folder).into_iter().flatten().flatten().map(|entry| entry.path());
        let tables: Vec<Table> = files.filter_map(open_table).collect();
        let range = move |range: KeyRange| -> TableEntries {
            let slices = |bound: &Bound<Vec<u8>>| bound.as_ref().map(|key| Slice::from(&key[..]));
            let range = (slices(&range.0), slices(&range.1));
            let tables = tables.clone();
            let readers = tables.iter().map(|table| table.range(range.clone())).collect();
            Box::new(latest(Merger::new(readers)))
        };
        let entries = range.clone();
        let get = move |key: &[u8]| {
            let only = Bound::Included(key.to_vec());
            Ok(entries((only.clone(), only)).next().transpose()?.map(|(_, value)| value))
        };
        Self { get: Box::new(get), range: Box::new(range), runs: 0 }
    }

    pub fn get(&self, key: &[u8]) -> Result<Option<Slice>, EngineError> {
        Ok((self.get)(key)?)
    }

    pub fn range(&self, range: KeyRange) -> TableEntries {
        (self.range)(range)
    }
}

/// Logs an error and returns `None` if the table cannot be opened.
fn open_table(file: PathBuf) -> Option<Table> {
    let cache = Arc::new(Cache::with_capacity_bytes(0));
    let shown = file.display().to_string();
    let table = Table::recover(file, Checksum::from_raw(0), 0, 0, cache, None, false, false);
    table.inspect_err(|error| tracing::error!(table = shown, ?error, "a table cannot be read at all")).ok()
}

/// Returns the latest version of each key. `versions` must be in the order of the keys, and for each key, the latest
/// one must come first.
fn latest(
    versions: impl Iterator<Item = lsm_tree::Result<InternalValue>>,
) -> impl Iterator<Item = lsm_tree::Result<(Slice, Slice)>> {
    let mut last = None;
    versions.filter_map(move |version| match version {
        Ok(version) if last.as_ref() == Some(&version.key.user_key) => None,
        Ok(version) => {
            last = Some(version.key.user_key.clone());
            (!version.key.is_tombstone()).then(|| Ok((version.key.user_key, version.value)))
        }
        Err(error) => Some(Err(error)),
    })
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TableSpan {
    /// A table ends when it is full.
    Any,
    /// A table also ends when the first six bits of the key change. With such tables, a few deletes that are spread
    /// over all keys can be merged with one part of the older tables after the other. Otherwise, they could only be
    /// merged with all older tables at once, for which a full disk has no space.
    Narrow,
}

impl TableSpan {
    fn part(self, key: &[u8]) -> u8 {
        match self {
            Self::Any => 0,
            Self::Narrow => key.first().map_or(0, |first| first >> 2),
        }
    }
}

/// Writes `entries`, which must be in the order of their keys, to new tables of `tree`. They are durable when this
/// returns.
pub fn add_tables(
    tree: &Tree,
    span: TableSpan,
    slack: &Slack,
    entries: impl Iterator<Item = Result<(Slice, u64, Option<Slice>), EngineError>>,
) -> Result<(), EngineError> {
    let (mut pacer, mut failure) = (Pacer::new(tree, slack), None);
    let mut values = entries
        .map(|entry| {
            let (key, sequence, value) = entry.map_err(|error| {
                failure = Some(error);
                lsm_tree::Error::Unrecoverable
            })?;
            let kind = if value.is_some() { ValueType::Value } else { ValueType::Tombstone };
            let value = value.unwrap_or_else(Slice::empty);
            pacer.before_entry(key.len() + value.len())?;
            Ok(InternalValue::from_components(key, value, sequence, kind))
        })
        .peekable();
    let part = |value: &lsm_tree::Result<InternalValue>| {
        value.as_ref().map_or(0, |value| span.part(&value.key.user_key))
    };
    let mut tables = Vec::new();
    let written = loop {
        let Some(next) = values.peek().map(part) else { break Ok(()) };
        let of_part = std::iter::from_fn(|| values.next_if(|value| part(value) == next));
        match tree.flush_to_tables(of_part) {
            Ok(written) => tables.extend(written.into_iter().flat_map(|(tables, _)| tables)),
            Err(error) => break Err(error),
        }
    };
    drop(values);
    if let Some(failure) = failure {
        return Err(failure);
    }
    written?;
    if !tables.is_empty() {
        tree.register_tables(&tables, None, None, &[], DROP_OLD_VERSIONS)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn narrow_tables_hold_keys_of_one_part_each() {
        let dir = tempfile::tempdir().expect("a directory");
        for (span, tables) in [(TableSpan::Any, 1), (TableSpan::Narrow, 64)] {
            let tree =
                super::Caches::default().create(&dir.path().join(format!("{span:?}"))).expect("a tree");
            let entries =
                (0..=u8::MAX).map(|first| Ok((Slice::from([first, 7]), 1, Some(Slice::from([first])))));
            add_tables(&tree, span, &Slack::default(), entries).expect("written");
            assert_eq!(tree.current_version().iter_tables().count(), tables, "{span:?}");
            let found = Tables::of(&tree).range((Bound::Unbounded, Bound::Unbounded));
            assert_eq!(found.filter(Result::is_ok).count(), 256, "{span:?}");
        }
    }
}
