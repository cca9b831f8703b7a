//! Dispatches disk updates to the oracles.

use cartwheel_check::{Skip, ViolationKind, WriteId};
use cartwheel_core::Key;
use cartwheel_core::id::NodeId;
use cartwheel_core::internal::context_time;
use cartwheel_core::internal::{Change, Update};
use cartwheel_core::replica::{LastHintAction, Write, WriteContent};
use cartwheel_core::time::WallTime;
use cartwheel_core::version::{Siblings, Version};

use super::codecs::Origin;
use super::findings::found;
use super::repair::handoff::{HandoffOracle, Removal};
use super::versions::dots::IssuedDot;
use super::versions::once_per_request::is_renewal;
use super::{Oracle, may_return};
use crate::oracles::evidence::facts::KeyFact;
use crate::scenario::promise::Promise;
use crate::util::node_index::NodeIndex;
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
        if let Update::CoordinateWithin { coordinate, .. } | Update::KeepingNames(coordinate, _) = update {
            return self.on_update(snapshot, node, key, coordinate, before, change);
        }
        if update.write().is_some() {
            self.once_per_request.on_put_applied(node.id());
        }
        let origin = Origin {
            node: node.id(),
            at_ns: snapshot.at_ns,
        };
        self.codecs.on_record(
            origin,
            || snapshot.disk(node.id()).record(key),
            &mut self.findings,
        );
        self.growth.on_update(
            (snapshot.at_ns, node),
            key,
            update,
            (before, change),
            &mut self.findings,
        );
        let entries_max = snapshot.processes[node.position()].config.past_entries_max as usize;
        match update {
            _ if self.ledger.owns(key) => {
                return self.on_ledger_update(snapshot, node, key, update, before, change);
            }
            Update::Stamp { .. } => return self.contexts.on_stamped(snapshot.truth, key, before),
            Update::Coordinate { write, .. } => {
                self.on_coordinated(snapshot, node, key, write, before, change);
                self.note_spent_tombstones(snapshot.truth, key, before, &change.siblings);
                self.siblings.on_coordinated(
                    &self.contexts,
                    key,
                    &write.context.0,
                    entries_max,
                    before,
                    change,
                );
            }
            Update::CoordinateWithin { .. } | Update::KeepingNames(..) => {
                unreachable!("the update is unwrapped")
            }
            Update::Merge { siblings, .. } | Update::Salvage { siblings, .. } => {
                let truth = snapshot.truth;
                let at = (snapshot.at_ns, node);
                self.version_drops
                    .record(truth, at, before, siblings.versions(), &change.siblings);
                self.check_for_reaped(snapshot, node, key, siblings, &change.siblings);
                if matches!(update, Update::Salvage { .. }) {
                    self.check_rebuilt_record(snapshot, node.id(), key, &change.siblings);
                }
            }
            Update::Settle {
                home,
                delivered,
                settled,
            } => {
                let is_gone =
                    *settled == LastHintAction::DropRecord && snapshot.disk(node.id()).read(key).is_empty();
                if before.digest() == *delivered {
                    let removal = self.removal(snapshot, node, key, before);
                    let losses = &self.known.losses;
                    HandoffOracle::on_hint_deleted(snapshot, losses, removal, *home, &mut self.findings);
                    if is_gone {
                        self.check_last_copy(snapshot, removal, &[vec![*home]]);
                    }
                }
                if is_gone {
                    self.known.losses.on_copy_dropped(snapshot.at_ns, node.id(), key);
                    self.regular_reads.on_copy_lost(node.id(), Some(key));
                }
            }
            Update::Drop { .. } => self.on_drop(snapshot, self.removal(snapshot, node, key, before)),
            Update::Owe { .. } | Update::Redirect { .. } | Update::Confirm => {}
            Update::Expire { .. } => self.version_drops.record(
                snapshot.truth,
                (snapshot.at_ns, node),
                before,
                &[],
                &change.siblings,
            ),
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
        self.note_stored(snapshot.at_ns, node, key, before, change);
        self.follow_hints(snapshot, node, key, update, &change.siblings);
        if self.findings.one_value.contains(key) {
            let incoming_writes = incoming_writes(snapshot.truth, update)
                .into_iter()
                .chain(snapshot.truth.of_siblings(before));
            self.undo.on_update(
                (snapshot, node),
                key,
                incoming_writes,
                &change.siblings,
                &mut self.findings,
            );
        }
        self.check_attempts(snapshot, node, key, &change.siblings);
        self.listing
            .on_key_changed(key, || snapshot.disk(node.id()).read(key));
        let is_applied_twice = |version: &Version| {
            self.once_per_request
                .is_excused(snapshot.truth.own_request(version.request, &version.value))
        };
        let states = (before, &change.siblings);
        self.expiry
            .on_update(snapshot, node.id(), key, states, &mut self.findings);
        self.siblings.on_update(
            (snapshot, node),
            key,
            states,
            is_applied_twice,
            &mut self.findings,
        );
    }

    /// Stale disks hold and share deleted versions until their nodes find out. Those versions must not spread
    /// any further.
    fn check_for_reaped(
        &mut self,
        snapshot: &ClusterSnapshot<'_>,
        node: NodeIndex,
        key: &Key,
        incoming: &Siblings,
        after: &Siblings,
    ) {
        let is_old = self.outdated_disks.contains(&node.id());
        // Another stale disk may also send back what it received from this one.
        let has_other_copy = is_old && self.restored_writes.keys().any(|other| *other != node);
        let is_shared =
            |write| has_other_copy && self.restored_writes.values().any(|held| held.contains(&write));
        let may_return = may_return(&self.requests, &self.once_per_request, &self.siblings);
        let is_excused = |write| may_return(write) || is_shared(write);
        let states = (incoming, if is_old { incoming } else { after });
        self.known.reaped_tombstones.on_merge(
            snapshot,
            node.id(),
            key,
            states,
            is_excused,
            &mut self.findings,
        );
    }

    /// Checks that a node releases the hint of a changed record only if the home has what the hint stood for.
    fn follow_hints(
        &mut self,
        snapshot: &ClusterSnapshot<'_>,
        node: NodeIndex,
        key: &Key,
        update: &Update,
        state: &Siblings,
    ) {
        match update {
            Update::Coordinate { owed: Some(home), .. }
            | Update::Merge { owed: Some(home), .. }
            | Update::Owe { home } => {
                self.handoff
                    .hinted
                    .insert((node.id(), *home, key.clone()), state.clone());
            }
            Update::Redirect { home, to } => {
                if let Some(hinted) = self.handoff.hinted.remove(&(node.id(), *home, key.clone()))
                    && to.is_empty()
                    && snapshot
                        .homes_by_ring(key)
                        .iter()
                        .all(|homes| homes.contains(home))
                {
                    let removal = self.removal(snapshot, node, key, &hinted);
                    HandoffOracle::on_hint_deleted(
                        snapshot,
                        &self.known.losses,
                        removal,
                        *home,
                        &mut self.findings,
                    );
                }
            }
            Update::Settle { home, delivered, .. } if state.digest() == *delivered => {
                self.handoff.hinted.remove(&(node.id(), *home, key.clone()));
            }
            _ => {}
        }
    }

    /// Checks the records that `node` takes along when it leaves, as if it had dropped them.
    pub(super) fn on_left(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeId) {
        let disk = snapshot.disk(node);
        for key in disk.keys().filter(|key| !self.ledger.owns(key)) {
            if !self.findings.skip_if(self.may_lack_data(node), Skip::DataLost) {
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
    }

    fn note_spent_tombstones(&mut self, truth: &Truth, key: &Key, before: &Siblings, after: &Siblings) {
        if let Some(spent) = self.contexts.on_replaced(truth, key, before, after) {
            self.known.reaped_tombstones.on_replaced_unread(key, &spent);
            self.known.losses.spent.get_or_default(key.clone()).join(&spent);
        }
    }

    fn check_attempts(
        &mut self,
        snapshot: &ClusterSnapshot<'_>,
        node: NodeIndex,
        key: &Key,
        state: &Siblings,
    ) {
        if let Some((earlier, later)) = self.once_per_request.find_earlier_attempt(state) {
            let facts = found(ViolationKind::Other, node.id(), snapshot.at_ns).key(key);
            self.findings.add(Promise::OncePerRequest, facts, || {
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
        self.facts.hint_room.on_update(node, change);
        self.hints_suffice.on_stored(at_ns, node.id(), key);
        self.retention.on_stored(at_ns, key, &change.siblings);
    }

    fn removal<'a>(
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

    fn on_drop(&mut self, snapshot: &ClusterSnapshot<'_>, removal: Removal<'_>) {
        let Removal { node, key, state, .. } = removal;
        let receivers = self.handoff.receivers(node, key);
        if receivers.is_none() && !state.is_found() {
            let may_return = may_return(&self.requests, &self.once_per_request, &self.siblings);
            HandoffOracle::on_reaped(
                snapshot,
                removal,
                may_return,
                &self.outdated_disks,
                &mut self.findings,
            );
            self.retention.on_reaped(snapshot, removal, &mut self.findings);
            self.known.reaped_tombstones.on_reaped(snapshot, key, state);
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
    pub(super) fn check_last_copy(
        &mut self,
        snapshot: &ClusterSnapshot<'_>,
        removal: Removal<'_>,
        receivers: &[Vec<NodeId>],
    ) {
        if self.have_lost_record(removal, receivers) {
            self.new_losses.push(Some(removal.key.clone()));
        } else {
            self.handoff
                .check_last_copy(snapshot, &self.known.losses, removal, &mut self.findings);
        }
    }

    fn have_lost_record(&self, removal: Removal<'_>, receivers: &[Vec<NodeId>]) -> bool {
        let Removal { node, key, state, .. } = removal;
        let losses = &self.known.losses;
        let has_lost_it = |home: &NodeId| {
            let sent_ns = || {
                self.known
                    .replica_requests
                    .last_acknowledged_ns(node, *home, key, state)
            };
            losses.is_hit_since(0, *home, key)
                && sent_ns().is_some_and(|ns| losses.is_hit_since(ns, *home, key))
        };
        receivers.iter().any(|homes| homes.iter().all(has_lost_it))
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
        let entries_max = snapshot.processes[node.position()].config.past_entries_max as usize;
        if let Some(write) = update.write()
            && !super::versions::siblings::pruned_dots(&write.context.0, entries_max, before, change)
                .is_empty()
        {
            self.ledger.on_pruned(key);
        }
        if let Some((write, dot)) = update.write().zip(change.dot)
            && before.counter(dot.actor) < dot.counter
            && let Some(version) = change
                .siblings
                .versions()
                .iter()
                .find(|version| version.dot == dot)
        {
            self.log_version(snapshot.at_ns, key, write, before, version);
        }
        let receivers = match update {
            Update::Settle { home, .. } => vec![vec![*home]],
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
            self.new_losses.push(Some(key.clone()));
        }
        self.ledger.on_update(
            (snapshot, node.id()),
            key,
            update,
            (before, &change.siblings),
            &mut self.findings,
        );
        self.facts.hint_room.on_update(node, change);
        self.listing
            .on_key_changed(key, || snapshot.disk(node.id()).read(key));
    }

    fn on_coordinated(
        &mut self,
        snapshot: &ClusterSnapshot<'_>,
        node: NodeIndex,
        key: &Key,
        write: &Write,
        before: &Siblings,
        change: &Change,
    ) {
        let Some(dot) = change.dot else { return };
        let has_version = |state: &Siblings| state.versions().iter().any(|version| version.dot == dot);
        // A state has the complete history of each actor: if it has seen a dot, it has seen all the actor's
        // earlier dots.
        let was_known = before.counter(dot.actor) >= dot.counter;
        let is_new = !was_known || (has_version(&change.siblings) && !has_version(before));
        if !is_new {
            return;
        }
        let request = snapshot.truth.own_request_of(write.request, &write.value);
        let is_own = |held: &&Version| snapshot.truth.own_request(held.request, &held.value) == request;
        // An expired version no longer reveals whether a request with the same ID has the same value.
        let held = before
            .versions()
            .iter()
            .filter(|held| !held.has_expired())
            .filter(is_own)
            .max_by_key(|held| held.past.attempt_of(write.request));
        let attempt = write.context.0.attempt_of(write.request);
        let is_renewal = held.is_some_and(|held| is_renewal(held.past.attempt_of(write.request), attempt));
        let held = held.filter(|_| !is_renewal).map(|version| version.dot);
        let issued = IssuedDot {
            at_ns: snapshot.at_ns,
            node,
            key,
            dot,
            request,
        };
        let may_skip = matches!(write.value, WriteContent::Changed(_)) && dot.counter == write.written_at.0;
        self.dots.on_dot_issued(issued, may_skip, &mut self.findings);
        if attempt > 0 && matches!(write.value, WriteContent::Value(_)) {
            self.once_per_request.on_numbered_attempt(request, dot, attempt);
        }
        let id = snapshot.truth.of_request(request);
        if let Some(id) = id {
            self.contexts.on_dot_issued(snapshot.truth, key, dot, id);
        }
        self.expiry
            .on_dot_issued((snapshot.at_ns, key), id, write, &mut self.findings);
        let has_skipped = self
            .once_per_request
            .skips_an_attempt(node.id(), request, attempt);
        let keeps_one_value = self.findings.one_value.contains(key);
        let is_forgotten = |since_ns| {
            self.known.losses.is_lost_since(since_ns, node.id(), key)
                || self.known.losses.is_dropped_since(since_ns, node.id(), key)
                || id.is_some_and(|id| self.siblings.may_return(id))
                || keeps_one_value
                || is_renewal
                || has_skipped
        };
        let is_repeated = snapshot.truth.is_repeated(request);
        self.once_per_request
            .on_dot_issued(issued, (held, is_repeated), is_forgotten, &mut self.findings);
        let version = change
            .siblings
            .versions()
            .iter()
            .find(|version| version.dot == dot);
        let past = write.context.0.clone();
        let raw = match (&write.value, version) {
            (WriteContent::Value(value), _) => Version {
                dot,
                past,
                request,
                written_at: write.written_at,
                value: value.clone(),
                expiry: write.expiry,
            },
            // A data type update replaces the value that the coordinator holds, even if the client had not
            // seen it.
            (WriteContent::Changed(_), Some(version)) => {
                self.data_types.on_dot_issued(request, write, before, version);
                self.expiry
                    .on_changed(snapshot, node.id(), key, before, version, &mut self.findings);
                if let Some(lineage) = &mut self.data_types.lineage {
                    lineage.on_version(before, version, coordinator_time(write));
                }
                version.clone()
            }
            (WriteContent::Changed(_), None) => return,
        };
        self.log_version(snapshot.at_ns, key, write, before, &raw);
        self.findings.one_value.on_version(
            key,
            (id, dot),
            version.map_or(raw.written_at, |version| version.written_at),
        );
        if let Some(id) = id {
            self.requests.insert(id, request);
        }
        self.version_drops.record(
            snapshot.truth,
            (snapshot.at_ns, node),
            before,
            &[raw],
            &change.siblings,
        );
    }
}

fn incoming_writes(truth: &Truth, update: &Update) -> Vec<WriteId> {
    match update {
        Update::Coordinate { write, .. } => truth
            .of_request(truth.own_request_of(write.request, &write.value))
            .into_iter()
            .collect(),
        Update::Merge { siblings, .. } | Update::Salvage { siblings, .. } => {
            truth.of_siblings(siblings).collect()
        }
        _ => Vec::new(),
    }
}

/// Returns the time at which the coordinator applied a data type update. If nodes do not compare clocks, the
/// update has no such time, and the result precedes every expiry.
pub(super) fn coordinator_time(write: &Write) -> WallTime {
    context_time(&write.context).unwrap_or(WallTime(1))
}
