//! Defines scenario files, which describe a cluster, its network, a workload, faults and the expected result in TOML.

mod application;
mod checks;
mod connections;
pub(crate) mod counter;
pub(crate) mod expect;
mod expiry;
pub(crate) mod faults;
pub(crate) mod file;
mod first_ring;
mod further_keys;
pub mod latency;
mod leader;
mod load;
pub(crate) mod nemesis;
mod network;
mod origin;
pub(crate) mod parse;
mod places;
mod planted_bug;
mod progress;
pub(crate) mod promise;
mod read_policy;
mod request_file;
mod units;
mod visits;
mod workload;
mod write;

use serde::{Deserialize, Serialize};

pub use self::connections::FurtherNetworkKeys;
pub use crate::compat::checks::{Counter, Promise};
pub use crate::compat::faults::{DiskDamage, Fault, FaultKind, NemesisSpec, Stall, Trigger};
#[doc(hidden)]
pub use crate::compat::former_names::Deed;
pub use crate::compat::scenario::{ExpectSpec, Scenario, ScenarioFile};

pub use application::AppVisit;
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
pub use origin::Origin;
pub use parse::ScenarioError;
pub use places::{Sites, ZoneSpec};
pub use planted_bug::PlantedBug;
pub use read_policy::{ReadPolicySpec, register_read_policy};
pub use request_file::{ListedRequest, RequestFile, RequestKind};
pub use units::{Chance, Probability, QuorumSpec, Span, TargetSpec};
pub use visits::{CrashSpec, RequestSpec, VisitAction, VisitSpec};
pub use workload::{
    ArrivalSpec, ContextSpec, KindSpec, Mix, PopularitySpec, RequestMix, TypeSpec, UnusualVisit, WorkloadSpec,
};

/// The section `[cluster]`. Its settings apply to all nodes.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ClusterSpec {
    /// The number of founders. They are named n1, n2 and so on.
    pub nodes: u32,
    /// Q, the number of partitions: a power of two.
    #[serde(default = "count::<64>")]
    pub partitions: u32,
    /// N, the number of homes of each key.
    #[serde(default = "ClusterSpec::default_n")]
    pub n: u8,
    /// If `true`, the founders create the kind of ring that earlier releases create. It lists only the owner of each
    /// partition, until the first change of members.
    #[serde(default)]
    pub old_ring: bool,
    /// The number of zones. The nodes are in them by turns: n1 in the first, n2 in the second. With 0 there are none.
    #[serde(default)]
    pub zones: u32,
    /// The weights of n1, n2 and so on. A short list is repeated. By default, all nodes have the same weight.
    #[serde(default)]
    pub weights: Vec<u16>,
    /// The N homes of each partition in the first ring, counted from 1. A short list is repeated. By default, the founders take
    /// turns.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub homes: Vec<Vec<u32>>,
    /// The choice of the homes that a get asks first.
    #[serde(default)]
    pub read_policy: ReadPolicySpec,
    /// A hedged get asks the other homes after this time. With 0, the time follows the latencies of the homes.
    #[serde(default)]
    pub hedge_after: Span,
    /// R, the number of nodes that must answer a get.
    #[serde(default)]
    pub r: QuorumSpec,
    /// W, the number of nodes that must acknowledge a put.
    #[serde(default)]
    pub w: QuorumSpec,
    /// If `true`, a key keeps only the version with the latest clock. This loses acknowledged writes.
    #[serde(default)]
    pub last_write_wins: bool,
    /// The time after which a coordinator gives up a client's request.
    #[serde(default = "millis::<1_000>")]
    pub request_timeout: Span,
    /// The time after which a fallback replaces a replica that does not reply. A coordinator must accept a forwarded put
    /// within the same time.
    #[serde(default = "millis::<100>")]
    pub replica_timeout: Span,
    /// The number of consecutive requests that a peer must leave unanswered before it is suspected.
    #[serde(default = "count::<3>")]
    pub suspect_after: u32,
    /// The time between two hint delivery passes, and between two pings of a suspected peer.
    #[serde(default = "millis::<500>")]
    pub hint_interval: Span,
    /// The maximum number of entries in the causal history of a version. A longer one is pruned when the version is written.
    #[serde(default = "count::<10>")]
    pub past_entries_max: u32,
    /// The maximum size of the values for which a node stores hints for one home, in bytes.
    #[serde(default = "ClusterSpec::default_hint_bytes_max")]
    pub hint_bytes_max: u64,
    /// The maximum size of the siblings of one key, in bytes of values. Nodes refuse writes that would exceed it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub siblings_bytes_max: Option<u64>,
    /// The maximum size of a data type, in bytes. Nodes refuse changes that would make one grow beyond it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub data_type_bytes_max: Option<u64>,
    /// The minimum size of a key's values, in bytes, for which a digest suffices as the reply of a home to a get.
    #[serde(default = "count::<4_096>")]
    pub digest_reply_bytes_min: u32,
    /// The number of nodes that operators can add to the cluster. Their names continue those of the founders.
    #[serde(default)]
    pub spares: u32,
    /// The time between two probes that a node sends to other nodes: the protocol period of SWIM.
    #[serde(default = "millis::<1_000>")]
    pub swim_interval: Span,
    /// The time between two gossip messages of a node. After a restart, a node waits at most this long for its peers.
    #[serde(default = "millis::<500>")]
    pub gossip_interval: Span,
    /// The time before each round that confirms a tombstone before it is reaped. With 0, no tombstone is
    /// reaped.
    #[serde(default = "millis::<2_500>")]
    pub reap_after: Span,
    /// The time between two exchanges that a node starts, each about one partition and with one other home.
    #[serde(default = "millis::<100>")]
    pub anti_entropy_interval: Span,
    /// Background work slows down while the 99th percentile of the request latencies is above this. `off`: it never slows
    /// down.
    #[serde(default)]
    pub background_latency_target: TargetSpec,
    /// The period over which this percentile is measured.
    #[serde(default = "millis::<60_000>")]
    pub background_window: Span,
    /// The minimum rate of background work, in records per second.
    #[serde(default = "count::<100>")]
    pub background_rate_min: u32,
    /// The maximum rate of background work, in records per second.
    #[serde(default = "count::<10_000>")]
    pub background_rate_max: u32,
    /// While a node serves requests, background work pauses after each step for this many times as long as the step took.
    #[serde(default, skip_serializing_if = "equals::<0>")]
    pub background_pause_factor: u32,
    /// If `true`, homes compare their partitions with each other.
    #[serde(default = "enabled", skip_serializing_if = "Clone::clone")]
    pub anti_entropy: bool,
    /// If `true`, gets send missing data to the homes.
    #[serde(default = "enabled", skip_serializing_if = "Clone::clone")]
    pub read_repair: bool,
    /// If `true`, nodes store hints for homes that have missed a write.
    #[serde(default = "enabled", skip_serializing_if = "Clone::clone")]
    pub hints: bool,
}

