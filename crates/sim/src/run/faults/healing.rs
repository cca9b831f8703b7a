//! Detection of when the cluster has recovered from its data losses. From then on, it must survive as many
//! losses again.
//!
//! Clients keep writing, so the homes of all keys are hardly ever in sync at the same moment. It is enough
//! that each key's homes have been in sync at some point since the last loss, because later writes were
//! acknowledged by W healthy disks.

use cartwheel_core::Key;
use cartwheel_core::ring::Ring;

use crate::scenario::faults::{Fault, Trait};
use crate::scenario::file::ScenarioFile;
use crate::util::index::NodeIndex;
use crate::workload::Clients;
use crate::world::cluster_snapshot::ClusterSnapshot;
use crate::world::nemesis::lossy_nodes;
use crate::world::nodes::Nodes;
use crate::world::nodes::process::Process;

#[derive(Debug)]
pub(crate) struct Healing {
    request_timeout_ns: u64,
    /// Until this time, a put that counted a lost copy can still succeed.
    earliest_ns: u64,
    /// The keys whose homes have not been in sync since then, or `None` before the first check.
    unequal_keys: Option<Vec<Key>>,
}

impl Healing {
    pub fn new(scenario: &ScenarioFile) -> Self {
        Self {
            request_timeout_ns: scenario.cluster.request_timeout.ns(),
            earliest_ns: 0,
            unequal_keys: None,
        }
    }

    pub fn note_possible_loss(&mut self, now_ns: u64, fault: &Fault, after_ns: u64) {
        if !lossy_nodes(fault).is_empty() || fault.has(Trait::RollsBack) {
            self.note_loss(now_ns, after_ns);
        }
    }

    /// Records that a disk will lose data `after_ns` from now.
    pub fn note_loss(&mut self, now_ns: u64, after_ns: u64) {
        let earliest_ns = now_ns
            .saturating_add(after_ns)
            .saturating_add(self.request_timeout_ns);
        self.earliest_ns = earliest_ns.max(self.earliest_ns);
        self.unequal_keys = None;
    }

    /// Returns whether all nodes are healthy, and each key has been in sync since the last loss.
    pub fn has_healed(&mut self, snapshot: &ClusterSnapshot<'_>, nodes: &Nodes, clients: &Clients) -> bool {
        let now_ns = snapshot.at_ns;
        let is_steady =
            now_ns >= self.earliest_ns && nodes.remaining().all(|process| is_healthy(process, now_ns));
        if !is_steady {
            return false;
        }

        let ring = nodes.latest_ring();
        let keys = self.unequal_keys.get_or_insert_with(|| clients.keys().to_vec());
        keys.retain(|key| !is_in_sync(snapshot, nodes, &ring, key));
        keys.is_empty()
    }
}

fn is_healthy(process: &Process, now_ns: u64) -> bool {
    let is_idle = process
        .status()
        .is_some_and(|status| status.recovering() == 0 && status.membership_idle());
    is_idle && process.takes_part(now_ns) && !process.disk.has_lied && !process.disk.has_damaged_records()
}

/// Returns whether all remaining copies of `key` are equal. A node that is not a home may also have none.
fn is_in_sync(snapshot: &ClusterSnapshot<'_>, nodes: &Nodes, ring: &Ring, key: &Key) -> bool {
    let homes = ring.read_homes(ring.partition(key.token()), nodes.rings.n);
    let first = nodes[NodeIndex::from_id(homes[0])].disk.read(key);
    snapshot.copies(key).all(|(node, copy)| {
        copy.is_same_set(first)
            || (copy.is_empty() && !homes.contains(&node))
            || nodes[NodeIndex::from_id(node)].is_gone()
    })
}
