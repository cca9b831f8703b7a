//! Opening a data directory, and quarantining one.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use std::{fs, io};

use cartwheel_core::id::{NodeId, StoreId};
use cartwheel_core::membership::Cluster;
use cartwheel_core::replica::HintTotal;

use crate::database::{ALL_TOKENS, Gaps, Keyspace};
use crate::directory::boot::BootFile;
use crate::directory::cluster_file;
use crate::directory::identity::Identity;
use crate::directory::lock::{DirectoryLock, LOCK_FILE};
use crate::engine::fault::Faults;
use crate::engine::scrub::ScrubSettings;
use crate::engine::{self, Engine, Indexing};
use crate::error::OpenError;
use crate::lifecycle::repair::{Witnesses, check_and_repair};
use crate::lifecycle::upgrade::upgrade;
use crate::lifecycle::{rebuild, staging};
use crate::system::file_system::{self, TEMPORARY, parent_of, sync_directory};
use crate::system::permissions::{check_access_except, create_private_directory, restrict_access};

/// How long a closed store may take to release its directory. An aborted backup deletes its copy first.
const SET_ASIDE_TIMEOUT: Duration = Duration::from_secs(30);

const OLD_PREFIX: &str = "old-";

/// The namespace for operations on a data directory whose store is not running.
#[derive(Debug)]
pub enum Store {}

/// A store whose workers have not started yet. Its new boot count is already durable.
pub struct OpenedStore {
    /// The store ID. A directory that has lost data gets a new one.
    pub store: StoreId,
    /// The boot count, starting at 1.
    pub number: u64,
    /// The earliest boot since which every stop has been clean. After a crash, this equals `number`.
    pub continuous_since: u64,
    pub hint_totals: Vec<(NodeId, HintTotal)>,
    /// The last saved cluster state, or `None` on a new disk or if both of its files are lost.
    pub cluster: Option<Cluster>,
    pub(crate) engine: Arc<Engine>,
    pub(crate) boot: BootFile,
}

impl Store {
    /// Opens the data directory `dir` for `identity`, creating it if it is missing or empty.
    ///
    /// A directory that has lost data (its engine, its boot file, or durable commits) gets a new store ID,
    /// and a warning is logged. On start, the store tells the core which partitions are affected.
    pub fn open(dir: &Path, identity: &Identity) -> Result<OpenedStore, OpenError> {
        Self::open_indexed(dir, identity, Indexing::default())
    }

