//! Opening a tree, and adding tables to it.

use std::collections::BTreeSet;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::{fs, io};

use lsm_tree::config::{
    BloomConstructionPolicy, CompressionPolicy, FilterPolicy, FilterPolicyEntry, PinningPolicy,
    RestartIntervalPolicy,
};
use lsm_tree::{
    AbstractTree, AnyTree, Cache, CompressionType, Config, DescriptorTable, InternalValue,
    SequenceNumberCounter,
};

use super::pacing::{PacedMerges, Pacer};
use super::{EngineError, Entry, Slack, Table, list, table, to_internal};
use crate::file_system::sync_directory;
use crate::sync::lock;

/// The size of the block cache for all keyspaces.
const CACHE_BYTES: u64 = 32 << 20;
const FILES_MAX: usize = 256;
/// `lsm-tree` ignores files in its table directory whose names start with this.
const IGNORED_PREFIX: &str = "._";

/// The caches that the trees of all keyspaces share.
pub struct Caches {
    pub(super) cache: Arc<Cache>,
    pub(super) files: Arc<DescriptorTable>,
    pub slack: Slack,
}

impl Default for Caches {
    fn default() -> Self {
        Self {
            cache: Arc::new(Cache::with_capacity_bytes(CACHE_BYTES)),
            files: Arc::new(DescriptorTable::new(FILES_MAX)),
            slack: Slack::default(),
        }
    }
}

