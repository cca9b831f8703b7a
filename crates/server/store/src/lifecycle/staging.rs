//! The directory in which a restore prepares its copy.
//!
//! It exists from the start of a restore until one succeeds, and so tells a node not to start empty.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use crate::lifecycle::open::{create_durably, data_files};
use crate::system::file_system::{
    self, move_entries, parent_of, remove_directory, sync_directory, with_suffix,
};

/// The name of the staging directory inside a data directory.
pub const PARTIAL: &str = "restore.partial";

pub fn inside(dir: &Path) -> PathBuf {
    dir.join(PARTIAL)
}

pub fn beside(dir: &Path) -> PathBuf {
    with_suffix(dir, ".partial")
}

/// Returns the staging directory for the data directory `dir`. An existing one may be a symlink or mount
/// point, which a rename cannot replace.
pub fn path(dir: &Path) -> PathBuf {
    if dir.is_dir() { inside(dir) } else { beside(dir) }
}

/// Leaves `staging` empty, and as the only staging directory of `dir`.
pub fn reset(staging: &Path, dir: &Path) -> io::Result<()> {
    create_durably(staging)?;
    for entry in fs::read_dir(staging)? {
        remove_entry(&entry?.path())?;
    }

    if staging != beside(dir) && beside(dir).is_dir() {
        remove_directory(&beside(dir))?;
    }
    Ok(())
}

/// Turns the copy in `staging` into the data directory `dir`. The restore takes effect with the identity
/// file.
pub fn commit(staging: &Path, dir: &Path) -> io::Result<()> {
    if staging == beside(dir) {
        fs::rename(staging, dir)?;
        return sync_directory(parent_of(dir));
    }

    let mut names = data_files(staging)?;
    names.sort_by_key(|name| name == "identity");
    move_entries(staging, dir, &names)?;
    remove_directory(staging)
}

/// Renames the staging directory beside `dir`, if there is one, so that the node may start empty.
pub fn abandon(dir: &Path) -> io::Result<()> {
    if beside(dir).is_dir() {
        file_system::set_aside(&beside(dir), "old")?;
    }
    Ok(())
}

fn remove_entry(path: &Path) -> io::Result<()> {
    if path.is_dir() {
        remove_directory(path)
    } else {
        fs::remove_file(path)
    }
}
