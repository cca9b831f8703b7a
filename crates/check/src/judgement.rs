//! The checkers' results: a verdict for each guarantee, and how often each exemption was used.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::violation::Violation;

/// One of the guarantees in the README. `Display` prints the name used in scenario files, such as
/// `StaysDeleted`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Guarantee {
    /// Every acknowledged write survives, or is superseded by a write whose client had seen it.
    Kept,
    /// A request that was sent once takes effect at most once, and a refused one not at all.
    Once,
    /// A write succeeds if W nodes can be reached.
    Writable,
    /// A read shows all concurrent versions.
    AllShown,
    /// Nothing comes back that was deleted, overwritten or removed.
    StaysDeleted,
}

impl Guarantee {
    /// All guarantees, in README order.
    pub const ALL: [Self; 5] = [
        Self::Kept,
        Self::Once,
        Self::Writable,
        Self::AllShown,
        Self::StaysDeleted,
    ];

    /// Returns the guarantee as a sentence.
    pub fn words(self) -> &'static str {
        match self {
            Self::Kept => "An acknowledged write survives",
            Self::Once => "A write that fails may have been stored, but none takes effect twice",
            Self::Writable => "A write is not refused as long as W nodes can be reached",
            Self::AllShown => "If clients write the same key at the same time, all their versions are kept",
            Self::StaysDeleted => "A deleted key does not come back",
        }
    }

    /// Describes what a violation of the guarantee means.
    pub fn problem(self) -> &'static str {
        match self {
            Self::Kept => "Clients can no longer read an acknowledged write",
            Self::Once => "A write took effect twice, or despite being refused",
            Self::Writable => "A write failed although W nodes could be reached",
            Self::AllShown => "A read is missing one of several concurrent versions",
            Self::StaysDeleted => "Clients read something that had been deleted or replaced",
        }
    }
}

impl fmt::Display for Guarantee {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

/// An availability guarantee beyond [`Guarantee::Writable`]. `Display` prints its name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Service {
    /// A get succeeds if enough nodes can be reached.
    Readable,
    /// After the faults, the cluster sustains the same load as before.
    Recovers,
}

impl Service {
    /// All service guarantees, in report order.
    pub const ALL: &[Self] = &[Self::Readable, Self::Recovers];
}

impl fmt::Display for Service {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

/// Identifies a checker by what it checks. `Display` prints its name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Checker {
    /// A checker that applies to every run.
    Guarantee(Guarantee),
    /// A checker that applies only to the simulator's built-in workloads.
    Service(Service),
}

impl Checker {
    /// Returns what the checker requires, as a sentence.
    pub fn words(self) -> &'static str {
        match self {
            Self::Guarantee(guarantee) => guarantee.words(),
            Self::Service(Service::Readable) => "A get succeeds as long as enough nodes can be reached",
            Self::Service(Service::Recovers) => "After faults, the cluster sustains its load again",
        }
    }

    /// Describes what a violation means.
    pub fn problem(self) -> &'static str {
        match self {
            Self::Guarantee(guarantee) => guarantee.problem(),
            Self::Service(Service::Readable) => "A get failed although enough nodes could be reached",
            Self::Service(Service::Recovers) => "Requests kept failing after the faults had ended",
        }
    }
}

impl fmt::Display for Checker {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Guarantee(guarantee) => guarantee.fmt(f),
            Self::Service(service) => service.fmt(f),
        }
    }
}

/// The verdict of one check. In JSON, the `outcome` field holds the variant.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "outcome", rename_all = "snake_case")]
pub enum CheckResult {
    /// The check found no violation.
    Held {
        /// The number of cases checked, at least 1.
        cases: u64,
    },
    /// The check found at least one violation.
    Broken {
        /// The number of cases checked, including the violations.
        cases: u64,
        /// The number of violations, including those omitted from `examples`.
        violations: u64,
        /// One sentence for each of the first violations.
        examples: Vec<String>,
    },
    /// The run gave the check nothing to decide on.
    NotChecked {
        /// The reason, as a clause such as `no write was acknowledged`.
        why: String,
    },
}

impl CheckResult {
    /// The maximum number of examples kept. Violations beyond that are only counted.
    pub const EXAMPLES_MAX: usize = 20;

