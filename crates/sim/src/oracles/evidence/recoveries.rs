//! Records which partitions each node has lost, and not fetched again.

use std::collections::{BTreeMap, BTreeSet};

use cartwheel_check::Skip;
use cartwheel_core::id::NodeId;
use cartwheel_core::membership::Cluster;
use cartwheel_core::ring::Partition;
use cartwheel_core::storage::{StorageCompletion, Ticket};
use cartwheel_core::{Input, Key};

use crate::oracles::Findings;
use crate::world::cluster_snapshot::ClusterSnapshot;

#[derive(Debug, Default)]
pub struct Recoveries {
    /// The partitions that each node has lost and not yet fetched again.
    lost: BTreeMap<NodeId, BTreeSet<Partition>>,
    /// The disk reads in flight that began while their partitions were lost.
    early_reads: BTreeSet<(NodeId, Ticket)>,
    /// Whether the current input completes one of them.
    completes_early_read: bool,
}

impl Recoveries {
    /// Called when `node` gets an empty disk. That differs from a first start only if the other nodes know of
    /// an earlier one.
    pub fn on_disk_lost(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeId) {
        self.lost.remove(&node);

        let others: Vec<_> = snapshot
            .statuses()
            .filter(|status| status.node() != node)
            .collect();
        let Some(first) = others.first() else { return };
        if !others.iter().all(|status| knows_a_boot(status.cluster(), node)) {
            return;
        }
        let ring = &first.cluster().ring;

        // Nodes do not read from a home that has yet to receive the partition.
        let is_home = |partition: &Partition| {
            ring.partition_preference_list(*partition, snapshot.n)
                .homes()
                .contains(&node)
        };
        let lost = (0..ring.partitions()).map(Partition).filter(is_home);
        self.lost.insert(node, lost.collect());
    }

    /// Marks the partitions in the store's gaps as lost, in addition to those that `node` had not fetched
    /// yet.
    pub fn on_store_renewed(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeId) {
        let before = self.lost.remove(&node).unwrap_or_default();
        self.on_disk_lost(snapshot, node);
        if let (Some(lost), Some(gaps)) = (self.lost.get_mut(&node), &snapshot.disk(node).gaps) {
            lost.retain(|partition| gaps.partitions.contains(partition) || before.contains(partition));
        }
    }

    /// Treats a start as the node's first if the cluster is still being founded, and all peers have crashed
    /// before they saved that it had a disk.
    pub fn on_start(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeId, findings: &mut Findings) {
        self.early_reads.retain(|(other, _)| *other != node);
        if !self.lost.contains_key(&node) {
            return;
        }

        let mut saved = snapshot
            .processes
            .iter()
            .filter_map(|process| process.disk.cluster.as_deref());
        let is_unaware = |cluster: &Cluster| cluster.id().is_none() && !knows_a_boot(cluster, node);
        let are_all_unaware =
            saved.all(is_unaware) && snapshot.statuses().all(|status| is_unaware(status.cluster()));
        if are_all_unaware {
            findings.skip(Skip::DataLost);
            self.lost.remove(&node);
        }
    }

    /// A restored `node` may reply with the contents of its stale disk.
    pub fn on_disk_restored(&mut self, node: NodeId) {
        self.lost.remove(&node);
    }

    /// Drops the partitions that `node` is no longer a home of, since it will not fetch them.
    pub fn on_ring_changed(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeId) {
        if let (Some(lost), Some(ring)) = (self.lost.get_mut(&node), snapshot.ring(node)) {
            lost.retain(|partition| ring.is_home_of(node, *partition, snapshot.n));
        }
    }

    pub fn on_partition_recovered(&mut self, node: NodeId, partition: Partition) {
        if let Some(lost) = self.lost.get_mut(&node) {
            lost.remove(&partition);
        }
    }

    pub fn lacks_any(&self, node: NodeId) -> bool {
        self.lost.get(&node).is_some_and(|lost| !lost.is_empty())
    }

    pub fn is_refilling(&self, node: NodeId, partition: Partition) -> bool {
        self.lost.get(&node).is_some_and(|lost| lost.contains(&partition))
    }

    /// Returns whether `node` has lost the partition of `key`, and not fetched it yet.
    pub fn lacks(&self, snapshot: &ClusterSnapshot<'_>, node: NodeId, key: &Key) -> bool {
        self.lost
            .get(&node)
            .zip(snapshot.ring(node))
            .is_some_and(|(lost, ring)| lost.contains(&ring.partition(key.token())))
    }

    pub fn on_read(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeId, ticket: Ticket, key: &Key) {
        if self.lacks(snapshot, node, key) {
            self.early_reads.insert((node, ticket));
        }
    }

    pub fn on_input(&mut self, node: NodeId, input: &Input) {
        self.completes_early_read = match input {
            Input::Storage(StorageCompletion::Read { ticket, .. }) => {
                self.early_reads.remove(&(node, *ticket))
            }
            _ => false,
        };
    }

    /// Returns whether `node` lacked the partition at the start or the end of the read of `key` that has just
    /// completed.
    pub fn lacked_during_read(&self, snapshot: &ClusterSnapshot<'_>, node: NodeId, key: &Key) -> bool {
        self.completes_early_read || self.lacks(snapshot, node, key)
    }
}

fn knows_a_boot(cluster: &Cluster, node: NodeId) -> bool {
    cluster
        .members
        .get(&node)
        .is_some_and(|member| !member.boots.is_empty())
}
