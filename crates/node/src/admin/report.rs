//! Defines the content of `GET /cartwheel/status`, and some other reports.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;

use cartwheel_core::BackgroundStatus;
use cartwheel_store::PartitionStats;
use serde::{Deserialize, Serialize};

use crate::admin::disk::DiskReport;
use crate::health::HealthReport;
use crate::metrics::MemoryReport;
use crate::metrics::counters::Counters;
use crate::metrics::rejections::RejectionReport;
use crate::metrics::slow_requests::SlowReport;
use crate::peers::clocks::ClockReport;
use crate::peers::outgoing::Peer;
use crate::server::flight::FlightReport;
use crate::tls::CertificateReport;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Report {
    #[serde(flatten)]
    pub about: NodeInfo,
    pub serves: bool,
    /// The reason why the node takes no part in the cluster. It is `None` if the node takes part.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub held_back: Option<String>,
    #[serde(skip)]
    pub(crate) is_starting: bool,
    /// `None`: the node runs a release that does not report it.
    #[serde(default)]
    pub health: Option<HealthReport>,
    /// The node's status as a member, or `unknown` if the node has not learned it yet.
    pub member: String,
    pub ring: String,
    /// This is true if no change of members or of the ring is in progress, as far as this node knows.
    pub membership_idle: bool,
    pub requests_running: usize,
    pub storage_in_flight: usize,
    /// Fallbacks replace these peers.
    pub suspected: Vec<String>,
    /// The members that are down according to all members.
    pub down: Vec<String>,
    /// This is true if no hint waits for delivery. A node that has just started does not know this yet, and reports
    /// false.
    pub hints_idle: bool,
    pub hints: Vec<HintReport>,
    /// This is true if the node compares no partition with another home, and has nothing to fetch.
    pub anti_entropy_idle: bool,
    /// Keys that anti-entropy found to differ since the start, in exchanges that this node led.
    pub keys_repaired: u64,
    /// The exchanges that the node still needs to fetch its missing data.
    pub fetches: usize,
    /// The records that these exchanges have stored since the start. Earlier releases do not report them.
    #[serde(default)]
    pub records_fetched: Option<u64>,
    /// Partitions that the node has not recovered yet after it lost its disk.
    pub recovering: usize,
    /// Partitions whose hash trees are still being built after the start. Other homes cannot compare them with this
    /// node.
    #[serde(default)]
    pub trees_missing: usize,
    /// Partitions that may contain records for other homes.
    pub handoff_open: usize,
    /// Records that the node has handed off to their homes and deleted since the start.
    pub records_given: u64,
    /// Tombstones that the node has deleted since the start.
    pub reaped: u64,
    /// `None`: background work is not throttled.
    pub background: Option<BackgroundReport>,
    /// `None`: the disk hangs, or the node runs a release that does not report it.
    #[serde(default)]
    pub disk: Option<DiskReport>,
    /// `None`: the system is not Linux.
    #[serde(default)]
    pub memory: Option<MemoryReport>,
    #[serde(default)]
    pub slow_requests: SlowReport,
    pub counters: Counters,
    /// The counters at the beginning of the last minute, for `GET /stats`.
    #[serde(skip)]
    pub(crate) minute_ago: Counters,
    /// `None`: the flight recorder is off.
    pub flight: Option<FlightReport>,
    pub peers: Vec<PeerReport>,
    /// The list is empty without TLS.
    #[serde(default)]
    pub certificates: Vec<CertificateReport>,
    #[serde(default)]
    pub strangers: RejectionReport,
}

impl Report {
    /// Returns why the node takes no client requests, provided that it takes none.
    pub(crate) fn why_not_serving(self) -> String {
        let node = &self.about.node;
        self.held_back.unwrap_or_else(|| match self.member.as_str() {
            "left" => "it has left its cluster".to_owned(),
            "removed" => "it was removed from its cluster".to_owned(),
            _ => format!(
                "it is not a member yet; let it join with `cartwheel cluster join {node}` and `commit`"
            ),
        })
    }

    pub(crate) fn lack_of_data(self) -> Option<String> {
        let is_fetching = self.recovering + self.fetches > 0;
        self.held_back.or_else(|| is_fetching.then(|| "the node is still fetching its data".to_owned()))
    }
}

/// The limit for background work (hint delivery, anti-entropy, handoff and the deletion of tombstones), which protects
/// client requests.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct BackgroundReport {
    /// Records per second that background work may process.
    pub rate: u32,
    /// The 99th percentile of the time that client requests waited for a replica, or 0 if there were no requests.
    pub foreground_p99_us: u64,
    /// The number of accesses from which the percentile was computed.
    pub accesses: u64,
}

impl BackgroundReport {
    pub(crate) fn of(status: BackgroundStatus) -> Self {
        let foreground_p99_us = u64::try_from(status.p99.as_micros()).unwrap_or(u64::MAX);
        Self { rate: status.rate, foreground_p99_us, accesses: status.accesses }
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct NodeInfo {
    pub cluster: String,
    pub node: String,
    /// The id is in hexadecimal. It determines the node's position on the ring.
    pub node_id: String,
    pub store: String,
    /// The number of times that the store was opened.
    pub boot: u64,
    /// The first boot of the current series of boots that each ended with a clean stop.
    pub continuous_since: u64,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct HintReport {
    pub home: String,
    pub keys: u64,
    /// The size of the hinted values, measured when each hint was stored.
    pub bytes: u64,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct PeerReport {
    pub name: String,
    pub queued: usize,
    /// Messages that were dropped, because the queue was full, the peer could not be reached, or a message was too
    /// large.
    pub dropped: u64,
    /// The kinds are `replica`, `forward`, `liveness`, `swim`, `handoff`, `anti_entropy`, `gossip`, `reap` and
    /// `coverage`. A full queue drops messages of background work first.
    #[serde(default)]
    pub dropped_by_kind: BTreeMap<String, u64>,
    pub connects: u64,
    /// `None`: the peer is not connected, or has not told its time.
    #[serde(default)]
    pub clock: Option<ClockReport>,
}

impl PeerReport {
    pub(crate) fn of(peer: &Peer) -> Self {
        let dropped = peer.dropped();
        Self {
            name: peer.name.clone(),
            queued: peer.queued(),
            dropped: dropped.values().sum(),
            dropped_by_kind: dropped.into_iter().map(|(kind, count)| (kind.to_owned(), count)).collect(),
            connects: peer.connects.load(Ordering::Relaxed),
            clock: peer.clock(),
        }
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct BackupRequest {
    pub name: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupReport {
    /// The path is on the node's machine.
    pub path: String,
    pub records: u64,
    pub bytes: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartitionReport {
    pub partition: u32,
    pub records: u64,
    /// Keys that have only tombstones.
    pub tombstones: u64,
    /// Keys that have a hint for another node.
    pub owed: u64,
    /// The size of all values.
    pub bytes: u64,
    /// The root of the partition's hash tree, in hexadecimal. It is equal on nodes that store the same versions of the
    /// same keys. It is `None` while the tree is being built.
    pub root: Option<String>,
}

impl PartitionReport {
    /// Returns a report for each partition that has records.
    pub(crate) fn all(partition_stats: &[PartitionStats]) -> Vec<Self> {
        let report = |(partition, stats): (u32, &PartitionStats)| {
            let PartitionStats { records, tombstones, hinted, bytes, root } = *stats;
            let root = root.map(|root| format!("{:032x}", root.0));
            Self { partition, records, tombstones, owed: hinted, bytes, root }
        };
        (0..).zip(partition_stats).filter(|(_, stats)| stats.records > 0).map(report).collect()
    }
}
