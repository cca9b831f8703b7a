//! Implements a database with a few keyspaces. It consists of a journal, recent writes in memory, and tables.
//!
//! A batch goes to the [journal](cartwheel_journal) and into memory, where readers see either all of it or nothing.
//! When the memory or the journal has grown too large, both are frozen as one *generation*. Its writes are flushed to
//! the tables of all keyspaces, and only then are its journal segments deleted. A generation is flushed as a whole and
//! in order. So the last batch in the tables of a keyspace tells which part of the journal the keyspace still needs.
//!
//! The directory of the database contains the files of the journal, and one directory for each keyspace.

mod background;
mod batch;
mod damaged_tables;
mod error;
mod files;
pub mod format_1;
mod memory;
mod pacing;
mod reclaim;
mod snapshot;
mod tables;

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};

use cartwheel_journal::{DamageReport, Journal};
use lsm_tree::{AbstractTree, Slice, Tree};

use self::background::{BackgroundThreads, Tasks};
pub use self::batch::{Batch, BatchWriter, Change};
pub use self::damaged_tables::Gaps;
pub use self::error::EngineError;
use self::files::Directory;
use self::memory::{ActiveSnapshots, Generation};
use self::pacing::Slack;
use self::snapshot::View;
pub use self::snapshot::{Entries, Snapshot, end_of_prefix};
pub use self::tables::KeyRange;
use self::tables::{TableSpan, Tables, add_tables, check_tables};
use crate::disk_space::{AllowedUpdates, DiskSpace};
use crate::file_system::sync_directory;
use crate::sync::lock;

/// This file exists after a read has found damage. The next start then checks all tables.
const SUSPECT: &str = "suspect";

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
}

/// Dropping a database leaves the same state as a crash: everything that is not in the tables is in the journal.
pub struct Database {
    shared: Arc<DatabaseState>,
    _upkeep: BackgroundThreads,
}

struct DatabaseState {
    path: PathBuf,
    trees: [Tree; KEYSPACES.len()],
    /// The journal, which is locked during each write. It must be locked before all other locks.
    journal: Mutex<Journal<Directory>>,
    view: RwLock<View>,
    snapshots: Arc<ActiveSnapshots>,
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
        let files = tables::Caches::default();
        let trees = try_each(|keyspace| files.create(&path.join(keyspace.name())))?;
        Ok(Self { path: path.to_owned(), trees, slack: files.slack })
    }

    /// Writes `entries`, which must be in the order of their keys, to tables of an empty keyspace. Neither the journal
    /// nor the memory holds them on the way.
    pub fn add(
        &mut self,
        keyspace: Keyspace,
        entries: impl Iterator<Item = Result<(Slice, Slice), EngineError>>,
    ) -> Result<(), EngineError> {
        let entries = entries.map(|entry| entry.map(|(key, value)| (key, 1, Some(value))));
        add_tables(&self.trees[keyspace as usize], TableSpan::Any, &self.slack, entries)
    }

    /// Completes the database and returns it. It is durable, except for the name of its directory.
    pub fn finish(self) -> Result<Database, EngineError> {
        let flushed =
            self.trees.iter().filter_map(AbstractTree::get_highest_persisted_seqno).max().unwrap_or(0);
        let journal = Journal::create(Directory::new(&self.path), flushed + 1, salt()?)?;
        sync_directory(&self.path)?;
        Database::start(&self.path, self.trees, self.slack, journal, Generation::default())
    }
}

impl Database {
    /// The caller must handle the damage in the report.
    pub fn open(path: &Path) -> Result<(Self, DamageReport), EngineError> {
        let files = tables::Caches::default();
        let trees = try_each(|keyspace| files.open(&path.join(keyspace.name())))?;
        let in_tables = trees.each_ref().map(|tree| tree.get_highest_persisted_seqno().unwrap_or(0));
        let (recent, mut journal, found) = read_journal(path, in_tables)?;
        match journal.begin() {
            // The database can be read, but accepts no writes until there is free space.
            Err(cartwheel_journal::FileError::NoRoom) => {
                tracing::error!(path = %path.display(), "no room to begin the journal: nothing can be written");
            }
            begun => begun?,
        }
        let database = Self::start(path, trees, files.slack, journal, recent)?;
        database.check_suspect_tables()?;
        Ok((database, found))
    }

    /// Checks all tables if an earlier read has found damage. Otherwise, the store would fail again at each read of the
    /// damaged table.
    fn check_suspect_tables(&self) -> Result<(), EngineError> {
        let suspect = self.path().join(SUSPECT);
        if !suspect.exists() {
            return Ok(());
        }
        tracing::warn!(path = %self.path().display(), "something could not be read before: all tables are read");
        self.shared.trees.iter().try_for_each(check_tables)?;
        Ok(fs::remove_file(suspect)?)
    }

    pub fn mark_suspect(&self) {
        self.shared.mark_suspect();
    }

