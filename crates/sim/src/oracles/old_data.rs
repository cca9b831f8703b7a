//! Decides which deleted writes a stale disk may bring back.
//!
//! For example, n1 is restored from a snapshot with a value that was later deleted, and whose tombstone was
//! reaped. Normally n1 must not bring the value back. But if the key's other homes have lost their disks too, the
//! snapshot may have the last copy of other writes. Then n1 may pass its data on, and the value is excused.
//!
//! What a node does only decides when to ask. The answer depends on the injected faults.

use cartwheel_core::Key;
use cartwheel_core::bucket::Bucket;
use cartwheel_core::id::NodeId;
use cartwheel_core::version::{Actor, Siblings, Value, Version};

use super::Oracle;
use super::evidence::stale_disks::DiskState;
use crate::util::index::NodeIndex;
use crate::workload::changes::has_seen;
use crate::world::cluster_snapshot::ClusterSnapshot;

impl Oracle {
    /// Called when `node` continues with a stale disk. What was reaped in the meantime may reappear from it,
    /// but nothing else.
    pub(super) fn on_old_data_kept(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeId) {
        if !self.stale_disks.contains(node) || !self.is_disk_needed(snapshot, node) {
            return;
        }
        for key in snapshot.disk(node).keys() {
            if !self.has_replacement(snapshot, node, key) {
                self.excuse_record(snapshot, node, key);
            }
        }
    }

    /// Called when all nodes are restored from backups. If `node`'s backup was taken from a stale disk, the
    /// backups are from different moments, and no node can know what was reaped in between.
    pub fn on_backup_restored(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeIndex) {
        let node = node.id();
        self.in_doubt.insert(node);
        if self.stale_disks.contains(node) {
            for key in snapshot.disk(node).keys() {
                self.excuse_record(snapshot, node, key);
            }
        }
    }

    /// Called when `node` sends its record of `key`. That is a rescue if it has stopped serving on a stale disk.
    pub(super) fn on_record_sent(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeId, key: &Key) {
        if !self.stale_disks.contains(node) || snapshot.status(node).is_none_or(|status| status.serves()) {
            return;
        }

        // Without a proof that they have everything else, the members need the disk kept, not rescued.
        let lacks_homes = replicates_fences(snapshot, node) && self.is_disk_needed(snapshot, node);
        let copy = self.stale_disks.unchecked_copy(node);
        let is_replaced =
            self.has_replacement(snapshot, node, key) && !copy.is_some_and(|copy| copy.has_restart);
        let may_be_last_copy = (lacks_homes || has_one_home(snapshot, key)) && !is_replaced;
        if may_be_last_copy || self.may_be_imported(snapshot, node, key) {
            self.excuse_record(snapshot, node, key);
            return;
        }

        // Writes with W > 1 matter only to a former member, whose peers may have left too.
        let is_gone = snapshot.statuses().any(|status| status.cluster().is_gone(node));
        let first_boot = match copy {
            Some(copy) if is_gone => Some(copy.first_boot),
            Some(copy) => copy.first_boot_with_w1,
            None => None,
        };
        if let Some(first_boot) = first_boot {
            let is_rescued = |actor: Actor| actor.node == node && actor.boot >= first_boot;
            let has_gap = has_gap_without_others(snapshot.disk(node).read(key), is_rescued);
            self.excuse_versions(snapshot, node, key, |actor| has_gap || is_rescued(actor));
        }

        // An update of a data type includes the old content, unless a complete home shows that it was deleted.
        let is_moving = snapshot
            .statuses()
            .any(|status| status.cluster().ring.phase().is_some());
        let keeps_content = has_data_type(snapshot.disk(node).read(key)) && (!is_replaced || is_moving);
        // A replica cannot tell such a version from a write on a new disk with a wrong clock, and rescues all later ones.
        let is_widened = lacks_homes && self.stale_disks.with_namesakes_version.contains(&node);
        if keeps_content || is_widened || first_boot.is_some() {
            self.ledger
                .on_old_data_kept(snapshot, node, |other| other == key, &mut self.findings);
        }
    }

    /// Returns whether `node` has reason to think that it holds the last copy of a write.
    ///
    /// One such reason is that another member is recovering. A member that crashed before it first saved its
    /// state cannot tell that from having lost its disk, so it also counts, until it has fetched its
    /// partitions.
    pub(super) fn is_disk_needed(&self, snapshot: &ClusterSnapshot<'_>, node: NodeId) -> bool {
        self.settled_ring.n() == 1
            || self.known.losses.may_have_last_copy(node)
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
        let is_damaged_snapshot = self.known.losses.is_damaged(node) && self.stale_disks.is_restored(node);
        replicates_fences(snapshot, node) && !is_damaged_snapshot && snapshot.homes(key).iter().any(is_intact)
    }

