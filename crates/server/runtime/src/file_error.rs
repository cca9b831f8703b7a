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
    pub fn invalid(path: impl Into<PathBuf>, error: E) -> Self {
        Self::Invalid {
            path: path.into(),
            line: None,
            error: Box::new(error),
        }
    }
}
