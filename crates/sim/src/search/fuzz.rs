//! Fuzzing campaigns, which run many seeds in parallel.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};

pub use cartwheel_campaign::{FailurePolicy, Shard};
use cartwheel_campaign::{SeedResult, run_seeds};
use cartwheel_check::Judgement;
use parking_lot::Mutex;

use crate::explain::text::faults::missed_fault;
use crate::report::pairs::FeaturePairs;
use crate::report::states::ReachedStates;
use crate::report::{Report, SettingsCoverage, Verdict};
use crate::scenario::counter::Counter;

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

/// Calls `run` for each of `seeds`, which ascend, on `threads` threads. If `run` returns `None`, the campaign stops and
/// that seed does not count.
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
    fuzz_and_tally(seeds, threads, on_failure, run, |report, _| progress(report))
}

/// Like [`fuzz`], but `progress` also receives the totals so far, which include its report, and can add to them. The
/// failures are added at the end.
pub fn fuzz_and_tally(
    seeds: impl Iterator<Item = u64> + Send,
    threads: usize,
    on_failure: FailurePolicy,
    run: impl Fn(u64) -> Option<Report> + Sync,
    progress: impl Fn(&Report, &mut Campaign) -> bool + Sync,
) -> Campaign {
    let campaign = Mutex::new(Campaign::default());
    let is_stopped = AtomicBool::new(false);
    let seeds = seeds.take_while(|_| !is_stopped.load(Ordering::Relaxed));
    let others = (1..threads).map(drop);

    let failures = run_seeds(seeds, (), others, on_failure, |(), seed| {
        let report = run(seed).map(Report::into_part_of_campaign);
        let may_continue = report.as_ref().is_some_and(|report| {
            let mut campaign = campaign.lock();
            campaign.add(report);
            progress(report, &mut campaign)
        });
        is_stopped.fetch_or(!may_continue, Ordering::Relaxed);
        match report {
            Some(report) if !report.expectations_hold => SeedResult::Failed(report),
            _ => SeedResult::Passed,
        }
    });
    Campaign {
        failures,
        ..campaign.into_inner()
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

        if report.expectations_hold && report.verdict == Verdict::Red {
            self.expected_red += 1;
            self.expected_losses += report.lost_writes;
        }
    }
}
