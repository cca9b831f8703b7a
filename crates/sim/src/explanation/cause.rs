//! Tells why a run has failed, in at most six sentences.
//!
//! The *chain* begins with the facts of the violation that is closest to a client, and walks back through the recording: from a
//! missing write to the event that took each of its copies, from a missing reply to the fault that stopped it. Each rule says only
//! what the recording shows, and knows nothing of planted bugs. If it does not find what it looks for, the chain ends there.
//!
//! The last sentence comes from other runs: [`Suspects`] takes faults away, and counts the seeds that still fail.

mod clocks;
mod copies;
mod custody;
mod deletes;
mod dots;
mod failed_requests;
mod ledger;
mod listings;
mod members;
mod missing_copies;
mod obstacles;
mod operators;
mod replacements;
mod requests;
mod settings;
mod settling;
mod stale_reads;
mod suspects;
mod trail;
mod versions;

use std::collections::BTreeSet;
use std::fmt;

use cartwheel_check::{Exemption, Violation, ViolationKind};
use serde::Serialize;

pub use self::suspects::{Effort, Suspects};
use self::trail::{Event, Trail};
use super::report::{CONVERGE, Guarantee, Report, Service};
use super::trace::Recording;
use super::words::join;
use crate::internal::shrink::{Failure, Symptom};
use crate::internal::{Fault, Observers, Promise, Scenario};
use crate::scenario::Span;

const CHAIN_MAX: usize = 5;
/// A longer run is not recorded again for each fault that its chain names.
const REPEATED_EVENTS_MAX: u64 = 1_500_000;
const SETTLE_MIN: Span = Span::from_ms(30_000);

#[derive(Clone, Debug, Default, Serialize)]
pub struct Cause {
    /// The failure comes first, and then what led to it.
    pub sentences: Vec<Sentence>,
    /// The key that the chain is about.
    pub key: Option<String>,
    /// The chain names these faults.
    #[serde(skip)]
    faults: Vec<Fault>,
    #[serde(skip)]
    stops_short: bool,
    /// The scenario has `disk.slow`, which no other run takes away.
    #[serde(skip)]
    has_slow_disks: bool,
    /// The scenario has `network.connections`, which loses no single message at random.
    #[serde(skip)]
    has_connections: bool,
    #[serde(skip)]
    pub(crate) mechanism: Mechanism,
}

/// Two causes are of the same kind if they have the same mechanism. They may differ in their nodes, keys and times.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Mechanism {
    kind: ViolationKind,
    exemption: Option<Exemption>,
    /// The names of the faults in the chain, and of its other steps, such as `last-write-wins` or `W = 1`.
    steps: BTreeSet<String>,
}

impl fmt::Display for Mechanism {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}", self.kind)?;
        if !self.steps.is_empty() {
            write!(f, " with {}", join(&self.steps, ", "))?;
        }
        self.exemption.iter().try_for_each(|exemption| write!(f, ", under {}", exemption.name()))
    }
}

#[derive(Clone, Debug, Serialize)]
pub struct Sentence {
    pub text: String,
    /// The `seq` of its event in a trace.
    pub event: Option<u64>,
}

/// A rule adds sentences, and returns `None` if the recording lacks an event that it needs.
type Rule = fn(&Trail, &Violation, &mut Cause) -> Option<()>;

fn rule(violation: &Violation) -> Rule {
    match violation.kind {
        _ if violation.entry.is_some() => ledger::wrong_entry,
        ViolationKind::WrongListing => listings::wrong,
        ViolationKind::NotLinearizable => stale_reads::not_linearizable,
        ViolationKind::Lost => missing_copies::lost,
        ViolationKind::Returned => deletes::returned,
        ViolationKind::KeptBeside => versions::kept_beside,
        ViolationKind::DoneTwice => requests::done_twice,
        ViolationKind::UnknownRequest => requests::unknown_request,
        ViolationKind::DotReused => dots::issued_twice,
        ViolationKind::Miscounted => dots::miscounted,
        ViolationKind::DroppedEarly => copies::dropped,
        ViolationKind::StaleRead => stale_reads::stale,
        ViolationKind::ShortReadQuorum | ViolationKind::ShortWriteQuorum => requests::short_quorum,
        ViolationKind::EmptyAfterLoss => requests::empty_after_loss,
        ViolationKind::FailedRequest => failed_requests::failed,
        ViolationKind::HintLeft => settling::hint_left,
        ViolationKind::Diverged => settling::diverged,
        ViolationKind::WrongExpiry => clocks::wrong_expiry,
        ViolationKind::WrongRing => members::misplaced,
        ViolationKind::Disagreement => members::disagreement,
        ViolationKind::StorePutAside | ViolationKind::NeedlessRecovery => members::taken_for_old_copy,
        _ => |_, _, _| None,
    }
}

