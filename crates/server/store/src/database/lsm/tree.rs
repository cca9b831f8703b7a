//! Opening a tree, and adding tables to it.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fs, io};

use lsm_tree::{AbstractTree, AnyTree, Cache, Config, DescriptorTable, SequenceNumberCounter, TreeId};
use parking_lot::Mutex;

use super::list::{self, ListFiles};
use super::runs::{Run, Runs};
use super::writer::{NewTables, Purpose};
use super::{EngineError, Entry, Slack, Table, table};
use crate::system::file_system::sync_directory;

/// The size of the block cache for all keyspaces.
const CACHE_BYTES: u64 = 32 << 20;
const FILES_MAX: usize = 256;
/// A loaded table holds at most `1/n` of the data, so that two fit in the space for a step of a merge.
const LOADED_TABLE_SHARE: u64 = 50;
/// `lsm-tree` ignores files in its table directory whose names start with this.
const IGNORED_PREFIX: &str = "._";

/// The caches that the trees of all keyspaces share.
#[derive(Clone)]
pub struct Caches {
    pub(super) cache: Arc<Cache>,
    pub(super) files: Arc<DescriptorTable>,
    pub slack: Slack,
}

impl Default for Caches {
    fn default() -> Self {
        // `FILES_MAX` alone reaches the default limit of macOS.
        crate::system::open_files::raise_open_file_limit();

        Self {
            cache: Arc::new(Cache::with_capacity_bytes(CACHE_BYTES)),
            files: Arc::new(DescriptorTable::new(FILES_MAX)),
            slack: Slack::default(),
        }
    }
}

impl Caches {
    /// Returns caches for tables that are read once, in order.
    pub fn for_scans() -> Self {
        Self {
            cache: Arc::new(Cache::with_capacity_bytes(0)),
            files: Arc::new(DescriptorTable::new(16)),
            slack: Slack::default(),
        }
    }

    /// Opens a tree. Fails if any part of it is missing, so that it is not mistaken for an empty tree.
    pub fn open(&self, path: &Path) -> Result<Tree, EngineError> {
        let mut files = list::read(path)?
            .into_iter()
            .map(|listed| table::path(path, listed.number));
        if let Some(file) = files.find(|file| file.try_exists().is_ok_and(|exists| !exists)) {
            return Err(EngineError::damaged(&file, "it is missing"));
        }

        // The previous process may have been killed before making this list durable, and the journal segments
        // and tables that it supersedes are about to be deleted.
        sync_directory(path)
            .map_err(|error| EngineError::Journal(format!("cannot sync {}: {error}", path.display())))?;
        hide_stray_files(&path.join(table::FOLDER))?;
        self.create(path)
    }

    /// Creates an empty tree, or opens an existing one without checking it.
    pub fn create(&self, path: &Path) -> Result<Tree, EngineError> {
        let config = Config::new(
            path,
            SequenceNumberCounter::default(),
            SequenceNumberCounter::default(),
        )
        .use_cache(self.cache.clone())
        .use_descriptor_table(Some(self.files.clone()));
        let opened = config.open().map_err(|error| match error {
            lsm_tree::Error::Io(error) if !EngineError::is_io_damage(&error) => error.into(),
            error => EngineError::damaged(
                path,
                format!("a table is truncated, or its end is damaged ({error:?})"),
            ),
        });
        let AnyTree::Standard(inner) = opened? else {
            return Err(EngineError::damaged(
                path,
                "it stores values in separate blob files",
            ));
        };

        let version = inner.current_version();
        let levels = version
            .iter_levels()
            .map(|level| level.iter().map(|run| Run::new(run.to_vec())).collect());
        Ok(Tree {
            id: inner.id,
            path: inner.config.path.clone(),
            caches: self.clone(),
            table_numbers: inner.table_id_counter.clone(),
            runs: Mutex::new(Runs::from_listed(levels.collect())),
            list_files: Mutex::new(ListFiles::new(version.id())),
        })
    }
}

