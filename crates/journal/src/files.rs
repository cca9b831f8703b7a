use alloc::string::String;
use alloc::vec::Vec;
use core::ops::Range;

use thiserror::Error;

use crate::format::{PAGE_BYTES, padded};

#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum FileError {
    /// The disk is full. Part of the operation may have been done.
    #[error("no room on the disk")]
    NoRoom,
    #[error("{0}")]
    Failed(String),
}

/// The files of one directory that only the journal uses.
///
/// Later operations see the result of an operation at once. The result survives a power cut only after the sync that covers it.
pub trait Files {
    /// Returns the names of all files, in any order.
    fn list(&self) -> Result<Vec<String>, FileError>;

    /// The result is shorter if the file ends earlier. It contains zeros for data that the disk cannot read.
    fn read(&self, name: &str, bytes: Range<u64>) -> Result<Vec<u8>, FileError>;

    /// Creates the file if it does not exist, and fills a gap before the offset `at` with zeros.
    fn write(&mut self, name: &str, at: u64, bytes: &[u8]) -> Result<(), FileError>;

    /// Writes one page that has zeros between `head` and `tail`.
    fn write_page(&mut self, name: &str, at: u64, head: &[u8], tail: &[u8]) -> Result<(), FileError> {
        self.write(name, at, &padded::<PAGE_BYTES>(head, tail))
    }

    /// Makes the content and the size of a file durable. After an error, any part of the file may be missing on the disk, and another sync
    /// may succeed without writing anything. So the journal never uses the file again.
    fn sync(&mut self, name: &str) -> Result<(), FileError>;

    /// Replaces any file that has the new name.
    fn rename(&mut self, from: &str, to: &str) -> Result<(), FileError>;

    fn remove(&mut self, name: &str) -> Result<(), FileError>;

    /// Makes the creation, renaming and removal of files durable.
    fn sync_directory(&mut self) -> Result<(), FileError>;
}
