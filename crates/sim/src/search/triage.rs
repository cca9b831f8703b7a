//! Tells whether two runs fail in the same way, as the shrinker judges that.

use crate::explanation::cause::Mechanism;
use crate::explanation::report::Report;
use crate::internal::Scenario;
use crate::internal::shrink::Failure;

/// The check that a run fails, and the kind of its cause. Runs with equal kinds may differ in their nodes, keys and times.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FailureKind {
    failure: Option<Failure>,
    check: String,
    mechanism: Option<Mechanism>,
}

impl FailureKind {
    /// Returns the kind without its cause, which needs no further run. `report` must miss an expectation.
    pub fn of_check(report: &Report) -> Self {
        let failure = Failure::of(report);
        let missed = || report.expectations.iter().find(|it| !it.holds).map(|it| it.name().to_owned());
        let check = failure.map(|failure| failure.check(report)).or_else(missed).unwrap_or_default();
        Self { failure, check, mechanism: None }
    }

    /// Returns the kind with its cause. This repeats the run of `scenario` that gave `report`, if it can have one.
    pub fn of_run(scenario: &Scenario, report: &Report) -> Self {
        let kind = Self::of_check(report);
        // A run with a leader makes no recording.
        let cause = kind.failure.filter(|_| !scenario.has_leader()).and_then(|_| scenario.chain(report));
        Self { mechanism: cause.map(|cause| cause.mechanism), ..kind }
    }

    /// Returns the name of the judge, the oracle or the expectation.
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
            None => report.expectations.iter().any(|it| !it.holds && it.name() == self.check),
        }
    }
}
