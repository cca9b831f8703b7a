//! Manages tables on the disk, which the library `lsm-tree` writes and reads. Only its tables, its lists of tables and
//! its compaction are used. The memory, the journal and the snapshots are implemented in this crate.

use std::fs::{self, DirEntry, File};
use std::io::{self, Read};
use std::ops::Bound;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use lsm_tree::config::{
    BloomConstructionPolicy, CompressionPolicy, FilterPolicy, FilterPolicyEntry, PinningPolicy,
    RestartIntervalPolicy,
};
use lsm_tree::merge::Merger;
use lsm_tree::mvcc_stream::MvccStream;
use lsm_tree::table::filter::standard_bloom::Builder as BloomFilter;
use lsm_tree::{
    AbstractTree, AnyTree, Cache, Checksum, CompressionType, Config, DescriptorTable, InternalValue, SeqNo,
    SequenceNumberCounter, Slice, Table, Tree, ValueType,
};
use xxhash_rust::xxh3::{Xxh3Default, xxh3_128};

use super::EngineError;
use super::memory::{Write, is_empty};
use super::pacing::{PacedMerges, Pacer, Slack};
use crate::file_system::{DIRECT_IO, is_unreadable, replace, sync_directory};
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

pub type TableWrites = Box<dyn Iterator<Item = lsm_tree::Result<Write<Slice>>> + Send>;

type Lookup = dyn Fn(&[u8]) -> lsm_tree::Result<Option<InternalValue>> + Send + Sync;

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
        let files = listed_tables(path)?.into_iter().map(|table| path.join("tables").join(table.to_string()));
        if let Some(file) = files.into_iter().find(|file| file.try_exists().is_ok_and(|exists| !exists)) {
            return Err(EngineError::damaged(&file, "it is gone"));
        }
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
            error => {
                EngineError::damaged(path, format!("a table is cut short, or its end is damaged ({error:?})"))
            }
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

/// Returns the numbers of the tables that the list in `path` names. `lsm-tree` stores a checksum of this list, but never checks
/// it. With one flipped bit, it could read a shorter list, and would then delete the tables that are not in it.
pub fn listed_tables(path: &Path) -> Result<Vec<u64>, EngineError> {
    Ok(read_list(path)?.iter().map(|table| table.number).collect())
}

struct ListedTable {
    number: u64,
    checksum: Checksum,
    /// `lsm-tree` adds this to the sequence number of each entry.
    sequence_offset: SeqNo,
}

fn read_list(path: &Path) -> Result<Vec<ListedTable>, EngineError> {
    let (current, number) = current(path)?;
    let list = fs::read(path.join(format!("v{number}"))).unwrap_or_default();
    let is_whole = fs::read(&current)?.get(8..24) == Some(&xxh3_128(&list).to_le_bytes());
    let reason = format!("it does not match the list of tables v{number} beside it, or that is gone");
    is_whole.then(|| parse_list(&list)).flatten().ok_or_else(|| EngineError::damaged(&current, reason))
}

/// The list ends with a table of its sections: position (8 bytes), length (8), length of the name (2), and name. The section
/// `tables` has the levels, their runs and their tables, each after their number.
fn parse_list(list: &[u8]) -> Option<Vec<ListedTable>> {
    const TABLE_BYTES: usize = 33;
    let name = list.windows(8).rposition(|bytes| bytes == b"\x06\0tables")?;
    let position = u64::from_le_bytes(*list.get(name.checked_sub(16)?..)?.first_chunk()?);
    let (mut rest, mut tables) = (list.get(usize::try_from(position).ok()?..)?, Vec::new());
    for _level in 0..*rest.split_off_first()? {
        for _run in 0..*rest.split_off_first()? {
            for _ in 0..u32::from_le_bytes(*rest.split_off(..4)?.first_chunk()?) {
                let table = rest.split_off(..TABLE_BYTES)?;
                tables.push(ListedTable {
                    number: u64::from_le_bytes(*table.first_chunk()?),
                    checksum: Checksum::from_raw(u128::from_le_bytes(*table[9..].first_chunk()?)),
                    sequence_offset: u64::from_le_bytes(*table.last_chunk()?),
                });
            }
        }
    }
    Some(tables)
}

/// Lets the list of tables in `path` name another checksum for a table. No tree may use the list.
pub fn replace_checksum(path: &Path, old: Checksum, new: Checksum) -> Result<(), EngineError> {
    let (current, number) = current(path)?;
    let mut list = fs::read(path.join(format!("v{number}")))?;
    let at = list.windows(16).position(|bytes| bytes == old.into_u128().to_le_bytes());
    let at = at.ok_or_else(|| EngineError::damaged(path, "its list lacks a table"))?;
    list[at..at + 16].copy_from_slice(&new.into_u128().to_le_bytes());
    replace(&path.join(format!("v{}", number + 1)), &list)?;
    Ok(replace(&current, &[&(number + 1).to_le_bytes()[..], &xxh3_128(&list).to_le_bytes(), &[0]].concat())?)
}

