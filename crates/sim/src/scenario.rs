//! Scenario files: TOML descriptions of a cluster, its network, a workload, faults and the expected result.
//! The counters and invariants that an expectation can name are also defined here.

mod advice;
mod application;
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
mod further_keys;
pub mod latency;
mod leader;
mod load;
mod mistakes;
pub(crate) mod nemesis;
mod network;
pub(crate) mod origin;
pub(crate) mod parse;
mod places;
mod progress;
pub(crate) mod promise;
mod read_policy;
mod request_file;
mod settling;
mod shorthand;
pub(crate) mod suggestions;
mod units;
mod visits;
pub(crate) mod vocabulary;
mod workload;
mod write;

use serde::{Deserialize, Serialize};

pub use self::connections::FurtherNetworkKeys;
pub use self::counter::Counter;
pub use self::expect::ExpectSpec;
pub use self::faults::{DiskDamage, Fault, Stall, Trigger};
pub use self::file::ScenarioFile;
pub use self::nemesis::{FaultKind, NemesisSpec};
pub use self::promise::Promise;
pub use self::suggestions::sections_with;
pub use self::vocabulary::spellings_of;

pub use self::origin::Origin;
pub use crate::streams::Chance;
pub use application::AppVisit;
pub use defaults::Defaults;
pub use expiry::ExpirySpec;
pub use faults::TypeStep;
pub(crate) use first_ring::share;
pub use further_keys::{
    FurtherClockKeys, FurtherClusterKeys, FurtherDiskKeys, FurtherExpectKeys, FurtherKeys,
    FurtherWorkloadKeys,
};
pub use latency::Latency;
pub use leader::{LeaderReads, Replication};
pub(crate) use load::{DiskSpeeds, VALUE_BYTES_MAX};
pub use load::{RateChange, Routing, SlowDisk};
pub use network::{NetworkSpec, PublishedLatencies};
pub use parse::ScenarioError;
pub use places::{Sites, ZoneSpec};
pub use read_policy::{ReadPolicySpec, register_read_policy};
pub use request_file::{ListedRequest, RequestFile, RequestKind};
pub use units::Span;
pub use units::{Probability, QuorumSpec, TargetSpec};
pub use visits::{CrashSpec, RequestSpec, VisitAction, VisitSpec};
pub use workload::{
    ArrivalSpec, ContextSpec, KindSpec, Mix, PopularitySpec, RequestMix, TypeSpec, UnusualVisit, WorkloadSpec,
};

