//! The keys that were added to sections after their types were released.

use cartwheel_core::internal::{Limits, ReapLimits};
use serde::{Deserialize, Serialize};

use super::{
    FurtherNetworkKeys, LeaderReads, PlantedBug, Probability, RateChange, Replication, RequestFile, Routing,
    SlowDisk, Span,
};
#[cfg(doc)]
use crate::ScenarioFile;

/// The keys for which [`Scenario`](crate::Scenario) has no field. Each is `None` if the file does not set it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct FurtherKeys {
    /// These settings apply to all nodes.
    pub cluster: FurtherClusterKeys,
    /// These settings apply to every kind of workload.
    pub workload: FurtherWorkloadKeys,
    /// These settings apply to single disks.
    pub disk: FurtherDiskKeys,
    /// These settings apply to all links between nodes.
    pub network: FurtherNetworkKeys,
    /// These settings apply to the clients of an application.
    pub clock: FurtherClockKeys,
    /// These expectations apply to both designs.
    pub expect: FurtherExpectKeys,
    /// [`ScenarioFile::with_bug`] sets this for a bug that is no `Flaw`.
    #[serde(skip)]
    pub(crate) bug: Option<PlantedBug>,
}

/// The further keys of the section `[clock]`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct FurtherClockKeys {
    /// The maximum error of the wall clock of each client of an application, in either direction.
    pub client_offset_max: Option<Span>,
    /// The mean time after which the clock of a client jumps to another such error.
    pub client_jump_every: Option<Span>,
}

/// The further keys of the section `[expect]`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct FurtherExpectKeys {
    /// The maximum number of keys that do not behave like linearizable registers. By default, only a run with a leader checks that, and
    /// allows none.
    pub nonlinearizable_keys_max: Option<u64>,
}

/// The further keys of the section `[disk]`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct FurtherDiskKeys {
    /// These disks take longer than the others.
    pub slow: Option<Vec<SlowDisk>>,
}

/// The further keys of the section `[workload]`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct FurtherWorkloadKeys {
    /// One in this many puts and deletes has the condition that the key is as its client knows it. With 0, none has.
    pub conditional_every: Option<u32>,
    /// Beside the workload, further keys get requests of every kind, with exports and imports. This is the mean pause between
    /// two tasks on one of them. With 0, there are no such keys.
    pub ledger_every: Option<Span>,
    /// By default, any node of the client's zone gets the first attempt of a request.
    pub routing: Option<Routing>,
    /// A client waits up to this long before its first retry, and up to twice as long before each further one.
    pub backoff: Option<Span>,
    /// No pause before a retry is longer. The default is 32 times `backoff`.
    pub backoff_max: Option<Span>,
    /// Values are padded to this size.
    pub value_bytes: Option<u32>,
    /// Sizes are log-normal with this sigma, and `value_bytes` is their median.
    pub value_bytes_sigma: Option<f64>,
    /// The `rate` of an open loop holds until the first of these.
    pub rate_changes: Option<Vec<RateChange>>,
    /// The requests come from this CSV or Parquet file.
    pub file: Option<String>,
    /// [`ScenarioFile::set_requests`] sets this.
    #[serde(skip)]
    pub(crate) requests: Option<RequestFile>,
}

