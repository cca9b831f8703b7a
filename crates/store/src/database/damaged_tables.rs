//! Reads what is left of damaged tables. Each table is read by itself, so its damage hides nothing in the others.

use std::fs::{self, File};
use std::iter;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use lsm_tree::coding::Decode;
use lsm_tree::merge::Merger;
use lsm_tree::table::{Scanner, Writer, block};
use lsm_tree::{Cache, Checksum, CompressionType, InternalValue, Slice, Table, ValueType};

use super::chain::StoredValue;
use super::gaps::{ALL_TOKENS, Gaps, Tokens, token_of};
use super::memory::Generation;
use super::opening::read_journal;
use super::tables::{listed_tables, replace_checksum, table_number};
use super::{EngineError, KEYSPACES, Keyspace};
use crate::file_system::{parent_of, sync_directory};
use crate::sync::lock;

/// The search for the end of a gap compares only this many bytes of each key.
const PREFIX_BYTES: usize = 16;

pub type Versions = Box<dyn Iterator<Item = lsm_tree::Result<InternalValue>> + Send>;

/// The readers add the ranges that they could not read.
type FoundGaps = Arc<Mutex<Vec<Tokens>>>;

/// Replaces a damaged `table` of the tree in `tree` by one with its readable entries. The tree must be opened again afterwards.
/// After a crash, the new table may have the old checksum, and is replaced once more.
pub fn rewrite(database: &Path, tree: &Path, table: &Table) -> Result<(), EngineError> {
    let (gaps, temporary, mut records) = (FoundGaps::default(), tree.join("repaired"), 0);
    // The writer refuses a file that an earlier attempt has left.
    drop(fs::remove_file(&temporary));
    let writer =
        Writer::new(temporary.clone(), table.id(), 0)?.use_partitioned_index().use_partitioned_filter();
    let mut writer = writer.use_data_block_compression(table.metadata.data_block_compression);
    for version in TableReader::new(table.clone(), Arc::clone(&gaps)) {
        writer.write(version?)?;
        records += 1;
    }
    let (_, checksum) =
        writer.finish()?.ok_or_else(|| EngineError::damaged(&table.path, "nothing can be read"))?;
    let gaps = lock(&gaps).clone();
    let (path, count) = (table.path.display(), gaps.len());
    tracing::error!(table = %path, "{records} records could be read, with {count} gaps; the table is written anew");
    if !gaps.is_empty() {
        Gaps::add(database, gaps)?;
    }
    fs::rename(&temporary, &*table.path)?;
    sync_directory(parent_of(&table.path))?;
    replace_checksum(tree, table.checksum(), checksum)
}

/// The records of a database that may be damaged in any way. Reading them changes no file.
pub struct Remains {
    /// Without a list of tables, these are all files, even obsolete ones.
    tables: Vec<PathBuf>,
    recent: Generation,
    gaps: FoundGaps,
}

impl Remains {
    pub fn open(database: &Path) -> Result<Self, EngineError> {
        let replay = read_journal(database, [0; KEYSPACES.len()])?;
        let tree = database.join(Keyspace::Records.name());
        let (folder, listed) = (tree.join("tables"), listed_tables(&tree));
        let gaps = vec![ALL_TOKENS; usize::from(replay.found.is_loss()) + usize::from(listed.is_err())];
        let all = |_| {
            fs::read_dir(&folder)
                .into_iter()
                .flatten()
                .flatten()
                .filter_map(|entry| table_number(&entry))
                .collect()
        };
        let tables = listed.unwrap_or_else(all).iter().map(|table| folder.join(table.to_string())).collect();
        Ok(Self { tables, recent: replay.recent, gaps: Arc::new(Mutex::new(gaps)) })
    }

    /// Returns the number of places that [`records`](Self::records) could not read.
    pub fn gaps(&self) -> u64 {
        lock(&self.gaps).len() as u64
    }

