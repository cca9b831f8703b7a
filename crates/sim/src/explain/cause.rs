//! An explanation of why a run failed, in at most six sentences.
//!
//! The *chain* starts from the violation that is most visible to a client and walks back through the
//! recording: from a missing write to the event that removed each of its copies, from a missing reply to the
//! fault that blocked it. A rule states only what the recording shows, and knows nothing about planted bugs.
//! If it does not find the event it is looking for, the chain ends with the last events of the key.
//!
//! Comparing runs with and without a fault would not find the chain: a crash changes everything after it, and
//! many failures need no fault. A fault is blamed only if it changed a copy of the write, or was active where and
//! when a message was lost.
//!
//! Throughout the submodules, a function that adds sentences returns `Option<()>`, so that it can use `?` on
//! each search of the recording. `Some(())` means that its explanation is complete. `None` means that it does
//! not apply or could not finish; any sentences that it has added by then remain.
//!
//! The last sentence comes from additional runs: [`Suspects`] removes faults and counts the seeds that still
//! fail.

mod circumstances;
mod clocks;
mod copies;
mod custody;
mod deletes;
mod dots;
mod failed_requests;
mod last_events;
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
use crate::report::failure::Failure;
use crate::report::symptom::Symptom;
use crate::report::{CONVERGE, Report};
use crate::run::Observers;
use crate::scenario::Span;
use crate::scenario::faults::Fault;
use crate::scenario::file::ScenarioFile;
use crate::trace::Recording;
use crate::util::words::{and, join};

/// The maximum number of sentences in a chain.
const CHAIN_MAX: usize = 5;
/// A run with more events than this is not recorded again for each fault in its chain.
const REPEATED_EVENTS_MAX: u64 = 1_500_000;
/// The least time that the additional runs get to converge, if the original run converged.
const SETTLE_MIN: Span = Span::from_ms(30_000);

/// The explanation of a failure.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Cause {
    /// The failure, followed by what led to it.
    pub sentences: Vec<Sentence>,
    /// The key that the chain is about, if any.
    pub key: Option<String>,
    /// The faults that the chain mentions.
    #[serde(skip)]
    faults: Vec<Fault>,
    #[serde(skip)]
    is_incomplete: bool,
    /// The number of sentences at the end of an incomplete chain that only quote events.
    #[serde(skip)]
    quotes: usize,
    /// Whether the scenario has `network.connections`, in which case individual messages are never lost at
    /// random.
    #[serde(skip)]
    has_connections: bool,
    #[serde(skip)]
    pub(crate) mechanism: Mechanism,
}

/// The kind of a cause. Causes with the same mechanism may differ in their nodes, keys and times.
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
        if let Some(exemption) = self.exemption {
            write!(f, ", under {}", exemption.name())?;
        }
        Ok(())
    }
}

/// One sentence of a [`Cause`].
#[derive(Clone, Debug, Serialize)]
pub struct Sentence {
    /// The sentence, including its full stop.
    pub text: String,
    /// The `seq` of the trace event that the sentence describes, if any.
    pub event: Option<u64>,
}

/// A function that adds sentences. Returns `None` if an event that it needs is missing from the recording.
type Rule = fn(&Trail, &Violation, &mut Cause) -> Option<()>;

fn rule(violation: &Violation) -> Rule {
    match violation.kind {
        _ if violation.entry.is_some() => ledger::wrong_entry,
        ViolationKind::WrongListing => listings::wrong,
        ViolationKind::NotLinearizable => stale_reads::not_linearizable,
        ViolationKind::Lost => missing_copies::lost,
        ViolationKind::Returned => deletes::returned,
        ViolationKind::KeptBeside => versions::kept_alongside,
        ViolationKind::DoneTwice => requests::applied_twice,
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
        ViolationKind::StorePutAside | ViolationKind::NeedlessRecovery => members::mistaken_for_stale,
        _ => |_, _, _| None,
    }
}

/// Returns the symptom that a run's cause explains. Write losses that the scenario expects have the lowest
/// priority.
pub fn symptom(report: &Report) -> Option<Symptom> {
    Symptom::of(report).or((report.lost_writes > 0).then_some(Symptom::LostWrite))
}

