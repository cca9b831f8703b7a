//! The folder that `cartwheel backup create` writes: a manifest, and a backup of each member.

mod choice;
mod coverage;
mod manifest;

use std::fs::{self, File, TryLockError};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use anyhow::{Result, anyhow, bail};
use cartwheel_cli::files::cannot_write;
use cartwheel_cli::output::{print_progress, shell_path};
use cartwheel_store::{Download, remove_directory, replace_file};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

pub use self::choice::{has_backups, is_collection, last_before, resolve};
pub use self::coverage::Redundancy;
pub use self::manifest::{Copied, FORMAT, MANIFEST, Manifest, Member, State, is_recent, salvage_advice};

/// The file whose presence keeps `prune` and `create --keep` from deleting a backup.
const PROTECTED: &str = "protected";

pub fn is_protected(dir: &Path) -> bool {
    dir.join(PROTECTED).exists()
}

pub fn protect(dir: &Path) -> Result<()> {
    let path = dir.join(PROTECTED);
    let text = "While this file exists, `cartwheel backup` does not delete this backup.\n";
    replace_file(&path, text.as_bytes()).map_err(|error| cannot_write(&path, &error))
}

pub fn unprotect(dir: &Path) -> Result<()> {
    let path = dir.join(PROTECTED);
    match fs::remove_file(&path) {
        Err(error) if error.kind() != ErrorKind::NotFound => {
            bail!("cannot delete {}: {error}", path.display())
        }
        _ => Ok(()),
    }
}

/// Returns the folder of a member, whose name can contain dots and slashes.
pub fn member_folder(dir: &Path, name: &str) -> PathBuf {
    const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_');
    dir.join(utf8_percent_encode(name, ESCAPED).to_string())
}

/// Deletes a member's backup, whether or not it is finished.
pub fn remove_member(dir: &Path, name: &str) -> Result<()> {
    let folder = member_folder(dir, name);
    let removed = remove_directory(&folder).and_then(|()| Download::discard(&folder));
    removed.map_err(|error| anyhow!("cannot delete {}: {error}", folder.display()))
}

/// Deletes a backup, but only the files that `backup create` has written.
pub fn delete(dir: &Path) -> Result<()> {
    let _lock = lock(dir)?;
    // Verifying the other backups can have taken hours.
    if is_protected(dir) {
        bail!("{} has been protected meanwhile", dir.display());
    }

    if let Some(manifest) = Manifest::read(dir)? {
        for name in manifest.members.keys() {
            remove_member(dir, name)?;
        }
    }

    // The manifest goes last, so that the next run can finish an interrupted deletion.
    for name in [&format!("{MANIFEST}.tmp"), MANIFEST] {
        if let Err(error) = fs::remove_file(dir.join(name))
            && error.kind() != ErrorKind::NotFound
        {
            bail!("cannot delete {}: {error}", dir.display());
        }
    }

    if let Err(error) = fs::remove_dir(dir) {
        print_progress(&format!("cartwheel: the folder {} stays: {error}", dir.display()));
    }
    Ok(())
}

/// Keeps other commands from changing `dir` until the result is dropped.
pub fn lock(dir: &Path) -> Result<File> {
    let file = File::open(dir).map_err(|error| cannot_write(dir, &error))?;
    match file.try_lock() {
        Err(TryLockError::WouldBlock) => Err(anyhow!("{} is in use by another command", dir.display())),
        // Some network file systems cannot lock a directory.
        _ => Ok(file),
    }
}

/// Keeps the scheduled job from deleting `dir` while it is read, if that is possible.
pub fn lock_for_reading(dir: &Path) -> Option<File> {
    File::open(dir).ok().filter(|file| file.try_lock_shared().is_ok())
}

/// Returns the folders in `dir`, sorted by name. Symbolic links are omitted.
pub fn subfolders(dir: &Path) -> Result<Vec<PathBuf>> {
    let entries = fs::read_dir(dir).map_err(|error| anyhow!("{}: cannot list it: {error}", dir.display()))?;
    let folders = entries
        .flatten()
        .filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()));
    let mut folders: Vec<_> = folders.map(|entry| entry.path()).collect();
    folders.sort();
    Ok(folders)
}

/// Returns the backups of single nodes that `dir` stands for: the members of a usable backup, `dir` itself,
/// or the backups that were collected in it.
pub fn node_backups(dir: &Path) -> Result<Vec<PathBuf>> {
    if let Some(manifest) = Manifest::read(dir)? {
        manifest.check_usable(dir)?;
        return Ok(manifest
            .present()
            .iter()
            .map(|name| member_folder(dir, name))
            .collect());
    }

    if is_node_backup(dir) {
        return Ok(vec![dir.to_owned()]);
    }

    let mut folders = subfolders(dir)?;
    folders.retain(|folder| is_node_backup(folder));
    if folders.is_empty() {
        let dir = shell_path(dir);
        bail!("{dir} is not a backup; `cartwheel backup list {dir}` shows the backups in it");
    }
    Ok(folders)
}

/// Fails if `dir`, which has no manifest, has members that `backup create` has written.
pub fn check_no_members(dir: &Path) -> Result<()> {
    if subfolders(dir)?
        .iter()
        .any(|member| member.join("layers").is_dir())
    {
        bail!(
            "{} has lost its {MANIFEST}, so it may lack members too",
            dir.display()
        );
    }
    Ok(())
}

fn is_node_backup(dir: &Path) -> bool {
    dir.join("identity").exists() || dir.join("engine").exists()
}
