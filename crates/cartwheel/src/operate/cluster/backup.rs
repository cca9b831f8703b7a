//! `cartwheel cluster backup` makes backups on the nodes' own machines.

use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Result, bail};
use cartwheel_node::{BackupReport, BackupRequest};
use serde::Serialize;
use tokio::task::JoinSet;

use crate::common::client::Client;
use crate::common::output::{
    counted, print_line, print_progress, print_result, report_failure, spinner, to_json, warn,
};
use crate::common::survey::members;

/// Generous, because the node reads its whole disk.
const BACKUP_TIMEOUT: Duration = Duration::from_hours(6);

#[derive(Serialize)]
struct NodeBackup {
    node: String,
    backup: Option<BackupReport>,
    error: Option<String>,
    /// Whether the node already had a backup with this name.
    kept: bool,
}

impl NodeBackup {
    /// Asks `node` for a backup. `client` is an error if the node did not respond to the survey.
    async fn request(node: String, client: Result<Client>, request: BackupRequest) -> Self {
        let result: Result<Option<BackupReport>> = match client {
            Ok(client) => client.post("/cartwheel/backup?keep=true", &request).await,
            Err(why) => Err(why),
        };
        Self {
            node,
            kept: matches!(result, Ok(None)),
            error: result.as_ref().err().map(ToString::to_string),
            backup: result.ok().flatten(),
        }
    }

    fn line(&self, name: &str) -> String {
        let node = &self.node;
        match &self.backup {
            Some(BackupReport { path, records, bytes }) => {
                let keys = counted(*records as usize, "key");
                format!(
                    "{node}: copied {keys}, {bytes} bytes, to {path} on its machine; deleted keys count too"
                )
            }
            None if self.kept => format!("{node}: kept its existing backup {name}"),
            None => format!("{node}: failed: {}", self.error.as_deref().unwrap_or_default()),
        }
    }
}

pub async fn back_up_node(client: &Client, name: String, json: bool) -> Result<ExitCode> {
    warn_if_subcommand(&name);
    let client = with_backup_timeout(client);

    let bar = spinner("copying");
    let copied: BackupReport = client.post("/cartwheel/backup", &BackupRequest { name }).await?;
    drop(bar);

    print_progress(&"cartwheel: this backup has only one node; add --all for every member");
    print_result(json, &copied, |BackupReport { path, records, bytes }| {
        let keys = counted(*records as usize, "key");
        format!("copied {keys}, {bytes} bytes, to {path} on the node's machine; deleted keys count too")
    })
}

/// Starts the backup on all members concurrently, because a key that is deleted between two backups may
/// reappear after a restore.
pub async fn back_up_all(client: &Client, name: &str, json: bool) -> Result<ExitCode> {
    warn_if_subcommand(name);
    let client = with_backup_timeout(client);

    let mut running = JoinSet::new();
    for member in members(&client).await? {
        let node = member.client(&client);
        let request = BackupRequest {
            name: name.to_owned(),
        };
        running.spawn(NodeBackup::request(member.name, node, request));
    }

    let bar = spinner("{pos} of {len} members have finished");
    let mut all = Vec::new();
    bar.set_length(running.len() as u64);
    while let Some(ended) = running.join_next().await {
        all.push(ended?);
        bar.inc(1);
    }
    bar.finish_and_clear();

    all.sort_by(|a, b| a.node.cmp(&b.node));
    if json {
        print_line(&to_json(&all));
    } else {
        let lines: Vec<_> = all.iter().map(|result| result.line(name)).collect();
        print_line(&lines.join("\n"));
    }
    check_complete(&all, name)
}

fn check_complete(all: &[NodeBackup], name: &str) -> Result<ExitCode> {
    if all.iter().all(|result| result.kept) {
        bail!("the backup {name} already exists; choose another name");
    }

    let failed: Vec<&str> = all
        .iter()
        .filter(|result| result.error.is_some())
        .map(|result| result.node.as_str())
        .collect();
    if failed.is_empty() {
        if all.iter().any(|result| result.kept) {
            warn(
                &"some backups are older; a restore mixes old and new values, and deleted keys may reappear",
            );
        }
        return Ok(ExitCode::SUCCESS);
    }

    Ok(report_failure(&format!(
        "the backup is incomplete: missing {}; running the same command again adds their data as of then, \
         which a restore or export prefers to the older values, so use a new name unless you retry now",
        failed.join(", ")
    )))
}

fn warn_if_subcommand(name: &str) {
    if ["create", "list", "prune", "verify"].contains(&name) {
        print_progress(&format!(
            "cartwheel: making a backup named {name}; did you mean `cartwheel backup {name}`?"
        ));
    }
}

fn with_backup_timeout(client: &Client) -> Client {
    let mut client = client.clone();
    client.response_timeout = BACKUP_TIMEOUT;
    client
}
