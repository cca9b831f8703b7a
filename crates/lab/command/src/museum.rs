//! `cartwheel museum` plants known bugs and checks that the simulator finds them.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Error, Result, bail};
use cartwheel_cli::build::warn_if_slow;
use cartwheel_cli::output::{CommandResult, print_line, print_progress, progress_bar, success_if, to_json};
use cartwheel_core::flaw::Flaw;
use cartwheel_sim::museum::{PlantedBugResult, SearchResult, find_bug};
use cartwheel_sim::{Observers, OperationRow, ScenarioFile};
use serde::Serialize;

use crate::arguments::{flaws, threads};
use crate::scenario;
use crate::timeline::{self, Line, Timeline};

#[derive(clap::Args)]
#[command(
    after_help = "Exit status: 0 if the expected oracles and the swarm find each planted bug, 1 if not, 2 on \
         bad input."
)]
pub struct Args {
    /// Directory of planted-bug scenarios, or the built-in folder `judges`. Defaults to the built-in folder
    /// `museum`.
    #[arg(long, value_name = "DIR")]
    scenarios: Option<PathBuf>,
    /// Only plant this bug.
    ///
    /// Most are bugs that other systems have had, and some were Cartwheel's own. `cartwheel sim list museum`
    /// describes them. The other planted bugs are
    /// accepted too, if a scenario demonstrates them; see crates/core/src/model/flaw.rs for their names.
    #[arg(long, value_parser = flaws())]
    flaw: Option<Flaw>,
    /// Maximum number of random scenarios (the general swarm) to try per bug.
    #[arg(long, default_value_t = 2_000)]
    seeds_max: u64,
    /// Only run the scenarios, and skip the general swarm.
    #[arg(long)]
    no_fuzz: bool,
    /// Plot successful requests over time, with and without the bug, overwriting the file if it exists.
    #[arg(long, value_name = "FILE.svg", requires = "flaw")]
    plot: Option<PathBuf>,
    /// Print the rows as JSON.
    #[arg(long)]
    json: bool,
}

#[derive(Serialize)]
struct Row {
    flaw: String,
    oracle: String,
    green_without: bool,
    red_with: Vec<String>,
    fuzz_seeds: Option<u64>,
    fuzz_sim_seconds: Option<f64>,
    wall_seconds: f64,
    #[serde(skip)]
    is_as_expected: bool,
}

pub fn run(args: &Args) -> CommandResult {
    let scenarios = match &args.scenarios {
        Some(directory) => scenario::load_all(directory)?,
        None => scenario::load_folder(Path::new("museum")).map_err(Error::msg)?,
    };
    let wanted = Vec::from_iter(scenarios.iter().filter(|scenario| is_wanted(args, scenario)));
    warn_if_slow();

    // Run all scenarios first, because they take seconds whereas the swarm can take minutes.
    let mut results = Vec::new();
    for scenario in &wanted {
        let began = Instant::now();
        if let Some(result) = scenario.show_planted_bug() {
            results.push(TimedResult {
                result,
                took: began.elapsed(),
            });
        }
    }
    if results.is_empty() {
        bail!("no scenario demonstrates that planted bug");
    }

    if let Some(path) = &args.plot
        && let Some(&scenario) = wanted.first()
    {
        plot_with_and_without_bug(path, scenario, args.flaw)?;
    }

    let rows = search_and_print(args, results);
    Ok(success_if(rows.iter().all(|row| row.is_as_expected)))
}

fn plot_with_and_without_bug(path: &Path, scenario: &ScenarioFile, bug: Option<Flaw>) -> Result<()> {
    let seed = scenario.seed.unwrap_or(1);
    let runs = [("without the bug", None), ("with the bug", bug)].map(|(name, bug)| {
        let mut timeline = Timeline::new(scenario.duration, scenario.duration);
        let mut record = |row: &OperationRow<'_>| timeline.record(row);
        let mut observers = Observers::default();
        observers.on_operation = Some(&mut record);
        let report = scenario.clone().with_flaw(bug).run_observed(seed, observers);
        (name, report, timeline)
    });

    let lines = runs.each_ref().map(|(name, report, timeline)| Line {
        name,
        report,
        timeline,
    });
    timeline::write(path, &scenario.name, &lines)
}