    /// Returns the latest readable version of each key with the number of its batch, in the order of the keys.
    pub fn records(&self) -> impl Iterator<Item = Result<(Slice, u64, Slice), EngineError>> + use<> {
        latest_records(&self.recent, self.tables.iter().map(|file| read_table(file, &self.gaps)).collect())
    }
}

/// Merges the records of a journal and of tables, and leaves out those that were removed.
pub fn latest_records(
    recent: &Generation,
    mut tables: Vec<Versions>,
) -> impl Iterator<Item = Result<(Slice, u64, Slice), EngineError>> + use<> {
    let version = |(key, sequence, value): (&Slice, u64, &Option<StoredValue>)| {
        let kind = if value.is_some() { ValueType::Value } else { ValueType::Tombstone };
        Ok(InternalValue::from_components(
            key.clone(),
            value.clone().map_or_else(Slice::empty, StoredValue::into_whole),
            sequence,
            kind,
        ))
    };
    tables.push(Box::new(Vec::from_iter(recent.read().entries(Keyspace::Records).map(version)).into_iter()));
    let mut last = None;
    Merger::new(tables).filter_map(move |version| match version {
        Ok(version) if last.as_ref() == Some(&version.key.user_key) => None,
        Ok(InternalValue { key, value }) => {
            last = Some(key.user_key.clone());
            (!key.is_tombstone()).then(|| Ok((key.user_key, key.seqno, value)))
        }
        Err(error) => Some(Err(error.into())),
    })
}

/// A table that has lost its end cannot be opened, but its first blocks can be read.
fn read_table(file: &Path, gaps: &FoundGaps) -> Versions {
    let cache = Arc::new(Cache::with_capacity_bytes(0));
    let error = match Table::recover(file.to_owned(), Checksum::from_raw(0), 0, 0, cache, None, false, false)
    {
        Ok(table) => return Box::new(TableReader::new(table, Arc::clone(gaps))),
        Err(error) => error,
    };
    tracing::error!(table = %file.display(), ?error, "a table cannot be opened, and is read up to its first damage");
    lock(gaps).push(ALL_TOKENS);
    let header = File::open(file).ok().and_then(|mut file| block::Header::decode_from(&mut file).ok());
    let is_plain = header.is_some_and(|header| header.data_length == header.uncompressed_length);
    let compression = if is_plain { CompressionType::None } else { CompressionType::Lz4 };
    Box::new(Scanner::new(file, usize::MAX, compression, 0).into_iter().flatten().take_while(Result::is_ok))
}

/// Reads a table through its index. After an error, it tries without the index, and then behind the damage.
struct TableReader {
    table: Table,
    versions: Versions,
    /// The last key that was returned, or the position at which a gap has ended.
    last: Slice,
    has_tried_without_index: bool,
    gaps: FoundGaps,
}

impl TableReader {
    fn new(table: Table, gaps: FoundGaps) -> Self {
        let versions = Box::new(table.iter());
        Self { table, versions, last: Slice::empty(), has_tried_without_index: false, gaps }
    }

    fn continue_after_damage(&mut self) -> Versions {
        if !std::mem::replace(&mut self.has_tried_without_index, true)
            && let Ok(versions) = self.table.scan()
        {
            let last = self.last.clone();
            return Box::new(versions.filter(move |it| !it.as_ref().is_ok_and(|it| it.key.user_key <= last)));
        }
        tracing::error!(table = %self.table.path.display(), "a range of keys cannot be read");
        let (end, keys) = (self.find_gap_end(), &self.table.metadata.key_range);
        let first = token_of(keys.min().max(&self.last));
        lock(&self.gaps).push(first..=token_of(end.as_ref().unwrap_or(keys.max())).max(first));
        let Some(end) = end else { return Box::new(iter::empty()) };
        self.last = end.clone();
        Box::new(self.table.range(end..))
    }

