//! Coverage-guided fuzzing: a campaign keeps the scenarios that reached something new, and mutates them.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use cartwheel_core::internal::Frozen;

use super::scenario::Scenario;
use crate::report::Counter;
use crate::search::corpus::{self, Mark};
use crate::streams::Stream;

#[expect(deprecated, reason = "programs for earlier releases use the old name")]
#[doc(hidden)]
pub use super::former_names::Kept;
pub use crate::search::corpus::GENERATION;

/// The scenarios whose runs were the first to reach a rare state, or to push a counter to a new power of two.
#[derive(Clone, Debug, Default)]
pub struct Corpus {
    open: corpus::Corpus,
    kept: Vec<KeptScenario>,
}

/// A scenario of a [`Corpus`].
#[derive(Clone, Debug)]
pub struct KeptScenario {
    /// The scenario of the run, with its seed.
    pub scenario: Arc<Scenario>,
    /// A counter and an exponent: the counter reached at least this power of two.
    pub first_to: (Counter, u32),
    /// Whether this campaign found the scenario, rather than an earlier one.
    pub is_new: bool,
}

impl KeptScenario {
    fn of(kept: &corpus::KeptScenario) -> Option<Self> {
        let Mark::Count(counter, power) = kept.first_to else {
            return None;
        };
        let first_to = (Counter::from_open(counter)?, power);
        Some(Self {
            scenario: Arc::new(Scenario::of((*kept.scenario).clone())),
            first_to,
            is_new: kept.is_new,
        })
    }

    /// Returns the name under which [`Corpus::write_new`] saves the scenario.
    pub fn file_name(&self) -> String {
        let (counter, power) = self.first_to;
        Mark::Count(counter.into_open(), power).file_name()
    }
}

impl Corpus {
    /// Loads the scenarios that an earlier campaign saved in `dir`. The corpus is empty if the directory does
    /// not exist. Invalid files are [skipped](Self::skipped).
    pub fn load(dir: &Path) -> Result<Self, String> {
        let open = corpus::Corpus::load(dir)?;
        Ok(Self {
            kept: open.kept().iter().filter_map(KeptScenario::of).collect(),
            open,
        })
    }

    /// Returns the name and error of each file that could not be loaded.
    pub fn skipped(&self) -> &[String] {
        self.open.skipped()
    }

    /// Returns the scenarios that were kept for a [`Counter`], in order of discovery.
    pub fn kept(&self) -> &[KeptScenario] {
        &self.kept
    }

    /// Returns how many (counter, power of two) pairs have been reached.
    pub fn covered(&self) -> usize {
        self.open
            .marks()
            .filter(|mark| matches!(mark, Mark::Count(..)))
            .count()
    }

    /// Writes the scenarios that this campaign found to `dir`, and returns how many there were.
    pub fn write_new(&self, dir: &Path) -> Result<usize, String> {
        self.open.write_new(dir)
    }

    /// Reads back the files written by [`Self::write_new`], lazily
    /// [checking](crate::ScenarioFile::check_copy) one per iteration.
    pub fn check_new(&self, dir: &Path) -> impl Iterator<Item = (PathBuf, Result<(), String>)> {
        self.open.check_new(dir)
    }

    #[deprecated(
        since = "0.1.2",
        note = "drops the additional keys of a mutant; use `fuzz::fuzz_files_with_corpus`"
    )]
    pub fn scenario(&self, seed: u64, fresh: impl FnOnce(u64) -> Scenario) -> Scenario {
        Scenario::of(self.open.scenario(seed, fresh(seed).into_open()))
    }

    #[deprecated(
        since = "0.1.2",
        note = "runs without additional keys; use `fuzz::fuzz_files_with_corpus`"
    )]
    pub fn learn(&mut self, ran: &BTreeMap<u64, BTreeMap<Counter, u64>>, of_seed: impl Fn(u64) -> Scenario) {
        let run = |seed: &u64| {
            let scenario = of_seed(*seed).into_open();
            let report = scenario.run(*seed);
            (scenario, report)
        };
        self.grow(|corpus| corpus.learn(ran.keys().map(run)));
    }

    /// Applies `change` to the open corpus, and converts the scenarios that it added.
    pub(super) fn grow<T>(&mut self, change: impl FnOnce(&mut corpus::Corpus) -> T) -> T {
        let known = self.open.kept().len();
        let result = change(&mut self.open);
        self.kept
            .extend(self.open.kept()[known..].iter().filter_map(KeptScenario::of));
        result
    }
}

/// Returns `base` with mutated faults, some of which may come from `donor`. If `base` is within the fault
/// budget, so is the result.
pub fn mutate(base: &Scenario, donor: &Scenario, stream: &mut Stream) -> Scenario {
    Scenario::of(corpus::mutate(&base.to_open(), &donor.to_open(), stream))
}
