//! Checkpoints let a long run check old writes early and forget them, so that its memory use stays bounded.
//!
//! A checkpoint records, for each key, the oldest write held by any disk, journal or backup. Older writes can
//! then exist only in messages or in requests that nodes are still processing. Once all of those have
//! finished without reaching a disk, the fate of those writes is decided. The checkers run on the history
//! with and without them, using the versions on disk as the final reads. The difference between the two
//! verdicts belongs to the old writes, and is added to the final verdict.
//!
//! For example, a cart has had the writes w1 to w9, and the oldest one on any disk is w7. The checkpoint can
//! forget w1 to w6. If a late message brings w5 to a disk before it closes, it forgets only w1 to w4.
//!
//! A forgotten write that turns up on a disk violates `NoResurrect`. Checkpoints use no random numbers and
//! schedule no events.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;

use cartwheel_check::{CheckResult, Judgement, Violation, ViolationKind, WriteId};
use cartwheel_core::Key;
use cartwheel_core::id::RequestId;
use cartwheel_core::version::Siblings;

use super::verdict::Records;
use crate::oracles::Oracle;
use crate::report::Violations;
use crate::run::ending::final_reads::FinalReads;
use crate::scenario::counter::Counter;
use crate::scenario::invariant::Invariant;
use crate::util::index::{KeyIndex, NodeIndex};
use crate::util::words::seconds;
use crate::workload::{Clients, Obsolete, Truth};
use crate::world::copies::Payload;
use crate::world::event_queue::Event;

/// How long nodes may take to finish the work that a late message triggers.
const MARGIN_NS: u64 = 3_000_000_000;

/// After this many visits, and at least one per key, a checkpoint does not wait for `judge_every`.
const VISITS_MAX: u64 = 20_000;

#[derive(Debug, Default)]
pub(crate) struct Checkpoints {
    /// The number of visits that had ended when the last checkpoint was opened.
    visits: u64,
    open: Option<Checkpoint>,
    /// The longest a node may keep working on a request that its client has abandoned.
    abandoned_ns_max: u64,
    /// The verdicts for the forgotten writes.
    judgement: Judgement,
}

#[derive(Debug)]
struct Checkpoint {
    at_ns: u64,
    /// When the messages and pauses in progress at `at_ns` will have ended, unless a later fault or a queue
    /// delays them.
    quiet_ns: u64,
    /// The number of requests that each client had started at `at_ns`.
    requests_begun: Vec<u64>,
    /// For each key, the position of the oldest write whose fate is undecided.
    floors: BTreeMap<KeyIndex, usize>,
    /// The data type updates that all copies contained.
    settled_changes: BTreeSet<RequestId>,
}

impl Checkpoint {
    fn new(run: &Records<'_>) -> Self {
        let truth = run.clients.truth();
        let mut states: BTreeMap<&Key, Vec<&Siblings>> = BTreeMap::new();
        for disk in run.nodes.iter().flat_map(|process| process.disks()) {
            for (key, state) in disk.states() {
                states.entry(key).or_default().push(state);
            }
        }

        // Each floor starts at the key's last write, and is lowered for every write that is still needed.
        let mut checkpoint = Self {
            at_ns: run.queue.now(),
            quiet_ns: quiet_time_ns(run),
            requests_begun: run.clients.requests_begun(),
            floors: truth.last_places().collect(),
            settled_changes: BTreeSet::new(),
        };
        for write in run.clients.pending_writes() {
            checkpoint.keep(truth, write);
        }
        for (key, states) in &states {
            checkpoint.keep_stored(run, key, states);
        }

        // The last write to a reaped key may have lost on timestamp to an earlier delete that is no longer on
        // any disk.
        checkpoint.floors.retain(|key, _| {
            let key = run.clients.key(*key);
            states.contains_key(key) || run.oracle.findings.one_value.period(key).is_none()
        });

        for (key, state) in run.clients.earlier_reads().filter(|(_, state)| !state.is_empty()) {
            states.entry(run.clients.key(key)).or_default().push(state);
        }
        checkpoint.settled_changes = run.oracle.checks.data_types.settled(truth, &states);
        checkpoint
    }

