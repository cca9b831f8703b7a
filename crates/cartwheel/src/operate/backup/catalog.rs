//! `cartwheel backup list` and `prune`, for the backups in a folder or on the nodes.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Error, Result, anyhow};
use cartwheel_node::backups::{NodeBackup, PruneRequest};
use cartwheel_store::size_of_tree;
use indicatif::HumanBytes;
use serde::Serialize;

use crate::common::backup_folder::{self, MANIFEST, Manifest};
use crate::common::client::Client;
use crate::common::duration::{age, date};
use crate::common::output::{print_progress, spinner, warn};
use crate::common::survey::members;
use crate::common::table::Table;

/// Generous, because a node first verifies a backup that it keeps.
const PRUNE_TIMEOUT: Duration = Duration::from_hours(6);

#[derive(Default, Serialize)]
pub struct Backup {
    pub name: String,
    cluster: String,
    #[serde(skip)]
    identity: Option<String>,
    /// Empty for a backup on the nodes.
    #[serde(skip)]
    path: PathBuf,
    began_ms: u64,
    bytes: u64,
    complete: bool,
    /// The members that the backup lacks, or that did not respond.
    missing: Vec<String>,
}

pub struct Catalog {
    /// Newest first.
    pub backups: Vec<Backup>,
    /// The members that hold the backups. Empty for a folder.
    nodes: Vec<Result<Client, String>>,
}

impl Catalog {
    fn new(mut backups: Vec<Backup>, nodes: Vec<Result<Client, String>>) -> Self {
        for backup in &mut backups {
            backup.complete = backup.missing.is_empty();
        }
        backups.sort_by_key(|backup| std::cmp::Reverse(backup.began_ms));
        Self { backups, nodes }
    }

    /// Finds the backups in `dir`, which may be one itself.
    pub fn of_folder(dir: &Path) -> Result<Self> {
        let folders =
            if dir.join(MANIFEST).exists() { vec![dir.to_owned()] } else { backup_folder::subfolders(dir)? };
        let mut backups = Vec::new();
        for path in folders.into_iter().filter(|path| !path.ends_with("lost+found")) {
            match Manifest::read(&path) {
                Ok(Some(manifest)) => backups.push(Backup {
                    name: path.display().to_string(),
                    missing: manifest.missing(),
                    cluster: manifest.cluster,
                    identity: manifest.identity,
                    began_ms: manifest.began_ms,
                    bytes: size_of_tree(&path),
                    path,
                    complete: false,
                }),
                Ok(None) if path.join("identity").exists() => print_progress(&format!(
                    "cartwheel: skipping {}, which belongs to one node; omit DIR for the backups on \
                     the nodes",
                    path.display()
                )),
                Ok(None) => {}
                Err(why) => warn(&why),
            }
        }
        Ok(Self::new(backups, Vec::new()))
    }

    pub async fn of_nodes(client: &Client) -> Result<Self> {
        let cluster = client.cluster().await?.cluster;
        let members = members(client).await?;
        let mut backups = BTreeMap::new();
        let mut nodes = Vec::new();
        for member in &members {
            let found =
                async { member.client(client)?.get::<Vec<NodeBackup>>("/cartwheel/backups").await }.await;
            for NodeBackup { name, began_ms, bytes, finished } in found.iter().flatten() {
                let backup = backups.entry(name.clone()).or_insert_with(|| Backup {
                    name: name.clone(),
                    cluster: cluster.clone(),
                    began_ms: *began_ms,
                    missing: members.iter().map(|member| member.name.clone()).collect(),
                    ..Backup::default()
                });
                backup.began_ms = backup.began_ms.min(*began_ms);
                backup.bytes += bytes;
                backup.missing.retain(|name| !finished || *name != member.name);
            }
            let node = found.and(member.client(client));
            nodes.push(node.map_err(|why| format!("the backups of {} are unknown: {why}", member.name)));
        }
        Ok(Self::new(backups.into_values().collect(), nodes))
    }

    pub fn check_all_responded(&self) -> Result<()> {
        self.nodes.iter().try_for_each(|node| node.clone().map(drop)).map_err(Error::msg)
    }

    pub fn table(&self) -> String {
        let mut table = Table::new(["backup", "cluster", "began", "age", "size", "state"]);
        for Backup { name, cluster, began_ms, bytes, missing, .. } in &self.backups {
            let state =
                if missing.is_empty() { "complete".into() } else { format!("lacks {}", missing.join(", ")) };
            table.row(&[name, cluster, &date(*began_ms), &age(*began_ms), &HumanBytes(*bytes), &state]);
        }
        if table.is_empty() { "there are no backups".into() } else { table.to_string() }
    }

    /// Returns the backups that are older than `keep` complete ones of their cluster.
    pub fn obsolete(&self, keep: usize) -> Vec<&Backup> {
        self.backups.iter().filter(|backup| self.successors(backup).count() >= keep).collect()
    }

    /// Returns the later complete backups of the same cluster, newest first.
    fn successors(&self, of: &Backup) -> impl Iterator<Item = &Backup> {
        self.backups.iter().filter(move |other| {
            other.complete
                && other.began_ms > of.began_ms
                && (&other.cluster, &other.identity) == (&of.cluster, &of.identity)
        })
    }

    /// Deletes `obsolete` backups, after verifying the newest complete one.
    pub async fn delete(&self, obsolete: &[&Backup]) -> Result<()> {
        let newest = obsolete.iter().filter_map(|backup| self.successors(backup).next());
        let newest: BTreeMap<_, _> = newest.map(|backup| (&backup.name, &backup.path)).collect();
        let unverified = |why| anyhow!("nothing was deleted, because the newest backup is not intact: {why}");
        if self.nodes.is_empty() {
            for path in newest.values() {
                super::verify::verify_all(path).map_err(unverified)?;
            }
            return obsolete.iter().try_for_each(|backup| delete_folder(&backup.path));
        }
        let Some(keep) = newest.into_keys().next() else { return Ok(()) };
        let _bar = spinner("verifying the newest backup");
        // No member may delete its part of the last good backup because another's successor is damaged.
        self.prune_on_nodes(keep, &[]).await.map_err(unverified)?;
        self.prune_on_nodes(keep, obsolete).await
    }

    async fn prune_on_nodes(&self, keep: &str, obsolete: &[&Backup]) -> Result<()> {
        let request = PruneRequest {
            keep: keep.to_owned(),
            delete: obsolete.iter().map(|backup| backup.name.clone()).collect(),
        };
        for node in &self.nodes {
            let mut node = node.clone().map_err(Error::msg)?;
            node.response_timeout = PRUNE_TIMEOUT;
            node.post::<()>("/cartwheel/backups/prune", &request).await?;
        }
        Ok(())
    }
}

/// Deletes only what `backup create` has written.
fn delete_folder(dir: &Path) -> Result<()> {
    let _lock = backup_folder::lock(dir)?;
    let Some(manifest) = Manifest::read(dir)? else { return Ok(()) };
    manifest.members.keys().try_for_each(|name| backup_folder::remove_member(dir, name))?;
    fs::remove_file(dir.join(MANIFEST))
        .map_err(|error| anyhow!("cannot delete {}: {error}", dir.display()))?;
    if let Err(error) = fs::remove_dir(dir) {
        print_progress(&format!("cartwheel: the folder {} stays: {error}", dir.display()));
    }
    Ok(())
}
