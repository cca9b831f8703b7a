use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use cartwheel_core::id::{NodeId, StoreId};
use cartwheel_core::membership::Cluster;
use cartwheel_core::replica::HintTotal;

use crate::boot::BootFile;
use crate::cluster_file;
use crate::database::{ALL_TOKENS, Gaps, Keyspace};
use crate::engine::{self, Engine, Indexing};
use crate::error::OpenError;
use crate::fault::Faults;
use crate::file_system::{self, TEMPORARY, parent_of, sync_directory};
use crate::identity::Identity;
use crate::lock::{DirectoryLock, LOCK_FILE};
use crate::permissions::{create_private_directory, restrict_access};
use crate::rebuild;
use crate::repair::{Witnesses, check_and_repair};
use crate::restore;
use crate::scrub::ScrubSettings;
use crate::sync::lock;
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
    /// The last cluster state that was saved. It is `None` on a new disk, and if both of its files are lost.
    pub cluster: Option<Cluster>,
    pub(crate) engine: Arc<Engine>,
    pub(crate) boot: BootFile,
}

impl Store {
    /// Opens the data directory `dir` of `identity`. The function creates it if it is missing or empty. After an error,
    /// nothing else has changed.
    ///
    /// A directory that has lost data (its engine, its boot file, or durable commits) gets a new store id, and the
    /// store logs a warning. When it starts, it tells the core which partitions are concerned.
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
        let boot = unless_damaged(BootFile::read(dir))?;
        let cluster = cluster_file::read(dir)?;
        let (engine, store) = if engine::exists(dir)? {
            let engine = Engine::open(dir, lock, indexing)?;
            let cluster = cluster.as_ref();
            let store = check_and_repair(&engine, identity, &Witnesses { store: known, boot, cluster })?;
            (engine, store)
        } else {
            let store = create(dir, identity, cluster.is_some())?;
            (Engine::open(dir, lock, indexing)?, store)
        };
        if engine.db.needs_reindex() {
            let rebuilt = engine.rebuild_indexes(&[ALL_TOKENS]).and_then(|()| engine.db.finish_reindex());
            rebuilt.map_err(OpenError::engine(engine.path()))?;
        }
        if let Some(cluster) = &cluster {
            adopt_cluster(&engine, cluster);
        }
        let boot = BootFile::next_boot(boot, store, engine.durable_commits());
        boot.write(dir)?;
        let BootFile { number, continuous_since, .. } = boot;
        tracing::info!(dir = %dir.display(), store = store.0, number, continuous_since, "opened the data directory");
        let unreadable = |_| {
            if engine.is_damaged() {
                OpenError::Blocks { path: engine.path().to_owned() }
            } else {
                engine.damage_error("its hints cannot be read".into())
            }
        };
        let hint_totals = engine.hint_totals().map_err(unreadable)?;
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
        // Without its engine, the rest counts as a store that has lost its data, as long as it has its identity.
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

    /// Without this, the store is scrubbed only on request.
    pub fn scrub_regularly(&self, settings: ScrubSettings) {
        self.engine.scrub.configure(settings);
    }

    /// Adds the damaged files that the store has found, and will find, to `total`. That can outlive the store.
    pub fn count_damage_in(&self, total: Arc<AtomicU64>) {
        let found = std::mem::replace(&mut *lock(&self.engine.damages), total);
        self.engine.count_damage(found.load(Ordering::Relaxed));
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

/// Locks `dir`, completes an interrupted rebuild, checks that the data belongs to `identity`, and upgrades it. The function
/// returns the lock, and the store id if the identity file can be read.
pub fn take_over(dir: &Path, identity: &Identity) -> Result<(DirectoryLock, Option<StoreId>), OpenError> {
    let lock = DirectoryLock::acquire(dir)?;
    rebuild::complete_interrupted(dir)?;
    // The engine also contains the identity of its owner.
    let known = unless_damaged(Identity::read(dir))?;
    if let Some((found, _)) = &known {
        identity.check_owner(found, &Identity::path(dir))?;
    }
    let store = known.map(|(_, store)| store);
    upgrade(dir, identity, store.unwrap_or(StoreId(0)))?;
    Ok((lock, store))
}

/// Logs the damage of a file, which then counts as missing.
fn unless_damaged<T>(read: Result<Option<T>, OpenError>) -> Result<Option<T>, OpenError> {
    match read {
        Err(error @ OpenError::Damaged { .. }) => {
            tracing::error!(%error, "a file beside the engine is unusable");
            Ok(None)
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

/// Creates `dir` if it is missing. It refuses a directory that contains files, but neither an identity file nor an engine.
fn prepare(dir: &Path) -> Result<(), OpenError> {
    if dir.exists() && !dir.is_dir() {
        return Err(OpenError::NotADirectory { path: dir.to_owned() });
    }
    create_durably(dir).map_err(OpenError::io("create", dir))?;
    let has_engine = engine::directory(dir).join(Keyspace::Records.name()).is_dir();
    if Identity::path(dir).exists() || (has_engine && !dir.join(restore::PARTIAL).exists()) {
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
/// crash prevents the following steps. A node that `knows_cluster` has had an engine before.
fn create(dir: &Path, identity: &Identity, knows_cluster: bool) -> Result<StoreId, OpenError> {
    let store = StoreId(getrandom::u64()?);
    if knows_cluster {
        let dir = dir.display();
        let loss = "its engine data is gone";
        tracing::warn!(%dir, store = store.0, loss, "the data directory lost data; it goes on as a new store");
    }
    identity.write(dir, store)?;
    let gaps = Gaps { tokens: vec![ALL_TOKENS], may_hold_reaped: false, is_repaired: true };
    engine::create(dir, identity, store, knows_cluster.then_some(gaps))?;
    Ok(store)
}

/// Lets the log of removals name the fence of `cluster`, and replaces a copy of the state that is missing or damaged. The store
/// works without both, so a full disk does not keep it from opening.
fn adopt_cluster(engine: &Engine, cluster: &Cluster) {
    let dir = engine.data_directory();
    *lock(&engine.saved_cluster) = Some(Arc::new(cluster.clone()));
    engine.count_damage(u64::from(cluster_file::has_damage(dir)));
    let secured = engine.db.secure_removals(cluster.fence);
    let copied = if cluster_file::are_whole(dir) { Ok(()) } else { cluster_file::write(dir, cluster) };
    if let Err(error) = secured.and(copied.map_err(Into::into)) {
        tracing::warn!(%error, "the store is less safe from damage until the cluster's state is saved again");
    }
}
