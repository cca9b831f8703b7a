//! Segment file names, and the `segments` file, which records which segments must exist.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use crate::files::{FileError, Files};
use crate::format::{u32_at, u64_at};

const NAME: &str = "segments";
const NEW: &str = "segments.new";

pub fn name(segment: u64) -> String {
    format!("{segment}.wal")
}

/// Returns the numbers of all segment files, oldest first.
pub fn list(files: &impl Files) -> Result<Vec<u64>, FileError> {
    let names = files.list()?;
    let mut segments: Vec<u64> = names
        .iter()
        .filter_map(|name| name.strip_suffix(".wal")?.parse().ok())
        .collect();
    segments.sort_unstable();
    Ok(segments)
}

/// The contiguous range of segments that must exist. Stored as two 8-byte numbers followed by their crc32c.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Span {
    /// Segments before this one are not needed. Their files may still exist.
    pub oldest: u64,
    /// After a crash, segments after this one may exist.
    pub newest: u64,
}

impl Span {
    /// Returns `None` if the file is missing or damaged.
    pub fn read(files: &impl Files) -> Result<Option<Self>, FileError> {
        if !files.list()?.iter().any(|name| name == NAME) {
            return Ok(None);
        }

        let bytes = files.read(NAME, 0..20)?;
        let is_intact = bytes.len() == 20 && crc32c::crc32c(&bytes[..16]) == u32_at(&bytes, 16);
        Ok(is_intact.then(|| Self {
            oldest: u64_at(&bytes, 0),
            newest: u64_at(&bytes, 8),
        }))
    }

    /// Writes the range to a temporary file, which [`publish`] renames into place.
    pub fn write_new(self, files: &mut impl Files) -> Result<(), FileError> {
        let mut bytes = [self.oldest.to_le_bytes(), self.newest.to_le_bytes()].concat();
        bytes.extend(crc32c::crc32c(&bytes).to_le_bytes());
        files.write(NEW, 0, &bytes)?;
        files.sync(NEW)
    }
}

/// Durably replaces the `segments` file with the one written by [`Span::write_new`].
pub fn publish(files: &mut impl Files) -> Result<(), FileError> {
    files.rename(NEW, NAME)?;
    files.sync_directory()
}