fn search_and_print(args: &Args, results: Vec<TimedResult>) -> Vec<Row> {
    let widths = widths(&results);
    if !args.json {
        print_row(widths, &HEADER.map(str::to_owned));
    }
    let mut rows = Vec::new();
    for result in results {
        let row = row(args, result);
        if !args.json {
            print_row(widths, &cells(args, &row));
        }
        rows.push(row);
    }

    if args.json {
        print_line(&to_json(&rows));
    } else {
        print_median(&rows);
    }
    rows
}

fn is_wanted(args: &Args, scenario: &ScenarioFile) -> bool {
    let flaw = scenario.museum.as_ref().map(|museum| &museum.flaw);
    args.flaw.is_none_or(|only| flaw == Some(&only.to_string()))
}

struct TimedResult {
    result: PlantedBugResult,
    took: Duration,
}

fn row(args: &Args, TimedResult { result, took }: TimedResult) -> Row {
    let began = Instant::now();
    let found = if args.no_fuzz { None } else { search(args, &result) };
    let is_as_expected = result.is_as_expected() && (args.no_fuzz || found.is_some());
    Row {
        oracle: join(&result.oracles, ", "),
        flaw: result.flaw,
        green_without: result.green_without,
        red_with: result.red_with.into_iter().collect(),
        fuzz_seeds: found.map(|found| found.seeds),
        fuzz_sim_seconds: found.map(|found| found.sim_seconds),
        wall_seconds: (took + began.elapsed()).as_secs_f64(),
        is_as_expected,
    }
}

fn join(names: &BTreeSet<String>, separator: &str) -> String {
    names
        .iter()
        .map(String::as_str)
        .collect::<Vec<_>>()
        .join(separator)
}

fn search(args: &Args, result: &PlantedBugResult) -> Option<SearchResult> {
    let template = "looking for {msg}: {pos} of at most {len} seeds, {elapsed}";
    let bar = progress_bar(Some(args.seeds_max), template);
    bar.set_message(result.flaw.clone());
    if bar.is_hidden() {
        print_progress(&format!(
            "looking for {} with at most {} seeds",
            result.flaw, args.seeds_max
        ));
    }

    let flaw = result.flaw.parse().ok()?;
    let found = find_bug(flaw, args.seeds_max, threads(None), || bar.inc(1));
    bar.finish_and_clear();
    found
}

const HEADER: [&str; 7] = [
    "flaw",
    "oracle",
    "green without",
    "red with",
    "fuzz seeds",
    "fuzz sim s",
    "wall s",
];

/// Returns the column widths. Each row is printed as soon as its swarm search ends, so only the widths of
/// names can be computed in advance.
fn widths(results: &[TimedResult]) -> [usize; 7] {
    let mut widths = HEADER.map(str::len);
    let [flaw, oracle, _, red_with, ..] = &mut widths;
    for TimedResult { result, .. } in results {
        *flaw = result.flaw.len().max(*flaw);
        *oracle = join(&result.oracles, ", ").len().max(*oracle);
        *red_with = join(&result.red_with, " ").len().max(*red_with);
    }
    widths
}

/// Prints one row. The last three columns are numeric and right-aligned.
fn print_row(widths: [usize; 7], cells: &[String; 7]) {
    let cells = cells
        .iter()
        .zip(widths)
        .enumerate()
        .map(|(column, (cell, width))| {
            if column < 4 {
                format!("{cell:<width$}")
            } else {
                format!("{cell:>width$}")
            }
        });
    print_line(&cells.collect::<Vec<_>>().join("  "));
}

fn cells(args: &Args, row: &Row) -> [String; 7] {
    let missing = if args.no_fuzz { "-" } else { "not found" };
    let or_none = |value: Option<String>| value.unwrap_or_else(|| missing.into());
    [
        row.flaw.clone(),
        row.oracle.clone(),
        if row.green_without { "yes" } else { "NO" }.to_owned(),
        if row.red_with.is_empty() {
            "NOTHING".to_owned()
        } else {
            row.red_with.join(" ")
        },
        or_none(row.fuzz_seeds.map(|seeds| seeds.to_string())),
        or_none(row.fuzz_sim_seconds.map(|seconds| format!("{seconds:.1}"))),
        format!("{:.1}", row.wall_seconds),
    ]
}

fn print_median(rows: &[Row]) {
    let mut seeds: Vec<u64> = rows.iter().filter_map(|row| row.fuzz_seeds).collect();
    seeds.sort_unstable();
    if let Some(median) = seeds.get(seeds.len() / 2) {
        print_line(&format!(
            "found         {} of {} by the swarm; the median took {median} seeds",
            seeds.len(),
            rows.len()
        ));
    }
}
