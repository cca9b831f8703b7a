//! `cartwheel real` runs scenarios on real nodes.

mod comparison;

use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Result, anyhow, bail};
use cartwheel_cli::build::warn_if_slow;
use cartwheel_cli::files::{name_of_run, protect_scenario};
use cartwheel_cli::output::{CommandResult, print_progress, print_report, success_if};
use cartwheel_cli::provenance;
use cartwheel_lab::history;
use cartwheel_lab::operations::OperationsFile;
use cartwheel_real::{NetworkKind, Options, PlayError, Report, check, play};
use cartwheel_sim::scenario::Span;
use cartwheel_sim::{OperationRow, ScenarioFile};
use parking_lot::Mutex;
use tempfile::TempDir;

use self::comparison::Comparison;

#[derive(clap::Args)]
#[command(after_help = "Exit status: 0 if all runs pass, 1 if any fails, 2 if a scenario could not be run.")]
pub struct Args {
    /// Scenario files (TOML) or names of built-in scenarios, run one after another.
    #[arg(required = true)]
    scenarios: Vec<PathBuf>,
    #[command(flatten)]
    settings: cartwheel_lab::settings::Settings,
    /// Seeds to run, as FROM..TO (excluding TO) or as a count starting from 0.
    #[arg(long, value_parser = cartwheel_lab::arguments::seeds, conflicts_with_all = ["seed", "times"])]
    seeds: Option<std::ops::Range<u64>>,
    /// Random seed for clients and faults. Defaults to the seed in the file, or 1.
    #[arg(long)]
    seed: Option<u64>,
    /// Number of runs per scenario, with consecutive seeds.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..))]
    times: u64,
    /// New or empty directory for the nodes' configuration, logs and data. Defaults to a temporary directory,
    /// which is kept if a run fails.
    #[arg(long)]
    dir: Option<PathBuf>,
    /// Override the scenario's duration. This disables the check that the expected events happened.
    #[arg(long, value_name = "TIME", value_parser = humantime::parse_duration)]
    duration: Option<std::time::Duration>,
    /// Run all nodes on 127.0.0.1, without network namespaces.
    #[arg(long)]
    loopback: bool,
    /// Binary to run the nodes with. Defaults to this binary.
    #[arg(long, value_name = "BINARY")]
    binary: Option<PathBuf>,
    /// Test an upgrade: start the nodes with this binary, and switch each to --binary when it restarts.
    #[arg(long, value_name = "BINARY")]
    upgrade_from: Option<PathBuf>,
    /// Also simulate each run and print both sets of results side by side; does not affect the exit status.
    #[arg(long)]
    compare: bool,
    /// Write one row per client operation to this .parquet or .csv file, overwriting it if it exists.
    #[arg(long, value_name = "FILE")]
    operations: Option<PathBuf>,
    /// Write all requests, responses and final reads to this file as a Jepsen history, overwriting it if it
    /// exists.
    #[arg(long, value_name = "FILE.edn")]
    history: Option<PathBuf>,
    /// Print each report as JSON.
    #[arg(long)]
    json: bool,
}

pub fn run(args: &Args) -> CommandResult {
    let times = args
        .seeds
        .as_ref()
        .map_or(args.times, |seeds| seeds.end - seeds.start);
    check_outputs(args, &args.scenarios, times)?;

    let mut scenarios = Vec::new();
    for path in &args.scenarios {
        scenarios.push(with_duration(args.settings.load(path)?, args.duration));
    }

    let network = choose_network(args);
    warn_if_slow();

    let mut all_green = true;
    for scenario in &scenarios {
        let first = args.seed.or(scenario.seed).unwrap_or(1);
        for seed in args.seeds.clone().unwrap_or(first..first.saturating_add(times)) {
            all_green &= play_once(args, scenario, seed, network)?;
        }
    }
    Ok(success_if(all_green))
}

fn check_outputs(args: &Args, scenarios: &[PathBuf], times: u64) -> Result<()> {
    for (option, path) in [("--operations", &args.operations), ("--history", &args.history)] {
        if path.is_some() && (times > 1 || scenarios.len() > 1) {
            bail!("{option} requires a single run; specify one scenario, without --times");
        }
    }
    protect_scenario(&scenarios[0], args.operations.iter().chain(&args.history))?;
    if let Some(path) = &args.history {
        history::check(path)?;
    }
    Ok(())
}

