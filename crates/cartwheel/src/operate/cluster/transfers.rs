//! `cartwheel cluster transfers` shows the data transfers between nodes. With `--watch`, it continues until
//! all of them have finished.

mod progress;

use std::process::ExitCode;
use std::time::{Duration, Instant};

use anyhow::Result;
use cartwheel_node::MemberReport;
use cartwheel_node::capacity::{Fit, SpaceReport};
use indicatif::{MultiProgress, ProgressBar};
use serde::Serialize;

use self::progress::{Progress, Rates};
use super::{show, space};
use crate::common::client::Client;
use crate::common::output::{counted, print_progress, print_result, progress_bar};
use crate::common::survey::{NodeSurvey, Survey, active_members, survey};
use crate::common::table::Table;

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// The interval over which rates are measured without `--watch`.
const SAMPLE_TIME: Duration = Duration::from_secs(1);
/// The number of polls within which the members detect that a node has stopped.
const DOUBTFUL_POLLS_MAX: u32 = 30;

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
struct NodeTransfers {
    node: String,
    status: String,
    /// The number of partitions that this node has fetched as a new primary replica.
    fetched: usize,
    to_fetch: usize,
    /// The number of exchanges with other replicas that these partitions still need.
    fetches: usize,
    /// The number of partitions that may contain records for other nodes.
    handoff_open: usize,
    records_given: u64,
    /// The maximum number of records per second for background work, or `None` if there is no limit.
    background_rate: Option<u32>,
    silent: Option<String>,
    is_idle: bool,
    #[serde(flatten)]
    progress: Progress,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
struct Transfers {
    phase: String,
    epoch: u64,
    all: usize,
    done: usize,
    nodes: Vec<NodeTransfers>,
    /// One sentence for each thing that has yet to happen.
    waits_for: Vec<String>,
}

impl Transfers {
    fn from_survey(survey: &Survey, rates: &Rates) -> Self {
        let cluster = &survey.cluster;
        let space = progress::space(survey);
        let node_transfers = |node: &NodeSurvey| {
            let member = cluster.members.iter().find(|member| member.name == node.name);
            let transfers = member.map(|member| member.transfers).unwrap_or_default();
            let report = node.report.as_ref();
            let own_space = space.iter().find(|space| space.node == node.name);
            let progress = own_space.map(|space| Progress::new(space, rates.bytes_per_second(&node.name)));
            NodeTransfers {
                progress: progress.unwrap_or_default(),
                node: node.name.clone(),
                status: member.map(|member| member.status.clone()).unwrap_or_default(),
                fetched: transfers.done,
                to_fetch: transfers.all,
                fetches: report.map_or(0, |report| report.fetches),
                handoff_open: report.map_or(0, |report| report.handoff_open),
                records_given: report.map_or(0, |report| report.records_given),
                background_rate: report.and_then(|report| Some(report.background?.rate)),
                silent: node.silent.clone(),
                is_idle: report.is_none_or(|report| {
                    report.fetches == 0
                        && report.handoff_open == 0
                        && (report.membership_idle || !report.serves)
                }),
            }
        };
        let nodes: Vec<_> = survey.nodes.iter().map(node_transfers).collect();
        let mut waits = waits_for(survey, &nodes);
        if !waits.is_empty() {
            waits.extend(lack_of_space(survey, &space));
        }
        Self {
            phase: cluster.ring.phase.clone(),
            epoch: cluster.ring.epoch,
            all: cluster.transfers.all,
            done: cluster.transfers.done,
            waits_for: waits,
            nodes,
        }
    }

    fn is_finished(&self) -> bool {
        self.phase == "settled" && self.waits_for.is_empty()
    }

    fn unasked(&self) -> impl Iterator<Item = (&String, &String)> {
        let members = self.nodes.iter().filter(|node| node.status != "joining");
        members.filter_map(|node| Some((&node.node, node.silent.as_ref()?)))
    }

    fn progress(&self) -> Progress {
        Progress::total(&Vec::from_iter(self.nodes.iter().map(|node| node.progress)))
    }

