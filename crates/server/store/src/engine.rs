//! The storage engine: five keyspaces in one [database](crate::database).
//!
//! - `records`: disk key (token, bucket type, bucket, key) -> encoded record. The keys of a partition form
//!   one range.
//! - `hints`: the hint's target node (8 big-endian bytes) and disk key -> nothing. An index of
//!   `record.hints`.
//! - `tombstones`: disk key -> nothing. An index of the records that have only tombstones, no hints, and no
//!   retention timestamp.
//! - `index`: bucket type, bucket, index, term, key -> nothing ([`cartwheel_wire::encode_index_key`]). An
//!   index of each bucket's keys, and of the secondary index entries of their values.
//! - `meta`: the owner of the data, the commit count, and the state of the indexes.
//!
//! A record and its index entries change in the same batch, so the indexes are exact after any crash.
//!
//! There are only a few keyspaces, because each one has its own tree, memory and files.

pub mod completions;
mod expiries;
pub mod fault;
mod hint_totals;
mod index;
pub mod read_ahead;
mod reading;
mod recent;
mod reindex;
pub mod sample;
mod scan;
pub mod scrub;
mod tombstones;
mod tree_builder;
pub mod trees;
mod visibility;

use std::collections::BTreeMap;
use std::ops::Bound;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::{fs, io};

use bytes::Bytes;
use cartwheel_core::anti_entropy::{Leaf, TreeHash, TreeNode};
use cartwheel_core::id::{NodeId, StoreId};
use cartwheel_core::membership::Cluster;
use cartwheel_core::ring::{Partition, Token};
use cartwheel_core::storage::StorageError;
use cartwheel_core::version::Siblings;
use cartwheel_core::{Key, Record};
use cartwheel_wire::{decode_key, is_delta};
use foldhash::fast::RandomState;
use indexmap::IndexMap;
use parking_lot::Mutex;

use crate::database::disk_space::AllowedUpdates;
use crate::database::record::{Damage, decode_with_checksum};
use crate::database::{
    Batch, Builder, Database, Entry, FIRST_SEQUENCE, Gaps, KEYSPACES, KeyRange, Keyspace, Slice, Snapshot,
};
use crate::directory::cluster_file;
use crate::directory::identity::Identity;
use crate::directory::lock::DirectoryLock;
use crate::engine::fault::Faults;
use crate::engine::read_ahead::Task;
use crate::engine::scrub::Scrub;
use crate::engine::trees::{KeyCounts, Trees};
use crate::error::{EngineError, OpenError};
use crate::system::file_system::{TEMPORARY, parent_of, remove_directory, sync_directory, with_suffix};
use crate::system::queue::Queue;

use recent::RecentRecords;

use hint_totals::TOTALS as HINT_TOTALS;
pub use index::Indexing;
use index::MARKER as INDEX_MARKER;
pub use scan::PartitionStats;
pub use tree_builder::TreeBuilder;

const CLUSTER: &str = "cluster";
const NODE: &str = "node";
const STORE: &str = "store";
const COMMITS: &str = "commits";
/// The `meta` entry with the store ID assigned by the last repair.
const REPAIRED: &str = "repaired";

/// The `meta` entry of a backup that has only the records.
const UNINDEXED: &str = "unindexed";

pub struct Engine {
    pub indexing: Indexing,
    pub db: Database,
    /// The number of damaged files that were found.
    pub damages: Mutex<Arc<AtomicU64>>,
    commits: AtomicU64,
    fenced: AtomicBool,
    damaged: AtomicBool,
    /// Whether the last attempt failed to write the cluster state, and likewise the removal log. The core
    /// retries several times a second, and only the first failure is logged.
    cannot_save_cluster: AtomicBool,
    cannot_secure_removals: AtomicBool,
    /// The first path that was found [displaced](EngineError::Displaced).
    displaced: OnceLock<PathBuf>,
    /// Set as soon as the ring is known.
    trees: OnceLock<Trees>,
    recent: RecentRecords,
    /// Held to decode a large record for a read. A set or map takes many times its size meanwhile.
    large_decoding: Mutex<()>,
    /// The queue of the reader threads.
    pub reads: Arc<Queue<Task>>,
    /// The state in the cluster files. Locked while they are written.
    pub saved_cluster: Mutex<Option<Arc<Cluster>>>,
    pub scrub: Scrub,
    pub faults: Faults,
    /// Declared last, so that the directory is released only after the database has closed.
    _lock: DirectoryLock,
}

