//! Finds the copies of a node's data that its store does not manage, and that no compaction reaches.

use std::path::{Path, PathBuf};
use std::{fs, io};

use super::open::Store;
use super::staging;

impl Store {
    /// Returns the quarantined directories of `data`, its replaced engines, what an interrupted restore has
    /// left, and everything in `backups`.
    pub fn other_copies(data: &Path, backups: &Path) -> io::Result<Vec<PathBuf>> {
        let mut copies = Self::quarantined(data);
        copies.extend(entries(data, |name| name.starts_with("engine."))?);
        copies.extend(entries(backups, |name| name != "lost+found")?);

        let staged = [staging::inside(data), staging::beside(data)];
        copies.extend(staged.into_iter().filter(|path| path.exists()));
        copies.sort();
        Ok(copies)
    }
}

fn entries(dir: &Path, is_copy: impl Fn(&str) -> bool) -> io::Result<Vec<PathBuf>> {
    if !dir.try_exists()? {
        return Ok(Vec::new());
    }

    let mut found = Vec::new();
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        if is_copy(&entry.file_name().to_string_lossy()) {
            found.push(entry.path());
        }
    }
    Ok(found)
}
