//! `cartwheel sweep` runs a scenario with many settings and seeds, and writes one table row for each run.

mod baseline;
mod categories;
mod comparison;
mod grid;
mod intervals;
mod label;
mod measure;
mod merge;
mod over_time;
mod plan;
mod plot;
mod samples;
mod statistics;
mod summary;
mod vary;

use std::ops::Range;
use std::path::PathBuf;

use anyhow::{Result, bail};
use cartwheel_cli::build::warn_if_slow;
use cartwheel_cli::output::{CommandResult, print_line, print_progress, progress_bar, success_if};
use cartwheel_sim::fuzz::Shard;
use cartwheel_sim::parallel;
use cartwheel_sim::text::row;
use parking_lot::Mutex;

use self::comparison::ComparisonArgs;
use self::grid::GridArgs;
use self::plan::Plan;
use self::samples::Samples;
pub use self::vary::VariedSetting;
use crate::data_file::frame::{Cell, Frame, json};
use crate::rows::{print_row, print_rows};
use crate::watch::{OrderedLines, Watch};
use crate::{arguments, data_file, watch};

#[derive(clap::Args)]
#[command(
    args_conflicts_with_subcommands = true,
    subcommand_negates_reqs = true,
    after_help = "Exit status: 0 if all runs completed, regardless of their results, 1 if they tested \
                  nothing or none read a setting of [experiment], 2 on bad input. On SIGINT or SIGTERM, the command writes its rows so far and then terminates with that \
                  signal."
)]
pub struct Args {
    #[command(subcommand)]
    command: Option<Command>,
    #[command(flatten)]
    sweep: SweepArgs,
}

#[derive(clap::Subcommand)]
enum Command {
    /// Merge the tables of several shards, or convert a table between .csv and .parquet.
    Merge(merge::Args),
}

#[derive(clap::Args)]
struct SweepArgs {
    /// Scenario files (TOML) or names of built-in scenarios. Multiple scenarios count as one more varied
    /// setting, after all others.
    #[arg(required = true, value_name = "SCENARIO")]
    scenarios: Vec<PathBuf>,
    #[command(flatten)]
    settings: super::settings::Settings,
    #[command(flatten)]
    grid: GridArgs,
    /// Also do each run with this other `cartwheel` binary, such as a build without your changes.
    ///
    /// It gets the scenario without [experiment] and with all oracles. The column `code` is `baseline` or
    /// `changed`, and counts as the last varied setting.
    #[arg(long, value_name = "BINARY")]
    baseline: Option<PathBuf>,
    /// Seeds for each combination, as FROM..TO (excluding TO) or as a count starting from 0.
    #[arg(long, default_value = "0..100", value_parser = arguments::seeds)]
    seeds: Range<u64>,
    /// Only do every Nth run, starting with the Kth, to split the work across N machines.
    #[arg(long, value_name = "K/N", value_parser = arguments::shard)]
    shard: Option<Shard>,
    /// Number of threads; does not affect the table. Defaults to the number of cores.
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..))]
    threads: Option<u16>,
    /// Write the table to this .parquet or .csv file. Its column `replay` has the command that repeats each run.
    #[arg(short, long, value_name = "FILE")]
    output: Option<PathBuf>,
    /// Overwrite the output file if it exists.
    #[arg(long)]
    force: bool,
    /// Only print the rows, as one JSON object per line.
    #[arg(long, conflicts_with = "output")]
    json: bool,
    #[command(flatten)]
    comparison: ComparisonArgs,
}

pub fn run(args: &Args) -> CommandResult {
    let gap = match &args.command {
        Some(Command::Merge(merge)) => {
            let frame = merge::run(merge)?;
            print_merged(&frame, &merge.comparison)?;
            frame
                .rows
                .is_empty()
                .then(|| "nothing was tested: the tables have no rows".to_owned())
        }
        None => {
            let plan = Plan::new(&args.sweep.scenarios, &args.sweep)?;
            sweep(&args.sweep, &plan)?;
            plan.gap().filter(|_| watch::signal().is_none())
        }
    };

    if let Some(gap) = &gap {
        print_progress(&row("FAILED", gap));
    }
    Ok(success_if(gap.is_none()))
}

