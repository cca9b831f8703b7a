//! `cartwheel cluster backup --all` makes a backup of every member.

use std::process::ExitCode;

use anyhow::{Result, bail};
use cartwheel_node::{BackupReport, BackupRequest};
use serde::Serialize;
use tokio::task::JoinSet;

use crate::common::client::Client;
use crate::common::output::{counted, print_line, report_failure, spinner, to_json, warn};
use crate::common::survey::members;

#[derive(Serialize)]
struct NodeBackup {
    node: String,
    backup: Option<BackupReport>,
    error: Option<String>,
    /// Whether the node already had a backup with this name.
    kept: bool,
}

/// Starts the backup on all members concurrently, because a key that is deleted between two backups may
/// reappear after a restore.
pub async fn back_up(client: &Client, name: &str, json: bool) -> Result<ExitCode> {
    let mut running = JoinSet::new();
    for member in members(client).await? {
        let other_node = member.client(client);
        let node = member.name;
        let request = BackupRequest {
            name: name.to_owned(),
        };
        running.spawn(async move {
            let result = async {
                other_node?
                    .post::<Option<BackupReport>>("/cartwheel/backup?keep=true", &request)
                    .await
            }
            .await;
            NodeBackup {
                node,
                kept: matches!(result, Ok(None)),
                error: result.as_ref().err().map(ToString::to_string),
                backup: result.ok().flatten(),
            }
        });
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
    let line = |NodeBackup {
                    node,
                    backup,
                    error,
                    kept,
                }: &NodeBackup| match backup {
        Some(BackupReport { path, records, bytes }) => {
            let keys = counted(*records as usize, "key");
            format!("{node}: copied {keys}, {bytes} bytes, to {path} on its machine; deleted keys count too")
        }
        None if *kept => format!("{node}: kept its existing backup {name}"),
        None => format!("{node}: failed: {}", error.as_deref().unwrap_or_default()),
    };
    print_line(&if json {
        to_json(&all)
    } else {
        all.iter().map(line).collect::<Vec<_>>().join("\n")
    });
    let failed: Vec<&str> = all
        .iter()
        .filter(|result| result.error.is_some())
        .map(|result| result.node.as_str())
        .collect();
    if all.iter().all(|result| result.kept) {
        bail!("the backup {name} already exists; choose another name");
    }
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