    /// Finds the first position after the last key from which entries can be read again. The steps double, and then halve.
    fn find_gap_end(&self) -> Option<Slice> {
        let position = |prefix: u128| Slice::from(prefix.to_be_bytes());
        let is_readable = |prefix| self.table.range(position(prefix)..).next().is_none_or(|it| it.is_ok());
        let mut prefix = [0; PREFIX_BYTES];
        let known = self.last.len().min(PREFIX_BYTES);
        prefix[..known].copy_from_slice(&self.last[..known]);
        let start = u128::from_be_bytes(prefix);
        let steps = (0..u128::BITS).map(|bits| start.saturating_add(1 << bits)).chain([u128::MAX]);
        let mut good = steps.filter(|prefix| *prefix > start).find(|prefix| is_readable(*prefix))?;
        let mut bad = start + (good - start) / 2;
        while good - bad > 1 {
            let middle = bad + (good - bad) / 2;
            if is_readable(middle) { good = middle } else { bad = middle }
        }
        Some(position(good))
    }
}

impl Iterator for TableReader {
    type Item = lsm_tree::Result<InternalValue>;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            match self.versions.next()?.map_err(EngineError::from) {
                Ok(version) => {
                    self.last = version.key.user_key.clone();
                    return Some(Ok(version));
                }
                Err(EngineError::Io(error)) if !EngineError::is_io_damage(&error) => {
                    return Some(Err(error.into()));
                }
                Err(_) => self.versions = self.continue_after_damage(),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::database::pacing::Slack;
    use crate::database::tables::{Caches, TableSpan, add_tables};

    const KEYS_PER_TABLE: usize = 200;

    /// Writes two tables whose keys alternate, and damages one. It returns the numbers of readable keys and of gaps.
    fn read_after(damage: impl Fn(&mut [u8])) -> (usize, u64) {
        let dir = tempfile::tempdir().expect("a directory");
        let tree = Caches::default().create(&dir.path().join("records")).expect("a tree");
        for table in 0..2 {
            let key = |n: usize| Slice::from(((2 * n + table) as u128 * (1 << 100)).to_be_bytes());
            let entries = (0..KEYS_PER_TABLE).map(|n| Ok((key(n), 1, Some(Slice::from([7; 4_096])))));
            add_tables(&tree, TableSpan::Any, &Slack::default(), entries).expect("written");
        }
        drop(tree);
        let file = dir.path().join("records/tables/1");
        let mut bytes = fs::read(&file).expect("readable");
        damage(&mut bytes);
        fs::write(&file, bytes).expect("written");
        let remains = Remains::open(dir.path()).expect("opened");
        let gaps_of_journal = remains.gaps();
        let read: Result<Vec<_>, _> = remains.records().collect();
        (read.expect("no error").len(), remains.gaps() - gaps_of_journal)
    }

    #[test]
    fn damaged_blocks_cost_only_their_own_keys() {
        let damage = |bytes: &mut [u8]| [10_000, 200_000, 700_000].into_iter().for_each(|at| bytes[at] ^= 1);
        assert_eq!(read_after(damage), (2 * KEYS_PER_TABLE - 3, 3));
    }

    #[test]
    fn a_damaged_index_costs_no_key() {
        let last_value = |bytes: &[u8]| bytes.windows(64).rposition(|it| it == [7; 64]).expect("a value");
        assert_eq!(read_after(|bytes| bytes[last_value(bytes) + 300] ^= 1), (2 * KEYS_PER_TABLE, 0));
    }

    #[test]
    fn a_table_that_cannot_be_opened_is_a_gap() {
        assert_eq!(read_after(|bytes| bytes.fill(0)), (KEYS_PER_TABLE, 1));
    }

    #[test]
    fn a_table_without_its_end_keeps_its_first_blocks() {
        assert_eq!(read_after(|bytes| bytes[45_000..].fill(0)), (KEYS_PER_TABLE + 10, 1));
    }
}
