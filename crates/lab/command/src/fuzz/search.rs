//! The main loop of a campaign, with progress reporting.

use cartwheel_cli::output::{print_progress, progress_bar};
use parking_lot::Mutex;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use cartwheel_campaign::Plan;
use cartwheel_sim::Report;
use cartwheel_sim::fuzz::{Campaign, FailurePolicy, fuzz_and_tally};
use cartwheel_sim::report::SettingsCoverage;
use cartwheel_sim::scenario::Counter;
use cartwheel_sim::text::row;
use cartwheel_sim::triage::FailureKind;

use super::Args;
use crate::arguments::{Source, threads};
use crate::watch::{OrderedLines, Watch};

pub fn search(args: &Args, plan: &Plan, source: &Source<'_>, watch: &Watch) -> Campaign {
    let bar = match plan.count() {
        None => progress_bar(None, "{spinner} {pos} seeds, {msg}, {elapsed}"),
        total => progress_bar(total, "{bar:30} {pos}/{len} seeds, {msg}, {eta} left"),
    };
    let digests = Mutex::new(OrderedLines::new(plan.own_seeds()));
    let settings = Mutex::new(SettingsCoverage::default());
    let failed = AtomicU64::new(0);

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
            failed.fetch_add(1, Ordering::Relaxed);
            print_found(FailureKind::of_check(&report).check());
        }
        settings.lock().add(&scenario, &report);
        Some(report)
    };

    // Returns whether to start more seeds.
    let after_each = |report: &Report, campaign: &mut Campaign| {
        if args.digests {
            let mut digests = digests.lock();
            bar.suspend(|| digests.add(report.seed, format!("{} {}", report.seed, report.trace_digest)));
        }
        // Missed faults can be added up only if all seeds run the same scenario.
        if source.file().is_some() {
            campaign.add_missed_faults(report);
        }
        bar.inc(1);
        bar.set_message(progress(campaign, failed.load(Ordering::Relaxed), bar.elapsed()));
        !plan.is_over()
    };

    let on_failure = FailurePolicy::keep_going_if(args.keep_going);
    let threads = threads(args.threads);
    let campaign = watch.during(&bar, || {
        fuzz_and_tally(plan.own_seeds(), threads, on_failure, run, after_each)
    });
    bar.finish_and_clear();
    digests.into_inner().finish();
    Campaign {
        settings: settings.into_inner(),
        ..campaign
    }
}

fn progress(campaign: &Campaign, failed: u64, took: Duration) -> String {
    let hours = campaign.simulated_hours() / took.as_secs_f64().max(1e-9);
    let reached = campaign.happened.len();
    let all = Counter::ALL.len();
    format!("{hours:.2} simulated h/s, {reached}/{all} counters above 0, {failed} failed")
}