fn sweep(args: &SweepArgs, plan: &Plan) -> Result<()> {
    if let Some(output) = &args.output {
        data_file::check(output, args.force)?;
    }
    args.comparison.check(&plan.columns)?;
    args.comparison.plot.check(&plan.columns, &plan.dimensions())?;

    let names = args
        .scenarios
        .iter()
        .map(|path| path.file_stem().unwrap_or_default().to_string_lossy());
    let mut title = names.collect::<Vec<_>>().join(", ");
    let samples = args
        .comparison
        .plot
        .samples(plan.longest(), plan.runs_per_combination());
    if args.baseline.is_some() && samples.needs_operations() {
        bail!(
            "--baseline gives one row for each run; to plot requests, vary a setting that turns your change off"
        );
    }
    watch::catch_signals()?;
    warn_if_slow();
    let frame = Frame {
        rows: run_shard(args, plan, &samples),
        columns: plan.columns.clone(),
        metadata: plan.metadata.clone(),
    };
    if watch::signal().is_none() {
        plan.check_baseline()?;
    }
    if frame.rows.is_empty() {
        // A script that merges all shards expects a table from each.
        return match &args.output {
            Some(output) if watch::signal().is_none() => data_file::write(&frame, output, args.force),
            _ => Ok(()),
        };
    }
    if let Some(names) = summary::oracles_off(&frame) {
        title += &format!(" (oracles off: {names})");
    }

    if args.json {
        for row in summary::busy_clients(&frame) {
            print_progress(&row);
        }
        return args.comparison.draw(&frame, &samples, &title);
    }
    if let Some(output) = &args.output {
        data_file::write(&frame, output, args.force)?;
    }
    print_summary(&frame, &args.comparison)?;
    summary::print_red_runs(&frame, plan);
    print_row("build", cartwheel_sim::BUILD);
    if let Some(build) = summary::baseline_build(&frame) {
        print_row("baseline", build);
        title += &format!(", against {build}");
    }
    if let Some(output) = &args.output {
        let rows = frame.rows.len();
        let columns = frame.columns.len();
        print_line(&format!(
            "wrote         {rows} rows of {columns} columns to {}",
            output.display()
        ));
    }
    args.comparison.draw(&frame, &samples, &title)
}

/// Returns one row per run, ordered by run number regardless of thread scheduling.
fn run_shard(args: &SweepArgs, plan: &Plan, samples: &Samples) -> Vec<Vec<Cell>> {
    let shard = args.shard.unwrap_or(Shard::WHOLE);
    let runs = shard.seeds(0..plan.runs);
    let planned = shard.count(&(0..plan.runs));
    let bar = progress_bar(Some(planned), "{bar:30} {pos}/{len} runs,  {eta} left");
    let watch = Watch::default();
    let lines = Mutex::new(OrderedLines::new(runs.clone()));

    let work = |run| {
        let row = plan.run(run, &watch, samples)?;
        bar.inc(1);
        if args.json {
            bar.suspend(|| {
                lines.lock().add(run, json(&plan.columns, &row));
            });
        }
        Some(row)
    };
    let runs = runs.take_while(|_| watch::signal().is_none() && plan.check_baseline().is_ok());
    let rows = watch.during(&bar, || {
        parallel::map(arguments::threads(args.threads), runs, work)
    });
    let rows: Vec<_> = rows.into_iter().flatten().collect();

    bar.finish_and_clear();
    lines.into_inner().finish();
    if let Some(signal) = watch::signal() {
        let unfinished: String = watch.unfinished().iter().map(|run| format!("; {run}")).collect();
        print_progress(&format!(
            "the sweep was stopped by {signal} after {} of {planned} runs{unfinished}",
            rows.len()
        ));
    }
    rows
}

fn print_summary(frame: &Frame, comparison: &ComparisonArgs) -> Result<()> {
    if let Some(table) = summary::summary(frame) {
        print_line(&table);
    }
    print_rows(summary::remarks(frame));
    print_rows(summary::missed_faults(frame));
    print_rows(summary::busy_clients(frame));
    comparison.print(frame)
}

fn print_merged(frame: &Frame, comparison: &ComparisonArgs) -> Result<()> {
    print_summary(frame, comparison)?;
    let missing = match merge::missing(frame) {
        Some(0) => "; the sweep is complete".to_owned(),
        Some(missing) => format!("; {missing} runs of the sweep are missing"),
        None => String::new(),
    };
    print_line(&format!("merged        {} rows{missing}", frame.rows.len()));
    comparison.draw(frame, &Samples::default(), "cartwheel sweep")
}