/// A record that a batch has read, and its state after the batch.
pub struct RecordChange {
    pub key: Key,
    /// The stored record, or `None` if there is none or it is damaged.
    pub before: Option<Record>,
    /// Whether the stored record is damaged, and the batch replaces it.
    pub is_damaged: bool,
    pub now: Option<Record>,
    /// `now` in its on-disk encoding, or as a delta against `before`. Set once an update has changed the
    /// record.
    pub encoded: Option<Bytes>,
}

impl RecordChange {
    pub fn is_needed(&self) -> bool {
        self.is_damaged || self.before != self.now
    }

    fn adds_values(&self) -> bool {
        let value_bytes =
            |record: &Option<Record>| record.as_ref().map_or(0, |record| record.siblings.value_bytes());
        self.now.as_ref().is_some_and(|now| now.siblings.is_found())
            && value_bytes(&self.now) > value_bytes(&self.before)
    }

    /// Estimates the size of the record that the batch replaces, with its index entries.
    fn replaced_bytes(&self) -> u64 {
        const RECORD_BYTES: u64 = 100;
        let key_bytes = self.key.key().len() as u64;
        self.before.as_ref().map_or(0, |before| {
            before.siblings.value_bytes() + RECORD_BYTES + 2 * key_bytes
        })
    }

    /// Estimates the bytes freed by a delete, a reap, a handoff or a much smaller value. Regular merges keep
    /// up with all other writes.
    fn freed_bytes(&self) -> u64 {
        match (&self.before, &self.now) {
            (Some(_), None) => self.replaced_bytes(),
            (Some(before), Some(now)) if !now.siblings.is_found() => before.siblings.value_bytes(),
            (Some(before), Some(now)) => {
                let before = before.siblings.value_bytes();
                let now = now.siblings.value_bytes();
                if now < before / 8 { before - now } else { 0 }
            }
            (None, _) => 0,
        }
    }
}

/// The records of a batch, by their disk keys.
pub type RecordChanges = IndexMap<Bytes, RecordChange, RandomState>;

pub fn directory(dir: &Path) -> PathBuf {
    dir.join("engine")
}

/// Returns the path of an engine that is still being created.
pub fn new_directory(dir: &Path) -> PathBuf {
    with_suffix(&directory(dir), TEMPORARY)
}

pub fn exists(dir: &Path) -> Result<bool, OpenError> {
    let path = directory(dir);
    match fs::read_dir(&path) {
        Ok(mut entries) => Ok(entries.next().is_some()),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
        Err(error) => Err(OpenError::io("list", path)(error)),
    }
}

/// Creates an engine atomically: after a crash, it is either complete or missing. `gaps` is given if it
/// replaces a lost engine.
pub fn create(dir: &Path, identity: &Identity, store: StoreId, gaps: Option<Gaps>) -> Result<(), OpenError> {
    let path = directory(dir);
    let temporary = new_directory(dir);
    remove_directory(&temporary).map_err(OpenError::io("remove", &temporary))?;
    initialize(&temporary, identity, store).map_err(OpenError::engine(&temporary))?;
    if let Some(gaps) = gaps {
        gaps.write(&temporary).map_err(OpenError::engine(&temporary))?;
    }

    fs::rename(&temporary, &path).map_err(OpenError::io("create", &path))?;
    sync_directory(dir).map_err(OpenError::io("sync", dir))
}

