//! The ways in which a run can fail: by violating an invariant or guarantee, or by exceeding a limit in its
//! scenario.

use cartwheel_check::{Violation, ViolationKind};

use super::symptom::Symptom;
use crate::report::{AVAILABILITY, Quantity, Report, STALE_READS};

/// A failure that can be explained and shrunk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Failure {
    /// An oracle or a checker found a violation.
    Symptom(Symptom),
    /// More gets were stale than `stale_reads_max` allows.
    StaleReads,
    /// Fewer requests succeeded than `availability_min` requires.
    LowAvailability,
    /// The history of a key is not linearizable, although the scenario expects it to be.
    NotLinearizable,
}

impl Failure {
    /// Returns the most serious failure in `report`. An expected event that did not occur does not count as a
    /// failure.
    pub fn of(report: &Report) -> Option<Self> {
        if let Some(symptom) = Symptom::of(report) {
            return Some(Self::Symptom(symptom));
        }
        [Self::NotLinearizable, Self::StaleReads, Self::LowAvailability]
            .into_iter()
            .find(|failure| failure.is_in(report))
    }

    /// Returns whether `report` shows this failure.
    pub fn is_in(self, report: &Report) -> bool {
        match self {
            Self::Symptom(symptom) => symptom.is_in(report),
            Self::StaleReads => report.misses(Quantity::StaleReads),
            Self::LowAvailability => report.misses(Quantity::Availability) && !report.availability.is_nan(),
            Self::NotLinearizable => report.misses(Quantity::NonlinearizableKeys),
        }
    }

    /// Returns the name of the check that found this failure in `report`.
    pub fn check(self, report: &Report) -> String {
        match self {
            Self::Symptom(symptom) => match symptom.judge(report) {
                Some(judge) => judge.to_string(),
                None => symptom.oracle(),
            },
            Self::StaleReads => STALE_READS.into(),
            Self::LowAvailability => AVAILABILITY.into(),
            Self::NotLinearizable => Report::LINEARIZABLE.into(),
        }
    }

    /// Describes what went wrong in `report` in one sentence, with an example.
    pub fn summary(self, report: &Report) -> String {
        let problem = match self {
            Self::Symptom(symptom) => return symptom.cause(report),
            Self::StaleReads => "More gets were stale than the scenario allows",
            Self::LowAvailability => "Fewer requests succeeded than the scenario requires",
            Self::NotLinearizable => "A history is not linearizable",
        };

        match self.violations(report).next() {
            // This sentence already names the problem.
            Some(first) if self == Self::NotLinearizable => first.sentence.clone(),
            Some(first) => format!("{problem}: {}", first.sentence),
            None => problem.into(),
        }
    }

    /// Returns the first violations in `report` that belong to this failure.
    pub fn violations(self, report: &Report) -> impl Iterator<Item = &Violation> {
        let check = self.check(report);
        let violations = report.judgement.violations.iter();
        violations.filter(move |violation| violation.check == check && self.covers(violation))
    }

    /// Returns whether a violation of this failure's check belongs to it. Three symptoms share `Converge`.
    fn covers(self, violation: &Violation) -> bool {
        match self {
            Self::Symptom(Symptom::Diverged) => violation.kind == ViolationKind::Diverged,
            Self::Symptom(Symptom::HintsLeft) => violation.kind == ViolationKind::HintLeft,
            Self::Symptom(Symptom::Unfinished) => false,
            _ => true,
        }
    }
}
