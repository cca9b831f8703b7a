//! Implements a database with a few keyspaces. It consists of a journal, recent writes in memory, and tables.
//!
//! A batch goes to the [journal](cartwheel_journal) and into memory, where readers see either all of it or nothing.
//! When the memory or the journal has grown too large, both are frozen as one *generation*. Its writes are flushed to
//! the tables of all keyspaces, and only then are its journal segments deleted. A generation is flushed as a whole and
//! in order. So the last batch in the tables of a keyspace tells which part of the journal the keyspace still needs.
//!
//! The directory of the database contains the files of the journal, one directory for each keyspace, and the log of
//! [removals].

mod background;
mod batch;
mod chain;
mod compaction;
mod error;
mod files;
pub mod format_1;
mod gaps;
mod inspection;
mod links;
mod lsm;
mod memory;
mod opening;
mod reading;
mod reclaim;
mod removals;
mod snapshot;
mod sweep;
mod token_filter;

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};

use cartwheel_journal::Journal;

use self::background::{BackgroundThreads, Tasks};
pub use self::batch::{Batch, BatchWriter, Change};
pub use self::chain::StoredValue;
pub use self::error::EngineError;
use self::files::Directory;
pub use self::gaps::{ALL_TOKENS, Gaps, Tokens, contains, token_of};
pub use self::inspection::DiskUsage;
use self::lsm::{Caches, Entry, Slack, TableSpan, Tree};
pub use self::lsm::{KeyRange, LOG_FILTER, Slice};
use self::memory::{ActiveSnapshots, Garbage, Generation};
pub use self::reading::Remains;
use self::removals::{Header, Removal, Removals};
use self::snapshot::View;
pub use self::snapshot::{Entries, Snapshot, Writes, end_of_prefix};
use self::sweep::Sweeps;
pub use self::sweep::{Filter, Layer, Sweep};
use self::token_filter::TokenFilter;
use crate::disk_space::{AllowedUpdates, DiskSpace};
use crate::file_system::{copy_file, sync_directory};
use crate::sync::lock;

/// For a batch that takes less space, the check before its updates is enough, which saves a system call.
const SMALL_BATCH_BYTES: u64 = 256 << 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum Keyspace {
    Records,
    Hints,
    Tombstones,
    Index,
    Meta,
}

/// The journal identifies the keyspaces by their indexes in this list.
pub const KEYSPACES: [Keyspace; 5] =
    [Keyspace::Records, Keyspace::Hints, Keyspace::Tombstones, Keyspace::Index, Keyspace::Meta];

impl Keyspace {
    /// Returns the name of the directory with the keyspace's tables.
    pub fn name(self) -> &'static str {
        ["records", "hints", "tombstones", "index", "meta"][self as usize]
    }

    pub fn table_name(self, table: u64) -> String {
        format!("{}/{table}", self.name())
    }
}

/// Dropping a database leaves the same state as a crash: everything that is not in the tables is in the journal.
pub struct Database {
    shared: Arc<DatabaseState>,
    /// The number of damaged files that were replaced when the database was opened.
    pub repairs: u64,
    /// Each commit adds its records. The owner adds the earlier ones.
    pub token_filter: TokenFilter,
    _upkeep: BackgroundThreads,
}

struct DatabaseState {
    path: PathBuf,
    trees: [Tree; KEYSPACES.len()],
    /// The journal, which is locked during each write. It must be locked before all other locks.
    journal: Mutex<Journal<Directory>>,
    /// The journal holds no batch up to this one.
    retired: AtomicU64,
    removals: Removals,
    /// A thread holds this lock while it writes the log of removals anew.
    pruning: Mutex<()>,
    view: RwLock<View>,
    snapshots: Arc<ActiveSnapshots>,
    garbage: Mutex<Option<Garbage>>,
    sweeps: Sweeps,
    disk_space: DiskSpace,
    /// A limit for the memory of a generation, so that tests with little data have tables.
    memory_max: AtomicU64,
    tasks: Tasks,
    slack: Slack,
}

