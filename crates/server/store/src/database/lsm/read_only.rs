//! Read-only access to the tables of a tree. `lsm-tree` does not offer this: opening a tree deletes any files
//! that are not in its list.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use lsm_tree::Table;
use parking_lot::Mutex;

use super::damaged::{FoundGaps, Versions, read_table};
use super::merge::latest_entries;
use super::{Caches, EngineError, Entry, Slice, list, table, to_internal};
use crate::database::ALL_TOKENS;

/// A tree whose files all have valid checksums.
pub struct CheckedTree(Vec<Table>);

impl CheckedTree {
    pub fn open(path: &Path) -> Result<Self, EngineError> {
        let Caches { cache, files, .. } = Caches::for_scans();
        let mut tables = Vec::new();
        for listed in list::read(path)? {
            let file = table::path(path, listed.number);
            table::check_file(&file, listed.checksum, |_| true)?;
            let files = Some(files.clone());
            tables.push(Table::recover(
                file,
                listed.checksum,
                listed.sequence_offset,
                0,
                cache.clone(),
                files,
                false,
                false,
            )?);
        }
        Ok(Self(tables))
    }

    pub fn last_sequence(&self) -> Option<u64> {
        self.0.iter().map(Table::get_highest_seqno).max()
    }

    /// Returns the latest value of each key across the tables and `recent`, which must be sorted by key.
    pub fn values(
        &self,
        recent: Vec<Entry>,
    ) -> impl Iterator<Item = Result<Entry<Slice>, EngineError>> + use<> {
        // The tables of a run are read one after another, so that memory does not grow with their number.
        let runs = self
            .0
            .chunk_by(|left, right| table::last_key(left) < table::first_key(right));
        let read = |run: Vec<Table>| -> Versions { Box::new(run.into_iter().flat_map(|table| table.iter())) };
        last_values(runs.map(Vec::from).map(read).collect(), recent)
    }
}

/// A tree that may be damaged in any way.
pub struct DamagedTree {
    /// If the table list is unreadable, this has every table file, including obsolete ones.
    tables: Vec<PathBuf>,
    gaps: FoundGaps,
}

impl DamagedTree {
    pub fn open(path: &Path) -> Self {
        let (numbers, gaps): (Vec<u64>, _) = match list::read(path) {
            Ok(listed) => (listed.iter().map(|table| table.number).collect(), Vec::new()),
            Err(_) => {
                let files = fs::read_dir(path.join(table::FOLDER))
                    .into_iter()
                    .flatten()
                    .flatten();
                (
                    files.filter_map(|file| table::number(&file)).collect(),
                    vec![ALL_TOKENS],
                )
            }
        };

        let tables = numbers
            .into_iter()
            .map(|number| table::path(path, number))
            .collect();
        Self {
            tables,
            gaps: Arc::new(Mutex::new(gaps)),
        }
    }

    /// Returns the number of unreadable ranges found so far.
    pub fn gaps(&self) -> u64 {
        self.gaps.lock().len() as u64
    }

    /// Like [`CheckedTree::values`], but skips past damage.
    pub fn values(
        &self,
        recent: Vec<Entry>,
    ) -> impl Iterator<Item = Result<Entry<Slice>, EngineError>> + use<> {
        let tables = self.tables.iter().map(|file| read_table(file, &self.gaps));
        last_values(tables.collect(), recent)
    }
}

fn last_values(
    mut tables: Vec<Versions>,
    recent: Vec<Entry>,
) -> impl Iterator<Item = Result<Entry<Slice>, EngineError>> {
    tables.push(Box::new(recent.into_iter().map(to_internal).map(Ok)));
    latest_entries(tables).filter_map(|entry| {
        entry
            .map(|entry| Some(Entry::new(entry.key, entry.sequence, entry.value?)))
            .transpose()
    })
}
