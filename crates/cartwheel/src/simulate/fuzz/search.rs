//! The main loop of a campaign, with progress reporting.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;
use std::time::{Duration, Instant};

use cartwheel_sim::Report;
use cartwheel_sim::internal::corpus::Corpus;
use cartwheel_sim::internal::fuzz::{Campaign, FailurePolicy, Shard, fuzz, fuzz_with_corpus};
use cartwheel_sim::internal::text::row;
use cartwheel_sim::internal::triage::FailureKind;
use cartwheel_sim::internal::{Counter, ReachedStates, Scenario};
use cartwheel_sim::report::FeaturePairs;

use super::Args;
use crate::common::output::{print_progress, progress_bar};
use crate::simulate::arguments::threads;
use crate::simulate::watch::{OrderedLines, Watch};

/// Totals across all runs that [`Campaign`] does not track.
#[derive(Default)]
pub struct Totals {
    simulated_ns: u128,
    failures: u64,
    counters: BTreeSet<Counter>,
    pub pairs: FeaturePairs,
    pub states: ReachedStates,
    /// For each fault in the scenario, the number of seeds in which it was never injected.
    pub missed_faults: BTreeMap<String, u64>,
    /// In leader mode, the number of keys whose histories were checked, and the number that were not
    /// linearizable.
    pub linearizable: (u64, u64),
    /// The number of seeds with a `red` verdict that their scenario expects.
    pub expected_red: u64,
    /// The number of writes that those seeds lost.
    pub expected_losses: u64,
    pub lost_writes: u64,
    pub parts_of_faults: BTreeMap<String, u64>,
    pub requests: u64,
    pub requests_succeeded: u64,
    /// The highest 99th percentile of any seed, or `None` if no request of this kind succeeded.
    pub get_p99_us_max: Option<u64>,
    pub put_p99_us_max: Option<u64>,
}

pub fn search(
    args: &Args,
    scenario: Option<&Scenario>,
    corpus: Option<&mut Corpus>,
    watch: &Watch,
) -> (Campaign, Totals) {
    let shard = args.shard.unwrap_or(Shard::WHOLE);
    let seeds = shard.seeds(args.seeds());
    let bar = if args.is_endless() {
        progress_bar(None, "{spinner} {pos} seeds, {msg}, {elapsed}")
    } else {
        progress_bar(Some(shard.count(&args.seeds())), "{bar:30} {pos}/{len} seeds, {msg}, {eta} left")
    };
    let on_failure = if args.keep_going { FailurePolicy::KeepGoing } else { FailurePolicy::Stop };
    let end = args.budget.and_then(|budget| Instant::now().checked_add(budget));
    let totals = Mutex::new(Totals::default());
    let threads = threads(args.threads);
    let new_scenario = |seed| args.scenario_of_seed(scenario, seed);
    let digests = Mutex::new(OrderedLines::new(seeds.clone()));
    let run = |scenario: &Scenario, seed| {
        let report = watch.run(&format!("seed {seed}"), scenario, seed)?;
        if !report.expectations_hold {
            // A mutant's file is only written at the end.
            let is_mutant = *scenario != new_scenario(seed);
            let replay = if is_mutant { "a mutant".into() } else { args.replay_command(None, seed) };
            let kind = FailureKind::of_check(&report);
            bar.suspend(|| {
                print_progress(&row("found", format!("seed {seed} ({}): {replay}", kind.check())));
            });
        }
        Some(report)
    };
    let after_each = |report: &Report| {
        if args.digests
            && let Ok(mut digests) = digests.lock()
        {
            bar.suspend(|| digests.add(report.seed, format!("{} {}", report.seed, report.trace_digest)));
        }
        if let Ok(mut totals) = totals.lock() {
            totals.add(report);
            // In the swarm, each seed has different faults.
            for sentence in
                report.missed_faults.iter().filter(|_| scenario.is_some() && args.corpus.is_none())
            {
                *totals.missed_faults.entry(sentence.clone()).or_default() += 1;
            }
            bar.inc(1);
            bar.set_message(totals.progress(bar.elapsed()));
        }
        end.is_none_or(|end| Instant::now() < end)
    };
    let campaign = watch.during(&bar, || match corpus {
        Some(corpus) => fuzz_with_corpus(seeds, threads, on_failure, corpus, new_scenario, run, after_each),
        None => fuzz(seeds, threads, on_failure, |seed| run(&new_scenario(seed), seed), after_each),
    });
    bar.finish_and_clear();
    digests.into_inner().into_iter().for_each(OrderedLines::finish);
    (campaign, totals.into_inner().unwrap_or_default())
}

impl Totals {
    fn add(&mut self, report: &Report) {
        self.simulated_ns += u128::from(report.simulated_ns);
        self.failures += u64::from(!report.expectations_hold);
        if report.expectations_hold && report.verdict == "red" {
            self.expected_red += 1;
            self.expected_losses += report.lost_writes;
        }
        self.lost_writes += report.lost_writes;
        for (name, count) in &report.measurements.parts_of_faults {
            *self.parts_of_faults.entry(name.clone()).or_default() += count;
        }
        self.pairs.add(&report.measurements.pairs);
        self.states.add(report.measurements.states());
        self.counters.extend(report.counts().into_keys());
        self.requests += report.operations();
        self.requests_succeeded += report.gets.succeeded + report.puts.succeeded;
        for (max, requests) in
            [(&mut self.get_p99_us_max, report.gets), (&mut self.put_p99_us_max, report.puts)]
        {
            *max = (*max).max((requests.succeeded > 0).then_some(requests.latency.p99_us));
        }
        if let Some(ruling) = report.oracles.get(Report::LINEARIZABLE) {
            self.linearizable.0 += ruling.cases();
            self.linearizable.1 += ruling.violations();
        }
    }

    fn progress(&self, took: Duration) -> String {
        let hours = self.simulated_ns as f64 / 3.6e12 / took.as_secs_f64().max(1e-9);
        let reached = self.counters.len();
        let all = Counter::ALL.len();
        format!("{hours:.2} simulated h/s, {reached}/{all} counters above 0, {} failed", self.failures)
    }
}
