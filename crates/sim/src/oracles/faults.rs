//! Derives the facts about starts, faults and changes of the cluster.

use cartwheel_check::ViolationKind;
use cartwheel_core::Key;
use cartwheel_core::version::Siblings;

use crate::oracles::Oracle;
use crate::oracles::findings::found;
use crate::oracles::versions::dots::NodeStart;
use crate::scenario::invariant::Invariant;
use crate::util::index::NodeIndex;
use crate::util::words::{join, seconds};
use crate::world::cluster_snapshot::ClusterSnapshot;
use crate::world::disk::Loss;

impl Oracle {
    pub fn on_start(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeIndex, start: NodeStart) {
        let node = node.id();
        // A start produces outputs, which must not be attributed to the previous input.
        self.evidence.cancelled_ring = None;
        self.evidence.stale_disks.on_start(node);
        self.evidence
            .recoveries
            .on_start(snapshot, node, &mut self.findings);
        self.publish(snapshot, |oracle, scene| oracle.started(scene, node, start));
    }

    /// Called once the disk is in its post-crash state.
    pub fn on_crash(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeIndex) {
        let evidence = &mut self.evidence;
        evidence.node_outages.on_stop(snapshot.at_ns, node);
        evidence.excuses.on_stop(snapshot.at_ns, node);

        let node = node.id();
        evidence.requests.on_crash(node);
        evidence.replica_requests.on_crash(node);
        evidence.local_reads.on_crash(node);
        self.publish(snapshot, |oracle, scene| oracle.crashed(scene, node));
    }

    pub fn on_disk_lost(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeIndex) {
        let node = node.id();
        let evidence = &mut self.evidence;
        evidence.losses.on_disk_lost(snapshot.at_ns, node);
        evidence.destroyed.on_disk_lost(node);
        evidence.stale_disks.on_disk_lost(node);
        evidence.recoveries.on_disk_lost(snapshot, node);
        self.publish(snapshot, |oracle, scene| oracle.cluster_state_lost(scene));
        self.publish(snapshot, |oracle, scene| oracle.disk_lost(scene, node));
    }

    pub fn on_disk_restored(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeIndex) {
        self.on_disk_lost(snapshot, node);

        let node = node.id();
        self.evidence.recoveries.on_disk_restored(node);
        self.evidence.stale_disks.on_disk_restored(snapshot, node);
        self.publish(snapshot, |oracle, scene| oracle.disk_restored(scene, node));
    }

    /// Called when a store detects that it is missing data, and continues with a new store ID.
    pub fn on_store_renewed(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeIndex) {
        self.evidence.losses.on_disk_damaged(node.id());
        self.evidence.recoveries.on_store_renewed(snapshot, node.id());
    }

    /// Called with each state of a record that a disk loses.
    pub fn on_state_destroyed(&mut self, at_ns: u64, node: NodeIndex, key: &Key, state: &Siblings) {
        self.evidence
            .losses
            .on_state_destroyed(at_ns, node.id(), key, state);
    }

    pub fn on_cluster_state_lost(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeIndex) {
        self.evidence
            .losses
            .on_cluster_state_lost(snapshot.at_ns, node.id());
        self.publish(snapshot, |oracle, scene| oracle.cluster_state_lost(scene));
    }

    pub fn on_key_lost(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeIndex, key: &Key) {
        let node = node.id();
        self.evidence.losses.on_key_lost(snapshot.at_ns, node, key);
        self.evidence.destroyed.on_copy_lost(key);
        self.evidence.stale_disks.on_key_lost(node);
        self.publish(snapshot, |oracle, scene| oracle.key_lost(scene, node, key));
    }

    /// Called when a node is permanently removed from the cluster, together with its disk.
    pub fn on_node_destroyed(&mut self, snapshot: &ClusterSnapshot<'_>) {
        self.evidence.destroyed.on_node_destroyed();
        self.publish(snapshot, |oracle, scene| oracle.cluster_state_lost(scene));
    }

    pub fn on_ring_changed(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeIndex) {
        let node = node.id();
        if let Some(status) = snapshot.status(node) {
            self.evidence.settled_ring.on_ring_changed(status.cluster());
        }
        self.evidence.recoveries.on_ring_changed(snapshot, node);
        self.publish(snapshot, |oracle, scene| oracle.ring_changed(scene, node));
    }

    pub fn on_members_changed(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeIndex) {
        self.publish(snapshot, |oracle, scene| oracle.members_changed(scene, node.id()));
    }

    pub fn on_stop_allowed(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeIndex) {
        self.publish(snapshot, |oracle, scene| oracle.stop_allowed(scene, node.id()));
    }

    /// Called when `node`'s disk has lost synced data, or reports a loss, although no fault damaged it.
    pub fn on_unexplained_loss(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeIndex, loss: &Loss) {
        let at = seconds(snapshot.at_ns);
        let node = node.id();
        let facts = found(ViolationKind::Other, node, snapshot.at_ns);
        self.findings.add(Invariant::DurableAck, facts, || {
            if loss.synced.is_empty() {
                return format!(
                    "the store of {node} reported at {at} that it had lost synced data, although no fault had \
                     damaged its disk, and no synced update was missing"
                );
            }
            let keys = join(&loss.synced, ", ");
            format!(
                "{node} had reported updates of {keys} as synced, but they were missing at {at}, although no fault \
                 had damaged its disk"
            )
        });
    }

    pub fn on_journal_replayed(
        &mut self,
        snapshot: &ClusterSnapshot<'_>,
        node: NodeIndex,
        replay: &Result<(), String>,
    ) {
        self.findings.count(Invariant::JournalTruth, 1);
        if let Err(problem) = replay {
            let facts = found(ViolationKind::Other, node.id(), snapshot.at_ns);
            self.findings.add(Invariant::JournalTruth, facts, || {
                format!("at {}, the journal of {node} {problem}", seconds(snapshot.at_ns))
            });
        }
    }
}
