//! What really happened in a run. The oracles use it to tell a violation from an excused case.

pub(crate) mod acked_writes;
pub(crate) mod clocks;
pub(crate) mod destroyed_writes;
pub(crate) mod disk_queues;
pub mod excuses;
pub mod forwards;
pub(crate) mod issued_writes;
pub mod limits;
pub(crate) mod local_reads;
pub(crate) mod losses;
pub(crate) mod node_outages;
pub(crate) mod one_value;
pub(crate) mod pruning;
pub(crate) mod reaped_tombstones;
mod receipts;
pub(crate) mod recoveries;
pub(crate) mod repeats;
pub(crate) mod replica_requests;
pub mod request_samples;
pub(crate) mod running_requests;
mod service;
pub(crate) mod settled_ring;
pub(crate) mod stale_disks;
pub(crate) mod version_drops;

use std::collections::{BTreeMap, BTreeSet};

use cartwheel_check::WriteId;
use cartwheel_core::Key;
use cartwheel_core::id::{NodeId, RequestId};
use cartwheel_core::ring::Ring;

use crate::oracles::evidence::acked_writes::AckedWrites;
use crate::oracles::evidence::clocks::Clocks;
use crate::oracles::evidence::destroyed_writes::DestroyedWrites;
use crate::oracles::evidence::excuses::Excuses;
use crate::oracles::evidence::issued_writes::IssuedWrites;
use crate::oracles::evidence::local_reads::LocalReads;
use crate::oracles::evidence::losses::Losses;
use crate::oracles::evidence::node_outages::NodeOutages;
use crate::oracles::evidence::pruning::Pruning;
use crate::oracles::evidence::reaped_tombstones::ReapedTombstones;
use crate::oracles::evidence::recoveries::Recoveries;
use crate::oracles::evidence::repeats::Repeats;
use crate::oracles::evidence::replica_requests::ReplicaRequests;
use crate::oracles::evidence::request_samples::RequestSamples;
use crate::oracles::evidence::running_requests::RunningRequests;
use crate::oracles::evidence::settled_ring::SettledRing;
use crate::oracles::evidence::stale_disks::{NodesInDoubt, StaleDisks};
use crate::oracles::evidence::version_drops::VersionDrops;
use crate::oracles::facts::Forgotten;
use crate::oracles::repair::handoff::Removal;
use crate::scenario::file::ScenarioFile;
use crate::util::lookup::Lookup;
use crate::workload::{Truth, entries};

/// The bucket of the requests that probe availability at the end of the faults.
pub const STANDSTILL_BUCKET: &[u8] = b"standstill";

#[derive(Debug, Default)]
pub struct Evidence {
    pub is_of_application: bool,
    /// The keys of the ledger, each with whether several clients share it.
    ledger_keys: BTreeMap<Key, bool>,

    pub clocks: Clocks,
    pub excuses: Excuses,
    pub in_doubt: NodesInDoubt,
    pub losses: Losses,
    pub node_outages: NodeOutages,
    pub recoveries: Recoveries,
    pub settled_ring: SettledRing,
    pub stale_disks: StaleDisks,
    /// The node's ring before the current input, if that is an operator's cancel.
    pub cancelled_ring: Option<Ring>,

    pub local_reads: LocalReads,
    pub replica_requests: ReplicaRequests,
    pub request_samples: RequestSamples,
    pub requests: RunningRequests,

    pub acked: AckedWrites,
    /// The request of each write that a coordinator has applied.
    pub applied: Lookup<WriteId, RequestId>,
    pub destroyed: DestroyedWrites,
    /// For each key that a node other than its homes has asked its store to drop: the homes at that moment, in each
    /// ring in use. The ring can change before a slow disk gets to it.
    pub handoffs: Lookup<(NodeId, Key), Vec<Vec<NodeId>>>,
    pub issued: IssuedWrites,
    pub pruning: Pruning,
    /// The writes that a fault left on no disk, after gets had ceased to need them.
    pub reaped_before_loss: BTreeSet<WriteId>,
    pub reaped_tombstones: ReapedTombstones,
    pub repeats: Repeats,
    pub version_drops: VersionDrops,
}

impl Evidence {
    pub fn new(scenario: &ScenarioFile) -> Self {
        let owned = entries::keys(scenario).into_iter().map(|(key, _)| (key, false));
        let shared = entries::shared_keys(scenario)
            .into_iter()
            .map(|(key, _)| (key, true));
        Self {
            ledger_keys: owned.chain(shared).collect(),
            clocks: Clocks::new(scenario),
            excuses: Excuses::new(scenario),
            node_outages: NodeOutages::new(scenario),
            settled_ring: SettledRing::new(scenario.cluster.n),
            ..Self::default()
        }
    }

    /// Returns whether the clients' ground truth covers `key`.
    pub fn is_of_workload(&self, key: &Key) -> bool {
        !self.is_of_ledger(key) && key.bucket() != STANDSTILL_BUCKET
    }

    pub fn is_of_ledger(&self, key: &Key) -> bool {
        self.ledger_keys.contains_key(key)
    }

    /// Returns whether a data type at `key` gets arbitrary requests, so that only a log of its changes can judge it.
    pub fn needs_change_log(&self, key: &Key) -> bool {
        self.is_of_application || self.ledger_keys.get(key) == Some(&true)
    }

    /// Returns whether a fault has ever given `node` a reason to doubt its disk.
    pub fn may_lack_data(&self, node: NodeId) -> bool {
        self.losses.has_lost(node) || self.in_doubt.contains(node)
    }

    /// Returns whether a superseded write may reappear. It may if it was retried and applied twice, if its dot was
    /// pruned, or if a node had to keep a stale copy of it.
    pub fn may_return(&self, write: WriteId) -> bool {
        self.applied
            .get(&write)
            .is_some_and(|request| self.repeats.is_excused(*request))
            || self.pruning.may_return(write)
    }

    /// Returns whether all homes in one of the lists have acknowledged the record, and then lost it to faults.
    pub fn have_lost_record(&self, removal: Removal<'_>, receivers: &[Vec<NodeId>]) -> bool {
        let Removal { node, key, state, .. } = removal;
        let has_lost = |&home: &NodeId| {
            // The first test avoids searching the requests in the common case.
            self.losses.is_hit_since(0, home, key)
                && self
                    .replica_requests
                    .last_acknowledged_ns(node, home, key, state)
                    .is_some_and(|sent_ns| self.losses.is_hit_since(sent_ns, home, key))
        };
        receivers.iter().any(|homes| homes.iter().all(has_lost))
    }

    pub fn forget(&mut self, truth: &Truth, old: &Forgotten<'_>) {
        for &(key, floor) in &old.floors {
            self.acked.forget_before(key, floor);
            self.issued.forget_before(key, floor);
            self.reaped_tombstones.forget_before(key, floor);
            if let Some(spent) = self.losses.spent.get_mut(key) {
                spent.forget_before(floor);
            }
        }

        let is_remembered = |write: &_| !truth.is_forgotten(*write);
        self.applied.retain(|write, _| is_remembered(write));
        self.destroyed.retain(is_remembered);
        self.pruning.retain(is_remembered);
        self.version_drops.retain(is_remembered);

        self.requests.forget(old.is_old);
        self.repeats
            .forget(old.is_old, |request| truth.of_request(request).is_some());
    }
}