fn choose_network(args: &Args) -> NetworkKind {
    if args.loopback {
        return NetworkKind::Loopback;
    }

    let network = NetworkKind::detect();
    if network == NetworkKind::Loopback {
        print_progress(
            &"SKIPPED: cannot create network namespaces (this needs root, and `ip` from iproute2): \
              links are not cut",
        );
    }
    network
}

fn with_duration(mut scenario: ScenarioFile, duration: Option<std::time::Duration>) -> ScenarioFile {
    if let Some(duration) = duration {
        scenario.duration = Span::from_ns(u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX));
        scenario.expect.happened.clear();
    }
    scenario
}

fn run_directory(args: &Args, scenario: &ScenarioFile, seed: u64) -> Result<(PathBuf, Option<TempDir>)> {
    let has_several_runs = args.times > 1 || args.seeds.is_some() || args.scenarios.len() > 1;
    match &args.dir {
        Some(dir) if has_several_runs => Ok((dir.join(name_of_run(&scenario.name, seed)), None)),
        Some(dir) => Ok((dir.clone(), None)),
        None => {
            let temporary = tempfile::tempdir()
                .map_err(|error| anyhow!("cannot create a temporary directory: {error}"))?;
            Ok((temporary.path().to_owned(), Some(temporary)))
        }
    }
}

/// Runs the scenario with one seed and prints the report. Returns whether the run passed.
fn play_once(args: &Args, scenario: &ScenarioFile, seed: u64, network: NetworkKind) -> Result<bool> {
    check(scenario).map_err(|error| anyhow!("{}: {error}", scenario.name))?;
    let table = match &args.operations {
        Some(path) => Some(OperationsFile::create(
            path,
            scenario,
            seed,
            &provenance::command(),
        )?),
        None => None,
    };
    let table = Arc::new(Mutex::new(table));

    let (dir, temporary) = run_directory(args, scenario, seed)?;
    let options = play_options(args, &dir, network)?;
    print_progress(&format!(
        "{}, seed {seed}: nodes are in {}",
        scenario.name,
        dir.display()
    ));

    let writer = Arc::clone(&table);
    let on_operation = move |row: &OperationRow<'_>| {
        if let Some(table) = &mut *writer.lock() {
            table.push(row);
        }
    };
    let played = play(
        scenario,
        seed,
        &options,
        &|what| print_progress(&what),
        Arc::new(on_operation),
    );

    if needs_investigation(&played)
        && let Some(temporary) = temporary
    {
        let kept = temporary.keep();
        print_progress(&format!("logs and data are kept in {}", kept.display()));
    }

    let mut report = played.map_err(|error| anyhow!("{}: {error}", scenario.name))?;
    let is_green = report.is_green();
    let transcript = report.transcript.take();
    print_outcome(args, scenario, seed, report);

    if let Some(table) = table.lock().take() {
        table.finish()?;
    }
    if let Some((path, transcript)) = args.history.as_ref().zip(transcript) {
        history::write(path, &transcript, &provenance::command())?;
    }
    Ok(is_green)
}

fn play_options(args: &Args, dir: &Path, network: NetworkKind) -> Result<Options> {
    let own_binary =
        std::env::current_exe().map_err(|error| anyhow!("cannot find the path of this binary: {error}"))?;
    Ok(Options {
        dir: dir.to_owned(),
        binary: args.binary.clone().unwrap_or(own_binary),
        before: args.upgrade_from.clone(),
        network,
        keeps_transcript: args.history.is_some(),
    })
}

/// Returns whether a run began and failed, so that the user needs its logs and data to find the cause.
fn needs_investigation(played: &Result<Report, PlayError>) -> bool {
    match played {
        Ok(report) => !report.is_green(),
        Err(PlayError::Unplayable { .. } | PlayError::Machine { .. }) => false,
        Err(_) => true,
    }
}

fn print_outcome(args: &Args, scenario: &ScenarioFile, seed: u64, report: Report) {
    if args.compare {
        print_report(&Comparison::new(report, scenario.run(seed)), args.json);
    } else if args.json {
        print_report(&report, true);
    } else {
        cartwheel_lab::rows::print_rows(report.to_string().lines().map(str::to_owned));
    }
}
