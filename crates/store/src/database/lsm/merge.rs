//! Makes `lsm-tree` run the merges that the store needs. The library has no strategy for most of them, so they are extreme
//! settings of its usual one.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::sync::Arc;

use lsm_tree::AbstractTree;
use lsm_tree::compaction::{Leveled, PullDown};

use super::pacing::ReplacedTables;
use super::{DROP_OLD_VERSIONS, EngineError, Slice, TableSpan, Tree, table};
use crate::sync::lock;

/// `lsm-tree` merges tables with at most this many tables of the next level.
pub const MERGED_TABLES_MAX: u64 = 50;
/// A division makes about this many tables.
pub const PARTS: u8 = 64;
/// A part of a division can overlap this many tables of the last level, however large they are.
const OVERLAPPED_TABLES: u64 = 4;
/// This many keys of this length fill a block.
const FILLING_KEYS: u8 = 16;
const FILLING_KEY_BYTES: usize = 256;

#[derive(Clone, Copy)]
pub enum Merge {
    /// The library chooses the merge. It lets the tables of `flushes` flushes collect first.
    Usual { table_bytes: u64, flushes: u8 },
    /// The library chooses a merge as long as there is more than one table above the last level.
    Downward { table_bytes: u64 },
    /// The library chooses a merge as long as there is any table above the last level.
    Drain { table_bytes: u64 },
    /// All tables go into the last level at once.
    Whole { table_bytes: u64 },
    /// All tables of two levels go into the lower one.
    Join { upper: u8, lower: u8 },
    /// The new tables go into the next level with tables, whose `bytes` are divided. [`Tree::prepare_division`] returns this.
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
            Self::Whole { table_bytes } => return tree.major_compact(table_bytes, DROP_OLD_VERSIONS),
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
    /// Returns `None` if there was nothing to merge.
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

    /// Returns the size of the entries in each level, by which `lsm-tree` chooses its merges. The first level has the tables of the
    /// flushes that are not merged yet.
    pub fn level_bytes(&self) -> Vec<u64> {
        self.inner.current_version().iter_levels().map(|level| level.size()).collect()
    }

    /// Returns the space that the tables above the last level take on the disk.
    pub fn upper_bytes(&self) -> u64 {
        self.table_sizes().iter().rev().skip(1).flatten().map(|table| table.disk_bytes).sum()
    }

    /// Returns the maximum number of bytes that the next merge writes. This merge combines either all new
    /// tables with the whole first level below them, or a few tables of one level with the overlapping tables of the
    /// next one. The latter have at most the entries of [`MERGED_TABLES_MAX`] tables.
    pub fn merge_bytes(&self, table_bytes: u64, flushes: u8) -> u64 {
        let levels = self.table_sizes();
        let new: u64 = levels[0].iter().map(|table| table.disk_bytes).sum();
        let first = levels[1..].iter().find(|level| !level.is_empty()).cloned().unwrap_or_default();
        // Usually, the first level has at most `flushes` tables.
        let of_new_tables = new + disk_bytes_max(first, 2 * u64::from(flushes) * table_bytes);
        of_new_tables.max(self.level_merge_bytes(table_bytes))
    }

    /// Returns the maximum number of bytes that a merge of one level with the next one writes.
    pub fn level_merge_bytes(&self, table_bytes: u64) -> u64 {
        disk_bytes_max(self.table_sizes().concat(), MERGED_TABLES_MAX * self.drain_table_bytes(table_bytes))
    }

    /// Returns the size of tables for [`Merge::Drain`]. A table has at least one value, so it can be far larger than `table_bytes`,
    /// and the library would refuse to merge a few such tables.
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

    /// `lsm-tree` only divides a level again if it merges new tables into it. So this adds a table for each part, with the
    /// delete of a key that never exists, because all keys are longer.
    pub fn prepare_division(&self, bytes: u64) -> Result<Merge, EngineError> {
        self.add_deletes((0..PARTS).map(|part| vec![part << 2 | 2]))?;
        Ok(Merge::Division { bytes })
    }

    /// Prepares a division that also separates a few small entries. A table can only end with a block, so the deletes of each part fill
    /// one. Their keys never exist, because all keys of that length contain a zero.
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

/// Returns the most space that any of `tables` take together, if their entries have at most `entry_bytes`.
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