fn initialize(path: &Path, identity: &Identity, store: StoreId) -> Result<(), EngineError> {
    let mut batch = initial_entries(identity, store);
    batch.insert(Keyspace::Meta, tombstones::INDEXED, []);
    batch.insert(Keyspace::Meta, HINT_TOTALS, []);
    Builder::new(path)?.finish()?.write(batch)
}

/// Makes `identity` and `store` the owner of the engine in `dir`, durably. No process may have the engine
/// open.
pub fn change_owner(dir: &Path, identity: &Identity, store: StoreId) -> Result<(), OpenError> {
    let path = directory(dir);
    let (db, _) = Database::open(&path).map_err(OpenError::engine(&path))?;
    db.write(owner_entries(identity, store))
        .map_err(OpenError::engine(&path))
}

/// Returns the sorted `meta` entries of an engine that has records, but no indexes yet.
pub fn meta_without_indexes(identity: &Identity, store: StoreId, commits: &[u8]) -> Vec<Entry<Slice>> {
    let mut batch = owner_entries(identity, store);
    batch.insert(Keyspace::Meta, COMMITS, commits);
    batch.insert(Keyspace::Meta, UNINDEXED, []);

    let mut entries = Vec::new();
    for change in batch.changes() {
        if let Some(value) = &change.value {
            entries.push(Entry::new(change.key.clone(), FIRST_SEQUENCE, value.clone()));
        }
    }
    entries.sort_by(|left, right| left.key.cmp(&right.key));
    entries
}

fn initial_entries(identity: &Identity, store: StoreId) -> Batch {
    let mut batch = owner_entries(identity, store);
    batch.insert(Keyspace::Meta, COMMITS, 0_u64.to_be_bytes());
    batch
}

fn owner_entries(identity: &Identity, store: StoreId) -> Batch {
    let mut batch = Batch::default();
    batch.insert(Keyspace::Meta, CLUSTER, identity.cluster.as_bytes());
    batch.insert(Keyspace::Meta, NODE, identity.node.as_bytes());
    batch.insert(Keyspace::Meta, STORE, store.0.to_be_bytes());
    batch
}

impl Engine {
    pub fn open(dir: &Path, lock: DirectoryLock, indexing: Indexing) -> Result<Self, OpenError> {
        let path = directory(dir);
        let (db, found) = Database::open(&path).map_err(OpenError::engine(&path))?;
        if found.torn.is_some() && !found.is_loss() {
            tracing::info!(engine = %path.display(), %found, "dropped an incomplete last batch");
        }

        let mut engine = Self {
            indexing,
            damages: Mutex::new(Arc::new(AtomicU64::new(db.repairs))),
            db,
            commits: AtomicU64::new(0),
            fenced: AtomicBool::new(false),
            damaged: AtomicBool::new(false),
            cannot_save_cluster: AtomicBool::new(false),
            cannot_secure_removals: AtomicBool::new(false),
            displaced: OnceLock::new(),
            trees: OnceLock::new(),
            recent: RecentRecords::default(),
            large_decoding: Mutex::new(()),
            reads: Arc::default(),
            saved_cluster: Mutex::default(),
            scrub: Scrub::default(),
            faults: Faults::default(),
            _lock: lock,
        };

        engine.commits = match engine.meta_number(COMMITS) {
            // The core would treat a store without commits as empty.
            Err(_) if Gaps::read(&path).is_some_and(|gaps| !gaps.is_repaired) => AtomicU64::new(1),
            commits => AtomicU64::new(commits?),
        };
        Ok(engine)
    }

    pub fn identity(&self) -> Result<(Identity, StoreId), OpenError> {
        let text = |name| {
            self.meta(name)
                .map(|value| String::from_utf8_lossy(&value).into_owned())
        };
        let identity = Identity {
            cluster: text(CLUSTER)?,
            node: text(NODE)?,
        };
        Ok((identity, StoreId(self.meta_number(STORE)?)))
    }

