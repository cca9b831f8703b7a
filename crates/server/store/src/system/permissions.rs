//! Directories that other users of the machine cannot access. A node's data includes client values and
//! password hashes.

use std::fs::{self, DirBuilder, Permissions};
use std::io;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, PermissionsExt};
use std::path::Path;

const PRIVATE: u32 = 0o700;

/// Creates `dir` and any missing parents, accessible only to the current user. Existing directories keep
/// their mode.
pub fn create_private_directory(dir: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(PRIVATE).create(dir)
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
