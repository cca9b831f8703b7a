//! Explains why a run failed, in at most six sentences.

use cartwheel_core::internal::Frozen;

use super::scenario::Scenario;
use super::shrink::Symptom;
use crate::explain::cause;
use crate::internal;
use crate::report::Report;
use crate::trace::Recording;

#[expect(deprecated, reason = "programs for earlier releases call them")]
pub use super::deprecated::{explain, with_listed_faults};
pub use crate::explain::cause::{Cause, Effort, Sentence};

/// Returns the violation to explain for this run. Lost writes that the scenario expects are considered last.
pub fn symptom(report: &Report) -> Option<Symptom> {
    cause::symptom(report).and_then(Symptom::from_open)
}

/// Returns whether a run shows `symptom`, even if its scenario expects that.
pub fn shows(report: &Report, symptom: Symptom) -> bool {
    cause::shows(report, symptom.into_open())
}

impl Cause {
    /// Finds the cause of `symptom`. `run` must repeat the run and pass each part of its recording to the
    /// callback.
    pub fn of_run(report: &Report, symptom: Symptom, run: impl FnOnce(&mut dyn FnMut(Recording))) -> Self {
        Self::of_repeated_run(report, symptom.into_open(), run)
    }
}

/// Finds the faults that a failure requires, by rerunning without each of them.
pub struct Suspects<'a> {
    /// The failing run, with its seed and all its faults listed.
    pub scenario: &'a Scenario,
    /// The number of events in the failing run.
    pub events: u64,
    /// Returns whether a variant of the scenario still fails with the given seed.
    pub fails: &'a (dyn Fn(&Scenario, u64) -> bool + Sync),
    /// Whether the failure is a lost write.
    pub loses_write: bool,
    /// The budget for the reruns.
    pub effort: &'a Effort<'a>,
}

impl Suspects<'_> {
    /// Performs the reruns, and adds a sentence about the required faults to `cause`.
    pub fn ask(&self, cause: &mut Cause) {
        let Self {
            scenario,
            events,
            fails,
            loses_write,
            effort,
        } = *self;
        let fails = &|variant: &internal::Scenario, seed| fails(&Scenario::of(variant.clone()), seed);
        cause::Suspects {
            scenario: &scenario.to_open(),
            events,
            fails,
            loses_write,
            effort,
        }
        .ask(cause);
    }
}
