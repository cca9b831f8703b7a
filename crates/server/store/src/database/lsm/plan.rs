//! Chooses merges, and divides them into steps that fit in the free space.
//!
//! Merges are leveled, as in LevelDB: flushes go into the top level, and a level that exceeds its size passes
//! tables on to the next, down to level 0 at the bottom. As in RocksDB, the sizes derive from that
//! level, so that the others, which may all hide old values, are a fixed share of it.
//!
//! A step merges only the keys below some *cut*, and writes the rest of each source table back to its run. So
//! the smallest step reads two tables, even if one of them holds deletes that span the whole store.
//!
//! Say that a source table spans `a..z`, and the target has tables for `a..h`, `i..p` and `q..z`. With room
//! for two tables, the first step cuts at `i`: it merges `a..h`, and leaves `i..z` in the source.

use std::ops::Range;

use lsm_tree::Table;

use super::Slice;
use super::runs::{LEVELS, Runs, are_disjoint};
use super::table::{disk_bytes, first_key, last_key};

const LEVEL_RATIO: u64 = 8;

/// A new top level starts once each merge of flushes would rewrite this many times their size.
const TOP_RATIO: u64 = 2;

/// The cap on the urgency of a level below the top one. An earlier release can leave such a level far too
/// large. Without a cap, it would take priority until it had shrunk, and hold up flushes and thus writes.
const LOWER_PERCENT_MAX: u64 = 120;
/// A step reads at most this many tables of the usual size.
pub const STEP_TABLES_MAX: u64 = 50;

/// What remains to be done of a merge.
#[derive(Clone, Debug)]
pub struct Merge {
    /// The target run, followed by the sources. Without sources, the target's tables are only rewritten.
    pub(super) runs: Range<usize>,
    /// Selects the tables that overlap the keys from here through `last`. Several sources must be selected
    /// in full, or an entry could move below an older one.
    pub(super) first: Slice,
    last: Option<Slice>,
}

pub struct Step {
    /// The tables to read from each run of the merge.
    pub inputs: Vec<Vec<Table>>,
    /// The first key that stays in the sources, or `None` in the last step.
    pub cut: Option<Slice>,
    /// Whether the tables can join the target as they are.
    pub is_move: bool,
}

impl Step {
    /// Estimates the memory for one block of each run.
    pub fn memory_bytes(&self) -> u64 {
        let block_bytes = |table: &Table| table.metadata.file_size / table.metadata.data_block_count.max(1);
        self.inputs
            .iter()
            .filter_map(|run| run.iter().map(block_bytes).max())
            .sum()
    }

    /// Returns about the most that the step writes.
    pub fn bytes(&self) -> u64 {
        if self.is_move {
            0
        } else {
            self.inputs.iter().flatten().map(disk_bytes).sum()
        }
    }
}

impl Merge {
    fn of_runs(runs: Range<usize>) -> Self {
        Self {
            runs,
            first: Slice::default(),
            last: None,
        }
    }

    fn of_table(runs: Range<usize>, table: &Table) -> Self {
        Self {
            runs,
            first: first_key(table).clone(),
            last: Some(last_key(table).clone()),
        }
    }

    /// Returns the merges that, in this order, move all levels into the bottom one.
    pub fn of_all_levels() -> impl Iterator<Item = Self> {
        (1..LEVELS).rev().map(|level| Self::of_runs(level - 1..level + 1))
    }

    /// Leaves out the newest flush, which makes the steps smaller. Returns `false` if no other would be left.
    pub(super) fn omit_flush(&mut self) -> bool {
        let has_several = self.runs.end > LEVELS + 1;
        if has_several {
            self.runs.end -= 1;
        }
        has_several
    }

    /// Returns the next step, or `None` if the merge is complete. The step reads at most `bytes_max`, or else
    /// one table of each run.
    pub(super) fn next_step(&self, runs: &Runs, bytes_max: u64) -> Option<Step> {
        let runs = &runs.all()[self.runs.clone()];
        let mut selected = Vec::from_iter(
            runs.iter()
                .map(|run| run.overlapping(&self.first, self.last.as_deref())),
        );
        if runs.len() > 1 {
            let sources = selected[1..].concat();
            let first = sources.iter().map(first_key).min()?;
            let last = sources.iter().map(last_key).max()?;
            selected[0] = runs[0].overlapping(first, Some(last));
        }

        let mut tables = selected.concat();
        tables.sort_by(|left, right| first_key(left).cmp(first_key(right)));
        let drops_removals = self.runs.start == 0 && tables.iter().any(|table| table.tombstone_count() > 0);
        let is_move = selected[0].is_empty() && are_disjoint(&tables) && !drops_removals;

        // The cut must lie beyond the end of at least one table, or a step could advance by only one key.
        let first_end = tables.iter().map(last_key).min()?;
        let cut = if is_move {
            None
        } else {
            find_cut(&tables, first_end, bytes_max)
        };

        let is_read = |table: &&Table| cut.as_ref().is_none_or(|cut| first_key(table) < cut);
        let inputs = selected
            .iter()
            .map(|run| run.iter().filter(is_read).cloned().collect())
            .collect();
        Some(Step { inputs, cut, is_move })
    }
}

