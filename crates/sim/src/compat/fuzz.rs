//! Runs many seeds in parallel.

use std::collections::BTreeMap;

use cartwheel_check::Judgement;
use cartwheel_core::internal::Frozen;

use super::checks::released_entries;
use super::corpus::Corpus;
use super::scenario::{Scenario, ScenarioFile};
use crate::internal;
use crate::report::{Counter, Report};
use crate::search::fuzz as open;

#[doc(hidden)]
pub use super::former_names::OnFailure;
pub use crate::search::fuzz::{FailurePolicy, Shard};

/// The combined results of running many seeds.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Campaign {
    /// The number of seeds that were run.
    pub seeds: u64,
    /// The total simulated time, in nanoseconds.
    pub simulated_ns: u128,
    /// The total number of simulated events.
    pub events: u64,
    /// The total number of acknowledged writes.
    pub acked_writes: u64,
    /// The sum of each counter over all runs.
    pub happened: BTreeMap<Counter, u64>,
    /// The combined verdicts and exemption counts of all runs.
    pub judgement: Judgement,
    /// The reports of the runs that failed an expectation, ordered by seed.
    pub failures: Vec<Report>,
    /// The scenarios of the failed runs that were mutants, since a seed alone cannot reproduce those.
    pub mutants: BTreeMap<u64, Scenario>,
}

impl Campaign {
    fn of(campaign: open::Campaign) -> Self {
        let open::Campaign {
            seeds,
            simulated_ns,
            events,
            acked_writes,
            judgement,
            failures,
            ..
        } = campaign;
        let happened = released_entries(&campaign.happened);
        let mutants = campaign
            .mutants
            .into_iter()
            .map(|(seed, mutant)| (seed, Scenario::of(mutant)))
            .collect();

        Self {
            seeds,
            simulated_ns,
            events,
            acked_writes,
            happened,
            judgement,
            failures,
            mutants,
        }
    }

    /// Returns the events that did not occur in any run.
    pub fn never_happened(&self) -> impl Iterator<Item = Counter> {
        Counter::ALL
            .iter()
            .copied()
            .filter(|counter| !self.happened.contains_key(counter))
    }

    /// Returns `true` if the campaign passed vacuously: it ran no seeds, or its clients made no requests.
    pub fn has_checked_nothing(&self) -> bool {
        self.failures.is_empty()
            && self
                .judgement
                .guarantees
                .values()
                .all(|ruling| ruling.cases() == 0)
    }
}

/// Calls `run` for each of `seeds`, on `threads` threads. If `run` returns `None`, the campaign stops and
/// that seed is not counted.
///
/// `progress` receives the report of each run, and returns whether to continue. The results do not depend on
/// the number of threads.
///
/// ```no_run
/// use cartwheel_sim::fuzz::{FailurePolicy, fuzz_by};
///
/// let run = |seed| Some(cartwheel_sim::swarm::file(seed).run(seed));
/// let campaign = fuzz_by(0..100, 2, FailurePolicy::Stop, run, |_| true);
/// assert!(campaign.failures.is_empty());
/// ```
pub fn fuzz_by(
    seeds: impl Iterator<Item = u64> + Send,
    threads: usize,
    on_failure: FailurePolicy,
    run: impl Fn(u64) -> Option<Report> + Sync,
    progress: impl Fn(&Report) -> bool + Sync,
) -> Campaign {
    Campaign::of(open::fuzz(seeds, threads, on_failure, run, progress))
}

/// Like [`fuzz_by`], but coverage-guided. Also returns the complete scenarios of the failed mutants.
///
/// Seeds run in batches, called generations. For each seed, `corpus` provides either a new scenario from
/// `fresh` or a mutant of an earlier one. After each generation, it keeps the scenarios that reached
/// something new.
pub fn fuzz_files_with_corpus(
    seeds: impl Iterator<Item = u64>,
    threads: usize,
    on_failure: FailurePolicy,
    corpus: &mut Corpus,
    fresh: impl Fn(u64) -> ScenarioFile + Sync,
    run: impl Fn(&ScenarioFile, u64) -> Option<Report> + Sync,
    progress: impl Fn(&Report) -> bool + Sync,
) -> (Campaign, BTreeMap<u64, ScenarioFile>) {
    let fresh = |seed| fresh(seed).to_open();
    let run = |scenario: &internal::Scenario, seed| run(&ScenarioFile::of(scenario.clone()), seed);

    let fuzzer = open::Fuzzer::new(threads, on_failure);
    corpus.grow(|corpus| fuzzer.run_with_corpus(seeds, corpus, fresh, run, progress));
    let campaign = fuzzer.finish();

    let mutants = campaign
        .mutants
        .iter()
        .map(|(seed, mutant)| (*seed, ScenarioFile::of(mutant.clone())))
        .collect();
    (Campaign::of(campaign), mutants)
}

#[deprecated(
    since = "0.1.2",
    note = "runs without additional keys; use `fuzz_by` with `ScenarioFile::run`"
)]
pub fn fuzz(
    seeds: impl Iterator<Item = u64> + Send,
    threads: usize,
    on_failure: FailurePolicy,
    scenario: impl Fn(u64) -> Scenario + Sync,
    progress: impl Fn(&Report) -> bool + Sync,
) -> Campaign {
    let run = |seed| Some(scenario(seed).into_open().run(seed));
    fuzz_by(seeds, threads, on_failure, run, progress)
}

#[deprecated(
    since = "0.1.2",
    note = "runs without additional keys; use `fuzz_files_with_corpus`"
)]
pub fn fuzz_with_corpus(
    seeds: impl Iterator<Item = u64>,
    threads: usize,
    on_failure: FailurePolicy,
    corpus: &mut Corpus,
    fresh: impl Fn(u64) -> Scenario + Sync,
    progress: impl Fn(&Report) -> bool + Sync,
) -> Campaign {
    let run = |file: &ScenarioFile, seed| Some(file.base.to_open().run(seed));
    let fresh = |seed| fresh(seed).into();
    let (campaign, _) = fuzz_files_with_corpus(seeds, threads, on_failure, corpus, fresh, run, progress);
    campaign
}

#[doc(hidden)]
#[deprecated(
    since = "0.1.2",
    note = "runs without additional keys; use `fuzz_files_with_corpus`"
)]
pub fn fuzz_with_corpus_by(
    seeds: impl Iterator<Item = u64>,
    threads: usize,
    on_failure: FailurePolicy,
    corpus: &mut Corpus,
    fresh: impl Fn(u64) -> Scenario + Sync,
    run: impl Fn(&Scenario, u64) -> Option<Report> + Sync,
    progress: impl Fn(&Report) -> bool + Sync,
) -> Campaign {
    let run = |file: &ScenarioFile, seed| run(&file.base, seed);
    let fresh = |seed| fresh(seed).into();
    let (campaign, _) = fuzz_files_with_corpus(seeds, threads, on_failure, corpus, fresh, run, progress);
    campaign
}
