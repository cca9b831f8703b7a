//! Dispatches the updates that remove a record or a hint from a disk.

use cartwheel_check::Skip;
use cartwheel_core::id::NodeId;
use cartwheel_core::replica::LastHintAction;
use cartwheel_core::version::{Digest, Siblings};
use cartwheel_core::{Key, Update};

use crate::oracles::Oracle;
use crate::oracles::repair::handoff::{HandoffOracle, Removal};
use crate::util::index::NodeIndex;
use crate::world::cluster_snapshot::ClusterSnapshot;

impl Oracle {
    /// Called when a node tells its store that `home` has the state with the digest `delivered`.
    pub(super) fn on_hint_delivered(
        &mut self,
        snapshot: &ClusterSnapshot<'_>,
        removal: Removal<'_>,
        home: NodeId,
        delivered: Digest,
        action: LastHintAction,
    ) {
        let Removal { node, key, state, .. } = removal;
        let is_gone = action == LastHintAction::DropRecord && snapshot.disk(node).read(key).is_empty();

        // The hint stays if the record has changed since it was sent.
        if state.digest() == delivered {
            HandoffOracle::on_hint_deleted(snapshot, &self.known.losses, removal, home, &mut self.findings);
            if is_gone {
                self.check_last_copy(snapshot, removal, &[vec![home]]);
            }
        }

        if is_gone {
            self.known.losses.on_copy_dropped(snapshot.at_ns, node, key);
            self.regular_reads.on_copy_lost(node, Some(key));
        }
    }

    /// Checks that a node releases the hint of a changed record only if the home has what the hint stood for.
    pub(super) fn follow_hints(
        &mut self,
        snapshot: &ClusterSnapshot<'_>,
        node: NodeIndex,
        key: &Key,
        update: &Update,
        state: &Siblings,
    ) {
        match update {
            Update::Coordinate {
                hint_home: Some(home),
                ..
            }
            | Update::Merge {
                hint_home: Some(home),
                ..
            }
            | Update::AddHint { home } => {
                self.handoff.on_hint_stored(node.id(), *home, key, state);
            }
            Update::Redirect { home, to } => {
                if let Some(hinted) = self.handoff.take_hint(node.id(), *home, key)
                    && to.is_empty()
                    && snapshot
                        .homes_by_ring(key)
                        .iter()
                        .all(|homes| homes.contains(home))
                {
                    let removal = self.removal(snapshot, node, key, &hinted);
                    let losses = &self.known.losses;
                    HandoffOracle::on_hint_deleted(snapshot, losses, removal, *home, &mut self.findings);
                }
            }
            Update::DeleteHint { home, delivered, .. } if state.digest() == *delivered => {
                self.handoff.take_hint(node.id(), *home, key);
            }
            _ => {}
        }
    }

    /// Checks the records that `node` takes along when it leaves, as if it had dropped them.
    pub(in crate::oracles) fn on_left(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeId) {
        let disk = snapshot.disk(node);
        for key in Vec::from_iter(disk.keys().filter(|key| self.is_of_workload(key))) {
            if self.known.losses.is_lost_while_leaving(node, key) {
                self.findings.skip(Skip::DataLost);
                continue;
            }

            let removal = Removal {
                node,
                key,
                state: disk.read(key),
                requested_ns: snapshot.at_ns,
            };
            let homes = snapshot.homes_by_ring(key);
            HandoffOracle::on_handoff(snapshot, &self.known.losses, removal, &homes, &mut self.findings);
        }
    }

    pub(super) fn removal<'a>(
        &self,
        snapshot: &ClusterSnapshot<'_>,
        node: NodeIndex,
        key: &'a Key,
        state: &'a Siblings,
    ) -> Removal<'a> {
        Removal {
            node: node.id(),
            key,
            state,
            requested_ns: self.facts.stall_began_ns(snapshot.at_ns, node),
        }
    }

    /// Checks a dropped record: as a reaping if a home dropped a tombstone, and otherwise as a handoff.
    pub(super) fn on_drop(&mut self, snapshot: &ClusterSnapshot<'_>, removal: Removal<'_>) {
        let Removal { node, key, state, .. } = removal;
        let receivers = self.handoff.receivers(node, key);

        if receivers.is_none() && !state.is_found() {
            let may_return = self.applied.may_return(&self.once_per_request, &self.siblings);
            let stale_disks = self.stale_disks.nodes();
            HandoffOracle::on_reaped(snapshot, removal, may_return, stale_disks, &mut self.findings);
            self.once_per_request.remembered.forget(key);
            self.retention.on_reaped(snapshot, removal, &mut self.findings);
            let fence = snapshot.fence(node);
            self.known
                .reaped_tombstones
                .on_reaped(snapshot, key, state, fence);
        } else {
            let receivers = receivers.unwrap_or_else(|| snapshot.homes_by_ring(key));
            HandoffOracle::on_handoff(
                snapshot,
                &self.known.losses,
                removal,
                &receivers,
                &mut self.findings,
            );
            self.check_last_copy(snapshot, removal, &receivers);
            self.regular_reads.on_copy_lost(node, Some(key));
        }

        self.known.losses.on_copy_dropped(snapshot.at_ns, node, key);
    }

    /// Checks that a drop did not remove the last copy. The node relied on one of the lists in `receivers`.
    /// If all nodes in a list acknowledged the record and then lost it to faults, the loss is attributed to
    /// those faults.
    pub(in crate::oracles) fn check_last_copy(
        &mut self,
        snapshot: &ClusterSnapshot<'_>,
        removal: Removal<'_>,
        receivers: &[Vec<NodeId>],
    ) {
        if self.have_lost_record(removal, receivers) {
            self.destroyed.on_copy_lost(removal.key);
        } else {
            self.handoff
                .check_last_copy(snapshot, &self.known.losses, removal, &mut self.findings);
        }
    }

    pub(super) fn have_lost_record(&self, removal: Removal<'_>, receivers: &[Vec<NodeId>]) -> bool {
        receivers
            .iter()
            .any(|homes| homes.iter().all(|home| self.has_lost_record(removal, *home)))
    }

    /// Returns whether `home` acknowledged the record, and a fault has hit its copy since that was sent.
    fn has_lost_record(&self, removal: Removal<'_>, home: NodeId) -> bool {
        let Removal { node, key, state, .. } = removal;
        let losses = &self.known.losses;

        // Avoids searching the requests in the common case.
        if !losses.is_hit_since(0, home, key) {
            return false;
        }
        let sent_ns = self
            .known
            .replica_requests
            .last_acknowledged_ns(node, home, key, state);
        sent_ns.is_some_and(|sent_ns| losses.is_hit_since(sent_ns, home, key))
    }
}
