//! `cartwheel backup list` and `prune`, for the backups in a folder or on the nodes.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Error, Result, anyhow, bail};
use cartwheel_cli::output::{print_progress, spinner, warn};
use cartwheel_cli::table::Table;
use cartwheel_node::backups::{NodeBackup, PruneRequest};
use cartwheel_store::size_of_tree;
use indicatif::HumanBytes;
use serde::Serialize;

use super::retention::{self, obsolete, successors};
use crate::common::backup_folder::{self, MANIFEST, Manifest, State};
use crate::common::client::Client;
use crate::common::duration::{age, date};
use crate::common::survey::{NodeSurvey, members};

/// Generous, because a node first verifies a backup that it keeps.
const PRUNE_TIMEOUT: Duration = Duration::from_hours(6);

#[derive(Serialize)]
pub struct Backup {
    pub name: String,
    pub cluster: String,
    #[serde(skip)]
    pub identity: Option<String>,
    /// Empty for a backup on the nodes.
    #[serde(skip)]
    pub path: PathBuf,
    pub began_ms: u64,
    ended_ms: Option<u64>,
    bytes: u64,
    /// Whether the backup has all members.
    complete: bool,
    pub usable: bool,
    pub protected: bool,
    /// Whether this command has read the whole backup, and found it intact.
    #[serde(skip)]
    pub is_verified: bool,
    #[serde(skip)]
    pub state: State,
    /// Whether any member is finished, so that values can be read from it.
    #[serde(skip)]
    pub has_values: bool,
    /// Whether the cluster had lost data, which an earlier backup may still have.
    #[serde(skip)]
    pub follows_loss: bool,
    /// The members that the backup lacks, or that did not respond.
    missing: Vec<String>,
    /// Which writes a usable backup may lack, and why.
    caveat: Option<String>,
}

impl Backup {
    fn in_folder(path: PathBuf, manifest: Manifest) -> Self {
        let state = manifest.state();
        let usable = state == State::Usable;
        let missing = manifest.missing();
        Self {
            name: path.display().to_string(),
            bytes: size_of_tree(&path),
            protected: backup_folder::is_protected(&path),
            is_verified: false,
            path,
            complete: usable && missing.is_empty(),
            usable,
            state,
            has_values: !manifest.present().is_empty(),
            follows_loss: manifest.loss().is_some(),
            missing,
            caveat: if usable { manifest.caveat() } else { None },
            began_ms: manifest.began_ms,
            ended_ms: manifest.ended_ms,
            cluster: manifest.cluster,
            identity: manifest.identity,
        }
    }

    /// Returns a backup from `cluster backup` whose parts have yet to be counted.
    pub fn on_nodes(name: &str, cluster: &str, began_ms: u64) -> Self {
        Self {
            name: name.to_owned(),
            cluster: cluster.to_owned(),
            identity: None,
            path: PathBuf::new(),
            began_ms,
            ended_ms: None,
            bytes: 0,
            complete: false,
            usable: false,
            protected: false,
            is_verified: false,
            state: State::Insufficient,
            has_values: false,
            follows_loss: false,
            missing: Vec::new(),
            caveat: None,
        }
    }

    /// Counts the part that `member` has. Unlike `backup create`, `cluster backup` does not copy the members
    /// in the order in which records move between them, so its backup is usable only with every part.
    fn add_part(&mut self, member: &str, part: &NodeBackup) {
        self.began_ms = self.began_ms.min(part.began_ms);
        self.bytes += part.bytes;
        if part.finished {
            self.has_values = true;
            self.missing.retain(|name| name != member);
        }

        if self.missing.is_empty() {
            self.complete = true;
            self.usable = true;
            self.state = State::Usable;
        }
    }

    /// Records the result of reading the whole backup. A corrupt one is no longer usable.
    pub fn on_verified(&mut self, result: Result<()>) {
        match result {
            Ok(()) => self.is_verified = true,
            Err(why) => {
                warn(&format!(
                    "{} may be corrupt, and does not count as a backup: {why}",
                    self.name
                ));
                self.usable = false;
                self.complete = false;
                self.state = State::Damaged;
            }
        }
    }

    pub fn is_being_copied(&self) -> bool {
        self.state == State::Unfinished && backup_folder::lock(&self.path).is_err()
    }

    fn describe_state(&self) -> String {
        let missing = self.missing.join(", ");
        match (self.state, &self.caveat) {
            (State::Usable, None) => "complete".to_owned(),
            (State::Usable, Some(caveat)) if self.complete => format!("complete, but {caveat}"),
            (State::Usable, Some(caveat)) => format!("usable, but {caveat}"),
            (State::Unfinished, _) => format!("lacks {missing} (unfinished)"),
            (State::Insufficient, _) => format!("lacks {missing} (incomplete)"),
            (State::Damaged, _) => format!("lacks {missing} (damaged)"),
        }
    }
}