    /// Like [`open`](Self::open), but with secondary indexes. The index is rebuilt if it is missing or was
    /// built by a different indexer.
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
            let witnesses = Witnesses {
                store: known,
                boot,
                cluster: cluster.as_ref(),
            };
            let store = check_and_repair(&engine, identity, &witnesses)?;
            (engine, store)
        } else {
            let store = create(dir, identity, cluster.is_some())?;
            (Engine::open(dir, lock, indexing)?, store)
        };

        engine
            .build_missing_indexes()
            .map_err(OpenError::engine(engine.path()))?;
        if let Some(cluster) = &cluster {
            adopt_cluster(&engine, cluster);
        }

        if boot.is_some_and(|boot| !boot.is_stopped) {
            tracing::warn!(
                dir = %dir.display(),
                "the last run had an unclean stop, such as a crash, a power cut or a disk error, or this is a \
                 copy of a running node's data; the node recovers by itself"
            );
        }

        let boot = BootFile::next_boot(boot, store, engine.durable_commits());
        boot.write(dir)?;
        let BootFile {
            number,
            continuous_since,
            ..
        } = boot;
        tracing::info!(dir = %dir.display(), store = store.0, number, continuous_since, "opened the data directory");

        let hint_totals = engine.hint_totals().map_err(|_| unreadable_hints(&engine))?;
        engine.complete_tombstones();
        engine.complete_index()?;

        let engine = Arc::new(engine);
        Ok(OpenedStore {
            store,
            number,
            continuous_since,
            hint_totals,
            cluster,
            engine,
            boot,
        })
    }

    /// Returns the owner of a data directory or a backup, or `None` if there is no identity file.
    pub fn owner(dir: &Path) -> Result<Option<Identity>, OpenError> {
        Ok(Identity::read(dir)?.map(|(owner, _)| owner))
    }

    /// Fails if `identity` could not open `dir`, as far as that shows without changing or locking anything.
    pub fn check(dir: &Path, identity: &Identity) -> Result<(), OpenError> {
        identity.validate()?;
        check_contents(dir)?;
        check_access_except(dir, |name| is_numbered(name, OLD_PREFIX))?;
        if let Some((found, _)) = unless_damaged(Identity::read(dir))? {
            identity.check_owner(&found, &Identity::path(dir))?;
        }
        unless_damaged(BootFile::read(dir))?;
        Ok(())
    }

    /// Returns where [`set_aside`](Self::set_aside) has put earlier contents of `dir`.
    pub fn quarantined(dir: &Path) -> Vec<PathBuf> {
        let name = dir.file_name().unwrap_or_default().to_string_lossy();
        let places = [
            (parent_of(dir), format!("{name}.{OLD_PREFIX}")),
            (dir, OLD_PREFIX.to_owned()),
        ];

        let mut found = Vec::new();
        for (parent, prefix) in places {
            for entry in fs::read_dir(parent).into_iter().flatten().flatten() {
                if is_numbered(&entry.file_name().to_string_lossy(), &prefix) {
                    found.push(entry.path());
                }
            }
        }
        found.sort();
        found
    }

    /// Quarantines the data directory `dir` by renaming it, so that the next start begins with an empty one,
    /// and returns the new path. A symlink or mount point has to stay in place, so its contents are moved to
    /// a subdirectory such as `old-1` instead.
    ///
    /// Waits until the directory is released, because a backup can briefly keep a closed store open. The
    /// engine accesses its files by path, so the old engine would otherwise modify the files of the new one.
    pub fn set_aside(dir: &Path) -> io::Result<PathBuf> {
        Self::set_aside_within(dir, SET_ASIDE_TIMEOUT)
    }

    pub(crate) fn set_aside_within(dir: &Path, timeout: Duration) -> io::Result<PathBuf> {
        let _lock = DirectoryLock::acquire_within(dir, timeout).map_err(io::Error::other)?;
        staging::abandon(dir)?;

        let is_link = dir.components().as_path().is_symlink();
        if !is_link && let Ok(aside) = file_system::set_aside(dir, "old") {
            sync_directory(parent_of(&aside))?;
            return Ok(aside);
        }

        let mut names = data_files(dir)?;
        // The engine moves first and the identity file last. If a crash interrupts this, the next start finds
        // an identity file without an engine, and treats that as a store that has lost its data.
        names.sort_by_key(|name| (name != "engine", name == "identity"));
        let aside = file_system::first_free(|number| dir.join(format!("{OLD_PREFIX}{number}")));
        create_durably(&aside)?;
        file_system::move_entries(dir, &aside, &names)?;
        Ok(aside)
    }
}

impl OpenedStore {
    /// Reserves `bytes` of free disk space. Below that, the store rejects updates without applying them,
    /// though it still accepts deletes while at least 5/8 of `bytes` is free. The default, 0, disables the
    /// check.
    pub fn keep_free(&self, bytes: u64) {
        self.engine.db.disk_space().keep_free(bytes);
    }

    /// Enables periodic scrubs. By default, the store is scrubbed only on request.
    pub fn scrub_regularly(&self, settings: ScrubSettings) {
        self.engine.scrub.configure(settings);
    }

    /// Adds the number of damaged files that the store has found, and will find, to `total`, which can
    /// outlive the store.
    pub fn count_damage_in(&self, total: Arc<AtomicU64>) {
        let found = std::mem::replace(&mut *self.engine.damages.lock(), total);
        self.engine.count_damage(found.load(Ordering::Relaxed));
    }

    /// Lets a test change the entries of one keyspace. The other keyspaces stay unchanged.
    pub fn tamper(&self, keyspace: &str, change: impl FnOnce(&mut BTreeMap<Vec<u8>, Vec<u8>>)) {
        self.engine.tamper(keyspace, change);
    }

    /// Caps the memory for new writes and the size of each table at `bytes`, so that a test with little data
    /// produces many tables.
    pub fn set_memory_max(&self, bytes: u64) {
        self.engine.db.set_memory_max(bytes);
    }

    pub fn faults(&self) -> Faults {
        self.engine.faults.clone()
    }
}

/// Locks `dir`, completes an interrupted rebuild, checks that the data belongs to `identity`, and upgrades
/// it. Returns the lock, and the store ID if the identity file is readable.
pub fn take_over(dir: &Path, identity: &Identity) -> Result<(DirectoryLock, Option<StoreId>), OpenError> {
    let lock = DirectoryLock::acquire(dir)?;
    rebuild::complete_interrupted(dir)?;

    // A damaged identity file is no obstacle: the engine also names its owner, which the repair checks.
    let known = unless_damaged(Identity::read(dir))?;
    if let Some((found, _)) = &known {
        identity.check_owner(found, &Identity::path(dir))?;
    }

    let store = known.map(|(_, store)| store);
    upgrade(dir, identity, store.unwrap_or(StoreId(0)))?;
    Ok((lock, store))
}

