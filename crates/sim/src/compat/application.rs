//! Runs a scenario with an application's visits in place of the built-in workload.

use super::observers::{Adapter, Observers};
use super::scenario::Scenario;
use super::shrink::Trial;
use crate::internal;
use crate::report::Report;
pub use crate::run::application::{Application, Cluster, EPOCH_NS, Link};
use crate::scenario::FurtherKeys;
pub use crate::trace::operation_in_words;
pub use crate::workload::AttemptFailure;
pub use crate::workload::application::{AppInput, Ticket};

#[deprecated(
    since = "0.1.2",
    note = "ignores the additional keys of a file; use `run_with_keys`"
)]
pub fn run<'a>(
    scenario: &'a Scenario,
    seed: u64,
    application: &'a mut dyn Application,
    observers: Observers<'a>,
) -> (Report, Scenario) {
    run_with_keys(scenario, &FurtherKeys::default(), seed, application, observers)
}

/// Runs `application` against the cluster and faults of `scenario`. Returns the report, and a scenario that
/// lists all the run's visits and faults explicitly.
pub fn run_with_keys<'a>(
    scenario: &'a Scenario,
    further: &FurtherKeys,
    seed: u64,
    application: &'a mut dyn Application,
    observers: Observers<'a>,
) -> (Report, Scenario) {
    let scenario = internal::Scenario {
        further: further.clone(),
        ..scenario.to_open()
    };
    let (report, explicit) =
        internal::application::run(&scenario, seed, application, Adapter::new(observers).observers());
    (report, Scenario::of(explicit))
}

/// Returns the smallest variant of `failing` for which `trial` still fails, and the number of runs used.
#[expect(
    clippy::needless_pass_by_value,
    reason = "the released signature takes the scenario by value"
)]
pub fn shrink(
    failing: Scenario,
    report: Report,
    trial: Trial<'_>,
    may_continue: &dyn Fn() -> bool,
) -> (Scenario, u64) {
    let mut trial = |candidate: &internal::Scenario, seed| trial(&Scenario::of(candidate.clone()), seed);
    let (small, runs) =
        internal::shrink::application::shrink(failing.to_open(), report, &mut trial, may_continue);
    (Scenario::of(small), runs)
}
