//! What oracles and checkers can find wrong with a run, ranked and put into words.

use std::collections::BTreeSet;
use std::fmt;

use cartwheel_check::{CheckResult, Checker, Guarantee, Service};

use super::failure::Failure;
use crate::report::{Quantity, Report, describe_copies};
use crate::scenario::invariant::Invariant;
use crate::util::words::plural;

/// The ways in which a run can fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Symptom {
    /// An acknowledged write was lost (`NoLostAck`).
    LostWrite,
    /// An oracle found a violation of this invariant.
    Broken(Invariant),
    /// A checker found a violation of this guarantee. `Writable` represents all availability checkers;
    /// [`Symptom::judge`] tells them apart.
    Guarantee(Guarantee),
    /// More keys than the scenario allows have replicas that differ at the end of the run.
    Diverged,
    /// Hints were still undelivered at the end of the run.
    HintsLeft,
    /// Other work was still unfinished at the end of the run.
    Unfinished,
}

/// The symptoms that lead to the best explanations. A broken codec can cause any other symptom, and the rest
/// are ordered from what clients see to what only oracles see.
const LEADING: [Symptom; 15] = [
    Symptom::LostWrite,
    Symptom::Broken(Invariant::CodecTruth),
    Symptom::Broken(Invariant::NoResurrect),
    Symptom::Broken(Invariant::OncePerRequest),
    Symptom::Broken(Invariant::DotUnique),
    Symptom::Broken(Invariant::ClockMonotone),
    Symptom::Broken(Invariant::SiblingBound),
    Symptom::Broken(Invariant::HandoffSafe),
    Symptom::Broken(Invariant::Regular),
    Symptom::Broken(Invariant::QuorumTruth),
    Symptom::Broken(Invariant::HintLive),
    Symptom::Broken(Invariant::Placement),
    Symptom::Broken(Invariant::RingConverge),
    Symptom::Broken(Invariant::Merged),
    Symptom::Diverged,
];

impl Symptom {
    /// Returns the symptoms in `report`, most serious first, and some more than once.
    pub(crate) fn all_in(report: &Report) -> impl Iterator<Item = Self> {
        // A collapse also delays hints and repairs, but what clients see is the failed requests.
        let recovers = report.judgement.service.get(&Service::Recovers);
        let has_collapsed = recovers.is_some_and(|result| result.violations() > 0);
        let collapse = has_collapsed.then_some(Self::Guarantee(Guarantee::Writable));

        let [lost, codec, others @ ..] = LEADING;
        [lost, codec]
            .into_iter()
            .chain(collapse)
            .chain(others)
            .chain(Guarantee::ALL.map(Self::Guarantee))
            .chain(Invariant::ALL.iter().copied().map(Self::Broken))
            .chain([Self::HintsLeft, Self::Unfinished])
            .filter(|symptom| symptom.is_in(report))
    }

    /// Returns the name of the oracle or guarantee that reports this symptom.
    pub fn oracle(self) -> String {
        match self {
            Self::LostWrite => "NoLostAck".into(),
            Self::Broken(invariant) => invariant.to_string(),
            Self::Guarantee(guarantee) => guarantee.to_string(),
            Self::Diverged | Self::HintsLeft | Self::Unfinished => "Converge".into(),
        }
    }

    /// Returns the names of the oracles and checkers that found a problem in `report`.
    pub(crate) fn seen_by(report: &Report) -> BTreeSet<String> {
        let oracles = Self::all_in(report).filter(|symptom| !matches!(symptom, Self::Guarantee(_)));
        oracles
            .map(Self::oracle)
            .chain(report.judgement.failures().map(|(judge, _)| judge.to_string()))
            .collect()
    }

    /// Returns the first checker that found this symptom in `report`.
    pub fn judge(self, report: &Report) -> Option<Checker> {
        self.conviction(report).map(|(judge, _)| judge)
    }

    fn conviction(self, report: &Report) -> Option<(Checker, &CheckResult)> {
        report.judgement.failures().find(|(judge, _)| match judge {
            Checker::Guarantee(guarantee) => self == Self::Guarantee(*guarantee),
            _ => self == Self::Guarantee(Guarantee::Writable),
        })
    }

