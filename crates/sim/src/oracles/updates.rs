//! Dispatches disk updates to the oracles.

mod coordinated;
mod removals;

use cartwheel_check::{ViolationKind, WriteId};
use cartwheel_core::replica::Write;
use cartwheel_core::time::WallTime;
use cartwheel_core::version::{Siblings, Version};
use cartwheel_core::{Change, Key, Update};

use super::Oracle;
use super::codecs::Origin;
use super::evidence::facts::KeyFact;
use super::findings::found;
use super::repair::handoff::Removal;
use super::versions::siblings::{has_stray_copy, pruned_dots};
use super::versions::version_with;
use crate::oracles::versions::reaped_tombstones::Merge;
use crate::scenario::invariant::Invariant;
use crate::util::index::NodeIndex;
use crate::util::words::seconds;
use crate::workload::Truth;
use crate::world::cluster_snapshot::ClusterSnapshot;

impl Oracle {
    /// Called after a disk has applied an update.
    pub fn on_update(
        &mut self,
        snapshot: &ClusterSnapshot<'_>,
        node: NodeIndex,
        key: &Key,
        update: &Update,
        before: &Siblings,
        change: &Change,
    ) {
        let ClusterSnapshot { at_ns, truth, .. } = *snapshot;
        if update.write().is_some() {
            self.once_per_request.on_put_applied(node.id());
        }
        let origin = Origin {
            node: node.id(),
            at_ns,
        };
        let record = || snapshot.disk(node.id()).record(key);
        self.codecs.on_record(origin, record, &mut self.findings);
        self.growth
            .on_update((at_ns, node), key, update, (before, change), &mut self.findings);

        // The remaining oracles need the workload's ground truth, which does not cover all keys.
        if self.ledger.owns(key) {
            self.on_ledger_update(snapshot, node, key, update, before, change);
        }
        if !self.is_of_workload(key) {
            self.listing
                .on_key_changed(key, || snapshot.disk(node.id()).read(key));
            return;
        }

        let after = &change.siblings;
        for state in [before, after] {
            self.quorums.on_held(node.id(), key, state);
        }
        match update {
            Update::Stamp { .. } => {
                self.contexts.on_stamped(truth, key, before);
                return;
            }
            Update::Coordinate { write, .. } => {
                self.on_coordinated(snapshot, node, key, write, before, change);
            }
            Update::Merge { siblings, .. } | Update::Rebuild { siblings, .. } => {
                self.version_drops
                    .record(truth, at_ns, node, before, siblings.versions(), after);
                self.check_for_reaped(snapshot, node, key, siblings, after);
                if matches!(update, Update::Rebuild { .. }) {
                    self.check_rebuilt_record(snapshot, node.id(), key, after);
                }
            }
            Update::DeleteHint {
                home,
                delivered,
                settled,
            } => {
                let removal = self.removal(snapshot, node, key, before);
                self.on_hint_delivered(snapshot, removal, *home, *delivered, *settled);
            }
            Update::Drop { .. } => self.on_drop(snapshot, self.removal(snapshot, node, key, before)),
            Update::AddHint { .. } | Update::Redirect { .. } | Update::Confirm | Update::CheckAge(_) => {}
            Update::Expire { .. } => self.version_drops.record(truth, at_ns, node, before, &[], after),
        }

        self.check_stored(snapshot, node, key, update, before, change);
    }

    /// Runs the checks that apply to every new state of a record, whatever changed it.
    fn check_stored(
        &mut self,
        snapshot: &ClusterSnapshot<'_>,
        node: NodeIndex,
        key: &Key,
        update: &Update,
        before: &Siblings,
        change: &Change,
    ) {
        let truth = snapshot.truth;
        let after = &change.siblings;
        self.note_stored(snapshot.at_ns, node, key, before, change);
        self.hints_suffice.on_stored(snapshot, node.id(), key);
        self.follow_hints(snapshot, node, key, update, after);

        if self.findings.one_value.contains(key) {
            let writes = incoming_writes(truth, update)
                .into_iter()
                .chain(truth.of_siblings(before));
            let is_applied_twice = |version: &Version| {
                let request = truth.own_request(version.request, &version.value);
                self.once_per_request.is_applied_twice(request)
            };
            self.undo.on_update(
                snapshot,
                (node, key),
                writes,
                after,
                is_applied_twice,
                &mut self.findings,
            );
        }
        self.check_attempts(snapshot, node, key, after);
        self.listing
            .on_key_changed(key, || snapshot.disk(node.id()).read(key));
        self.expiry
            .on_update(snapshot, node.id(), key, before, after, &mut self.findings);

        let is_applied_twice = |version: &Version| {
            let request = truth.own_request(version.request, &version.value);
            self.once_per_request.is_excused(request)
        };
        self.siblings.on_update(
            snapshot,
            node,
            key,
            (before, after),
            is_applied_twice,
            &mut self.findings,
        );
    }

