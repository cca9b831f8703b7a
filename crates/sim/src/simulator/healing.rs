//! Finds out when the cluster has made up for its losses of data. From then on, it must survive as many losses again.
//!
//! Clients go on writing, so the homes of all keys are hardly ever equal at the same moment. It is enough that those of
//! each key have been equal at some moment since the last loss: later writes were acknowledged by W sound disks.

use cartwheel_core::Key;

use super::nemesis::lossy_nodes;
use super::{Process, Simulator};
use crate::scenario::Fault;

#[derive(Debug, Default)]
pub(super) struct Healing {
    /// Until this time, a put can succeed that counts a lost copy.
    earliest_ns: u64,
    /// The keys whose homes have not been equal since then. `None`: nobody has looked yet.
    unequal_keys: Option<Vec<Key>>,
}

impl Simulator<'_> {
    pub(super) fn note_possible_loss(&mut self, fault: &Fault, after_ns: u64) {
        if !lossy_nodes(fault).is_empty()
            || matches!(fault, Fault::RollBack { .. } | Fault::RestoreCluster { .. })
        {
            self.note_loss(after_ns);
        }
    }

    /// A disk loses data `after_ns` from now.
    pub(super) fn note_loss(&mut self, after_ns: u64) {
        let earliest_ns =
            self.now.saturating_add(after_ns).saturating_add(self.scenario.cluster.request_timeout.ns());
        self.healing = Healing { earliest_ns: earliest_ns.max(self.healing.earliest_ns), unequal_keys: None };
    }

    pub(super) fn has_healed(&mut self) -> bool {
        let ring = self.latest_ring();
        let is_whole = |process: &Process| {
            let is_idle =
                process.status().is_some_and(|status| status.recovering() == 0 && status.membership_idle());
            is_idle
                && process.takes_part(self.now)
                && !process.disk.has_lied
                && !process.disk.has_damaged_records()
        };
        let is_steady = self.now >= self.healing.earliest_ns
            && self.operator.is_idle()
            && self.copy_processes.is_empty()
            && self.processes.iter().filter(|process| !process.is_gone()).all(is_whole);
        if !is_steady {
            return false;
        }
        let mut keys = self.healing.unequal_keys.take().unwrap_or_else(|| self.clients.keys().to_vec());
        keys.retain(|key| {
            let homes = ring.read_homes(ring.partition(key.token()), self.rings.n);
            let first = self.processes[homes[0].0 as usize - 1].disk.read(key);
            let is_equal = |(process, node): (&Process, u64)| {
                let is_home = homes.iter().any(|home| home.0 == node);
                let copies = [process.disk.read(key), process.disk.durable(key)];
                copies.iter().all(|copy| copy.is_same_set(first) || (!is_home && copy.is_empty()))
            };
            !self.processes.iter().zip(1..).filter(|(process, _)| !process.is_gone()).all(is_equal)
        });
        self.healing.unequal_keys.insert(keys).is_empty()
    }
}