    /// Returns the number of cases checked, or 0 for `NotChecked`.
    pub fn cases(&self) -> u64 {
        match self {
            Self::Held { cases } | Self::Broken { cases, .. } => *cases,
            Self::NotChecked { .. } => 0,
        }
    }

    /// Returns the number of violations, which is 0 unless the verdict is `Broken`.
    pub fn violations(&self) -> u64 {
        if let Self::Broken { violations, .. } = self {
            *violations
        } else {
            0
        }
    }

    /// Returns one sentence for each of the first violations.
    pub fn examples(&self) -> &[String] {
        if let Self::Broken { examples, .. } = self {
            examples
        } else {
            &[]
        }
    }

    /// Merges the verdict of the same check in another run.
    fn add(&mut self, other: &Self) {
        let cases = self.cases() + other.cases();
        let violations = self.violations() + other.violations();
        let examples = self.examples().iter().chain(other.examples());

        if violations > 0 {
            *self = Self::Broken {
                cases,
                violations,
                examples: examples.take(Self::EXAMPLES_MAX).cloned().collect(),
            };
        } else if cases > 0 {
            *self = Self::Held { cases };
        } else if self != other {
            *self = Self::NotChecked {
                why: "no run had a case".into(),
            };
        }
    }
}

impl fmt::Display for CheckResult {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Held { cases: 1 } => f.write_str("held (1 case)"),
            Self::Held { cases } => write!(f, "held ({cases} cases)"),
            Self::Broken {
                cases: 1, violations, ..
            } => write!(f, "BROKEN ({violations} of 1 case)"),
            Self::Broken {
                cases, violations, ..
            } => write!(f, "BROKEN ({violations} of {cases} cases)"),
            Self::NotChecked { why } => write!(f, "not checked ({why})"),
        }
    }
}

/// Defines an enum of excuses, with the name and the description of each variant.
macro_rules! excuses {
    ($(#[$doc:meta])* $excuse:ident, $describe:ident; $($variant:ident = $name:literal: $text:literal,)*) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
        #[non_exhaustive]
        pub enum $excuse {
            $(
                #[doc = $text]
                #[serde(rename = $name)]
                $variant,
            )*
        }

        impl $excuse {
            /// All variants, in report order.
            pub const ALL: &[Self] = &[$(Self::$variant),*];

            /// Returns the name that reports use, in snake case.
            pub fn name(self) -> &'static str {
                match self {
                    $(Self::$variant => $name,)*
                }
            }

            /// Returns a description of one sentence, without a final period.
            pub fn $describe(self) -> &'static str {
                match self {
                    $(Self::$variant => $text,)*
                }
            }
        }
    };
}

excuses! {
    /// Why a check did not apply to a case. Unlike an [`Exemption`], it is no limit of a guarantee.
    Skip, reason;
    Unreachable = "unreachable": "A fault kept the needed nodes out of reach",
    TooFewVoters = "too_few_voters": "Too few members were serving, or had the data for the request's \
        options",
    NoResponse = "no_response": "A write's client crashed or could not connect, or its request could not \
        be met",
    DataLost = "data_lost": "A fault had destroyed what a node was to hold or remember",
    ClusterChanged = "cluster_changed": "An operator had changed the members or the number of homes",
    OneValue = "one_value": "An operator had made the bucket keep one value",
    Retried = "retried": "The client had sent the write more than once",
    MayReturn = "may_return": "An exemption allowed a replaced version to return",
    FaultsChanging = "faults_changing": "The faults were changing, and one late request proves nothing",
    SlowTransfer = "slow_transfer": "A large message had extended the request's timeout",
}

excuses! {
    /// A documented limit of Cartwheel that excuses what would otherwise be a violation.
    Exemption, limit;
    RepeatedByClient = "repeated_by_client": "A write that its client retries may take effect twice",
    OneValueBucket = "one_value_bucket": "In a bucket that keeps one value, a write replaces others that its \
        client has not read",
    PrunedPast = "pruned_past": "A version may return after many later actors have written its key",
    LastCopyDestroyed = "last_copy_destroyed": "A write may be lost if its last readable copy is destroyed",
    RolledBack = "rolled_back": "Restoring the whole cluster undoes the writes since the backups",
    OldDataKept = "old_data_kept": "Deleted keys may return from a stale disk that may hold the last \
        copy of a write",
    CoordinatorFailed = "coordinator_failed": "A write may fail if its coordinator fails or is cut off \
        during it",
    DetectionTime = "detection_time": "Nodes need time to notice that a failure has ended",
    ShortTimeout = "short_timeout": "A request fails if its timeout is too short for its messages, disks \
        and unreachable nodes",
    SizeLimit = "size_limit": "A write is refused if its key would become too large",
    Overloaded = "overloaded": "A node refuses requests while its queues are full",
    RivalRings = "rival_rings": "Reads may be stale while nodes use rings that were committed independently",
    HintRefused = "hint_refused": "Only anti-entropy repairs a home for which a hint was refused",
    CopyLost = "copy_lost": "Only anti-entropy replaces a copy or a hint that a fault has destroyed",
}