    /// Checks that a merge brings back no deleted version. Stale disks hold and share such versions until
    /// their nodes find out, but those must not spread any further.
    fn check_for_reaped(
        &mut self,
        snapshot: &ClusterSnapshot<'_>,
        node: NodeIndex,
        key: &Key,
        incoming: &Siblings,
        after: &Siblings,
    ) {
        let node = node.id();
        let may_return = self.applied.may_return(&self.once_per_request, &self.siblings);
        let is_excused = |write| may_return(write) || self.stale_disks.may_share(node, write);

        let merge = Merge {
            incoming,
            after,
            stale_fence: self.stale_disks.fence_of(snapshot, node),
        };
        let reaped = &mut self.known.reaped_tombstones;
        reaped.on_merge(snapshot, node, key, &merge, is_excused, &mut self.findings);
    }

    fn check_attempts(
        &mut self,
        snapshot: &ClusterSnapshot<'_>,
        node: NodeIndex,
        key: &Key,
        state: &Siblings,
    ) {
        if let Some((earlier, later)) =
            self.once_per_request
                .find_earlier_attempt(key, state, &mut self.findings)
        {
            let facts = found(ViolationKind::Other, node.id(), snapshot.at_ns).key(key);
            self.findings.add(Invariant::OncePerRequest, facts, || {
                let at = seconds(snapshot.at_ns);
                format!("{node} holds {earlier} of {key} at {at}, although it has seen its retry {later}")
            });
        }
    }

    fn note_stored(&mut self, at_ns: u64, node: NodeIndex, key: &Key, before: &Siblings, change: &Change) {
        if before.is_empty() {
            self.facts.note(at_ns, key, KeyFact::NewCopy(node));
        }
        if let Some(log) = self.change_logs.get_mut(key) {
            log.note_expired(&change.siblings);
        }
        self.retention.on_stored(at_ns, key, &change.siblings);
    }

    fn on_ledger_update(
        &mut self,
        snapshot: &ClusterSnapshot<'_>,
        node: NodeIndex,
        key: &Key,
        update: &Update,
        before: &Siblings,
        change: &Change,
    ) {
        if let Some(write) = update.write() {
            let mut pruned = pruned_dots(snapshot, node, key, &write.context.0, before, change);
            pruned.retain(|dot| has_stray_copy(snapshot, node, key, dot.actor));
            self.ledger.on_pruned(key, &pruned);
        }

        if let Some((write, dot)) = update.write().zip(change.dot)
            && before.counter(dot.actor) < dot.counter
            && let Some(version) = version_with(&change.siblings, dot)
        {
            self.log_version(snapshot.at_ns, key, write, before, version);
        }

        // If the update removed a record that its receivers have since lost, a fault is to blame for that.
        let receivers = match update {
            Update::DeleteHint { home, .. } => vec![vec![*home]],
            Update::Drop { .. } if before.is_found() => snapshot.homes_by_ring(key),
            _ => Vec::new(),
        };
        let removal = Removal {
            node: node.id(),
            key,
            state: before,
            requested_ns: snapshot.at_ns,
        };
        if self.have_lost_record(removal, &receivers) && snapshot.disk(node.id()).read(key).is_empty() {
            self.destroyed.on_copy_lost(key);
        }

        self.ledger.on_update(
            snapshot,
            key,
            update,
            (before, &change.siblings),
            &mut self.findings,
        );
    }
}

fn incoming_writes(truth: &Truth, update: &Update) -> Vec<WriteId> {
    match update {
        Update::Coordinate { write, .. } => truth
            .of_request(truth.own_request_of(write.request, &write.value))
            .into_iter()
            .collect(),
        Update::Merge { siblings, .. } | Update::Rebuild { siblings, .. } => {
            truth.of_siblings(siblings).collect()
        }
        _ => Vec::new(),
    }
}

/// Returns the time at which the coordinator applied a data type update. If nodes do not compare clocks, the
/// update has no such time, and the result precedes every expiry.
pub(super) fn coordinator_time(write: &Write) -> WallTime {
    write.expiry_cutoff.unwrap_or(WallTime(1))
}
