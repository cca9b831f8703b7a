//! The final checks: after the faults, the cluster must settle without help, work as well as before, and have
//! lost nothing.

use std::collections::BTreeMap;
use std::time::Duration;

use cartwheel_node::{Counters, PartitionReport, Report};

use crate::cluster::{Cluster, N};
use crate::disks;
use crate::http::Client;
use crate::shop::{Shop, Shopper};
use crate::trace::Trace;

const SETTLED_WITHIN: Duration = Duration::from_secs(90);
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// The number of request rounds within which the cluster must become healthy.
const HEALTHY_WITHIN_ROUNDS: usize = 4;
const STOPPED_WITHIN: Duration = Duration::from_secs(15);

/// A client for the status reports of each node.
pub struct Inspector(Vec<Client>);

struct NodeReport {
    report: Report,
    partitions: Vec<PartitionReport>,
}

impl Inspector {
    pub fn new(cluster: &Cluster) -> Self {
        Self((0..cluster.hosts.len()).map(Client::new).collect())
    }

    async fn reports(&mut self) -> Result<Vec<NodeReport>, String> {
        let mut reports = Vec::new();
        for client in &mut self.0 {
            let status = client.get("/cartwheel/status").await?;
            let partitions = client.get("/cartwheel/partitions").await?;
            let not_json = |error: serde_json::Error| error.to_string();
            reports.push(NodeReport {
                report: serde_json::from_str(&status.body()).map_err(not_json)?,
                partitions: serde_json::from_str(&partitions.body()).map_err(not_json)?,
            });
        }
        Ok(reports)
    }

    /// Waits until no work is in progress, and all replicas of each partition have the same number of records
    /// and bytes. On timeout, the error says what is still wrong.
    pub async fn wait_until_settled(&mut self) -> Result<(), String> {
        let began = madsim::time::Instant::now();
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            let Err(unsettled) = self.reports().await.and_then(|reports| check_reports(&reports)) else {
                return Ok(());
            };
            if began.elapsed() > SETTLED_WITHIN {
                let seconds = SETTLED_WITHIN.as_secs();
                return Err(format!("not settled after {seconds} s: {unsettled}"));
            }
        }
    }

    async fn degradation_counters(&mut self) -> Result<Vec<DegradationCounters>, String> {
        Ok(self
            .reports()
            .await?
            .iter()
            .map(|node| DegradationCounters::of(&node.report.counters))
            .collect())
    }
}

/// Counters that do not increase in a healthy cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct DegradationCounters {
    sloppy_writes: u64,
    hints_stored: u64,
    suspicions: u64,
}

impl DegradationCounters {
    fn of(counters: &Counters) -> Self {
        let Counters {
            sloppy_writes,
            hints_stored,
            suspicions,
            ..
        } = *counters;
        Self {
            sloppy_writes,
            hints_stored,
            suspicions,
        }
    }
}

impl NodeReport {
    /// Returns why the node has not settled, as the rest of a sentence that starts with its name.
    fn why_unsettled(&self) -> Option<String> {
        let Self { report, partitions } = self;
        let hinted: u64 = partitions.iter().map(|partition| partition.owed).sum();

        let why = if !report.serves {
            "does not serve".to_owned()
        } else if !report.suspected.is_empty() {
            format!("suspects {}", report.suspected.join("+"))
        } else if !report.down.is_empty() {
            format!("considers {} dead", report.down.join("+"))
        } else if report.requests_running > 0 {
            format!("still runs {} requests", report.requests_running)
        } else if !report.hints.is_empty() {
            format!("keeps hints: {:?}", report.hints)
        } else if !report.hints_idle {
            "has hints to deliver".to_owned()
        } else if report.handoff_open > 0 {
            format!("has {} partitions to hand over", report.handoff_open)
        } else if hinted > 0 {
            format!("has hints: {hinted} records on its disk have hints for others")
        } else {
            return None;
        };
        Some(why)
    }
}

/// Checks that every node has settled, and that each partition has [`N`] replicas of equal size.
fn check_reports(reports: &[NodeReport]) -> Result<(), String> {
    for node in reports {
        if let Some(why) = node.why_unsettled() {
            return Err(format!("{} {why}", node.report.about.node));
        }
    }

    let mut held: BTreeMap<u32, Vec<(u64, u64)>> = BTreeMap::new();
    for partition in reports.iter().flat_map(|node| &node.partitions) {
        held.entry(partition.partition)
            .or_default()
            .push((partition.records, partition.bytes));
    }

    for (partition, sizes) in &held {
        if sizes.len() != N || sizes.iter().any(|size| *size != sizes[0]) {
            return Err(format!(
                "partition {partition} does not have exactly {N} equal replicas; their records and bytes \
                 are {sizes:?}"
            ));
        }
    }
    Ok(())
}

/// Checks that the cluster is healthy: each request succeeds on the first node asked, and no node acts as a
/// fallback.
///
/// The cluster gets a few rounds to recover, because a connection that stalled during a partition is only
/// detected when a message on it gets no reply.
pub async fn check_healthy(
    inspector: &mut Inspector,
    shop: &Shop,
    shopper: &mut Shopper,
    nodes: usize,
) -> Result<(), String> {
    let mut before = inspector.degradation_counters().await?;
    for _ in 0..HEALTHY_WITHIN_ROUNDS {
        for node in 0..nodes {
            for cart in shop.carts() {
                if !shop.add(shopper, node, &cart, 1).await {
                    return Err(format!("a healthy cluster did not serve {cart} at n{}", node + 1));
                }
            }
        }

        inspector.wait_until_settled().await?;
        let after = inspector.degradation_counters().await?;
        if before == after {
            return Ok(());
        }
        before = after;
    }

    Err(format!(
        "a healthy cluster used fallbacks, stored hints or suspected nodes in each of \
         {HEALTHY_WITHIN_ROUNDS} rounds: {before:?}"
    ))
}

/// Stops all nodes, and adds what their disks hold to the clients' history.
pub async fn read_disks(cluster: &mut Cluster, shop: &Shop, trace: &Trace) -> Result<(), String> {
    for node in 0..cluster.hosts.len() {
        cluster.stop(node);
    }
    tokio::time::sleep(STOPPED_WITHIN).await;

    // Kill any node that is still running. Its disk then shows an unclean stop.
    cluster.kill_all();
    tokio::time::sleep(POLL_INTERVAL).await;

    let mut stored = disks::stored(cluster, shop)?;
    for cart in shop.carts() {
        let writes = stored.remove(&cart).unwrap_or_default();
        trace.log(format_args!("{cart}: {writes:?}"));
        shop.add_stored(&cart, &writes);
    }
    Ok(())
}
