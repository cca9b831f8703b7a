//! The size and health of a running database.

use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;
use std::{fs, io};

use super::{Database, EngineError, KEYSPACES, Keyspace, removals};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DiskUsage {
    pub disk_bytes: u64,
    /// The size of all files on the disk. Space that the file system reserves is neither used nor free.
    pub used_bytes: Option<u64>,
    /// The free space that the store may use.
    pub free_bytes: u64,
    /// The free space below which the store rejects writes, including large ones that it has just rejected.
    pub needed_bytes: u64,
    /// The size of the tables and the journal.
    pub store_bytes: u64,
    /// The size of the tables plus the writes that have not been flushed yet.
    pub data_bytes: u64,
    /// The approximate data size at which the store starts rejecting writes.
    pub capacity_bytes: u64,
    /// The size of the values that were deleted since the last compaction.
    pub deleted_bytes: u64,
    /// The number of flushes whose tables are not merged yet.
    pub unmerged_flushes: u64,
    pub merges: u64,
    /// The number of the last compaction to start, counting from 1 since the store was opened.
    pub compaction_begun: u64,
    /// The number of the last compaction to finish.
    pub compaction_ended: u64,
    /// The number of the last compaction to finish without an error.
    pub compaction_succeeded: u64,
}

#[derive(Clone, Copy, Debug)]
pub struct TableFile {
    pub keyspace: Keyspace,
    pub number: u64,
    pub bytes: u64,
}

impl Database {
    /// Returns the disk usage. Queries the file system, but never waits for a flush or merge.
    pub fn usage(&self) -> DiskUsage {
        let shared = &self.shared;
        let compactions = shared.compactions();
        // This includes the tables that flushes and merges are still writing.
        let tables: u64 = shared
            .trees
            .iter()
            .map(|tree| size_of_files(&tree.table_folder()))
            .sum();
        let store_bytes = tables + size_of_files(self.path());
        let free_bytes = shared.disk_space.free_bytes();

        DiskUsage {
            disk_bytes: shared.disk_space.disk_bytes(),
            used_bytes: shared.disk_space.used_bytes(),
            free_bytes,
            // `free_min` is twice the threshold below which updates are rejected.
            needed_bytes: self.free_min() / 2 + shared.disk_space.rejected_bytes(),
            store_bytes,
            data_bytes: shared.store_bytes(),
            capacity_bytes: shared.capacity_bytes(store_bytes.saturating_add(free_bytes)),
            deleted_bytes: shared.removals.freed_bytes.load(Ordering::Relaxed),
            unmerged_flushes: shared.runs() as u64,
            merges: shared.tasks.merges.load(Ordering::Relaxed),
            compaction_begun: compactions.begun,
            compaction_ended: compactions.ended,
            compaction_succeeded: compactions.succeeded,
        }
    }

    pub fn store_bytes(&self) -> u64 {
        self.shared.store_bytes()
    }

    /// Requests a compaction and returns its number.
    pub fn request_compaction(&self) -> u64 {
        self.shared.request_compaction()
    }

    /// Flushes all writes to tables. Must not be called from the writer thread.
    pub fn empty_journal(&self) -> Result<(), EngineError> {
        self.shared.empty_journal()
    }

    pub fn tables(&self) -> Vec<TableFile> {
        let mut tables = Vec::new();
        for keyspace in KEYSPACES {
            for table in self.shared.trees[keyspace as usize].tables() {
                tables.push(TableFile {
                    keyspace,
                    number: table.number(),
                    bytes: fs::metadata(table.path()).map_or(0, |file| file.len()),
                });
            }
        }
        tables
    }

    pub fn unlisted_tables(&self) -> io::Result<Vec<PathBuf>> {
        let mut files = Vec::new();
        for tree in &self.shared.trees {
            files.extend(tree.unlisted_files()?);
        }
        Ok(files)
    }

    /// Verifies a table's checksum, unless a merge has replaced the table. `keep_going` is called with the
    /// number of bytes in each step, and can stop the check.
    pub fn check_table(
        &self,
        keyspace: Keyspace,
        number: u64,
        keep_going: impl FnMut(u64) -> bool,
    ) -> Result<(), EngineError> {
        let table = self.shared.trees[keyspace as usize]
            .tables()
            .into_iter()
            .find(|table| table.number() == number);
        match table {
            Some(table) => table.check(keep_going),
            None => Ok(()),
        }
    }

    /// Rewrites any damaged table lists and a damaged removal log, and passes their names to `report`.
    pub fn restore_small_files(&self, report: impl Fn(&str)) -> Result<(), EngineError> {
        for (keyspace, tree) in KEYSPACES.into_iter().zip(&self.shared.trees) {
            if tree.is_list_damaged() {
                report(&format!("engine/{}/current", keyspace.name()));
                tree.rewrite_list()?;
            }
        }

        let pruning = self.shared.pruning.lock();
        let is_intact = self.shared.removals.is_intact();
        drop(pruning);
        if !is_intact {
            report(&format!("engine/{}", removals::FILE));
            self.shared.repair_removals()?;
        }
        Ok(())
    }
}

/// Returns the total size of the files in `dir`, excluding subdirectories.
pub fn size_of_files(dir: &Path) -> u64 {
    let files = fs::read_dir(dir)
        .into_iter()
        .flatten()
        .filter_map(|entry| entry.ok()?.metadata().ok());
    files.filter(fs::Metadata::is_file).map(|file| file.len()).sum()
}
