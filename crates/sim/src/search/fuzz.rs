//! Runs many seeds on many threads.

use std::collections::BTreeMap;
use std::ops::Range;
use std::panic::{self, AssertUnwindSafe};
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};

use cartwheel_check::Judgement;

use super::corpus::{Corpus, GENERATION};
use crate::explanation::report::Report;
use crate::internal::{Counter, Scenario};

/// The results of a campaign: the runs of many seeds.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Campaign {
    pub seeds: u64,
    /// The sum over all runs.
    pub simulated_ns: u128,
    pub events: u64,
    pub acked_writes: u64,
    /// The sums of all counters of the reports.
    pub happened: BTreeMap<Counter, u64>,
    /// The cases that the guarantees had in all runs, and the uses of the exemptions.
    pub judgement: Judgement,
    /// The reports of failed runs, in which an expectation does not hold. They are ordered by seed.
    pub failures: Vec<Report>,
    /// The scenarios of failed runs that were mutants. A seed alone is not enough to repeat these runs.
    pub mutants: BTreeMap<u64, Scenario>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FailurePolicy {
    /// All seeds before the first failing one are run, so the number of threads does not matter.
    Stop,
    /// The report of each failed run is kept.
    KeepGoing,
}

/// The part of the seeds that one of several machines runs: every `of`th seed, beginning with the `shard`th.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Shard {
    /// The number of this part, from 1.
    pub shard: u64,
    /// The number of parts.
    pub of: u64,
}

impl Shard {
    pub const WHOLE: Self = Self { shard: 1, of: 1 };

    pub fn seeds(self, all: Range<u64>) -> impl Iterator<Item = u64> + Clone + Send {
        all.skip(usize::try_from(self.shard - 1).unwrap_or(usize::MAX))
            .step_by(usize::try_from(self.of).unwrap_or(usize::MAX))
    }

    pub fn count(self, all: &Range<u64>) -> u64 {
        let from_first = all.end.saturating_sub(all.start).saturating_sub(self.shard - 1);
        from_first.div_ceil(self.of)
    }
}

/// Calls `run` for each of `seeds`, on `threads` threads. The campaign ends when that returns `None`, and such a seed does not count.
///
/// `progress` gets the report of each run, and returns whether to continue. The number of threads does not matter.
pub fn fuzz(
    seeds: impl Iterator<Item = u64> + Send,
    threads: usize,
    on_failure: FailurePolicy,
    run: impl Fn(u64) -> Option<Report> + Sync,
    progress: impl Fn(&Report) -> bool + Sync,
) -> Campaign {
    let next = Mutex::new(seeds);
    let stop = AtomicBool::new(false);
    let campaign = Mutex::new(Campaign::default());
    let work = || {
        while !stop.load(Ordering::Relaxed) {
            let Some(seed) = next.lock().expect("no thread has panicked with the lock").next() else {
                return;
            };
            let report = panic::catch_unwind(AssertUnwindSafe(|| run(seed))).unwrap_or_else(|_| {
                stop.store(true, Ordering::Relaxed);
                panic!("the run of seed {seed} panicked");
            });
            let Some(report) = report else { return stop.store(true, Ordering::Relaxed) };
            let continues = progress(&report);
            if !continues || (!report.expectations_hold && on_failure == FailurePolicy::Stop) {
                stop.store(true, Ordering::Relaxed);
            }
            campaign.lock().expect("no thread has panicked with the lock").add(report);
        }
    };
    std::thread::scope(|scope| {
        for _ in 0..threads.max(1) {
            scope.spawn(work);
        }
    });
    let mut campaign = campaign.into_inner().expect("no thread has panicked with the lock");
    campaign.failures.sort_by_key(|report| report.seed);
    if on_failure == FailurePolicy::Stop {
        // All seeds below the first failing one were run. Later ones depend on the threads, so they are dropped.
        campaign.failures.truncate(1);
    }
    campaign
}

/// Runs seeds like [`fuzz`], and learns from the runs.
///
/// The seeds run in generations. For each seed, `corpus` provides a scenario: a new one from `fresh`, or a mutant of an
/// earlier one. After each generation, the corpus keeps the scenarios that reached something new.
pub fn fuzz_with_corpus(
    mut seeds: impl Iterator<Item = u64>,
    threads: usize,
    on_failure: FailurePolicy,
    corpus: &mut Corpus,
    fresh: impl Fn(u64) -> Scenario + Sync,
    run: impl Fn(&Scenario, u64) -> Option<Report> + Sync,
    progress: impl Fn(&Report) -> bool + Sync,
) -> Campaign {
    let mut whole = Campaign::default();
    let continues = AtomicBool::new(true);
    while continues.load(Ordering::Relaxed) {
        let generation: Vec<u64> = seeds.by_ref().take(GENERATION).collect();
        if generation.is_empty() {
            break;
        }
        let known = corpus.clone();
        let of_seed = |seed| known.scenario(seed, fresh(seed));
        let reports = Mutex::new(BTreeMap::new());
        let run = |seed| {
            let report = run(&of_seed(seed), seed);
            continues.fetch_and(report.is_some(), Ordering::Relaxed);
            report
        };
        let campaign = fuzz(generation.into_iter(), threads, on_failure, run, |report| {
            reports.lock().expect("no thread has panicked with the lock").insert(report.seed, report.clone());
            let continue_after = progress(report);
            continues.fetch_and(continue_after, Ordering::Relaxed);
            continue_after
        });
        let reports = reports.into_inner().expect("no thread has panicked with the lock");
        corpus.learn(reports.into_iter().map(|(seed, report)| (of_seed(seed), report)));
        let has_failed = !campaign.failures.is_empty();
        for Report { seed, .. } in &campaign.failures {
            let scenario = of_seed(*seed);
            if scenario != fresh(*seed) {
                whole.mutants.insert(*seed, scenario);
            }
        }
        whole.join(campaign);
        if has_failed && on_failure == FailurePolicy::Stop {
            break;
        }
    }
    whole
}

impl Campaign {
    pub fn never_happened(&self) -> impl Iterator<Item = Counter> {
        Counter::ALL.iter().copied().filter(|counter| !self.happened.contains_key(counter))
    }

    /// Such a campaign says nothing, although no seed has failed: it had no seed, or its clients made no request.
    pub fn has_checked_nothing(&self) -> bool {
        self.failures.is_empty() && self.judgement.guarantees.values().all(|ruling| ruling.cases() == 0)
    }

    fn join(&mut self, other: Self) {
        self.seeds += other.seeds;
        self.simulated_ns += other.simulated_ns;
        self.events += other.events;
        self.acked_writes += other.acked_writes;
        for (counter, count) in other.happened {
            *self.happened.entry(counter).or_default() += count;
        }
        self.judgement.add(&other.judgement);
        self.failures.extend(other.failures);
    }

    fn add(&mut self, report: Report) {
        self.join(Self {
            seeds: 1,
            simulated_ns: report.simulated_ns.into(),
            events: report.events,
            acked_writes: report.acked_writes,
            happened: report.counts(),
            judgement: report.judgement.clone(),
            failures: if report.expectations_hold { Vec::new() } else { vec![report] },
            mutants: BTreeMap::new(),
        });
    }
}
