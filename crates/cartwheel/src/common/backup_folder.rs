//! The folder that `cartwheel backup create` writes: a manifest, and a backup of each member.

use std::collections::BTreeMap;
use std::fs::{self, File, TryLockError};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use anyhow::{Result, anyhow, bail};
use cartwheel_store::{Download, remove_directory, replace_file, size_of_tree};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde::{Deserialize, Serialize};

use crate::common::files::cannot_write;
use crate::common::output::shell_path;

pub const MANIFEST: &str = "backup.json";
pub const FORMAT: u32 = 1;

#[derive(Serialize, Deserialize)]
pub struct Manifest {
    pub cartwheel_backup: u32,
    pub cluster: String,
    pub identity: Option<String>,
    /// The ring under which all members were copied.
    pub ring: String,
    pub riak_defaults: bool,
    /// Milliseconds since the Unix epoch. The backup has all writes that were acknowledged by then.
    pub began_ms: u64,
    pub members: BTreeMap<String, Member>,
}

#[derive(Default, Serialize, Deserialize)]
pub struct Member {
    /// `None` until the member's backup is finished and verified.
    pub copied: Option<Copied>,
    /// Whether the others were copied without waiting for this member.
    pub late: bool,
}

#[derive(Clone, Copy, Serialize, Deserialize)]
pub struct Copied {
    pub records: u64,
    pub bytes: u64,
}

impl Manifest {
    /// Returns `None` if `dir` has no manifest. A member whose files have since been removed counts as missing.
    pub fn read(dir: &Path) -> Result<Option<Self>> {
        let path = dir.join(MANIFEST);
        let bytes = match fs::read(&path) {
            Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => {
                return Ok(None);
            }
            bytes => bytes.map_err(|error| anyhow!("{}: cannot read: {error}", path.display()))?,
        };
        let mut manifest: Self = serde_json::from_slice(&bytes)
            .map_err(|error| anyhow!("{} is damaged, or from a later release: {error}", path.display()))?;
        if manifest.cartwheel_backup != FORMAT
            || manifest.members.is_empty()
            || manifest.members.contains_key("")
        {
            bail!("{} is damaged, or from a later release", path.display());
        }
        for (name, member) in &mut manifest.members {
            member.copied.take_if(|copied| size_of_tree(&member_folder(dir, name)) < copied.bytes);
        }
        Ok(Some(manifest))
    }

    pub fn write(&self, dir: &Path) -> Result<()> {
        let path = dir.join(MANIFEST);
        let text = serde_json::to_string_pretty(self).expect("a manifest serializes to JSON") + "\n";
        replace_file(&path, text.as_bytes()).map_err(|error| cannot_write(&path, &error))
    }

    pub fn missing(&self) -> Vec<String> {
        self.members
            .iter()
            .filter(|(_, member)| member.copied.is_none())
            .map(|(name, _)| name.clone())
            .collect()
    }

    pub fn check_complete(&self, dir: &Path) -> Result<()> {
        let missing = self.missing();
        if missing.is_empty() {
            return Ok(());
        }
        let dir = shell_path(dir);
        Err(anyhow!(
            "{dir} is incomplete: it lacks all or part of {}; complete it with `cartwheel backup \
             create {dir}`, or use the folders of single members in it",
            missing.join(", ")
        ))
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

/// Keeps other commands from changing `dir` until the result is dropped.
pub fn lock(dir: &Path) -> Result<File> {
    let file = File::open(dir).map_err(|error| cannot_write(dir, &error))?;
    match file.try_lock() {
        Err(TryLockError::WouldBlock) => Err(anyhow!("{} is in use by another command", dir.display())),
        // Some network file systems cannot lock a directory.
        _ => Ok(file),
    }
}

/// Returns the folders in `dir`, sorted by name. Symbolic links are omitted.
pub fn subfolders(dir: &Path) -> Result<Vec<PathBuf>> {
    let entries = fs::read_dir(dir).map_err(|error| anyhow!("{}: cannot list it: {error}", dir.display()))?;
    let folders = entries.flatten().filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()));
    let mut folders: Vec<_> = folders.map(|entry| entry.path()).collect();
    folders.sort();
    Ok(folders)
}

/// Returns the backups of single nodes that `dir` stands for: the members of a complete backup, `dir` itself,
/// or the backups that were collected in it.
pub fn node_backups(dir: &Path) -> Result<Vec<PathBuf>> {
    if let Some(manifest) = Manifest::read(dir)? {
        manifest.check_complete(dir)?;
        return Ok(manifest.members.keys().map(|name| member_folder(dir, name)).collect());
    }
    let is_node = |dir: &Path| dir.join("identity").exists() || dir.join("engine").exists();
    if is_node(dir) {
        return Ok(vec![dir.to_owned()]);
    }
    let mut folders = subfolders(dir)?;
    folders.retain(|folder| is_node(folder));
    if folders.is_empty() {
        let dir = shell_path(dir);
        bail!("{dir} is not a backup; `cartwheel backup list {dir}` shows the backups in it");
    }
    Ok(folders)
}