    /// Durably writes the owner of a repaired store, along with the commit count, which can be missing if the
    /// journal has lost batches.
    pub fn set_owner(&self, identity: &Identity, store: StoreId, is_repaired: bool) -> Result<(), OpenError> {
        let mut batch = owner_entries(identity, store);
        batch.insert(Keyspace::Meta, COMMITS, self.commits().to_be_bytes());
        if is_repaired {
            batch.insert(Keyspace::Meta, REPAIRED, store.0.to_be_bytes());
        }
        self.db.write(batch).map_err(OpenError::engine(self.path()))
    }

    /// Returns whether `store` got its ID from a repair that the core has not acknowledged yet. The core
    /// acknowledges a repair by saving a cluster state that lists the new ID.
    pub fn is_repair_open(&self, store: StoreId, saved: &Cluster) -> bool {
        self.was_repaired_as(store) && !names_store(saved, store)
    }

    pub fn was_repaired_as(&self, store: StoreId) -> bool {
        self.meta_number(REPAIRED)
            .is_ok_and(|repaired| repaired == store.0)
    }

    fn meta(&self, name: &'static str) -> Result<Slice, OpenError> {
        let value = self
            .db
            .get(Keyspace::Meta, name.as_bytes())
            .map_err(OpenError::engine(self.path()))?;
        value.ok_or_else(|| self.damage_error(format!("its meta keyspace has no {name}")))
    }

    fn meta_number(&self, name: &'static str) -> Result<u64, OpenError> {
        let value = self.meta(name)?;
        let bytes = value[..]
            .try_into()
            .map_err(|_| self.damage_error(format!("its {name} is not a number")))?;
        Ok(u64::from_be_bytes(bytes))
    }

    pub fn damage_error(&self, reason: String) -> OpenError {
        OpenError::Damaged {
            path: self.path().to_owned(),
            reason,
        }
    }

    pub fn path(&self) -> &Path {
        self.db.path()
    }

    pub fn data_directory(&self) -> &Path {
        parent_of(self.path())
    }

    /// Durably saves the cluster state.
    pub fn save_cluster(&self, cluster: &Arc<Cluster>) -> Result<(), StorageError> {
        self.check_not_fenced()?;
        let failed = |error: EngineError| {
            if !self.cannot_save_cluster.swap(true, Ordering::Relaxed) {
                tracing::error!(%error, "the cluster state cannot be saved; the node keeps trying");
            }
            StorageError::Failed
        };

        // The next start would reject an emptied directory that contains only the cluster state.
        self.check_in_place().map_err(failed)?;
        let secured = self.db.secure_removals(cluster.fence);
        let has_failed_before = self
            .cannot_secure_removals
            .swap(secured.is_err(), Ordering::Relaxed);
        if let Err(error) = secured
            && !has_failed_before
        {
            tracing::warn!(%error, "the removal log cannot be written, so this node will not agree to \
                reap tombstones");
        }

        let mut saved = self.saved_cluster.lock();
        cluster_file::write(self.data_directory(), cluster)
            .map_err(EngineError::Io)
            .map_err(failed)?;
        self.check_in_place().map_err(failed)?;
        *saved = Some(Arc::clone(cluster));
        if self.cannot_save_cluster.swap(false, Ordering::Relaxed) {
            tracing::info!("the cluster state is saved again");
        }

        // Once the saved state lists a repaired store, it also records that the store has to fetch data.
        if Gaps::read(self.path()).is_some()
            && let Ok((_, store)) = self.identity()
            && names_store(cluster, store)
        {
            Gaps::remove(self.path()).map_err(|_| StorageError::Failed)?;
        }
        Ok(())
    }

    pub fn count_damage(&self, files: u64) {
        self.damages.lock().fetch_add(files, Ordering::Relaxed);
    }

