//! Online backups. A backup is a data directory in the state that a crash at that moment would have left,
//! plus any commits that were not synced yet.
//!
//! Records and indexes come from a single engine snapshot, so the copy is consistent. They are written in key
//! order straight into the tables of a new engine, bypassing its journal and memory, which also keeps the
//! copy compact. The files next to the engine are copied first, so that the copied boot file never claims
//! more commits than the copied engine has.
//!
//! A backup must not use up the free space that writes need, so it fails, and deletes the partial copy, while
//! its disk still has more free space than the store requires. It also fails soon after the store closes or
//! fails, because it keeps the directory locked while it runs.
//!
//! A node waits for a running backup before it quarantines its directory, because the engine accesses files
//! by path.

pub mod catalog;
mod comparison;
pub mod download;
mod pages;
mod range;
pub mod restore;
mod unpack;
pub mod verify;

use std::path::{Path, PathBuf};
use std::{fs, io};

use thiserror::Error;

use crate::database::{Builder, Entry, FIRST_SEQUENCE, Gaps, KEYSPACES, Keyspace, disk_space};
use crate::directory::identity::Identity;
use crate::engine::{self, Engine};
use crate::error::EngineError;
use crate::system::file_system::{copy_file, parent_of, remove_directory, sync_directory, with_suffix};
use crate::system::permissions::create_private_directory;

/// The suffix of an incomplete backup.
const PARTIAL: &str = ".partial";
/// The files in a data directory besides the engine. Only the first two always exist.
pub const FILES: [&str; 5] = ["identity", "boot", "secured", "cluster", "cluster.copy"];
/// How many bytes a backup copies between checks that it may continue. A single record can be larger.
const CHECK_INTERVAL_BYTES: usize = 1 << 20;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Backup {
    pub records: u64,
    /// The total size of the records and indexes.
    pub bytes: u64,
}

/// Why a backup failed. In every case, the partial copy has been removed.
#[derive(Debug, Error)]
pub enum BackupError {
    /// The path exists. `is_own` is set if it holds a backup of this node.
    #[error("{} already exists", path.display())]
    Exists { path: PathBuf, is_own: bool },
    /// The path ends in `.partial`, which is reserved for incomplete backups. The next backup deletes those.
    #[error("{} ends in {PARTIAL}, which is reserved for incomplete backups", path.display())]
    Name { path: PathBuf },
    #[error("cannot copy to {}: less than {free_min} bytes would be left free on its disk", path.display())]
    NoRoom { path: PathBuf, free_min: u64 },
    #[error("the store is damaged; try again when the node has repaired it")]
    Damaged,
    #[error("the store is closed, or has failed")]
    Closed,
    #[error("the node has restarted since the backup began")]
    Restarted,
    #[error("the question about changed records is damaged")]
    Question,
    #[error("cannot copy to {}: {source}", path.display())]
    Io { path: PathBuf, source: io::Error },
    #[error("cannot copy to {}: {source}", path.display())]
    Engine { path: PathBuf, source: Box<EngineError> },
}

impl Engine {
    /// Copies the entire store to `to`, which must not exist and must not end in [`PARTIAL`].
    pub fn back_up(&self, to: &Path) -> Result<Backup, BackupError> {
        if self.is_fenced() {
            return Err(BackupError::Closed);
        }
        if to.as_os_str().as_encoded_bytes().ends_with(PARTIAL.as_bytes()) {
            return Err(BackupError::Name { path: to.to_owned() });
        }
        if to.exists() {
            let owner = |dir| Identity::read(dir).ok().flatten().map(|(owner, _)| owner);
            let is_own = owner(to).is_some_and(|found| Some(found) == owner(self.data_directory()));
            return Err(BackupError::Exists {
                path: to.to_owned(),
                is_own,
            });
        }

        let partial = with_suffix(to, PARTIAL);
        let began = std::time::SystemTime::now();
        let copied = self.copy_via(&partial, to);
        if copied.is_ok() {
            if let Err(error) = self.record_backup(catalog::BackupScope::Node, began) {
                tracing::warn!(%error, "could not record the time of the backup");
            }
        } else if let Err(error) = remove_directory(&partial) {
            let path = partial.display();
            tracing::warn!(%path, %error, "could not remove the partial copy of a failed backup");
        }
        copied
    }