    /// Keeps the writes of `key` that its stored `states` hold, or whose fate depends on them.
    fn keep_stored(&mut self, run: &Records<'_>, key: &Key, states: &[&Siblings]) {
        let truth = run.clients.truth();
        let held: BTreeSet<WriteId> = states.iter().flat_map(|state| truth.of_siblings(state)).collect();
        for &write in &held {
            self.keep(truth, write);
            // An unacknowledged version may be the only one that carries an acknowledged write.
            if let Some(carried) = truth.latest_acknowledged_in(write) {
                self.keep(truth, carried);
            }
        }

        // If a single version wins, the writes that only the losers had seen are lost.
        if run.oracle.findings.one_value.contains(key)
            && let Some(write) = truth.first_disputed(&held)
        {
            self.keep(truth, write);
        }
    }

    /// Returns whether the nodes have finished all requests that had started by the checkpoint. A write still
    /// in flight to a disk stays undecided.
    fn try_close(&mut self, run: &Records<'_>, timeout_ns: u64, every_ns: u64) -> bool {
        let now_ns = run.queue.now();
        // A node that is paused before a request times out resumes that request afterwards.
        if now_ns <= self.quiet_ns.saturating_add(timeout_ns) {
            self.quiet_ns = run
                .nodes
                .iter()
                .map(|process| process.downtime.paused_until_ns)
                .fold(self.quiet_ns, u64::max);
        }

        // A node can work on a client's last attempt for a whole timeout after the client has given up.
        if run.clients.waits_for_any(&self.requests_begun) {
            self.quiet_ns = self.quiet_ns.max(now_ns);
            return false;
        }

        let due_ns = self.quiet_ns.saturating_add(timeout_ns + MARGIN_NS);
        if now_ns < due_ns.max(self.at_ns + every_ns) {
            return false;
        }

        let truth = run.clients.truth();
        for payload in run.nodes.snapshot(run.queue, truth, run.network).payloads() {
            match payload {
                Payload::Request(request) if has_begun(&self.requests_begun, request) => {
                    self.quiet_ns = now_ns;
                    return false;
                }
                Payload::Request(_) => {}
                Payload::State(_, state) => {
                    for write in truth.of_siblings(state) {
                        self.keep(truth, write);
                    }
                }
            }
        }

        self.keep_not_yet_overwritten(run);
        true
    }

    /// Keeps the writes of single-value buckets whose fate depends on puts without a read. Any version on a
    /// disk may be the one that survives, so this assumes that the oldest does.
    fn keep_not_yet_overwritten(&mut self, run: &Records<'_>) {
        let one_value = &run.oracle.findings.one_value;
        if one_value.is_empty() {
            return;
        }

        let truth = run.clients.truth();
        let keys = run.clients.keys();
        let until_ns = run.clients.overwritten_until_ns(|key| {
            let disks = run.nodes.iter().flat_map(|process| process.disks());
            let oldest = disks
                .flat_map(|disk| truth.of_siblings(disk.read(&keys[key.position()])))
                .min();
            truth.known_to(oldest.into_iter())
        });

        for write in run.clients.log.writes() {
            if let Some(acked_ns) = write.acked_ns()
                && let Some(key) = truth.key_of(write.id)
                && until_ns.get(&key).is_some_and(|ns| *ns < acked_ns)
                && one_value.contains(&keys[key.position()])
            {
                self.keep(truth, write.id);
            }
        }
    }

    /// Lowers the floor of the write's key, so that neither it nor any later write is forgotten.
    fn keep(&mut self, truth: &Truth, write: WriteId) {
        if let Some(key) = truth.key_of(write)
            && let Some(place) = truth.place(write)
            && let Some(floor) = self.floors.get_mut(&key)
        {
            *floor = place.min(*floor);
        }
    }
}

impl Checkpoints {
    pub fn note_abandoned_attempt(&mut self, timeout_ns: u64) {
        self.abandoned_ns_max = self.abandoned_ns_max.max(timeout_ns);
    }

