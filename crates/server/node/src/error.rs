//! The error wrapper for everything that is loaded from a file.

use std::io;
use std::path::PathBuf;

/// Why a file could not be loaded. The message starts with the file's path.
#[derive(Debug, thiserror::Error)]
pub enum FileError<E> {
    #[error("{}: cannot be read: {error}", path.display())]
    Unreadable { path: PathBuf, error: io::Error },
    #[error("{}{}: {error}", path.display(), line.map(|line| format!(":{line}")).unwrap_or_default())]
    Invalid {
        path: PathBuf,
        line: Option<usize>,
        error: Box<E>,
    },
}

impl<E> FileError<E> {
    pub(crate) fn invalid(path: impl Into<PathBuf>, error: E) -> Self {
        Self::Invalid {
            path: path.into(),
            line: None,
            error: Box::new(error),
        }
    }
}

/// What to do with a node that was removed from its cluster.
pub(crate) const REJOIN_ADVICE: &str = "to rejoin, stop it, move the contents of its data directory elsewhere, and \
    start it. They may have the last copy of some writes, which `cartwheel read-back` can recover afterwards";