/// The further keys of the section `[cluster]`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct FurtherClusterKeys {
    /// By default, fallbacks without the key fill the quorum of a get whose other homes cannot be reached.
    pub fallbacks_fill_reads: Option<bool>,
    /// A node refuses new work while its store has a queue of this length. With 0, there is no such limit. The default is
    /// that of a real node.
    pub storage_wait_max: Option<Span>,
    /// Tombstones stay this long after all nodes have agreed on them. The default is 0.
    pub tombstone_retention: Option<Span>,
    /// The number of keys in a round of reaping, and in a page of tombstones or expired values. Real nodes have the highest value.
    pub reap_batch_max: Option<u32>,
    /// The number of tombstones that a node is reaping at a time. Real nodes have the highest value.
    pub reap_candidates_max: Option<u32>,
    /// A node pauses reaping while it has yet to delete or stamp this many tombstones. Real nodes have the highest value.
    pub reap_waiting_drops_max: Option<u32>,
    /// The only founder keeps its configuration, and listens this long before it founds a cluster on an empty disk. By default it does
    /// not wait, and an operator lists the other members in its configuration.
    pub founding_wait: Option<Span>,
    /// If `true`, operators neither commit nor cancel while that would need a node which cannot be reached, and restart a
    /// node only if `ok-to-stop` agrees.
    pub careful_operators: Option<bool>,
    /// If `true`, a new node takes the name and the address of one that has gone.
    pub reuses_names: Option<bool>,
    /// The default is `leaderless`.
    pub replication: Option<Replication>,
    /// A group elects another leader after 1 to 1.5 times this long without a heartbeat of its leader. The default is 500 ms.
    pub election_timeout: Option<Span>,
    /// The default is `log`.
    pub leader_reads: Option<LeaderReads>,
    /// The names of increments that a counter remembers for each node. Real nodes have the highest value.
    pub counter_names_max: Option<u32>,
    /// The numbered retries that a key remembers. By default, it has as many as on a real node.
    pub retries_remembered_max: Option<u32>,
    /// The removes of one value that can wait for changes. Real nodes have the highest value.
    pub deferred_removes_max: Option<u32>,
    /// The ended puts that a node remembers. By default, it has as many as a real node.
    pub puts_remembered_max: Option<u32>,
    /// The probability that a get repairs the outdated homes that it has found. A get that needs all homes always does. The default is 1.
    pub read_repair_chance: Option<Probability>,
    /// If `true`, each seed gives the founders other places in the first ring, so that a fault of certain nodes strikes random places.
    pub shuffle_homes: Option<bool>,
}

impl FurtherClusterKeys {
    pub(crate) fn record_limits(&self) -> Limits {
        let mut limits = Limits::default();
        limits.names_max = self.counter_names_max.map_or(limits.names_max, |max| max as usize);
        limits.retries_max = self.retries_remembered_max.map_or(limits.retries_max, |max| max as usize);
        limits.deferred_max = self.deferred_removes_max.map_or(limits.deferred_max, |max| max as usize);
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

impl FurtherKeys {
    /// Each key is listed with its section. The reader refuses a key that is missing here.
    pub(super) const PATHS: &[(&str, &str)] = &[
        ("cluster", "fallbacks_fill_reads"),
        ("cluster", "storage_wait_max"),
        ("cluster", "tombstone_retention"),
        ("cluster", "reap_batch_max"),
        ("cluster", "reap_candidates_max"),
        ("cluster", "reap_waiting_drops_max"),
        ("cluster", "founding_wait"),
        ("cluster", "careful_operators"),
        ("cluster", "reuses_names"),
        ("cluster", "replication"),
        ("cluster", "election_timeout"),
        ("cluster", "leader_reads"),
        ("cluster", "counter_names_max"),
        ("cluster", "retries_remembered_max"),
        ("cluster", "deferred_removes_max"),
        ("cluster", "puts_remembered_max"),
        ("cluster", "read_repair_chance"),
        ("cluster", "shuffle_homes"),
        ("workload", "conditional_every"),
        ("workload", "ledger_every"),
        ("workload", "routing"),
        ("workload", "backoff"),
        ("workload", "backoff_max"),
        ("workload", "value_bytes"),
        ("workload", "value_bytes_sigma"),
        ("workload", "rate_changes"),
        ("workload", "file"),
        ("clock", "client_offset_max"),
        ("clock", "client_jump_every"),
        ("disk", "slow"),
        ("expect", "nonlinearizable_keys_max"),
        ("network", "ordered"),
        ("network", "connections"),
        ("network", "connection_version"),
        ("network", "reset"),
        ("network", "peer_queue_max"),
        ("network", "peer_queue_bytes_max"),
        ("network", "small_message_bytes_max"),
    ];
}
