//! Classification of failures, using the shrinker's definition of failing in the same way.

use crate::explain::cause::Mechanism;
use crate::report::failure::Failure;
use crate::report::{Quantity, Report};
use crate::scenario::file::ScenarioFile;

/// The check that a run fails, and the kind of its cause. Runs of the same kind may differ in their nodes,
/// keys and times.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FailureKind {
    failure: Option<Failure>,
    /// The subject of the first unmet expectation, if there is no `failure`.
    missed: Option<Quantity>,
    check: String,
    mechanism: Option<Mechanism>,
}

impl FailureKind {
    /// Returns the kind without its cause, which needs no additional run. `report` must have an unmet
    /// expectation.
    pub fn of_check(report: &Report) -> Self {
        let failure = Failure::of(report);
        let missed = match failure {
            Some(_) => None,
            None => report
                .unmet_expectations()
                .next()
                .map(|expected| expected.quantity),
        };
        let check = match failure {
            Some(failure) => failure.check(report),
            None => missed.map(|quantity| quantity.to_string()).unwrap_or_default(),
        };

        Self {
            failure,
            missed,
            check,
            mechanism: None,
        }
    }

    /// Returns the kind with its cause. If the failure can have a cause, this repeats the run of `scenario`
    /// that produced `report`.
    pub fn of_run(scenario: &ScenarioFile, report: &Report) -> Self {
        let mut kind = Self::of_check(report);
        // Leader-based runs produce no recording.
        if kind.failure.is_some() && !scenario.has_leader() {
            kind.mechanism = scenario.chain(report).map(|cause| cause.mechanism);
        }
        kind
    }

    /// Returns the name of the checker, oracle or expectation.
    pub fn check(&self) -> &str {
        &self.check
    }

    /// Describes the kind of cause in a few words, such as `Lost with W = 1, wipe_disk`, if it is known.
    pub fn cause(&self) -> Option<String> {
        self.mechanism.as_ref().map(Mechanism::to_string)
    }

    /// Returns whether `report` fails the same check, whatever the cause.
    pub fn has_check_of(&self, report: &Report) -> bool {
        match self.failure {
            Some(failure) => failure.is_in(report) && failure.check(report) == self.check,
            None => self.missed.is_some_and(|quantity| report.misses(quantity)),
        }
    }
}
