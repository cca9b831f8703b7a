use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use cartwheel_core::id::StoreId;
use cartwheel_core::membership::Cluster;
use thiserror::Error;

use crate::boot::BootFile;
use crate::cluster_file;
use crate::engine;
use crate::error::OpenError;
use crate::file_system::{copy_file, move_entries, parent_of, remove_directory, sync_directory, with_suffix};
use crate::identity::Identity;
use crate::lock::DirectoryLock;
use crate::open::{Store, data_files};
use crate::permissions::create_private_directory;
use crate::upgrade::upgrade;

pub const PARTIAL: &str = "restore.partial";

/// Why a restore failed. In every case, nothing has been added to the data directory.
#[derive(Debug, Error)]
pub enum RestoreError {
    #[error("{}: not a backup: it has no identity file", path.display())]
    NoBackup { path: PathBuf },
    #[error("{}: it already contains data; move it away first", path.display())]
    Occupied { path: PathBuf },
    #[error("{}: it already contains data, and its node is running; stop the node, then move the data \
             away", path.display())]
    InUse { path: PathBuf },
    #[error("{} cannot be restored: {reason}; copy it again, or use another backup", path.display())]
    Broken { path: PathBuf, reason: String },
    #[error(transparent)]
    Backup(#[from] OpenError),
    #[error("{}: {source}", path.display())]
    Io { path: PathBuf, source: io::Error },
}

impl RestoreError {
    /// Wraps `error`, rewriting the paths in `copy` to those in `backup`, which are what the user knows.
    fn broken(backup: &Path, copy: &Path, error: &OpenError) -> Self {
        let reason = error.to_string().replace(&*copy.to_string_lossy(), &backup.to_string_lossy());
        Self::Broken { path: backup.to_owned(), reason }
    }
}

impl Store {
    /// Checks that `dir` has no data, for a node that the backup of its cluster lacks.
    pub fn restore_as_empty(dir: &Path) -> Result<(), RestoreError> {
        if data_files(dir).is_ok_and(|names| !names.is_empty()) {
            return Err(RestoreError::Occupied { path: dir.to_owned() });
        }
        Ok(())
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
        let no_backup = || RestoreError::NoBackup { path: backup.to_owned() };
        let (owner, store) = Identity::read(backup)?.ok_or_else(no_backup)?;
        if data_files(dir).is_ok_and(|names| names.iter().any(|name| name != PARTIAL)) {
            return Err(match DirectoryLock::check_unused(dir) {
                Ok(()) => RestoreError::Occupied { path: dir.to_owned() },
                Err(_) => RestoreError::InUse { path: dir.to_owned() },
            });
        }
        // An existing directory may be a symlink or mount point, so the copy is made inside it. A node
        // refuses to start there until the identity file, which is moved last, is in place.
        let is_inside = dir.is_dir();
        let partial = if is_inside { dir.join(PARTIAL) } else { with_suffix(dir, ".partial") };
        let failed = |source| RestoreError::Io { path: partial.clone(), source };
        let prepared =
            remove_directory(&partial).and_then(|()| copy(backup, &partial)).map_err(failed).and_then(|()| {
                check_copy(&partial, &owner, store)
                    .map_err(|source| RestoreError::broken(backup, &partial, &source))?;
                if let Some(cluster) = cluster_file::read(&partial)? {
                    cluster_file::write(&partial, &change(cluster)).map_err(failed)?;
                }
                if owner != *identity {
                    change_owner(&partial, identity)?;
                }
                Ok(())
            });
        prepared.inspect_err(|_| drop(remove_directory(&partial)))?;
        if !is_inside {
            return fs::rename(&partial, dir).and_then(|()| sync_directory(parent_of(dir))).map_err(failed);
        }
        let mut names = data_files(&partial).map_err(failed)?;
        names.sort_by_key(|name| name == "identity");
        move_entries(&partial, dir, &names).and_then(|()| remove_directory(&partial)).map_err(failed)
    }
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
