//! Runs many seeds. Prints `seed digest` for each to standard output, and any problems to standard error.

use std::collections::BTreeMap;
use std::io::{self, Write};
use std::ops::Range;
use std::process::ExitCode;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc;

use cartwheel_check::Judgement;
use cartwheel_madsim::apart;
use cartwheel_madsim::run::{Outcome, run};
use cartwheel_node::PlantedBug;
use clap::Parser;

/// Test the full node on simulated machines, with madsim. Exit status: 0 if all seeds pass, 1 if a seed fails
/// or runs differently the second time.
#[derive(Parser)]
struct Options {
    /// The seeds to run: FROM..TO (excluding TO), or a count starting at 0.
    #[arg(long, default_value = "0..200", value_parser = seeds)]
    seeds: Range<u64>,
    /// Run every seed that is a multiple of this number twice, and check that both runs are identical. 0
    /// disables this.
    #[arg(long, default_value_t = 10)]
    twice: u64,
    /// The number of seeds to run at the same time.
    #[arg(long, default_value_t = std::thread::available_parallelism().map_or(1, usize::from))]
    jobs: usize,
    /// Plant this bug in the node.
    #[arg(long)]
    sabotage: Option<PlantedBug>,
    /// Print everything that happens in each run.
    #[arg(long)]
    trace: bool,
    /// Run this seed in this process, and print the outcome as JSON.
    #[arg(long = apart::ONE, hide = true)]
    one: Option<u64>,
}

fn seeds(text: &str) -> Result<Range<u64>, String> {
    let wrong = || format!("{text:?} is not a range of seeds; expected 0..200 or 200");
    let (from, to) = text.split_once("..").unwrap_or(("0", text));
    Ok(from.parse().map_err(|_| wrong())?..to.parse().map_err(|_| wrong())?)
}

fn main() -> ExitCode {
    let options = Options::parse();
    if let Some(seed) = options.one {
        return run_in_this_process(seed, options.sabotage);
    }

    match campaign(&options) {
        Ok(0) => ExitCode::SUCCESS,
        Ok(_) => ExitCode::FAILURE,
        Err(error) => {
            _ = writeln!(io::stderr(), "error: {error}");
            ExitCode::from(2)
        }
    }
}

/// Runs one seed on behalf of [`apart::run`], which reads the outcome from standard output.
fn run_in_this_process(seed: u64, sabotage: Option<PlantedBug>) -> ExitCode {
    // Nodes with a faulty disk log errors in runs that pass.
    let log = tracing_subscriber::EnvFilter::try_from_default_env().unwrap_or_else(|_| "off".into());
    tracing_subscriber::fmt()
        .with_env_filter(log)
        .with_writer(io::stderr)
        .without_time()
        .init();

    match serde_json::to_writer(io::stdout(), &run(seed, sabotage)) {
        Ok(()) => ExitCode::SUCCESS,
        Err(_) => ExitCode::FAILURE,
    }
}

/// Runs all seeds, and returns how many failed.
fn campaign(options: &Options) -> io::Result<u64> {
    let next = AtomicU64::new(options.seeds.start);
    let (sender, outcomes) = mpsc::channel();

    std::thread::scope(|scope| {
        for _ in 0..options.jobs {
            let sender = sender.clone();
            let next = &next;
            scope.spawn(move || {
                loop {
                    let seed = next.fetch_add(1, Ordering::Relaxed);
                    if !options.seeds.contains(&seed) {
                        return;
                    }
                    let outcome = run_and_check(seed, options);
                    if sender.send((seed, outcome)).is_err() {
                        return;
                    }
                }
            });
        }

        // The report ends when all senders are gone.
        drop(sender);
        report(options, outcomes)
    })
}

/// Runs one seed, once or twice. If two runs differ, the outcome contains a problem.
fn run_and_check(seed: u64, options: &Options) -> io::Result<Outcome> {
    let mut outcome = apart::run(seed, options.sabotage)?;
    if options.twice > 0 && seed.is_multiple_of(options.twice) {
        let again = apart::run(seed, options.sabotage)?;
        if again.digest != outcome.digest {
            let mut lines = outcome.told.lines.iter().zip(&again.told.lines);
            let difference = lines.find(|(one, other)| one != other);
            let problem = format!("the second run differs from the first one: {difference:?}");
            outcome.told.problems.push(problem);
        }
    }
    Ok(outcome)
}

/// Prints the outcomes in seed order, and returns how many failed.
fn report(options: &Options, outcomes: mpsc::Receiver<(u64, io::Result<Outcome>)>) -> io::Result<u64> {
    let mut waiting = BTreeMap::new();
    let mut seed = options.seeds.start;
    let mut red = 0;
    let mut acked = 0;
    let mut packets = 0;
    let mut err = io::stderr();
    let mut judgement = Judgement::default();

    for (finished, outcome) in outcomes {
        waiting.insert(finished, outcome?);
        while let Some(outcome) = waiting.remove(&seed) {
            red += u64::from(!outcome.is_green());
            judgement.add(&outcome.judgement);
            acked += outcome.acked;
            packets += outcome.packets;

            writeln!(io::stdout(), "{seed} {:016x}", outcome.digest)?;
            if options.trace {
                for line in &outcome.told.lines {
                    writeln!(err, "{line}")?;
                }
            }
            for problem in &outcome.told.problems {
                writeln!(err, "seed {seed} is red: {problem}")?;
            }
            seed += 1;
        }
    }

    let seeds = seed - options.seeds.start;
    writeln!(err, "{judgement}build         {}", env!("CARGO_PKG_VERSION"))?;
    writeln!(
        err,
        "{seeds} seeds, {red} red; {acked} writes acknowledged, {packets} packets"
    )?;
    Ok(red)
}