/// Returns the tables of the tree in `path` if they have the right checksums. This only reads, whereas `lsm-tree` deletes the files
/// that its list does not name when it opens a tree.
pub fn checked_tables(path: &Path) -> Result<Vec<Table>, EngineError> {
    let Caches { cache, files, .. } = Caches::default();
    let open = |ListedTable { number, checksum, sequence_offset }| {
        let file = path.join("tables").join(number.to_string());
        check_file(&file, checksum, |_| true)?;
        Ok(Table::recover(
            file,
            checksum,
            sequence_offset,
            0,
            cache.clone(),
            Some(files.clone()),
            false,
            false,
        )?)
    };
    read_list(path)?.into_iter().map(open).collect()
}

/// Compares a table with its checksum. `goes_on` gets the number of bytes of each step, and can end the check early.
///
/// The page cache is bypassed if possible: it may hide damage, and holds what clients need.
pub fn check_table(table: &Table, goes_on: impl FnMut(u64) -> bool) -> Result<(), EngineError> {
    check_file(&table.path, table.checksum(), goes_on)
}

fn check_file(
    path: &Path,
    checksum: Checksum,
    mut goes_on: impl FnMut(u64) -> bool,
) -> Result<(), EngineError> {
    const STEP_BYTES: usize = 256 << 10;
    const ALIGNMENT: usize = 4_096;
    let direct = File::options().read(true).custom_flags(DIRECT_IO).open(path);
    let mut file = direct.or_else(|_| File::open(path)).map_err(|error| match error.kind() {
        io::ErrorKind::NotFound => EngineError::damaged(path, "it is gone"),
        _ => error.into(),
    })?;
    let (mut hash, mut memory, mut left) =
        (Xxh3Default::new(), vec![0; STEP_BYTES + ALIGNMENT], file.metadata()?.len());
    let start = memory.as_ptr().align_offset(ALIGNMENT);
    let buffer = &mut memory[start..start + STEP_BYTES];
    while left > 0 {
        let read = match file.read(buffer) {
            Ok(0) => break,
            Err(error) if is_unreadable(&error) => return Err(EngineError::damaged(path, error)),
            read => read?,
        };
        hash.update(&buffer[..read]);
        left = left.saturating_sub(read as u64);
        if !goes_on(read as u64) {
            return Ok(());
        }
    }
    match hash.digest128() == checksum.into_u128() {
        true => Ok(()),
        false => Err(EngineError::damaged(path, "it is not what was written")),
    }
}

/// The tables of a keyspace at one point in time. Their files stay on the disk as long as this value exists.
pub struct Tables {
    // The type of a version is private to `lsm-tree`, so only a closure can hold it.
    get: Box<Lookup>,
    range: Box<dyn Fn(KeyRange) -> TableWrites + Send + Sync>,
    /// The number of flushes whose tables are not merged yet.
    pub runs: usize,
    pub bytes: u64,
}

impl Tables {
    pub fn of(tree: &Tree) -> Self {
        let version = tree.current_version();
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
        // The ranges of `lsm-tree` hide removed keys, and step over any number of them in one call.
        let range = move |(from, to): KeyRange| -> TableWrites {
            let range = (from.map(Slice::from), to.map(Slice::from));
            let readers = runs.iter().filter_map(|run| {
                let (first, last) = run.range_overlap_indexes::<Slice, _>(&range)?;
                let (run, range) = (Arc::clone(run), range.clone());
                Some((first..=last).flat_map(move |table| run[table].range(range.clone())))
            });
            let write = |InternalValue { key, value }| {
                let value = (!key.is_tombstone()).then_some(value);
                (key.user_key, value)
            };
            Box::new(MvccStream::new(Merger::new(readers.collect())).map(move |found| found.map(write)))
        };
        Self {
            get: Box::new(get),
            range: Box::new(range),
            runs: tree.l0_run_count(),
            bytes: tree.disk_space(),
        }
    }

    pub fn get(&self, key: &[u8]) -> Result<Option<Slice>, EngineError> {
        Ok(self.latest(key)?.and_then(|(_, value)| value))
    }

    /// Returns the last change of a key, with the sequence number of its batch.
    pub fn latest(&self, key: &[u8]) -> Result<Option<(u64, Option<Slice>)>, EngineError> {
        let found = if key.len() > KEY_BYTES_MAX { None } else { (self.get)(key)? };
        Ok(found.map(|found| (found.key.seqno, (!found.key.is_tombstone()).then_some(found.value))))
    }

    /// Returns the last write of each key in `range`, even if it has removed the key.
    pub fn range(&self, range: KeyRange) -> TableWrites {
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