/// A chain begins with the first of these that a run shows. They are ordered from what clients see to what only oracles see.
const BEGINNINGS: [Symptom; 14] = [
    Symptom::LostWrite,
    Symptom::Broken(Promise::NoResurrect),
    Symptom::Broken(Promise::OncePerRequest),
    Symptom::Broken(Promise::DotUnique),
    Symptom::Broken(Promise::ClockMonotone),
    Symptom::Broken(Promise::SiblingBound),
    Symptom::Broken(Promise::HandoffSafe),
    Symptom::Broken(Promise::Regular),
    Symptom::Broken(Promise::QuorumTruth),
    Symptom::Broken(Promise::HintLive),
    Symptom::Broken(Promise::Placement),
    Symptom::Broken(Promise::RingConverge),
    Symptom::Broken(Promise::Merged),
    Symptom::Diverged,
];

/// Returns the broken promise that the cause of a run explains. Writes that the scenario expects to lose come last.
pub fn symptom(report: &Report) -> Option<Symptom> {
    unexpected_symptom(report).or((report.lost_writes > 0).then_some(Symptom::LostWrite))
}

fn unexpected_symptom(report: &Report) -> Option<Symptom> {
    // A collapse also holds up hints and repairs, but clients see the failed requests.
    let has_collapsed =
        report.judgement.service.get(&Service::Recovers).is_some_and(|ruling| ruling.violations() > 0);
    if has_collapsed && !Symptom::LostWrite.is_in(report) {
        return Some(Symptom::Guarantee(Guarantee::Writable));
    }
    let mut first = BEGINNINGS.into_iter().chain(Guarantee::ALL.map(Symptom::Guarantee));
    first.find(|symptom| symptom.is_in(report)).or_else(|| Symptom::of(report))
}

/// Returns the failure that the cause of a run explains.
fn failure(report: &Report) -> Option<Failure> {
    let unexpected = unexpected_symptom(report).map(Failure::Symptom).or_else(|| Failure::of(report));
    unexpected.or_else(|| symptom(report).map(Failure::Symptom))
}

/// Returns whether a run fails in this way, even if its scenario expects that.
pub fn shows(report: &Report, symptom: Symptom) -> bool {
    symptom.is_in(report) || (symptom == Symptom::LostWrite && report.lost_writes > 0)
}

impl Scenario {
    /// Returns the same run with its random faults listed, so that each can be taken away.
    pub fn with_listed_faults(&self, seed: u64) -> Self {
        let fault = match self.nemesis {
            Some(_) => self.run_and_spell_out(seed).1.fault,
            None => self.fault.clone(),
        };
        Self { seed: Some(seed), fault, nemesis: None, ..self.clone() }.into_variant()
    }

    /// Explains the run that gave `report`. It returns `None` if nothing is broken.
    pub fn explain(&self, report: &Report, effort: &Effort<'_>) -> Option<Cause> {
        // A run with a leader makes no recording.
        let failure = failure(report).filter(|_| !self.has_leader())?;
        // A report that was read from JSON has no facts.
        let again = report.judgement.violations.is_empty().then(|| self.run(report.seed));
        let mut trail = self.trail(again.as_ref().unwrap_or(report))?;
        let mut cause = Cause::of_trail(&trail);
        if effort.seeds != Some(0) {
            let loses_write = failure == Failure::Symptom(Symptom::LostWrite);
            let fails = |scenario: &Scenario, seed| {
                let report = scenario.run(seed);
                failure.is_in(&report) || (loses_write && report.lost_writes > 0)
            };
            let mut scenario = self.with_listed_faults(report.seed);
            let events = report.events;
            if events <= REPEATED_EVENTS_MAX {
                cause = scenario.without_bystanders(&mut trail, cause, effort);
            }
            // A run that merely lacks the time to converge does not fail like one that has converged.
            if report.oracles.get(CONVERGE).is_some_and(|ruling| ruling.violations() == 0) {
                scenario.settle = scenario.settle.max(SETTLE_MIN);
            }
            let scenario = &scenario;
            Suspects { scenario, events, fails: &fails, loses_write, effort }.ask(&mut cause);
        }
        Some(cause)
    }

    /// Repeats the run that gave `report`, and returns its cause without asking other runs.
    pub(crate) fn chain(&self, report: &Report) -> Option<Cause> {
        Some(Cause::of_trail(&self.trail(report)?))
    }

    fn trail(&self, report: &Report) -> Option<Trail> {
        Some(Trail::new(report, failure(report)?, |add| {
            let mut on_recording = |part: Recording| add(&part);
            self.run_observed(
                report.seed,
                Observers { on_recording: Some(&mut on_recording), ..Observers::default() },
            );
        }))
    }

