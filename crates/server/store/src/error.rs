//! The store's errors, and what the operating system's errors mean for it.

mod engine;

use std::io;
use std::path::{Path, PathBuf};

use thiserror::Error;

pub use self::engine::EngineError;

/// Why a store could not be opened.
#[derive(Debug, Error)]
pub enum OpenError {
    #[error("the {what} name {name:?} is empty, too long, or has control characters or surrounding spaces")]
    Name { what: &'static str, name: String },
    #[error("{} is not a directory", path.display())]
    NotADirectory { path: PathBuf },
    #[error("the data directory {} is in use by another process", path.display())]
    InUse { path: PathBuf },
    /// The directory is not empty but has no identity file, so it is not a data directory, or is an
    /// incomplete one.
    #[error(
        "{} is not a Cartwheel data directory: expected an empty directory or one with an identity file, \
         found {found:?}",
        path.display()
    )]
    Foreign { path: PathBuf, found: String },
    #[error("{} is a backup; make a data directory from it with `cartwheel restore`", path.display())]
    Backup { path: PathBuf },
    #[error(
        "a restore to {} has not finished; run `cartwheel restore` again, or, to start without that data, \
         delete {}",
        path.display(),
        list(leftovers)
    )]
    UnfinishedRestore { path: PathBuf, leftovers: Vec<PathBuf> },
    #[error("the data in {} belongs to the cluster {found:?}; expected {expected:?}", path.display())]
    OtherCluster {
        path: PathBuf,
        expected: String,
        found: String,
    },
    #[error("the data in {} belongs to the node {found:?}; expected {expected:?}", path.display())]
    OtherNode {
        path: PathBuf,
        expected: String,
        found: String,
    },
    #[error("{} has format {found}; this release supports {known}: it was written by a later release", path.display())]
    NewerFormat { path: PathBuf, found: u64, known: u64 },
    /// Some of the engine's blocks are damaged. [`Store::rebuild`](crate::Store::rebuild) rebuilds it from
    /// everything that is readable.
    #[error("the engine in {} has blocks that fail their checksums", path.display())]
    Blocks { path: PathBuf },
    #[error("{} is damaged: {reason}", path.display())]
    Damaged { path: PathBuf, reason: String },
    #[error("cannot {action} {}: {source}", path.display())]
    Io {
        action: &'static str,
        path: PathBuf,
        source: io::Error,
    },
    #[error("cannot open the storage engine in {}: {source}", path.display())]
    Engine { path: PathBuf, source: Box<EngineError> },
    #[error("cannot generate a random store ID: {0}")]
    Random(#[from] getrandom::Error),
}

impl OpenError {
    /// Returns whether the cause is a full or failing disk, in which case opening can be retried later with
    /// the same configuration.
    #[must_use]
    pub fn is_disk_problem(&self) -> bool {
        match self {
            Self::Io { path, source, .. } => is_disk_error(path, source),
            Self::Engine { path, source } => match &**source {
                // The journal is opened after the tables, so the node has permission to use the directory,
                // and the disk must be at fault.
                EngineError::NoRoom | EngineError::Journal(_) | EngineError::Closing => true,
                EngineError::Io(source) => is_disk_error(path, source),
                EngineError::Damaged(_) | EngineError::Displaced(_) => false,
            },
            _ => false,
        }
    }

    pub(crate) fn io(action: &'static str, path: impl Into<PathBuf>) -> impl FnOnce(io::Error) -> Self {
        let path = path.into();
        move |source| Self::Io { action, path, source }
    }

    /// Converts an engine error. Damage becomes [`Self::Blocks`], because the engine can be
    /// [rebuilt](crate::Store::rebuild).
    pub(crate) fn engine(path: impl Into<PathBuf>) -> impl FnOnce(EngineError) -> Self {
        let path = path.into();
        move |source| {
            if source.is_damage() {
                tracing::error!(error = %source, "the storage engine is damaged");
                Self::Blocks { path }
            } else {
                Self::Engine {
                    path,
                    source: Box::new(source),
                }
            }
        }
    }
}

fn list(paths: &[PathBuf]) -> String {
    let paths: Vec<_> = paths.iter().map(|path| path.to_string_lossy()).collect();
    paths.join(", ")
}

fn is_disk_error(path: &Path, error: &io::Error) -> bool {
    match error.kind() {
        // Linux often remounts a file system read-only after disk errors. But if the file does not exist, the
        // configuration probably points at a directory that was never writable.
        io::ErrorKind::ReadOnlyFilesystem => path.exists(),
        _ => is_disk_full(error) || is_unreadable(error),
    }
}

/// Why a store did not close cleanly. Everything that was reported as synced is still safe, and the next
/// start is treated as following a crash.
#[derive(Debug, Error)]
pub enum CloseError {
    #[error("the store had failed: unsynced writes may be lost")]
    Failed,
    #[error("a store thread panicked")]
    Panicked,
    #[error("everything is synced, but the clean stop cannot be recorded: {0}")]
    Marker(OpenError),
}

/// Linux error codes that have no `ErrorKind`. A disk that cannot read or write returns `EIO`, or `ENODATA`
/// on a few file systems. A file system returns `EBADMSG` or `EUCLEAN` if its own structures are corrupt,
/// such as a file's block list.
const UNREADABLE: [i32; 4] = [5, 61, 74, 117];

pub fn is_disk_full(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded
    )
}

pub fn is_unreadable(error: &io::Error) -> bool {
    error
        .raw_os_error()
        .is_some_and(|code| UNREADABLE.contains(&code))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failing_disks_can_be_opened_later_but_wrong_paths_cannot() {
        let is_disk_problem =
            |path: &str, source: io::Error| OpenError::io("open", path)(source).is_disk_problem();
        for input_output_error in [5, 61, 74, 117] {
            let error = io::Error::from_raw_os_error(input_output_error);
            assert!(is_disk_problem("/", error), "{input_output_error}");
        }
        assert!(is_disk_problem("/", io::ErrorKind::StorageFull.into()));
        assert!(is_disk_problem("/", io::ErrorKind::ReadOnlyFilesystem.into()));
        assert!(!is_disk_problem(
            "/missing",
            io::ErrorKind::ReadOnlyFilesystem.into()
        ));
        assert!(!is_disk_problem("/", io::ErrorKind::PermissionDenied.into()));
    }
}