/// Creates a database: first its tables, then its journal.
pub struct Builder {
    path: PathBuf,
    trees: [Tree; KEYSPACES.len()],
    slack: Slack,
}

impl Builder {
    /// Starts with an empty database in the directory `path`, which must be missing or empty.
    pub fn new(path: &Path) -> Result<Self, EngineError> {
        fs::create_dir_all(path)?;
        let files = Caches::default();
        let trees = try_each(|keyspace| files.create(&path.join(keyspace.name())))?;
        Ok(Self { path: path.to_owned(), trees, slack: files.slack })
    }

    /// Writes `entries`, which must be in the order of their keys, to tables of an empty keyspace. Neither the journal
    /// nor the memory holds them on the way.
    pub fn add(
        &mut self,
        keyspace: Keyspace,
        entries: impl Iterator<Item = Result<Entry<Slice>, EngineError>>,
    ) -> Result<(), EngineError> {
        let entries = entries.map(|entry| entry.map(|(key, sequence, value)| (key, sequence, Some(value))));
        self.trees[keyspace as usize].add(TableSpan::Any, entries)
    }

    /// Takes over the log of removals of the database `from`, whose batches have kept their numbers.
    pub fn copy_removals(&self, from: &Path) {
        // Without the log, the repair assumes the worst.
        drop(copy_file(&from.join(removals::FILE), &self.path.join(removals::FILE)));
    }

    /// Completes the database and returns it. It is durable, except for the name of its directory.
    pub fn finish(self) -> Result<Database, EngineError> {
        let flushed = self.trees.iter().filter_map(Tree::last_sequence).max().unwrap_or(0);
        let journal = Journal::create(Directory::new(&self.path), flushed + 1, salt()?)?;
        let removals = match Removals::open(&self.path) {
            Some(copied) => copied.secure(flushed, 0).map(|()| copied),
            None => Removals::create(&self.path, Header::new(flushed, 0), std::iter::empty()),
        };
        sync_directory(&self.path)?;
        Database::start(&self.path, self.trees, self.slack, journal, Generation::default(), removals?)
    }
}

impl Database {
    /// Lets the next start check the `tables` with these names, or all tables if there are none.
    pub fn mark_suspect(&self, tables: &[String]) {
        self.shared.mark_suspect(tables);
    }

    fn start(
        path: &Path,
        trees: [Tree; KEYSPACES.len()],
        slack: Slack,
        journal: Journal<Directory>,
        recent: Generation,
        removals: Removals,
    ) -> Result<Self, EngineError> {
        let tables = trees.each_ref().map(|tree| Arc::new(tree.snapshot()));
        let shared = Arc::new(DatabaseState {
            path: path.to_owned(),
            trees,
            journal: Mutex::new(journal),
            retired: AtomicU64::new(0),
            removals,
            pruning: Mutex::default(),
            view: RwLock::new(View { generations: vec![Arc::new(recent)], tables }),
            snapshots: Arc::default(),
            garbage: Mutex::default(),
            sweeps: Sweeps::default(),
            disk_space: DiskSpace::new(path.to_owned()),
            memory_max: AtomicU64::new(u64::MAX),
            tasks: Tasks::default(),
            slack,
        });
        let upkeep = BackgroundThreads::start(&shared)?;
        Ok(Self { shared, repairs: 0, token_filter: TokenFilter::default(), _upkeep: upkeep })
    }

    pub fn path(&self) -> &Path {
        &self.shared.path
    }

    pub fn disk_space(&self) -> &DiskSpace {
        &self.shared.disk_space
    }

    /// Returns the number of bytes that backups and recordings must leave free on the disk, or 0 without a reserve. It is
    /// twice the space below which the store refuses updates, so that it never has to do so because of them.
    pub fn free_min(&self) -> u64 {
        match self.shared.disk_space.reserve() {
            0 => 0,
            reserve => reserve.saturating_add(self.shared.pending_bytes()).saturating_mul(2),
        }
    }

    /// Limits the memory of a generation and the size of each table, so that tests with little data have tables.
    pub fn set_memory_max(&self, bytes: u64) {
        self.shared.memory_max.store(bytes, Ordering::Relaxed);
    }