    /// Returns the number of commits since the engine was created.
    pub fn commits(&self) -> u64 {
        self.commits.load(Ordering::SeqCst)
    }

    /// Returns the number of commits that a power cut cannot undo. Must not be called during a commit.
    pub fn durable_commits(&self) -> u64 {
        // Each commit is synced before the next is made, so only the last one can be at risk.
        self.commits().saturating_sub(u64::from(!self.db.is_durable()))
    }

    /// Makes the store reject all requests until it is reopened.
    pub fn fence(&self) {
        self.fenced.store(true, Ordering::SeqCst);
    }

    /// Checks that the next start would find this store, and fences it if it is displaced. Must be called
    /// before anything is reported as durable.
    pub fn check_in_place(&self) -> Result<(), EngineError> {
        let checked = self.db.check_in_place();
        if let Err(EngineError::Displaced(path)) = &checked {
            self.displaced.get_or_init(|| path.clone());
            self.fence();
        }
        checked
    }

    pub fn displaced_path(&self) -> Option<&Path> {
        self.displaced.get().map(PathBuf::as_path)
    }

    /// Handles a failed read. On damage, the scrub locates the table while the store keeps serving other
    /// keys. If no scrub is running, the store fails immediately.
    pub fn read_failed(&self, error: &EngineError) -> StorageError {
        let is_gone = matches!(error, EngineError::Io(error) if error.kind() == io::ErrorKind::NotFound);
        if !error.is_damage() && !is_gone {
            tracing::error!(%error, "the storage engine cannot read");
        } else if !self.damaged.swap(true, Ordering::SeqCst) {
            tracing::error!(%error, "the storage engine cannot read");
            self.db.mark_suspect(&[]);
            if !self.scrub.report_damage() {
                self.fence();
            }
        }
        StorageError::Failed
    }

    /// Rejects all requests from now on, because the store must be reopened to be repaired.
    pub fn fail_for_damage(&self) {
        self.damaged.store(true, Ordering::SeqCst);
        self.fence();
    }

    pub fn is_damaged(&self) -> bool {
        self.damaged.load(Ordering::SeqCst)
    }

    pub fn is_fenced(&self) -> bool {
        self.fenced.load(Ordering::SeqCst)
    }

    /// Commits `changes` atomically. They are visible on return, and durable after the next
    /// [`sync`](Self::sync).
    pub fn commit(&self, changes: &RecordChanges) -> Result<(), EngineError> {
        // Most updates change a record and its entry in the index, and there are two entries in `meta`.
        let mut batch = Batch::with_capacity(2 * changes.len() + 2);
        for (disk_key, change) in changes {
            self.add_change(&mut batch, disk_key, change)?;
        }
        if changes.values().any(|change| change.is_damaged) {
            // The size of a damaged record is unknown, so the totals cannot be adjusted. The next start
            // recounts the hints.
            batch.remove(Keyspace::Meta, HINT_TOTALS);
        } else {
            self.update_hint_totals(&mut batch, changes)?;
        }

        let commits = self.commits() + 1;
        batch.insert(Keyspace::Meta, COMMITS, commits.to_be_bytes());
        batch.insert(Keyspace::Meta, INDEX_MARKER, self.indexing.marker(commits));
        let adds_values = changes.values().any(RecordChange::adds_values);
        batch.needs = Some(if adds_values {
            AllowedUpdates::Everything
        } else {
            AllowedUpdates::Removals
        });

        self.faults.commit()?;
        self.db.commit(batch)?;

        self.db
            .note_freed(changes.values().map(RecordChange::freed_bytes).sum());
        self.db
            .note_replaced(changes.values().map(RecordChange::replaced_bytes).sum());
        self.recent.note_commit(changes.values());
        self.commits.store(commits, Ordering::SeqCst);
        if let Some(trees) = self.trees.get() {
            trees.apply_commit(commits, changes.values());
            // The hash of a damaged record is unknown and cannot be removed from its tree, so the tree must
            // be rebuilt.
            for change in changes.values().filter(|change| change.is_damaged) {
                trees.discard(change.key.token().partition(trees.partitions));
            }
        }
        Ok(())
    }

