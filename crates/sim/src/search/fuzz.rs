//! Fuzzing campaigns, which run many seeds in parallel.

use std::collections::BTreeMap;
use std::ops::Range;
use std::panic::{self, AssertUnwindSafe};
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::{Mutex, MutexGuard};

use cartwheel_check::Judgement;

use crate::explain::text::faults::missed_fault;
use crate::report::pairs::FeaturePairs;
use crate::report::states::ReachedStates;
use crate::report::{Report, SettingsCoverage, Verdict};
use crate::scenario::counter::Counter;
use crate::util::parallel;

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
    /// The pairs of features that occurred together.
    pub pairs: FeaturePairs,
    /// The protocol states that were reached.
    pub states: ReachedStates,
    /// For each fault, the number of seeds in which it was never injected. See [`Self::add_missed_faults`].
    pub missed_faults: BTreeMap<String, u64>,
    /// The same counts, worded for the printed summary.
    pub missed_fault_rows: BTreeMap<String, u64>,
    /// The counts in `happened` that are parts of compound faults, by counter name.
    pub parts_of_faults: BTreeMap<String, u64>,
    /// In leader mode, the number of keys whose histories were checked, and the number that were not
    /// linearizable.
    pub linearizable: (u64, u64),
    /// The number of seeds with a `red` verdict that their scenario expects.
    pub expected_red: u64,
    /// The number of writes that those seeds lost.
    pub expected_losses: u64,
    /// The number of writes that all seeds lost.
    pub lost_writes: u64,
    /// The total number of client requests.
    pub requests: u64,
    /// The number of those that succeeded.
    pub requests_succeeded: u64,
    /// For each seed whose clients were [still failing at the end](Report::final_failures), how they were.
    pub final_failures: BTreeMap<u64, String>,
    /// The highest 99th percentile of any seed for gets and for puts, or `None` if none succeeded.
    pub p99_us_max: [Option<u64>; 2],
    /// The settings of a fork that the runs have read. Only the caller knows the scenarios, and can add to it.
    pub settings: SettingsCoverage,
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

/// Parses `I/N`.
pub fn parse_shard(text: &str) -> Option<Shard> {
    let (shard, of) = text.split_once('/')?;
    let shard = shard.parse().ok()?;
    let of = of.parse().ok()?;
    (1..=of).contains(&shard).then_some(Shard { shard, of })
}

/// Parses `FROM..TO`, or a count of seeds starting at 0. Returns `None` for an empty range.
pub fn parse_seeds(text: &str) -> Option<Range<u64>> {
    let (from, to) = text.split_once("..").unwrap_or(("0", text));
    Some(from.parse().ok()?..to.parse().ok()?).filter(|seeds| !seeds.is_empty())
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
    let fuzzer = Fuzzer::new(threads, on_failure);
    fuzzer.run(seeds, run, progress);
    fuzzer.finish()
}

/// A campaign in progress.
pub struct Fuzzer {
    threads: usize,
    on_failure: FailurePolicy,
    is_stopped: AtomicBool,
    campaign: Mutex<Campaign>,
}

impl Fuzzer {
    /// Creates a campaign that has run no seeds.
    pub fn new(threads: usize, on_failure: FailurePolicy) -> Self {
        Self {
            threads,
            on_failure,
            is_stopped: AtomicBool::new(false),
            campaign: Mutex::default(),
        }
    }

