//! A single table file, and verification of its checksum.

use std::fs::{DirEntry, File};
use std::io::{self, Read};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;

use lsm_tree::Checksum;
use xxhash_rust::xxh3::Xxh3Default;

use super::damaged::Versions;
use super::{EngineError, Entry, Slice, from_internal};
use crate::error::is_unreadable;
use crate::system::file_system::DIRECT_IO;

pub const FOLDER: &str = "tables";
/// The size at which `lsm-tree` ends a data block, and also the allocation unit of file systems.
pub const BLOCK_BYTES: u64 = 4 << 10;
/// An upper bound on the section index at the end of a table.
const TRAILER_BYTES: u64 = 512;

/// A table. Its file stays on disk as long as this value exists.
pub struct Table(pub(super) lsm_tree::Table);

impl Table {
    pub fn number(&self) -> u64 {
        self.0.id()
    }

    pub fn path(&self) -> &Path {
        &self.0.path
    }

    pub fn value_count(&self) -> u64 {
        self.0.metadata.item_count - self.removal_count()
    }

    pub fn removal_count(&self) -> u64 {
        self.0.tombstone_count()
    }

    /// Reads all entries, bypassing the index and the cache.
    pub fn scan(&self) -> impl Iterator<Item = Result<Entry, EngineError>> + use<> {
        versions(&self.0).map(|entry| Ok(from_internal(entry?)))
    }

    /// Verifies the table's checksum. `keep_going` is called with the number of bytes in each step, and can
    /// stop the check early.
    ///
    /// Bypasses the page cache if possible, because the cache may hide damage and holds data that clients
    /// need.
    pub fn check(&self, keep_going: impl FnMut(u64) -> bool) -> Result<(), EngineError> {
        check_file(self.path(), self.0.checksum(), keep_going)
    }
}

/// Reads all versions in `table`, bypassing the index and the cache.
pub fn versions(table: &lsm_tree::Table) -> Versions {
    match table.scan() {
        Ok(versions) => Box::new(versions),
        Err(error) => Box::new(std::iter::once(Err(error))),
    }
}

pub fn first_key(table: &lsm_tree::Table) -> &Slice {
    table.metadata.key_range.min()
}

pub fn last_key(table: &lsm_tree::Table) -> &Slice {
    table.metadata.key_range.max()
}

pub fn delete_when_unused(table: &lsm_tree::Table) {
    table.is_deleted.store(true, Ordering::Release);
}

/// Returns the disk space used by `table`. The size that `lsm-tree` reports covers only the data blocks. With
/// long keys, the indexes are twice that size, and far more if the keys compress well.
pub fn disk_bytes(table: &lsm_tree::Table) -> u64 {
    let last_section = table.regions.metadata;
    (*last_section.offset() + u64::from(last_section.size()) + TRAILER_BYTES).next_multiple_of(BLOCK_BYTES)
}

/// Estimates an entry's overhead in a table, beyond its key and value. The last key of each block is repeated
/// in up to two index levels, and the first and last keys of a table are repeated at its end.
pub fn index_bytes(key_bytes: usize, value_bytes: usize) -> usize {
    let block_bytes = BLOCK_BYTES as usize;
    3 * key_bytes * (key_bytes + value_bytes).min(block_bytes) / block_bytes
}

pub fn path(tree: &Path, number: u64) -> PathBuf {
    tree.join(FOLDER).join(number.to_string())
}

/// Returns a table's number, or `None` if `entry` is not a table.
pub fn number(entry: &DirEntry) -> Option<u64> {
    let name = entry.file_name().into_string().ok()?;
    name.parse()
        .ok()
        .filter(|number: &u64| number.to_string() == name && !entry.path().is_dir())
}

pub fn check_file(
    path: &Path,
    checksum: Checksum,
    mut keep_going: impl FnMut(u64) -> bool,
) -> Result<(), EngineError> {
    const STEP_BYTES: usize = 256 << 10;
    const ALIGNMENT: usize = 4_096;

    let direct = File::options().read(true).custom_flags(DIRECT_IO).open(path);
    let mut file = direct
        .or_else(|_| File::open(path))
        .map_err(|error| match error.kind() {
            io::ErrorKind::NotFound => EngineError::damaged(path, "it is missing"),
            _ => error.into(),
        })?;

    // Direct I/O needs an aligned buffer.
    let mut memory = vec![0; STEP_BYTES + ALIGNMENT];
    let start = memory.as_ptr().align_offset(ALIGNMENT);
    let buffer = &mut memory[start..start + STEP_BYTES];

    let mut hash = Xxh3Default::new();
    let mut left = file.metadata()?.len();
    while left > 0 {
        let read = match file.read(buffer) {
            Ok(0) => break,
            Err(error) if is_unreadable(&error) => return Err(EngineError::damaged(path, error)),
            read => read?,
        };
        hash.update(&buffer[..read]);
        left = left.saturating_sub(read as u64);
        if !keep_going(read as u64) {
            return Ok(());
        }
    }

    if hash.digest128() == checksum.into_u128() {
        Ok(())
    } else {
        Err(EngineError::damaged(path, "it fails its checksum"))
    }
}