fn unreadable_hints(engine: &Engine) -> OpenError {
    if engine.is_damaged() {
        OpenError::Blocks {
            path: engine.path().to_owned(),
        }
    } else {
        engine.damage_error("its hints cannot be read".into())
    }
}

/// Logs a damaged file and treats it as missing.
fn unless_damaged<T>(read: Result<Option<T>, OpenError>) -> Result<Option<T>, OpenError> {
    match read {
        Err(error @ OpenError::Damaged { .. }) => {
            tracing::error!(%error, "a metadata file in the data directory is unusable");
            Ok(None)
        }
        read => read,
    }
}

pub fn create_durably(dir: &Path) -> io::Result<()> {
    if dir.is_dir() {
        return Ok(());
    }

    let parent = parent_of(dir);
    create_durably(parent)?;
    create_private_directory(dir)?;
    sync_directory(parent)
}

/// Creates `dir` if it is missing.
fn prepare(dir: &Path) -> Result<(), OpenError> {
    check_contents(dir)?;
    create_durably(dir).map_err(OpenError::io("create", dir))
}

/// Rejects a non-empty directory that has neither an identity file nor an engine.
fn check_contents(dir: &Path) -> Result<(), OpenError> {
    let existing = dir.ancestors().find(|path| path.exists());
    if let Some(file) = existing.filter(|path| !path.is_dir()) {
        return Err(OpenError::NotADirectory {
            path: file.to_owned(),
        });
    }
    Store::check_no_unfinished_restore(dir)?;
    if crate::layers::Layers::exist(dir) {
        return Err(OpenError::Backup { path: dir.to_owned() });
    }

    let has_engine = engine::directory(dir).join(Keyspace::Records.name()).is_dir();
    if !dir.exists() || Identity::path(dir).exists() || has_engine {
        return Ok(());
    }
    match data_files(dir).map_err(OpenError::io("list", dir))?.first() {
        Some(name) => Err(OpenError::Foreign {
            path: dir.to_owned(),
            found: name.to_string_lossy().into_owned(),
        }),
        None => Ok(()),
    }
}

/// Lists `dir`, except for what an empty data directory may contain.
pub fn data_files(dir: &Path) -> io::Result<Vec<OsString>> {
    let mut names = fs::read_dir(dir)?
        .map(|entry| Ok(entry?.file_name()))
        .collect::<io::Result<Vec<_>>>()?;
    names.retain(|name| !name.to_str().is_some_and(is_ignored));
    Ok(names)
}

/// Returns whether an empty data directory may contain `name`: leftovers from a first start that crashed,
/// quarantined data, and a mount point's `lost+found`.
fn is_ignored(name: &str) -> bool {
    is_numbered(name, OLD_PREFIX)
        || [LOCK_FILE, &format!("identity{TEMPORARY}"), "lost+found"].contains(&name)
}

fn is_numbered(name: &str, prefix: &str) -> bool {
    name.strip_prefix(prefix)
        .is_some_and(|number| number.parse::<u32>().is_ok())
}

/// Creates an empty engine. The identity file is written first, so that the directory is marked as
/// Cartwheel's even if a crash interrupts the remaining steps. `knows_cluster` implies that the node had an
/// engine before.
fn create(dir: &Path, identity: &Identity, knows_cluster: bool) -> Result<StoreId, OpenError> {
    let store = StoreId(getrandom::u64()?);
    if knows_cluster {
        let dir = dir.display();
        let loss = "its engine data is missing";
        tracing::warn!(%dir, store = store.0, loss, "the data directory lost data; it continues as a new store");
    }

    identity.write(dir, store)?;
    let gaps = Gaps {
        tokens: vec![ALL_TOKENS],
        may_hold_reaped: false,
        is_repaired: true,
    };
    engine::create(dir, identity, store, knows_cluster.then_some(gaps))?;
    Ok(store)
}

/// Records the fence of `cluster` in the removal log, and replaces a missing or damaged copy of the state.
/// Neither is essential, so a full disk does not prevent the store from opening.
fn adopt_cluster(engine: &Engine, cluster: &Cluster) {
    let dir = engine.data_directory();
    *engine.saved_cluster.lock() = Some(Arc::new(cluster.clone()));
    engine.count_damage(u64::from(cluster_file::has_damage(dir)));

    let secured = engine.db.secure_removals(cluster.fence);
    let copied = if cluster_file::are_intact(dir) {
        Ok(())
    } else {
        cluster_file::write(dir, cluster)
    };
    if let Err(error) = secured.and(copied.map_err(Into::into)) {
        tracing::warn!(%error, "the store is less protected against damage until the cluster state is \
            saved again");
    }
}
