//! The lock that keeps two processes from using the same data directory.

use std::fs::{self, File, TryLockError};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

use crate::error::OpenError;

pub const LOCK_FILE: &str = "LOCK";

const LOCK_TIMEOUT: Duration = Duration::from_secs(1);
const RETRY_INTERVAL: Duration = Duration::from_millis(5);

/// An exclusive lock on a data directory. It is released on drop, or by the OS after a crash.
#[derive(Debug)]
pub struct DirectoryLock {
    _file: File,
}

impl DirectoryLock {
    /// Locks `dir`, waiting briefly if it is already locked. Some processes hold the lock only for a moment:
    /// a killed process keeps it until the OS has cleaned up, and a newly spawned child shares its parent's
    /// lock at first.
    pub fn acquire(dir: &Path) -> Result<Self, OpenError> {
        Self::acquire_within(dir, LOCK_TIMEOUT)
    }

    /// Fails if a running node is using `dir`, and could change its files under a reader. Works on a
    /// read-only disk.
    pub fn check_unused(dir: &Path) -> Result<(), OpenError> {
        let Ok(file) = File::open(dir.join(LOCK_FILE)) else {
            return Ok(());
        };

        let end = Instant::now() + LOCK_TIMEOUT;
        while matches!(file.try_lock_shared(), Err(TryLockError::WouldBlock)) {
            if Instant::now() >= end {
                return Err(OpenError::InUse { path: dir.to_owned() });
            }
            thread::sleep(RETRY_INTERVAL);
        }
        Ok(())
    }

    pub fn acquire_within(dir: &Path, timeout: Duration) -> Result<Self, OpenError> {
        let path = dir.join(LOCK_FILE);
        let end = Instant::now() + timeout;
        loop {
            let file = File::options()
                .write(true)
                .create(true)
                .truncate(false)
                .open(&path)
                .map_err(OpenError::io("open", &path))?;

            match file.try_lock() {
                Ok(()) if is_at(&file, &path).map_err(OpenError::io("read", &path))? => {
                    return Ok(Self { _file: file });
                }
                // The other process has renamed its directory, and this lock file moved with it.
                Ok(()) => {}
                Err(TryLockError::WouldBlock) if Instant::now() < end => thread::sleep(RETRY_INTERVAL),
                Err(TryLockError::WouldBlock) => return Err(OpenError::InUse { path: dir.to_owned() }),
                Err(TryLockError::Error(error)) => return Err(OpenError::io("lock", path)(error)),
            }
        }
    }
}

fn is_at(file: &File, path: &Path) -> io::Result<bool> {
    let opened = file.metadata()?;
    let found = fs::metadata(path)?;
    Ok((opened.dev(), opened.ino()) == (found.dev(), found.ino()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_waiting_process_never_locks_a_quarantined_directory() {
        let parent = tempfile::tempdir().expect("a directory");
        let dir = parent.path().join("data");
        fs::create_dir(&dir).expect("created");
        let old = DirectoryLock::acquire(&dir).expect("the directory is not locked");
        // The new directory is locked before it is renamed, because the waiting thread could otherwise
        // legitimately take it.
        let next = parent.path().join("next");
        fs::create_dir(&next).expect("created");
        let _new = DirectoryLock::acquire(&next).expect("the new directory is not locked");
        thread::scope(|scope| {
            let waiting = scope.spawn(|| DirectoryLock::acquire_within(&dir, Duration::from_millis(300)));
            thread::sleep(Duration::from_millis(50));
            fs::rename(&dir, parent.path().join("data.old-1")).expect("renamed");
            fs::rename(&next, &dir).expect("renamed");
            drop(old);
            let locked = waiting.join().expect("no panic");
            assert!(locked.is_err(), "two processes would use the new directory");
        });
    }
}
