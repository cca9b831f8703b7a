//! `cartwheel cluster transfers` shows the data transfers between nodes. With `--watch`, it continues until
//! all of them have finished.

mod progress;

use std::process::ExitCode;
use std::time::{Duration, Instant};

use anyhow::Result;
use cartwheel_cli::output::{counted, print_progress, print_result, progress_bar};
use cartwheel_cli::table::Table;
use cartwheel_core::UNLIMITED_RATE;
use cartwheel_node::capacity::{Fit, SpaceReport};
use cartwheel_node::{MemberReport, MemberState, RingPhase, waits};
use indicatif::{MultiProgress, ProgressBar};
use serde::Serialize;

use self::progress::{Progress, Rates};
use super::{show, space};
use crate::common::client::Client;
use crate::common::survey::{NodeSurvey, Survey, active_members, survey};

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// The interval over which rates are measured without `--watch`.
const SAMPLE_TIME: Duration = Duration::from_secs(1);
/// The number of polls within which the members detect that a node has stopped.
const DOUBTFUL_POLLS_MAX: u32 = 30;

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
struct NodeTransfers {
    node: String,
    status: MemberState,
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

impl NodeTransfers {
    fn new(node: &NodeSurvey, survey: &Survey, space: &[SpaceReport], rates: &Rates) -> Self {
        let member = survey.member(&node.name);
        let transfers = member.map(|member| member.transfers).unwrap_or_default();
        let progress = match space.iter().find(|space| space.node == node.name) {
            Some(space) => Progress::new(space, rates.bytes_per_second(&node.name)),
            None => Progress::default(),
        };

        let report = node.report.as_ref();
        Self {
            node: node.name.clone(),
            status: member.map(|member| member.status.clone()).unwrap_or_default(),
            fetched: transfers.done,
            to_fetch: transfers.all,
            fetches: report.map_or(0, |report| report.fetches),
            handoff_open: report.map_or(0, |report| report.handoff_open),
            records_given: report.map_or(0, |report| report.records_given),
            background_rate: report
                .and_then(|report| Some(report.background?.rate))
                .filter(|rate| *rate < UNLIMITED_RATE),
            silent: node.silent.clone(),
            is_idle: report.is_none_or(waits::is_idle),
            progress,
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
struct Transfers {
    phase: RingPhase,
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
        let nodes: Vec<_> = survey
            .nodes
            .iter()
            .map(|node| NodeTransfers::new(node, survey, &space, rates))
            .collect();

        let mut waits = waits_for(survey);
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
        self.phase == RingPhase::Settled && self.waits_for.is_empty()
    }

    /// Returns the members that this command could not query, with the reasons.
    fn silent_members(&self) -> impl Iterator<Item = (&String, &String)> {
        let members = self
            .nodes
            .iter()
            .filter(|node| node.status != MemberState::Joining);
        members.filter_map(|node| Some((&node.node, node.silent.as_ref()?)))
    }

    fn progress(&self) -> Progress {
        // A stopped node has no rate, which must not hide that of the others.
        let running = self.nodes.iter().filter(|node| node.silent.is_none());
        Progress::total(&Vec::from_iter(running.map(|node| node.progress)))
    }

    fn handoff_open(&self) -> usize {
        self.nodes.iter().map(|node| node.handoff_open).sum()
    }

    /// Returns the line that `--watch` prints if there is no terminal for progress bars.
    fn log_line(&self) -> String {
        let open = counted(self.handoff_open(), "partition");
        let mut line = format!(
            "epoch {}, {}: {}/{} transfers, {open} to scan",
            self.epoch, self.phase, self.done, self.all
        );
        for sentence in self.progress().sentence().iter().chain(&self.waits_for) {
            line += &format!("; {sentence}");
        }
        line
    }
}

fn waits_for(survey: &Survey) -> Vec<String> {
    let at_member = |member: &MemberReport| {
        let node = survey.nodes.iter().find(|node| node.name == member.name)?;
        Some(waits::at_member(&survey.cluster, member, node.report.as_ref())?.text)
    };
    active_members(&survey.cluster).filter_map(at_member).collect()
}

/// Lists the disks that are or will be full, followed by the remedies.
fn lack_of_space(survey: &Survey, space: &[SpaceReport]) -> Vec<String> {
    let mut lines: Vec<String> = survey
        .nodes
        .iter()
        .filter_map(|node| disk_warning(node, space))
        .collect();
    if !lines.is_empty() && survey.cluster.ring.phase == RingPhase::Copying {
        lines.push(waits::MORE_SPACE.to_owned());
    }
    lines
}

fn disk_warning(node: &NodeSurvey, space: &[SpaceReport]) -> Option<String> {
    let report = node.report.as_ref().filter(|report| report.disk.is_some())?;
    if let Some(full) = waits::full_disk(report) {
        return Some(full);
    }

    let too_large = space
        .iter()
        .find(|space| space.node == node.name && space.fit() == Fit::TooLarge)?;
    space::warning(too_large)
}

pub async fn watch(client: &Client, json: bool) -> Result<ExitCode> {
    let last = wait_until_finished(client).await?;
    print_result(json, &last, |last| {
        let mut text = format!("all transfers have finished; epoch {}", last.epoch);
        for (name, why) in last.silent_members() {
            text += &format!("\nthe members can reach {name}, but this command could not query it: {why}");
        }
        text
    })
}

pub async fn show_once(client: &Client, json: bool) -> Result<ExitCode> {
    let mut rates = Rates::default();
    let mut survey = sample(client, &mut rates).await?;

    // A rate needs two samples.
    let mut reports = survey.nodes.iter().flat_map(|node| &node.report);
    if reports.any(|report| report.fetches > 0) {
        tokio::time::sleep(SAMPLE_TIME).await;
        survey = sample(client, &mut rates).await?;
    }

    print_result(json, &Transfers::from_survey(&survey, &rates), |transfers| {
        let mut shown = format!("{}\n{}", show::headline(&survey.cluster), table(transfers));
        for reason in &transfers.waits_for {
            shown += &format!("\nwaiting: {reason}");
        }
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
        table.row(&[
            &node.node,
            &node.status,
            &fetched,
            &node.fetches,
            &node.handoff_open,
            &node.records_given,
            &rate,
            &bytes_fetched,
            &bytes_left,
            &byte_rate,
            &time_left,
        ]);
    }
    table
}

/// The facts whose change justifies a new line of progress. Estimates do not, as they change with every poll.
#[derive(PartialEq, Eq)]
struct Milestone {
    epoch: u64,
    done: usize,
    handoff_open: usize,
    next_steps: Vec<String>,
    /// Also counts the warnings about space, whose texts contain estimates.
    waits: usize,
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

        let milestone = Some(Milestone {
            epoch: now.epoch,
            done: now.done,
            handoff_open: now.handoff_open(),
            next_steps: waits_for(&survey),
            waits: now.waits_for.len(),
        });
        if bars.all.is_hidden() && last_printed != milestone {
            print_progress(&now.log_line());
            last_printed = milestone;
        }

        // A silent member may have stopped, which the others need some time to detect.
        doubtful_polls = if now.is_finished() { doubtful_polls + 1 } else { 0 };
        let is_certain = now.silent_members().next().is_none() || doubtful_polls > DOUBTFUL_POLLS_MAX;
        if now.is_finished() && is_certain {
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

        let mut message = format!("epoch {}, {}", now.epoch, now.phase);
        if let Some(sentence) = now.progress().sentence() {
            message += &format!("; {sentence}");
        }
        self.fetches_bar.set_message(message);

        let pending = now.handoff_open() as u64;
        let total = self.handoff_bar.length().unwrap_or(0).max(pending);
        self.handoff_bar.set_message(now.waits_for.join("\n"));
        self.handoff_bar.set_length(total);
        self.handoff_bar.set_position(total - pending);
    }
}
