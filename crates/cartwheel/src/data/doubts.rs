//! The reasons why a listing may be incomplete, and what the commands do about them.

use std::process::ExitCode;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use cartwheel_cli::output::{counted, spinner, warn};
use cartwheel_node::{ClusterReport, RingPhase};

use crate::common::client::Client;
use crate::common::survey::{NodeSurvey, members};

/// How long a listing waits for hints to be delivered to running members.
const HINT_WAIT_MAX: Duration = Duration::from_secs(20);
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// The exit status of a command that has done its work, but may have missed keys.
pub const MAY_BE_INCOMPLETE: u8 = 3;

const TOO_FEW_REPLICAS: &str = "too many replicas of some keys are down or recovering (one is enough if a bucket's \
                                n_val is below 3, or has just been raised)";

#[derive(clap::Args)]
#[group(skip)]
pub struct PartialArgs {
    /// Go on even if keys may be missed, because too many of their replicas are unavailable. The exit status is
    /// then 3.
    #[arg(long, global = true)]
    allow_partial: bool,
}

impl PartialArgs {
    pub fn apply_to(&self, mut client: Client) -> Client {
        client.allows_partial = Some(self.allow_partial);
        client
    }
}

/// Returns the error for a listing that too few replicas have answered.
pub fn lack_of_replicas(client: &Client) -> String {
    format!(
        "keys could be missed, because {TOO_FEW_REPLICAS}; {}",
        way_on(client)
    )
}

fn way_on(client: &Client) -> String {
    let retry = "run the command again when `cartwheel cluster status` shows every member as healthy";
    if client.allows_partial == Some(false) {
        format!("{retry}, or add --allow-partial to go on with the keys that can be found")
    } else {
        retry.to_owned()
    }
}

/// Fails if any of the client's listings so far was partial, unless the user allows that.
pub fn check_listings(client: &Client) -> Result<()> {
    let is_partial = client.saw_partial_listing.load(Ordering::Relaxed);
    ensure!(
        !is_partial || client.allows_partial == Some(true),
        lack_of_replicas(client)
    );
    Ok(())
}

/// Returns a warning if any of the client's listings so far was partial.
pub fn of_partial_listings(client: &Client) -> Option<String> {
    client.saw_partial_listing.load(Ordering::Relaxed).then(|| {
        format!(
            "the listing is partial, because {TOO_FEW_REPLICAS}; {}",
            way_on(client)
        )
    })
}

/// Returns the reasons why a delete of all listed keys could leave others. Fails if there are any, unless the
/// user allows that.
pub async fn check_before_delete(client: &Client) -> Result<Vec<String>> {
    check_listings(client)?;

    let (nodes, mut doubts) = wait_for_hints(client).await;
    // If every member is a home of every key, none stands in for another, and a majority has all that a hint has.
    if let Ok(ClusterReport { ring, .. }) = client.cluster().await
        && ring.phase == RingPhase::Settled
        && (1..=usize::from(ring.lowest_n_val.unwrap_or(ring.n).min(ring.n))).contains(&nodes.len())
    {
        doubts.clear();
    }

    ensure!(
        doubts.is_empty() || client.allows_partial == Some(true),
        "nothing was deleted, because keys could be missed: {}; {}",
        doubts.join("; "),
        way_on(client)
    );
    Ok(doubts)
}

/// Returns the exit status of a command that has listed keys or buckets, and warns if that is not 0.
pub fn finish_listing(client: &Client) -> ExitCode {
    let mut doubts = Vec::from_iter(of_partial_listings(client));
    if client.saw_lost_data.load(Ordering::Relaxed) {
        doubts.push("the cluster has lost data; see `cartwheel cluster status`".to_owned());
    }
    if doubts.is_empty() {
        return ExitCode::SUCCESS;
    }
    warn_of_missed_keys(&doubts);
    ExitCode::from(MAY_BE_INCOMPLETE)
}

/// Waits for hints to be delivered, since fallbacks may have the only copies of a key, and are not read. Returns
/// the members, and the reasons why hints may remain.
pub async fn wait_for_hints(client: &Client) -> (Vec<NodeSurvey>, Vec<String>) {
    let began = Instant::now();
    let bar = spinner("waiting for hints to be delivered");
    loop {
        let nodes = match members(client).await {
            Ok(nodes) => nodes,
            Err(why) => {
                return (
                    Vec::new(),
                    vec![format!("cannot query the members for hints ({why})")],
                );
            }
        };

        let mut doubts = pending_hints(&nodes);
        if doubts.is_empty() || began.elapsed() > HINT_WAIT_MAX {
            for NodeSurvey { name, report, .. } in &nodes {
                match report {
                    None => doubts.push(format!("{name} did not report whether it has hints")),
                    Some(report) if !report.serves => doubts.push(format!("{name} is not serving")),
                    Some(_) => {}
                }
            }
            return (nodes, doubts);
        }

        bar.tick();
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Returns the reasons why the cluster itself may lack acknowledged keys.
pub fn of_lost_data(cluster: &ClusterReport, nodes: &[NodeSurvey]) -> Vec<String> {
    let mut doubts = Vec::new();
    if let Some(lost) = cluster.lost_partitions.as_ref().filter(|lost| !lost.is_empty()) {
        let partitions = counted(lost.len(), "partition");
        doubts.push(format!(
            "the cluster has lost data of {partitions}; see `cartwheel cluster status`"
        ));
    }

    let has_single_copies = cluster.ring.lowest_n_val.unwrap_or(cluster.ring.n) == 1;
    for NodeSurvey { name, report, .. } in nodes {
        if has_single_copies
            && report
                .as_ref()
                .is_some_and(|report| !report.quarantined.is_empty())
        {
            doubts.push(format!(
                "{name} has set a data directory aside, and some keys have only one copy"
            ));
        }
    }
    doubts
}

/// Returns a warning for each member whose deletes an `import --undelete` could not see.
pub async fn unseen_deletes(client: &Client) -> Vec<String> {
    let nodes = match members(client).await {
        Ok(nodes) => nodes,
        Err(why) => return vec![format!("cannot check whether all members are up ({why})")],
    };

    let mut warnings = Vec::new();
    for NodeSurvey { name, report, .. } in nodes {
        if report.is_none() {
            warnings.push(format!(
                "{name} does not respond, and may know of deletes that were not undone; repeat the import \
                 when it is back"
            ));
        }
    }
    warnings
}

fn pending_hints(nodes: &[NodeSurvey]) -> Vec<String> {
    // A member that does not serve gets no hints, and is a doubt of its own.
    let serves = |name: &String| {
        let mut reports = nodes
            .iter()
            .filter(|node| node.name == *name)
            .filter_map(|node| node.report.as_ref());
        reports.any(|report| report.serves)
    };

    let mut pending = Vec::new();
    for NodeSurvey { name, report, .. } in nodes {
        let Some(report) = report else { continue };
        for hint in &report.hints {
            let is_gone = nodes.iter().all(|node| node.name != hint.home);
            if hint.keys > 0 && (is_gone || serves(&hint.home)) {
                let hints = counted(hint.keys as usize, "hint");
                pending.push(format!("{name} has {hints} for {}", hint.home));
            }
        }
        if report.serves && !report.hints_idle && report.hints.is_empty() {
            pending.push(format!("{name} has not yet checked whether it has hints"));
        }
    }
    pending
}

pub fn warn_of_missed_keys(doubts: &[String]) {
    if !doubts.is_empty() {
        let doubts = doubts.join("; ");
        warn(&format!(
            "keys that a replica has missed may be omitted: {doubts}"
        ));
    }
}
