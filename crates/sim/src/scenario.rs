//! Scenario files: TOML descriptions of a cluster, its network, a workload, faults and the expected result.
//! The counters and invariants that an expectation can name are also defined here.

mod advice;
mod application;
mod by_path;
mod checks;
mod connections;
pub(crate) mod counter;
mod defaults;
mod derived;
pub(crate) mod expect;
mod experiment;
mod expiry;
pub(crate) mod faults;
pub(crate) mod file;
mod first_ring;
mod fork;
pub(crate) mod invariant;
mod key_error;
pub mod latency;
mod leader;
mod load;
mod memory;
mod mistakes;
pub(crate) mod nemesis;
mod network;
pub(crate) mod origin;
pub(crate) mod parse;
mod places;
mod progress;
mod read_policy;
mod request_file;
mod settling;
mod shorthand;
mod standing_faults;
pub(crate) mod suggestions;
mod units;
mod visits;
pub(crate) mod vocabulary;
mod workload;
mod write;

use cartwheel_core::{Limits, ReapLimits};
use serde::{Deserialize, Serialize};

pub use self::by_path::Setting;
pub use self::counter::Counter;
pub use self::expect::ExpectSpec;
pub use self::faults::{DiskDamage, Fault, Stall, Trigger};
pub use self::file::ScenarioFile;
pub use self::fork::Fork;
pub use self::invariant::Invariant;
pub use self::nemesis::{FaultKind, NemesisSpec};
pub use self::suggestions::sections_with;
pub use self::vocabulary::spellings_of;

pub use self::origin::Origin;
pub use application::AppVisit;
pub use defaults::Defaults;
pub use expiry::ExpirySpec;
pub use faults::TypeStep;
pub(crate) use first_ring::share;
pub use latency::Latency;
pub use leader::{LeaderReads, Replication};
pub(crate) use load::{DiskSpeeds, VALUE_BYTES_MAX};
pub use load::{RateChange, Routing, SlowDisk};
pub use network::{NetworkSpec, PublishedLatencies};
pub use parse::ScenarioError;
pub use places::{Sites, ZoneSpec};
pub use read_policy::{ReadPolicySpec, register_read_policy};
pub use request_file::{ListedRequest, RequestFile, RequestKind};
pub use units::{Probability, QuorumSpec, Span, TargetSpec};
pub use visits::{CrashSpec, RequestSpec, VisitAction, VisitSpec};
pub use workload::{
    ArrivalSpec, ContextSpec, KindSpec, Mix, PopularitySpec, RequestMix, TypeSpec, UnusualVisit, WorkloadSpec,
};

