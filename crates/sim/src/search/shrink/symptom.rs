use std::collections::BTreeSet;
use std::fmt;

use cartwheel_check::{Guarantee, Judge, Ruling};

use crate::explanation::report::{DIVERGED_KEYS, LOSSES, Report, describe_copies};
use crate::explanation::words::plural;
use crate::internal::Promise;

/// The ways in which a run can fail, most serious first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Symptom {
    /// An acknowledged write was lost (`NoLostAck`).
    LostWrite,
    /// An oracle found a violation of this invariant.
    Broken(Promise),
    /// A checker found a violation of this guarantee. An oracle's violation ranks higher, because it is
    /// closer to the cause. `Writable` represents all availability checkers; [`Symptom::judge`] tells them
    /// apart.
    Guarantee(Guarantee),
    /// More keys than the scenario allows have replicas that differ at the end of the run.
    Diverged,
    /// Hints were still undelivered at the end of the run.
    HintsLeft,
    /// Other work was still unfinished at the end of the run.
    Unfinished,
}

impl Symptom {
    pub(crate) fn all() -> Vec<Self> {
        let mut all = vec![Self::LostWrite];
        for is_universal in [true, false] {
            let promises = Promise::ALL.iter().filter(|promise| promise.is_universal() == is_universal);
            all.extend(promises.copied().map(Self::Broken));
        }
        all.extend(Guarantee::ALL.map(Self::Guarantee));
        all.extend([Self::Diverged, Self::HintsLeft, Self::Unfinished]);
        all
    }

    /// Returns the name of the oracle or guarantee that reports this symptom.
    pub fn oracle(self) -> String {
        match self {
            Self::LostWrite => "NoLostAck".into(),
            Self::Broken(promise) => promise.to_string(),
            Self::Guarantee(guarantee) => guarantee.to_string(),
            Self::Diverged | Self::HintsLeft | Self::Unfinished => "Converge".into(),
        }
    }

    /// Returns the names of the oracles and checkers that found a problem in `report`.
    pub fn seen_by(report: &Report) -> BTreeSet<String> {
        let oracles = Self::all()
            .into_iter()
            .filter(|symptom| symptom.is_in(report) && !matches!(symptom, Self::Guarantee(_)));
        oracles
            .map(Self::oracle)
            .chain(report.judgement.convictions().map(|(judge, _)| judge.to_string()))
            .collect()
    }

    /// Returns the first checker that found this symptom in `report`.
    pub fn judge(self, report: &Report) -> Option<Judge> {
        self.conviction(report).map(|(judge, _)| judge)
    }

    fn conviction(self, report: &Report) -> Option<(Judge, &Ruling)> {
        report.judgement.convictions().find(|(judge, _)| match judge {
            Judge::Guarantee(guarantee) => self == Self::Guarantee(*guarantee),
            _ => self == Self::Guarantee(Guarantee::Writable),
        })
    }

    /// Returns the most serious symptom in `report`. An expected event that did not occur is not a symptom.
    pub fn of(report: &Report) -> Option<Self> {
        Self::all().into_iter().find(|symptom| symptom.is_in(report))
    }

    /// Returns whether `report` shows this symptom. Lost writes and diverged keys count only above the
    /// scenario's limits.
    pub fn is_in(self, report: &Report) -> bool {
        match self {
            Self::LostWrite => report.lost_writes > 0 && report.misses(LOSSES),
            Self::Broken(promise) => report.violations_of(promise).is_some_and(|broken| broken.count > 0),
            Self::Guarantee(_) => self.judge(report).is_some(),
            Self::Diverged => report.misses(DIVERGED_KEYS),
            Self::HintsLeft => report.hints_left > 0,
            Self::Unfinished => !report.unfinished.is_empty(),
        }
    }

    /// Explains what went wrong in `report` for readers who do not know the code, with the name of the check
    /// and an example.
    pub fn cause(self, report: &Report) -> String {
        let example = self.examples(report).first().map(|example| format!(": {example}")).unwrap_or_default();
        let check = self.judge(report).map_or_else(|| self.oracle(), |judge| judge.to_string());
        format!("{} ({check}){example}", self.problem_in(report))
    }

    /// Describes what went wrong in `report`, without an example.
    pub(crate) fn problem_in(self, report: &Report) -> &'static str {
        self.judge(report).map_or_else(|| self.problem(), Judge::problem)
    }

    fn examples(self, report: &Report) -> Vec<String> {
        match self {
            Self::LostWrite => report.lost.clone(),
            Self::Broken(promise) => {
                report.violations_of(promise).map(|broken| broken.examples).unwrap_or_default()
            }
            Self::Guarantee(_) => {
                self.conviction(report).map(|(_, ruling)| ruling.examples().to_vec()).unwrap_or_default()
            }
            Self::Diverged => {
                report.diverged.iter().map(|key| format!("{}: {}", key.key, describe_copies(key))).collect()
            }
            Self::HintsLeft => vec![plural(report.hints_left, "hint is left", "hints are left")],
            Self::Unfinished => report.unfinished.clone(),
        }
    }

    fn problem(self) -> &'static str {
        match self {
            Self::LostWrite => "An acknowledged write was lost",
            Self::Broken(promise) => promise.problem(),
            Self::Guarantee(guarantee) => guarantee.problem(),
            Self::Diverged => "The copies of a key still differ after all faults have ended",
            Self::HintsLeft => "Nodes still lack writes that they had missed, although all faults have ended",
            Self::Unfinished => "The cluster did not finish its work after all faults had ended",
        }
    }
}

impl fmt::Display for Symptom {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::LostWrite | Self::Broken(_) | Self::Guarantee(_) => f.write_str(&self.oracle()),
            Self::Diverged => f.write_str("Converge: replicas differ"),
            Self::HintsLeft => f.write_str("Converge: hints are left"),
            Self::Unfinished => f.write_str("Converge: something is still in progress"),
        }
    }
}

#[cfg(test)]
mod tests {
    use cartwheel_check::Service;

    use super::*;

    #[test]
    fn a_judge_of_the_service_is_named_as_itself() {
        let mut report = Report::default();
        let ruling = Ruling::Broken { cases: 1, violations: 1, examples: vec!["at n1".into()] };
        report.judgement.service.insert(Service::Readable, ruling);
        let cause = Symptom::of(&report).unwrap().cause(&report);
        assert_eq!(cause, "A get failed although enough nodes could be reached (Readable): at n1");
        assert_eq!(Symptom::seen_by(&report), ["Readable".to_owned()].into());
    }
}
