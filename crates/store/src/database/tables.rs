//! Manages tables on the disk, which the library `lsm-tree` writes and reads. Only its tables, its lists of tables and
//! its compaction are used. The memory, the journal and the snapshots are implemented in this crate.

use std::fs::{self, DirEntry, File};
use std::io::{self, BufReader};
use std::ops::{Bound, RangeBounds};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use lsm_tree::config::{
    BloomConstructionPolicy, CompressionPolicy, FilterPolicy, FilterPolicyEntry, PinningPolicy,
    RestartIntervalPolicy,
};
use lsm_tree::table::filter::standard_bloom::Builder as BloomFilter;
use lsm_tree::{
    AbstractTree, AnyTree, Cache, CompressionType, Config, DescriptorTable, InternalValue, SeqNo,
    SequenceNumberCounter, Slice, Table, Tree, ValueType,
};
use xxhash_rust::xxh3::{Xxh3Default, xxh3_128};

use super::EngineError;
use super::damaged_tables::{self, Gaps};
use super::memory::is_empty;
use super::pacing::{PacedMerges, Pacer, Slack};
use crate::file_system::sync_directory;
use crate::sync::lock;

/// The size of the block cache for all keyspaces.
const CACHE_BYTES: u64 = 32 << 20;
const FILES_MAX: usize = 256;
const KEY_BYTES_MAX: usize = u16::MAX as usize;
/// `lsm-tree` ignores files among its tables whose names begin with this.
const IGNORED_PREFIX: &str = "._";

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
        hide_stray_files(&path.join("tables"))?;
        self.create(path)
    }

    /// Creates an empty tree, or opens an existing one without a check.
    pub fn create(&self, path: &Path) -> Result<Tree, EngineError> {
        let merges = Arc::new(PacedMerges::default());
        let config = config(path)
            .use_cache(self.cache.clone())
            .use_descriptor_table(Some(self.files.clone()))
            .with_compaction_filter_factory(Some(merges.clone()));
        let opened = config.open().map_err(|error| match error {
            lsm_tree::Error::Io(error) if !EngineError::is_io_damage(&error) => error.into(),
            lsm_tree::Error::Unrecoverable => {
                EngineError::damaged(path, "a table that its list names is gone")
            }
            error => EngineError::damaged(path, format!("a table cannot be opened: {error:?}")),
        });
        let AnyTree::Standard(tree) = opened? else {
            return Err(EngineError::damaged(path, "it has values in files of their own"));
        };
        merges.0.get_or_init(|| Pacer::new(&tree, &self.slack));
        Ok(tree)
    }
}

/// Returns `None` for a file or directory that is no table.
pub fn table_number(entry: &DirEntry) -> Option<u64> {
    let name = entry.file_name().into_string().ok()?;
    name.parse().ok().filter(|number: &u64| number.to_string() == name && !entry.path().is_dir())
}

/// Renames what other programs have left among the tables. `lsm-tree` would refuse to open them, or panic.
fn hide_stray_files(folder: &Path) -> Result<(), EngineError> {
    for entry in fs::read_dir(folder).into_iter().flatten() {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().into_owned();
        if table_number(&entry).is_some() || name.starts_with(IGNORED_PREFIX) || name == ".DS_Store" {
            continue;
        }
        let mut names = (1_u32..).map(|number| folder.join(format!("{IGNORED_PREFIX}stray-{number}")));
        let (path, hidden) =
            (entry.path(), names.find(|name| name.symlink_metadata().is_err()).unwrap_or_default());
        fs::rename(&path, &hidden).map_err(|error| {
            io::Error::other(format!(
                "{} is no table, and cannot be renamed ({error}); remove it",
                path.display()
            ))
        })?;
        tracing::warn!(path = %path.display(), now = %hidden.display(), "a file among the tables is none; it can be deleted");
    }
    Ok(())
}

/// Returns the settings that fjall uses, because the tables can come from fjall. But indexes and filters are always divided into
/// small blocks. The cache refuses large ones, so each lookup would read them again.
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
        .index_block_partitioning_policy(PinningPolicy::all(true))
        .filter_block_partitioning_policy(PinningPolicy::all(true))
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

/// Runs `change`, which may replace the list of tables. After a failure, the list on the disk is the old one if possible.
pub fn change_tables(
    tree: &Tree,
    change: impl FnOnce(&Tree) -> lsm_tree::Result<()>,
) -> Result<(), EngineError> {
    undo_failed_change(tree)?;
    Ok(change(tree).inspect_err(|_| drop(undo_failed_change(tree)))?)
}