impl Exemption {
    /// Returns whether this exemption can excuse a violation of `judge`.
    fn limits(self, judge: Checker) -> bool {
        use Guarantee::{AllShown, Kept, Once, StaysDeleted, Writable};
        match self {
            Self::RepeatedByClient => matches!(judge, Checker::Guarantee(Once | StaysDeleted)),
            Self::OneValueBucket => matches!(judge, Checker::Guarantee(Kept | AllShown)),
            Self::PrunedPast | Self::OldDataKept => judge == Checker::Guarantee(StaysDeleted),
            Self::LastCopyDestroyed | Self::RolledBack => {
                matches!(judge, Checker::Guarantee(Kept | AllShown | StaysDeleted))
            }
            Self::CoordinatorFailed
            | Self::DetectionTime
            | Self::ShortTimeout
            | Self::SizeLimit
            | Self::Overloaded => {
                matches!(
                    judge,
                    Checker::Guarantee(Writable) | Checker::Service(Service::Readable)
                )
            }
            // Only oracles use these.
            Self::RivalRings | Self::HintRefused | Self::CopyLost => false,
        }
    }
}

/// The result of [`judge_guarantees`](crate::judge_guarantees), or the sum of several.
#[derive(Clone, Debug, Default, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Judgement {
    /// The verdict for each guarantee.
    pub guarantees: BTreeMap<Guarantee, CheckResult>,
    /// The verdict for each service guarantee. Empty unless [`judge_service`](crate::judge_service) was run.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub service: BTreeMap<Service, CheckResult>,
    /// How often each exemption was used. Unused ones have no entry.
    pub exemptions: BTreeMap<Exemption, u64>,
    /// How many cases the checks skipped, by reason.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub skipped: BTreeMap<Skip, u64>,
    /// Details of the first violations of each check. Omitted from JSON and ignored by `==`.
    #[serde(skip)]
    pub violations: Vec<Violation>,
    /// What became of the plain writes of one run. Omitted from JSON, and ignored by `==` and [`Self::add`].
    #[serde(skip)]
    pub stored: crate::Verdict,
}

impl PartialEq for Judgement {
    fn eq(&self, other: &Self) -> bool {
        let Self {
            guarantees,
            service,
            exemptions,
            skipped,
            violations: _,
            stored: _,
        } = self;
        *guarantees == other.guarantees
            && *service == other.service
            && *exemptions == other.exemptions
            && *skipped == other.skipped
    }
}

impl Judgement {
    /// Returns the broken guarantees, in README order.
    pub fn broken(&self) -> impl Iterator<Item = (Guarantee, &CheckResult)> {
        self.guarantees
            .iter()
            .filter(|(_, result)| result.violations() > 0)
            .map(|(guarantee, result)| (*guarantee, result))
    }

    /// Returns the verdicts for the guarantees, followed by those for the service guarantees.
    pub fn results(&self) -> impl Iterator<Item = (Checker, &CheckResult)> {
        let guarantees = self
            .guarantees
            .iter()
            .map(|(guarantee, result)| (Checker::Guarantee(*guarantee), result));
        let service = self
            .service
            .iter()
            .map(|(service, result)| (Checker::Service(*service), result));
        guarantees.chain(service)
    }

    /// Returns the [verdicts](Self::results) that have violations.
    pub fn failures(&self) -> impl Iterator<Item = (Checker, &CheckResult)> {
        self.results().filter(|(_, result)| result.violations() > 0)
    }

    /// Returns `true` if no checker found a violation. Some may have had no cases to check.
    pub fn is_green(&self) -> bool {
        self.failures().next().is_none()
    }

