//! Derives the facts about the updates of disks.

mod coordinated;

use cartwheel_core::id::NodeId;
use cartwheel_core::replica::{LastHintAction, Write};
use cartwheel_core::time::WallTime;
use cartwheel_core::version::Siblings;
use cartwheel_core::{Key, Update};

use super::versions::version_with;
use crate::oracles::Oracle;
use crate::oracles::evidence::Evidence;
use crate::oracles::evidence::excuses::KeyFact;
use crate::oracles::facts::{Applied, RemovalCause};
use crate::oracles::repair::handoff::Removal;
use crate::util::index::NodeIndex;
use crate::world::cluster_snapshot::ClusterSnapshot;

impl Oracle {
    /// Called after a disk has applied an update.
    pub fn on_update(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeIndex, applied: &Applied<'_>) {
        self.publish(snapshot, |oracle, scene| {
            oracle.updated(scene, node.id(), applied);
        });
        if self.evidence.is_of_workload(applied.key) {
            self.on_workload_update(snapshot, node, applied);
        } else if self.evidence.is_of_ledger(applied.key) {
            self.on_ledger_update(snapshot, node.id(), applied);
        }
    }

    fn on_workload_update(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeIndex, applied: &Applied<'_>) {
        let ClusterSnapshot { at_ns, truth, .. } = *snapshot;
        let Applied {
            key,
            update,
            before,
            change,
        } = *applied;
        let after = &change.siblings;
        let evidence = &mut self.evidence;
        for state in [before, after] {
            evidence.requests.on_held(node.id(), key, state);
        }

        match update {
            Update::Stamp { .. } => return evidence.issued.on_stamped(truth, key, before),
            Update::Coordinate { write, .. } => self.on_coordinated(snapshot, node, write, applied),
            Update::Merge { siblings, .. } | Update::Rebuild { siblings, .. } => {
                evidence
                    .version_drops
                    .record(truth, at_ns, node, before, siblings.versions(), after);
                evidence.reaped_tombstones.on_merge(snapshot, key);
            }
            Update::DeleteHint {
                home,
                delivered,
                settled,
            } => {
                let removal = evidence.removal(snapshot, node.id(), key, before);
                let is_record_gone =
                    *settled == LastHintAction::DropRecord && snapshot.disk(node.id()).read(key).is_empty();
                // The hint stays if the record has changed since it was sent.
                if before.digest() == *delivered {
                    self.on_hint_delivered(snapshot, removal, *home, is_record_gone);
                }
                if is_record_gone {
                    self.on_handed_over(snapshot, node.id(), key);
                }
            }
            Update::Drop { .. } => {
                let removal = evidence.removal(snapshot, node.id(), key, before);
                self.on_drop(snapshot, removal);
            }
            Update::AddHint { .. } | Update::Redirect { .. } | Update::Confirm | Update::CheckAge(_) => {}
            Update::Expire { .. } => evidence
                .version_drops
                .record(truth, at_ns, node, before, &[], after),
        }

        if before.is_empty() {
            self.evidence.excuses.note(at_ns, key, KeyFact::NewCopy(node));
        }
        self.publish(snapshot, |oracle, scene| oracle.stored(scene, node.id(), applied));
    }

    fn on_hint_delivered(
        &mut self,
        snapshot: &ClusterSnapshot<'_>,
        removal: Removal<'_>,
        home: NodeId,
        is_record_gone: bool,
    ) {
        let cause = RemovalCause::HintDelivered { home, is_record_gone };
        self.publish(snapshot, |oracle, scene| oracle.removing(scene, removal, cause));
        if is_record_gone {
            self.evidence.blame_faults(removal, &[vec![home]]);
        }
    }

    /// A home that drops a tombstone reaps it. Any other drop is a handoff.
    fn on_drop(&mut self, snapshot: &ClusterSnapshot<'_>, removal: Removal<'_>) {
        let Removal { node, key, state, .. } = removal;
        let receivers = self.evidence.handoffs.get(&(node, key.clone())).cloned();

        if receivers.is_none() && !state.is_found() {
            self.publish(snapshot, |oracle, scene| {
                oracle.removing(scene, removal, RemovalCause::Reaping);
            });
            let evidence = &mut self.evidence;
            evidence.repeats.remembered.forget(key);
            evidence
                .reaped_tombstones
                .on_reaped(snapshot, key, state, snapshot.fence(node));
            evidence.losses.on_copy_dropped(snapshot.at_ns, node, key);
        } else {
            let receivers = &receivers.unwrap_or_else(|| snapshot.homes_by_ring(key));
            self.publish(snapshot, |oracle, scene| {
                oracle.removing(scene, removal, RemovalCause::Handoff { receivers });
            });
            self.evidence.blame_faults(removal, receivers);
            self.on_handed_over(snapshot, node, key);
        }
    }

    fn on_handed_over(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeId, key: &Key) {
        self.evidence.losses.on_copy_dropped(snapshot.at_ns, node, key);
        self.publish(snapshot, |oracle, scene| oracle.handed_over(scene, node, key));
    }

    fn on_ledger_update(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeId, applied: &Applied<'_>) {
        let Applied {
            key,
            update,
            before,
            change,
        } = *applied;
        if let Some((write, dot)) = update.write().zip(change.dot)
            && before.counter(dot.actor) < dot.counter
            && let Some(version) = version_with(&change.siblings, dot)
        {
            self.publish(snapshot, |oracle, scene| {
                oracle.version_created(scene, key, write, before, version);
            });
        }

        let receivers = match update {
            Update::DeleteHint { home, .. } => vec![vec![*home]],
            Update::Drop { .. } if before.is_found() => snapshot.homes_by_ring(key),
            _ => return,
        };
        if snapshot.disk(node).read(key).is_empty() {
            let removal = self.evidence.removal(snapshot, node, key, before);
            self.evidence.blame_faults(removal, &receivers);
        }
    }
}

impl Evidence {
    pub(super) fn removal<'a>(
        &self,
        snapshot: &ClusterSnapshot<'_>,
        node: NodeId,
        key: &'a Key,
        state: &'a Siblings,
    ) -> Removal<'a> {
        let requested_ns = self
            .excuses
            .stall_began_ns(snapshot.at_ns, NodeIndex::from_id(node));
        Removal {
            node,
            key,
            state,
            requested_ns,
        }
    }

    /// Counts the removed record as lost to faults, if they have hit the `receivers` that had acknowledged it.
    fn blame_faults(&mut self, removal: Removal<'_>, receivers: &[Vec<NodeId>]) {
        if self.have_lost_record(removal, receivers) {
            self.destroyed.on_copy_lost(removal.key);
        }
    }
}

/// Returns the time at which the coordinator applied a data type update. If nodes do not compare clocks, the
/// update has no such time, and the result precedes every expiry.
pub(super) fn coordinator_time(write: &Write) -> WallTime {
    write.expiry_cutoff.unwrap_or(WallTime(1))
}
