//! `cartwheel replay` runs a scenario or a recording up to a given time, and shows the state of the nodes.

use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::{anyhow, bail};
use cartwheel_cli::files::{Readers, protect_scenario};
use cartwheel_cli::output::{CommandResult, print_report};
use cartwheel_core::flaw::Flaw;
use cartwheel_sim::replay::Question;

use crate::arguments::{flaws, refuse_leader};
use crate::flight;
use crate::flight::TimeArg;
use crate::record::TraceArgs;
use crate::settings::{ScenarioPath, Settings};

#[derive(clap::Args)]
#[command(
    after_help = "Exit status: 0 if the state was shown, 1 if a recorded node behaves differently in the \
         replay, 2 on bad input."
)]
pub struct Args {
    #[command(flatten)]
    scenario: ScenarioPath,
    #[command(flatten)]
    settings: Settings,
    /// Replay flight recordings of real nodes instead of a scenario.
    ///
    /// The directories, such as the data directories of several nodes, are searched recursively. Every input
    /// is re-executed and every output is compared with the recording.
    #[arg(long, value_name = "DIR", num_args = 1.., conflicts_with_all = ["any_scenario", "set", "seed", "flaw"])]
    pub flight: Vec<PathBuf>,
    /// Random seed. Defaults to the seed in the file, or 1.
    #[arg(long)]
    seed: Option<u64>,
    /// Plant a known bug in every node to see its effects.
    ///
    /// Most are bugs that other systems have had, and some were Cartwheel's own. `cartwheel sim list museum`
    /// describes them.
    #[arg(long, value_parser = flaws())]
    flaw: Option<Flaw>,
    /// Simulated time at which to stop, such as 2.31s, 850ms or `1m 3s`. Defaults to the end of the run.
    ///
    /// With --flight, either an offset from the start of the earliest recording or a date such as
    /// 2026-11-28T20:13:01.5Z.
    #[arg(long, value_name = "TIME")]
    pub until: Option<TimeArg>,
    /// Start time of the report or trace with --flight. Defaults to 30 s before its end.
    #[arg(long, value_name = "TIME", conflicts_with = "any_scenario")]
    pub since: Option<TimeArg>,
    /// Show the state of this key, such as carts/cart-1. Without --flight, defaults to an overview of all
    /// keys.
    #[arg(long)]
    pub key: Option<String>,
    /// Only show this node, such as n3.
    #[arg(long)]
    pub node: Option<String>,
    /// Print the result as JSON.
    #[arg(long)]
    pub json: bool,
    /// With --flight, write an HTML report with a space-time diagram of all nodes' inputs and outputs.
    ///
    /// For a scenario, use `cartwheel sim run --report`.
    #[arg(long, value_name = "FILE", conflicts_with = "any_scenario")]
    pub report: Option<PathBuf>,
    #[command(flatten)]
    trace: TraceArgs,
}

pub fn run(args: &Args) -> CommandResult {
    let trace = args.trace.requested()?;
    if !args.flight.is_empty() {
        return flight::replay(args, trace);
    }

    let path = args.scenario.required()?;
    protect_scenario(path, &args.trace.trace)?;
    let scenario = args.settings.load(path)?;
    refuse_leader(&scenario, "`cartwheel replay`")?;
    let seed = args.seed.or(scenario.seed).unwrap_or(1);

    let until = match args.until {
        Some(TimeArg::WallClock(_)) => {
            bail!("--until: simulated time has no date; expected a time such as 2.31s");
        }
        Some(TimeArg::SinceStart(span)) => Some(span),
        None => None,
    };
    let question = Question {
        until,
        key: args.key.clone(),
        node: args.node.clone(),
    };

    let scenario = scenario.with_flaw(args.flaw);
    let (situation, recording) = scenario
        .replay(seed, &question)
        .map_err(|error| anyhow!("{}, seed {seed}: {error}", path.display()))?;
    print_report(&situation, args.json);
    if let Some(trace) = trace {
        trace.write(&recording, Readers::Anyone)?;
    }
    Ok(ExitCode::SUCCESS)
}
