//! `cartwheel real` runs scenarios on real nodes.

mod comparison;

use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::{Arc, Mutex, PoisonError};

use cartwheel_real::{NetworkKind, Options, PlayError, Report, check, play};
use cartwheel_sim::OperationRow;
use cartwheel_sim::internal::Scenario;
use cartwheel_sim::scenario::Span;

use self::comparison::Comparison;
use super::data_file::TableFile;
use super::{history, operations, scenario};
use crate::common::build::warn_if_slow;
use crate::common::files::{name_of_run, protect_scenario};
use crate::common::output::{CommandResult, print_progress, print_report};

#[derive(clap::Args)]
#[command(
    after_help = "Exit status: 0 if all runs are green, 1 if one is red, 2 if a scenario could not be played."
)]
pub struct Args {
    /// The scenario files (TOML), or the names of built-in scenarios. They run one after the other.
    #[arg(required = true)]
    scenarios: Vec<PathBuf>,
    /// The seed for clients and faults. The default is the seed in the file, or 1.
    #[arg(long)]
    seed: Option<u64>,
    /// The number of runs of each scenario. Each run uses the next seed.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..))]
    times: u64,
    /// The directory for the configurations, logs and data of the nodes, which must be empty or new. The default is a
    /// temporary directory, which is kept if a run fails.
    #[arg(long)]
    dir: Option<PathBuf>,
    /// Run clients and faults for this time instead of the duration in the scenario. The run then does not check whether the expected
    /// events have happened.
    #[arg(long, value_name = "TIME", value_parser = humantime::parse_duration)]
    duration: Option<std::time::Duration>,
    /// Run all nodes on 127.0.0.1, without network namespaces.
    #[arg(long)]
    loopback: bool,
    /// The binary for the nodes. The default is this binary.
    #[arg(long, value_name = "BINARY")]
    binary: Option<PathBuf>,
    /// Start the nodes with this binary first, to test an upgrade. Nodes that restart then use the other binary.
    #[arg(long, value_name = "BINARY")]
    upgrade_from: Option<PathBuf>,
    /// Also simulate each run, and print the figures of both side by side. The exit status stays that of the real runs.
    #[arg(long)]
    compare: bool,
    /// Write a table with a row for each operation of a client to this file, .parquet or .csv. An existing file is replaced.
    #[arg(long, value_name = "FILE")]
    operations: Option<PathBuf>,
    /// Write all requests, their responses and the final reads to this file, as a Jepsen history. An existing file is replaced.
    #[arg(long, value_name = "FILE.edn")]
    history: Option<PathBuf>,
    /// Print each report as JSON.
    #[arg(long)]
    json: bool,
}

pub fn run(args: &Args) -> CommandResult {
    if args.operations.is_some() && (args.times > 1 || args.scenarios.len() > 1) {
        return Err("--operations holds the rows of one run; name one scenario, without --times".into());
    }
    if args.history.is_some() && (args.times > 1 || args.scenarios.len() > 1) {
        return Err("--history holds the requests of one run; name one scenario, without --times".into());
    }
    protect_scenario(&args.scenarios[0], args.operations.iter().chain(&args.history))?;
    args.history.iter().try_for_each(|path| history::check(path))?;
    let scenarios = args.scenarios.iter().map(|path| Ok(with_duration(scenario::load(path)?, args.duration)));
    let scenarios: Vec<Scenario> = scenarios.collect::<Result<_, String>>()?;
    let network = if args.loopback { NetworkKind::Loopback } else { NetworkKind::detect() };
    if network == NetworkKind::Loopback && !args.loopback {
        print_progress(
            &"SKIPPED: cannot create network namespaces (this needs root, and `ip` from iproute2): links are not cut",
        );
    }
    warn_if_slow();
    let mut all_green = true;
    for scenario in &scenarios {
        let first = args.seed.or(scenario.seed).unwrap_or(1);
        for seed in first..first.saturating_add(args.times) {
            all_green &= play_once(args, scenario, seed, network)?;
        }
    }
    Ok(ExitCode::from(u8::from(!all_green)))
}

fn with_duration(mut scenario: Scenario, duration: Option<std::time::Duration>) -> Scenario {
    if let Some(duration) = duration {
        scenario.duration = Span::from_ns(u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX));
        scenario.expect.happened.clear();
    }
    scenario
}

fn play_once(args: &Args, scenario: &Scenario, seed: u64, network: NetworkKind) -> Result<bool, String> {
    check(scenario).map_err(|error| format!("{}: {error}", scenario.name))?;
    let table =
        args.operations.as_deref().map(|path| operations::create(path, scenario, seed)).transpose()?;
    let rows = Arc::new(Rows(Mutex::new(Ok(table))));
    let mut temporary = None;
    let dir = match &args.dir {
        Some(dir) if args.times > 1 || args.scenarios.len() > 1 => {
            dir.join(name_of_run(&scenario.name, seed))
        }
        Some(dir) => dir.clone(),
        None => {
            let created = tempfile::tempdir().map_err(|error| format!("a temporary directory: {error}"))?;
            temporary.insert(created).path().to_owned()
        }
    };
    let this =
        std::env::current_exe().map_err(|error| format!("cannot find the path of this binary: {error}"))?;
    let binary = args.binary.clone().unwrap_or(this);
    let options = Options {
        dir: dir.clone(),
        binary,
        before: args.upgrade_from.clone(),
        network,
        keeps_transcript: args.history.is_some(),
    };
    print_progress(&format!("{}, seed {seed}: nodes are in {}", scenario.name, dir.display()));
    let writer = Arc::clone(&rows);
    let played =
        play(scenario, seed, &options, &|what| print_progress(&what), Arc::new(move |row| writer.push(row)));
    let green = played.as_ref().is_ok_and(Report::is_green);
    let has_begun = !matches!(played, Err(PlayError::Unplayable { .. } | PlayError::Machine { .. }));
    if !green
        && has_begun
        && let Some(temporary) = temporary
    {
        // The directory is kept, because the user needs the logs and the data to find the cause.
        let kept = temporary.keep();
        print_progress(&format!("logs and data are kept in {}", kept.display()));
    }
    let mut report = played.map_err(|error| format!("{}: {error}", scenario.name))?;
    let transcript = report.transcript.take();
    if args.compare {
        print_report(&Comparison::new(report, scenario.run(seed)), args.json);
    } else {
        print_report(&report, args.json);
    }
    if let Some((table, path)) = rows.take()?.zip(args.operations.as_ref()) {
        let count = table.rows;
        table.finish(true)?;
        print_progress(&format!("operations    {count} rows in {}", path.display()));
    }
    if let Some((path, transcript)) = args.history.as_ref().zip(transcript) {
        history::write(path, &transcript)?;
    }
    Ok(green)
}

/// The table of `--operations`, if there is one. An error takes its place, and the run goes on.
struct Rows(Mutex<Result<Option<TableFile>, String>>);

impl Rows {
    fn push(&self, row: &OperationRow<'_>) {
        let mut state = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Ok(Some(table)) = &mut *state
            && let Err(error) = table.push(operations::cells(row))
        {
            *state = Err(error);
        }
    }

    fn take(&self) -> Result<Option<TableFile>, String> {
        std::mem::replace(&mut self.0.lock().unwrap_or_else(PoisonError::into_inner), Ok(None))
    }
}