impl ClusterSpec {
    /// Returns a cluster with this many nodes, and default values for all other settings.
    pub fn of(nodes: u32) -> Self {
        cartwheel_toml::parse(&format!("nodes = {nodes}")).expect("all settings except `nodes` have defaults")
    }

    /// Returns whether all homes of a key end with the same state. Both anti-entropy and read repair achieve this.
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

// These functions return the defaults of the settings above.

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

/// Periodic listings of the keys of each bucket, and then of the buckets. The clients repeat them once more after the
/// cluster has converged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ListingSpec {
    /// The time between two listings, while clients work and faults happen.
    pub every: Span,
}

/// The section `[disk]`, which sets how long operations take, and the limits of the store.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct DiskSpec {
    /// Each record takes this long. The default is 100 microseconds on average.
    pub read: Latency,
    /// The time to apply one update. Updates queue.
    pub write: Latency,
    /// The time for one sync, which covers all updates that were applied before it began.
    pub sync: Latency,
    /// If this is set, the disk is a single device that serves all operations one by one.
    pub device: Option<DeviceSpec>,
    /// The space that each update takes in the journal, in bytes. With the default of 8, a batch fits into one page.
    pub update_bytes: u32,
    /// An update fails if the encoded record would have more bytes. This and the next limits are at most those of the
    /// real store, which are also the defaults.
    pub record_bytes_max: u32,
    /// An update fails if a causal history, or the clock of a data type, would have more entries.
    pub vector_entries_max: u32,
    /// A page of records takes no further one once their values have this many bytes.
    pub page_bytes_max: u32,
    /// A page of a listing ends after this many entries were looked at, even if none of them was wanted.
    pub scanned_entries_max: u32,
}

/// Additional times of a disk that is a single device.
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
            read: Latency::Exponential { min: Span::from_us(20), mean: Span::from_us(80) },
            write: Latency::Fixed { value: Span::from_us(10) },
            sync: Latency::LogNormal { median: Span::from_ms(2), sigma: 0.5 },
            device: None,
            update_bytes: 8,
            record_bytes_max: cartwheel_wire::limits::RECORD_BYTES_MAX as u32,
            vector_entries_max: cartwheel_wire::limits::VECTOR_ENTRIES_MAX as u32,
            page_bytes_max: 1 << 20,
            scanned_entries_max: 16_384,
        }
    }
}

/// The limits on how far the clocks of the nodes deviate from the true time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct ClockSpec {
    /// The maximum difference between a wall clock and the true time, in either direction.
    pub offset_max: Span,
    /// The maximum error of a clock's speed, in parts per million.
    pub drift_max_ppm: u32,
    /// The step in which wall clocks advance. With 0, it is one microsecond.
    pub tick: Span,
}

/// The planted bug of a scenario, and the oracles that must detect it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MuseumSpec {
    /// The name of the planted bug, as `--flaw` accepts it.
    pub flaw: String,
    /// The names of the oracles. All of them must detect the bug.
    pub oracles: Vec<String>,
}
