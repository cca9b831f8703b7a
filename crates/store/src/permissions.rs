//! Creates directories that other accounts of the machine cannot access. The data of a node contains the clients'
//! values and hashes of passwords.

use std::fs::{self, DirBuilder, Permissions};
use std::io;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, PermissionsExt};
use std::path::Path;

const PRIVATE: u32 = 0o700;

/// Creates `dir` and its missing parent directories, so that only this account can access them. Existing directories
/// keep their mode.
pub fn create_private_directory(dir: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(PRIVATE).create(dir)
}

/// Removes the access of other accounts to `dir`, if the directory belongs to this account. A failure is only logged,
/// because the node can start without this.
pub(crate) fn restrict_access(dir: &Path) {
    let path = dir.display();
    match make_private(dir) {
        Ok(None) => {}
        Ok(Some(mode)) => {
            let was = format!("{mode:04o}");
            tracing::info!(%path, was, "other accounts could look into the data directory; its mode is 0700 now");
        }
        Err(error) => {
            tracing::warn!(%path, %error, "other accounts may look into the data directory, and its mode cannot be changed");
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
        let place = tempfile::tempdir().expect("a directory");
        let dir = place.path().join("n1/data");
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
        assert_eq!(make_private(dir.path()).expect("the test owns the directory"), Some(0o755));
        assert_eq!(mode(dir.path()), 0o700);
        assert_eq!(make_private(dir.path()).expect("the test owns the directory"), None);
        restrict_access(&dir.path().join("missing"));
    }
}
