//! The backups in a node's own backup directory, and the time of its last backup.

use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::{SystemTime, UNIX_EPOCH};
use std::{fs, io};

use cartwheel_core::membership::base_name;

use super::{FILES, PARTIAL};
use crate::directory::identity::Identity;
use crate::directory::state_file::StateFile;
use crate::engine::Engine;
use crate::error::OpenError;
use crate::lifecycle::open::Store;
use crate::system::file_system::{remove_directory, with_suffix};

/// What a backup has copied.
#[derive(Clone, Copy, Debug)]
pub enum BackupScope {
    /// At least this node's data.
    Node,
    /// The whole cluster's data.
    Cluster,
}

impl BackupScope {
    /// Returns the file in the engine's directory with the time of the last such backup.
    fn file(self) -> &'static str {
        match self {
            Self::Node => "backed-up",
            Self::Cluster => "cluster-backed-up",
        }
    }
}

#[derive(Clone, Debug)]
pub struct StoredBackup {
    pub name: String,
    pub began: SystemTime,
    pub bytes: u64,
    pub is_finished: bool,
}

/// Returns the total size of the files in and below `dir`. Symbolic links are not followed.
pub fn size_of_tree(dir: &Path) -> u64 {
    sum_over_files(dir, fs::Metadata::len)
}

/// Like [`size_of_tree`], without the files that have another hard link.
pub fn unshared_bytes(dir: &Path) -> u64 {
    sum_over_files(dir, |file| if file.nlink() > 1 { 0 } else { file.len() })
}

fn sum_over_files(dir: &Path, size: fn(&fs::Metadata) -> u64) -> u64 {
    let entries = fs::read_dir(dir).into_iter().flatten().flatten();
    let sizes = entries.map(|entry| match entry.metadata() {
        Ok(found) if found.is_dir() => sum_over_files(&entry.path(), size),
        found => found.as_ref().map_or(0, size),
    });
    sizes.sum()
}

/// Returns `None` unless `entry` is a backup of `node`, with nothing else in it. That rules out data
/// directories, which have a lock file.
fn describe(entry: &fs::DirEntry, node: &Identity) -> Option<StoredBackup> {
    let path = entry.path();
    if !entry.file_type().ok()?.is_dir() {
        return None;
    }
    let (owner, _) = Identity::read(&path).ok()??;
    if owner.cluster != node.cluster || base_name(&owner.node) != base_name(&node.node) {
        return None;
    }

    for file in fs::read_dir(&path).ok()? {
        let name = file.ok()?.file_name();
        if name != "engine" && !FILES.contains(&name.to_str()?) {
            return None;
        }
    }

    let name = entry.file_name().into_string().ok()?;
    let began = fs::metadata(Identity::path(&path)).ok()?.modified().ok()?;
    Some(StoredBackup {
        is_finished: !name.ends_with(PARTIAL),
        name,
        began,
        bytes: size_of_tree(&path),
    })
}

/// Verifies the backup `kept`, and then deletes the other `backups` that have one of these `names`.
pub fn prune(dir: &Path, mut backups: Vec<StoredBackup>, kept: &str, names: &[String]) -> io::Result<()> {
    let has_kept = backups
        .iter()
        .any(|backup| backup.name == kept && backup.is_finished);
    if !has_kept {
        return Err(io::Error::new(
            io::ErrorKind::InvalidInput,
            format!("there is no backup {kept:?}"),
        ));
    }
    Store::verify(&dir.join(kept), |_| ()).map_err(io::Error::other)?;

    backups.retain(|backup| backup.name != kept && names.contains(&backup.name));
    for backup in backups {
        let mut path = dir.join(&backup.name);
        if backup.is_finished {
            // Rename it first, so that a half-deleted backup does not look finished.
            let partial = with_suffix(&path, PARTIAL);
            remove_directory(&partial)?;
            fs::rename(&path, &partial)?;
            path = partial;
        }
        // The engine goes first, because a backup is only recognized while it has its identity file.
        remove_directory(&crate::engine::directory(&path))?;
        remove_directory(&path)?;
    }
    Ok(())
}

impl Engine {
    /// Returns this node's backups in `dir`, newest first.
    pub fn backups(&self, dir: &Path) -> io::Result<Vec<StoredBackup>> {
        let (node, _) = self.identity().map_err(io::Error::other)?;
        let entries = match fs::read_dir(dir) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
            entries => entries?,
        };

        let mut backups: Vec<_> = entries
            .filter_map(|entry| describe(&entry.ok()?, &node))
            .collect();
        backups.sort_by_key(|backup| std::cmp::Reverse(backup.began));
        Ok(backups)
    }

    /// Returns when the last backup of `scope` began, in seconds since the Unix epoch.
    pub fn last_backup(&self, scope: BackupScope) -> Option<u64> {
        StateFile::read(&self.path().join(scope.file()))
            .ok()??
            .number("began")
            .ok()
    }

    pub fn record_backup(&self, scope: BackupScope, began: SystemTime) -> Result<(), OpenError> {
        let seconds = |time: SystemTime| time.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
        // The recorded time only moves forward, unless it lies in the future and so came from a wrong clock.
        let last = self
            .last_backup(scope)
            .filter(|last| *last <= seconds(SystemTime::now()));
        let began = seconds(began).max(last.unwrap_or(0));

        StateFile::write(
            &self.path().join(scope.file()),
            "The last backup.",
            &[("began", began.to_string())],
        )
    }
}
