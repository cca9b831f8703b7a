//! The response to `GET /cartwheel/status`, and related reports.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;

use cartwheel_core::BackgroundStatus;
use cartwheel_store::PartitionStats;
use serde::{Deserialize, Serialize};

use crate::admin::cluster::MemberState;
use crate::admin::disk::DiskReport;
use crate::health::HealthReport;
use crate::telemetry::counters::Counters;
use crate::telemetry::machine::MemoryReport;
use crate::telemetry::rejections::RejectionReport;
use crate::telemetry::slow_requests::SlowReport;
use cartwheel_driver::peers::clock_offset::ClockReport;
use cartwheel_driver::peers::outgoing::Peer;
use cartwheel_tls::CertificateReport;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Report {
    #[serde(flatten)]
    pub about: NodeInfo,
    /// The node's release.
    pub version: String,
    pub serves: bool,
    /// Why the node tells load balancers to avoid it for good, if it does.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub draining: Option<String>,
    /// The settings that had changed at the last reload, and that only a restart applies.
    pub needs_restart: Vec<String>,
    /// The paths of earlier data directories that the node has set aside.
    pub quarantined: Vec<String>,
    /// Why the node is being held back from participating in the cluster, if it is.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub held_back: Option<String>,
    #[serde(skip)]
    pub(crate) is_starting: bool,
    /// `None` until the HTTP API has filled it in.
    pub health: Option<HealthReport>,
    /// The node's status as a member, or `unknown` if the node has not learned it yet.
    pub member: MemberState,
    pub ring: String,
    /// Whether no membership or ring change is in progress, as far as this node knows.
    pub membership_idle: bool,
    pub requests_running: usize,
    pub storage_in_flight: usize,
    /// The peers that this node suspects, and uses fallbacks for.
    pub suspected: Vec<String>,
    /// The members that this node considers down. Other nodes may disagree.
    pub down: Vec<String>,
    /// Whether no hints are awaiting delivery. `false` right after startup, until the node has checked.
    pub hints_idle: bool,
    pub hints: Vec<HintReport>,
    /// Whether the node has no exchange in progress and nothing to fetch.
    pub anti_entropy_idle: bool,
    /// The number of differing keys found since startup, in anti-entropy exchanges that this node led.
    pub keys_repaired: u64,
    /// The number of exchanges still needed to fetch the node's missing data.
    pub fetches: usize,
    /// The number of records that those exchanges have stored since startup.
    pub records_fetched: u64,
    /// The number of exchanges that the node has yet to lead before the keys that were written under an earlier
    /// `n_val` are known to be on all their homes.
    pub n_val_exchanges: usize,
    /// The number of partitions still to be recovered after a disk loss.
    pub recovering: usize,
    /// The number of partitions whose Merkle trees are still being built after startup. Other homes cannot
    /// run exchanges on them yet.
    pub trees_missing: usize,
    /// The number of partitions that may contain records for other homes.
    pub handoff_open: usize,
    /// The number of records handed off to their homes and deleted since startup.
    pub records_given: u64,
    /// The number of tombstones reaped since startup.
    pub reaped: u64,
    /// `None` if background work is not throttled.
    pub background: Option<BackgroundReport>,
    /// `None` if the disk hangs.
    pub disk: Option<DiskReport>,
    /// `None` on systems other than Linux.
    pub memory: Option<MemoryReport>,
    pub(crate) slow_requests: SlowReport,
    pub counters: Counters,
    /// The counters as of one minute ago, for `GET /stats`.
    #[serde(skip)]
    pub(crate) minute_ago: Counters,
    /// `None` if the flight recorder is off.
    pub flight: Option<FlightReport>,
    pub peers: Vec<PeerReport>,
    /// Empty if TLS is not configured.
    pub certificates: Vec<CertificateReport>,
    /// When the latest certificate expires with which each user has logged in here, in seconds since the Unix
    /// epoch.
    pub user_certificates: BTreeMap<String, i64>,
    pub strangers: RejectionReport,
}

