//! File and directory operations. Those described as durable survive a crash from the moment they return.

use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use crate::error::OpenError;

/// The suffix of a file or directory that is being written.
pub const TEMPORARY: &str = ".tmp";

/// The open flag that bypasses the page cache, on platforms that have one.
#[cfg(target_os = "linux")]
pub const DIRECT_IO: i32 = rustix::fs::OFlags::DIRECT.bits().cast_signed();
#[cfg(not(target_os = "linux"))]
pub const DIRECT_IO: i32 = 0;

/// Returns the numbers that identify the file at `path`.
pub fn device_and_inode(path: &Path) -> io::Result<(u64, u64)> {
    // Once a file's times have been queried, Linux updates them on the next write, which slows it down. Some
    // sandboxes forbid `statx`, so any error falls back to the portable call.
    #[cfg(target_os = "linux")]
    {
        use rustix::fs::{AtFlags, CWD, StatxFlags, makedev, statx};
        if let Ok(found) = statx(CWD, path, AtFlags::empty(), StatxFlags::INO) {
            return Ok((makedev(found.stx_dev_major, found.stx_dev_minor), found.stx_ino));
        }
    }
    fs::metadata(path).map(|found| (found.dev(), found.ino()))
}

pub fn parent_of(path: &Path) -> &Path {
    path.parent()
        .filter(|parent| !parent.as_os_str().is_empty())
        .unwrap_or(Path::new("."))
}

/// Returns `path` with `suffix` appended to its last component, even if `path` ends in a slash.
pub fn with_suffix(path: &Path, suffix: &str) -> PathBuf {
    let mut name = path.components().collect::<PathBuf>().into_os_string();
    name.push(suffix);
    name.into()
}

/// Makes created, renamed and removed entries of `dir` durable.
pub fn sync_directory(dir: &Path) -> io::Result<()> {
    File::open(dir)?.sync_all().map_err(|error| match error.kind() {
        io::ErrorKind::InvalidInput => io::Error::new(
            io::ErrorKind::Unsupported,
            "its file system cannot sync a directory, so a crash could lose files; use another one",
        ),
        _ => error,
    })
}

/// Returns the total size of the files in and below `dir`. Symbolic links are not followed.
pub fn size_of_tree(dir: &Path) -> u64 {
    sum_over_files(dir, fs::Metadata::len)
}

/// Like [`size_of_tree`], without the files that have another hard link.
pub fn unshared_bytes(dir: &Path) -> u64 {
    sum_over_files(dir, |file| if file.nlink() > 1 { 0 } else { file.len() })
}

fn sum_over_files(dir: &Path, size: fn(&fs::Metadata) -> u64) -> u64 {
    let entries = fs::read_dir(dir).into_iter().flatten().flatten();
    let sizes = entries.map(|entry| match entry.metadata() {
        Ok(found) if found.is_dir() => sum_over_files(&entry.path(), size),
        found => found.as_ref().map_or(0, size),
    });
    sizes.sum()
}

/// Atomically and durably replaces the contents of the file at `path` with `bytes`.
pub fn replace(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let temporary = with_suffix(path, TEMPORARY);
    // Only the owner may read the file, because the cluster state contains password hashes.
    let mut file = File::options()
        .write(true)
        .create(true)
        .truncate(true)
        .mode(0o600)
        .open(&temporary)?;
    file.write_all(bytes)?;
    file.sync_all()?;
    fs::rename(&temporary, path)?;
    sync_directory(parent_of(path))
}

/// Copies a file and syncs the copy's contents. Only the owner may read the copy, whatever the original's
/// mode.
pub fn copy_file(from: &Path, to: &Path) -> io::Result<()> {
    let mut original = File::open(from)?;
    let mut copy = File::options()
        .write(true)
        .create(true)
        .truncate(true)
        .mode(0o600)
        .open(to)?;
    io::copy(&mut original, &mut copy)?;
    copy.sync_all()
}

/// Durably renames a file. Both paths must be entries of `dir`.
pub fn rename(dir: &Path, from: &Path, to: &Path) -> Result<(), OpenError> {
    fs::rename(from, to).map_err(OpenError::io("rename", from))?;
    sync_directory(dir).map_err(OpenError::io("sync", dir))
}

/// Durably removes a file. It may already be missing, because an earlier removal that was interrupted by a
/// crash still has to be made durable.
pub fn remove_file(path: &Path) -> Result<(), OpenError> {
    match fs::remove_file(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(OpenError::io("remove", path)(error)),
        _ => sync_directory(parent_of(path)).map_err(OpenError::io("sync", parent_of(path))),
    }
}

/// Removes a directory and its contents. A missing directory is not an error.
pub fn remove_directory(path: &Path) -> io::Result<()> {
    match fs::remove_dir_all(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed,
    }
}

/// Renames `path` by appending `.{reason}-1`, or the next free number, and returns the new path.
pub fn set_aside(path: &Path, reason: &str) -> io::Result<PathBuf> {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let aside = first_free(|number| path.with_file_name(format!("{name}.{reason}-{number}")));
    fs::rename(path, &aside)?;
    Ok(aside)
}

/// Returns the first of the numbered paths that does not exist.
pub fn first_free(path: impl Fn(u32) -> PathBuf) -> PathBuf {
    (1..).map(path).find(|path| !path.exists()).unwrap_or_default()
}

/// Durably moves the named entries from the directory `from` to the directory `to`, in the given order.
pub fn move_entries(from: &Path, to: &Path, names: &[OsString]) -> io::Result<()> {
    for name in names {
        fs::rename(from.join(name), to.join(name))?;
        sync_directory(to)?;
        sync_directory(from)?;
    }
    Ok(())
}
