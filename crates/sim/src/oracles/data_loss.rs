//! Decides what a fault that destroyed data excuses: writes that are gone, and deleted ones that are back.
//!
//! For example, n1 is restored from a snapshot with a value that was later deleted, and whose tombstone was
//! reaped. Normally n1 must not bring the value back. But if n2 has lost its disk too, the snapshot may have
//! the last copy of other writes. Then n1 may keep its data, and the value is excused.

use std::collections::BTreeSet;

use cartwheel_check::{Exemption, WriteId};
use cartwheel_core::Key;
use cartwheel_core::bucket::Bucket;
use cartwheel_core::id::NodeId;
use cartwheel_core::membership::{MetadataValue, Register};
use cartwheel_core::version::{Actor, Siblings, Version};

use super::Oracle;
use super::evidence::destroyed_writes::HitKeys;
use super::evidence::stale_disks::DiskState;
use crate::util::node_index::NodeIndex;
use crate::workload::changes::has_seen;
use crate::workload::{Clients, WriteSet};
use crate::world::cluster_snapshot::ClusterSnapshot;

/// Its count is the first boot with unreplicated writes, and its writer the first with W = 1, if later.
type RescueNote = Register<Option<MetadataValue>>;
/// The writer of a [`RescueNote`] if no write had W = 1.
const NO_W1: NodeId = NodeId(1);

impl Oracle {
    /// Records the acknowledged writes of which the latest faults left no readable copy.
    pub(super) fn assess_losses(&mut self, snapshot: &ClusterSnapshot<'_>, hit: &HitKeys) {
        self.note_destroyed_nodes(snapshot);
        if self.is_rolled_back(snapshot) {
            self.known.reaped_tombstones.on_rollback();
            self.stale_disks.on_rollback();
        }

        let is_hit = |key: &Key| hit.contains(key);
        self.data_types.on_copies_lost(snapshot, is_hit);
        for (key, log) in self.change_logs.iter_mut().filter(|(key, _)| is_hit(key)) {
            let copies = Vec::from_iter(snapshot.readable_copies(key));
            log.on_copies_lost(|dot| copies.iter().any(|held| has_seen(held, dot)));
        }
        self.ledger
            .on_copies_lost(snapshot, self.stale_disks.nodes(), is_hit, &mut self.findings);
        self.note_destroyed_writes(snapshot, hit);
    }

    fn note_destroyed_nodes(&mut self, snapshot: &ClusterSnapshot<'_>) {
        for (node, process) in NodeIndex::all(snapshot.processes.len()).zip(snapshot.processes) {
            if process.exists || process.starts == 0 {
                continue;
            }

            let is_new = self.known.losses.on_node_destroyed(snapshot.at_ns, node.id());
            if is_new {
                self.overlap
                    .on_data_lost(node.id(), |key| snapshot.homes(key).contains(&node.id()));
            }
        }
    }

    /// Returns whether all nodes are down, and got stale or empty disks at the same moment.
    fn is_rolled_back(&self, snapshot: &ClusterSnapshot<'_>) -> bool {
        let mut moments = BTreeSet::new();
        for (node, process) in NodeIndex::all(snapshot.processes.len()).zip(snapshot.processes) {
            if !process.exists {
                continue;
            }
            match self.known.losses.disk_lost_ns(node.id()) {
                Some(lost_ns) if process.node.is_none() => moments.insert(lost_ns),
                _ => return false,
            };
        }
        moments.len() == 1
    }

    fn note_destroyed_writes(&mut self, snapshot: &ClusterSnapshot<'_>, hit: &HitKeys) {
        let truth = snapshot.truth;
        for (key, acked) in self.handoff.acked().filter(|(key, _)| hit.contains(key)) {
            let mut kept = WriteSet::default();
            for held in snapshot.readable_copies(key) {
                kept.join(&self.known.reaped_tombstones.shown_by(truth, key, held));
            }

            let missing = acked
                .writes
                .without(&kept)
                .filter_map(|place| truth.write_at(acked.latest, place));
            for write in missing {
                // The fault is not to blame for a write that was already lost in an unjustified drop, unless
                // it destroyed the winner in a single-value bucket.
                let is_destroyed = match self.version_drops.replacement(write) {
                    Some((winner, _)) => {
                        self.findings.one_value.contains(key) && !truth.is_among(winner, &kept)
                    }
                    None => true,
                };
                if is_destroyed {
                    self.destroyed.insert(write);
                    let is_refilling = |node, partition| self.recovery.is_refilling(node, partition);
                    self.inventory.on_write_destroyed(snapshot, key, is_refilling);
                }
            }
        }
    }

