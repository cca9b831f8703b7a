use std::io;
use std::path::{Path, PathBuf};

use cartwheel_journal::FileError;
use thiserror::Error;

use crate::error::{is_disk_full, is_unreadable};

#[derive(Debug, Error)]
pub enum EngineError {
    /// The disk is full, and the operation had no effect.
    #[error("no room on the disk")]
    NoRoom,
    #[error("the store is closing")]
    Closing,
    #[error(transparent)]
    Io(io::Error),
    #[error("{0}")]
    Journal(String),
    #[error("{0}")]
    Damaged(String),
    /// The path no longer leads to the file or directory that the store has open.
    #[error("{} was deleted, moved, replaced or unmounted while in use", .0.display())]
    Displaced(PathBuf),
}

impl EngineError {
    pub(crate) fn damaged(path: &Path, reason: impl std::fmt::Display) -> Self {
        Self::Damaged(format!("{} is damaged: {reason}", path.display()))
    }

    /// Returns whether the error indicates damaged or unreadable data.
    pub(crate) fn is_damage(&self) -> bool {
        match self {
            Self::Damaged(_) => true,
            Self::Io(error) => Self::is_io_damage(error),
            Self::Closing | Self::NoRoom | Self::Journal(_) | Self::Displaced(_) => false,
        }
    }

    /// Returns whether an I/O error indicates damage. A corrupt length or offset in a table causes these
    /// error kinds.
    pub(crate) fn is_io_damage(error: &io::Error) -> bool {
        use io::ErrorKind::{InvalidData, InvalidInput, UnexpectedEof};
        is_unreadable(error) || matches!(error.kind(), UnexpectedEof | InvalidInput | InvalidData)
    }
}

impl From<io::Error> for EngineError {
    fn from(error: io::Error) -> Self {
        if is_disk_full(&error) {
            Self::NoRoom
        } else {
            Self::Io(error)
        }
    }
}

impl From<FileError> for EngineError {
    fn from(error: FileError) -> Self {
        match error {
            FileError::NoRoom => Self::NoRoom,
            FileError::Failed(reason) => Self::Journal(reason),
        }
    }
}
