//! Explains a failure for the commands that report one.

use cartwheel_sim::Report;
use cartwheel_sim::internal::Scenario;
use cartwheel_sim::internal::cause::{Cause, Effort};

use super::arguments::threads;
use super::watch;
use crate::common::output::progress_bar;

#[derive(clap::Args, Clone, Copy, Default)]
pub struct WhyArgs {
    /// To explain a failure, run this many seeds with and without each suspected fault; 0 runs none. By default, up to 60 are run,
    /// as many as take a few seconds.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(..=100_000))]
    pub why_seeds: Option<u64>,
}

impl WhyArgs {
    /// Returns `None` if nothing is broken.
    pub fn explain(self, scenario: &Scenario, report: &Report) -> Option<Cause> {
        let bar = progress_bar(None, "{spinner} asking why: {pos} runs, {elapsed}; --why-seeds 0 skips this");
        let may_continue = || {
            bar.inc(1);
            watch::signal().is_none()
        };
        let effort = Effort { seeds: self.why_seeds, threads: threads(None), may_continue: &may_continue };
        let cause = scenario.explain(report, &effort);
        bar.finish_and_clear();
        cause
    }
}

/// A terminal gets lines that fit into it. Programs get one line for each sentence.
pub fn text(cause: &Cause) -> String {
    let Some((_, columns)) = console::Term::stdout().size_checked() else { return cause.to_string() };
    let options = textwrap::Options::new(usize::from(columns).clamp(60, 110))
        .subsequent_indent("     ")
        .break_words(false);
    let options = options.word_splitter(textwrap::WordSplitter::NoHyphenation);
    Vec::from_iter(cause.to_string().lines().map(|line| textwrap::fill(line, &options))).join("\n")
}