/// Lets `current` name the list of tables that `tree` uses. A change can fail after `current` has named the next list, and a
/// second attempt would begin by emptying that file. The disk may be full, so `current` is overwritten; it fits into one sector.
fn undo_failed_change(tree: &Tree) -> Result<(), EngineError> {
    // No second attempt may begin meanwhile, because it could write the same list, and succeed.
    static UNDOING: Mutex<()> = Mutex::new(());
    let (_undoing, path) = (lock(&UNDOING), &tree.tree_config().path);
    let name = path.join("current");
    // The library holds this lock while it changes the list. It does not tell its present list to the holder.
    let history = tree.get_version_history_lock();
    let named = fs::read(&name).unwrap_or_default();
    drop(history);
    let used = tree.current_version().id();
    let _history = tree.get_version_history_lock();
    if !named.starts_with(&(used + 1).to_le_bytes()) || fs::read(&name)? != named {
        return Ok(());
    }
    let checksum = xxh3_128(&fs::read(path.join(format!("v{used}")))?);
    let file = File::options().write(true).open(name)?;
    file.write_all_at(&[&used.to_le_bytes()[..], &checksum.to_le_bytes()].concat(), 0)?;
    file.sync_data()?;
    Ok(sync_directory(path)?)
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

    /// Returns what can be read of damaged `tables`. Each lookup reads them from their beginning.
    pub fn of_damaged(tables: Vec<Table>, gaps: Gaps) -> Self {
        let range = move |range: KeyRange| -> TableEntries {
            let is_within = move |entry: &lsm_tree::Result<(Slice, Slice)>| {
                entry.as_ref().ok().is_none_or(|(key, _)| range.contains(&key.to_vec()))
            };
            Box::new(damaged_tables::entries(&tables, &gaps).filter(is_within))
        };
        let entries = range.clone();
        let get = move |key: &[u8]| {
            let only = Bound::Included(key.to_vec());
            Ok(entries((only.clone(), only)).next().transpose()?.map(|(_, value)| value))
        };
        Self { get: Box::new(get), range: Box::new(range), runs: 0 }
    }

    pub fn get(&self, key: &[u8]) -> Result<Option<Slice>, EngineError> {
        if key.len() > KEY_BYTES_MAX { Ok(None) } else { Ok((self.get)(key)?) }
    }

    pub fn range(&self, range: KeyRange) -> TableEntries {
        match within_key_limit(range) {
            range if is_empty(&range) => Box::new(std::iter::empty()),
            range => (self.range)(range),
        }
    }
}

/// Returns a range with the same keys, whose bounds are not longer than a key can be. `lsm-tree` panics otherwise.
fn within_key_limit((from, to): KeyRange) -> KeyRange {
    let cut = |bound: Bound<Vec<u8>>, at_limit: fn(Vec<u8>) -> Bound<Vec<u8>>| match bound {
        Bound::Included(key) | Bound::Excluded(key) if key.len() > KEY_BYTES_MAX => {
            at_limit(key[..KEY_BYTES_MAX].to_vec())
        }
        bound => bound,
    };
    (cut(from, Bound::Excluded), cut(to, Bound::Included))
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
        change_tables(tree, |tree| tree.register_tables(&tables, None, None, &[], DROP_OLD_VERSIONS))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tree_with_keys(path: &Path, keys: &[Vec<u8>]) -> Tree {
        let tree = Caches::default().create(path).expect("a tree");
        let entries = keys.iter().map(|key| Ok((Slice::from(&key[..]), 1, Some(Slice::empty()))));
        add_tables(&tree, TableSpan::Any, &Slack::default(), entries).expect("written");
        tree
    }

    #[test]
    fn bounds_may_be_longer_than_a_key() {
        let dir = tempfile::tempdir().expect("a directory");
        let keys = [vec![1], vec![2; KEY_BYTES_MAX], vec![3]];
        let tables = Tables::of(&tree_with_keys(dir.path(), &keys));
        let long = || Bound::Included(vec![2; KEY_BYTES_MAX + 1]);
        let first_bytes =
            |range| tables.range(range).map(|it| it.expect("readable").0[0]).collect::<Vec<_>>();
        assert_eq!(first_bytes((long(), Bound::Unbounded)), [3]);
        assert_eq!(first_bytes((Bound::Unbounded, long())), [1, 2]);
        assert_eq!(first_bytes((long(), long())), [0; 0]);
        assert_eq!(tables.get(&vec![2; KEY_BYTES_MAX + 1]).expect("readable"), None);
    }

    #[test]
    fn files_of_other_programs_are_no_damage() {
        let dir = tempfile::tempdir().expect("a directory");
        drop(tree_with_keys(dir.path(), &[vec![1]]));
        let folder = dir.path().join("tables");
        for name in [".nfs000001", "0.swp", "00"] {
            fs::write(folder.join(name), "x").expect("written");
        }
        fs::create_dir(folder.join("7")).expect("created");
        let tree = Caches::default().open(dir.path()).expect("opened");
        assert!(Tables::of(&tree).get(&[1]).expect("readable").is_some());
        assert_eq!(fs::read_dir(folder).expect("listed").count(), 5, "nothing is deleted");
    }

    #[test]
    fn a_change_that_fails_after_it_has_named_its_list_leaves_the_old_one_in_force() {
        let dir = tempfile::tempdir().expect("a directory");
        let tree = tree_with_keys(dir.path(), &[vec![1]]);
        let (name, used) = current(dir.path()).expect("readable");
        let before = fs::read(&name).expect("readable");
        let failed = change_tables(&tree, |_| {
            fs::write(&name, [&(used + 1).to_le_bytes()[..], &[0; 17]].concat())?;
            Err(io::Error::from(io::ErrorKind::StorageFull).into())
        });
        assert!(matches!(failed, Err(EngineError::NoRoom)));
        assert_eq!(fs::read(&name).expect("readable"), before);
    }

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
