//! Failure explanations, shared by the commands that report failures.

use std::io::IsTerminal;
use std::time::{Duration, Instant};

use cartwheel_cli::output::progress_bar;
use cartwheel_sim::cause::{Cause, Effort};
use cartwheel_sim::{Report, ScenarioFile};

use crate::arguments::threads;
use crate::watch;

#[derive(clap::Args, Clone, Copy, Default)]
pub struct WhyArgs {
    /// Number of seeds to run with and without each suspected fault when explaining a failure; 0 skips this.
    ///
    /// By default, runs as many as take a few seconds, up to 60.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(..=100_000))]
    pub why_seeds: Option<u64>,
}

impl WhyArgs {
    /// Finds the cause of a run's failure. Returns `None` if nothing was violated.
    pub fn explain(self, scenario: &ScenarioFile, report: &Report) -> Option<Cause> {
        let explain = || self.explain_within(scenario, report, Duration::MAX);
        // A terminal has the progress bar.
        if self.why_seeds == Some(0) || std::io::stderr().is_terminal() {
            return explain();
        }
        let activity = "for the cause, by trying other seeds without each fault; --why-seeds 0 skips this";
        watch::with_notice("searching", activity, explain)
    }

    /// Like [`Self::explain`], but omits the sentence about other seeds if they take longer than `time`. An
    /// explicit `--why-seeds` has no time limit.
    pub fn explain_within(self, scenario: &ScenarioFile, report: &Report, time: Duration) -> Option<Cause> {
        let bar = progress_bar(
            None,
            "{spinner} trying other seeds to find the cause: {pos} runs, {elapsed}; --why-seeds 0 skips this",
        );
        let began = Instant::now();
        let may_continue = || {
            bar.inc(1);
            watch::signal().is_none() && (self.why_seeds.is_some() || began.elapsed() < time)
        };

        let seeds = match self.why_seeds {
            None if time.is_zero() => Some(0),
            seeds => seeds,
        };
        let effort = Effort {
            seeds,
            threads: threads(None),
            may_continue: &may_continue,
        };
        let cause = scenario.explain(report, &effort);
        bar.finish_and_clear();
        cause
    }
}
