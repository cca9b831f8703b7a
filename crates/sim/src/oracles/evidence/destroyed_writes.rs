//! Records the plain writes whose last copy a fault destroyed.
//!
//! A fault only marks the keys that it hit. `Oracle::assess_losses` then finds out what is left of them.

use std::collections::{BTreeMap, BTreeSet};

use cartwheel_check::{LostWrite, WriteId};
use cartwheel_core::Key;
use cartwheel_core::id::NodeId;

#[derive(Debug, Default)]
pub struct DestroyedWrites {
    writes: BTreeSet<WriteId>,
    /// When each of `writes` was destroyed.
    times_ns: BTreeMap<WriteId, u64>,
    pub first_loss_ns: Option<u64>,
    /// The keys that have lost copies since the last assessment.
    unassessed: Option<HitKeys>,
    /// The nodes that are about to quarantine their store. That is their own decision, not a fault.
    starting_over: BTreeSet<NodeId>,
}

/// The keys of which faults have destroyed copies.
#[derive(Debug)]
pub enum HitKeys {
    All,
    Only(BTreeSet<Key>),
}

impl HitKeys {
    pub fn contains(&self, key: &Key) -> bool {
        match self {
            Self::All => true,
            Self::Only(keys) => keys.contains(key),
        }
    }
}

impl DestroyedWrites {
    pub fn on_start_over(&mut self, node: NodeId) {
        self.starting_over.insert(node);
    }

    pub fn on_disk_lost(&mut self, node: NodeId) {
        if !self.starting_over.remove(&node) {
            self.unassessed = Some(HitKeys::All);
        }
    }

    pub fn on_node_destroyed(&mut self) {
        self.unassessed = Some(HitKeys::All);
    }

    pub fn on_copy_lost(&mut self, key: &Key) {
        let hit = self.unassessed.get_or_insert(HitKeys::Only(BTreeSet::new()));
        if let HitKeys::Only(keys) = hit {
            keys.insert(key.clone());
        }
    }

    pub fn take_unassessed(&mut self) -> Option<HitKeys> {
        self.unassessed.take()
    }

    pub fn insert(&mut self, write: WriteId, at_ns: u64) {
        self.writes.insert(write);
        self.times_ns.entry(write).or_insert(at_ns);
    }

    /// Dates a loss that the checker has found. A write that no fault destroyed counts from its acknowledgement.
    pub fn on_lost(&mut self, lost: &LostWrite) {
        let at_ns = self.times_ns.get(&lost.write).copied().unwrap_or(lost.acked_ns);
        self.first_loss_ns = Some(self.first_loss_ns.map_or(at_ns, |first| first.min(at_ns)));
    }

    pub fn writes(&self) -> &BTreeSet<WriteId> {
        &self.writes
    }

    pub fn retain(&mut self, keep: impl Fn(&WriteId) -> bool) {
        self.times_ns.retain(|write, _| keep(write));
        self.writes.retain(keep);
    }
}