/// The `[cluster]` section, whose settings apply to all nodes.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct ClusterSpec {
    /// The number of founding members, named n1, n2 and so on.
    pub nodes: u32,
    /// Q, the number of partitions. Must be a power of two.
    pub partitions: u32,
    /// N, the number of homes (primary replicas) of each key.
    pub n: u8,
    /// Whether the cluster starts with the ring format of earlier releases, which lists only each partition's
    /// owner until the first membership change.
    pub old_ring: bool,
    /// The number of zones, or 0 for none. Nodes are assigned round-robin: n1 to the first, n2 to the second,
    /// and so on.
    pub zones: u32,
    /// The weights of n1, n2 and so on. A short list is repeated. By default, all nodes have the same weight.
    pub weights: Vec<u16>,
    /// The N homes of each partition in the first ring, as node numbers from 1. A short list is repeated. By
    /// default, the founding members are assigned round-robin.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub homes: Vec<Vec<u32>>,
    /// How a get chooses which homes to ask first.
    pub read_policy: ReadPolicySpec,
    /// How long a hedged get waits before asking the other homes. With 0, the delay adapts to the homes'
    /// latencies.
    pub hedge_after: Span,
    /// R, the number of nodes that must answer a get.
    pub r: QuorumSpec,
    /// W, the number of nodes that must acknowledge a put.
    pub w: QuorumSpec,
    /// Whether a key keeps only the version with the latest timestamp. This loses acknowledged writes.
    pub last_write_wins: bool,
    /// How long a coordinator works on a client's request before timing out.
    pub request_timeout: Span,
    /// How long to wait for a replica before using a fallback. A coordinator must accept a forwarded put
    /// within the same time.
    pub replica_timeout: Span,
    /// The number of consecutive requests that a peer must leave unanswered before it is suspected.
    pub suspect_after: u32,
    /// The interval between hint delivery passes, and between pings of a suspected peer.
    pub hint_interval: Span,
    /// The number of entries beyond which a version's causal history is pruned.
    pub past_entries_max: u32,
    /// The maximum total size of the values that a node holds hints for, per home, in bytes.
    pub hint_bytes_max: u64,
    /// The maximum total size of a key's sibling values, in bytes. Nodes refuse writes that would exceed it.
    pub siblings_bytes_max: Option<u64>,
    /// The maximum size of a data type, in bytes. Nodes refuse updates that would grow one beyond it.
    pub data_type_bytes_max: Option<u64>,
    /// The size of a key's values, in bytes, from which a home may answer a get with just a digest.
    pub digest_reply_bytes_min: u32,
    /// The number of nodes that operators can add to the cluster. They are numbered after the founding
    /// members.
    pub spares: u32,
    /// The interval between a node's probes of other nodes (SWIM's protocol period).
    pub swim_interval: Span,
    /// The interval between a node's gossip messages. After a restart, a node waits at most this long for its
    /// peers.
    pub gossip_interval: Span,
    /// The delay before each round that confirms a tombstone for reaping. With 0, tombstones are never
    /// reaped.
    pub reap_after: Span,
    /// The interval between the anti-entropy exchanges that a node starts. Each covers one partition and one
    /// other home.
    pub anti_entropy_interval: Span,
    /// Background work is throttled while the 99th percentile of request latency exceeds this. With `off`, it
    /// is never throttled.
    pub background_latency_target: TargetSpec,
    /// The window over which that percentile is measured.
    pub background_window: Span,
    /// The minimum rate of background work, in records per second.
    pub background_rate_min: u32,
    /// The maximum rate of background work, in records per second.
    pub background_rate_max: u32,
    /// While a node serves requests, background work pauses after each step for this multiple of the step's
    /// duration.
    #[serde(skip_serializing_if = "equals::<0>")]
    pub background_pause_factor: u32,
    /// Whether homes compare their partitions with each other.
    #[serde(skip_serializing_if = "Clone::clone")]
    pub anti_entropy: bool,
    /// Whether gets send missing data to the homes.
    #[serde(skip_serializing_if = "Clone::clone")]
    pub read_repair: bool,
    /// Whether nodes store hints for homes that missed a write.
    #[serde(skip_serializing_if = "Clone::clone")]
    pub hints: bool,
    /// The source of the settings that the file does not state. Defaults to `simulator`.
    pub defaults: Option<Defaults>,
    /// Whether fallbacks without the key count towards the quorum of a get whose other homes are unreachable
    /// (a sloppy read). Defaults to `true`.
    pub fallbacks_fill_reads: Option<bool>,
    /// The storage queue delay at which a node rejects new work. 0 means no limit. Defaults to that of a real
    /// node.
    pub storage_wait_max: Option<Span>,
    /// How long tombstones are retained after all nodes have agreed on them. Defaults to 0.
    pub tombstone_retention: Option<Span>,
    /// The number of keys per reaping round, and per page of tombstones or expired values. Cannot exceed a
    /// real node's limit.
    pub reap_batch_max: Option<u32>,
    /// The number of tombstones that a node reaps concurrently. Cannot exceed a real node's limit.
    pub reap_candidates_max: Option<u32>,
    /// The backlog of tombstones to delete or timestamp at which a node pauses reaping. Cannot exceed a real
    /// node's limit.
    pub reap_waiting_drops_max: Option<u32>,
    /// If set, a sole founding member keeps its configuration, and listens this long before it bootstraps a
    /// cluster on an empty disk. By default it does not wait, and an operator adds the other members to its
    /// configuration.
    pub founding_wait: Option<Span>,
    /// Whether operators avoid commits and cancels that would need an unreachable node, and restart a node
    /// only if `ok-to-stop` allows it.
    pub careful_operators: Option<bool>,
    /// Whether a joining node reuses the name and address of one that has left.
    pub reuses_names: Option<bool>,
    /// The replication design. Defaults to `leaderless`.
    pub replication: Option<Replication>,
    /// A group elects a new leader after 1 to 1.5 times this long without a heartbeat. Defaults to 500 ms.
    pub election_timeout: Option<Span>,
    /// How a leader serves gets. Defaults to `log`.
    pub leader_reads: Option<LeaderReads>,
    /// The number of increment request IDs that a counter remembers per node. Cannot exceed a real node's
    /// limit.
    pub counter_names_max: Option<u32>,
    /// The number of numbered retries that a key remembers. Defaults to that of a real node.
    pub retries_remembered_max: Option<u32>,
    /// The number of removes in one value that can wait for updates they have seen. Cannot exceed a real
    /// node's limit.
    pub deferred_removes_max: Option<u32>,
    /// The number of completed puts that a node remembers. Defaults to that of a real node.
    pub puts_remembered_max: Option<u32>,
    /// Whether nodes track their complete copies of partitions, as real nodes do. Defaults to `false`.
    pub keeps_inventory: Option<bool>,
    /// Whether histories are pruned without asking the members, as in the Dynamo paper. Defaults to `false`,
    /// unless `past_entries_max` is below the paper's 10.
    pub truncates_histories: Option<bool>,
    /// The probability that a get repairs the stale homes it finds. A get that needs all homes always does.
    /// Defaults to 1.
    pub read_repair_chance: Option<Probability>,
    /// Whether each seed shuffles the founding members in the first ring, so that a fault on fixed nodes hits
    /// random ring positions.
    pub shuffle_homes: Option<bool>,
    /// Whether keys keep concurrent versions as siblings. Defaults to `true`.
    pub allow_mult: Option<bool>,
}