    /// Records that `node`'s disk holds `state` after an update.
    pub fn note_stored_state(
        &mut self,
        now_ns: u64,
        clients: &Clients,
        oracle: &mut Oracle,
        node: NodeIndex,
        key: &Key,
        state: &Siblings,
    ) {
        let truth = clients.truth();
        // Nothing has been forgotten yet, and no checkpoint needs to know which writes are still in use.
        if self.open.is_none() && self.judgement.guarantees.is_empty() {
            return;
        }

        for write in truth.of_siblings(state) {
            if let Some(open) = &mut self.open {
                open.keep(truth, write);
            }
            if truth.is_forgotten(write) {
                let facts = Violation::of(ViolationKind::Returned)
                    .key(key)
                    .write(write)
                    .node(node.number())
                    .at_ns(now_ns);
                oracle.findings.add(Invariant::NoResurrect, facts, || {
                    let at = seconds(now_ns);
                    format!("{write} of {key} reached {node} at {at}, long after it had left all disks")
                });
            }
        }
    }

    /// Takes the verdicts for forgotten writes. Passing ones are valid only if the writes that superseded
    /// them get a final check.
    pub fn take_judgement(&mut self, reads: &FinalReads) -> Judgement {
        let mut judgement = mem::take(&mut self.judgement);
        let is_read = reads.are_complete();
        judgement
            .guarantees
            .retain(|_, result| result.violations() > 0 || (is_read && result.cases() > 0));
        judgement.service.retain(|_, result| result.cases() > 0);
        judgement
    }

    /// Closes the open checkpoint if it is due, and opens the next one.
    ///
    /// Runs with listed visits have checkpoints too, so that an explicit scenario is checked exactly like the
    /// run it reproduces.
    pub fn forget_old_writes(&mut self, run: &mut Records<'_>) {
        let every_ns = run.scenario.judge_every.ns();
        if every_ns == 0 || !run.queue.is_fault_phase() {
            return;
        }

        let visits = run.clients.statistics.visits_ended();
        let is_crowded = visits - self.visits >= VISITS_MAX.max(run.clients.keys().len() as u64);
        let every_ns = if is_crowded {
            every_ns.min(MARGIN_NS)
        } else {
            every_ns
        };

        let timeout_ns = self
            .abandoned_ns_max
            .max(run.scenario.cluster.request_timeout.ns());
        if let Some(checkpoint) = self
            .open
            .take_if(|open| open.try_close(run, timeout_ns, every_ns))
        {
            self.check_and_forget(run, checkpoint);
        }

        let is_due = is_crowded || run.queue.now() >= every_ns;
        let has_time_to_close = run.queue.now() + every_ns < run.scenario.duration.ns();
        if self.open.is_none() && is_due && has_time_to_close && run.faults.copy_processes.is_empty() {
            self.open = Some(Checkpoint::new(run));
            self.visits = visits;
        }
    }

    fn check_and_forget(&mut self, run: &mut Records<'_>, checkpoint: Checkpoint) {
        let Checkpoint {
            at_ns,
            requests_begun,
            mut floors,
            settled_changes,
            ..
        } = checkpoint;

        let undone = run.clients.undo(&run.faults.undone_periods());
        let truth = run.clients.truth();
        floors.retain(|key, floor| *floor > truth.first_place(*key));
        run.oracle.checks.data_types.note_recounts(truth);
        let obsolete = Obsolete {
            floors,
            ..run.oracle.checks.data_types.obsolete(truth, &settled_changes)
        };

        let states = states_of_affected_keys(run, &obsolete);

        // Later checks will find again what remains, so count only what disappears with the old writes.
        let mut with_old_writes = run.check_keys(&states);
        let truth = run.clients.truth();
        let mut lost = mem::take(&mut with_old_writes.stored.lost);
        lost.retain(|lost| truth.is_obsolete(lost.write, &obsolete));
        let held = states
            .iter()
            .map(|(key, state)| (*key, truth.of_siblings(state).collect()));
        run.count_lost(lost, &held.collect());

        let is_old = |request| has_begun(&requests_begun, request);
        let undone_before = run.clients.log.count_acknowledged(&undone);
        run.clients.forget(&obsolete, is_old);
        run.meter.undone_writes += undone_before - run.clients.log.count_acknowledged(&undone);
        let without_them = run.check_keys(&states);
        self.judgement.add(&difference(&with_old_writes, &without_them));
        run.oracle
            .count_writes(with_old_writes.stored.writes.without(without_them.stored.writes));

        let snapshot = run.nodes.snapshot(run.queue, run.clients.truth(), run.network);
        run.oracle
            .forget(&snapshot, run.clients.keys(), &obsolete, &is_old);
        let old_gets = run.oracle.evidence.excuses.service.take_gets_before(at_ns);
        self.judgement.add(&run.judge_service(&old_gets));
        forget_old_outages(run, at_ns);
        run.meter.count(Counter::Checkpoints);
    }
}

