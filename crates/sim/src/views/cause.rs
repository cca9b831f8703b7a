//! Tells why a run has failed, in at most six sentences.
//!
//! The *chain* begins with the violation that is closest to a client, and walks back through the recording: from a dropped version
//! to the dot that let it be dropped, from a message to its sender, from a gap in a record to the fault that left it. Each rule says
//! only what the recording shows, and knows nothing of planted bugs. If it does not find what it looks for, the chain ends there.
//!
//! The last sentence comes from other runs: [`Suspects`] takes faults away, and counts the seeds that still fail.

mod copies;
mod deletes;
mod lost_writes;
mod members;
mod mentions;
mod requests;
mod suspects;
mod trail;
mod versions;

use std::fmt;

use serde::Serialize;

use self::mentions::Mentions;
pub use self::suspects::{Effort, Suspects};
use self::trail::{Event, Trail};
pub use crate::base_scenario::{explain, with_listed_faults};
use crate::scenario::{Fault, Promise, Scenario};
use crate::shrink::Symptom;
use crate::views::report::{Guarantee, Report};
use crate::views::trace::Recording;
use crate::{Observers, ScenarioFile};

const CHAIN_MAX: usize = 5;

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
}

#[derive(Clone, Debug, Serialize)]
pub struct Sentence {
    pub text: String,
    /// The `seq` of its event in a trace.
    pub event: Option<u64>,
}

/// A rule adds sentences, and returns `None` if the recording lacks an event that it needs.
type Rule = fn(&Trail, &Mentions, &mut Cause) -> Option<()>;

/// A chain begins with the first of these that a run shows. They are ordered from what clients see to what only oracles see.
const BEGINNINGS: [(Symptom, Rule); 13] = [
    (Symptom::LostWrite, lost_writes::lost),
    (Symptom::Broken(Promise::NoResurrect), deletes::returned),
    (Symptom::Broken(Promise::OncePerRequest), requests::done_twice),
    (Symptom::Broken(Promise::DotUnique), lost_writes::dot_issued_twice),
    (Symptom::Broken(Promise::ClockMonotone), lost_writes::miscounted),
    (Symptom::Broken(Promise::SiblingBound), versions::kept_beside),
    (Symptom::Broken(Promise::HandoffSafe), copies::dropped),
    (Symptom::Broken(Promise::Regular), requests::stale_read),
    (Symptom::Broken(Promise::QuorumTruth), requests::short_quorum),
    (Symptom::Broken(Promise::HintLive), copies::undelivered_hint),
    (Symptom::Broken(Promise::Placement), members::misplaced),
    (Symptom::Broken(Promise::RingConverge), members::disagreement),
    (Symptom::Diverged, versions::diverged),
];

/// Returns the failure that the cause of a run explains. Writes that the scenario expects to lose come last.
pub fn symptom(report: &Report) -> Option<Symptom> {
    let of_rule = BEGINNINGS.iter().map(|(symptom, _)| *symptom).find(|symptom| symptom.is_in(report));
    let of_judge = || Guarantee::ALL.map(Symptom::Guarantee).into_iter().find(|it| it.is_in(report));
    let expected = (report.lost_writes > 0).then_some(Symptom::LostWrite);
    of_rule.or_else(of_judge).or_else(|| Symptom::of(report)).or(expected)
}

/// Returns whether a run fails in this way, even if its scenario expects that.
pub fn shows(report: &Report, symptom: Symptom) -> bool {
    symptom.is_in(report) || (symptom == Symptom::LostWrite && report.lost_writes > 0)
}

#[doc(hidden)]
impl ScenarioFile {
    /// Returns the same run with its random faults listed, so that each can be taken away.
    pub fn with_listed_faults(&self, seed: u64) -> Self {
        let fault = match self.nemesis {
            Some(_) => self.run_and_spell_out(seed).1.base.fault,
            None => self.fault.clone(),
        };
        self.with_base(Scenario { seed: Some(seed), fault, nemesis: None, ..self.base.clone() })
    }

    /// Explains the run that gave `report`. It returns `None` if nothing is broken.
    pub fn explain(&self, report: &Report, effort: &Effort<'_>) -> Option<Cause> {
        let symptom = symptom(report)?;
        let mut cause = Cause::of_run(report, symptom, |on_recording| {
            self.run_observed(
                report.seed,
                Observers { on_recording: Some(on_recording), ..Observers::default() },
            );
        });
        if effort.seeds != Some(0) {
            let fails =
                |scenario: &Scenario, seed| shows(&self.with_base(scenario.clone()).run(seed), symptom);
            let (scenario, events) = (&self.with_listed_faults(report.seed), report.events);
            let loses_write = symptom == Symptom::LostWrite;
            Suspects { scenario, events, fails: &fails, loses_write, effort }.ask(&mut cause);
        }
        Some(cause)
    }
}

impl Cause {
    /// `run` repeats the run, and passes on the parts of its recording. The memory does not grow with the events of other keys.
    pub fn of_run(report: &Report, symptom: Symptom, run: impl FnOnce(&mut dyn FnMut(Recording))) -> Self {
        let mut trail = Trail::new(report, symptom);
        run(&mut |part| trail.add(&part));
        Self::of_trail(report, symptom, &trail)
    }

    /// Returns the chain alone, without asking other runs.
    pub fn of_recording(report: &Report, recording: &Recording) -> Option<Self> {
        let symptom = symptom(report)?;
        let mut trail = Trail::new(report, symptom);
        trail.add(recording);
        Some(Self::of_trail(report, symptom, &trail))
    }

    fn of_trail(report: &Report, symptom: Symptom, trail: &Trail) -> Self {
        let mut cause = Self { key: trail.key.clone(), ..Self::default() };
        let mentions = trail.mentions(symptom).unwrap_or_default();
        let rule = BEGINNINGS.iter().find(|(of, _)| *of == symptom).map(|(_, rule)| rule);
        let is_whole = rule.and_then(|rule| rule(trail, &mentions, &mut cause)).is_some();
        if cause.sentences.is_empty() {
            cause.add(trail.nearest(&mentions), symptom.cause(report));
        }
        if !is_whole || cause.stops_short {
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
        let fault = fault.clone().struck_at(crate::scenario::Span::from_ns(event.at_ns));
        suspects::name(self.faults.push_mut(fault))
    }
}

/// Each sentence has a line of its own, with its number.
impl fmt::Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("why")?;
        self.sentences.iter().zip(1..).try_for_each(|(it, number)| write!(f, "\n  {number}. {}", it.text))
    }
}
