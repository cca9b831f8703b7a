//! `cartwheel sim` runs one simulated scenario, or lists the built-in ones.

use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use cartwheel_sim::internal::cause::Sentence;
use cartwheel_sim::internal::{Observers, Scenario, Transcript, text};
use cartwheel_sim::report::page;
use cartwheel_sim::scenario::{Origin, PlantedBug};
use cartwheel_sim::trace::Recording;
use cartwheel_sim::{OperationRow, Report};

use super::arguments::{SwarmArgs, flaw_option, flaws, refuse_leader};
use super::record::{Trace, TraceArgs, write_file};
use super::rows::{print_command, print_explanation, print_rows};
use super::why::WhyArgs;
use super::{history, operations, scenario, timeline};
use crate::common::files;
use crate::common::output::{
    CommandResult, print_line, print_progress, print_success, progress_bar, shell_path, to_json,
};
use crate::common::table::Table;

const POLL_INTERVAL: Duration = Duration::from_millis(10);
const PROGRESS_DELAY: Duration = Duration::from_secs(1);

#[derive(clap::Subcommand)]
pub enum Command {
    /// Run a scenario with a seed and print the result.
    ///
    /// With the same build, a given scenario and seed produce the same trace digest on every machine.
    ///
    /// Exit status: 0 if the scenario's expectations are met, 1 if not, 2 on bad input.
    Run {
        /// Scenario file (TOML), or the name of a built-in scenario (see `cartwheel sim list`).
        scenario: PathBuf,
        /// Random seed. Defaults to the seed in the file, or 1.
        #[arg(long)]
        seed: Option<u64>,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// List the built-in scenarios, whose names can be used wherever a scenario file is expected.
    List {
        /// Print this scenario's file instead, for example to edit a copy.
        #[arg(long, value_name = "NAME")]
        show: Option<String>,
    },
    /// Run the random scenario generated from a seed.
    ///
    /// `cartwheel fuzz` runs many of these (the general swarm).
    Swarm {
        /// Random seed, which also determines the scenario.
        #[arg(long)]
        seed: u64,
        #[command(flatten)]
        swarm: SwarmArgs,
        /// Print the generated scenario file instead of the result.
        #[arg(long)]
        show: bool,
        #[command(flatten)]
        output: OutputArgs,
    },
}

#[derive(clap::Args, Default)]
pub struct OutputArgs {
    /// Print the report as JSON.
    #[arg(long)]
    json: bool,
    /// Also print all measurements, guarantees, oracles, expectations and example violations.
    #[arg(long)]
    details: bool,
    #[command(flatten)]
    why: WhyArgs,
    /// Plant a known bug in every node to check that the simulator finds it.
    ///
    /// The values listed here are bugs that real systems have had. The additional bugs that tests use are
    /// accepted too; see crates/core/src/flaw.rs for their names.
    #[arg(long, value_parser = flaws())]
    flaw: Option<PlantedBug>,
    /// Write the run and all its messages as a single HTML page. For a failure, the page opens at the cause.
    #[arg(long, value_name = "FILE.html")]
    report: Option<PathBuf>,
    /// Plot successful requests and their latency over time, overwriting the file if it exists.
    #[arg(long, value_name = "FILE.svg")]
    plot: Option<PathBuf>,
    /// Write one row per client operation to this .parquet or .csv file, overwriting it if it exists.
    #[arg(long, value_name = "FILE")]
    operations: Option<PathBuf>,
    /// Write all requests, responses and final reads to this file as a Jepsen history, overwriting it if it
    /// exists.
    #[arg(long, value_name = "FILE.edn")]
    history: Option<PathBuf>,
    #[command(flatten)]
    trace: TraceArgs,
}

pub fn run(command: Command) -> CommandResult {
    match command {
        Command::Run { scenario, seed, output } => {
            files::protect_scenario(
                &scenario,
                output
                    .report
                    .iter()
                    .chain(&output.operations)
                    .chain(&output.history)
                    .chain(&output.plot)
                    .chain(&output.trace.trace),
            )?;
            let subcommand = format!("run {}", shell_path(&scenario));
            let scenario = scenario::load(&scenario)?;
            let seed = seed.or(scenario.seed).unwrap_or(1);
            run_scenario(scenario, seed, &subcommand, &output)
        }
        Command::List { show: Some(name) } => print_success(&scenario::text(&name)?.trim_end()),
        Command::List { show: None } => {
            let mut table = Table::new(["scenario", "folder", "about"]);
            scenario::list()?.into_iter().for_each(|row| table.push(row.into()));
            print_success(&table)
        }
        Command::Swarm { seed, swarm, show: true, output } => {
            let mut scenario = swarm.scenario(seed).with_bug(output.flaw);
            scenario.seed = Some(seed);
            // Print the file before running it, in case the run hangs or panics.
            print_line(&scenario.to_file_with_defaults().trim_end());
            print_success(&format!("\n# {}", Origin::comment(&scenario.run(seed))))
        }
        Command::Swarm { seed, swarm, show: false, output } => {
            run_scenario(swarm.scenario(seed), seed, swarm.name_and_command().1, &output)
        }
    }
}

#[derive(serde::Serialize)]
struct Explained<'a> {
    #[serde(flatten)]
    report: &'a Report,
    #[serde(skip_serializing_if = "Option::is_none")]
    why: Option<&'a [Sentence]>,
}

