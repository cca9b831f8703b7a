//! Starts a scrub or a compaction of a node's store, and waits for it to finish.

use std::time::{Duration, Instant};

use anyhow::{Result, bail};
use cartwheel_cli::output::{print_progress, spinner};
use cartwheel_node::{DiskReport, Report, RoundReport, Rounds};
use indicatif::{HumanBytes, ProgressBar};
use serde::Serialize;

use super::client::Client;
use super::survey::{NodeSurvey, join_in_order};

const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// Generous, because a node that finds damage reopens its store and does not respond in the meantime.
const SILENCE_MAX: Duration = Duration::from_mins(10);

#[derive(Serialize)]
pub struct MemberCompaction {
    pub node: String,
    before: Option<DiskReport>,
    after: Option<DiskReport>,
    pub error: Option<String>,
}

impl MemberCompaction {
    /// `client` is an error if the node did not respond to the survey.
    async fn run(node: String, client: Result<Client>) -> Self {
        let pass = async { compact_node(&client?, &ProgressBar::hidden()).await }.await;
        let error = pass.as_ref().err().map(ToString::to_string);
        let (before, after) = pass.ok().map(|pass| (pass.before, pass.after)).unzip();
        Self {
            node,
            before,
            after,
            error,
        }
    }

    pub fn line(&self) -> String {
        match (&self.before, &self.after) {
            (Some(before), Some(after)) => compacted(&self.node, before, after),
            _ => format!(
                "{} was not compacted: {}",
                self.node,
                self.error.as_deref().unwrap_or_default()
            ),
        }
    }
}

pub async fn compact_members(client: &Client, members: &[NodeSurvey]) -> Vec<MemberCompaction> {
    let _bar = spinner("compacting all members");
    let compactions = members
        .iter()
        .map(|member| MemberCompaction::run(member.name.clone(), member.client(client)));
    join_in_order(compactions).await
}

pub async fn compact_node(client: &Client, bar: &ProgressBar) -> Result<Pass> {
    let pass = run(client, "/cartwheel/compact", bar, |disk| disk.compactions).await?;
    if pass.after.last_successful_compaction < pass.number {
        bail!(
            "{} could not compact its store completely, with {} free; its log has the cause. If it lacks \
             space, free some and try again",
            pass.node,
            HumanBytes(pass.after.free_bytes)
        );
    }
    Ok(pass)
}

pub fn compacted(node: &str, before: &DiskReport, after: &DiskReport) -> String {
    // The files also include replaced tables that a reader still holds, and the output of the next merge.
    let [old_size, new_size] = [before, after].map(|disk| HumanBytes(disk.data_bytes));
    format!("compacted the store of {node} from {old_size} to {new_size}, without its journal")
}

/// A scrub or compaction that has ended.
pub struct Pass {
    pub node: String,
    number: u64,
    pub before: DiskReport,
    pub after: DiskReport,
}

/// Runs the pass, and restarts it if the store is reopened.
pub async fn run(
    client: &Client,
    path: &str,
    bar: &ProgressBar,
    rounds: fn(&DiskReport) -> Rounds,
) -> Result<Pass> {
    let patient = client.patient();
    let Report {
        about: mut known,
        disk,
        ..
    } = status(&patient).await?;
    let node = known.node.clone();
    let Some(before) = disk else {
        bail!("{node} reports no disk status: its disk is hung");
    };

    let mut heard_at = Instant::now();
    let mut is_silence_reported = false;
    let mut round: RoundReport = patient.post(path, &()).await?;
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        let (about, disk) = match status(client).await {
            Ok(Report { about, disk, .. }) => (about, disk.unwrap_or_default()),
            Err(error) if heard_at.elapsed() > SILENCE_MAX => return Err(error),
            Err(error) => {
                if bar.is_hidden() && !is_silence_reported {
                    is_silence_reported = true;
                    print_silence(&error);
                }
                bar.set_message("the node is not responding; it may be repairing its store");
                continue;
            }
        };
        if about.node != node {
            bail!(
                "{client} leads to both {node} and {}; give one node's own address with --node",
                about.node
            );
        }

        heard_at = Instant::now();
        bar.set_message(format!("store size: {}", HumanBytes(disk.store_bytes)));
        bar.set_length(disk.scrub_bytes);
        bar.set_position(disk.scrub_bytes_read);

        let is_reopened = about.store != known.store || about.boot != known.boot;
        if is_reopened {
            round = patient.post(path, &()).await?;
            known = about;
        } else if rounds(&disk).ended >= round.number {
            bar.finish_and_clear();
            return Ok(Pass {
                node: about.node,
                number: round.number,
                before,
                after: disk,
            });
        }
    }
}

fn print_silence(error: &anyhow::Error) {
    let minutes = SILENCE_MAX.as_secs() / 60;
    print_progress(error);
    print_progress(&format!(
        "waiting up to {minutes} minutes for the node, which may be repairing its store"
    ));
}

async fn status(client: &Client) -> Result<Report> {
    client.get("/cartwheel/status").await
}
