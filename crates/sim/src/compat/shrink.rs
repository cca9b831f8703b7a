//! Reduces a failing run to the smallest scenario that fails in the same way.

use std::collections::BTreeSet;
use std::fmt;

use cartwheel_check::{Guarantee, Judge, Violation};
use cartwheel_core::internal::{Frozen, frozen_enum};

use super::scenario::{Scenario, ScenarioFile};
use crate::report::{Promise, Report};
use crate::search::shrink as open;

#[expect(deprecated, reason = "programs for earlier releases call it")]
pub use super::deprecated::shrink;
#[expect(deprecated, reason = "programs for earlier releases use the old name")]
#[doc(hidden)]
pub use super::former_names::Shrunk;

/// Runs a candidate scenario with a seed. Returns whether it fails like the original run, and its report.
pub type Trial<'a> = &'a mut dyn FnMut(&Scenario, u64) -> (bool, Report);

/// The smallest run found for a [`Symptom`].
#[derive(Clone, Debug)]
pub struct ShrinkResult {
    /// The smallest scenario found, with its seed.
    pub scenario: Scenario,
    /// The report of that scenario's run.
    pub report: Report,
    /// The symptom that it shares with the original run.
    pub symptom: Symptom,
    /// The number of runs that shrinking took.
    pub runs: u64,
}

/// The smallest run found for a [`Failure`].
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ShrunkRun {
    /// The complete scenario, with its seed. Use this to reproduce the failure.
    pub file: ScenarioFile,
    /// The base of `file`.
    pub scenario: Scenario,
    /// The report of that scenario's run.
    pub report: Report,
    /// The failure that it shares with the original run.
    pub failure: Failure,
    /// The number of runs that shrinking took.
    pub runs: u64,
}

impl ScenarioFile {
    /// Like [`Self::shrink_failure`], but returns `None` unless the run has a [`Symptom`].
    pub fn shrink(&self, seed: u64, may_continue: &dyn Fn() -> bool) -> Option<ShrinkResult> {
        let symptom = Symptom::of(&self.run(seed))?;
        let ShrunkRun {
            scenario,
            report,
            runs,
            ..
        } = self.shrink_failure(seed, may_continue)?;
        Some(ShrinkResult {
            scenario,
            report,
            symptom,
            runs,
        })
    }

    /// Shrinks a scenario that fails with `seed`, until nothing more can be removed or `may_continue` returns
    /// `false`. Returns the smallest scenario found, or `None` if the run has a leader or no [`Failure`].
    pub fn shrink_failure(&self, seed: u64, may_continue: &dyn Fn() -> bool) -> Option<ShrunkRun> {
        let open::ShrunkRun {
            scenario,
            report,
            failure,
            runs,
        } = self.to_open().shrink_failure(seed, may_continue)?;
        let file = Self::of(scenario);
        Some(ShrunkRun {
            scenario: file.base.clone(),
            file,
            report,
            failure: Failure::from_open(failure),
            runs,
        })
    }
}

frozen_enum! {
    /// The ways in which a run can violate an invariant. [`Failure`] also covers newer invariants.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    pub enum Symptom for open::Symptom {
        /// An acknowledged write was lost.
        LostWrite,
        /// An oracle found a violation of this invariant.
        Broken(promise: Promise as frozen),
        /// A checker found a violation of this guarantee. `Writable` covers all availability checkers; use
        /// [`Symptom::judge`] to tell them apart.
        Guarantee(guarantee: Guarantee),
        /// More keys have diverged replicas at the end of the run than the scenario allows.
        Diverged,
        /// Hints were still undelivered at the end of the run.
        HintsLeft,
        /// The cluster still had unfinished work at the end of the run.
        Unfinished,
    }
}

impl Symptom {
    /// Returns the most serious symptom in `report` that this type can represent.
    pub fn of(report: &Report) -> Option<Self> {
        open::Symptom::all_in(report).find_map(Self::from_open)
    }

    /// Returns whether `report` has this symptom. Lost writes and diverged keys count only above the
    /// scenario's limits.
    pub fn is_in(self, report: &Report) -> bool {
        self.into_open().is_in(report)
    }

    /// Returns the name of the oracle that detects this symptom.
    pub fn oracle(self) -> String {
        self.into_open().oracle()
    }

    /// Returns the names of all oracles and checkers.
    pub fn oracles() -> BTreeSet<String> {
        Promise::oracles()
    }

    /// Returns the names of the oracles and checkers that found a problem in `report`.
    pub fn seen_by(report: &Report) -> BTreeSet<String> {
        open::Symptom::seen_by(report)
    }

    /// Returns the first checker that found this symptom in `report`.
    pub fn judge(self, report: &Report) -> Option<Judge> {
        self.into_open().judge(report)
    }

    /// Explains what went wrong in `report`, with the oracle and an example.
    pub fn cause(self, report: &Report) -> String {
        self.into_open().cause(report)
    }
}

impl fmt::Display for Symptom {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.into_open().fmt(f)
    }
}

/// A failure that can be explained and shrunk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Failure {
    /// An invariant or guarantee was violated.
    Symptom(Symptom),
    /// More gets were stale than `stale_reads_max` allows.
    StaleReads,
    /// Fewer requests succeeded than `availability_min` requires.
    LowAvailability,
    /// A failure that the other variants cannot represent. [`Failure::check`] returns its name.
    Other(OtherFailure),
}

/// A failure that is newer than the variants of [`Failure`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OtherFailure(open::Failure);

impl Failure {
    /// Returns the most serious failure in `report`. An expected event that did not occur does not count.
    pub fn of(report: &Report) -> Option<Self> {
        open::Failure::of(report).map(Self::from_open)
    }

    /// Returns whether `report` has this failure.
    pub fn is_in(self, report: &Report) -> bool {
        self.into_open().is_in(report)
    }

    /// Returns the name of the check that found the failure in `report`.
    pub fn check(self, report: &Report) -> String {
        self.into_open().check(report)
    }

    /// Describes what went wrong in `report` in one sentence, with an example.
    pub fn summary(self, report: &Report) -> String {
        self.into_open().summary(report)
    }

    /// Returns the first violations behind this failure in `report`.
    pub fn violations(self, report: &Report) -> impl Iterator<Item = &Violation> {
        self.into_open().violations(report)
    }

    fn from_open(failure: open::Failure) -> Self {
        match failure {
            open::Failure::Symptom(symptom) if let Some(symptom) = Symptom::from_open(symptom) => {
                Self::Symptom(symptom)
            }
            open::Failure::StaleReads => Self::StaleReads,
            open::Failure::LowAvailability => Self::LowAvailability,
            _ => Self::Other(OtherFailure(failure)),
        }
    }

    fn into_open(self) -> open::Failure {
        match self {
            Self::Symptom(symptom) => open::Failure::Symptom(symptom.into_open()),
            Self::StaleReads => open::Failure::StaleReads,
            Self::LowAvailability => open::Failure::LowAvailability,
            Self::Other(OtherFailure(failure)) => failure,
        }
    }
}
