use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use cartwheel_core::id::{NodeId, StoreId};
use cartwheel_core::membership::Cluster;
use cartwheel_core::replica::HintTotal;

use crate::boot::BootFile;
use crate::cluster_file;
use crate::engine::{self, Engine, Indexing};
use crate::error::OpenError;
use crate::fault::Faults;
use crate::file_system::{self, TEMPORARY, parent_of, sync_directory};
use crate::identity::Identity;
use crate::lock::{DirectoryLock, LOCK_FILE};
use crate::permissions::{create_private_directory, restrict_access};
use crate::salvage;
use crate::upgrade::upgrade;

/// The maximum time until a closed store has released its directory. A backup that ends early first deletes its copy.
const SET_ASIDE_TIMEOUT: Duration = Duration::from_secs(30);

const OLD_PREFIX: &str = "old-";

#[derive(Debug)]
pub enum Store {}

/// A store whose workers have not started yet. The new boot number of its directory is already durable.
pub struct OpenedStore {
    /// A directory that has lost data gets a new id.
    pub store: StoreId,
    /// The number of this boot, counted from 1.
    pub number: u64,
    /// The first boot since which every stop was clean. After a crash, this is `number` itself.
    pub continuous_since: u64,
    pub hint_totals: Vec<(NodeId, HintTotal)>,
    /// The last cluster state that was saved. It is `None` on a new disk, and after a loss of data.
    pub cluster: Option<Cluster>,
    pub(crate) engine: Arc<Engine>,
    pub(crate) boot: BootFile,
}

impl Store {
    /// Opens the data directory `dir` of `identity`. The function creates it if it is missing or empty. After an error,
    /// nothing else has changed.
    ///
    /// A directory that has lost data (its engine, its boot file, or durable commits) gets a new store id, and the
    /// store logs a warning. The node must not treat such a directory as the store that it was.
    pub fn open(dir: &Path, identity: &Identity) -> Result<OpenedStore, OpenError> {
        Self::open_indexed(dir, identity, Indexing::default())
    }

    /// Opens the store as [`open`](Self::open) does, and adds secondary indexes. If another indexer built the existing
    /// index, or if there is none, the store builds the index again.
    pub fn open_indexed(
        dir: &Path,
        identity: &Identity,
        indexing: Indexing,
    ) -> Result<OpenedStore, OpenError> {
        identity.validate()?;
        prepare(dir)?;
        let (lock, known) = take_over(dir, identity)?;
        restrict_access(dir);
        let boot = or_if_damaged(BootFile::read(dir), None)?;
        let (engine, store) = match known {
            Some(store) if engine::exists(dir)? => {
                let engine = Engine::open(dir, lock, indexing)?;
                let store = check_for_loss(dir, identity, &engine, store, boot)?;
                (engine, store)
            }
            known => {
                let store = create(dir, identity, known.is_some())?;
                (Engine::open(dir, lock, indexing)?, store)
            }
        };
        let boot = BootFile::next_boot(boot, store, engine.durable_commits());
        boot.write(dir)?;
        let BootFile { number, continuous_since, .. } = boot;
        tracing::info!(dir = %dir.display(), store = store.0, number, continuous_since, "opened the data directory");
        let unreadable = |_| match engine.is_damaged() {
            true => OpenError::Blocks { path: engine.path().to_owned() },
            false => engine.damage_error("its hints cannot be read".into()),
        };
        if engine.damage_report.is_loss()
            && let Err(error) = engine.db.acknowledge_losses()
        {
            tracing::warn!(%error, "the next start will take this store for one that lost data once more");
        }
        let hint_totals = engine.hint_totals().map_err(unreadable)?;
        let cluster = cluster_file::read(dir)?;
        engine.complete_tombstones();
        engine.complete_index()?;
        let engine = Arc::new(engine);
        Ok(OpenedStore { store, number, continuous_since, hint_totals, cluster, engine, boot })
    }

    /// Returns the owner of a data directory or a backup. `None`: there is no identity file.
    pub fn owner(dir: &Path) -> Result<Option<Identity>, OpenError> {
        Ok(Identity::read(dir)?.map(|(owner, _)| owner))
    }