    /// Takes the faults out of `cause` without which the run has the very same chain. They were in the way, but changed nothing.
    fn without_bystanders(&self, trail: &mut Trail, mut cause: Cause, effort: &Effort<'_>) -> Cause {
        let mut scenario = self.clone();
        let mut tried = Vec::new();
        while let Some(fault) = cause.faults.iter().find(|fault| !tried.contains(*fault)).cloned()
            && (effort.may_continue)()
        {
            let mut variant = scenario.clone();
            variant.fault.retain(|listed| *listed != fault);
            let is_same_without = |trail: &Trail| {
                variant.check().ok()?;
                let other = variant.chain(&variant.run(trail.report.seed))?;
                Some(Cause::of_trail(trail)).filter(|own| own.tells_the_same_as(&other))
            };
            if variant.fault.len() < scenario.fault.len()
                && let Some(shorter) = trail.without_fault(&fault, is_same_without)
            {
                cause = shorter;
                scenario = variant;
            }
            tried.push(fault);
        }
        cause
    }
}

impl Cause {
    /// `run` repeats the run, and passes on the parts of its recording. The memory does not grow with the events of other keys.
    #[doc(hidden)]
    pub fn of_repeated_run(
        report: &Report,
        symptom: Symptom,
        run: impl FnOnce(&mut dyn FnMut(Recording)),
    ) -> Self {
        Self::of_trail(&Trail::new(report, Failure::Symptom(symptom), |add| run(&mut |part| add(&part))))
    }

    /// Returns the chain alone, without asking other runs.
    pub fn of_recording(report: &Report, recording: &Recording) -> Option<Self> {
        Some(Self::of_trail(&Trail::new(report, failure(report)?, |add| add(recording))))
    }

    fn of_trail(trail: &Trail) -> Self {
        let violation @ &Violation { kind, exemption, .. } = &trail.violation;
        let mechanism = Mechanism { kind, exemption, steps: BTreeSet::new() };
        let has_slow_disks = !trail.slow_disks.is_empty();
        let has_connections = trail.has_connections;
        let mut cause =
            Self { key: trail.key_name(), mechanism, has_slow_disks, has_connections, ..Self::default() };
        let is_whole = rule(violation)(trail, violation, &mut cause).is_some() && !cause.stops_short;
        if cause.sentences.is_empty() {
            cause.add(trail.nearest(violation), &trail.summary);
        }
        // If a judge finds a violation only at the end, the cluster may just have needed more time.
        let is_at_end = violation.at_ns.is_none_or(|at_ns| at_ns >= trail.report.simulated_ns);
        if !(is_whole || is_at_end && settling::out_of_time(trail, &mut cause).is_some()) {
            cause.sentences.truncate(CHAIN_MAX - 1);
            cause.say("The chain ends here, because no rule of Cartwheel finds what led to this");
        }
        cause.sentences.truncate(CHAIN_MAX);
        cause
    }

    /// Adds a sentence without an event. `text` has no full stop.
    pub fn say(&mut self, text: impl fmt::Display) {
        self.add(None, text);
    }

    /// The first sentence can count failures elsewhere in the run, so it only matters if there is no other.
    fn tells_the_same_as(&self, other: &Self) -> bool {
        let skipped = usize::from(self.sentences.len() > 1);
        let [own, others] =
            [self, other].map(|cause| cause.sentences.iter().skip(skipped).map(|it| &it.text));
        self.key == other.key && own.eq(others)
    }

    /// Takes the result of a further rule.
    fn go_on(&mut self, result: Option<()>) {
        self.stops_short |= result.is_none();
    }

    fn tell(&mut self, event: &Event, text: impl fmt::Display) {
        self.add(Some(event), text);
    }

    fn add(&mut self, event: Option<&Event>, text: impl fmt::Display) {
        self.sentences.push(Sentence { text: format!("{text}."), event: event.map(|event| event.seq) });
    }

    /// Returns the words for the fault of `event`, and makes it a suspect.
    fn blame(&mut self, event: &Event) -> String {
        let Some(fault) = event.fault() else { return event.text.clone() };
        self.note(fault.name());
        suspects::name(self.faults.push_mut(fault.clone().struck_at(Span::from_ns(event.at_ns))))
    }

    /// Returns `preposition` and the words for the fault, or nothing without one.
    fn blame_with(&mut self, preposition: &str, fault: Option<&Event>) -> String {
        fault.map(|fault| format!("{preposition} {}", self.blame(fault))).unwrap_or_default()
    }

    fn has_step(&self, step: &str) -> bool {
        self.mechanism.steps.contains(step)
    }

    /// Adds a step to the mechanism.
    fn note(&mut self, step: impl Into<String>) {
        self.mechanism.steps.insert(step.into());
    }
}

/// Each sentence has a line of its own, with its number.
impl fmt::Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("why")?;
        self.sentences.iter().zip(1..).try_for_each(|(it, number)| write!(f, "\n  {number}. {}", it.text))
    }
}
