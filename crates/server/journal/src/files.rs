//! The file system operations that the journal needs.

use alloc::string::String;
use alloc::vec::Vec;
use core::ops::Range;

use thiserror::Error;

use crate::format::{PAGE_BYTES, padded};

#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum FileError {
    /// The disk is full. The operation may have been partly applied.
    #[error("no room on the disk")]
    NoRoom,
    #[error("{0}")]
    Failed(String),
}

/// The files of one directory that only the journal uses.
///
/// The effect of an operation is immediately visible to later operations, but survives a power cut only once
/// a sync has covered it.
pub trait Files {
    /// Returns the names of all files, in any order.
    fn list(&self) -> Result<Vec<String>, FileError>;

    /// Reads a range of a file. The result is short if the file ends first, and has zeros in place of
    /// unreadable data.
    fn read(&self, name: &str, bytes: Range<u64>) -> Result<Vec<u8>, FileError>;

    /// Writes `bytes` at offset `at`, creating the file if necessary and filling any gap with zeros.
    fn write(&mut self, name: &str, at: u64, bytes: &[u8]) -> Result<(), FileError>;

    /// Writes one page: `head`, zero padding, then `tail`.
    fn write_page(&mut self, name: &str, at: u64, head: &[u8], tail: &[u8]) -> Result<(), FileError> {
        self.write(name, at, &padded::<PAGE_BYTES>(head, tail))
    }

    /// Makes a file's contents and size durable. After an error, any part of the file may be missing from the
    /// disk, and a second sync may succeed without writing anything, so the journal never uses that file
    /// again.
    fn sync(&mut self, name: &str) -> Result<(), FileError>;

    /// Renames a file, replacing `to` if it exists.
    fn rename(&mut self, from: &str, to: &str) -> Result<(), FileError>;

    fn remove(&mut self, name: &str) -> Result<(), FileError>;

    /// Makes the creation, renaming and removal of files durable.
    fn sync_directory(&mut self) -> Result<(), FileError>;
}