    fn handoff_open(&self) -> usize {
        self.nodes.iter().map(|node| node.handoff_open).sum()
    }
}

fn waits_for(survey: &Survey, nodes: &[NodeTransfers]) -> Vec<String> {
    let ring = &survey.cluster.ring;
    let wait = |member: &MemberReport| {
        let name = &member.name;
        let node = nodes.iter().find(|node| node.node == member.name)?;
        // A member that this command cannot reach may still be running, in which case the other members see
        // it as alive.
        let is_missing = node.silent.is_some() && !["alive", "self"].contains(&member.seen.as_str());
        let alternative = if ring.phase == "copying" {
            ", or `cancel` the change"
        } else {
            ""
        };
        Some(if is_missing {
            format!(
                "{name} does not answer: start it{alternative}; if it is dead, `remove` it and `commit`, \
                 which loses any writes that only it has"
            )
        } else if member.seen == "down" {
            format!(
                "{name} is running but unreachable from other members: check the network between \
                 them{alternative}"
            )
        } else if !member.knows_ring {
            format!("{name} has not confirmed epoch {}", ring.epoch)
        } else if node.fetched < node.to_fetch {
            format!(
                "{name} has fetched {} of {} partitions",
                node.fetched, node.to_fetch
            )
        } else if node.handoff_open > 0 {
            format!("{name} has {} to scan", counted(node.handoff_open, "partition"))
        } else if member.status == "leaving" {
            format!("{name} has not left yet")
        } else if !node.is_idle {
            format!("{name} is still working")
        } else {
            return None;
        })
    };
    active_members(&survey.cluster).filter_map(wait).collect()
}

/// Lists the disks that are or will be full, followed by the remedies.
fn lack_of_space(survey: &Survey, space: &[SpaceReport]) -> Vec<String> {
    let lack = |node: &NodeSurvey| {
        let disk = node.report.as_ref()?.disk?;
        if disk.free_bytes < disk.needed_bytes {
            return Some(format!("the disk of {} is full, so it refuses writes", node.name));
        }
        space
            .iter()
            .find(|space| space.node == node.name && space.fit() == Fit::TooLarge)
            .and_then(space::warning)
    };
    let mut lines: Vec<String> = survey.nodes.iter().filter_map(lack).collect();
    if !lines.is_empty() && survey.cluster.ring.phase == "copying" {
        lines.push(
            "to get more space: enlarge these disks, `join` another node and `commit`, or `cancel` the change"
                .to_owned(),
        );
    }
    lines
}

pub async fn run(client: &Client, watch: bool, json: bool) -> Result<ExitCode> {
    if watch {
        let last = wait_until_finished(client).await?;
        return print_result(json, &last, |_| {
            let unasked = last.unasked().map(|(name, why)| {
                format!("\nthe members can reach {name}, but this command could not query it: {why}")
            });
            format!(
                "all transfers have finished; epoch {}{}",
                last.epoch,
                String::from_iter(unasked)
            )
        });
    }
    let mut rates = Rates::default();
    let mut survey = sample(client, &mut rates).await?;
    if survey
        .nodes
        .iter()
        .flat_map(|node| &node.report)
        .any(|report| report.fetches > 0)
    {
        tokio::time::sleep(SAMPLE_TIME).await;
        survey = sample(client, &mut rates).await?;
    }
    print_result(json, &Transfers::from_survey(&survey, &rates), |transfers| {
        let mut shown = format!("{}\n{}", show::headline(&survey.cluster), table(transfers));
        shown.extend(
            transfers
                .waits_for
                .iter()
                .map(|reason| format!("\nwaiting: {reason}")),
        );
        show::with_unreachable_nodes(shown, &survey.nodes)
    })
}

async fn sample(client: &Client, rates: &mut Rates) -> Result<Survey> {
    // Take the timestamp first: responsive nodes reply immediately, however long the survey waits for the
    // others.
    let asked_at = Instant::now();
    let survey = survey(client).await?;
    rates.note(&survey, asked_at);
    Ok(survey)
}

fn table(transfers: &Transfers) -> Table {
    let mut table = Table::new([
        "node",
        "status",
        "fetched",
        "to compare",
        "to scan",
        "records given",
        "records/s at most",
        "bytes fetched",
        "bytes left",
        "rate",
        "time left",
    ]);
    for node in transfers.nodes.iter().filter(|node| node.silent.is_none()) {
        let fetched = format!("{}/{}", node.fetched, node.to_fetch);
        let rate = node.background_rate.map_or("-".into(), |rate| rate.to_string());
        let [bytes_fetched, bytes_left, byte_rate, time_left] = node.progress.cells();
        let NodeTransfers {
            node,
            status,
            fetches,
            handoff_open,
            records_given,
            ..
        } = node;
        table.row(&[
            node,
            status,
            &fetched,
            fetches,
            handoff_open,
            records_given,
            &rate,
            &bytes_fetched,
            &bytes_left,
            &byte_rate,
            &time_left,
        ]);
    }
    table
}

async fn wait_until_finished(client: &Client) -> Result<Transfers> {
    let bars = ProgressBars::new();
    let mut last_printed = None;
    let mut doubtful_polls = 0;
    let mut rates = Rates::default();
    loop {
        let survey = sample(client, &mut rates).await?;
        let now = Transfers::from_survey(&survey, &rates);
        bars.show(&now);
        // The estimates change with every poll, so they alone do not justify a new line.
        let waits = waits_for(&survey, &now.nodes);
        let state = Some((
            now.epoch,
            now.done,
            now.handoff_open(),
            waits,
            now.waits_for.len(),
        ));
        if bars.all.is_hidden() && last_printed != state {
            let Transfers {
                phase,
                epoch,
                all,
                done,
                ..
            } = &now;
            let open = counted(now.handoff_open(), "partition");
            let sentences = now
                .progress()
                .sentence()
                .into_iter()
                .chain(now.waits_for.iter().cloned());
            let details: String = sentences.map(|sentence| format!("; {sentence}")).collect();
            print_progress(&format!(
                "epoch {epoch}, {phase}: {done}/{all} transfers, {open} to scan{details}"
            ));
            last_printed = state;
        }
        doubtful_polls = if now.is_finished() { doubtful_polls + 1 } else { 0 };
        if now.is_finished() && (now.unasked().next().is_none() || doubtful_polls > DOUBTFUL_POLLS_MAX) {
            // Errors are ignored, because the terminal may be gone.
            _ = bars.all.clear();
            return Ok(now);
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

struct ProgressBars {
    all: MultiProgress,
    fetches_bar: ProgressBar,
    handoff_bar: ProgressBar,
}

impl ProgressBars {
    fn new() -> Self {
        let all = MultiProgress::new();
        let bar = |template: &str| all.add(progress_bar(Some(0), template));
        let fetches_bar = bar("fetched by new homes  {bar:40} {pos}/{len}\n{msg}");
        let handoff_bar = bar("scanned               {bar:40} {pos}/{len}\n{msg}");
        Self {
            all,
            fetches_bar,
            handoff_bar,
        }
    }

    fn show(&self, now: &Transfers) {
        // Each epoch has its own transfers. When the ring is settled, the node reports no transfers, so all
        // of them are shown as done.
        if now.all > 0 {
            self.fetches_bar.set_length(now.all as u64);
            self.fetches_bar.set_position(now.done as u64);
        } else {
            self.fetches_bar
                .set_position(self.fetches_bar.length().unwrap_or(0));
        }
        let left = now
            .progress()
            .sentence()
            .map(|sentence| format!("; {sentence}"))
            .unwrap_or_default();
        self.fetches_bar
            .set_message(format!("epoch {}, {}{left}", now.epoch, now.phase));
        let pending = now.handoff_open() as u64;
        let total = self.handoff_bar.length().unwrap_or(0).max(pending);
        self.handoff_bar.set_message(now.waits_for.join("\n"));
        self.handoff_bar.set_length(total);
        self.handoff_bar.set_position(total - pending);
    }
}
