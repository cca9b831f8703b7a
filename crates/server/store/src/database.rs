//! An LSM database with a few keyspaces, made up of a journal, recent writes in memory, and tables.
//!
//! A batch is written to the [journal](cartwheel_journal) and to memory, where readers see all of it or none.
//! When either grows too large, both are frozen as one *generation*. Its writes are flushed to the tables of
//! all keyspaces, and only then are its journal segments deleted. Generations are flushed completely and in
//! order, so the last batch in a keyspace's tables determines which part of the journal that keyspace still
//! needs.
//!
//! The database directory contains the journal's files, one directory per keyspace, and the log of
//! [removals].

mod background;
mod batch;
mod chain;
mod compaction;
pub mod disk_space;
mod files;
pub mod format_1;
mod gaps;
mod inspection;
mod links;
mod lsm;
mod memory;
mod opening;
mod pruning;
mod reading;
pub mod record;
mod removals;
mod snapshot;
mod sweep;
mod token_filter;

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use cartwheel_journal::Journal;
use parking_lot::{Mutex, RwLock, RwLockReadGuard, RwLockWriteGuard};

use self::background::{BackgroundThreads, TABLE_BYTES, Tasks};
pub use self::batch::{Batch, BatchWriter, Change};
pub use self::chain::StoredValue;
use self::files::Directory;
pub use self::gaps::{ALL_TOKENS, Gaps, Tokens, contains, token_of};
pub use self::inspection::{DiskUsage, TableFile};
use self::lsm::{Caches, Slack, Tree};
pub use self::lsm::{Entry, KeyRange, LOG_FILTER, Slice};
use self::memory::{ActiveSnapshots, Garbage, Generation};
pub use self::reading::Remains;
use self::removals::{Header, Removal, Removals};
pub use self::removals::{with_checksum, without_checksum};
use self::snapshot::View;
pub use self::snapshot::{Entries, Snapshot, Writes, end_of_prefix};
use self::sweep::Sweeps;
pub use self::sweep::{Filter, Layer, Sweep};
pub use self::token_filter::LARGE_BYTES as LARGE_RECORD_BYTES;
use self::token_filter::TokenFilter;
use crate::database::disk_space::{AllowedUpdates, DiskSpace};
use crate::error::EngineError;
use crate::system::file_system::{copy_file, sync_directory};

/// The sequence number of a database's first batch. A backup gives it to all entries that it copies.
pub const FIRST_SEQUENCE: u64 = 1;

/// Batches smaller than this rely on the space check made before their updates, which saves a system call.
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

/// All keyspaces. The journal identifies a keyspace by its index in this list.
pub const KEYSPACES: [Keyspace; 5] = [
    Keyspace::Records,
    Keyspace::Hints,
    Keyspace::Tombstones,
    Keyspace::Index,
    Keyspace::Meta,
];

impl Keyspace {
    /// Returns the name of the directory with the keyspace's tables.
    pub fn name(self) -> &'static str {
        ["records", "hints", "tombstones", "index", "meta"][self as usize]
    }

    pub fn table_name(self, table: u64) -> String {
        format!("{}/{table}", self.name())
    }
}

/// Dropping a database leaves the same state as a crash: everything that is not in the tables is in the
/// journal.
pub struct Database {
    shared: Arc<DatabaseState>,
    /// The number of damaged files that were replaced when the database was opened.
    pub repairs: u64,
    /// Each commit adds its records to the filter. The database's owner adds the existing ones.
    pub token_filter: TokenFilter,
    _upkeep: BackgroundThreads,
}

struct DatabaseState {
    path: PathBuf,
    trees: [Tree; KEYSPACES.len()],
    /// Locked during each write, and always before any other lock.
    journal: Mutex<Journal<Directory>>,
    /// The journal no longer holds any batch up to this sequence number.
    retired: AtomicU64,
    removals: Removals,
    /// Held while the removal log is rewritten.
    pruning: Mutex<()>,
    view: RwLock<View>,
    snapshots: Arc<ActiveSnapshots>,
    garbage: Mutex<Option<Garbage>>,
    sweeps: Sweeps,
    disk_space: DiskSpace,
    /// A cap on a generation's memory, so that tests with little data produce tables.
    memory_max: AtomicU64,
    /// The size of all batches since the database was opened.
    written_bytes: AtomicU64,
    /// The size of the records that may have been overwritten since the last compaction.
    replaced_bytes: AtomicU64,
    tasks: Tasks,
    slack: Slack,
}

