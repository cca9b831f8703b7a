//! The main loop of a campaign, with progress reporting.

use cartwheel_cli::output::{print_progress, progress_bar};
use parking_lot::Mutex;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::time::{Duration, Instant};

use cartwheel_sim::Report;
use cartwheel_sim::fuzz::{Campaign, FailurePolicy, Fuzzer, Shard};
use cartwheel_sim::scenario::Counter;
use cartwheel_sim::text::row;
use cartwheel_sim::triage::FailureKind;
use indicatif::ProgressBar;

use super::Args;
use crate::arguments::{Source, threads};
use crate::watch::{OrderedLines, Watch};

pub fn search(args: &Args, source: &Source<'_>, watch: &Watch) -> Campaign {
    let shard = args.shard.unwrap_or(Shard::WHOLE);
    let seeds = shard.seeds(args.seeds());
    let bar = seeds_bar(args, shard);

    let on_failure = if args.keep_going {
        FailurePolicy::KeepGoing
    } else {
        FailurePolicy::Stop
    };
    let deadline = args.budget.and_then(|budget| Instant::now().checked_add(budget));
    let fuzzer = Fuzzer::new(threads(args.threads), on_failure);
    let digests = Mutex::new(OrderedLines::new(seeds.clone()));

    let run = |seed| {
        let scenario = args.scenario_of_seed(source, seed);
        let print_found = |check: &str| {
            let text = format!("seed {seed} ({check}): {}", args.replay_command(source, seed));
            bar.suspend(|| print_progress(&row("found", text)));
        };

        let run = AssertUnwindSafe(|| watch.run(&format!("seed {seed}"), &scenario, seed));
        let report = catch_unwind(run).unwrap_or_else(|panic| {
            print_found("panic");
            resume_unwind(panic)
        })?;
        if !report.expectations_hold {
            print_found(FailureKind::of_check(&report).check());
        }
        fuzzer.campaign().settings.add(&scenario, &report);
        Some(report)
    };

    // Returns whether to start more seeds.
    let after_each = |report: &Report| {
        if args.digests {
            let mut digests = digests.lock();
            bar.suspend(|| digests.add(report.seed, format!("{} {}", report.seed, report.trace_digest)));
        }
        let mut campaign = fuzzer.campaign();
        // Missed faults can be added up only if all seeds run the same scenario.
        if source.file().is_some() {
            campaign.add_missed_faults(report);
        }
        bar.inc(1);
        bar.set_message(progress(&campaign, bar.elapsed()));
        deadline.is_none_or(|deadline| Instant::now() < deadline)
    };

    watch.during(&bar, || fuzzer.run(seeds, run, after_each));
    bar.finish_and_clear();
    digests.into_inner().finish();
    fuzzer.finish()
}

fn seeds_bar(args: &Args, shard: Shard) -> ProgressBar {
    if args.is_endless() {
        return progress_bar(None, "{spinner} {pos} seeds, {msg}, {elapsed}");
    }
    let total = shard.count(&args.seeds());
    progress_bar(Some(total), "{bar:30} {pos}/{len} seeds, {msg}, {eta} left")
}

fn progress(campaign: &Campaign, took: Duration) -> String {
    let hours = campaign.simulated_hours() / took.as_secs_f64().max(1e-9);
    let reached = campaign.happened.len();
    let all = Counter::ALL.len();
    let failed = campaign.failures.len();
    format!("{hours:.2} simulated h/s, {reached}/{all} counters above 0, {failed} failed")
}
