//! Decides which deleted writes a stale disk may bring back.
//!
//! For example, n1 is restored from a snapshot with a value that was later deleted, and whose tombstone was
//! reaped. Normally n1 must not bring the value back. But if the key's other homes have lost their disks too, the
//! snapshot may have the last copy of other writes. An operator may then let n1 pass its data on, and the value is
//! excused. A damaged store needs no operator.
//!
//! What a node does only decides when to ask. The answer depends on the injected faults.

use cartwheel_core::bucket::Bucket;
use cartwheel_core::id::NodeId;
use cartwheel_core::version::Version;
use cartwheel_core::{Key, Status};

use super::Oracle;
use crate::oracles::evidence::Evidence;
use crate::util::index::NodeIndex;
use crate::workload::changes::has_seen;
use crate::world::cluster_snapshot::ClusterSnapshot;

impl Oracle {
    pub(super) fn on_forced_start(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeId) {
        self.evidence.stale_disks.forced.insert(node);
        // It may never learn that its disk is stale.
        self.on_old_data_kept(snapshot, node);
    }

    /// Called when `node` continues with a stale disk. What was reaped in the meantime may reappear from it,
    /// but nothing else.
    pub(super) fn on_old_data_kept(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeId) {
        if !self.evidence.may_revive_keys(node) || !self.evidence.is_disk_needed(snapshot, node) {
            return;
        }
        for key in snapshot.disk(node).keys() {
            if !self.evidence.has_replacement(snapshot, node, key) {
                self.excuse_record(snapshot, node, key);
            }
        }
    }

    /// Called when all nodes are restored from backups. If `node`'s backup was taken from a stale disk, the
    /// backups are from different moments, and no node can know what was reaped in between.
    pub fn on_backup_restored(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeIndex) {
        let node = node.id();
        self.evidence.in_doubt.insert(node);
        if self.evidence.stale_disks.contains(node) {
            for key in snapshot.disk(node).keys() {
                self.excuse_record(snapshot, node, key);
            }
        }
    }

    /// Called when `node` sends its record of `key`. That is a rescue if it has stopped serving on a stale disk.
    pub(super) fn on_record_sent(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeId, key: &Key) {
        if !self.evidence.stale_disks.contains(node)
            || snapshot.status(node).is_none_or(|status| status.serves())
        {
            return;
        }

        // Without a proof that they have everything else, the members need the disk kept, not rescued.
        let lacks_homes = replicates_fences(snapshot, node) && self.evidence.is_disk_needed(snapshot, node);
        let may_be_last_copy = (lacks_homes || has_one_home(snapshot, key))
            && self.evidence.may_revive_keys(node)
            && !self.evidence.has_replacement(snapshot, node, key);
        // A new version can include old content, or have old siblings that must go with it.
        let is_rewritten =
            self.evidence.stale_disks.has_rewritten(node, key) && self.evidence.may_be_misled(snapshot, node);
        if may_be_last_copy || is_rewritten {
            self.excuse_record(snapshot, node, key);
        }
    }

    /// Allows the deleted writes of `key` on a stale disk to reappear, if their tombstones were reaped.
    fn excuse_record(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeId, key: &Key) {
        // In a single-value bucket, a tombstone also covers writes that its client had not seen.
        let keeps_one = self.findings.one_value.contains(key);
        let reaped = &self.evidence.reaped_tombstones;
        let writes = snapshot.truth.of_siblings(snapshot.disk(node).read(key));
        self.evidence.pruning.revived.extend(writes.filter(|write| {
            reaped.is_optional(snapshot.truth, key, *write)
                || (keeps_one && reaped.has_reaped_after(key, *write))
        }));
        self.publish(snapshot, |oracle, scene| {
            oracle.stale_record_kept(scene, node, key);
        });
    }
}

impl Evidence {
    fn may_revive_keys(&self, node: NodeId) -> bool {
        let has_leave = self.stale_disks.forced.contains(&node) || self.losses.is_damaged(node);
        has_leave && self.stale_disks.contains(node)
    }

    /// Returns whether `node` may have served from a disk that is too old: a start was forced, its clock has jumped
    /// or is coarse, or the members have changed since the disk was copied.
    pub(super) fn may_be_misled(&self, snapshot: &ClusterSnapshot<'_>, node: NodeId) -> bool {
        let listed = snapshot.disk(node).cluster.as_ref();
        let has_other_members =
            |status: Status<'_>| listed.is_some_and(|listed| !listed.active().eq(status.cluster().active()));
        let clock = &snapshot.process(node).clock;
        !self.stale_disks.forced.is_empty()
            || clock.jumped_us > 0
            || clock.tick_us > 1
            || snapshot.statuses().any(has_other_members)
    }

    /// Returns whether `node` has reason to think that it holds the last copy of a write.
    ///
    /// One such reason is that another member is recovering. A member that crashed before it first saved its
    /// state cannot tell that from having lost its disk, so it also counts, until it has fetched its
    /// partitions.
    pub(super) fn is_disk_needed(&self, snapshot: &ClusterSnapshot<'_>, node: NodeId) -> bool {
        self.settled_ring.n() == 1
            || self.losses.may_have_last_copy(node)
            || self.in_doubt.is_other_recovering(snapshot, node)
    }

    /// Returns whether a home that no fault has hit is known to have all that the snapshot of `node` has of `key`.
    fn has_replacement(&self, snapshot: &ClusterSnapshot<'_>, node: NodeId, key: &Key) -> bool {
        let Some(saved) = &snapshot.disk(node).cluster else {
            return false;
        };
        let is_intact = |home: &NodeId| {
            snapshot.process(*home).exists && !self.may_lack_data(*home) && saved.is_active(*home)
        };
        // Damage erases the ID by which a node tells its writes on a snapshot from others under the same fence.
        let is_damaged_snapshot = self.losses.is_damaged(node) && self.stale_disks.is_restored(node);
        replicates_fences(snapshot, node) && !is_damaged_snapshot && snapshot.homes(key).iter().any(is_intact)
    }

    /// Returns the versions of `key` on the stale disk of `node` that no current disk knows of.
    pub(super) fn unknown_versions<'a>(
        &'a self,
        snapshot: &'a ClusterSnapshot<'a>,
        node: NodeId,
        key: &'a Key,
    ) -> impl Iterator<Item = &'a Version> {
        snapshot
            .disk(node)
            .read(key)
            .versions()
            .iter()
            .filter(move |version| {
                let knows_it =
                    |(other, held)| !self.stale_disks.contains(other) && has_seen(held, version.dot);
                !snapshot.copies(key).any(knows_it)
            })
    }
}

/// Returns whether the cluster is configured to give all homes every earlier write before it reaps.
pub(super) fn replicates_fences(snapshot: &ClusterSnapshot<'_>, node: NodeId) -> bool {
    let config = &snapshot.process(node).config;
    config.tombstone_retention.is_some() && config.repair.anti_entropy
}

/// Returns whether an operator has set `n_val = 1` for `key`. The cluster's N does not count, because a stale
/// node may believe that it is still 1.
fn has_one_home(snapshot: &ClusterSnapshot<'_>, key: &Key) -> bool {
    snapshot.statuses().map(|status| status.cluster()).any(|cluster| {
        let of_bucket = cluster.props_of(&Bucket::of(key)).n_val;
        of_bucket.or_else(|| cluster.props_of_type(key.bucket_type())?.n_val) == Some(1)
    })
}
