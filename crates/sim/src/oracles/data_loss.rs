//! Finds the acknowledged writes whose last copy a fault has destroyed.

use std::collections::BTreeSet;

use cartwheel_check::WriteId;
use cartwheel_core::Key;
use cartwheel_core::version::Siblings;

use super::Oracle;
use super::evidence::destroyed_writes::HitKeys;
use crate::oracles::evidence::Evidence;
use crate::oracles::evidence::one_value::OneValueBuckets;
use crate::util::index::NodeIndex;
use crate::workload::changes::has_seen;
use crate::workload::{Clients, WriteSet};
use crate::world::cluster_snapshot::ClusterSnapshot;

impl Oracle {
    /// Records the acknowledged writes of which the latest faults left no readable copy.
    pub(super) fn assess_losses(&mut self, snapshot: &ClusterSnapshot<'_>, hit: &HitKeys) {
        self.note_destroyed_nodes(snapshot);
        if self.evidence.is_rolled_back(snapshot) {
            self.evidence.reaped_tombstones.on_rollback();
            self.evidence.stale_disks.on_rollback();
            self.publish(snapshot, |oracle, scene| oracle.rolled_back(scene));
        }

        self.publish(snapshot, |oracle, scene| oracle.copies_lost(scene, hit));
        for key in self
            .evidence
            .note_destroyed_writes(snapshot, hit, &self.findings.one_value)
        {
            self.publish(snapshot, |oracle, scene| oracle.write_destroyed(scene, &key));
        }
    }

    fn note_destroyed_nodes(&mut self, snapshot: &ClusterSnapshot<'_>) {
        for (node, process) in NodeIndex::all(snapshot.processes.len()).zip(snapshot.processes) {
            if process.exists || process.starts == 0 {
                continue;
            }

            let is_new = self.evidence.losses.on_node_destroyed(snapshot.at_ns, node.id());
            if is_new {
                self.publish(snapshot, |oracle, scene| oracle.node_destroyed(scene, node.id()));
            }
        }
    }

    /// Returns the plain writes and data type updates whose last copy a fault destroyed.
    pub fn destroyed_writes(&self, clients: &Clients) -> BTreeSet<WriteId> {
        let changes = self
            .checks
            .data_types
            .destroyed
            .iter()
            .filter_map(|request| clients.log.change_of(*request));
        self.evidence
            .destroyed
            .writes()
            .iter()
            .copied()
            .chain(changes)
            .collect()
    }
}

impl Evidence {
    /// Returns whether all nodes are down, and got stale or empty disks at the same moment.
    fn is_rolled_back(&self, snapshot: &ClusterSnapshot<'_>) -> bool {
        let mut moments = BTreeSet::new();
        for (node, process) in NodeIndex::all(snapshot.processes.len()).zip(snapshot.processes) {
            if !process.exists {
                continue;
            }
            match self.losses.disk_lost_ns(node.id()) {
                Some(lost_ns) if process.node.is_none() => moments.insert(lost_ns),
                _ => return false,
            };
        }
        moments.len() == 1
    }

    /// Returns the key of each destroyed write.
    fn note_destroyed_writes(
        &mut self,
        snapshot: &ClusterSnapshot<'_>,
        hit: &HitKeys,
        one_value: &OneValueBuckets,
    ) -> Vec<Key> {
        let mut keys = Vec::new();
        let truth = snapshot.truth;
        for (key, acked) in self.acked.iter().filter(|(key, _)| hit.contains(key)) {
            let mut kept = WriteSet::default();
            let mut stored = WriteSet::default();
            for held in snapshot.readable_copies(key) {
                stored.join(&truth.known_in(held));
                kept.join(&self.reaped_tombstones.shown_by(truth, key, held));
            }

            if self.has_lost_a_delete(snapshot, key) {
                kept = stored.clone();
            }

            let reaped = kept.without(&stored);
            self.reaped_before_loss
                .extend(reaped.filter_map(|place| truth.write_at(acked.latest, place)));

            let missing = acked
                .writes
                .without(&kept)
                .filter_map(|place| truth.write_at(acked.latest, place));
            for write in missing {
                // The fault is not to blame for a write that was already lost in an unjustified drop, unless
                // it destroyed the winner in a single-value bucket, or the successor of a spent tombstone.
                let is_destroyed = match self.version_drops.replacement(write) {
                    Some((winner, _)) => {
                        let is_spent = self.reaped_tombstones.is_optional(truth, key, write);
                        (is_spent || one_value.contains(key)) && !truth.is_among(winner, &kept)
                    }
                    None => true,
                };
                if is_destroyed {
                    self.destroyed.insert(write, snapshot.at_ns);
                    keys.push(key.clone());
                }
            }
        }
        keys
    }

    /// Returns whether a copy has a deleted version of `key`, and the write that replaced its tombstone is on none.
    fn has_lost_a_delete(&self, snapshot: &ClusterSnapshot<'_>, key: &Key) -> bool {
        let truth = snapshot.truth;
        let deletes = &self.reaped_tombstones;
        let copies = Vec::from_iter(snapshot.readable_copies(key));
        copies.iter().flat_map(|held| held.versions()).any(|version| {
            let is_deleted =
                |write| deletes.is_optional(truth, key, write) && !deletes.is_reaped(truth, key, write);
            let is_replaced =
                |held: &&Siblings| has_seen(held, version.dot) && !held.versions().contains(version);
            truth.of_version(version).is_some_and(is_deleted) && !copies.iter().any(is_replaced)
        })
    }
}
