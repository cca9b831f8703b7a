//! The options of `fuzz -- COMMAND`. The crate cartwheel runs it, because it needs a node's ports.

use std::ffi::OsString;
use std::time::Duration;

#[derive(clap::Args)]
#[command(next_help_heading = "Testing your own program")]
pub struct ProgramArgs {
    /// Program to test, in any language; see docs/use/testing-any-language.md.
    ///
    /// Without a scenario, each seed generates outages, wrong clocks and bursts of the program's visits.
    #[arg(last = true, conflicts_with_all = ["swarm", "flaw", "digests", "triage", "details", "WhyArgs"])]
    pub command: Vec<OsString>,
    /// Probability that a visit is cut off before each request but its first, as if it had crashed.
    ///
    /// The default scenarios also crash visits between two writes, unless this is 0.
    #[arg(long, requires = "command", default_value = "0.05", value_name = "P", value_parser = probability)]
    pub crashes: f64,
    /// Real time that a visit may take between two requests; the program gets six times as long to start.
    #[arg(long, requires = "command", default_value = "10s", value_name = "TIME", value_parser = humantime::parse_duration)]
    pub patience: Duration,
    /// Do not fail if a visit sends a request that nodes reject.
    #[arg(long, requires = "command")]
    pub allow_invalid_requests: bool,
    /// Do not fail if this visit never sends a request; can be repeated.
    #[arg(long, requires = "command", value_name = "VISIT")]
    pub allow_no_requests: Vec<String>,
    /// Make every run long: it begins with this many visits. By default, one run in 19 begins with 450.
    #[arg(long, requires = "command", value_name = "N")]
    pub visits_per_run: Option<u32>,
    /// Start the program anew for each run, if it cannot forget its state on `reset`.
    #[arg(long, requires = "command")]
    pub isolate: bool,
    /// Copy all that the program prints to standard error.
    #[arg(long, requires = "command")]
    pub show_output: bool,
}

fn probability(text: &str) -> Result<f64, &'static str> {
    text.parse()
        .ok()
        .filter(|value| (0.0..1.0).contains(value))
        .ok_or("expected a probability below 1, such as 0.1")
}
