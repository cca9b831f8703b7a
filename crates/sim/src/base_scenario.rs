//! Offers the methods of [`ScenarioFile`] for a plain [`Scenario`], whose further keys have their defaults.

use crate::cause::{Cause, Effort};
use crate::explanation::replay::{Question, ReplayError, Situation};
use crate::museum::PlantedBugResult;
use crate::scenario::FurtherKeys;
use crate::shrink::ShrinkResult;
use crate::simulator::simulate;
use crate::trace::Recording;
use crate::{Observers, Report, Scenario, ScenarioFile};

/// Works like [`ScenarioFile::run`].
pub fn run(scenario: &Scenario, seed: u64) -> Report {
    run_observed(scenario, seed, Observers::default())
}

/// Works like [`ScenarioFile::run_observed`].
pub fn run_observed<'a>(scenario: &'a Scenario, seed: u64, observers: Observers<'a>) -> Report {
    simulate(scenario, &FurtherKeys::default(), seed, observers)
}

/// Works like [`ScenarioFile::run_recorded`].
pub fn run_recorded(scenario: &Scenario, seed: u64) -> (Report, Recording) {
    file(scenario).run_recorded(seed)
}

/// Works like [`ScenarioFile::run_and_spell_out`].
pub fn run_and_spell_out(scenario: &Scenario, seed: u64) -> (Report, Scenario) {
    let (report, explicit) = file(scenario).run_and_spell_out(seed);
    (report, explicit.base)
}

/// Works like [`ScenarioFile::replay`].
pub fn replay(
    scenario: &Scenario,
    seed: u64,
    question: &Question,
) -> Result<(Situation, Recording), ReplayError> {
    file(scenario).replay(seed, question)
}

/// Works like [`ScenarioFile::shrink`].
pub fn shrink(scenario: &Scenario, seed: u64, may_continue: &dyn Fn() -> bool) -> Option<ShrinkResult> {
    file(scenario).shrink(seed, may_continue)
}

/// Works like [`ScenarioFile::show_planted_bug`].
pub fn show(scenario: &Scenario) -> Option<PlantedBugResult> {
    file(scenario).show_planted_bug()
}

pub fn with_listed_faults(scenario: &Scenario, seed: u64) -> Scenario {
    file(scenario).with_listed_faults(seed).base
}

pub fn explain(scenario: &Scenario, report: &Report, effort: &Effort<'_>) -> Option<Cause> {
    file(scenario).explain(report, effort)
}

fn file(scenario: &Scenario) -> ScenarioFile {
    scenario.clone().into()
}
