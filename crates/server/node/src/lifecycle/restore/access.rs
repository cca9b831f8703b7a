//! Keeps a restore from giving back access that was withdrawn after the backup.
//!
//! Any later state of the cluster has those withdrawals. Users, grants and revocations are merged with each one that
//! can be found, as gossip would.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use cartwheel_core::id::NodeId;
use cartwheel_core::membership::Cluster;
use cartwheel_store::Store;

use crate::config::ConfigFile;
use crate::security::is_about_access;

const WRITABLE_BY_ALL: u32 = 0o002;

/// Where a restored node's users, grants and revocations are from.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RestoredAccess {
    /// Whether the node has users or certificates at all.
    pub is_restricted: bool,
    /// The node's former data directories that have followed the backup.
    pub old_directories: Vec<PathBuf>,
    /// The backups that had changes which those lack.
    pub newer_backups: Vec<PathBuf>,
}

/// Merges later changes into `cluster`, the state that `node` has in `backup`.
pub(super) fn keep_later_changes(
    cluster: &mut Cluster,
    node: NodeId,
    backup: &Path,
    file: &ConfigFile,
) -> RestoredAccess {
    let backup = std::path::absolute(backup).unwrap_or_else(|_| backup.to_owned());
    let owner = backup.metadata().map(|metadata| metadata.uid()).ok();
    let folders = |dir: Option<&Path>| dir.map_or_default(|dir| folders_in(dir, owner));

    let original = cluster.clone();
    let mut merge = |dir: &PathBuf| {
        let later = Store::last_saved_cluster(dir).ok()??;
        if *dir == backup || !later.may_follow(&original, node) {
            return None;
        }

        let before = cluster.metadata.clone();
        for (name, entry) in later.metadata.iter().filter(|(name, _)| is_about_access(name)) {
            cluster.metadata.entry(name.clone()).or_default().merge(entry);
        }
        Some(cluster.metadata != before)
    };

    let data = std::path::absolute(&file.data).unwrap_or_else(|_| file.data.clone());
    let mut old_directories = [folders(data.parent()), Store::quarantined(&data)].concat();
    // The restore is building its own copy of the backup there.
    old_directories.retain(|dir| dir.extension().is_none_or(|end| end != "partial"));
    old_directories.sort();
    old_directories.dedup();
    old_directories.retain(|dir| merge(dir).is_some());

    // The backup is a folder among others, or a member's part of one.
    let nights = folders(backup.parent().and_then(Path::parent));
    let parts = nights
        .iter()
        .filter_map(|night| Some(night.join(backup.file_name()?)));
    let mut newer_backups = [
        folders(backup.parent()),
        parts.collect(),
        folders(Some(&file.backups)),
    ]
    .concat();
    newer_backups.retain(|dir| merge(dir) == Some(true));

    RestoredAccess {
        is_restricted: file.tls.is_some()
            || file.client_tls.is_some()
            || cluster.metadata.keys().any(|name| is_about_access(name)),
        old_directories,
        newer_backups,
    }
}

/// In a place such as /tmp, only the folders of `owner` count, or anybody could plant an administrator.
fn folders_in(dir: &Path, owner: Option<u32>) -> Vec<PathBuf> {
    let is_private = dir
        .metadata()
        .is_ok_and(|metadata| metadata.mode() & WRITABLE_BY_ALL == 0);
    let is_trusted =
        |metadata: fs::Metadata| metadata.is_dir() && (is_private || Some(metadata.uid()) == owner);

    let entries = fs::read_dir(dir).into_iter().flatten().flatten();
    let mut folders = Vec::from_iter(
        entries
            .filter(|entry| entry.metadata().is_ok_and(is_trusted))
            .map(|entry| entry.path()),
    );
    folders.sort();
    folders
}