/// The `[cluster]` section, whose settings apply to all nodes.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ClusterSpec {
    /// The number of founding members, named n1, n2 and so on.
    pub nodes: u32,
    /// Q, the number of partitions. Must be a power of two.
    #[serde(default = "count::<64>")]
    pub partitions: u32,
    /// N, the number of homes (primary replicas) of each key.
    #[serde(default = "ClusterSpec::default_n")]
    pub n: u8,
    /// Whether the cluster starts with the ring format of earlier releases, which lists only each partition's
    /// owner until the first membership change.
    #[serde(default)]
    pub old_ring: bool,
    /// The number of zones, or 0 for none. Nodes are assigned round-robin: n1 to the first, n2 to the second,
    /// and so on.
    #[serde(default)]
    pub zones: u32,
    /// The weights of n1, n2 and so on. A short list is repeated. By default, all nodes have the same weight.
    #[serde(default)]
    pub weights: Vec<u16>,
    /// The N homes of each partition in the first ring, as node numbers from 1. A short list is repeated. By
    /// default, the founding members are assigned round-robin.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub homes: Vec<Vec<u32>>,
    /// How a get chooses which homes to ask first.
    #[serde(default)]
    pub read_policy: ReadPolicySpec,
    /// How long a hedged get waits before asking the other homes. With 0, the delay adapts to the homes'
    /// latencies.
    #[serde(default)]
    pub hedge_after: Span,
    /// R, the number of nodes that must answer a get.
    #[serde(default)]
    pub r: QuorumSpec,
    /// W, the number of nodes that must acknowledge a put.
    #[serde(default)]
    pub w: QuorumSpec,
    /// Whether a key keeps only the version with the latest timestamp. This loses acknowledged writes.
    #[serde(default)]
    pub last_write_wins: bool,
    /// How long a coordinator works on a client's request before timing out.
    #[serde(default = "millis::<1_000>")]
    pub request_timeout: Span,
    /// How long to wait for a replica before using a fallback. A coordinator must accept a forwarded put
    /// within the same time.
    #[serde(default = "millis::<100>")]
    pub replica_timeout: Span,
    /// The number of consecutive requests that a peer must leave unanswered before it is suspected.
    #[serde(default = "count::<3>")]
    pub suspect_after: u32,
    /// The interval between hint delivery passes, and between pings of a suspected peer.
    #[serde(default = "millis::<500>")]
    pub hint_interval: Span,
    /// The maximum number of entries in a version's causal history. Longer ones are pruned when the version
    /// is written.
    #[serde(default = "count::<10>")]
    pub past_entries_max: u32,
    /// The maximum total size of the values that a node holds hints for, per home, in bytes.
    #[serde(default = "ClusterSpec::default_hint_bytes_max")]
    pub hint_bytes_max: u64,
    /// The maximum total size of a key's sibling values, in bytes. Nodes refuse writes that would exceed it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub siblings_bytes_max: Option<u64>,
    /// The maximum size of a data type, in bytes. Nodes refuse updates that would grow one beyond it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub data_type_bytes_max: Option<u64>,
    /// The size of a key's values, in bytes, from which a home may answer a get with just a digest.
    #[serde(default = "count::<4_096>")]
    pub digest_reply_bytes_min: u32,
    /// The number of nodes that operators can add to the cluster. They are numbered after the founding
    /// members.
    #[serde(default)]
    pub spares: u32,
    /// The interval between a node's probes of other nodes (SWIM's protocol period).
    #[serde(default = "millis::<1_000>")]
    pub swim_interval: Span,
    /// The interval between a node's gossip messages. After a restart, a node waits at most this long for its
    /// peers.
    #[serde(default = "millis::<500>")]
    pub gossip_interval: Span,
    /// The delay before each round that confirms a tombstone for reaping. With 0, tombstones are never
    /// reaped.
    #[serde(default = "millis::<2_500>")]
    pub reap_after: Span,
    /// The interval between the anti-entropy exchanges that a node starts. Each covers one partition and one
    /// other home.
    #[serde(default = "millis::<100>")]
    pub anti_entropy_interval: Span,
    /// Background work is throttled while the 99th percentile of request latency exceeds this. With `off`, it
    /// is never throttled.
    #[serde(default)]
    pub background_latency_target: TargetSpec,
    /// The window over which that percentile is measured.
    #[serde(default = "millis::<60_000>")]
    pub background_window: Span,
    /// The minimum rate of background work, in records per second.
    #[serde(default = "count::<100>")]
    pub background_rate_min: u32,
    /// The maximum rate of background work, in records per second.
    #[serde(default = "count::<10_000>")]
    pub background_rate_max: u32,
    /// While a node serves requests, background work pauses after each step for this multiple of the step's
    /// duration.
    #[serde(default, skip_serializing_if = "equals::<0>")]
    pub background_pause_factor: u32,
    /// Whether homes compare their partitions with each other.
    #[serde(default = "enabled", skip_serializing_if = "Clone::clone")]
    pub anti_entropy: bool,
    /// Whether gets send missing data to the homes.
    #[serde(default = "enabled", skip_serializing_if = "Clone::clone")]
    pub read_repair: bool,
    /// Whether nodes store hints for homes that missed a write.
    #[serde(default = "enabled", skip_serializing_if = "Clone::clone")]
    pub hints: bool,
}

impl ClusterSpec {
    /// Returns a cluster with this many nodes and default settings.
    pub fn of(nodes: u32) -> Self {
        cartwheel_toml::parse(&format!("nodes = {nodes}")).expect("all settings except `nodes` have defaults")
    }

    /// Returns whether all homes of a key eventually reach the same state, which requires anti-entropy or
    /// read repair.
    pub fn converges(&self) -> bool {
        self.anti_entropy || self.read_repair
    }

    fn default_n() -> u8 {
        3
    }

    fn default_hint_bytes_max() -> u64 {
        1 << 30
    }
}

// Serde helpers for the settings above.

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

fn enabled() -> bool {
    true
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
