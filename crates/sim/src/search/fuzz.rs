//! Fuzzing campaigns, which run many seeds in parallel.

use std::collections::BTreeMap;
use std::ops::Range;
use std::panic::{self, AssertUnwindSafe};
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};

use cartwheel_check::Judgement;

use super::corpus::{Corpus, GENERATION};
use crate::report::Report;
use crate::scenario::counter::Counter;
use crate::scenario::file::Scenario;

/// The combined results of a campaign's runs.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Campaign {
    /// The number of seeds that were run.
    pub seeds: u64,
    /// The total simulated time of all runs, in nanoseconds.
    pub simulated_ns: u128,
    /// The total number of events that the simulator executed.
    pub events: u64,
    /// The total number of acknowledged writes.
    pub acked_writes: u64,
    /// The total of each counter over all runs.
    pub happened: BTreeMap<Counter, u64>,
    /// The checkers' verdicts and the applied exemptions, summed over all runs.
    pub judgement: Judgement,
    /// The reports of the runs that failed an expectation, ordered by seed.
    pub failures: Vec<Report>,
    /// The scenarios of the failing runs that were mutants, by seed. The seed alone is not enough to
    /// reproduce these runs.
    pub mutants: BTreeMap<u64, Scenario>,
}

/// What a campaign does when a seed fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FailurePolicy {
    /// Stop, and report only the first failing seed. All seeds before it are run, so that seed does not
    /// depend on the number of threads.
    Stop,
    /// Continue, and keep the report of every failing run.
    KeepGoing,
}

/// The subset of seeds that one of several machines runs: every `of`th seed, starting with the `shard`th.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Shard {
    /// The number of this shard, starting at 1.
    pub shard: u64,
    /// The total number of shards.
    pub of: u64,
}

impl Shard {
    /// The single shard that contains all seeds.
    pub const WHOLE: Self = Self { shard: 1, of: 1 };

    /// Returns the seeds in `all` that belong to this shard.
    pub fn seeds(self, all: Range<u64>) -> impl Iterator<Item = u64> + Clone + Send {
        all.skip(usize::try_from(self.shard - 1).unwrap_or(usize::MAX))
            .step_by(usize::try_from(self.of).unwrap_or(usize::MAX))
    }

    /// Returns the number of seeds in `all` that belong to this shard.
    pub fn count(self, all: &Range<u64>) -> u64 {
        let from_first = all.end.saturating_sub(all.start).saturating_sub(self.shard - 1);
        from_first.div_ceil(self.of)
    }
}

/// Calls `run` for each of `seeds` on `threads` threads. If `run` returns `None`, the campaign stops and that
/// seed does not count.
///
/// `progress` receives the report of each run and returns whether to continue. Which seeds fail does not
/// depend on the number of threads.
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
        // All seeds below the first failing one were run. Which later ones ran depends on thread timing, so
        // drop them.
        campaign.failures.truncate(1);
    }
    campaign
}

/// Like [`fuzz`], but guided by coverage.
///
/// The seeds run in generations. For each seed, `corpus` provides either a new scenario from `fresh` or a
/// mutant of an earlier one. After each generation, the corpus keeps the scenarios that reached something
/// new.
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
    /// Returns the counters whose event occurred in no run.
    pub fn never_happened(&self) -> impl Iterator<Item = Counter> {
        Counter::ALL.iter().copied().filter(|counter| !self.happened.contains_key(counter))
    }

    /// Returns whether the campaign proves nothing even though no seed failed, because it ran no seeds or its
    /// clients made no requests.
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
