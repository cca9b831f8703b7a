//! The arrangement of a tree's tables.

use std::ops::Range;
use std::sync::Arc;

use lsm_tree::Table;

use super::table::{disk_bytes, first_key, last_key};

/// The number of levels that merges write to. The table list's format has one more, for unmerged flushes.
pub const LEVELS: usize = 6;

/// Tables whose key ranges do not overlap, sorted by key.
#[derive(Clone, Default)]
pub struct Run(Arc<[Table]>);

impl Run {
    /// # Panics
    ///
    /// Panics if two tables overlap, because reads would miss entries.
    pub fn new(mut tables: Vec<Table>) -> Self {
        tables.sort_by(|left, right| first_key(left).cmp(first_key(right)));
        assert!(are_disjoint(&tables), "the tables of a run overlap");
        Self(tables.into())
    }

    pub fn tables(&self) -> &[Table] {
        &self.0
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn bytes(&self) -> u64 {
        self.0.iter().map(disk_bytes).sum()
    }

    /// Returns the only table that may have `key`.
    pub fn table_of(&self, key: &[u8]) -> Option<&Table> {
        let index = self.0.partition_point(|table| **last_key(table) < *key);
        self.0.get(index).filter(|table| **first_key(table) <= *key)
    }

    /// Returns the indexes of the tables that may have keys from `first` through `last`, or to the end.
    pub fn indexes(&self, first: &[u8], last: Option<&[u8]>) -> Range<usize> {
        let start = self.0.partition_point(|table| **last_key(table) < *first);
        let end = self
            .0
            .partition_point(|table| last.is_none_or(|last| **first_key(table) <= *last));
        start..end.max(start)
    }

    pub fn overlapping(&self, first: &[u8], last: Option<&[u8]>) -> &[Table] {
        &self.0[self.indexes(first, last)]
    }
}

/// Returns whether each table ends before the next begins.
pub fn are_disjoint<'a>(tables: impl IntoIterator<Item = &'a Table>) -> bool {
    tables
        .into_iter()
        .is_sorted_by(|left, right| last_key(left) < first_key(right))
}

/// The runs of a tree, oldest first: a key's entry hides its entries in all earlier runs. The first
/// [`LEVELS`] runs are the levels, and may be empty. Each further run holds one unmerged flush.
#[derive(Clone)]
pub struct Runs(Vec<Run>);

impl Runs {
    /// Converts the levels of a table list, in which both levels and runs come newest first.
    pub fn from_listed(levels: Vec<Vec<Run>>) -> Self {
        let mut runs = Vec::new();
        for (index, level) in levels.into_iter().rev().enumerate() {
            // The list may have several runs in one level, but here a level is a single run. The extra runs
            // take the next positions and push all newer runs up, which keeps them in order of age.
            runs.extend(level.into_iter().rev());
            runs.resize(runs.len().max(index + 1), Run::default());
        }
        runs.resize(runs.len().max(LEVELS), Run::default());

        let mut runs = Self(runs);
        runs.remove_merged_flushes();
        runs
    }

    /// Returns the levels of a table list.
    pub fn to_listed(&self) -> Vec<Vec<&Run>> {
        let (levels, flushes) = self.0.split_at(LEVELS);
        let groups = levels.chunks(1).chain([flushes]).rev();
        groups
            .map(|runs| runs.iter().rev().filter(|run| !run.is_empty()).collect())
            .collect()
    }

    pub fn all(&self) -> &[Run] {
        &self.0
    }

    /// Returns all tables, newest run first.
    pub fn tables(&self) -> impl Iterator<Item = &Table> {
        self.0.iter().rev().flat_map(Run::tables)
    }

    /// Returns the tables that may have `key`, newest first.
    pub fn tables_of(&self, key: &[u8]) -> impl Iterator<Item = &Table> {
        self.0.iter().rev().filter_map(|run| run.table_of(key))
    }

    pub fn bytes(&self) -> u64 {
        self.0.iter().map(Run::bytes).sum()
    }

    pub fn flushes(&self) -> usize {
        self.0.len() - LEVELS
    }

    pub fn add_flush(&mut self, tables: &[Table]) {
        self.0.push(Run::new(tables.to_vec()));
    }

    /// Replaces the tables `old` of a run, which must be adjacent and in order.
    pub fn replace(&mut self, run: usize, old: &[Table], new: &[Table]) {
        let mut tables = self.0[run].tables().to_vec();
        let start = old
            .first()
            .map_or(0, |first| self.0[run].indexes(first_key(first), None).start);
        let replaced = tables.splice(start..start + old.len(), new.iter().cloned());
        assert!(
            replaced.map(|table| table.id()).eq(old.iter().map(Table::id)),
            "two merges ran at once"
        );
        self.0[run] = Run::new(tables);
    }

    /// Removes the flushes that have no table left, and returns their number.
    pub fn remove_merged_flushes(&mut self) -> usize {
        self.0.extract_if(LEVELS.., |run| run.is_empty()).count()
    }
}