    /// Adds a changed record to `batch`, along with the changes to its entries in all indexes.
    fn add_change(
        &self,
        batch: &mut Batch,
        disk_key: &Bytes,
        change: &RecordChange,
    ) -> Result<(), EngineError> {
        if change.is_damaged {
            self.unindex_hints(batch, disk_key)?;
            self.unindex_entries(batch, &change.key)?;
        }

        match (&change.encoded, &change.now) {
            (Some(encoded), Some(now)) if is_delta(encoded) => {
                batch.insert_delta(disk_key.clone(), encoded.clone(), now.clone());
            }
            (Some(encoded), Some(_)) => batch.insert(Keyspace::Records, disk_key.clone(), encoded.clone()),
            _ => batch.remove(Keyspace::Records, disk_key.clone()),
        }

        tombstones::index_tombstone(batch, disk_key, change);
        self.index_entries(batch, change);
        update_hints(batch, disk_key, change);
        Ok(())
    }

    /// Removes the hints of a damaged record. Only the index still has their target nodes, so this scans all
    /// of it.
    fn unindex_hints(&self, batch: &mut Batch, disk_key: &[u8]) -> Result<(), EngineError> {
        for entry in self.db.snapshot().iter(Keyspace::Hints) {
            let (hint, _) = entry?;
            if hint.get(size_of::<NodeId>()..) == Some(disk_key) {
                batch.remove(Keyspace::Hints, hint);
            }
        }
        Ok(())
    }

    /// Creates empty Merkle trees for the [`TreeBuilder`] to fill.
    pub fn create_trees(&self, partitions: u32) {
        // Cannot fail: `start` consumes the opened store, so this runs only once.
        let _result = self.trees.set(Trees::new(partitions));
    }

    pub fn key_counts(&self) -> Option<KeyCounts> {
        self.trees.get()?.key_counts()
    }

    pub fn trees_missing(&self) -> usize {
        self.trees.get().map_or(0, Trees::missing)
    }

    /// Returns the hashes of `nodes`, or an error if the tree of `partition` is incomplete.
    pub fn tree_hashes(
        &self,
        partition: Partition,
        nodes: &[TreeNode],
    ) -> Result<Vec<TreeHash>, StorageError> {
        self.check_not_fenced()?;
        self.trees
            .get()
            .and_then(|trees| trees.hashes(partition, nodes))
            .ok_or(StorageError::Failed)
    }

    /// Lets a test edit the raw entries of one keyspace, without updating the others.
    pub fn tamper(&self, keyspace: &str, change: impl FnOnce(&mut BTreeMap<Vec<u8>, Vec<u8>>)) {
        let keyspace = KEYSPACES
            .into_iter()
            .find(|candidate| candidate.name() == keyspace)
            .expect("a keyspace");
        let entries = self
            .db
            .snapshot()
            .iter(keyspace)
            .map(|entry| entry.expect("readable"));
        let before: BTreeMap<_, _> = entries
            .map(|(key, value)| (key.to_vec(), value.to_vec()))
            .collect();

        let mut now = before.clone();
        change(&mut now);

        let mut batch = Batch::default();
        for key in before.keys().filter(|key| !now.contains_key(*key)) {
            batch.remove(keyspace, key);
        }
        for (key, value) in now {
            batch.insert(keyspace, key, value);
        }

        self.db.write(batch).expect("written");
        self.recent.clear();
    }

    pub fn sync(&self) -> Result<(), EngineError> {
        self.faults.sync()?;
        self.db.sync()?;
        self.check_in_place()
    }
}

