//! Defines the quantities of a run that studies need, beyond requests and counters.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use strum::{IntoStaticStr, VariantArray};

/// Times are microseconds of simulated time. A time or a mean is `None` if the run had no case of it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Measurements {
    /// The visits that have ended or were missed, without those that load the keys of YCSB.
    pub visits: u64,
    /// No request of such a visit has failed.
    pub visits_succeeded: u64,
    /// The gets that succeeded without a retry.
    pub gets_first_attempt: u64,
    /// The puts that succeeded without a retry.
    pub puts_first_attempt: u64,
    /// The gets that missed an acknowledged write of their own client. Only plain values are measured.
    pub read_your_writes_violations: Option<u64>,
    /// The gets that missed a write which their client had read before.
    pub monotonic_reads_violations: Option<u64>,
    /// The rows of a file of requests that were not played, because their time is not within `duration`.
    pub requests_after_duration: Option<u64>,
    /// The reads and updates of the busiest member's disk, divided by their mean among the members.
    pub imbalance: Option<f64>,
    /// The share of the members whose reads and updates are more than 15 % from that mean, as in section 6.2 of the Dynamo paper.
    pub out_of_balance: Option<f64>,
    /// The parts of [`Report::bytes_received`](super::Report::bytes_received).
    pub bytes: BTreeMap<Traffic, u64>,
    /// The time from the end of all faults until all homes of each key agree, in steps of 100 ms.
    pub converge_us: Option<u64>,
    /// The mean time from the stop of a node until another node suspects it.
    pub detect_first_us: Option<u64>,
    /// The mean time from the stop of a node until all running members suspect it.
    pub detect_all_us: Option<u64>,
    /// The times that a node began to suspect one which was neither down, paused nor cut off from it. This is `None` with a leader.
    pub false_suspicions: Option<u64>,
    /// The mean time from a change of properties until all running members know the same state of the cluster.
    pub spread_us: Option<u64>,
    /// The mean number of entries in the vector clocks that successful gets returned.
    pub clock_entries_mean: Option<f64>,
    /// The highest such number.
    pub clock_entries_max: u64,
    /// The longest time for which the requests of one key found no service: from the sending of one until any succeeded.
    pub gap_us: Option<u64>,
    /// The puts that a leader has refused, because the key had changed since their read. Their clients repeat them.
    pub conflicts: u64,
    /// The leaders that were elected after the first ones. This is `None` in the leaderless design.
    pub elections: Option<u64>,
    /// Nodes that have never run are left out.
    pub nodes: Vec<NodeLoad>,
    /// The events that have happened, and that are newer than [`Counter`](super::Counter), by their names.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub further_counters: BTreeMap<String, u64>,
    /// Only campaigns report these.
    #[serde(skip)]
    pub pairs: super::FeaturePairs,
    #[serde(skip)]
    pub(crate) states: super::states::ReachedStates,
}

impl Measurements {
    /// Returns the states of the protocol that the run has reached.
    #[doc(hidden)]
    pub fn states(&self) -> &super::states::ReachedStates {
        &self.states
    }

    /// Sets the load of the nodes, and the figures that follow from it.
    pub(crate) fn with_nodes(self, nodes: Vec<NodeLoad>) -> Self {
        let loads: Vec<f64> =
            nodes.iter().filter(|it| it.is_member).map(|it| it.disk_requests as f64).collect();
        let mean = Some(loads.iter().sum::<f64>() / loads.len() as f64).filter(|mean| *mean > 0.0);
        let outside = |mean: f64| loads.iter().filter(|load| (*load - mean).abs() > 0.15 * mean).count();
        Self {
            imbalance: mean.map(|mean| loads.iter().copied().fold(0.0, f64::max) / mean),
            out_of_balance: mean.map(|mean| outside(mean) as f64 / loads.len() as f64),
            nodes,
            ..self
        }
    }
}

/// The data and the work of one node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct NodeLoad {
    /// A name such as `n1`.
    pub node: String,
    /// This is `None` in a scenario without `[[zone]]` sections.
    pub zone: Option<String>,
    /// The node is a member at the end.
    pub is_member: bool,
    /// The number of keys on its disk at the end.
    pub copies: u64,
    /// The attempts of clients that it has received.
    pub client_requests: u64,
    /// The reads and updates of records that its disk has got while clients worked, for any purpose.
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
    Gets,
    /// Forwarded puts and writes to fallbacks count too.
    Puts,
    ReadRepair,
    /// The delivery of hints to their homes.
    Hints,
    /// The comparison of hashes, and of the keys in leaves that differ.
    MerkleTrees,
    /// The records that exchanges move, also to a new home or an empty disk.
    AntiEntropy,
    /// The records that nodes give away because they are no homes of them.
    Handoff,
    Gossip,
    FailureDetection,
    Reaping,
    Listings,
    /// The messages of Multi-Paxos, in the design with a leader.
    Log,
}

impl Traffic {
    pub const ALL: &'static [Self] = <Self as VariantArray>::VARIANTS;

    /// Returns the name in reports, tables and traces.
    pub fn name(self) -> &'static str {
        self.into()
    }
}
