//! Names the way in which a run fails, whether it breaks a promise or misses a limit of its scenario.

use cartwheel_check::{Violation, ViolationKind};

use super::Symptom;
use crate::explanation::report::{AVAILABILITY, Report, STALE_READS};

/// A failure that can be explained and shrunk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Failure {
    Symptom(Symptom),
    /// More gets were stale than `stale_reads_max` allows.
    StaleReads,
    /// Fewer requests succeeded than `availability_min` demands.
    LowAvailability,
    /// The history of a key is not linearizable, although the scenario expects that.
    NotLinearizable,
}

impl Failure {
    /// Returns the most serious failure of `report`. An event that did not happen as expected is none.
    pub fn of(report: &Report) -> Option<Self> {
        let of_limit = || {
            [Self::NotLinearizable, Self::StaleReads, Self::LowAvailability]
                .into_iter()
                .find(|it| it.is_in(report))
        };
        Symptom::of(report).map(Self::Symptom).or_else(of_limit)
    }

    pub fn is_in(self, report: &Report) -> bool {
        match self {
            Self::Symptom(symptom) => symptom.is_in(report),
            Self::StaleReads => report.misses(STALE_READS),
            Self::LowAvailability => report.misses(AVAILABILITY) && !report.availability.is_nan(),
            Self::NotLinearizable => report.misses(Report::LINEARIZABLE),
        }
    }

    /// Returns the name of the check that has found the failure in `report`.
    pub fn check(self, report: &Report) -> String {
        match self {
            Self::Symptom(symptom) => {
                symptom.judge(report).map_or_else(|| symptom.oracle(), |it| it.to_string())
            }
            Self::StaleReads => STALE_READS.into(),
            Self::LowAvailability => AVAILABILITY.into(),
            Self::NotLinearizable => Report::LINEARIZABLE.into(),
        }
    }

    /// Says in one sentence what went wrong in `report`, with an example.
    pub fn summary(self, report: &Report) -> String {
        let problem = match self {
            Self::Symptom(symptom) => return symptom.cause(report),
            Self::StaleReads => "More gets were stale than the scenario allows",
            Self::LowAvailability => "Fewer requests succeeded than the scenario demands",
            Self::NotLinearizable => {
                return self
                    .violations(report)
                    .next()
                    .map_or("A history is not linearizable".into(), |it| it.sentence.clone());
            }
        };
        self.violations(report).next().map_or(problem.into(), |it| format!("{problem}: {}", it.sentence))
    }

    /// Returns the first cases of the failure in `report`.
    pub fn violations(self, report: &Report) -> impl Iterator<Item = &Violation> {
        let check = self.check(report);
        report.judgement.violations.iter().filter(move |it| {
            it.check == check
                && match self {
                    Self::Symptom(Symptom::Diverged) => it.kind == ViolationKind::Diverged,
                    Self::Symptom(Symptom::HintsLeft) => it.kind == ViolationKind::HintLeft,
                    Self::Symptom(Symptom::Unfinished) => false,
                    _ => true,
                }
        })
    }
}
