//! Chooses a backup from a folder of them by a time.

use std::path::{Path, PathBuf};

use anyhow::{Result, bail};
use cartwheel_cli::output::{print_progress, shell_path};

use super::{MANIFEST, Manifest, State, check_no_members, is_node_backup, subfolders};
use crate::common::duration::date;

/// Returns whether `dir` contains backups from `backup create`, and is not one itself.
pub fn is_collection(dir: &Path) -> bool {
    let is_backup = |dir: &Path| dir.join(MANIFEST).exists();
    !is_backup(dir) && subfolders(dir).is_ok_and(|folders| folders.iter().any(|folder| is_backup(folder)))
}

/// Returns whether `dir` is a backup of any kind, or contains one.
pub fn has_backups(dir: &Path) -> bool {
    let is_backup = |dir: &Path| dir.join(MANIFEST).exists() || is_node_backup(dir);
    is_backup(dir) || subfolders(dir).is_ok_and(|folders| folders.iter().any(|folder| is_backup(folder)))
}

/// Returns the backup that `dir` and the option `--before` name.
pub fn resolve(dir: &Path, before_us: Option<u64>) -> Result<PathBuf> {
    match before_us {
        Some(time_us) => last_before(dir, time_us),
        None if is_collection(dir) => bail!(
            "{} is a folder of backups; name one, or choose the last before a time, as with --before now",
            shell_path(dir)
        ),
        None => Ok(dir.to_owned()),
    }
}

/// Returns the last usable backup in `dir` that had ended by `time_us`, and tells the user which that is.
pub fn last_before(dir: &Path, time_us: u64) -> Result<PathBuf> {
    let folders = if is_collection(dir) {
        subfolders(dir)?
    } else {
        vec![dir.to_owned()]
    };
    let mut usable = Vec::new();
    for folder in folders
        .into_iter()
        .filter(|folder| !folder.ends_with("lost+found"))
    {
        let read = Manifest::read(&folder).and_then(|found| match found {
            None => check_no_members(&folder).map(|()| None),
            found => Ok(found),
        });
        match read {
            Ok(Some(manifest)) if manifest.state() == State::Usable => usable.push((folder, manifest)),
            Ok(_) => {}
            Err(why) => print_progress(&format!("cartwheel: warning: skipping a backup: {why}")),
        }
    }
    usable.sort_by_key(|(_, manifest)| manifest.began_ms);

    let name = shell_path(dir);
    let Some((first, oldest)) = usable.first() else {
        bail!("{name} has no usable backup from `backup create`");
    };
    let mut earlier = usable
        .iter()
        .filter(|(_, manifest)| manifest.ended_ms.unwrap_or(manifest.began_ms) <= time_us / 1_000);
    let Some((folder, manifest)) = earlier.next_back() else {
        let time = date(time_us / 1_000);
        bail!(
            "{name} has no backup that had ended by {time}; its first is {}, which {}",
            shell_path(first),
            oldest.period()
        );
    };
    if let Some((other, _)) = earlier.find(|(_, other)| !other.is_of_same_cluster(manifest)) {
        bail!(
            "{} and {} are backups of different clusters; name one backup instead of {name}",
            shell_path(other),
            shell_path(folder)
        );
    }

    print_progress(&format!(
        "cartwheel: using {}, which {}",
        shell_path(folder),
        manifest.period()
    ));
    Ok(folder.clone())
}