impl Report {
    /// Explains why the node rejects client requests. Only meaningful if it is not serving.
    pub(crate) fn why_not_serving(self) -> String {
        let node = &self.about.node;
        self.held_back.unwrap_or_else(|| match self.member {
            MemberState::Left => "it has left its cluster".to_owned(),
            MemberState::Removed => "it was removed from its cluster".to_owned(),
            _ => format!("it is not a member yet; add it with `cartwheel cluster join {node}` and `commit`"),
        })
    }

    /// Explains why the store may be missing data that it should have, if it may.
    pub(crate) fn lack_of_data(self) -> Option<String> {
        let is_fetching = self.recovering + self.fetches > 0;
        match self.held_back {
            Some(why) => Some(why),
            None if is_fetching => Some("the node is still fetching its data".to_owned()),
            None => None,
        }
    }
}

/// The rate limit that protects client requests from background work (hint delivery, anti-entropy, handoff
/// and reaping).
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct BackgroundReport {
    /// Records per second that background work may process.
    pub rate: u32,
    /// The 99th percentile of the time that client requests waited for a replica, or 0 if there were no
    /// requests.
    pub(crate) foreground_p99_us: u64,
    /// The number of samples behind the percentile.
    pub accesses: u64,
}

impl BackgroundReport {
    pub(crate) fn of(status: BackgroundStatus) -> Self {
        let foreground_p99_us = u64::try_from(status.p99.as_micros()).unwrap_or(u64::MAX);
        Self {
            rate: status.rate,
            foreground_p99_us,
            accesses: status.accesses,
        }
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct NodeInfo {
    pub cluster: String,
    pub node: String,
    /// The node's ID in hexadecimal, which determines its position on the ring.
    pub node_id: String,
    pub store: String,
    /// The number of times the store has been opened.
    pub boot: u64,
    /// The boot count at the start of the current unbroken series of clean shutdowns.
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
    /// The number of messages dropped because the queue was full, the peer was unreachable, or the message
    /// was too large.
    pub dropped: u64,
    /// Drops by message kind: `replica`, `forward`, `liveness`, `swim`, `handoff`, `anti_entropy`, `gossip`,
    /// `reap` or `coverage`. A full queue drops background messages first.
    pub(crate) dropped_by_kind: BTreeMap<String, u64>,
    pub connects: u64,
    /// `None` if the peer is not connected or has not reported its time.
    pub clock: Option<ClockReport>,
}

impl PeerReport {
    pub(crate) fn of(peer: &Peer) -> Self {
        let dropped = peer.dropped();
        Self {
            name: peer.name.clone(),
            queued: peer.queued(),
            dropped: dropped.values().sum(),
            dropped_by_kind: dropped
                .into_iter()
                .map(|(kind, count)| (kind.to_owned(), count))
                .collect(),
            connects: peer.connects.load(Ordering::Relaxed),
            clock: peer.clock(),
        }
    }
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
    /// The root of the partition's Merkle tree in hexadecimal, or `None` while the tree is being built. Nodes
    /// that store the same versions of the same keys have the same root.
    pub root: Option<String>,
}

impl PartitionReport {
    /// Returns a report for each partition that has records.
    pub(crate) fn all(partition_stats: &[PartitionStats]) -> Vec<Self> {
        (0..)
            .zip(partition_stats)
            .filter(|(_, stats)| stats.records > 0)
            .map(|(partition, stats)| Self {
                partition,
                records: stats.records,
                tombstones: stats.tombstones,
                owed: stats.hinted,
                bytes: stats.bytes,
                root: stats.root.map(|root| format!("{:032x}", root.0)),
            })
            .collect()
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct FlightReport {
    pub recorded: u64,
    /// The number of inputs dropped since startup because the disk was too slow or failed. Nothing after the
    /// first dropped input can be replayed.
    pub dropped: u64,
    pub bytes: u64,
    pub failed: Option<String>,
    /// Whether this boot can be re-executed up to the present.
    pub replayable: bool,
    /// An estimate of how long the boot stays replayable or, if it is not, of how long summaries are kept.
    pub lasts_seconds: Option<u64>,
}
