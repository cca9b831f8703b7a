//! Measurements for experiments, beyond request statistics and counters.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use strum::{IntoStaticStr, VariantArray};

/// The fraction by which the load of a balanced node may differ from the mean (Dynamo paper, section 6.2).
const BALANCE_TOLERANCE: f64 = 0.15;

/// Additional measurements of a run. Times are in microseconds of simulated time. A time or a mean is `None`
/// if the run had nothing to measure.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Measurements {
    /// The number of visits that ended or were missed. A visit is one action of a simulated client, and may make
    /// several requests.
    pub visits: u64,
    /// The arrivals of an open loop that found all clients busy. Their wait is part of the latencies.
    pub queued_visits: u64,
    /// The number of clients at the end of the run. An open loop adds them as it needs.
    pub clients: u64,
    /// The keys that were written before time zero, which are part of the report's `acked_writes`.
    pub loaded_keys: u64,
    /// The stale gets that the counter `stale_reads` omits, because they belong to the warm-up.
    pub stale_reads_in_warmup: u64,
    /// The acknowledged changes of data types, which are part of the report's `acked_writes`.
    pub acked_changes: u64,
    /// The acknowledged puts that a single-value bucket dropped in favour of a concurrent one. They do not count
    /// as lost, because a later put without a read would have replaced them anyway.
    pub displaced_writes: u64,
    /// The writes that were acknowledged between a backup of the whole cluster and its restore. They do not count as
    /// lost.
    pub undone_writes: u64,
    /// The fraction of the requests in the last tenth of `duration` that succeeded, if there were at least ten.
    pub final_availability: Option<f64>,
    /// The writes that failed between the last one that succeeded and the end of `duration`.
    pub final_failed_writes: u64,
    /// The bytes that all journals take for an application's data types. Other runs do not measure this.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub data_type_journal_bytes: Option<u64>,
    /// The successful requests per second, from the end of any warm-up.
    pub throughput_per_s: Option<f64>,
    /// The mean latency of successful gets.
    pub get_mean_us: Option<u64>,
    /// The mean latency of successful puts.
    pub put_mean_us: Option<u64>,
    /// The mean time from the first node starting a ring change to the first node ending it.
    pub ring_change_us: Option<u64>,
    /// How long the run takes to end after `duration`, if it is red only because `settle` is shorter.
    pub settle_needed_us: Option<u64>,
    /// What the named counters include beyond one for each fault, such as the crash that a disk wipe begins
    /// with.
    pub parts_of_faults: BTreeMap<String, u64>,
    /// The number of visits in which every request succeeded.
    pub visits_succeeded: u64,
    /// The number of gets that succeeded without a retry.
    pub gets_first_attempt: u64,
    /// The number of puts that succeeded without a retry.
    pub puts_first_attempt: u64,
    /// The number of gets that missed an acknowledged write by their own client. Measured only for plain
    /// values.
    pub read_your_writes_violations: Option<u64>,
    /// The number of gets that missed a write that their client had read before. Measured only for plain
    /// values.
    pub monotonic_reads_violations: Option<u64>,
    /// The number of rows in a request file that were not replayed because they fall after `duration`.
    pub requests_after_duration: Option<u64>,
    /// The disk reads and updates of the busiest member, divided by the mean over all members. 1 is perfectly
    /// even.
    pub imbalance: Option<f64>,
    /// The fraction of members whose disk reads and updates are more than 15 % from the mean, as in section
    /// 6.2 of the Dynamo paper.
    pub out_of_balance: Option<f64>,
    /// [`Report::bytes_received`](super::Report::bytes_received), broken down by purpose.
    pub bytes: BTreeMap<Traffic, u64>,
    /// The time from the end of all faults until all homes (primary replicas) of each key agree, at a
    /// resolution of 100 ms.
    pub converge_us: Option<u64>,
    /// The mean time from when a node stops or pauses until another node suspects it.
    pub detect_first_us: Option<u64>,
    /// The mean time from when a node stops or pauses until all running members suspect it.
    pub detect_all_us: Option<u64>,
    /// How often a node started to suspect a peer that was not down, paused or cut off from it. `None` in the
    /// leader-based design.
    pub false_suspicions: Option<u64>,
    /// The mean time from a change of properties, or the commit of a new weight, until all running members know it.
    pub spread_us: Option<u64>,
    /// The mean number of entries in the vector clocks that successful gets returned.
    pub clock_entries_mean: Option<f64>,
    /// The largest number of entries in any of those vector clocks.
    pub clock_entries_max: u64,
    /// The longest time for which one key was unavailable: from when a request for it was sent until any
    /// request for it succeeded.
    pub gap_us: Option<u64>,
    /// The number of puts that a leader rejected because the key had changed since it was read. Clients retry
    /// these puts.
    pub conflicts: u64,
    /// The number of leaders elected after the initial ones. `None` in the leaderless design.
    pub elections: Option<u64>,
    /// The load of each node, omitting nodes that never ran.
    pub nodes: Vec<NodeLoad>,
    /// The kinds of fault that the nemesis could have injected but did not, each with the reason.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub unused_fault_kinds: BTreeMap<String, String>,
    /// The figures that changed code has reported, by name.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub experiment: BTreeMap<String, Option<f64>>,
    /// The settings of `[experiment]` that no code read during the run.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub unread_settings: Vec<String>,
    /// Whether the run fails only for that reason.
    #[serde(skip)]
    pub(crate) fails_for_unread_settings: bool,
    /// When the first lost write was lost: when a fault destroyed its last copy, or else when it was acknowledged.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub first_loss_us: Option<u64>,
    /// The oracles that the scenario has turned off.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub oracles_off: Vec<String>,
    /// A sentence, if the run is red because no get, or no write, succeeded.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) lack_of_progress: Option<String>,
    /// Whether it is red because it had no request.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_idle: bool,
    /// The pairs of features that occurred together. Only fuzzing campaigns report these.
    #[serde(skip)]
    pub pairs: super::FeaturePairs,
    #[serde(skip)]
    pub(crate) states: super::states::ReachedStates,
    #[serde(rename = "fault_periods")]
    pub(crate) faults: Vec<super::timeline::FaultPeriod>,
}