    /// Returns the updates for which there is enough free space, after the reserve and the space that the tables will
    /// need. If there is too little, this starts to drop old values. The last batch must be synced.
    pub fn allowed_updates(&self) -> AllowedUpdates {
        let allowed = self.shared.disk_space.allowed_updates(self.shared.pending_bytes());
        if allowed < AllowedUpdates::Everything {
            self.shared.reclaim_space();
        }
        allowed
    }

    /// Applies `batch` as a whole. It is visible when this returns, and durable after [`sync`](Self::sync), which must
    /// be called before the next batch. After [`EngineError::NoRoom`], nothing has changed.
    pub fn commit(&self, mut batch: Batch) -> Result<(), EngineError> {
        if self.shared.is_memory_full() {
            // Either there was too little free space to freeze this generation, or there was no batch since it was read
            // from the journal.
            self.shared.freeze_if_full()?;
            if self.shared.is_memory_full() {
                return Err(EngineError::NoRoom);
            }
        }
        self.shared.wait_for_merges();
        let mut journal = lock(&self.shared.journal);
        let active = self.shared.active();
        let last_links = batch.link(|key, amendment| active.read().links_for(key, amendment))?;
        if !self.has_room_for(&batch) {
            drop(journal);
            self.shared.reclaim_space();
            return Err(EngineError::NoRoom);
        }
        let sequence = journal.write(|payload| batch.encode(payload))?;
        self.shared.removals.add(batch.removals(sequence).collect());
        let records = batch.changes().iter().filter(|change| change.keyspace == Keyspace::Records);
        records.for_each(|change| self.token_filter.add(&change.key));
        let noted = self.shared.sweeps.note(batch.changes());
        let mut maps = active.write();
        let before = maps.bytes;
        let last_snapshot = self.shared.snapshots.latest();
        for links in batch.take_links() {
            assert!(maps.amend(sequence, links, last_snapshot), "the base of an amendment has changed");
        }
        last_links.into_iter().for_each(|links| maps.note_links(sequence, links));
        maps.apply(sequence, batch.into_changes(), last_snapshot);
        let added = maps.bytes.saturating_sub(before);
        drop(maps);
        drop(noted);
        drop(journal);
        lock(&self.shared.garbage).iter_mut().for_each(|garbage| garbage.free(added));
        self.shared.slow_down(added as u64);
        Ok(())
    }

    /// Whether `batch` leaves as much of the reserve as it must. One value with its index entries can be larger than the reserve.
    fn has_room_for(&self, batch: &Batch) -> bool {
        let Some(needs) = batch.needs else { return true };
        let bytes = batch.disk_bytes();
        bytes < SMALL_BATCH_BYTES
            || self.disk_space().allowed_updates(self.shared.pending_bytes() + bytes) >= needs
    }

    /// Makes the last batch of the previous process durable, if that was not possible at the start because the disk was full.
    pub fn secure_last_batch(&self) -> Result<(), EngineError> {
        Ok(lock(&self.shared.journal).begin()?)
    }

    /// Returns false if the last batch may be lost in a power cut.
    pub fn is_durable(&self) -> bool {
        lock(&self.shared.journal).is_durable()
    }

    /// Makes everything durable. After an error, the state of the disk is unknown.
    pub fn sync(&self) -> Result<(), EngineError> {
        let mut journal = lock(&self.shared.journal);
        journal.sync()?;
        self.shared.removals.note_synced(journal.last_sequence());
        drop(journal);
        self.shared.freeze_if_full()
    }

    /// Unlike [`commit`](Self::commit), this also syncs.
    pub fn write(&self, batch: Batch) -> Result<(), EngineError> {
        if !batch.is_empty() {
            self.commit(batch)?;
        }
        self.sync()
    }

    #[cfg(test)]
    pub fn flush(&self) {
        self.shared.freeze().expect("there is enough space");
        self.shared.wait_for_flush();
    }

