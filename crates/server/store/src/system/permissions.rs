//! Directories that other users of the machine cannot access. A node's data includes client values and
//! password hashes.

use std::fs::{self, DirBuilder, Permissions};
use std::io;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, PermissionsExt};
use std::path::Path;

use rustix::fs::Access;

use crate::error::OpenError;

const PRIVATE: u32 = 0o700;

/// Creates `dir` and any missing parents, accessible only to the current user. Existing directories keep
/// their mode.
pub fn create_private_directory(dir: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(PRIVATE).create(dir)
}

/// Fails unless the current user can read and write `path`, and everything below it.
pub fn check_access(path: &Path) -> Result<(), OpenError> {
    check_access_except(path, |_| false)
}

/// Like [`check_access`], but ignores the entries of `path` whose names `is_skipped` accepts.
pub(crate) fn check_access_except(path: &Path, is_skipped: fn(&str) -> bool) -> Result<(), OpenError> {
    let mut pending = vec![path.to_owned()];
    while let Some(next) = pending.pop() {
        let entries = match accessible_entries(&next) {
            Ok(entries) => entries,
            // A running node deletes files.
            Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
            Err(error) => return Err(OpenError::io("read and write", next)(error)),
        };
        for entry in entries {
            let name = entry.file_name();
            let name = name.to_string_lossy();
            // A file system keeps `lost+found` for root, and a link may lead in a circle.
            let is_link = entry.file_type().is_ok_and(|kind| kind.is_symlink());
            if !(name == "lost+found" || is_link || (next == path && is_skipped(&name))) {
                pending.push(entry.path());
            }
        }
    }
    Ok(())
}

/// Checks the access to `path` itself, and lists it if it is a directory.
fn accessible_entries(path: &Path) -> io::Result<Vec<fs::DirEntry>> {
    rustix::fs::access(path, Access::READ_OK | Access::WRITE_OK)?;
    if !path.is_dir() {
        return Ok(Vec::new());
    }
    rustix::fs::access(path, Access::EXEC_OK)?;
    fs::read_dir(path)?.collect()
}

/// Fails unless `dir` is a directory, or the current user can create it.
pub fn check_creatable(dir: &Path) -> Result<(), OpenError> {
    if dir.is_dir() {
        return Ok(());
    }

    // A dangling link counts, because it is in the way.
    let existing = dir.ancestors().find(|path| path.symlink_metadata().is_ok());
    let existing = existing.unwrap_or(Path::new("."));
    if !existing.is_dir() {
        return Err(OpenError::NotADirectory {
            path: existing.to_owned(),
        });
    }
    rustix::fs::access(existing, Access::WRITE_OK | Access::EXEC_OK)
        .map_err(|error| OpenError::io("create", dir)(error.into()))
}

/// Revokes other users' access to `dir`, if the current user owns it. A failure is only logged, because the
/// node can start regardless.
pub(crate) fn restrict_access(dir: &Path) {
    let path = dir.display();
    match make_private(dir) {
        Ok(None) => {}
        Ok(Some(mode)) => {
            let was = format!("{mode:04o}");
            tracing::info!(%path, was, "other users could access the data directory; changed its mode to 0700");
        }
        Err(error) => {
            tracing::warn!(%path, %error, "other users may be able to access the data directory, and its \
                mode cannot be changed");
        }
    }
}

/// Returns the old mode, or `None` if nothing had to be changed.
fn make_private(dir: &Path) -> io::Result<Option<u32>> {
    let metadata = fs::metadata(dir)?;
    let mode = metadata.mode() & 0o7777;
    if mode & 0o077 == 0 || metadata.uid() != rustix::process::geteuid().as_raw() {
        return Ok(None);
    }
    fs::set_permissions(dir, Permissions::from_mode(PRIVATE))?;
    Ok(Some(mode))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mode(dir: &Path) -> u32 {
        fs::metadata(dir).expect("the path exists").mode() & 0o7777
    }

    #[test]
    fn a_new_directory_is_only_accessible_to_its_owner() {
        let parent = tempfile::tempdir().expect("a directory");
        let dir = parent.path().join("n1/data");
        create_private_directory(&dir).expect("created");
        assert_eq!(mode(&dir), 0o700);
        fs::set_permissions(&dir, Permissions::from_mode(0o755)).expect("the test owns the directory");
        create_private_directory(&dir).expect("there is nothing to do");
        assert_eq!(mode(&dir), 0o755);
    }

    #[test]
    fn the_mode_of_an_existing_directory_is_changed_once() {
        let dir = tempfile::tempdir().expect("a directory");
        fs::set_permissions(dir.path(), Permissions::from_mode(0o755)).expect("the test owns the directory");
        assert_eq!(
            make_private(dir.path()).expect("the test owns the directory"),
            Some(0o755)
        );
        assert_eq!(mode(dir.path()), 0o700);
        assert_eq!(
            make_private(dir.path()).expect("the test owns the directory"),
            None
        );
        restrict_access(&dir.path().join("missing"));
    }
}