/// Renames files that other programs have left among the tables. `lsm-tree` would fail to open them, or
/// panic.
fn hide_stray_files(folder: &Path) -> Result<(), EngineError> {
    for entry in fs::read_dir(folder).into_iter().flatten() {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().into_owned();
        if table::number(&entry).is_some() || name.starts_with(IGNORED_PREFIX) || name == ".DS_Store" {
            continue;
        }

        let mut names = (1_u32..).map(|number| folder.join(format!("{IGNORED_PREFIX}stray-{number}")));
        let hidden = names
            .find(|name| name.symlink_metadata().is_err())
            .unwrap_or_default();
        let path = entry.path();
        fs::rename(&path, &hidden).map_err(|error| {
            io::Error::other(format!(
                "{} is not a table, and cannot be renamed ({error}); remove it",
                path.display()
            ))
        })?;
        tracing::warn!(path = %path.display(), now = %hidden.display(), "renamed a stray file among the tables; it can be deleted");
    }
    Ok(())
}

/// The tables of one keyspace.
pub struct Tree {
    /// Distinguishes this tree's tables in the caches.
    pub(super) id: TreeId,
    pub(super) path: PathBuf,
    pub(super) caches: Caches,
    pub(super) table_numbers: SequenceNumberCounter,
    /// What the last durable list says. Never locked during I/O.
    pub(super) runs: Mutex<Runs>,
    /// Locked while the list changes.
    pub(super) list_files: Mutex<ListFiles>,
}

impl Tree {
    pub fn table_folder(&self) -> PathBuf {
        self.path.join(table::FOLDER)
    }

    /// Returns the current runs. Their files stay on the disk as long as the result exists.
    pub fn runs(&self) -> Runs {
        self.runs.lock().clone()
    }

    pub fn tables(&self) -> Vec<Table> {
        self.runs().tables().cloned().map(Table).collect()
    }

    /// Returns the table files that are not in the list: those that a merge has replaced but a reader still
    /// holds, and those that are being written.
    pub fn unlisted_files(&self) -> io::Result<Vec<PathBuf>> {
        let entries = fs::read_dir(self.table_folder())?.collect::<io::Result<Vec<_>>>()?;
        let listed = BTreeSet::from_iter(self.tables().iter().map(Table::number));
        let unlisted = entries
            .iter()
            .filter(|entry| table::number(entry).is_some_and(|number| !listed.contains(&number)));
        Ok(unlisted.map(fs::DirEntry::path).collect())
    }

    /// Returns the disk space used by the tables.
    pub fn bytes(&self) -> u64 {
        self.runs().bytes()
    }

    /// Returns the disk space used by the tables above the bottom level.
    pub fn upper_bytes(&self) -> u64 {
        self.runs().all()[1..].iter().map(Run::bytes).sum()
    }

    /// Returns the sequence number of the last batch in the tables.
    pub fn last_sequence(&self) -> Option<u64> {
        self.runs().tables().map(lsm_tree::Table::get_highest_seqno).max()
    }

    pub fn next_table_number(&self) -> u64 {
        self.table_numbers.get()
    }

    /// Durably adds `entries`, which must be sorted by key, as a new flush.
    pub fn add(
        &self,
        table_bytes: u64,
        entries: impl Iterator<Item = Result<Entry, EngineError>>,
    ) -> Result<(), EngineError> {
        let mut new = NewTables::new(self, Purpose::Flush, table_bytes)?;
        let tables = new.write(entries)?;
        if tables.is_empty() {
            return Ok(());
        }
        new.install(|runs| runs.add_flush(&tables))
    }

    /// Like [`add`](Self::add), but appends to the bottom level, so that no merge is needed.
    ///
    /// Tables grow with the data, within `table_bytes`. A backup can be restored to any disk that holds its
    /// data, and that disk needs the space to merge them.
    pub fn load(
        &self,
        table_bytes: RangeInclusive<u64>,
        entries: impl Iterator<Item = Result<Entry, EngineError>>,
    ) -> Result<(), EngineError> {
        assert_eq!(self.upper_bytes(), 0, "a tree with flushes cannot be loaded");

        let mut new = NewTables::new(self, Purpose::Merge, *table_bytes.start())?;
        let mut entries = entries.peekable();
        let mut tables = Vec::new();
        let mut bytes = self.bytes();
        while entries.peek().is_some() {
            new.table_bytes = (bytes / LOADED_TABLE_SHARE).clamp(*table_bytes.start(), *table_bytes.end());
            let table = new.write_table(&mut entries)?;
            bytes += table::disk_bytes(&table);
            tables.push(table);
        }

        if tables.is_empty() {
            return Ok(());
        }
        new.install(|runs| runs.replace(0, &[], &tables))
    }
}
