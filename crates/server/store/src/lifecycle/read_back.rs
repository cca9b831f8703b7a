//! Merging the records of a quarantined directory into a stopped node's store. They keep their vector clocks,
//! so they never overwrite anything newer. Anti-entropy and handoff then carry them to the other primary
//! replicas.

use std::cell::Cell;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use cartwheel_core::membership::Cluster;
use cartwheel_core::storage::StorageError;
use cartwheel_core::version::{Policy, Siblings};
use cartwheel_core::{Key, Update};
use cartwheel_wire::decode_key;
use thiserror::Error;

use crate::database::disk_space::AllowedUpdates;
use crate::database::record::decode_with_checksum;
use crate::database::{Entry, Keyspace, Remains, Slice};
use crate::directory::boot::BootFile;
use crate::directory::cluster_file;
use crate::directory::identity::Identity;
use crate::directory::lock::DirectoryLock;
use crate::engine;
use crate::engine::Engine;
use crate::error::{EngineError, OpenError};
use crate::layers::{Layers, to_entry};
use crate::lifecycle::open::{OpenedStore, Store};
use crate::worker::committer::{BATCH_BYTES_MAX, BATCH_UPDATES_MAX, Batch};

/// How a record of the old directory relates to the store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Novelty {
    /// The store has all its versions, or later ones.
    Known,
    /// The store has the key, but lacks a version.
    NewVersion,
    /// The store does not have the key: it was lost, it was deleted and reaped, or this node is not one of
    /// its primary replicas.
    NewKey,
}

