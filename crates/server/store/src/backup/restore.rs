//! Restoring a backup. It is copied to a [staging] directory, verified there, and only then moved into place.

use std::ffi::{OsStr, OsString};
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use cartwheel_core::id::StoreId;
use cartwheel_core::membership::Cluster;
use thiserror::Error;

use crate::backup::FILES;
use crate::backup::unpack::build_engine;
use crate::directory::boot::BootFile;
use crate::directory::cluster_file;
use crate::directory::identity::Identity;
use crate::directory::lock::DirectoryLock;
use crate::engine;
use crate::error::{EngineError, OpenError};
use crate::layers::{self, Layers};
use crate::lifecycle::open::{Store, data_files};
use crate::lifecycle::staging;
use crate::lifecycle::upgrade::upgrade;
use crate::system::file_system::{copy_file, move_entries, sync_directory};
use crate::system::permissions::create_private_directory;

/// Why a restore failed. A restore that fails after it has begun to copy leaves its staging directory behind,
/// which keeps the node from starting with an empty store.
#[derive(Debug, Error)]
pub enum RestoreError {
    #[error("{}: not a backup: it has no identity file", path.display())]
    NoBackup { path: PathBuf },
    #[error("{}: it already contains data; move it away first", path.display())]
    Occupied { path: PathBuf },
    #[error("{}: it already contains data, and its node is running; stop the node, then move the data \
             away", path.display())]
    InUse { path: PathBuf },
    #[error("{} cannot be restored: {reason}; use another copy of it, or another backup", path.display())]
    Broken { path: PathBuf, reason: String },
    #[error(transparent)]
    Backup(#[from] OpenError),
    #[error("{}: a restore keeps its unfinished copy there; name the backup, or move it elsewhere", path.display())]
    Staged { path: PathBuf },
    #[error("{}: {source}; fix that, then run the restore again", path.display())]
    Io { path: PathBuf, source: io::Error },
}

impl RestoreError {
    /// Wraps `error`, rewriting the paths in `copy` to those in `backup`, which are what the user knows.
    fn broken(backup: &Path, copy: &Path, error: &OpenError) -> Self {
        let reason = error
            .to_string()
            .replace(&*copy.to_string_lossy(), &backup.to_string_lossy());
        Self::Broken {
            path: backup.to_owned(),
            reason,
        }
    }
}

impl Store {
    /// Prepares `dir` for a node that has no data in its cluster's backup, and so has to start with an empty
    /// store. Deletes what an interrupted restore has left, which would prevent that start. Fails if `dir`
    /// contains any other data.
    pub fn restore_as_empty(dir: &Path) -> Result<(), RestoreError> {
        let leftovers = check_only_leftovers(dir, None)?;

        let partial = staging::path(dir);
        let failed = |source| RestoreError::Io {
            path: partial.clone(),
            source,
        };
        undo_interrupted_restore(dir, &partial, &leftovers).map_err(failed)?;
        fs::remove_dir(&partial).map_err(failed)
    }

    /// Copies a backup to the data directory `dir`, which must be missing or empty, and makes `identity` its
    /// owner. If the backup belongs to another identity, the copy gets a new store ID. `change` modifies the
    /// cluster state in the copy.
    pub fn restore(
        backup: &Path,
        dir: &Path,
        identity: &Identity,
        change: impl FnOnce(Cluster) -> Cluster,
    ) -> Result<(), RestoreError> {
        identity.validate()?;
        let no_backup = || RestoreError::NoBackup {
            path: backup.to_owned(),
        };
        let (owner, store) = Identity::read(backup)?.ok_or_else(no_backup)?;
        if is_staged(backup, dir) {
            return Err(RestoreError::Staged {
                path: backup.to_owned(),
            });
        }
        let leftovers = check_only_leftovers(dir, Some(backup))?;

        let partial = staging::path(dir);
        let failed = |source| RestoreError::Io {
            path: partial.clone(),
            source,
        };
        undo_interrupted_restore(dir, &partial, &leftovers).map_err(failed)?;

        if let Err(error) = prepare_copy(backup, &partial, (&owner, store), identity, change) {
            // This only frees the space, so the first error matters more.
            drop(staging::reset(&partial, dir));
            return Err(error);
        }
        staging::commit(&partial, dir).map_err(failed)
    }

