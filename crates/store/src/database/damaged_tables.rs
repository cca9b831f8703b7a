//! Reads what is left of damaged tables. Each table is read by itself, so its damage hides nothing in the others.

use std::fs;
use std::iter;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use lsm_tree::merge::Merger;
use lsm_tree::{AbstractTree, Cache, Checksum, InternalValue, Slice, Table};

use super::EngineError;
use super::tables::{Caches, TableEntries, table_number};

/// The search for the end of a gap compares only this many bytes of each key.
const PREFIX_BYTES: usize = 16;

type Versions = Box<dyn Iterator<Item = lsm_tree::Result<InternalValue>> + Send>;

/// Counts the places at which entries may be missing: lists of tables, tables, and ranges of keys in a table.
#[derive(Clone, Debug, Default)]
pub struct Gaps(Arc<AtomicU64>);

impl Gaps {
    pub fn count(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }

    fn add(&self) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }
}

/// Returns the tables of the tree in `path`. If it cannot be opened, these are all readable tables in its directory, even
/// obsolete ones.
pub fn open(caches: &Caches, path: &Path, gaps: &Gaps) -> Vec<Table> {
    match caches.open(path) {
        Ok(tree) => tree.current_version().iter_tables().cloned().collect(),
        Err(error) => {
            tracing::error!(%error, "a list of tables is unusable");
            gaps.add();
            let entries = fs::read_dir(path.join("tables")).into_iter().flatten().flatten();
            entries
                .filter(|entry| table_number(entry).is_some())
                .filter_map(|entry| open_table(entry.path()))
                .collect()
        }
    }
}

fn open_table(file: PathBuf) -> Option<Table> {
    let cache = Arc::new(Cache::with_capacity_bytes(0));
    let shown = file.display().to_string();
    let table = Table::recover(file, Checksum::from_raw(0), 0, 0, cache, None, false, false);
    table.inspect_err(|error| tracing::error!(table = shown, ?error, "a table cannot be read at all")).ok()
}

/// Returns the latest readable version of each key, in the order of the keys.
pub fn entries(tables: &[Table], gaps: &Gaps) -> TableEntries {
    let readers = tables.iter().map(|table| TableReader::new(table.clone(), gaps.clone()));
    let mut last = None;
    Box::new(Merger::new(readers.collect()).filter_map(move |version| match version {
        Ok(version) if last.as_ref() == Some(&version.key.user_key) => None,
        Ok(version) => {
            last = Some(version.key.user_key.clone());
            (!version.key.is_tombstone()).then(|| Ok((version.key.user_key, version.value)))
        }
        Err(error) => Some(Err(error)),
    }))
}

/// Reads a table through its index. After an error, it tries without the index, and then behind the damage.
struct TableReader {
    table: Table,
    versions: Versions,
    /// The last key that was returned, or the position at which a gap has ended.
    last: Slice,
    has_tried_without_index: bool,
    gaps: Gaps,
}

impl TableReader {
    fn new(table: Table, gaps: Gaps) -> Self {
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
        self.gaps.add();
        tracing::error!(table = %self.table.path.display(), "a range of keys cannot be read");
        let Some(end) = self.find_gap_end() else { return Box::new(iter::empty()) };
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
    use crate::database::tables::{TableSpan, add_tables};

    const KEYS_PER_TABLE: usize = 200;

    /// Writes two tables whose keys alternate, and damages one. It returns the numbers of readable keys and of gaps.
    fn read_after(damage: impl Fn(&mut [u8])) -> (usize, u64) {
        let dir = tempfile::tempdir().expect("a directory");
        let tree = Caches::default().create(dir.path()).expect("a tree");
        for table in 0..2 {
            let key = |n: usize| Slice::from(((2 * n + table) as u128 * (1 << 100)).to_be_bytes());
            let entries = (0..KEYS_PER_TABLE).map(|n| Ok((key(n), 1, Some(Slice::from([7; 4_096])))));
            add_tables(&tree, TableSpan::Any, &Slack::default(), entries).expect("written");
        }
        drop(tree);
        let file = dir.path().join("tables/1");
        let mut bytes = fs::read(&file).expect("readable");
        damage(&mut bytes);
        fs::write(&file, bytes).expect("written");
        let gaps = Gaps::default();
        let tables = open(&Caches::default(), dir.path(), &gaps);
        let read: Result<Vec<_>, _> = entries(&tables, &gaps).collect();
        (read.expect("no error").len(), gaps.count())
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
}
