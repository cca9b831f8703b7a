//! Deprecated functions that run a [`Scenario`]. They also accept a [`ScenarioFile`] through `Deref`, but
//! then ignore its additional keys.

use super::observers::{Adapter, Observers};
use super::scenario::{Scenario, ScenarioFile};
use super::shrink::ShrinkResult;
use crate::explain::cause::{Cause, Effort};
use crate::report::Report;
use crate::run::replay::{Question, ReplayError, Situation};
use crate::search::museum::PlantedBugResult;
use crate::streams::Streams;
use crate::trace::Recording;
use crate::workload::Clients;

fn file(scenario: &Scenario) -> ScenarioFile {
    scenario.clone().into()
}

#[deprecated(
    since = "0.1.2",
    note = "ignores the additional keys of a file; use `ScenarioFile::run`"
)]
pub fn run(scenario: &Scenario, seed: u64) -> Report {
    file(scenario).run(seed)
}

#[deprecated(
    since = "0.1.2",
    note = "ignores the additional keys of a file; use `ScenarioFile::run_observed`"
)]
pub fn run_observed<'a>(scenario: &'a Scenario, seed: u64, observers: Observers<'a>) -> Report {
    scenario
        .to_open()
        .run_observed(seed, Adapter::new(observers).observers())
}

#[deprecated(
    since = "0.1.2",
    note = "ignores the additional keys of a file; use `ScenarioFile::run_recorded`"
)]
pub fn run_recorded(scenario: &Scenario, seed: u64) -> (Report, Recording) {
    file(scenario).run_recorded(seed)
}

#[deprecated(
    since = "0.1.2",
    note = "ignores the additional keys of a file; use `ScenarioFile::run_and_spell_out`"
)]
pub fn run_and_spell_out(scenario: &Scenario, seed: u64) -> (Report, Scenario) {
    let (report, explicit) = file(scenario).run_and_spell_out(seed);
    (report, explicit.base)
}

#[deprecated(
    since = "0.1.2",
    note = "ignores the additional keys of a file; use `ScenarioFile::replay`"
)]
pub fn replay(
    scenario: &Scenario,
    seed: u64,
    question: &Question,
) -> Result<(Situation, Recording), ReplayError> {
    file(scenario).replay(seed, question)
}

#[deprecated(
    since = "0.1.2",
    note = "ignores the additional keys of a file; use `ScenarioFile::shrink_failure`"
)]
pub fn shrink(scenario: &Scenario, seed: u64, may_continue: &dyn Fn() -> bool) -> Option<ShrinkResult> {
    file(scenario).shrink(seed, may_continue)
}

#[deprecated(
    since = "0.1.2",
    note = "ignores the additional keys of a file; use `ScenarioFile::show_planted_bug`"
)]
pub fn show(scenario: &Scenario) -> Option<PlantedBugResult> {
    file(scenario).show_planted_bug()
}

#[deprecated(
    since = "0.1.2",
    note = "ignores the additional keys of a file; use `ScenarioFile::with_listed_faults`"
)]
pub fn with_listed_faults(scenario: &Scenario, seed: u64) -> Scenario {
    file(scenario).with_listed_faults(seed).base
}

#[deprecated(
    since = "0.1.2",
    note = "ignores the additional keys of a file; use `ScenarioFile::explain`"
)]
pub fn explain(scenario: &Scenario, report: &Report, effort: &Effort<'_>) -> Option<Cause> {
    file(scenario).explain(report, effort)
}

impl Clients {
    #[deprecated(
        since = "0.1.2",
        note = "ignores the additional keys of a file; use `Clients::of_file`"
    )]
    pub fn of(scenario: &Scenario, streams: Streams) -> Self {
        Self::with_visits(&scenario.to_open(), streams)
    }
}