    /// Fails if a restore to `dir` has begun, and `dir` has no data that a node could start with.
    pub fn check_no_unfinished_restore(dir: &Path) -> Result<(), OpenError> {
        if Identity::path(dir).exists() {
            return Ok(());
        }

        let partial = if staging::inside(dir).exists() {
            staging::inside(dir)
        } else if staging::beside(dir).is_dir() && !engine::directory(dir).exists() {
            staging::beside(dir)
        } else {
            return Ok(());
        };

        let mut leftovers = vec![partial];
        for name in data_files(dir).unwrap_or_default() {
            if is_backup_entry(&name) {
                leftovers.push(dir.join(name));
            }
        }
        Err(OpenError::UnfinishedRestore {
            path: dir.to_owned(),
            leftovers,
        })
    }
}

fn is_backup_entry(name: &OsStr) -> bool {
    name == "engine" || FILES.iter().any(|file| name == *file)
}

/// Returns whether `backup` lies in a staging directory of `dir`, which a restore empties.
fn is_staged(backup: &Path, dir: &Path) -> bool {
    let Ok(backup) = fs::canonicalize(backup) else {
        return false;
    };
    let places = [staging::inside(dir), staging::beside(dir)];
    places
        .iter()
        .flat_map(fs::canonicalize)
        .any(|place| backup.starts_with(place))
}

/// Checks that `dir` contains nothing but the entries that an interrupted restore has moved there, and
/// returns their names. Besides the usual files of a backup, those can be any entries of `backup`.
fn check_only_leftovers(dir: &Path, backup: Option<&Path>) -> Result<Vec<OsString>, RestoreError> {
    let mut names = data_files(dir).unwrap_or_default();
    names.retain(|name| name != staging::PARTIAL);
    if !names.is_empty() && DirectoryLock::check_unused(dir).is_err() {
        return Err(RestoreError::InUse { path: dir.to_owned() });
    }

    // A restore moves the identity file last, so an unfinished move leaves it in the staging directory. An
    // entry that is still there too has not been moved, so its namesake in `dir` came from elsewhere.
    let partial = staging::inside(dir);
    let was_moving = Identity::path(&partial).exists();
    for name in &names {
        let is_of_backup = is_backup_entry(name) || backup.is_some_and(|backup| backup.join(name).exists());
        if !was_moving || !is_of_backup || partial.join(name).exists() {
            return Err(RestoreError::Occupied { path: dir.to_owned() });
        }
    }
    Ok(names)
}

/// Moves `leftovers` from `dir` back to the staging directory `partial`, and then empties or creates that.
fn undo_interrupted_restore(dir: &Path, partial: &Path, leftovers: &[OsString]) -> io::Result<()> {
    move_entries(dir, partial, leftovers)?;
    staging::reset(partial, dir)
}

/// Copies `backup` to `partial`, verifies the copy, and adapts it to `identity`.
fn prepare_copy(
    backup: &Path,
    partial: &Path,
    (owner, store): (&Identity, StoreId),
    identity: &Identity,
    change: impl FnOnce(Cluster) -> Cluster,
) -> Result<(), RestoreError> {
    let failed = |source| RestoreError::Io {
        path: partial.to_owned(),
        source,
    };
    copy(backup, partial).map_err(failed)?;
    if Layers::exist(backup) {
        let cluster = cluster_file::read(backup)?;
        let fence = cluster.map_or(0, |cluster| cluster.fence);
        build_engine(backup, partial, (owner, store), fence).map_err(|error| match error {
            EngineError::Damaged(reason) => RestoreError::Broken {
                path: backup.to_owned(),
                reason,
            },
            error => failed(io::Error::other(error)),
        })?;
    }
    check_copy(partial, owner, store).map_err(|source| RestoreError::broken(backup, partial, &source))?;

    if let Some(cluster) = cluster_file::read(partial)? {
        cluster_file::write(partial, &change(cluster)).map_err(failed)?;
    }
    if owner != identity {
        change_owner(partial, identity)?;
    }
    Ok(())
}

/// Verifies the copy. A format 1 backup is upgraded first, which reads its journal.
fn check_copy(copy: &Path, owner: &Identity, store: StoreId) -> Result<(), OpenError> {
    upgrade(copy, owner, store)?;
    Store::verify(copy, |_| ()).map(drop)
}

/// Makes `identity` the owner of the data in `dir`, with a new store ID. No process may have the directory
/// open.
fn change_owner(dir: &Path, identity: &Identity) -> Result<(), OpenError> {
    let store = StoreId(getrandom::u64()?);
    engine::change_owner(dir, identity, store)?;
    identity.write(dir, store)?;
    match BootFile::read(dir)? {
        Some(boot) => BootFile { store, ..boot }.write(dir),
        None => Ok(()),
    }
}

fn copy(from: &Path, to: &Path) -> io::Result<()> {
    create_private_directory(to)?;
    for name in data_files(from)? {
        if name == staging::PARTIAL || name == layers::FOLDER {
            continue;
        }
        let from = from.join(&name);
        let to = to.join(&name);
        if from.is_dir() {
            copy(&from, &to)?;
        } else {
            copy_file(&from, &to)?;
        }
    }
    sync_directory(to)
}
