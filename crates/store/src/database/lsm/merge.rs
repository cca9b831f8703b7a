//! The merges that the store asks `lsm-tree` to run. The library has no strategy for most of them, so they
//! are expressed as extreme settings of its leveled strategy.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::sync::Arc;

use lsm_tree::AbstractTree;
use lsm_tree::compaction::{Leveled, PullDown};

use super::pacing::ReplacedTables;
use super::{DROP_OLD_VERSIONS, EngineError, Slice, TableSpan, Tree, table};
use crate::sync::lock;

/// The most tables of the next level that `lsm-tree` includes in a merge.
pub const MERGED_TABLES_MAX: u64 = 50;
/// The approximate number of tables that a division produces.
pub const PARTS: u8 = 64;
/// How many tables of the last level one part of a division may overlap, regardless of their size.
const OVERLAPPED_TABLES: u64 = 4;
/// The number of keys of `FILLING_KEY_BYTES` bytes that fill a block.
const FILLING_KEYS: u8 = 16;
const FILLING_KEY_BYTES: usize = 256;

#[derive(Clone, Copy)]
pub enum Merge {
    /// The library picks the merge, once the tables of `flushes` flushes have accumulated.
    Usual { table_bytes: u64, flushes: u8 },
    /// The library picks a merge as long as there is more than one table above the last level.
    Downward { table_bytes: u64 },
    /// The library picks a merge as long as there is any table above the last level.
    Drain { table_bytes: u64 },
    /// Merges all tables into the last level in one step.
    Full { table_bytes: u64 },
    /// Merges all tables of two levels into the lower one.
    Join { upper: u8, lower: u8 },
    /// Merges the new tables into the next non-empty level, and splits its `bytes` into many tables. Returned
    /// by [`Tree::prepare_division`].
    Division { bytes: u64 },
}

impl Merge {
    fn run(self, tree: &lsm_tree::Tree) -> lsm_tree::Result<()> {
        let leveled =
            |bytes, tables| Leveled::default().with_table_target_size(bytes).with_l0_threshold(tables);
        let strategy = match self {
            Self::Usual { table_bytes, flushes } => leveled(table_bytes, flushes),
            Self::Downward { table_bytes } => leveled(table_bytes, 1).with_level_ratio_policy(vec![0.0]),
            Self::Drain { table_bytes } => leveled(table_bytes, 0),
            Self::Full { table_bytes } => return tree.major_compact(table_bytes, DROP_OLD_VERSIONS),
            Self::Join { upper, lower } => {
                return tree.compact(Arc::new(PullDown(upper, lower)), DROP_OLD_VERSIONS);
            }
            Self::Division { bytes } => {
                leveled(bytes / u64::from(PARTS) + 1, PARTS).with_level_ratio_policy(vec![f32::MAX])
            }
        };
        tree.compact(Arc::new(strategy), DROP_OLD_VERSIONS)
    }
}

impl Tree {
    /// Runs one merge. Returns `None` if there was nothing to merge.
    pub fn merge(&self, merge: Merge) -> Result<Option<ReplacedTables>, EngineError> {
        let before = self.inner.current_version();
        let first = self.next_table_number();
        self.change_list(|tree| merge.run(tree)).inspect_err(|_| {
            let numbers = first..self.next_table_number();
            lock(&self.leftovers).push(numbers);
        })?;
        let now = self.inner.current_version();
        let kept: BTreeSet<u64> = now.iter_tables().map(|table| table.id()).collect();
        let replaced = before.iter_tables().filter(|table| !kept.contains(&table.id()));
        Ok((now.id() != before.id())
            .then(|| ReplacedTables::open(replaced.map(|table| table.path.as_path()))))
    }

    /// Returns the size of the entries in each level, which is what `lsm-tree` bases its merges on. The first
    /// level holds the tables of unmerged flushes.
    pub fn level_bytes(&self) -> Vec<u64> {
        self.inner.current_version().iter_levels().map(|level| level.size()).collect()
    }

    /// Returns the disk space used by the tables above the last level.
    pub fn upper_bytes(&self) -> u64 {
        self.table_sizes().iter().rev().skip(1).flatten().map(|table| table.disk_bytes).sum()
    }