impl Caches {
    /// Opens a tree. Fails if any part of it is missing, so that it is not mistaken for an empty tree.
    pub fn open(&self, path: &Path) -> Result<Tree, EngineError> {
        let mut files = list::read(path)?.into_iter().map(|listed| table::path(path, listed.number));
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
        let merges = Arc::new(PacedMerges::default());
        let config = config(path)
            .use_cache(self.cache.clone())
            .use_descriptor_table(Some(self.files.clone()))
            .with_compaction_filter_factory(Some(merges.clone()));
        let opened = config.open().map_err(|error| match error {
            lsm_tree::Error::Io(error) if !EngineError::is_io_damage(&error) => error.into(),
            error => {
                EngineError::damaged(path, format!("a table is truncated, or its end is damaged ({error:?})"))
            }
        });
        let AnyTree::Standard(inner) = opened? else {
            return Err(EngineError::damaged(path, "it stores values in separate blob files"));
        };
        merges.0.get_or_init(|| Pacer::new(&inner, &self.slack));
        Ok(Tree { inner, slack: self.slack.clone(), leftovers: Mutex::default() })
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
        let hidden = names.find(|name| name.symlink_metadata().is_err()).unwrap_or_default();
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

/// Returns fjall's settings, since the tables may come from fjall, with two exceptions. Indexes and filters
/// are always partitioned into small blocks, because the cache rejects large ones and every lookup would
/// reread them. And every merge compresses, because rewriting compressed tables uncompressed could take
/// hundreds of times their space.
fn config(path: &Path) -> Config {
    let rate = BloomConstructionPolicy::FalsePositiveRate(0.0001);
    let per_key = BloomConstructionPolicy::BitsPerKey(10.0);
    Config::new(path, SequenceNumberCounter::default(), SequenceNumberCounter::default())
        .data_block_restart_interval_policy(RestartIntervalPolicy::new([10, 16]))
        .data_block_compression_policy(CompressionPolicy::new([CompressionType::None, CompressionType::Lz4]))
        .index_block_partitioning_policy(PinningPolicy::all(true))
        .filter_block_partitioning_policy(PinningPolicy::all(true))
        .filter_policy(FilterPolicy::new([FilterPolicyEntry::Bloom(rate), FilterPolicyEntry::Bloom(per_key)]))
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TableSpan {
    /// A table ends when it is full.
    Any,
    /// A table also ends when the first six bits of the key change. This lets a few deletes that are spread
    /// over all keys be merged with the older tables one part at a time. Otherwise they could only be merged
    /// with all older tables at once, which a full disk has no room for.
    Narrow,
}

impl TableSpan {
    fn part(self, key: &[u8]) -> u8 {
        match self {
            Self::Any => 0,
            Self::Narrow => key.first().map_or(0, |first| first >> 2),
        }
    }
}

/// The tables of one keyspace.
pub struct Tree {
    pub(super) inner: lsm_tree::Tree,
    slack: Slack,
    /// The numbers of files that failed flushes and merges may have left behind. A flush holds this lock
    /// while it creates tables that are not listed yet.
    pub(super) leftovers: Mutex<Vec<Range<u64>>>,
}

impl Tree {
    pub(super) fn path(&self) -> &Path {
        &self.inner.tree_config().path
    }

    pub fn table_folder(&self) -> PathBuf {
        self.path().join(table::FOLDER)
    }

    pub fn tables(&self) -> Vec<Table> {
        self.inner.current_version().iter_tables().cloned().map(Table).collect()
    }

    /// Returns the disk space used by the tables.
    pub fn bytes(&self) -> u64 {
        self.inner.current_version().iter_tables().map(table::disk_bytes).sum()
    }

    /// Returns the sequence number of the last batch in the tables.
    pub fn last_sequence(&self) -> Option<u64> {
        self.inner.get_highest_persisted_seqno()
    }

    pub fn next_table_number(&self) -> u64 {
        self.inner.next_table_id()
    }

    /// Durably writes `entries`, which must be sorted by key, to new tables.
    pub fn add(
        &self,
        span: TableSpan,
        entries: impl Iterator<Item = Result<Entry, EngineError>>,
    ) -> Result<(), EngineError> {
        let mut leftovers = lock(&self.leftovers);
        let first = self.next_table_number();
        self.write(span, entries).inspect_err(|_| leftovers.push(first..self.next_table_number()))
    }

    fn write(
        &self,
        span: TableSpan,
        entries: impl Iterator<Item = Result<Entry, EngineError>>,
    ) -> Result<(), EngineError> {
        let mut pacer = Pacer::new(&self.inner, &self.slack);
        let mut failure = None;
        let mut values = entries
            .map(|entry| {
                let entry = entry.map_err(|error| {
                    failure = Some(error);
                    lsm_tree::Error::Unrecoverable
                })?;
                let internal = to_internal(entry);
                pacer.before_entry(internal.key.user_key.len() + internal.value.len())?;
                Ok(internal)
            })
            .peekable();
        let part = |value: &lsm_tree::Result<InternalValue>| {
            value.as_ref().map_or(0, |value| span.part(&value.key.user_key))
        };
        let mut tables = Vec::new();
        let written = loop {
            let Some(next) = values.peek().map(part) else { break Ok(()) };
            let of_part = std::iter::from_fn(|| values.next_if(|value| part(value) == next));
            match self.inner.flush_to_tables(of_part) {
                Ok(written) => tables.extend(written.into_iter().flat_map(|(tables, _)| tables)),
                Err(error) => break Err(error),
            }
        };
        drop(values);
        if let Some(failure) = failure {
            return Err(failure);
        }
        written?;
        if tables.is_empty() { Ok(()) } else { self.register(&tables) }
    }

    /// Deletes the table files left behind by failed flushes and merges, since the disk may be full. Must not
    /// run during a merge, whose new tables are not listed yet either.
    pub fn remove_leftovers(&self) {
        let mut leftovers = lock(&self.leftovers);
        let version = self.inner.current_version();
        for numbers in leftovers.drain(..) {
            // The table list may have been written even though the write reported a failure, in which case
            // its tables are still needed.
            if !list::current(self.path()).is_ok_and(|(_, number)| number == version.id()) {
                continue;
            }
            let known: BTreeSet<u64> = version.iter_tables().map(|table| table.id()).collect();
            for number in numbers.filter(|number| !known.contains(number)) {
                // The file may never have been created.
                drop(fs::remove_file(table::path(self.path(), number)));
            }
        }
    }
}