fn states_of_affected_keys(run: &Records<'_>, obsolete: &Obsolete) -> BTreeMap<KeyIndex, Siblings> {
    let changed = run
        .clients
        .truth()
        .changes()
        .iter()
        .filter(|(change, _)| obsolete.changes.contains(&change.request));
    let mut keys: BTreeSet<KeyIndex> = obsolete.floors.keys().copied().collect();
    keys.extend(changed.map(|(change, _)| change.key));
    keys.into_iter()
        .map(|key| (key, run.state_on_disks(key)))
        .collect()
}

/// Returns when the scheduled deliveries and storage requests, and the current pauses and stalls, are over.
fn quiet_time_ns(run: &Records<'_>) -> u64 {
    let mut quiet_ns = run.queue.now();
    for (due_ns, event) in run.queue.iter() {
        if let Event::Deliver { .. } | Event::Request { .. } | Event::Storage { .. } = event {
            quiet_ns = quiet_ns.max(due_ns);
        }
    }
    for process in run.nodes.iter() {
        quiet_ns = quiet_ns
            .max(process.downtime.paused_until_ns)
            .max(process.disk_errors.stalled_until(None));
    }
    quiet_ns
}

/// Forgets the outages and facts that are too old to explain any failure that has yet to be checked.
fn forget_old_outages(run: &mut Records<'_>, checkpoint_ns: u64) {
    let delays = run.delays();
    let failed_gets = &run.oracle.evidence.excuses.service.log.failed_gets;
    let oldest_ns = failed_gets
        .iter()
        .map(|get| get.attempt.began_ns)
        .chain(run.clients.log.first_failure_ns())
        .fold(checkpoint_ns, u64::min);
    let needed_ns = oldest_ns.saturating_sub(delays.detection_ns + delays.recovery_ns);

    run.network.outages.forget_before(needed_ns);
    run.oracle.evidence.node_outages.forget_before(needed_ns);
    run.oracle.evidence.excuses.forget_before(needed_ns);
}

/// Returns whether `request` is one of the first `requests_begun[client]` requests of its client. A request
/// ID has the client in its upper half, and that client's sequence number in the lower.
fn has_begun(requests_begun: &[u64], request: RequestId) -> bool {
    let id = if request.is_anonymous() {
        request.0 ^ RequestId::anonymous(0).0
    } else {
        request.0
    };
    let client = (id >> 64) as usize;
    let sequence = id as u64;
    requests_begun.get(client).is_some_and(|begun| sequence <= *begun)
}

/// Returns the cases, violations and exemptions that are in `whole` but not in `part`.
fn difference(whole: &Judgement, part: &Judgement) -> Judgement {
    let mut rest = Judgement::default();
    for violation in &whole.violations {
        if !part.violations.contains(violation) {
            rest.violations.push(violation.clone());
        }
    }

    for ((guarantee, whole), part) in whole.guarantees.iter().zip(part.guarantees.values()) {
        let examples = whole
            .examples()
            .iter()
            .filter(|example| !part.examples().contains(example))
            .cloned()
            .collect();
        let violations = Violations {
            count: whole.violations().saturating_sub(part.violations()),
            examples,
        };
        let result: CheckResult = violations.result(whole.cases().saturating_sub(part.cases()), "");
        rest.guarantees.insert(*guarantee, result);
    }

    for (reason, cases) in &whole.skipped {
        let in_part = part.skipped.get(reason).copied().unwrap_or(0);
        rest.skip(*reason, cases.saturating_sub(in_part));
    }
    for (exemption, uses) in &whole.exemptions {
        let in_part = part.exemptions.get(exemption).copied().unwrap_or(0);
        rest.exempt(*exemption, uses.saturating_sub(in_part));
    }
    rest
}