    /// Called when `node` continues with a stale disk. What was reaped in the meantime may reappear from it,
    /// but nothing else.
    pub(super) fn on_old_data_kept(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeId) {
        if self.stale_disks.contains(node) && self.is_disk_needed(snapshot, node) {
            self.excuse_keys(snapshot, node, |_| true);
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

    /// Called when all nodes are restored from backups. If `node`'s backup was taken from a stale disk, the
    /// backups are from different moments, and no node can know what was reaped in between.
    pub fn on_backup_restored(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeIndex) {
        self.in_doubt.insert(node.id());
        if self.stale_disks.contains(node.id()) {
            self.excuse_reaped_writes(snapshot, node.id(), |_, _| true);
        }
    }

    /// Called when `node` detects that its disk is stale. It still hands on its own writes from the boots
    /// recorded on the disk, although some may predate the snapshot, and all writes to buckets with one home
    /// or with imports.
    pub(super) fn on_old_copy(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeId) {
        if !self.stale_disks.contains(node) {
            return;
        }
        self.node_outages
            .on_old_copy(snapshot.at_ns, NodeIndex::from_id(node));
        self.excuse_reaped_writes(snapshot, node, |key, _| has_one_home(snapshot, key));

        // After a restart, a node knows only the buckets of its imports.
        let start = snapshot.process(node).starts;
        let mut buckets = self.stale_disks.earlier_imports(node, start, DiskState::Stale);
        if rescue_note(snapshot, node).is_some() {
            buckets.extend(self.stale_disks.earlier_imports(node, start, DiskState::Current));
        }
        self.excuse_keys(snapshot, node, |key| {
            buckets.iter().any(|bucket| bucket.contains(key))
        });

        self.excuse_rescued_writes(snapshot, node);
    }

    /// Called when some node learns that `node` has left or was removed. If that one is waiting on a stale
    /// disk, it now rescues more.
    pub(super) fn on_member_gone(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeId) {
        if self.stale_disks.contains(node) && snapshot.status(node).is_some_and(|status| !status.serves()) {
            self.excuse_rescued_writes(snapshot, node);
        }
    }

    fn excuse_rescued_writes(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeId) {
        let is_gone = snapshot.statuses().any(|status| status.cluster().is_gone(node));
        let Some(first_boot) = rescue_note(snapshot, node).and_then(|note| first_rescued_boot(note, is_gone))
        else {
            return;
        };

        let is_rescued = |actor: Actor| actor.node == node && actor.boot >= first_boot;
        self.excuse_reaped_writes(snapshot, node, |key, actor| {
            is_rescued(actor) || has_gap_without_others(snapshot.disk(node).read(key), is_rescued)
        });
    }

    fn excuse_keys(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeId, is_kept: impl Fn(&Key) -> bool) {
        self.excuse_reaped_writes(snapshot, node, |key, _| is_kept(key));
        self.ledger
            .on_old_data_kept(snapshot, node, is_kept, &mut self.findings);
    }

    /// Allows the deleted writes on `node`'s stale disk to reappear, if their tombstones were reaped and they
    /// satisfy `is_kept`.
    fn excuse_reaped_writes(
        &mut self,
        snapshot: &ClusterSnapshot<'_>,
        node: NodeId,
        is_kept: impl Fn(&Key, Actor) -> bool,
    ) {
        let disk = snapshot.disk(node);
        let reaped = &self.known.reaped_tombstones;
        for key in disk.keys() {
            let kept = disk
                .read(key)
                .versions()
                .iter()
                .filter(|version| is_kept(key, version.dot.actor));
            for version in kept.clone() {
                let knows_it =
                    |(other, held)| !self.stale_disks.contains(other) && has_seen(held, version.dot);
                if snapshot.copies(key).any(knows_it) {
                    continue;
                }

                self.data_types.on_old_version_kept(version);
                let is_held = |dot| snapshot.copies(key).any(|(_, held)| has_seen(held, dot));
                if let Some(log) = self.change_logs.get_mut(key)
                    && log.on_old_version_kept(is_held)
                {
                    self.findings.exempt(Exemption::OldDataKept);
                }
            }
            let writes = kept.filter_map(|version| snapshot.truth.of_version(version));

            // In a single-value bucket, a tombstone also covers writes that its client had not seen.
            let keeps_one = self.findings.one_value.contains(key);
            self.siblings.revived.extend(writes.filter(|write| {
                reaped.is_optional(snapshot.truth, key, *write)
                    || (keeps_one && reaped.has_reaped_after(key, *write))
            }));
        }
    }

    /// Returns the plain writes and data type updates whose last copy a fault destroyed.
    pub fn destroyed_writes(&self, clients: &Clients) -> BTreeSet<WriteId> {
        let changes = self
            .data_types
            .destroyed
            .iter()
            .filter_map(|request| clients.log.change_of(*request));
        self.destroyed.writes().iter().copied().chain(changes).collect()
    }
}

/// Returns the note in which `node` has saved when it coordinated writes before it had heard from all members.
fn rescue_note<'a>(snapshot: &'a ClusterSnapshot<'_>, node: NodeId) -> Option<&'a RescueNote> {
    let saved = snapshot.disk(node).cluster.as_ref()?;
    saved.metadata.get(&b"cluster-lone-boots"[..])
}

/// Returns the first boot whose writes a node rescues. Those with W > 1 matter only to a former member.
fn first_rescued_boot(note: &RescueNote, is_gone: bool) -> Option<u64> {
    if is_gone {
        Some(note.count)
    } else if note.by == NO_W1 {
        None
    } else {
        Some(note.count.max(note.by.0))
    }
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
    fn only_a_former_member_is_excused_for_boots_without_w1() {
        let note = |by| RescueNote {
            count: 3,
            by,
            value: None,
        };
        assert_eq!(first_rescued_boot(&note(NO_W1), false), None);
        assert_eq!(first_rescued_boot(&note(NodeId(0)), false), Some(3));
        assert_eq!(first_rescued_boot(&note(NodeId(5)), false), Some(5));
        assert_eq!(first_rescued_boot(&note(NO_W1), true), Some(3));
    }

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