    /// Returns everything that can be read from a database that is damaged or cannot be opened, and a report of the
    /// damage in its journal. `gaps` counts the damage in the tables of records while they are read.
    pub fn open_damaged(path: &Path, gaps: &Gaps) -> Result<(Snapshot, DamageReport), EngineError> {
        let files = tables::Caches::default();
        let tables = KEYSPACES.map(|keyspace| {
            let gaps = if keyspace == Keyspace::Records { gaps.clone() } else { Gaps::default() };
            let tables = damaged_tables::open(&files, &path.join(keyspace.name()), &gaps);
            Arc::new(Tables::of_damaged(tables, gaps))
        });
        let (recent, _, found) = read_journal(path, [0; KEYSPACES.len()])?;
        let view = View { generations: vec![Arc::new(recent)], tables };
        Ok((Snapshot::of(&view, &Arc::default()), found))
    }

    /// Returns the content of a database if all its files have the right checksums. Nothing is written to its journal.
    pub fn open_checked(path: &Path) -> Result<Snapshot, EngineError> {
        let files = tables::Caches::default();
        let trees = try_each(|keyspace| files.open(&path.join(keyspace.name())))?;
        trees.iter().try_for_each(check_tables)?;
        let in_tables = trees.each_ref().map(|tree| tree.get_highest_persisted_seqno().unwrap_or(0));
        let (recent, _, found) = read_journal(path, in_tables)?;
        if found.is_loss() {
            return Err(EngineError::damaged(path, format!("its journal has lost data ({found})")));
        }
        let tables = trees.each_ref().map(|tree| Arc::new(Tables::of(tree)));
        Ok(Snapshot::of(&View { generations: vec![Arc::new(recent)], tables }, &Arc::default()))
    }

    fn start(
        path: &Path,
        trees: [Tree; KEYSPACES.len()],
        slack: Slack,
        journal: Journal<Directory>,
        recent: Generation,
    ) -> Result<Self, EngineError> {
        let tables = trees.each_ref().map(|tree| Arc::new(Tables::of(tree)));
        let shared = Arc::new(DatabaseState {
            path: path.to_owned(),
            trees,
            journal: Mutex::new(journal),
            view: RwLock::new(View { generations: vec![Arc::new(recent)], tables }),
            snapshots: Arc::default(),
            disk_space: DiskSpace::new(path.to_owned()),
            memory_max: AtomicU64::new(u64::MAX),
            tasks: Tasks::default(),
            slack,
        });
        let upkeep = BackgroundThreads::start(&shared)?;
        Ok(Self { shared, _upkeep: upkeep })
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
    pub fn commit(&self, batch: Batch) -> Result<(), EngineError> {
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
        let sequence = journal.write(|payload| batch.encode(payload))?;
        let active = self.shared.active();
        let mut maps = active.write();
        let before = maps.bytes;
        maps.apply(sequence, batch.into_changes(), self.shared.snapshots.latest());
        let added = maps.bytes.saturating_sub(before);
        drop(maps);
        drop(journal);
        self.shared.slow_down(added as u64);
        Ok(())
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
        lock(&self.shared.journal).sync()?;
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
        self.shared.freeze().expect("there is room");
        self.shared.wait_for_flush();
    }

    /// Records that the caller has handled the losses, so that later starts do not report them again.
    pub fn acknowledge_losses(&self) -> Result<(), EngineError> {
        Ok(lock(&self.shared.journal).acknowledge_losses()?)
    }

    pub fn get(&self, keyspace: Keyspace, key: &[u8]) -> Result<Option<Slice>, EngineError> {
        let view = self.shared.view();
        if let Some(found) = view.recent(keyspace, key, u64::MAX) {
            return Ok(found);
        }
        // A read from the disk must not delay the threads that change the view.
        let tables = Arc::clone(&view.tables[keyspace as usize]);
        drop(view);
        tables.get(key)
    }

    pub fn snapshot(&self) -> Snapshot {
        Snapshot::of(&self.shared.view(), &self.shared.snapshots)
    }
}

impl DatabaseState {
    fn mark_suspect(&self) {
        if let Err(error) = fs::write(self.path.join(SUSPECT), []) {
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

/// Reads the journal into memory, except for the changes that the tables already have. `in_tables` contains the last
/// batch in the tables of each keyspace.
fn read_journal(
    path: &Path,
    in_tables: [u64; KEYSPACES.len()],
) -> Result<(Generation, Journal<Directory>, DamageReport), EngineError> {
    let (recent, mut unreadable) = (Generation::default(), None);
    let take = |sequence, payload: &[u8]| match Batch::decode(payload) {
        Some(batch) => {
            let is_new = |change: &Change| sequence > in_tables[change.keyspace as usize];
            recent.write().apply(sequence, batch.into_changes().filter(is_new), None);
        }
        None => unreadable = Some(sequence),
    };
    let flushed = in_tables.into_iter().max().unwrap_or(0);
    let (journal, found) = Journal::open(Directory::new(path), flushed, salt()?, take)?;
    match unreadable {
        // The checksum of the batch is right, so this is not an ordinary damage of the journal.
        Some(sequence) => Err(EngineError::damaged(path, format!("batch {sequence} of its journal is none"))),
        None => Ok((recent, journal, found)),
    }
}

fn try_each<T>(mut of: impl FnMut(Keyspace) -> Result<T, EngineError>) -> Result<[T; 5], EngineError> {
    let [records, hints, tombstones, index, meta] = KEYSPACES;
    Ok([of(records)?, of(hints)?, of(tombstones)?, of(index)?, of(meta)?])
}

fn salt() -> Result<u32, EngineError> {
    getrandom::u32().map_err(|error| EngineError::Io(std::io::Error::other(error)))
}