/// Runs the scenario and prints the report. `subcommand` holds the `cartwheel sim` arguments that select the
/// scenario.
fn run_scenario(scenario: Scenario, seed: u64, subcommand: &str, output: &OutputArgs) -> CommandResult {
    let options = [
        ("--flaw", output.flaw.is_some()),
        ("--trace", output.trace.trace.is_some()),
        ("--report", output.report.is_some()),
    ];
    options
        .iter()
        .filter(|(_, is_given)| *is_given)
        .try_for_each(|(option, _)| refuse_leader(&scenario, option))?;
    let scenario = scenario.with_bug(output.flaw);
    let (report, recording) =
        with_progress(&scenario, |now_ns| run_and_write(&scenario, seed, output, now_ns))?;
    let explain = || output.why.explain(&scenario, &report);
    let cause = if output.json {
        let cause = (output.why.why_seeds.is_some() || output.report.is_some()).then(explain).flatten();
        print_line(&to_json(&Explained {
            report: &report,
            why: cause.as_ref().map(|cause| &cause.sentences[..]),
        }));
        cause
    } else {
        // Finding the cause can take seconds, so print the verdict first.
        print_rows(text::verdict(&report));
        let cause = explain();
        print_explanation(&report, cause.as_ref());
        if cause.is_some() || !report.expectations_hold {
            let flaw = flaw_option(output.flaw);
            print_command("replay", &format!("cartwheel sim {subcommand} --seed {seed}{flaw}"));
        }
        print_rows(text::broken(&report));
        print_rows(if output.details { text::details(&report) } else { text::overview(&report) });
        cause
    };
    scenario
        .origin
        .iter()
        .filter_map(|origin| origin.compare(&report))
        .for_each(|text| scenario::print_origin(&text));
    output.plot.iter().try_for_each(|path| timeline::write(path, &scenario, &[("", &report)]))?;
    if let Some(path) = &output.report {
        write_file(path, |out| page::write_run(&scenario, &report, cause.as_ref(), &recording, out))?;
        print_progress(&format!("report        {}", path.display()));
    }
    Ok(ExitCode::from(u8::from(!report.expectations_hold)))
}

/// Runs the scenario while writing the requested files. After a write error, that file is skipped but the run
/// continues, because it cannot be stopped.
fn run_and_write(
    scenario: &Scenario,
    seed: u64,
    output: &OutputArgs,
    now_ns: &AtomicU64,
) -> Result<(Report, Recording), String> {
    output.history.iter().try_for_each(|path| history::check(path))?;
    let trace = output.trace.requested()?;
    let mut table =
        output.operations.as_deref().map(|path| operations::create(path, scenario, seed)).transpose()?;
    let mut trace = trace.map(Trace::create).transpose()?;
    let mut last_part = Recording::default();
    let has_table = table.is_some();
    let has_trace = trace.is_some();
    let mut table_written = Ok(());
    let mut trace_written = Ok(());
    let mut on_operation = |row: &OperationRow<'_>| {
        if let (Some(table), Ok(())) = (&mut table, &table_written) {
            table_written = table.push(operations::cells(row));
        }
    };
    let mut on_recording = |part: Recording| {
        if let (Some(trace), Ok(())) = (&mut trace, &trace_written) {
            trace_written = trace.write(&part);
        }
        last_part = part;
    };
    let mut history_written = Ok(());
    let mut on_transcript = |transcript: &Transcript| {
        history_written = output.history.iter().try_for_each(|path| history::write(path, transcript));
    };
    let mut observers = Observers::default();
    observers.on_transcript = output.history.is_some().then_some(&mut on_transcript);
    observers.now_ns = Some(now_ns);
    observers.wants_whole_recording = output.report.is_some();
    observers.on_operation = has_table.then_some(&mut on_operation);
    observers.on_recording = (has_trace || output.report.is_some()).then_some(&mut on_recording);
    let report = scenario.run_observed(seed, observers);
    table_written.and(trace_written).and(history_written)?;
    trace.map_or(Ok(()), |trace| trace.finish())?;
    if let Some((table, path)) = table.zip(output.operations.as_ref()) {
        let rows = table.rows;
        table.finish(true)?;
        print_progress(&format!("operations    {rows} rows in {}", path.display()));
    }
    Ok((report, last_part))
}

/// Calls `run`, which publishes its simulated time through its argument. Shows a progress bar if it takes
/// longer than [`PROGRESS_DELAY`].
pub fn with_progress<T: Send>(scenario: &Scenario, run: impl FnOnce(&AtomicU64) -> T + Send) -> T {
    let now_ns = AtomicU64::new(0);
    std::thread::scope(|scope| {
        let running = scope.spawn(|| run(&now_ns));
        let duration_ms = scenario.duration.ns() / 1_000_000;
        let bar = progress_bar(Some(duration_ms), "{bar:40} {msg} simulated, {elapsed} of {duration}");
        let began = Instant::now();
        while !running.is_finished() {
            std::thread::sleep(POLL_INTERVAL);
            if began.elapsed() > PROGRESS_DELAY {
                let now_ms = now_ns.load(Ordering::Relaxed) / 1_000_000;
                bar.set_message(format!("{} s", now_ms / 1_000));
                bar.set_position(now_ms.min(duration_ms));
            }
        }
        bar.finish_and_clear();
        running.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missing_scenario_is_bad_input() {
        let scenario = "no-such-file.toml".into();
        let output = OutputArgs::default();
        let missing = Command::Run { scenario, seed: None, output };
        assert!(run(missing).is_err_and(|why| why.to_string().contains("cannot read it")));
    }
}