/// Returns the key at which a step over the sorted `tables` ends: the start of the first table that no longer
/// fits in `bytes_max`, among those that start after `after`.
fn find_cut(tables: &[Table], after: &Slice, bytes_max: u64) -> Option<Slice> {
    let mut bytes = 0;
    for table in tables {
        bytes += disk_bytes(table);
        if bytes > bytes_max && first_key(table) > after {
            return Some(first_key(table).clone());
        }
    }
    None
}

impl Runs {
    /// Returns the most urgent merge, if `flushes_max` flushes have accumulated or a level is too large. Any
    /// level may hold `top_bytes`.
    pub fn due_merge(&self, flushes_max: u8, top_bytes: u64) -> Option<Merge> {
        let top = self.top_level(top_bytes);
        let percent = |level| self.urgency_percent(level, top, top_bytes);
        let flushes_percent = self.flushes() as u64 * 100 / u64::from(flushes_max);

        match (1..=top).max_by_key(|level| percent(*level)) {
            Some(level) if percent(level) > flushes_percent.max(100) => self.cheapest_merge_from(level),
            _ if flushes_percent >= 100 => Some(Merge::of_runs(top..self.all().len())),
            _ => None,
        }
    }

    /// Returns the size of `level` as a percentage of what it may hold, capped for the levels below `top`.
    fn urgency_percent(&self, level: usize, top: usize, top_bytes: u64) -> u64 {
        let percent = self.all()[level].bytes() * 100 / self.share_of(level).max(top_bytes);
        if level < top {
            percent.min(LOWER_PERCENT_MAX)
        } else {
            percent
        }
    }

    /// Returns a merge into the top level of the flushes that have batches up to `sequence`, if any.
    pub fn merge_of_flushes(&self, sequence: u64, top_bytes: u64) -> Option<Merge> {
        let is_old = |table: &Table| table.get_highest_seqno() <= sequence;
        let newest = self.all()[LEVELS..]
            .iter()
            .rposition(|flush| flush.tables().iter().any(is_old))?;
        Some(Merge::of_runs(self.top_level(top_bytes)..LEVELS + newest + 1))
    }

    /// Returns a merge that rewrites one table of the bottom level whose number is below `number`, and which
    /// has at least `bytes_min`.
    pub fn rewrite_before(&self, number: u64, bytes_min: u64) -> Option<Merge> {
        let table = self.all()[0]
            .tables()
            .iter()
            .find(|table| table.id() < number && disk_bytes(table) >= bytes_min)?;
        Some(Merge::of_table(0..1, table))
    }

    /// Returns the free space that lets all merges run with steps of the usual size.
    pub fn merge_bytes(&self, table_bytes: u64) -> u64 {
        // A table holds at least one value, so it can be far larger than `table_bytes`.
        let largest = self.tables().map(disk_bytes).max().unwrap_or(0);
        (STEP_TABLES_MAX * table_bytes).max(2 * largest).min(self.bytes())
    }

    /// Returns the level that flushes are merged into.
    fn top_level(&self, top_bytes: u64) -> usize {
        let levels = &self.all()[..LEVELS];
        let highest_used = levels.iter().rposition(|level| !level.is_empty()).unwrap_or(0);
        (highest_used..LEVELS)
            .find(|top| self.share_of(*top) / TOP_RATIO <= top_bytes)
            .unwrap_or(LEVELS - 1)
    }

    /// Returns the size of `level` that is in proportion to the bottom level.
    fn share_of(&self, level: usize) -> u64 {
        self.all()[0].bytes() / LEVEL_RATIO.pow(level as u32)
    }

    /// Picks the table that overlaps the least of the next level, relative to its size.
    fn cheapest_merge_from(&self, level: usize) -> Option<Merge> {
        let cost = |table: &&Table| {
            let below = self.all()[level - 1].overlapping(first_key(table), Some(last_key(table)));
            below.iter().map(disk_bytes).sum::<u64>() * 100 / disk_bytes(table)
        };
        let table = self.all()[level].tables().iter().min_by_key(cost)?;
        Some(Merge::of_table(level - 1..level + 1, table))
    }
}