impl Measurements {
    /// Below this [`final_availability`](Self::final_availability), the cluster counts as failing.
    pub const FINAL_AVAILABILITY_MIN: f64 = 0.9;

    /// Returns the faults that took effect, in order.
    pub fn faults(&self) -> &[super::timeline::FaultPeriod] {
        &self.faults
    }

    /// Returns when the period of [`final_availability`](Self::final_availability) begins.
    pub(crate) fn final_period_start_ns(duration_ns: u64) -> u64 {
        duration_ns - duration_ns / 10
    }

    /// Returns the protocol states that the run reached.
    pub fn states(&self) -> &super::states::ReachedStates {
        &self.states
    }

    /// Sets the load of the nodes and the metrics derived from it.
    pub(crate) fn with_nodes(self, nodes: Vec<NodeLoad>) -> Self {
        let loads: Vec<f64> = nodes
            .iter()
            .filter(|node| node.is_member)
            .map(|node| node.disk_requests as f64)
            .collect();
        let total: f64 = loads.iter().sum();
        if total == 0.0 {
            return Self {
                imbalance: None,
                out_of_balance: None,
                nodes,
                ..self
            };
        }

        let members = loads.len() as f64;
        let mean = total / members;
        let busiest = loads.iter().copied().fold(0.0, f64::max);
        let outliers = loads
            .iter()
            .filter(|load| (*load - mean).abs() > BALANCE_TOLERANCE * mean);
        Self {
            imbalance: Some(busiest / mean),
            out_of_balance: Some(outliers.count() as f64 / members),
            nodes,
            ..self
        }
    }
}

/// The data stored and the work done by one node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct NodeLoad {
    /// The node's name, such as `n1`.
    pub node: String,
    /// The node's zone, or `None` if the scenario has no `[[zone]]` sections.
    pub zone: Option<String>,
    /// Whether the node is a member at the end of the run.
    pub is_member: bool,
    /// The number of keys on its disk at the end of the run.
    pub copies: u64,
    /// The number of client requests that it received, counting each attempt.
    pub client_requests: u64,
    /// The number of record reads and updates, for any purpose, that its disk received while clients were
    /// active.
    pub disk_requests: u64,
}

/// The purpose of a message between nodes. A reply has the purpose of its request.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, IntoStaticStr, VariantArray,
)]
#[serde(rename_all = "snake_case")]
#[strum(serialize_all = "snake_case")]
#[non_exhaustive]
pub enum Traffic {
    /// Replica reads for client gets.
    Gets,
    /// Replica writes for client puts, including forwarded puts and writes to fallbacks.
    Puts,
    /// Repairs triggered by gets.
    ReadRepair,
    /// The delivery of hints to their homes.
    Hints,
    /// Comparisons of Merkle tree hashes, and of the keys in leaves that differ.
    MerkleTrees,
    /// Records transferred by anti-entropy exchanges, including to a new home or an empty disk.
    AntiEntropy,
    /// Records that a node hands off because it is not one of their homes.
    Handoff,
    /// Gossip of the cluster state.
    Gossip,
    /// Failure detector probes.
    FailureDetection,
    /// Agreement on removing tombstones.
    Reaping,
    /// Listings of keys, buckets and index entries.
    Listings,
    /// Multi-Paxos messages in the leader-based design.
    Log,
}

impl Traffic {
    /// All purposes.
    pub const ALL: &'static [Self] = <Self as VariantArray>::VARIANTS;

    /// Returns the name used in reports, tables and traces.
    pub fn name(self) -> &'static str {
        self.into()
    }
}