    /// Renames the data directory `dir`, so that the next start begins with an empty one. It returns the new path. A link
    /// or a mount point must stay where it is, so its content moves to a directory `old-1` inside it.
    ///
    /// A backup can keep a closed store open for a moment, and the engine accesses its files by their paths. So this
    /// function waits until the directory is released. Otherwise, the old engine would change the files of the new one.
    pub fn set_aside(dir: &Path) -> io::Result<PathBuf> {
        Self::set_aside_within(dir, SET_ASIDE_TIMEOUT)
    }

    pub(crate) fn set_aside_within(dir: &Path, timeout: Duration) -> io::Result<PathBuf> {
        let _lock = DirectoryLock::acquire_within(dir, timeout).map_err(io::Error::other)?;
        let is_link = dir.components().as_path().is_symlink();
        if !is_link && let Ok(aside) = file_system::set_aside(dir, "old") {
            sync_directory(parent_of(&aside))?;
            return Ok(aside);
        }
        let mut names = data_files(dir)?;
        // Without its engine, the rest counts as a store that has lost its data, if it still has its identity.
        names.sort_by_key(|name| (name != "engine", name == "identity"));
        let aside = file_system::first_free(|number| dir.join(format!("{OLD_PREFIX}{number}")));
        create_durably(&aside)?;
        file_system::move_entries(dir, &aside, &names)?;
        Ok(aside)
    }
}

impl OpenedStore {
    /// Keeps `bytes` of the disk free. With less free space, the store refuses updates, which then have changed
    /// nothing. It still accepts deletes while at least half of `bytes` is free. The default, 0, switches the check off.
    pub fn keep_free(&self, bytes: u64) {
        self.engine.db.disk_space().keep_free(bytes);
    }

    /// Lets a test change the entries of one keyspace. The other keyspaces stay unchanged.
    #[doc(hidden)]
    pub fn tamper(&self, keyspace: &str, change: impl FnOnce(&mut BTreeMap<Vec<u8>, Vec<u8>>)) {
        self.engine.tamper(keyspace, change);
    }

    /// Limits the memory for new writes and the size of each table to `bytes`, so that a test with little data has many
    /// tables.
    #[doc(hidden)]
    pub fn set_memory_max(&self, bytes: u64) {
        self.engine.db.set_memory_max(bytes);
    }

    #[doc(hidden)]
    pub fn faults(&self) -> Faults {
        self.engine.faults.clone()
    }
}

/// Locks `dir`, completes an interrupted salvage, checks that the data belongs to `identity`, and upgrades it. The function
/// returns the lock, and the store id if there is an identity file.
pub fn take_over(dir: &Path, identity: &Identity) -> Result<(DirectoryLock, Option<StoreId>), OpenError> {
    let lock = DirectoryLock::acquire(dir)?;
    salvage::complete_interrupted(dir)?;
    // A damaged file still shows that there was a store, so it counts as that of `identity`. The engine also contains the
    // identity of its owner.
    let known = or_if_damaged(Identity::read(dir), Some((identity.clone(), StoreId(0))))?;
    let Some((found, store)) = known else { return Ok((lock, None)) };
    identity.check_owner(&found, &Identity::path(dir))?;
    upgrade(dir, identity, store)?;
    Ok((lock, Some(store)))
}

/// Logs the damage of a file, and returns `instead`.
fn or_if_damaged<T>(read: Result<Option<T>, OpenError>, instead: Option<T>) -> Result<Option<T>, OpenError> {
    match read {
        Err(error @ OpenError::Damaged { .. }) => {
            tracing::error!(%error, "a file beside the engine is unusable");
            Ok(instead)
        }
        read => read,
    }
}

fn create_durably(dir: &Path) -> io::Result<()> {
    if dir.is_dir() {
        return Ok(());
    }
    let parent = parent_of(dir);
    create_durably(parent)?;
    create_private_directory(dir)?;
    sync_directory(parent)
}

