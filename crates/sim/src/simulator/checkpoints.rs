//! Lets a long run judge its old writes early and forget them, so that its memory does not grow with its duration.
//!
//! A checkpoint notes for each key the oldest write that any disk, journal or backup holds. Older ones can then only be in messages,
//! or in requests that nodes still work on. Once all of those are over, and none has reached a disk, their fate is decided. The
//! judges rule on the history with and without them, and take the versions on the disks for the final reads. The difference between
//! the two rulings belongs to the old writes, and is added to the final one.
//!
//! A forgotten write that turns up on a disk breaks `NoResurrect`. Checkpoints draw no random numbers and schedule no events.

use std::collections::{BTreeMap, BTreeSet};

use cartwheel_check::{Copies, Copy, Judgement, Outcome, Ruling, WriteId, judge_guarantees};
use cartwheel_core::Key;
use cartwheel_core::id::RequestId;
use cartwheel_core::version::{Policy, Siblings};

use super::workload::{Obsolete, Truth};
use super::{Event, Simulator};
use crate::scenario::{Counter, Promise};
use crate::views::report::Violations;
use crate::views::words::seconds;

/// Nodes finish what a late message has caused within this time.
const MARGIN_NS: u64 = 3_000_000_000;

#[derive(Debug, Default)]
pub(super) struct Checkpoints {
    open: Option<Checkpoint>,
    /// The longest time that a node may work on a request whose client has given up.
    pub abandoned_ns_max: u64,
    /// The rulings on the forgotten writes.
    pub judgement: Judgement,
    pub acked_writes: u64,
    pub lost: Violations,
    pub deletes: u64,
}

#[derive(Debug)]
struct Checkpoint {
    at_ns: u64,
    /// All messages and pauses of that time have ended by this time.
    quiet_ns: u64,
    requests_begun: Vec<u64>,
    /// For each key, the place of the oldest write whose fate is open.
    floors: BTreeMap<usize, usize>,
    /// The changes of data types that all copies contained.
    settled_changes: BTreeSet<RequestId>,
}

impl Checkpoint {
    fn keep(&mut self, truth: &Truth, write: WriteId) {
        if let Some((key, place)) = truth.key_of(write).zip(truth.place(write)) {
            self.keep_from(key, place);
        }
    }

    fn keep_from(&mut self, key: usize, place: usize) {
        self.floors.entry(key).and_modify(|floor| *floor = place.min(*floor));
    }
}

