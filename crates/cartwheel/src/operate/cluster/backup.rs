//! `cartwheel cluster backup` makes backups on the nodes' own machines.

use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Result, bail};
use cartwheel_cli::output::{
    counted, print_line, print_progress, print_result, report_failure, spinner, to_json,
};
use cartwheel_node::backups;
use cartwheel_node::{BackupReport, BackupRequest};
use serde::Serialize;
use tokio::task::JoinSet;

use crate::common::client::Client;
use crate::common::survey::{NodeSurvey, members};

/// Generous, because the node reads its whole disk.
const BACKUP_TIMEOUT: Duration = Duration::from_hours(6);

#[derive(Serialize)]
struct NodeBackup {
    node: String,
    backup: Option<BackupReport>,
    error: Option<String>,
}

impl NodeBackup {
    /// Asks `node` for a backup. `client` is an error if the node did not respond to the survey.
    async fn request(node: String, client: Result<Client>, request: BackupRequest) -> Self {
        let result: Result<BackupReport> = match client {
            Ok(client) => client.post("/cartwheel/backup", &request).await,
            Err(why) => Err(why),
        };
        Self {
            node,
            error: result.as_ref().err().map(ToString::to_string),
            backup: result.ok(),
        }
    }

    fn line(&self) -> String {
        let node = &self.node;
        match &self.backup {
            Some(BackupReport { path, records, bytes }) => {
                let keys = counted(*records as usize, "key");
                format!(
                    "{node}: copied {keys}, {bytes} bytes, to {path} on its machine; deleted keys count too"
                )
            }
            None => format!("{node}: failed: {}", self.error.as_deref().unwrap_or_default()),
        }
    }
}

pub async fn back_up_node(client: &Client, name: String, json: bool) -> Result<ExitCode> {
    check_is_no_subcommand(&name)?;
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
    check_is_no_subcommand(name)?;
    let members = members(client).await?;
    check_is_new(name, &members, client).await?;
    let client = with_backup_timeout(client);

    let mut running = JoinSet::new();
    for member in members {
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
        let lines: Vec<_> = all.iter().map(NodeBackup::line).collect();
        print_line(&lines.join("\n"));
    }
    Ok(check_complete(&all))
}

/// Fails if a member has a backup with this name. A restore from parts of different times mixes old and new
/// values, and can bring back deleted keys.
async fn check_is_new(name: &str, members: &[NodeSurvey], client: &Client) -> Result<()> {
    for member in members {
        // The backup reports a member that does not respond.
        let Ok(node) = member.client(client) else { continue };
        let parts: Vec<backups::NodeBackup> = node.get("/cartwheel/backups").await?;
        if parts.iter().any(|part| part.name == name && part.finished) {
            bail!(
                "the backup {name} already exists on {}; choose another name",
                member.name
            );
        }
    }
    Ok(())
}

fn check_complete(all: &[NodeBackup]) -> ExitCode {
    let failed: Vec<&str> = all
        .iter()
        .filter(|result| result.error.is_some())
        .map(|result| result.node.as_str())
        .collect();
    if failed.is_empty() {
        return ExitCode::SUCCESS;
    }

    report_failure(&format!(
        "the backup is incomplete: missing {}; make another with a new name, or use `cartwheel backup create`, \
         which can do without a member",
        failed.join(", ")
    ))
}

fn check_is_no_subcommand(name: &str) -> Result<()> {
    if ["create", "list", "protect", "prune", "verify"].contains(&name) {
        bail!("did you mean `cartwheel backup {name}`? To make a backup, choose another name");
    }
    Ok(())
}

fn with_backup_timeout(client: &Client) -> Client {
    let mut client = client.clone();
    client.response_timeout = BACKUP_TIMEOUT;
    client
}