    /// Counts `uses` more uses of `exemption`.
    pub fn exempt(&mut self, exemption: Exemption, uses: u64) {
        if uses > 0 {
            *self.exemptions.entry(exemption).or_default() += uses;
        }
    }

    /// Counts `cases` more cases that a check skipped.
    pub fn skip(&mut self, reason: Skip, cases: u64) {
        if cases > 0 {
            *self.skipped.entry(reason).or_default() += cases;
        }
    }

    /// Adds the cases, violations and exemptions of another run.
    pub fn add(&mut self, other: &Self) {
        add_results(&mut self.guarantees, &other.guarantees);
        add_results(&mut self.service, &other.service);

        for (exemption, uses) in &other.exemptions {
            self.exempt(*exemption, *uses);
        }
        for (reason, cases) in &other.skipped {
            self.skip(*reason, *cases);
        }
        for violation in &other.violations {
            self.note(violation.clone());
        }
    }

    /// Stores `violation`, unless its check already has [`CheckResult::EXAMPLES_MAX`] of them. Does not change any
    /// verdict.
    pub fn note(&mut self, violation: Violation) {
        if self.violations_of(&violation.check).count() < CheckResult::EXAMPLES_MAX {
            self.violations.push(violation);
        }
    }

    /// Returns the first violations of the check with this name.
    pub fn violations_of<'a>(&'a self, check: &str) -> impl Iterator<Item = &'a Violation> {
        self.violations
            .iter()
            .filter(move |violation| violation.check == check)
    }
}

fn add_results<K: Copy + Ord>(sums: &mut BTreeMap<K, CheckResult>, others: &BTreeMap<K, CheckResult>) {
    for (judge, result) in others {
        sums.entry(*judge)
            .and_modify(|sum| sum.add(result))
            .or_insert_with(|| result.clone());
    }
}

/// Writes one newline-terminated line per checker, and one per exemption or reason to skip that was used.
impl fmt::Display for Judgement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (judge, result) in self.results() {
            write!(f, "{:13} {}: ", judge.to_string(), judge.words())?;
            let is_limited = self.exemptions.keys().any(|exemption| exemption.limits(judge));
            match result {
                CheckResult::Held { .. } if is_limited => writeln!(f, "apart from the exemptions, {result}")?,
                _ => writeln!(f, "{result}")?,
            }
        }

        for (exemption, uses) in &self.exemptions {
            writeln!(
                f,
                "exemption     {uses} {}: {}",
                exemption.name(),
                exemption.limit()
            )?;
        }
        for (skip, cases) in &self.skipped {
            writeln!(f, "skipped       {cases} {}: {}", skip.name(), skip.reason())?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_guarantee_that_held_with_exemptions_says_so() {
        let held = CheckResult::Held { cases: 3 };
        let judgement = Judgement {
            guarantees: [(Guarantee::Kept, held.clone()), (Guarantee::Writable, held)].into(),
            exemptions: [(Exemption::LastCopyDestroyed, 1)].into(),
            ..Judgement::default()
        };
        let text = judgement.to_string();
        assert!(
            text.contains("survives: apart from the exemptions, held (3 cases)"),
            "{text}"
        );
        assert!(text.contains("can be reached: held (3 cases)"), "{text}");
    }

    #[test]
    fn a_sum_is_broken_if_one_run_is_and_unchecked_only_if_all_are() {
        let of = |result| Judgement {
            guarantees: [(Guarantee::Kept, result)].into(),
            exemptions: [(Exemption::SizeLimit, 2)].into(),
            ..Judgement::default()
        };
        let mut sum = Judgement::default();
        let mut add = |result| {
            sum.add(&of(result));
            (
                sum.guarantees[&Guarantee::Kept].to_string(),
                sum.exemptions[&Exemption::SizeLimit],
            )
        };
        let unchecked = CheckResult::NotChecked {
            why: "nobody wrote".into(),
        };
        assert_eq!(add(unchecked.clone()), ("not checked (nobody wrote)".into(), 2));
        assert_eq!(add(CheckResult::Held { cases: 3 }), ("held (3 cases)".into(), 4));
        assert_eq!(add(unchecked).0, "held (3 cases)");
        let broken = CheckResult::Broken {
            cases: 2,
            violations: 1,
            examples: Vec::new(),
        };
        assert_eq!(add(broken).0, "BROKEN (1 of 5 cases)");
    }
}