/// A builder for a new database, which writes the tables first and then creates the journal.
pub struct Builder {
    path: PathBuf,
    trees: [Tree; KEYSPACES.len()],
    slack: Slack,
}

impl Builder {
    /// Starts with an empty database in the directory `path`, which must be missing or empty.
    pub fn new(path: &Path) -> Result<Self, EngineError> {
        fs::create_dir_all(path)?;
        let caches = Caches::default();
        let trees = try_each(|keyspace| caches.create(&path.join(keyspace.name())))?;
        Ok(Self {
            path: path.to_owned(),
            trees,
            slack: caches.slack,
        })
    }

    /// Writes `entries` straight to the tables of a keyspace, bypassing the journal and memory. They must be
    /// sorted by key, and follow all earlier ones.
    pub fn add(
        &mut self,
        keyspace: Keyspace,
        entries: impl Iterator<Item = Result<Entry<Slice>, EngineError>>,
    ) -> Result<(), EngineError> {
        let entries = entries.map(|entry| {
            let Entry { key, sequence, value } = entry?;
            Ok(Entry::new(key, sequence, Some(value)))
        });
        self.trees[keyspace as usize].load(TABLE_BYTES, entries)
    }

    /// Copies the removal log of the database at `from`, whose sequence numbers must have been preserved.
    pub fn copy_removals(&self, from: &Path) {
        // Without the log, the repair assumes the worst.
        drop(copy_file(
            &from.join(removals::FILE),
            &self.path.join(removals::FILE),
        ));
    }

    /// Finishes the database and returns it. Everything is durable except the directory's own name.
    pub fn finish(self) -> Result<Database, EngineError> {
        let flushed = self
            .trees
            .iter()
            .filter_map(Tree::last_sequence)
            .max()
            .unwrap_or(0);
        let journal = Journal::create(Directory::new(&self.path)?, flushed + 1, salt()?)?;
        let removals = match Removals::open(&self.path) {
            Some(copied) => copied.secure(flushed, 0).map(|()| copied),
            None => Removals::create(&self.path, Header::new(flushed, 0), std::iter::empty()),
        };
        sync_directory(&self.path)?;

        Database::start(
            &self.path,
            self.trees,
            self.slack,
            journal,
            Generation::default(),
            removals?,
        )
    }
}