pub struct Catalog {
    /// Newest first.
    pub backups: Vec<Backup>,
    /// The members that hold the backups. Empty for a folder.
    nodes: Vec<Result<Client, String>>,
    /// The number of folders whose manifests could not be read.
    pub unreadable: usize,
}

impl Catalog {
    fn new(mut backups: Vec<Backup>, nodes: Vec<Result<Client, String>>) -> Self {
        backups.sort_by_key(|backup| std::cmp::Reverse(backup.began_ms));
        Self {
            backups,
            nodes,
            unreadable: 0,
        }
    }

    /// Finds the backups in `dir`, which may be one itself.
    pub fn of_folder(dir: &Path) -> Result<Self> {
        let folders = if dir.join(MANIFEST).exists() {
            vec![dir.to_owned()]
        } else {
            backup_folder::subfolders(dir)?
        };

        let mut backups = Vec::new();
        let mut unreadable = 0;
        for path in folders.into_iter().filter(|path| !path.ends_with("lost+found")) {
            match Manifest::read(&path) {
                Ok(Some(manifest)) => backups.push(Backup::in_folder(path, manifest)),
                Ok(None) if path.join("identity").exists() => print_progress(&format!(
                    "cartwheel: skipping {}, which belongs to one node; omit DIR for the backups on \
                     the nodes",
                    path.display()
                )),
                Ok(None) => {}
                Err(why) => {
                    warn(&why);
                    unreadable += 1;
                }
            }
        }
        Ok(Self {
            unreadable,
            ..Self::new(backups, Vec::new())
        })
    }

    pub async fn of_nodes(client: &Client) -> Result<Self> {
        let cluster = client.cluster().await?.cluster;
        let members = members(client).await?;

        let mut backups = BTreeMap::new();
        let mut nodes = Vec::new();
        for member in &members {
            let found = backups_on(member, client).await;
            for part in found.iter().flatten() {
                let backup = backups.entry(part.name.clone()).or_insert_with(|| Backup {
                    missing: members.iter().map(|member| member.name.clone()).collect(),
                    ..Backup::on_nodes(&part.name, &cluster, part.began_ms)
                });
                backup.add_part(&member.name, part);
            }

            let node = found.and(member.client(client));
            nodes.push(node.map_err(|why| format!("the backups of {} are unknown: {why}", member.name)));
        }
        Ok(Self::new(backups.into_values().collect(), nodes))
    }

    pub fn check_all_responded(&self) -> Result<()> {
        for node in &self.nodes {
            if let Err(why) = node {
                bail!("{why}");
            }
        }
        Ok(())
    }

    pub fn table(&self) -> String {
        let mut table = Table::new(["backup", "cluster", "began", "age", "size", "state"]);
        for backup in &self.backups {
            let protection = if backup.protected { "; protected" } else { "" };
            table.row(&[
                &backup.name,
                &backup.cluster,
                &date(backup.began_ms),
                &age(backup.began_ms),
                &HumanBytes(backup.bytes),
                &(backup.describe_state() + protection),
            ]);
        }

        if table.is_empty() {
            "there are no backups".into()
        } else {
            table.to_string()
        }
    }

    /// Verifies each usable backup that `prune` would keep in place of an older one. Fails if the newest of a
    /// cluster is corrupt.
    pub async fn verify_survivors(&mut self, keep: usize) -> Result<()> {
        while let Some(index) = retention::unverified_survivor(&self.backups, &obsolete(&self.backups, keep))
        {
            let backup = &self.backups[index];
            let result = if self.nodes.is_empty() {
                super::verify::verify_all(&backup.path).map(drop)
            } else {
                // All members verify before any deletes. Otherwise one could delete its part of the last good
                // backup before another finds that this one is damaged.
                let _bar = spinner("verifying a backup");
                self.prune_on_nodes(&backup.name, &[]).await
            };

            if successors(&self.backups, backup).next().is_none() {
                result.as_ref().map_err(unverified)?;
            }
            self.backups[index].on_verified(result);
        }
        Ok(())
    }

    pub async fn delete(&self, obsolete: &[&Backup]) -> Result<()> {
        if self.nodes.is_empty() {
            for backup in obsolete {
                backup_folder::delete(&backup.path)?;
            }
            return Ok(());
        }

        let newest = obsolete
            .iter()
            .find_map(|backup| successors(&self.backups, backup).next());
        match newest {
            Some(Backup { name: keep, .. }) => self.prune_on_nodes(keep, obsolete).await,
            None => Ok(()),
        }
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

async fn backups_on(member: &NodeSurvey, client: &Client) -> Result<Vec<NodeBackup>> {
    member.client(client)?.get("/cartwheel/backups").await
}

fn unverified(why: &Error) -> Error {
    anyhow!("nothing was deleted, because the newest backup is not intact: {why}")
}