#[derive(Debug, Error)]
pub enum ReadBackError {
    #[error("{0} has no engine of format 2 or 3; specify a directory such as data.old-1 or engine.damaged-1")]
    NoEngine(String),
    #[error("the disk has too little free space; the records merged so far are kept")]
    NoRoom,
    #[error("the node's own store cannot be read; start the node to repair it")]
    Damaged,
    #[error(transparent)]
    Owner(#[from] OpenError),
    #[error(transparent)]
    Engine(#[from] EngineError),
}

impl OpenedStore {
    /// Merges the records that `takes` accepts from the data directory or engine `old`, which is not
    /// modified. `policy` returns the policy of a key's bucket. Stops the store, and returns the number of
    /// unreadable records and ranges.
    pub fn read_back(
        self,
        old: &Path,
        policy: impl Fn(&Key) -> Policy,
        mut takes: impl FnMut(&Key, Novelty) -> bool,
    ) -> Result<u64, ReadBackError> {
        let engine = &*self.engine;
        let (identity, _) = engine.identity()?;
        let remains = OldRecords::open(old, &identity)?;

        let mut batch = Batch::new(engine);
        let mut updates = 0;
        let mut unreadable = 0;
        for entry in remains.records() {
            let entry = entry?;
            let Some((key, siblings)) = decode(&entry.key, entry.value) else {
                unreadable += 1;
                continue;
            };
            let held = match engine.read(&key) {
                Ok(Some(record)) => record.siblings,
                Err(StorageError::Failed) => return Err(ReadBackError::Damaged),
                Ok(None) | Err(_) => Siblings::default(),
            };

            let policy = policy(&key);
            if takes(&key, novelty(&held, &siblings, policy)) {
                // Unlike a merge, this update also replaces a damaged record.
                let applied = batch.apply(
                    &key,
                    &Update::Rebuild {
                        siblings,
                        policy,
                        writer: None,
                    },
                );
                if !matches!(applied, Ok(Ok(_))) {
                    unreadable += 1;
                }
                updates += 1;
            }

            if updates >= BATCH_UPDATES_MAX || batch.record_bytes() >= BATCH_BYTES_MAX as u64 {
                commit_durably(engine, std::mem::replace(&mut batch, Batch::new(engine)))?;
                updates = 0;
            }
        }
        commit_durably(engine, batch)?;

        let clean = BootFile {
            is_stopped: true,
            commits: engine.commits(),
            ..self.boot
        };
        clean.write(engine.data_directory())?;
        Ok(unreadable + remains.gaps())
    }
}

impl Store {
    /// Returns the cluster state in a stopped node's directory, without modifying any file.
    pub fn saved_cluster(dir: &Path) -> Result<Option<Cluster>, OpenError> {
        DirectoryLock::check_unused(dir)?;
        Self::last_saved_cluster(dir)
    }

    /// Like [`Self::saved_cluster`], but the node may be running, and may have a newer state.
    pub fn last_saved_cluster(dir: &Path) -> Result<Option<Cluster>, OpenError> {
        cluster_file::read(dir)
    }

    /// Reports what [`OpenedStore::read_back`] would find, without modifying the data directory `dir`.
    pub fn compare(
        (dir, owner): (&Path, &Identity),
        old: &Path,
        policy: impl Fn(&Key) -> Policy,
        mut report: impl FnMut(&Key, Novelty),
    ) -> Result<u64, ReadBackError> {
        let remains = OldRecords::open(old, owner)?;
        let mut own = Remains::open(&find_engine(dir, owner)?)?.records().peekable();

        let mut unreadable = 0;
        for entry in remains.records() {
            let entry = entry?;

            // Both stores are read in key order, so one pass over this one finds every match.
            let mut held = Siblings::default();
            while let Some(stored) = own.next_if(|next| !matches!(next, Ok(next) if next.key > entry.key)) {
                let stored = stored?;
                if stored.key == entry.key
                    && let Some((_, siblings)) = decode(&stored.key, stored.value)
                {
                    held = siblings;
                }
            }

            match decode(&entry.key, entry.value) {
                Some((key, siblings)) => report(&key, novelty(&held, &siblings, policy(&key))),
                None => unreadable += 1,
            }
        }
        Ok(unreadable + remains.gaps())
    }
}

/// Commits and syncs `batch` if it has changes. Fails rather than use the disk's reserve.
fn commit_durably(engine: &Engine, batch: Batch<'_>) -> Result<(), ReadBackError> {
    let allowed = engine.db.allowed_updates();
    if !batch.has_changes() {
        return Ok(());
    }
    if allowed != AllowedUpdates::Everything {
        return Err(ReadBackError::NoRoom);
    }

    batch.commit()?;
    Ok(engine.sync()?)
}

fn decode(disk_key: &[u8], encoded: Slice) -> Option<(Key, Siblings)> {
    let key = decode_key(disk_key).ok()?;
    let record = decode_with_checksum(disk_key, &Bytes::from(encoded)).ok()?;
    Some((key, record.siblings))
}

/// Returns the path of the engine in `old`. Fails if it belongs to another cluster.
fn find_engine(old: &Path, own: &Identity) -> Result<PathBuf, ReadBackError> {
    let has_records = |path: &PathBuf| path.join(Keyspace::Records.name()).is_dir();
    let found = [engine::directory(old), old.to_owned()]
        .into_iter()
        .find(has_records);
    let path = found.ok_or_else(|| ReadBackError::NoEngine(old.display().to_string()))?;

    check_cluster(&path.join(".."), old, own)?;
    Ok(path)
}

/// The records may come from any node of the same cluster.
fn check_cluster(dir: &Path, old: &Path, own: &Identity) -> Result<(), OpenError> {
    let Ok(Some((owner, _))) = Identity::read(dir) else {
        return Ok(());
    };
    let owner = Identity {
        node: own.node.clone(),
        ..owner
    };
    own.check_owner(&owner, old)
}

/// What is still readable in an engine or a backup.
enum OldRecords {
    Engine(Box<Remains>),
    Backup { layers: Layers, gaps: Cell<u64> },
}

impl OldRecords {
    fn open(old: &Path, own: &Identity) -> Result<Self, ReadBackError> {
        if !Layers::exist(old) {
            return Ok(Self::Engine(Box::new(Remains::open(&find_engine(old, own)?)?)));
        }
        check_cluster(old, old, own)?;
        Ok(Self::Backup {
            layers: Layers::open(old)?,
            gaps: Cell::new(0),
        })
    }

    fn records(&self) -> Box<dyn Iterator<Item = Result<Entry<Slice>, EngineError>> + '_> {
        match self {
            Self::Engine(remains) => Box::new(remains.records()),
            Self::Backup { layers, gaps } => {
                let records = layers.records();
                let readable =
                    records.filter_map(|entry| entry.inspect_err(|_| gaps.update(|gaps| gaps + 1)).ok());
                Box::new(readable.map(to_entry).map(Ok))
            }
        }
    }

    /// Returns the number of unreadable ranges that [`records`](Self::records) has met.
    fn gaps(&self) -> u64 {
        match self {
            Self::Engine(remains) => remains.gaps(),
            Self::Backup { gaps, .. } => gaps.get(),
        }
    }
}

fn novelty(held: &Siblings, old: &Siblings, policy: Policy) -> Novelty {
    if held.is_empty() && old.is_found() {
        Novelty::NewKey
    } else if held.merge(old, policy).digest() == held.digest() {
        Novelty::Known
    } else {
        Novelty::NewVersion
    }
}