impl Simulator<'_> {
    /// Listed visits take memory in any case, so such a run forgets nothing.
    pub(super) fn forget_old_writes(&mut self) {
        let every_ns = self.scenario.judge_every.ns();
        if every_ns == 0 || !self.scenario.visit.is_empty() || !self.is_fault_phase() {
            return;
        }
        let timeout_ns = self.checkpoints.abandoned_ns_max.max(self.scenario.cluster.request_timeout.ns());
        let is_due = |open: &mut Checkpoint| {
            self.now >= (open.at_ns + every_ns).max(open.quiet_ns.saturating_add(timeout_ns + MARGIN_NS))
                && !self.clients.waits_for_any(&open.requests_begun)
        };
        if let Some(checkpoint) = self.checkpoints.open.take_if(is_due) {
            self.judge_and_forget(checkpoint);
        }
        let has_use = self.now >= every_ns && self.now + every_ns < self.scenario.duration.ns();
        if self.checkpoints.open.is_none() && has_use && self.copy_processes.is_empty() {
            self.checkpoints.open = Some(self.checkpoint());
        }
    }

    /// The disk of `node` holds `state` after an update.
    pub(super) fn note_stored_state(&mut self, node: u32, key: &Key, state: &Siblings) {
        let truth = self.clients.truth();
        if self.checkpoints.open.is_none() && self.checkpoints.judgement.guarantees.is_empty() {
            return;
        }
        for write in truth.of_siblings(state) {
            self.checkpoints.open.iter_mut().for_each(|open| open.keep(truth, write));
            if truth.is_forgotten(write) {
                self.oracle.findings.add(Promise::NoResurrect, || {
                    let (node, at) = (node + 1, seconds(self.now));
                    format!("{write} of {key} came to n{node} at {at}, long after it had left all disks")
                });
            }
        }
    }

    fn checkpoint(&self) -> Checkpoint {
        let truth = self.clients.truth();
        let is_under_way = |event: &Event| {
            matches!(event, Event::Deliver { .. } | Event::Request { .. } | Event::Storage { .. })
        };
        let arrivals = self.queue.iter().filter(|(_, event)| is_under_way(event)).map(|(due_ns, _)| due_ns);
        let waits =
            self.processes.iter().map(|it| it.paused_until_ns.max(it.disk_errors.stalled_until(None)));
        let mut states: BTreeMap<&Key, Vec<&Siblings>> = BTreeMap::new();
        for (key, state) in self.processes.iter().flat_map(|it| it.disks()).flat_map(|disk| disk.states()) {
            states.entry(key).or_default().push(state);
        }
        let mut checkpoint = Checkpoint {
            at_ns: self.now,
            quiet_ns: arrivals.chain(waits).fold(self.now, u64::max),
            requests_begun: self.clients.requests_begun(),
            floors: truth.last_places().collect(),
            settled_changes: BTreeSet::new(),
        };
        self.clients.pending_writes().for_each(|write| checkpoint.keep(truth, write.id));
        for (key, states) in &states {
            let held: BTreeSet<WriteId> = states.iter().flat_map(|state| truth.of_siblings(state)).collect();
            // An unacknowledged version may be all that carries an acknowledged one.
            let carried = held.iter().filter_map(|write| truth.latest_acknowledged_in(*write));
            held.iter().copied().chain(carried).for_each(|write| checkpoint.keep(truth, write));
            // If one version wins, the writes that only its rivals have seen are lost.
            if self.oracle.findings.one_value.period(key).is_some() {
                truth.first_disputed(&held).into_iter().for_each(|write| checkpoint.keep(truth, write));
            }
        }
        for (key, state) in self.clients.earlier_reads().filter(|(_, state)| !state.is_empty()) {
            states.entry(&self.clients.keys()[key]).or_default().push(state);
        }
        checkpoint.settled_changes = self.oracle.data_types.settled(truth, &states);
        checkpoint
    }

    fn judge_and_forget(&mut self, checkpoint: Checkpoint) {
        let Checkpoint { at_ns, requests_begun, mut floors, settled_changes, .. } = checkpoint;
        let undone = self.clients.undo(&self.undone_periods());
        let truth = self.clients.truth();
        floors.retain(|key, floor| *floor > truth.first_place(*key));
        let obsolete = Obsolete { floors, ..self.oracle.data_types.obsolete(truth, &settled_changes) };
        let changed = truth.changes().iter().filter(|(change, _)| obsolete.changes.contains(&change.request));
        let keys = obsolete.floors.keys().copied().chain(changed.map(|(change, _)| change.key));
        let states: BTreeMap<usize, Siblings> = keys.map(|key| (key, Siblings::default())).collect();
        let states = states.into_keys().map(|key| (key, self.state_on_disks(key))).collect();

        self.check_obsolete_writes(&obsolete, &states, &undone);
        let with_old_writes = self.judge_keys(&states);
        let is_old =
            |RequestId(id)| requests_begun.get((id >> 64) as usize).is_some_and(|begun| id as u64 <= *begun);
        self.clients.forget(&obsolete, is_old);
        let without_them = self.judge_keys(&states);
        self.checkpoints.judgement.add(&difference(&with_old_writes, &without_them));

        self.oracle.forget(self.clients.truth(), self.clients.keys(), &obsolete, is_old);
        let delays = self.delays();
        let oldest_ns = self.clients.log.first_failure_ns().map_or(at_ns, |ns| ns.min(at_ns));
        let needed_ns = oldest_ns.saturating_sub(delays.detection_ns + delays.recovery_ns);
        self.network.outages.forget_before(needed_ns);
        self.oracle.node_outages.forget_before(needed_ns);
        self.count(Counter::Checkpoints);
    }

    /// Returns all versions of a key that disks hold, except those that an old copy has kept beyond the reaping of their delete.
    fn state_on_disks(&self, key: usize) -> Siblings {
        let (key, truth) = (&self.clients.keys()[key], self.clients.truth());
        let states = self.processes.iter().filter(|it| it.exists).map(|it| it.disk.read(key));
        let all = states.fold(Siblings::default(), |all, state| all.merge(state, Policy::KeepSiblings));
        let is_reaped = |write| self.oracle.reaped_tombstones().is_optional(truth, key, write);
        let versions =
            all.versions().iter().filter(|version| !truth.of_version(version).is_some_and(is_reaped));
        Siblings::from_versions(versions.cloned().collect())
    }

    fn check_obsolete_writes(
        &mut self,
        obsolete: &Obsolete,
        states: &BTreeMap<usize, Siblings>,
        undone: &BTreeSet<WriteId>,
    ) {
        let truth = self.clients.truth();
        let mut history = self.oracle.with_known_outcomes(self.clients.history(), undone);
        self.clients.pending_writes().for_each(|write| history.record(write));
        history.retain(|write| truth.key_of(write.id).is_some_and(|key| states.contains_key(&key)));
        let copy =
            |state| vec![Copy { node: "all nodes".into(), versions: truth.of_siblings(state).collect() }];
        let copies: Copies =
            states.iter().map(|(key, state)| (self.clients.keys()[*key].to_string(), copy(state))).collect();
        let mut lost = self.check_history(&history, &copies).lost;
        lost.retain(|lost| truth.is_obsolete(lost.write.id, obsolete));
        history.retain(|write| truth.is_obsolete(write.id, obsolete));
        self.oracle.count_cases(&history);
        let checkpoints = &mut self.checkpoints;
        checkpoints.acked_writes += history.acked().count() as u64;
        checkpoints.deletes +=
            history.writes().filter(|it| it.deletes && it.outcome == Outcome::Acked).count() as u64;
        checkpoints.lost.count += lost.len() as u64;
        checkpoints.lost.examples.extend(lost.into_iter().map(|lost| lost.why));
        checkpoints.lost.examples.truncate(Violations::EXAMPLES_MAX);
    }

    fn judge_keys(&mut self, states: &BTreeMap<usize, Siblings>) -> Judgement {
        let mut observations = self.observations();
        for (key, state) in states {
            let histories =
                self.clients.log.histories_ending_with(self.clients.truth(), *key, self.now, state);
            observations.keys.extend(histories.into_iter().map(|history| self.with_kind(*key, history)));
        }
        judge_guarantees(&observations)
    }
}

/// Returns the cases, violations and exemptions that `whole` has beyond `part`.
fn difference(whole: &Judgement, part: &Judgement) -> Judgement {
    let mut rest = Judgement::default();
    for ((guarantee, whole), part) in whole.guarantees.iter().zip(part.guarantees.values()) {
        let examples = whole.examples().iter().filter(|it| !part.examples().contains(it)).cloned().collect();
        let violations = Violations { count: whole.violations().saturating_sub(part.violations()), examples };
        let ruling: Ruling = violations.ruling(whole.cases().saturating_sub(part.cases()), "");
        rest.guarantees.insert(*guarantee, ruling);
    }
    for (exemption, uses) in &whole.exemptions {
        rest.exempt(*exemption, uses.saturating_sub(part.exemptions.get(exemption).copied().unwrap_or(0)));
    }
    rest
}
