//! `cartwheel cluster transfers` shows the data transfers between nodes. With `--watch`, it continues until all of them have
//! finished.

use std::process::ExitCode;
use std::time::Duration;

use indicatif::{MultiProgress, ProgressBar};
use serde::Serialize;

use super::client::Client;
use super::{Survey, print_result, show, survey};
use crate::output::{print_progress, progress_bar};
use crate::table::Table;

const POLL_INTERVAL: Duration = Duration::from_millis(500);

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
struct NodeTransfers {
    node: String,
    status: String,
    /// The partitions that this node has fetched as a new home.
    fetched: usize,
    to_fetch: usize,
    /// The comparisons with other homes that these partitions still need.
    fetches: usize,
    /// The partitions that may contain records for other nodes.
    handoff_open: usize,
    records_given: u64,
    /// The maximum number of records per second for background work, or `None` if there is no limit.
    background_rate: Option<u32>,
    silent: Option<String>,
    is_idle: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
struct Transfers {
    phase: String,
    epoch: u64,
    all: usize,
    done: usize,
    nodes: Vec<NodeTransfers>,
}

impl Transfers {
    fn from_survey(survey: &Survey) -> Self {
        let cluster = &survey.cluster;
        let node_transfers = |node: &super::NodeSurvey| {
            let member = cluster.members.iter().find(|member| member.name == node.name);
            let transfers = member.map(|member| member.transfers).unwrap_or_default();
            let report = node.report.as_ref();
            NodeTransfers {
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
        Self {
            phase: cluster.ring.phase.clone(),
            epoch: cluster.ring.epoch,
            all: cluster.transfers.all,
            done: cluster.transfers.done,
            nodes: survey.nodes.iter().map(node_transfers).collect(),
        }
    }

    fn is_finished(&self) -> bool {
        self.phase == "settled" && self.nodes.iter().all(|node| node.is_idle && node.status != "leaving")
    }

    fn handoff_open(&self) -> usize {
        self.nodes.iter().map(|node| node.handoff_open).sum()
    }
}

pub async fn run(client: &Client, watch: bool, json: bool) -> Result<ExitCode, String> {
    if watch {
        let last = wait_until_finished(client).await?;
        return print_result(json, &last, |_| format!("all transfers have finished; epoch {}", last.epoch));
    }
    let survey = survey(client).await?;
    print_result(json, &Transfers::from_survey(&survey), |transfers| {
        let shown = format!("{}\n{}", show::headline(&survey.cluster), table(transfers));
        show::with_unreachable_nodes(shown, &survey.nodes)
    })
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
    ]);
    for node in transfers.nodes.iter().filter(|node| node.silent.is_none()) {
        let fetched = format!("{}/{}", node.fetched, node.to_fetch);
        let rate = node.background_rate.map_or("-".into(), |rate| rate.to_string());
        let NodeTransfers { node, status, fetches, handoff_open, records_given, .. } = node;
        table.row(&[node, status, &fetched, fetches, handoff_open, records_given, &rate]);
    }
    table
}

async fn wait_until_finished(client: &Client) -> Result<Transfers, String> {
    let bars = ProgressBars::new();
    let mut last_printed = None;
    loop {
        let now = Transfers::from_survey(&survey(client).await?);
        bars.show(&now);
        if bars.all.is_hidden() && last_printed.as_ref() != Some(&now) {
            let (Transfers { phase, epoch, all, done, .. }, open) = (&now, now.handoff_open());
            print_progress(&format!(
                "epoch {epoch}, {phase}: {done}/{all} transfers, {open} partitions to scan"
            ));
            last_printed = Some(now.clone());
        }
        if now.is_finished() {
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
        let fetches_bar = bar("fetched by new homes  {bar:40} {pos}/{len}  {msg}");
        let handoff_bar = bar("scanned               {bar:40} {pos}/{len}");
        Self { all, fetches_bar, handoff_bar }
    }

    fn show(&self, now: &Transfers) {
        // Each epoch has its own transfers. When the ring is settled, the node reports no transfers, so all of them are shown as done.
        if now.all > 0 {
            self.fetches_bar.set_length(now.all as u64);
            self.fetches_bar.set_position(now.done as u64);
        } else {
            self.fetches_bar.set_position(self.fetches_bar.length().unwrap_or(0));
        }
        self.fetches_bar.set_message(format!("epoch {}, {}", now.epoch, now.phase));
        let pending = now.handoff_open() as u64;
        let total = self.handoff_bar.length().unwrap_or(0).max(pending);
        self.handoff_bar.set_length(total);
        self.handoff_bar.set_position(total - pending);
    }
}