/// Creates `dir` if it is missing. It refuses a directory that contains files but no identity file.
fn prepare(dir: &Path) -> Result<(), OpenError> {
    if dir.exists() && !dir.is_dir() {
        return Err(OpenError::NotADirectory { path: dir.to_owned() });
    }
    create_durably(dir).map_err(OpenError::io("create", dir))?;
    if Identity::path(dir).exists() {
        return Ok(());
    }
    match data_files(dir).map_err(OpenError::io("list", dir))?.first() {
        Some(name) => {
            Err(OpenError::Foreign { path: dir.to_owned(), found: name.to_string_lossy().into_owned() })
        }
        None => Ok(()),
    }
}

/// Lists `dir`, except for what an empty data directory may contain: the remains of a first start that has crashed, old data
/// that was put aside, and the `lost+found` of a mount point.
pub fn data_files(dir: &Path) -> io::Result<Vec<OsString>> {
    let is_ignored = |name: &str| {
        [LOCK_FILE, &format!("identity{TEMPORARY}"), "lost+found"].contains(&name)
            || name.strip_prefix(OLD_PREFIX).is_some_and(|number| number.parse::<u32>().is_ok())
    };
    let mut names = fs::read_dir(dir)?.map(|entry| Ok(entry?.file_name())).collect::<io::Result<Vec<_>>>()?;
    names.retain(|name| !name.to_str().is_some_and(is_ignored));
    Ok(names)
}

/// Creates an empty engine. The identity file is written first: it marks the directory as one of Cartwheel's, even if a
/// crash prevents the following steps.
fn create(dir: &Path, identity: &Identity, had_identity: bool) -> Result<StoreId, OpenError> {
    let store = new_store_id()?;
    // A store that has lost its data must not keep the cluster state: the node has to ask its peers for the state, and
    // to recover the lost records.
    cluster_file::remove(dir)?;
    if had_identity {
        warn_of_loss(dir, store, "its engine data is gone");
    }
    identity.write(dir, store)?;
    engine::create(dir, identity, store)?;
    Ok(store)
}

/// Checks whether the engine is still complete and belongs to `store`. If the identity file, the engine and the boot file
/// show that the directory is not in the state in which the store left it, the data gets a new store id. The function
/// returns the id.
fn check_for_loss(
    dir: &Path,
    identity: &Identity,
    engine: &Engine,
    store: StoreId,
    boot: Option<BootFile>,
) -> Result<StoreId, OpenError> {
    let found = &engine.damage_report;
    let loss = if found.is_loss() {
        tracing::error!(engine = %engine.path().display(), %found, "the journal is damaged");
        Some("batches of its journal that were durable cannot be read")
    } else {
        if found.torn.is_some() {
            tracing::info!(engine = %engine.path().display(), %found, "cut off what was being written last");
        }
        let (owner, of_engine) = engine.identity()?;
        identity.check_owner(&owner, engine.path())?;
        match boot {
            None => Some("its boot file is gone"),
            _ if store != of_engine => Some("its engine data is another store's"),
            Some(boot) if store != boot.store => Some("its boot file is another store's"),
            Some(boot) if engine.commits() < boot.commits => {
                Some("its engine lost commits that were durable")
            }
            Some(_) => None,
        }
    };
    let Some(loss) = loss else { return Ok(store) };
    // The following writes can free the damaged part of the journal, and then it does not show the loss any more. But as
    // long as the boot file is missing, each start treats the directory as one that has lost data, and does all this
    // again. `open` writes the file after the last step.
    BootFile::remove(dir)?;
    let store = new_store_id()?;
    warn_of_loss(dir, store, loss);
    cluster_file::remove(dir)?;
    engine.set_owner(identity, store)?;
    engine.rebuild_indexes().map_err(OpenError::engine(engine.path()))?;
    identity.write(dir, store)?;
    Ok(store)
}

fn warn_of_loss(dir: &Path, store: StoreId, loss: &'static str) {
    let dir = dir.display();
    tracing::warn!(%dir, store = store.0, loss, "the data directory lost data; it goes on as a new store");
}

fn new_store_id() -> Result<StoreId, OpenError> {
    Ok(StoreId(getrandom::u64()?))
}