/// Returns the failure that a run's verdict and cause describe.
pub(crate) fn failure(report: &Report) -> Option<Failure> {
    Failure::of(report).or_else(|| symptom(report).map(Failure::Symptom))
}

/// Returns whether a run shows `symptom`, even if its scenario expects it.
pub fn shows(report: &Report, symptom: Symptom) -> bool {
    symptom.is_in(report) || (symptom == Symptom::LostWrite && report.lost_writes > 0)
}

impl ScenarioFile {
    /// Returns a scenario for the same run with the random faults listed explicitly, so that each can be
    /// removed.
    pub fn with_listed_faults(&self, seed: u64) -> Self {
        let fault = match self.nemesis {
            Some(_) => self.run_and_spell_out(seed).1.fault,
            None => self.fault.clone(),
        };
        Self {
            seed: Some(seed),
            fault,
            nemesis: None,
            ..self.clone()
        }
        .into_variant()
    }

    /// Explains the run that produced `report`. Returns `None` if it did not fail, or if it uses the
    /// leader-based design.
    pub fn explain(&self, report: &Report, effort: &Effort<'_>) -> Option<Cause> {
        // Leader-based runs produce no recording.
        if self.has_leader() {
            return None;
        }
        let failure = failure(report)?;

        let mut trail = self.trail(report)?;
        let mut cause = Cause::of_trail(&trail);
        if effort.seeds == Some(0) {
            return Some(cause);
        }

        let mut scenario = self.with_listed_faults(report.seed);
        if report.events <= REPEATED_EVENTS_MAX {
            cause = scenario.without_bystanders(&mut trail, cause, effort);
        }

        // With too little time to converge, a variant could fail for that reason alone, unlike the
        // original run.
        let convergence = report.oracles.get(CONVERGE);
        if convergence.is_some_and(|result| result.violations() == 0) {
            scenario.settle = scenario.settle.max(SETTLE_MIN);
        }

        let loses_write = failure == Failure::Symptom(Symptom::LostWrite);
        let fails = |scenario: &ScenarioFile, seed| {
            let report = scenario.run(seed);
            failure.is_in(&report) || (loses_write && report.lost_writes > 0)
        };
        let suspects = Suspects {
            scenario: &scenario,
            events: report.events,
            fails: &fails,
            loses_write,
            effort,
        };
        suspects.ask(&mut cause);
        Some(cause)
    }

    /// Repeats the run that produced `report` and returns its chain, without trying other seeds or removing
    /// faults.
    pub(crate) fn chain(&self, report: &Report) -> Option<Cause> {
        Some(Cause::of_trail(&self.trail(report)?))
    }

    /// Repeats the run that produced `report`, and records the events that concern its failure.
    fn trail(&self, report: &Report) -> Option<Trail> {
        Some(Trail::new(report, failure(report)?, |add| {
            let mut on_recording = |part: Recording| add(&part);
            self.run_observed(
                report.seed,
                Observers {
                    on_recording: Some(&mut on_recording),
                    ..Observers::default()
                },
            );
        }))
    }

    /// Drops from `cause` the faults without which the run has exactly the same chain. They coincided with
    /// the failure but did not affect it.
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
                Some(Cause::of_trail(trail)).filter(|own| own.has_same_chain(&other))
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
    /// Builds the chain from `run`, which must repeat the run and pass on each part of its recording. Memory
    /// use does not grow with the events of other keys.
    pub fn of_repeated_run(
        report: &Report,
        symptom: Symptom,
        run: impl FnOnce(&mut dyn FnMut(Recording)),
    ) -> Self {
        Self::of_trail(&Trail::new(report, Failure::Symptom(symptom), |add| {
            run(&mut |part| add(&part));
        }))
    }

    /// Returns only the chain, without any additional runs.
    pub fn of_recording(report: &Report, recording: &Recording) -> Option<Self> {
        Some(Self::of_trail(&Trail::new(report, failure(report)?, |add| {
            add(recording);
        })))
    }