    /// Writes the backup to `partial`, and renames that to `to` once it is durable.
    fn copy_via(&self, partial: &Path, to: &Path) -> Result<Backup, BackupError> {
        let io = |source| BackupError::Io {
            path: to.to_owned(),
            source,
        };
        remove_directory(partial).map_err(io)?;
        create_private_directory(partial).map_err(io)?;
        self.copy_files(partial).map_err(io)?;

        let copied = self
            .copy_keyspaces(&engine::directory(partial))
            .map_err(|error| match error {
                _ if self.is_damaged() => BackupError::Damaged,
                _ if self.is_fenced() => BackupError::Closed,
                EngineError::NoRoom => BackupError::NoRoom {
                    path: to.to_owned(),
                    free_min: self.db.free_min(),
                },
                error => BackupError::Engine {
                    path: to.to_owned(),
                    source: Box::new(error),
                },
            })?;

        sync_directory(partial).map_err(io)?;
        fs::rename(partial, to).map_err(io)?;
        sync_directory(parent_of(to)).map_err(io)?;
        Ok(copied)
    }

    fn copy_files(&self, to: &Path) -> io::Result<()> {
        let _unchanged = self.saved_cluster.lock();
        for name in FILES {
            let is_optional = !FILES[..2].contains(&name);
            match copy_file(&self.data_directory().join(name), &to.join(name)) {
                Err(error) if error.kind() == io::ErrorKind::NotFound && is_optional => {}
                copied => copied?,
            }
        }
        Ok(())
    }

    fn copy_keyspaces(&self, to: &Path) -> Result<Backup, EngineError> {
        let snapshot = self.db.snapshot();
        let mut copied = Backup::default();
        let mut bytes_since_check = 0;
        let mut copy = Builder::new(to)?;

        for keyspace in KEYSPACES {
            self.check_can_continue(to)?;
            let entries = snapshot.iter(keyspace).map(|entry| {
                let (key, value) = match entry {
                    Ok(entry) => entry,
                    Err(error) => {
                        self.read_failed(&error);
                        return Err(error);
                    }
                };

                let bytes = key.len() + value.len();
                copied.records += u64::from(keyspace == Keyspace::Records);
                copied.bytes += bytes as u64;
                bytes_since_check += bytes;
                if bytes_since_check >= CHECK_INTERVAL_BYTES {
                    self.check_can_continue(to)?;
                    bytes_since_check = 0;
                }
                Ok(Entry::new(key, FIRST_SEQUENCE, value))
            });
            copy.add(keyspace, entries)?;
        }

        self.check_can_continue(to)?;
        if let Some(gaps) = Gaps::read(self.path()) {
            gaps.write(to)?;
        }
        let fence = self
            .saved_cluster
            .lock()
            .as_ref()
            .map_or(0, |cluster| cluster.fence);
        copy.finish()?.secure_removals(fence)?;
        Ok(copied)
    }

    fn check_can_continue(&self, to: &Path) -> Result<(), EngineError> {
        if self.is_fenced() {
            return Err(EngineError::Io(io::Error::other("the store is closed")));
        }
        if disk_space::has_less_than(self.db.free_min(), to) {
            return Err(EngineError::NoRoom);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::time::Duration;

    use super::*;
    use crate::lifecycle::open::Store;
    use crate::testing::{directory, open};

    #[test]
    fn a_running_backup_keeps_the_directory_locked_and_fails_once_its_store_closes() {
        let parent = directory();
        let dir = parent.path().join("data");
        let opened = open(&dir);
        let engine_of_backup = Arc::clone(&opened.engine);
        opened
            .start(8, |_| ())
            .expect("threads")
            .close()
            .expect("a clean stop");

        let refused = Store::set_aside_within(&dir, Duration::ZERO);
        assert!(refused.is_err() && dir.is_dir(), "{refused:?}");
        let to = parent.path().join("monday");
        let copied = engine_of_backup.copy_via(&with_suffix(&to, PARTIAL), &to);
        assert!(matches!(copied, Err(BackupError::Closed)), "{copied:?}");
        drop(engine_of_backup);
        Store::set_aside(&dir).expect("the directory is not locked");
        assert!(!dir.exists());
    }
}