impl Default for ClusterSpec {
    fn default() -> Self {
        Self {
            nodes: 5,
            partitions: 64,
            n: 3,
            old_ring: false,
            zones: 0,
            weights: Vec::new(),
            homes: Vec::new(),
            read_policy: ReadPolicySpec::default(),
            hedge_after: Span::default(),
            r: QuorumSpec::default(),
            w: QuorumSpec::default(),
            last_write_wins: false,
            request_timeout: Span::from_ms(1_000),
            replica_timeout: Span::from_ms(100),
            suspect_after: 3,
            hint_interval: Span::from_ms(500),
            past_entries_max: 10,
            hint_bytes_max: 1 << 30,
            siblings_bytes_max: None,
            data_type_bytes_max: None,
            digest_reply_bytes_min: 4_096,
            spares: 0,
            swim_interval: Span::from_ms(1_000),
            gossip_interval: Span::from_ms(500),
            reap_after: Span::from_ms(2_500),
            anti_entropy_interval: Span::from_ms(100),
            background_latency_target: TargetSpec::default(),
            background_window: Span::from_ms(60_000),
            background_rate_min: 100,
            background_rate_max: 10_000,
            background_pause_factor: 0,
            anti_entropy: true,
            read_repair: true,
            hints: true,
            defaults: None,
            fallbacks_fill_reads: None,
            storage_wait_max: None,
            tombstone_retention: None,
            reap_batch_max: None,
            reap_candidates_max: None,
            reap_waiting_drops_max: None,
            founding_wait: None,
            careful_operators: None,
            reuses_names: None,
            replication: None,
            election_timeout: None,
            leader_reads: None,
            counter_names_max: None,
            retries_remembered_max: None,
            deferred_removes_max: None,
            puts_remembered_max: None,
            keeps_inventory: None,
            truncates_histories: None,
            read_repair_chance: None,
            shuffle_homes: None,
            allow_mult: None,
        }
    }
}

impl ClusterSpec {
    /// Returns a cluster with this many nodes and default settings.
    pub fn of(nodes: u32) -> Self {
        Self {
            nodes,
            ..Self::default()
        }
    }

    /// Returns whether all homes of a key eventually reach the same state, which requires anti-entropy or
    /// read repair.
    pub(crate) fn converges(&self) -> bool {
        self.anti_entropy || self.read_repair
    }

    pub(crate) fn record_limits(&self) -> Limits {
        let mut limits = Limits::default();
        if let Some(max) = self.counter_names_max {
            limits.request_ids_max = max as usize;
        }
        if let Some(max) = self.retries_remembered_max {
            limits.retries_max = max as usize;
        }
        if let Some(max) = self.deferred_removes_max {
            limits.deferred_max = max as usize;
        }
        limits
    }

