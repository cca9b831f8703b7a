//! Implements the work that needs every member: a backup of all of them, and the question whether a listing can be trusted.

use std::process::ExitCode;
use std::time::{Duration, Instant};

use cartwheel_node::{BackupReport, BackupRequest};
use serde::Serialize;
use tokio::task::JoinSet;

use super::client::Client;
use super::{NodeSurvey, Survey, survey};
use crate::output::{counted, print_line, print_progress, report_failure, spinner, to_json};

/// The time that a listing waits for the delivery of hints to members that run.
const HINT_WAIT_MAX: Duration = Duration::from_secs(20);
/// A member that hangs must not hold up the command for long.
const STATUS_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Serialize)]
struct NodeBackup {
    node: String,
    backup: Option<BackupReport>,
    error: Option<String>,
    /// The node had a backup of this name already.
    kept: bool,
}

/// Returns the nodes that may hold data.
async fn members(client: &Client) -> Result<Vec<NodeSurvey>, String> {
    let mut client = client.clone();
    client.response_timeout = STATUS_TIMEOUT;
    let Survey { cluster, mut nodes } = survey(&client).await?;
    nodes.retain(|node| cluster.members.iter().any(|it| it.name == node.name && it.status != "joining"));
    Ok(nodes)
}

/// All members begin at once, because a key that is deleted between two backups may return after a restore.
pub async fn back_up(client: &Client, name: &str, json: bool) -> Result<ExitCode, String> {
    let mut running = JoinSet::new();
    for NodeSurvey { name: node, http, silent, .. } in members(client).await? {
        let other_node = silent.map_or_else(|| client.other_node(&http.unwrap_or_default()), Err);
        let request = BackupRequest { name: name.to_owned() };
        running.spawn(async move {
            let result = async {
                other_node?.post::<Option<BackupReport>>("/cartwheel/backup?keep=true", &request).await
            }
            .await;
            NodeBackup {
                node,
                kept: result == Ok(None),
                error: result.as_ref().err().cloned(),
                backup: result.ok().flatten(),
            }
        });
    }
    let (bar, mut all) = (spinner("{pos} of {len} members have finished"), Vec::new());
    bar.set_length(running.len() as u64);
    while let Some(ended) = running.join_next().await {
        all.push(ended.map_err(|error| error.to_string())?);
        bar.inc(1);
    }
    bar.finish_and_clear();
    all.sort_by(|a, b| a.node.cmp(&b.node));
    let line = |NodeBackup { node, backup, error, kept }: &NodeBackup| match backup {
        Some(BackupReport { path, records, bytes }) => {
            format!(
                "{node}: copied {records} keys, {bytes} bytes, to {path} on its machine; deleted keys count too"
            )
        }
        None if *kept => format!("{node}: keeps the backup {name} that it has made before"),
        None => format!("{node}: failed: {}", error.as_deref().unwrap_or_default()),
    };
    print_line(&if json { to_json(&all) } else { all.iter().map(line).collect::<Vec<_>>().join("\n") });
    let failed: Vec<&str> = all.iter().filter(|it| it.error.is_some()).map(|it| it.node.as_str()).collect();
    if all.iter().all(|it| it.kept) {
        return Err(format!("the backup {name} is there already; choose another name"));
    }
    if failed.is_empty() {
        if all.iter().any(|it| it.kept) {
            print_progress(
                &"cartwheel: warning: some backups are older; keys that were deleted since may return after a restore",
            );
        }
        return Ok(ExitCode::SUCCESS);
    }
    Ok(report_failure(&format!(
        "the backup is not complete: it lacks {}; the same command adds what is missing",
        failed.join(", ")
    )))
}

/// Returns the reasons why a listing may miss acknowledged keys now: it asks one home of each key, and that one may be behind.
pub async fn doubts_about_listings(client: &Client) -> Vec<String> {
    let (began, bar) = (Instant::now(), spinner("waiting for the delivery of hints"));
    loop {
        let nodes = match members(client).await {
            Ok(nodes) => nodes,
            Err(why) => return vec![format!("the members cannot be asked for hints ({why})")],
        };
        let mut doubts = Vec::new();
        for NodeSurvey { name, report, .. } in &nodes {
            // A listing does not ask a home that is down.
            let hints =
                report.iter().flat_map(|it| it.hints.iter().filter(|hint| !it.down.contains(&hint.home)));
            doubts.extend(
                hints.filter(|hint| hint.keys > 0).map(|hint| {
                    format!("{name} has {} for {}", counted(hint.keys as usize, "hint"), hint.home)
                }),
            );
        }
        if doubts.is_empty() || began.elapsed() > HINT_WAIT_MAX {
            let silent = nodes.iter().filter(|node| node.report.is_none());
            doubts.extend(silent.map(|node| format!("{} does not say whether it has hints", node.name)));
            return doubts;
        }
        bar.tick();
        tokio::time::sleep(Duration::from_millis(250)).await;
    }
}

pub fn warn_of_missed_keys(doubts: &[String]) {
    if !doubts.is_empty() {
        let doubts = doubts.join("; ");
        print_progress(&format!("cartwheel: warning: keys that a home has missed may be left out: {doubts}"));
    }
}
