//! Scenario files: TOML descriptions of a cluster, its network, a workload, faults and the expected result.
//! The counters and invariants that an expectation can name are also defined here.

mod advice;
mod application;
mod by_path;
mod checks;
mod cluster;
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
mod node_config;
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

use serde::{Deserialize, Serialize};

pub use self::by_path::Setting;
pub use self::counter::Counter;
pub use self::expect::ExpectSpec;
pub use self::faults::{DiskDamage, Fault, FaultKind, Stall, Trigger};
pub use self::file::ScenarioFile;
pub use self::fork::Fork;
pub use self::invariant::Invariant;
pub use self::nemesis::{NemesisSpec, RandomFault};
pub use self::suggestions::sections_with;
pub use self::vocabulary::spellings_of;

pub use self::origin::Origin;
pub use application::AppVisit;
pub use cluster::ClusterSpec;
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