    pub(crate) fn reap_limits(&self) -> ReapLimits {
        let real = ReapLimits::default();
        ReapLimits {
            batch_max: self.reap_batch_max.unwrap_or(real.batch_max),
            candidates_max: self.reap_candidates_max.unwrap_or(real.candidates_max),
            waiting_drops_max: self.reap_waiting_drops_max.unwrap_or(real.waiting_drops_max),
        }
    }
}

// Serde helpers for the sections.

fn millis<const MS: u64>() -> Span {
    Span::from_ms(MS)
}

fn count<const COUNT: u32>() -> u32 {
    COUNT
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes references")]
fn equals<const COUNT: u32>(count: &u32) -> bool {
    *count == COUNT
}

/// The `[listing]` section: clients periodically list the keys of each bucket, and then the buckets. They do
/// so once more after the cluster has converged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ListingSpec {
    /// The interval between listings while clients work and faults are injected.
    pub every: Span,
    /// The PR of those listings. With less than a majority, which is the default, they may be partial.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pr: Option<u8>,
}

/// The `[disk]` section: operation latencies, and the store's limits.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct DiskSpec {
    /// The time to read one record. The default averages 100 microseconds.
    pub read: Latency,
    /// The time to apply one update. Updates are applied one at a time.
    pub write: Latency,
    /// The time for one sync, which covers all updates applied before it started.
    pub sync: Latency,
    /// If set, the disk is a single device that serves all operations one at a time.
    pub device: Option<DeviceSpec>,
    /// The space that each update takes in the journal, in bytes. With the default of 8, a batch fits into
    /// one page.
    pub update_bytes: u32,
    /// The maximum size of an encoded record; larger updates fail. This and the following limits default to
    /// those of the real store, and cannot exceed them.
    pub record_bytes_max: u32,
    /// The maximum number of entries in a causal history or a data type's clock; larger updates fail.
    pub vector_entries_max: u32,
    /// A page of records is full once its values reach this many bytes.
    pub page_bytes_max: u32,
    /// A listing page ends after scanning this many entries, even if none of them matched.
    pub scanned_entries_max: u32,
    /// The disks that are slower than the others.
    pub slow: Option<Vec<SlowDisk>>,
}

/// Additional latencies of a single-device disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct DeviceSpec {
    /// The time for each record that a scan or a listing returns, in addition to one read at the start.
    pub scanned: Span,
    /// The time for each KiB of values that is read or written.
    pub kib: Span,
}

impl Default for DiskSpec {
    fn default() -> Self {
        Self {
            read: Latency::Exponential {
                min: Span::from_us(20),
                mean: Span::from_us(80),
            },
            write: Latency::Fixed {
                value: Span::from_us(10),
            },
            sync: Latency::LogNormal {
                median: Span::from_ms(2),
                sigma: 0.5,
            },
            device: None,
            update_bytes: 8,
            record_bytes_max: cartwheel_wire::limits::RECORD_BYTES_MAX as u32,
            vector_entries_max: cartwheel_wire::limits::VECTOR_ENTRIES_MAX as u32,
            page_bytes_max: 1 << 20,
            scanned_entries_max: 16_384,
            slow: None,
        }
    }
}

/// The `[clock]` section: how far the nodes' clocks may deviate from true time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct ClockSpec {
    /// The maximum difference between a wall clock and the true time, in either direction.
    pub offset_max: Span,
    /// The maximum error in a clock's rate, in parts per million.
    pub drift_max_ppm: u32,
    /// The resolution of wall clocks. 0 means one microsecond.
    pub tick: Span,
    /// The maximum error of each application client's wall clock, in either direction.
    pub client_offset_max: Option<Span>,
    /// The mean interval at which a client's clock jumps to a new offset.
    pub client_jump_every: Option<Span>,
}

impl ClockSpec {
    /// Makes the clocks of an application's clients exact.
    pub fn correct_clients(&mut self) {
        self.client_offset_max = None;
        self.client_jump_every = None;
    }
}

/// The `[museum]` section: a bug that tests switch on deliberately, and the oracles that must detect it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MuseumSpec {
    /// The name of the planted bug, as `--flaw` accepts it.
    pub flaw: String,
    /// The names of the oracles. All of them must detect the bug.
    pub oracles: Vec<String>,
}
