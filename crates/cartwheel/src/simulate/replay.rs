//! `cartwheel replay` runs a scenario or a recording up to a given time, and shows the state of the nodes.

use std::path::PathBuf;
use std::process::ExitCode;

use cartwheel_sim::replay::Question;
use cartwheel_sim::scenario::PlantedBug;

use super::arguments::{flaws, refuse_leader};
use super::flight::TimeArg;
use super::record::TraceArgs;
use super::{flight, scenario};
use crate::common::output::{CommandResult, print_report};

#[derive(clap::Args)]
#[command(
    after_help = "Exit status: 0 if the state was shown, 1 if a recorded node behaves differently in the replay, 2 on bad input."
)]
pub struct Args {
    /// The scenario file (TOML), or the name of a built-in scenario.
    #[arg(required_unless_present = "flight")]
    scenario: Option<PathBuf>,
    /// Replay what real nodes recorded, instead of a scenario. The recordings are searched in and below these directories, such as the data
    /// directories of several nodes. Every input is executed again, and every output is compared.
    #[arg(long, value_name = "DIR", num_args = 1.., conflicts_with_all = ["scenario", "seed", "flaw"])]
    flight: Vec<PathBuf>,
    /// The seed for all random choices. The default is the seed in the file, or 1.
    #[arg(long)]
    seed: Option<u64>,
    /// Plant a bug in every node, to see its effects. Real systems of this family had these bugs.
    #[arg(long, value_parser = flaws())]
    flaw: Option<PlantedBug>,
    /// The simulated time at which to stop, such as 2.31s, 850ms or `1m 3s`. The default is the end of the run. With
    /// --flight, the time counts from the start of the earliest recording, or is a date such as 2026-11-28T20:13:01.5Z.
    #[arg(long, value_name = "TIME")]
    until: Option<TimeArg>,
    /// The time at which the report or the trace of --flight begins. The default is 30 s before its end.
    #[arg(long, value_name = "TIME", conflicts_with = "scenario")]
    since: Option<TimeArg>,
    /// Show the state of this key, such as carts/cart-1. Without --flight, the default is an overview of all keys.
    #[arg(long)]
    key: Option<String>,
    /// Show only this node, such as n3.
    #[arg(long)]
    node: Option<String>,
    /// Print the result as JSON.
    #[arg(long)]
    json: bool,
    /// Write an HTML report of --flight to this file, with the inputs and outputs of all nodes in a space-time diagram. For a scenario, use
    /// `cartwheel sim run --report`.
    #[arg(long, value_name = "FILE", conflicts_with = "scenario")]
    report: Option<PathBuf>,
    #[command(flatten)]
    trace: TraceArgs,
}

pub fn run(args: &Args) -> CommandResult {
    let trace = args.trace.requested()?;
    let Some(path) = &args.scenario else {
        let query = flight::Query {
            flight: &args.flight,
            until: args.until,
            since: args.since,
            key: args.key.as_deref(),
            node: args.node.as_deref(),
            json: args.json,
            report: args.report.as_deref(),
        };
        return Ok(flight::replay(&query, trace)?);
    };
    crate::common::files::protect_scenario(path, &args.trace.trace)?;
    let scenario = scenario::load(path)?;
    refuse_leader(&scenario, "`cartwheel replay`")?;
    let seed = args.seed.or(scenario.seed).unwrap_or(1);
    let until = match args.until {
        Some(TimeArg::WallClock(_)) => {
            return Err("--until: simulated time has no date; allowed: a time such as 2.31s".into());
        }
        Some(TimeArg::SinceStart(span)) => Some(span),
        None => None,
    };
    let question = Question { until, key: args.key.clone(), node: args.node.clone() };
    let scenario = scenario.with_bug(args.flaw);
    let (situation, recording) = scenario
        .replay(seed, &question)
        .map_err(|error| format!("{}, seed {seed}: {error}", path.display()))?;
    print_report(&situation, args.json);
    trace.map_or(Ok(()), |trace| trace.write(&recording))?;
    Ok(ExitCode::SUCCESS)
}
