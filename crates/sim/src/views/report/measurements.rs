//! Defines the quantities of a run that studies need, beyond requests and counters.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use strum::{IntoStaticStr, VariantArray};

/// Times are microseconds of simulated time. A time or a mean is `None` if the run had no case of it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Measurements {
    /// The visits that have ended, without those that load the keys of YCSB.
    pub visits: u64,
    /// No request of such a visit has failed.
    pub visits_succeeded: u64,
    /// The gets that succeeded without a retry.
    pub gets_first_attempt: u64,
    /// The puts that succeeded without a retry.
    pub puts_first_attempt: u64,
    /// The parts of [`Report::bytes_received`](super::Report::bytes_received).
    pub bytes: BTreeMap<Traffic, u64>,
    /// The time from the end of all faults until all homes of each key agree, in steps of 100 ms.
    pub converge_us: Option<u64>,
    /// The mean time from the stop of a node until another node suspects it.
    pub detect_first_us: Option<u64>,
    /// The mean time from the stop of a node until all running members suspect it.
    pub detect_all_us: Option<u64>,
    /// The mean time from a change of properties until all running members know the same state of the cluster.
    pub spread_us: Option<u64>,
    /// The mean number of entries in the vector clocks that successful gets returned.
    pub clock_entries_mean: Option<f64>,
    /// The highest such number.
    pub clock_entries_max: u64,
    /// Nodes that have never run are left out.
    pub nodes: Vec<NodeLoad>,
    /// Only campaigns report these.
    #[serde(skip)]
    pub pairs: super::FeaturePairs,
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
}

impl Traffic {
    pub const ALL: &'static [Self] = <Self as VariantArray>::VARIANTS;

    /// Returns the name in reports, tables and traces.
    pub fn name(self) -> &'static str {
        self.into()
    }
}