impl Database {
    /// Makes the next start check the named `tables`, or all tables if the list is empty.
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
            written_bytes: AtomicU64::new(0),
            replaced_bytes: AtomicU64::new(trees[Keyspace::Records as usize].upper_bytes()),
            path: path.to_owned(),
            trees,
            journal: Mutex::new(journal),
            retired: AtomicU64::new(0),
            removals,
            pruning: Mutex::default(),
            view: RwLock::new(View {
                generations: vec![Arc::new(recent)],
                tables,
            }),
            snapshots: Arc::default(),
            garbage: Mutex::default(),
            sweeps: Sweeps::default(),
            disk_space: DiskSpace::new(path.to_owned()),
            memory_max: AtomicU64::new(u64::MAX),
            tasks: Tasks::default(),
            slack,
        });

        let upkeep = BackgroundThreads::start(&shared)?;
        Ok(Self {
            shared,
            repairs: 0,
            token_filter: TokenFilter::default(),
            _upkeep: upkeep,
        })
    }

    pub fn path(&self) -> &Path {
        &self.shared.path
    }

    pub fn disk_space(&self) -> &DiskSpace {
        &self.shared.disk_space
    }

    /// Returns how many bytes backups and recordings must leave free on the disk, or 0 if there is no
    /// reserve. This is twice the threshold below which the store rejects updates, so that they never push it
    /// there.
    pub fn free_min(&self) -> u64 {
        match self.shared.disk_space.reserve() {
            0 => 0,
            reserve => reserve
                .saturating_add(self.shared.pending_bytes())
                .saturating_mul(2),
        }
    }

    /// Caps the memory of a generation and the size of each table, so that tests with little data produce
    /// tables.
    pub fn set_memory_max(&self, bytes: u64) {
        self.shared.memory_max.store(bytes, Ordering::Relaxed);
    }

    /// Returns which updates the free space allows, after subtracting the reserve and what the tables will
    /// need. If space is short, starts reclaiming it from old values.
    pub fn allowed_updates(&self) -> AllowedUpdates {
        let allowed = self
            .shared
            .disk_space
            .allowed_updates(self.shared.pending_bytes());
        if allowed < AllowedUpdates::Everything {
            self.shared.reclaim_space();
        }
        allowed
    }

    /// Applies `batch` atomically. It is visible on return, and durable after [`sync`](Self::sync), which
    /// must be called before the next batch. On [`EngineError::NoRoom`], nothing has changed.
    pub fn commit(&self, mut batch: Batch) -> Result<(), EngineError> {
        if self.shared.is_memory_full() {
            // Either there was too little free space to freeze this generation, or no batch has been written
            // since it was replayed from the journal.
            self.shared.freeze_if_full()?;
            if self.shared.is_memory_full() {
                return Err(EngineError::NoRoom);
            }
        }
        self.shared.wait_for_merges();

        let mut journal = self.shared.journal.lock();
        let active = self.shared.active();
        let last_links = batch.link(|key, delta| active.read().links_for(key, delta))?;
        if !self.has_room_for(&batch) {
            self.disk_space().note_rejection(batch.disk_bytes());
            self.shared.reclaim_space();
            return Err(EngineError::NoRoom);
        }

        let sequence = journal.write(|payload| batch.encode(payload))?;
        self.shared.removals.add(batch.removals(sequence).collect());
        for Change { keyspace, key, value } in batch.changes() {
            if *keyspace == Keyspace::Records {
                self.token_filter
                    .add(key, value.as_ref().map_or(0, |value| value.len()));
            }
        }
        self.shared
            .written_bytes
            .fetch_add(batch.bytes() as u64, Ordering::Relaxed);

        // No sweep or snapshot can start until the entire batch is in memory.
        let sweeps = self.shared.sweeps.note(batch.changes());
        let mut maps = active.write();
        let before = maps.bytes;
        let last_snapshot = self.shared.snapshots.latest();
        for links in batch.take_links() {
            let is_applied = maps.apply_links(sequence, links, last_snapshot);
            assert!(is_applied, "the base of a delta has changed");
        }
        for links in last_links {
            maps.note_links(sequence, links);
        }
        maps.apply(sequence, batch.into_changes(), last_snapshot);
        let added = maps.bytes.saturating_sub(before);
        drop(maps);
        drop(sweeps);
        drop(journal);

        if let Some(garbage) = self.shared.garbage.lock().as_mut() {
            garbage.free(added);
        }
        self.shared.slow_down(added as u64);
        Ok(())
    }

    /// Returns whether `batch` leaves enough of the reserve free. A single value with its index entries can
    /// exceed the reserve.
    fn has_room_for(&self, batch: &Batch) -> bool {
        let Some(needs) = batch.needs else { return true };
        let bytes = batch.disk_bytes();
        if bytes < SMALL_BATCH_BYTES {
            return true;
        }
        self.disk_space()
            .allowed_updates(self.shared.pending_bytes() + bytes)
            >= needs
    }

    /// Makes the previous process's last batch durable, in case a full disk prevented that at startup.
    pub fn secure_last_batch(&self) -> Result<(), EngineError> {
        Ok(self.shared.journal.lock().begin()?)
    }

    /// Returns `false` if a power cut could lose the last batch.
    pub fn is_durable(&self) -> bool {
        self.shared.journal.lock().is_durable()
    }

    /// Makes everything durable. After an error, the state of the disk is unknown.
    pub fn sync(&self) -> Result<(), EngineError> {
        let mut journal = self.shared.journal.lock();
        journal.sync()?;
        self.shared.removals.note_synced(journal.last_sequence());
        drop(journal);
        self.shared.freeze_if_full()
    }

    /// Checks that the next start would find the journal that is being written.
    pub fn check_in_place(&self) -> Result<(), EngineError> {
        self.shared.journal.lock().files().check_in_place()
    }

    /// Commits `batch` and syncs it.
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

    /// Records that the caller has handled the losses, so that later starts do not report them. The sequence
    /// numbers of lost batches will be reused, so the removal log must stop referring to them.
    pub fn acknowledge_losses(&self) -> Result<(), EngineError> {
        let last = self.shared.journal.lock().last_sequence();
        let _pruning = self.shared.pruning.lock();
        self.shared.removals.rewrite(last, |old| old.map(Ok))?;
        Ok(self.shared.journal.lock().acknowledge_losses()?)
    }

    /// Makes the removals of all synced batches durable in the removal log. Must be called before the node
    /// agrees to reap a tombstone, and before it saves a `fence`.
    pub fn secure_removals(&self, fence: u64) -> Result<(), EngineError> {
        self.shared.removals.secure(0, fence)
    }

    /// Returns whether the removal log lists every key that may have been reaped under `fence`.
    pub fn removals_cover(&self, fence: u64) -> bool {
        self.shared.removals.header().fence >= fence
    }

    /// Returns the keys within `tokens` whose records had been removed but have reappeared because of damage.
    pub fn uncovered<'a>(
        &'a self,
        tokens: &'a [Tokens],
    ) -> impl Iterator<Item = Result<Slice, EngineError>> + 'a {
        let removals = self
            .shared
            .removals
            .entries()
            .filter(|removal| gaps::contains(tokens, gaps::token_of(&removal.key)));
        removals.filter_map(|removal| match self.is_uncovered(&removal) {
            Ok(true) => Some(Ok(removal.key)),
            Ok(false) => None,
            Err(error) => Some(Err(error)),
        })
    }

    /// Returns whether the latest readable write to a key is a record from before its removal.
    fn is_uncovered(&self, Removal { sequence, key }: &Removal) -> Result<bool, EngineError> {
        let view = self.shared.view().clone();
        let recent = view
            .generations
            .iter()
            .find_map(|generation| generation.read().latest(Keyspace::Records, key));
        if let Some((written, value)) = recent {
            return Ok(written < *sequence && value.is_some());
        }

        let flushed = view.tables[Keyspace::Records as usize].latest(key)?;
        Ok(flushed.is_some_and(|entry| entry.sequence < *sequence && entry.value.is_some()))
    }

    /// Records that a batch has shrunk records by `bytes`.
    pub fn note_freed(&self, bytes: u64) {
        self.shared
            .removals
            .freed_bytes
            .fetch_add(bytes, Ordering::Relaxed);
    }

    /// Records that a batch has overwritten records of `bytes`.
    pub fn note_replaced(&self, bytes: u64) {
        self.shared.replaced_bytes.fetch_add(bytes, Ordering::Relaxed);
    }

    /// Looks for a record without reading the disk. Returns `Some(None)` if there is certainly no record, and
    /// `None` if only the tables can tell.
    pub fn record_in_memory(&self, key: &[u8]) -> Option<Option<StoredValue>> {
        if self.token_filter.excludes(key) {
            return Some(None);
        }
        self.shared.view().recent(Keyspace::Records, key, u64::MAX)
    }

    pub fn get(&self, keyspace: Keyspace, key: &[u8]) -> Result<Option<Slice>, EngineError> {
        Ok(self.stored_value(keyspace, key)?.map(StoredValue::into_full))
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
        Ok(tables.get(key)?.map(StoredValue::Full))
    }

    pub fn snapshot(&self) -> Snapshot {
        Snapshot::of(&self.shared.view(), &self.shared.snapshots)
    }
}

impl DatabaseState {
    fn mark_suspect(&self, tables: &[String]) {
        if let Err(error) = fs::write(self.path.join(opening::SUSPECT), tables.join("\n")) {
            tracing::error!(%error, "could not record the damage for the next start");
        }
    }

    fn view(&self) -> RwLockReadGuard<'_, View> {
        self.view.read()
    }

    fn view_mut(&self) -> RwLockWriteGuard<'_, View> {
        self.view.write()
    }

    /// Returns the generation that receives new writes. Writing to it requires the journal lock.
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