    fn of_trail(trail: &Trail) -> Self {
        let violation = &trail.violation;
        let mut cause = Self {
            key: trail.key_name(),
            mechanism: Mechanism {
                kind: violation.kind,
                exemption: violation.exemption,
                steps: BTreeSet::new(),
            },
            has_connections: trail.has_connections,
            ..Self::default()
        };

        let outcome = rule(violation)(trail, violation, &mut cause);
        let mut is_complete = outcome.is_some() && !cause.is_incomplete;
        if cause.sentences.is_empty() {
            cause.add(trail.nearest(violation), &trail.summary);
        }

        // If a checker finds a violation only at the end of the run, the cluster may just have needed more
        // time.
        let is_at_end = violation
            .at_ns
            .is_none_or(|at_ns| at_ns >= trail.report.simulated_ns);
        if !is_complete && is_at_end {
            is_complete = settling::out_of_time(trail, &mut cause).is_some();
        }

        if !is_complete {
            circumstances::tell(trail, &mut cause);
            // Leave room for at least one quoted event.
            cause.sentences.truncate(CHAIN_MAX - 1);
            last_events::quote(trail, &mut cause);
        }
        cause.sentences.truncate(CHAIN_MAX);
        cause
    }

    /// Adds a sentence that refers to no event. `text` must not end in a full stop.
    pub fn say(&mut self, text: impl fmt::Display) {
        self.add(None, text);
    }

    /// Returns whether both chains are the same. The first sentence can count failures elsewhere in the run,
    /// so it is ignored unless it is the only one.
    fn has_same_chain(&self, other: &Self) -> bool {
        let [own, others] = [self, other].map(|cause| {
            let chain = &cause.sentences[..cause.sentences.len() - cause.quotes];
            chain
                .iter()
                .skip(usize::from(chain.len() > 1))
                .map(|sentence| &sentence.text)
        });
        self.key == other.key && own.eq(others)
    }

    /// Marks the chain as incomplete if a follow-up rule returned `None`.
    fn follow_up(&mut self, result: Option<()>) {
        self.is_incomplete |= result.is_none();
    }

    /// Adds a sentence about `event`. `text` must not end in a full stop.
    fn tell(&mut self, event: &Event, text: impl fmt::Display) {
        self.add(Some(event), text);
    }

    fn add(&mut self, event: Option<&Event>, text: impl fmt::Display) {
        self.sentences.push(Sentence {
            text: format!("{text}."),
            event: event.map(|event| event.seq),
        });
    }

    /// Adds the fault of `event` to the suspects and returns its description.
    fn blame(&mut self, event: &Event) -> String {
        let Some(fault) = event.fault() else {
            return event.text.clone();
        };
        self.note(fault.name());

        let fault = fault.clone().struck_at(Span::from_ns(event.at_ns));
        let name = suspects::name(&fault);
        self.faults.push(fault);
        name
    }

    /// Blames each of `faults`, and returns their descriptions as an English list.
    fn blame_all<'a>(&mut self, faults: impl IntoIterator<Item = &'a Event>) -> String {
        let mut names = Vec::new();
        for fault in faults {
            names.push(self.blame(fault));
        }
        and(names)
    }

    /// Like [`Self::blame`], but prefixed with `preposition`. Returns an empty string if there is no fault.
    fn blame_with(&mut self, preposition: &str, fault: Option<&Event>) -> String {
        match fault {
            Some(fault) => format!("{preposition} {}", self.blame(fault)),
            None => String::new(),
        }
    }

    fn has_step(&self, step: &str) -> bool {
        self.mechanism.steps.contains(step)
    }

    /// Adds a step to the mechanism.
    fn note(&mut self, step: impl Into<String>) {
        self.mechanism.steps.insert(step.into());
    }
}

/// Formats the sentences as a numbered list, one per line.
impl fmt::Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("why")?;
        for (number, sentence) in (1..).zip(&self.sentences) {
            write!(f, "\n  {number}. {}", sentence.text)?;
        }
        Ok(())
    }
}