    /// Returns the most serious symptom in `report`. An expected event that did not occur is not a symptom.
    pub fn of(report: &Report) -> Option<Self> {
        Self::all_in(report).next()
    }

    /// Returns whether `report` shows this symptom. Lost writes and diverged keys count only above the
    /// scenario's limits.
    pub fn is_in(self, report: &Report) -> bool {
        match self {
            Self::LostWrite => report.lost_writes > 0 && report.misses(Quantity::LostWrites),
            Self::Broken(invariant) => report.breaks(invariant),
            Self::Guarantee(_) => self.judge(report).is_some(),
            Self::Diverged => report.misses(Quantity::DivergedKeys),
            Self::HintsLeft => report.hints_left > 0,
            Self::Unfinished => !report.unfinished.is_empty(),
        }
    }

    /// Explains what went wrong in `report` for readers who do not know the code, with the name of the check
    /// and an example.
    pub fn cause(self, report: &Report) -> String {
        let check = Failure::Symptom(self).check(report);
        if let Some(sentence) = &report.measurements.lack_of_progress
            && self == Self::Guarantee(Guarantee::Writable)
            && self.examples(report).first() == Some(sentence)
        {
            return format!("The run tested nothing ({check}): {sentence}");
        }

        let problem = self.problem_in(report);
        match self.examples(report).first() {
            Some(example) if !self.has_many_rules() => format!("{problem} ({check}): {example}"),
            _ => format!("{problem} ({check})"),
        }
    }

    /// Describes what went wrong in `report`, in general terms if possible.
    pub(crate) fn problem_in(self, report: &Report) -> String {
        if self.has_many_rules()
            && let Some(example) = self.examples(report).into_iter().next()
        {
            return example;
        }
        match self.judge(report) {
            Some(judge) => judge.problem().into(),
            None => self.problem().into(),
        }
    }

    /// Returns whether the check covers such different rules that only an example can say what happened.
    fn has_many_rules(self) -> bool {
        use Invariant::{CodecTruth, DurableAck, Expires, QuorumTruth, RingConverge};
        matches!(
            self,
            Self::Broken(CodecTruth | DurableAck | Expires | QuorumTruth | RingConverge)
        )
    }

    fn examples(self, report: &Report) -> Vec<String> {
        match self {
            Self::LostWrite => report.lost.clone(),
            Self::Broken(invariant) => report
                .oracle(invariant)
                .map(|result| result.examples().to_vec())
                .unwrap_or_default(),
            Self::Guarantee(_) => self
                .conviction(report)
                .map(|(_, result)| result.examples().to_vec())
                .unwrap_or_default(),
            Self::Diverged => report
                .diverged
                .iter()
                .map(|key| format!("{}: {}", key.key, describe_copies(key)))
                .collect(),
            Self::HintsLeft => vec![plural(report.hints_left, "hint is left", "hints are left")],
            Self::Unfinished => report.unfinished.clone(),
        }
    }

    fn problem(self) -> &'static str {
        match self {
            Self::LostWrite => "An acknowledged write was lost",
            Self::Broken(invariant) => invariant.problem(),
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

    use super::*;

    #[test]
    fn a_check_with_many_rules_says_which_was_broken() {
        let mut report = Report::default();
        let broken = CheckResult::Broken {
            cases: 1,
            violations: 1,
            examples: vec!["n1 ignored a fence".into()],
        };
        report.oracles.insert(Invariant::DurableAck.to_string(), broken);
        assert_eq!(
            Symptom::of(&report).unwrap().cause(&report),
            "n1 ignored a fence (DurableAck)"
        );
    }

    #[test]
    fn a_judge_of_the_service_is_named_as_itself() {
        let mut report = Report::default();
        let result = CheckResult::Broken {
            cases: 1,
            violations: 1,
            examples: vec!["at n1".into()],
        };
        report.judgement.service.insert(Service::Readable, result);
        let cause = Symptom::of(&report).unwrap().cause(&report);
        assert_eq!(
            cause,
            "A get failed although enough nodes could be reached (Readable): at n1"
        );
        assert_eq!(Symptom::seen_by(&report), ["Readable".to_owned()].into());
    }
}