    /// Records that the caller has handled the losses, so that later starts do not report them again. The numbers of lost
    /// batches are used again, so no removal may name them any more.
    pub fn acknowledge_losses(&self) -> Result<(), EngineError> {
        let last = lock(&self.shared.journal).last_sequence();
        let _pruning = lock(&self.shared.pruning);
        self.shared.removals.rewrite(last, |old| old.map(Ok))?;
        Ok(lock(&self.shared.journal).acknowledge_losses()?)
    }

    /// Makes the removals of all synced batches durable in their log. Call this before the node agrees to reap a tombstone, and
    /// before it saves a `fence`.
    pub fn secure_removals(&self, fence: u64) -> Result<(), EngineError> {
        self.shared.removals.secure(0, fence)
    }

    /// Checks whether the log of removals names all keys that may have been reaped under `fence`.
    pub fn removals_cover(&self, fence: u64) -> bool {
        self.shared.removals.header().fence >= fence
    }

    /// Returns the keys of the records within `tokens` that had been removed, and that damage has uncovered.
    pub fn uncovered<'a>(
        &'a self,
        tokens: &'a [Tokens],
    ) -> impl Iterator<Item = Result<Slice, EngineError>> + 'a {
        let removals =
            self.shared.removals.entries().filter(|it| gaps::contains(tokens, gaps::token_of(&it.key)));
        let uncovered = removals.map(|Removal { sequence, key }| {
            let view = self.shared.view().clone();
            let recent = view.generations.iter().find_map(|it| it.read().latest(Keyspace::Records, &key));
            let latest = match recent {
                None => view.tables[Keyspace::Records as usize]
                    .latest(&key)?
                    .map(|(_, at, it)| (at, it.is_some())),
                Some((written, value)) => Some((written, value.is_some())),
            };
            Ok(latest.is_some_and(|(written, is_set)| written < sequence && is_set).then_some(key))
        });
        uncovered.filter_map(Result::transpose)
    }

    /// Notes that a batch has made records smaller by `bytes`.
    pub fn note_freed(&self, bytes: u64) {
        self.shared.removals.freed_bytes.fetch_add(bytes, Ordering::Relaxed);
    }

    pub fn get(&self, keyspace: Keyspace, key: &[u8]) -> Result<Option<Slice>, EngineError> {
        Ok(self.stored_value(keyspace, key)?.map(StoredValue::into_whole))
    }

    pub fn stored_value(&self, keyspace: Keyspace, key: &[u8]) -> Result<Option<StoredValue>, EngineError> {
        if keyspace == Keyspace::Records && self.token_filter.excludes(key) {
            return Ok(None);
        }
        let view = self.shared.view();
        if let Some(found) = view.recent(keyspace, key, u64::MAX) {
            return Ok(found);
        }
        // A read from the disk must not delay the threads that change the view.
        let tables = Arc::clone(&view.tables[keyspace as usize]);
        drop(view);
        Ok(tables.get(key)?.map(StoredValue::Whole))
    }

    pub fn snapshot(&self) -> Snapshot {
        Snapshot::of(&self.shared.view(), &self.shared.snapshots)
    }
}

impl DatabaseState {
    fn mark_suspect(&self, tables: &[String]) {
        if let Err(error) = fs::write(self.path.join(opening::SUSPECT), tables.join("\n")) {
            tracing::error!(%error, "the next start will not know that something is damaged");
        }
    }

    fn view(&self) -> RwLockReadGuard<'_, View> {
        self.view.read().unwrap_or_else(PoisonError::into_inner)
    }

    fn view_mut(&self) -> RwLockWriteGuard<'_, View> {
        self.view.write().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the generation that receives new writes. The caller must have locked the journal to write to it.
    fn active(&self) -> Arc<Generation> {
        Arc::clone(&self.view().generations[0])
    }
}

fn try_each<T>(mut of: impl FnMut(Keyspace) -> Result<T, EngineError>) -> Result<[T; 5], EngineError> {
    let [records, hints, tombstones, index, meta] = KEYSPACES;
    Ok([of(records)?, of(hints)?, of(tombstones)?, of(index)?, of(meta)?])
}

fn salt() -> Result<u32, EngineError> {
    getrandom::u32().map_err(|error| EngineError::Io(std::io::Error::other(error)))
}
