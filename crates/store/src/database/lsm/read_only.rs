//! Opens the tables of a tree without changing any file. `lsm-tree` cannot do that: when it opens a tree, it deletes the files
//! that the list does not name.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use lsm_tree::Table;
use lsm_tree::merge::Merger;

use super::damaged::{FoundGaps, Versions, read_table};
use super::list::{self, ListedTable};
use super::{Caches, EngineError, Entry, Slice, from_internal, table, to_internal};
use crate::database::ALL_TOKENS;
use crate::sync::lock;

/// All files of this tree have the right checksums.
pub struct CheckedTree(Vec<Table>);

impl CheckedTree {
    pub fn open(path: &Path) -> Result<Self, EngineError> {
        let Caches { cache, files, .. } = Caches::default();
        let mut tables = Vec::new();
        for ListedTable { number, checksum, sequence_offset: offset } in list::read(path)? {
            let file = table::path(path, number);
            table::check_file(&file, checksum, |_| true)?;
            let files = Some(files.clone());
            tables.push(Table::recover(file, checksum, offset, 0, cache.clone(), files, false, false)?);
        }
        Ok(Self(tables))
    }

    pub fn last_sequence(&self) -> Option<u64> {
        self.0.iter().map(Table::get_highest_seqno).max()
    }

    /// Returns the last value of each key in the tables and in `recent`, which must be in the order of its keys.
    pub fn values(
        &self,
        recent: Vec<Entry>,
    ) -> impl Iterator<Item = Result<Entry<Slice>, EngineError>> + use<> {
        last_values(self.0.iter().map(|table| -> Versions { Box::new(table.iter()) }).collect(), recent)
    }
}

/// This tree may be damaged in any way.
pub struct DamagedTree {
    /// Without a list of tables, these are all files, even obsolete ones.
    tables: Vec<PathBuf>,
    gaps: FoundGaps,
}

impl DamagedTree {
    pub fn open(path: &Path) -> Self {
        let (numbers, gaps): (Vec<u64>, _) = match list::read(path) {
            Ok(listed) => (listed.iter().map(|table| table.number).collect(), Vec::new()),
            Err(_) => {
                let files = fs::read_dir(path.join(table::FOLDER)).into_iter().flatten().flatten();
                (files.filter_map(|file| table::number(&file)).collect(), vec![ALL_TOKENS])
            }
        };
        let tables = numbers.into_iter().map(|number| table::path(path, number)).collect();
        Self { tables, gaps: Arc::new(Mutex::new(gaps)) }
    }

    /// Returns the number of places that could not be read so far.
    pub fn gaps(&self) -> u64 {
        lock(&self.gaps).len() as u64
    }

    /// Unlike [`CheckedTree::values`], this goes on behind damage.
    pub fn values(
        &self,
        recent: Vec<Entry>,
    ) -> impl Iterator<Item = Result<Entry<Slice>, EngineError>> + use<> {
        last_values(self.tables.iter().map(|file| read_table(file, &self.gaps)).collect(), recent)
    }
}

fn last_values(
    mut tables: Vec<Versions>,
    recent: Vec<Entry>,
) -> impl Iterator<Item = Result<Entry<Slice>, EngineError>> {
    tables.push(Box::new(recent.into_iter().map(to_internal).map(Ok)));
    let mut last = None;
    Merger::new(tables).filter_map(move |version| match version.map(from_internal) {
        Ok((key, ..)) if last.as_ref() == Some(&key) => None,
        Ok((key, sequence, value)) => {
            last = Some(key.clone());
            Some(Ok((key, sequence, value?)))
        }
        Err(error) => Some(Err(error.into())),
    })
}
