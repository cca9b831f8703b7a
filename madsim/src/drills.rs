//! One event in a settled cluster, with a deadline for the nodes' reaction. Among overlapping faults, no such
//! deadline holds, so a node that merely recovers late would pass.

use std::time::Duration;

use madsim::time::Instant;
use tokio::time::sleep;

use crate::cluster::{Cluster, name};
use crate::http::Client;
use crate::names::Lookups;
use crate::operator::survey;
use crate::plan::Kind;

/// The longest backoff of a link, and time for a few attempts.
const RECONNECTED_WITHIN: Duration = Duration::from_secs(5);
const REPORTED_WITHIN: Duration = Duration::from_secs(30);
/// The longest backoff of a degraded node, and time for its start.
const RESTARTED_WITHIN: Duration = Duration::from_secs(20);
/// Long enough for every backoff to reach its maximum, and for `link_broken` to raise a false alarm.
const LONG_OUTAGE: Duration = Duration::from_secs(30);
const STOPPED_WITHIN: Duration = Duration::from_secs(1);
const POLL_INTERVAL: Duration = Duration::from_millis(250);

#[derive(Clone, Copy, Debug)]
pub enum Drill {
    /// A node restarts while lookups do not work.
    Restart(Lookups),
    /// A node restarts at a new address, of which the name server does not learn.
    Move,
    /// All nodes restart at new addresses, and get a new configuration or new records.
    MoveAll,
    LongStop,
    CutLink,
    FullDisk,
    Displace,
}

impl Drill {
    pub const ALL: [Self; 8] = [
        Self::Restart(Lookups::Silent),
        Self::Restart(Lookups::Failing),
        Self::Move,
        Self::MoveAll,
        Self::LongStop,
        Self::CutLink,
        Self::FullDisk,
        Self::Displace,
    ];

    /// Runs the drill on `node`, and leaves all nodes running.
    pub async fn run(self, cluster: &mut Cluster, node: usize) -> Result<(), String> {
        let nodes = cluster.hosts.len();
        let other = (node + 1) % nodes;
        match self {
            Self::Restart(lookups) => {
                cluster.inject(&Kind::Lookups(lookups));
                cluster.kill(node);
                sleep(Duration::from_secs(1)).await;
            }
            Self::Move => cluster.move_host(node),
            Self::MoveAll => {
                for node in 0..nodes {
                    cluster.move_host(node);
                    cluster.publish_address(node);
                }
            }
            Self::LongStop => {
                stop(cluster, node).await?;
                let began = Instant::now();
                while began.elapsed() < LONG_OUTAGE {
                    wait_for_page(other, "/health", Duration::ZERO, |page| {
                        !page.contains("link_broken")
                    })
                    .await?;
                    sleep(Duration::from_secs(2)).await;
                }
            }
            Self::CutLink => {
                let cut = Kind::OneWay {
                    from: node,
                    to: other,
                };
                cluster.inject(&cut);
                for (one, other) in [(node, other), (other, node)] {
                    let line = format!(
                        "link_broken: it cannot reach {}, although other members can\n",
                        name(other)
                    );
                    wait_for_page(one, "/health", REPORTED_WITHIN, |page| page.contains(&line)).await?;
                }
                cluster.heal(&cut);
                // An attempt that began during the cut must time out first.
                sleep(RECONNECTED_WITHIN).await;
            }
            Self::FullDisk => {
                cluster.inject(&Kind::FullDisk(node));
                sleep(LONG_OUTAGE).await;
                wait_for_page(node, "/health", STOPPED_WITHIN, |page| {
                    page.contains("disk_failing")
                })
                .await?;
                cluster.heal(&Kind::FullDisk(node));
                wait_for_page(node, "/ready", RESTARTED_WITHIN, |page| page.starts_with("ready")).await?;
            }
            Self::Displace => {
                cluster.inject(&Kind::Displace(node));
                sleep(Duration::from_secs(5)).await;
                wait_for_page(node, "/health", Duration::ZERO, |page| {
                    page.contains("was deleted, moved")
                })
                .await?;
                stop(cluster, node).await?;
            }
        }

        cluster.start_all();
        wait_until(RECONNECTED_WITHIN, || all_are_connected(nodes)).await?;
        wait_until(REPORTED_WITHIN, || all_are_healthy(node)).await
    }
}

async fn stop(cluster: &mut Cluster, node: usize) -> Result<(), String> {
    cluster.stop(node);
    sleep(STOPPED_WITHIN).await;
    if !cluster.has_exited(node) {
        return Err(format!(
            "the idle {} has not stopped within {STOPPED_WITHIN:?}",
            name(node)
        ));
    }
    Ok(())
}

async fn all_are_connected(nodes: usize) -> Result<(), String> {
    for node in 0..nodes {
        let reply = Client::new(node).get("/cartwheel/status").await?;
        let report: cartwheel_node::Report =
            serde_json::from_str(&reply.body()).map_err(|error| error.to_string())?;
        // A clock is only shown while its link is open.
        if let Some(peer) = report.peers.iter().find(|peer| peer.clock.is_none()) {
            return Err(format!("{} is not connected to {}", name(node), peer.name));
        }
    }
    Ok(())
}

async fn all_are_healthy(asked: usize) -> Result<(), String> {
    let survey = survey(asked).await?;
    if survey.values().any(|failing| *failing != Some(Vec::new())) {
        return Err(format!("checks fail, or members do not answer: {survey:?}"));
    }
    Ok(())
}

async fn wait_for_page(
    node: usize,
    path: &str,
    limit: Duration,
    is_right: impl Fn(&str) -> bool,
) -> Result<(), String> {
    wait_until(limit, || async {
        let page = Client::new(node).get(path).await?.body();
        if !is_right(&page) {
            return Err(format!("{path} of {} says {page:?}", name(node)));
        }
        Ok(())
    })
    .await
}

async fn wait_until<F: Future<Output = Result<(), String>>>(
    limit: Duration,
    check: impl Fn() -> F,
) -> Result<(), String> {
    let began = Instant::now();
    while let Err(why) = check().await {
        if began.elapsed() >= limit {
            return Err(format!("after {limit:?}, {why}"));
        }
        sleep(POLL_INTERVAL).await;
    }
    Ok(())
}