/// Returns whether the cluster state lists `store`. The core lists a repaired store only when it also records
/// that the store has to fetch data.
fn names_store(cluster: &Cluster, store: StoreId) -> bool {
    cluster
        .members
        .values()
        .any(|member| member.boots.contains_key(&store))
}

fn commits_in(snapshot: &Snapshot) -> Result<u64, EngineError> {
    let commits = snapshot.get(Keyspace::Meta, COMMITS.as_bytes())?;
    let commits = commits.and_then(|commits| commits[..].try_into().ok());
    Ok(commits.map_or(0, u64::from_be_bytes))
}

/// Returns the key range of `partition`, whether or not this node is one of its primary replicas.
fn partition_range(partition: Partition, partitions: u32) -> KeyRange {
    let (first, _) = Leaf(0).tokens(partition, partitions);
    let (_, last) = Leaf(u16::MAX).tokens(partition, partitions);
    token_range(first, last)
}

pub fn token_range(Token(first): Token, Token(last): Token) -> KeyRange {
    let bytes = |token: u64| token.to_be_bytes().to_vec();
    let end = last
        .checked_add(1)
        .map_or(Bound::Unbounded, |end| Bound::Excluded(bytes(end)));
    (Bound::Included(bytes(first)), end)
}

/// Copies an encoded record for callers that hold on to it, so that it does not keep an entire table block in
/// memory.
fn copy_encoded(encoded: &Slice) -> Bytes {
    Bytes::copy_from_slice(encoded)
}

/// Decodes a record and its key, for callers that drop them soon, since the values share a table block's
/// memory. On failure, logs an error and returns `None`, as if the record did not exist.
fn decode_stored(disk_key: &[u8], encoded: Slice) -> Option<(Key, Record)> {
    let key = decode_key_or_log(disk_key)?;
    let record = decode_or_log(&key, disk_key, &encoded.into()).ok()?;
    Some((key, record))
}

fn decode_key_or_log(disk_key: &[u8]) -> Option<Key> {
    decode_key(disk_key)
        .inspect_err(|error| tracing::error!(%error, "skipped an unreadable key"))
        .ok()
}

fn decode_or_log(key: &Key, disk_key: &[u8], encoded: &Bytes) -> Result<Record, StorageError> {
    decode_with_checksum(disk_key, encoded).map_err(|damage| log_damage(key, &damage))
}

fn log_damage(key: &Key, damage: &Damage) -> StorageError {
    tracing::error!(%key, %damage, "a stored record is corrupt");
    StorageError::Corrupt
}

fn hint_key(home: NodeId, disk_key: &[u8]) -> Vec<u8> {
    [&home.0.to_be_bytes()[..], disk_key].concat()
}

fn update_hints(batch: &mut Batch, disk_key: &[u8], change: &RecordChange) {
    let [before, now] =
        [&change.before, &change.now].map(|record| record.as_ref().map_or(&[][..], |record| &record.hints));
    for &home in before.iter().filter(|home| !now.contains(home)) {
        batch.remove(Keyspace::Hints, hint_key(home, disk_key));
    }
    for &home in now.iter().filter(|home| !before.contains(home)) {
        batch.insert(Keyspace::Hints, hint_key(home, disk_key), []);
    }
}

/// Returns the key and siblings for an entry of the hint index. If either is unreadable, logs an error and
/// returns `None`, so that the other hints can still be delivered.
fn decode_hint(home: NodeId, disk_key: &[u8], encoded: Option<Slice>) -> Option<(Key, Siblings)> {
    let key = decode_key(disk_key)
        .inspect_err(|error| tracing::error!(%home, %error, "skipped a hint for an unreadable key"))
        .ok()?;
    let Some(encoded) = encoded else {
        tracing::error!(%home, %key, "skipped a hint without a record");
        return None;
    };
    let record = decode_or_log(&key, disk_key, &copy_encoded(&encoded)).ok()?;
    Some((key, record.siblings))
}

#[cfg(test)]
mod tests;
