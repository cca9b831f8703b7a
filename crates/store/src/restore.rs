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
use crate::file_system::{copy_file, parent_of, remove_directory, sync_directory, with_suffix};
use crate::identity::Identity;
use crate::open::Store;
use crate::permissions::create_private_directory;
use crate::upgrade::upgrade;

/// After each of these errors, the data directory contains nothing new.
#[derive(Debug, Error)]
pub enum RestoreError {
    #[error("{}: no backup: it has no identity", path.display())]
    NoBackup { path: PathBuf },
    #[error("{}: there is data in its place; move it away first", path.display())]
    Occupied { path: PathBuf },
    #[error(transparent)]
    Backup(#[from] OpenError),
    #[error("{}: {source}", path.display())]
    Io { path: PathBuf, source: io::Error },
}

impl Store {
    /// Copies a backup to the data directory `dir`, which must be missing or empty, as the data of `identity`. If the
    /// backup belongs to another identity, the copy gets a new store id. `change` adapts the cluster state in the copy.
    pub fn restore(
        backup: &Path,
        dir: &Path,
        identity: &Identity,
        change: impl FnOnce(Cluster) -> Cluster,
    ) -> Result<(), RestoreError> {
        identity.validate()?;
        let no_backup = || RestoreError::NoBackup { path: backup.to_owned() };
        let (owner, _) = Identity::read(backup)?.ok_or_else(no_backup)?;
        if dir.read_dir().is_ok_and(|mut entries| entries.next().is_some()) {
            return Err(RestoreError::Occupied { path: dir.to_owned() });
        }
        // Copy to a temporary directory, and rename it at the end. So the data directory is either complete or missing
        // after a crash.
        let partial = with_suffix(dir, ".partial");
        let failed = |source| RestoreError::Io { path: partial.clone(), source };
        remove_directory(&partial).map_err(failed)?;
        copy(backup, &partial).map_err(failed)?;
        if let Some(cluster) = cluster_file::read(&partial)? {
            cluster_file::write(&partial, &change(cluster)).map_err(failed)?;
        }
        if owner != *identity {
            change_owner(&partial, identity)?;
        }
        if dir.exists() {
            fs::remove_dir(dir).map_err(|source| RestoreError::Io { path: dir.to_owned(), source })?;
        }
        fs::rename(&partial, dir).map_err(failed)?;
        sync_directory(parent_of(dir)).map_err(failed)
    }
}

/// Makes `identity` the owner of the data in `dir`, with a new store id. No process may have the directory open.
fn change_owner(dir: &Path, identity: &Identity) -> Result<(), OpenError> {
    let store = StoreId(getrandom::u64()?);
    upgrade(dir, identity, store)?;
    engine::change_owner(dir, identity, store)?;
    identity.write(dir, store)?;
    match BootFile::read(dir)? {
        Some(boot) => BootFile { store, ..boot }.write(dir),
        None => Ok(()),
    }
}

fn copy(from: &Path, to: &Path) -> io::Result<()> {
    create_private_directory(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let (from, to) = (entry.path(), to.join(entry.file_name()));
        if from.is_dir() {
            copy(&from, &to)?;
        } else {
            copy_file(&from, &to)?;
        }
    }
    sync_directory(to)
}