    /// Returns whether `node` may have imported `key` since its disk was copied. After a restart, it knows only the
    /// keys of its imports, not the versions.
    fn may_be_imported(&self, snapshot: &ClusterSnapshot<'_>, node: NodeId, key: &Key) -> bool {
        let start = snapshot.process(node).starts;
        let has_imported = |state| self.stale_disks.has_imported(node, key, start, state);
        has_imported(DiskState::Stale)
            || (self.stale_disks.unchecked_copy(node).is_some() && has_imported(DiskState::Current))
    }

    fn excuse_record(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeId, key: &Key) {
        self.excuse_versions(snapshot, node, key, |_| true);
        self.ledger
            .on_old_data_kept(snapshot, node, |other| other == key, &mut self.findings);
    }

    /// Allows the deleted writes of `key` on `node`'s stale disk to reappear, if their tombstones were reaped and
    /// their actors satisfy `is_kept`.
    fn excuse_versions(
        &mut self,
        snapshot: &ClusterSnapshot<'_>,
        node: NodeId,
        key: &Key,
        is_kept: impl Fn(Actor) -> bool,
    ) {
        let versions = snapshot.disk(node).read(key).versions();
        let kept = versions.iter().filter(|version| is_kept(version.dot.actor));
        for version in kept.clone() {
            let knows_it = |(other, held)| !self.stale_disks.contains(other) && has_seen(held, version.dot);
            if snapshot.copies(key).any(knows_it) {
                continue;
            }

            self.data_types.on_old_version_kept(version);
            if let Some(log) = self.change_logs.get_mut(key) {
                let is_held = |dot| snapshot.copies(key).any(|(_, held)| has_seen(held, dot));
                log.on_old_version_kept(version, is_held);
            }
        }

        // In a single-value bucket, a tombstone also covers writes that its client had not seen.
        let keeps_one = self.findings.one_value.contains(key);
        let reaped = &self.known.reaped_tombstones;
        let writes = kept.filter_map(|version| snapshot.truth.of_version(version));
        self.siblings.revived.extend(writes.filter(|write| {
            reaped.is_optional(snapshot.truth, key, *write)
                || (keeps_one && reaped.has_reaped_after(key, *write))
        }));
    }
}

/// Returns whether the cluster is configured to give all homes every earlier write before it reaps.
fn replicates_fences(snapshot: &ClusterSnapshot<'_>, node: NodeId) -> bool {
    let config = &snapshot.process(node).config;
    config.tombstone_retention.is_some() && config.repair.anti_entropy
}

fn has_data_type(state: &Siblings) -> bool {
    let mut versions = state.versions().iter();
    versions.any(|version| matches!(version.value, Value::DataType(_)))
}

/// Returns whether a rescued version of `state` cannot be sent without its siblings, because only they account
/// for an earlier write of its actor.
fn has_gap_without_others(state: &Siblings, is_rescued: impl Fn(Actor) -> bool) -> bool {
    let (rescued, others): (Vec<&Version>, Vec<&Version>) = state
        .versions()
        .iter()
        .partition(|version| is_rescued(version.dot.actor));

    let mut replaced = others.iter().flat_map(|version| version.past.entries());
    replaced.any(|dot| {
        rescued.iter().any(|version| version.dot.actor == dot.actor)
            && !rescued.iter().any(|version| version.past.contains(*dot))
    })
}

/// Returns whether an operator has set `n_val = 1` for `key`. The cluster's N does not count, because a stale
/// node may believe that it is still 1.
fn has_one_home(snapshot: &ClusterSnapshot<'_>, key: &Key) -> bool {
    snapshot.statuses().map(|status| status.cluster()).any(|cluster| {
        let of_bucket = cluster.props_of(&Bucket::of(key)).n_val;
        of_bucket.or_else(|| cluster.props_of_type(key.bucket_type())?.n_val) == Some(1)
    })
}

#[cfg(test)]
mod tests {
    use cartwheel_core::version::Dot;

    use super::*;
    use crate::oracles::test_history::{dot, siblings, version};

    #[test]
    fn a_peers_version_is_excused_only_if_a_rescued_one_has_not_seen_what_it_replaced() {
        let has_gap = |past: &[Dot]| {
            let state = siblings(&[version(dot(1, 2), past, 3), version(dot(2, 1), &[dot(1, 1)], 2)]);
            has_gap_without_others(&state, |actor| actor.node == NodeId(1))
        };
        assert!(has_gap(&[]));
        assert!(!has_gap(&[dot(1, 1)]));
    }
}