    /// Returns the results so far. They include a run by the time that `progress` receives its report.
    pub fn campaign(&self) -> MutexGuard<'_, Campaign> {
        self.campaign.lock()
    }

    /// Runs `seeds` as described for [`fuzz`].
    pub fn run(
        &self,
        seeds: impl Iterator<Item = u64> + Send,
        run: impl Fn(u64) -> Option<Report> + Sync,
        progress: impl Fn(&Report) -> bool + Sync,
    ) {
        parallel::map(self.threads, self.until_stopped(seeds), |seed| {
            self.run_seed(seed, &run, &progress);
        });
    }

    /// Returns the final results.
    pub fn finish(self) -> Campaign {
        let mut campaign = std::mem::take(&mut *self.campaign());
        campaign.failures.sort_by_key(|report| report.seed);
        if self.on_failure == FailurePolicy::Stop {
            // All seeds below the first failing one were run. Which later ones ran depends on thread timing,
            // so drop them.
            campaign.failures.truncate(1);
        }
        campaign
    }

    /// Yields `seeds` until the campaign stops. Unlike `take_while`, this consumes no seed after the stop.
    fn until_stopped(&self, mut seeds: impl Iterator<Item = u64>) -> impl Iterator<Item = u64> {
        std::iter::from_fn(move || {
            if self.is_stopped.load(Ordering::Relaxed) {
                None
            } else {
                seeds.next()
            }
        })
    }

    fn stop(&self) {
        self.is_stopped.store(true, Ordering::Relaxed);
    }

    fn run_seed(&self, seed: u64, run: impl Fn(u64) -> Option<Report>, progress: impl Fn(&Report) -> bool) {
        // Catch a panic to stop the other threads, and to name the seed.
        let result = panic::catch_unwind(AssertUnwindSafe(|| run(seed).map(Report::into_part_of_campaign)));
        let Ok(Some(report)) = result else {
            self.stop();
            assert!(result.is_ok(), "the run of seed {seed} panicked");
            return;
        };

        self.campaign().add(&report);
        let may_continue = progress(&report);
        let stops_at_failure = !report.expectations_hold && self.on_failure == FailurePolicy::Stop;
        if !may_continue || stops_at_failure {
            self.stop();
        }
    }
}

impl Campaign {
    /// Returns the counters whose event occurred in no run.
    pub fn never_happened(&self) -> impl Iterator<Item = Counter> {
        Counter::ALL
            .iter()
            .copied()
            .filter(|counter| !self.happened.contains_key(counter))
    }

    /// Returns whether the campaign proves nothing even though no seed failed, because it ran no seeds or its
    /// clients made no requests.
    pub fn has_checked_nothing(&self) -> bool {
        self.failures.is_empty()
            && self
                .judgement
                .guarantees
                .values()
                .all(|result| result.cases() == 0)
    }

    /// Returns the total simulated time in hours.
    pub fn simulated_hours(&self) -> f64 {
        self.simulated_ns as f64 / 3.6e12
    }

    /// Counts the faults that a run missed. This is left to the caller, because it only makes sense if all
    /// seeds have the same faults.
    pub fn add_missed_faults(&mut self, report: &Report) {
        for missed in &report.missed_faults {
            *self.missed_faults.entry(missed.to_string()).or_default() += 1;
            *self.missed_fault_rows.entry(missed_fault(missed)).or_default() += 1;
        }
    }

    fn add(&mut self, report: &Report) {
        self.seeds += 1;
        self.simulated_ns += u128::from(report.simulated_ns);
        self.events += report.events;
        self.acked_writes += report.acked_writes;
        self.lost_writes += report.lost_writes;
        self.requests += report.operations();
        self.final_failures
            .extend(report.final_failures().map(|failures| (report.seed, failures)));

        self.judgement.add(&report.judgement);
        self.pairs.add(&report.measurements.pairs);
        self.states.add(report.measurements.states());

        for (counter, count) in report.counters.clone() {
            *self.happened.entry(counter).or_default() += count;
        }
        for (name, count) in &report.measurements.parts_of_faults {
            *self.parts_of_faults.entry(name.clone()).or_default() += count;
        }

        for (max, requests) in self.p99_us_max.iter_mut().zip([report.gets, report.puts]) {
            self.requests_succeeded += requests.succeeded;
            if requests.succeeded > 0 {
                *max = (*max).max(Some(requests.latency.p99_us));
            }
        }
        if let Some(result) = report.oracles.get(Report::LINEARIZABLE) {
            let (checked, violated) = &mut self.linearizable;
            *checked += result.cases();
            *violated += result.violations();
        }

        if !report.expectations_hold {
            self.failures.push(report.clone());
        } else if report.verdict == Verdict::Red {
            self.expected_red += 1;
            self.expected_losses += report.lost_writes;
        }
    }
}