    /// Returns an upper bound on the bytes that the next merge writes. That merge either combines all new
    /// tables with the entire first level below them, or combines a few tables of one level with the tables
    /// they overlap in the next. In the second case, it covers at most [`MERGED_TABLES_MAX`] tables' worth of
    /// entries.
    pub fn merge_bytes(&self, table_bytes: u64, flushes: u8) -> u64 {
        let levels = self.table_sizes();
        let new: u64 = levels[0].iter().map(|table| table.disk_bytes).sum();
        let first = levels[1..].iter().find(|level| !level.is_empty()).cloned().unwrap_or_default();
        // Usually, the first level has at most `flushes` tables.
        let of_new_tables = new + disk_bytes_max(first, 2 * u64::from(flushes) * table_bytes);
        of_new_tables.max(self.level_merge_bytes(table_bytes))
    }

    /// Returns an upper bound on the bytes written by merging one level into the next.
    pub fn level_merge_bytes(&self, table_bytes: u64) -> u64 {
        disk_bytes_max(self.table_sizes().concat(), MERGED_TABLES_MAX * self.drain_table_bytes(table_bytes))
    }

    /// Returns the table size to use for [`Merge::Drain`]. A table holds at least one value, so it can be far
    /// larger than `table_bytes`, and the library would refuse to merge even a few such tables.
    pub fn drain_table_bytes(&self, table_bytes: u64) -> u64 {
        let last_level = self.table_sizes().pop().unwrap_or_default();
        let largest = last_level.iter().map(|table| table.entry_bytes).max().unwrap_or(0);
        table_bytes.max((OVERLAPPED_TABLES * largest).div_ceil(MERGED_TABLES_MAX))
    }

    fn table_sizes(&self) -> Vec<Vec<TableSize>> {
        let version = self.inner.current_version();
        let levels = version.iter_levels();
        levels.map(|level| level.iter().flat_map(|run| run.iter()).map(TableSize::of).collect()).collect()
    }

    /// Prepares a division. `lsm-tree` only re-splits a level when it merges new tables into it, so this adds
    /// one table per part. Each deletes a key that cannot exist, because all real keys are longer.
    pub fn prepare_division(&self, bytes: u64) -> Result<Merge, EngineError> {
        self.add_deletes((0..PARTS).map(|part| vec![part << 2 | 2]))?;
        Ok(Merge::Division { bytes })
    }

    /// Prepares a division that separates even a few small entries. A table can only end at a block boundary,
    /// so each part gets a full block of deletes. Their keys cannot exist, because every real key of that
    /// length contains a zero byte.
    pub fn prepare_fine_division(&self, bytes: u64) -> Result<Merge, EngineError> {
        let key = |part: u8, number: u8| {
            [&[part << 2 | 2], &[u8::MAX; FILLING_KEY_BYTES - 2][..], &[number]].concat()
        };
        self.add_deletes(
            (0..PARTS).flat_map(|part| (1..=FILLING_KEYS).map(move |number| key(part, number))),
        )?;
        Ok(Merge::Division { bytes })
    }

    fn add_deletes(&self, keys: impl Iterator<Item = Vec<u8>>) -> Result<(), EngineError> {
        let sequence = self.last_sequence().unwrap_or(0);
        self.add(TableSpan::Narrow, keys.map(|key| Ok((Slice::from(key), sequence, None))))
    }
}

#[derive(Clone, Copy)]
struct TableSize {
    entry_bytes: u64,
    disk_bytes: u64,
}

impl TableSize {
    fn of(table: &lsm_tree::Table) -> Self {
        Self { entry_bytes: table.metadata.file_size.max(1), disk_bytes: table::disk_bytes(table) }
    }

    fn disk_bytes_of(self, entry_bytes: u64) -> u64 {
        let bytes = u128::from(self.disk_bytes) * u128::from(entry_bytes) / u128::from(self.entry_bytes);
        u64::try_from(bytes).unwrap_or(u64::MAX)
    }
}

/// Returns the most disk space that a subset of `tables` can use, if its entries total at most `entry_bytes`.
fn disk_bytes_max(mut tables: Vec<TableSize>, mut entry_bytes: u64) -> u64 {
    tables.sort_by_cached_key(|table| Reverse(table.disk_bytes_of(1 << 20)));
    let mut disk_bytes = 0;
    for table in tables {
        let taken = table.entry_bytes.min(entry_bytes);
        entry_bytes -= taken;
        disk_bytes += table.disk_bytes_of(taken);
    }
    disk_bytes
}
