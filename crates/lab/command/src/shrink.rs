//! `cartwheel shrink` reduces a failing seed to the smallest scenario that fails in the same way.

use std::cell::Cell;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Once;
use std::time::{Duration, Instant};

use anyhow::Result;
use cartwheel_cli::build::warn_if_slow;
use cartwheel_cli::files;
use cartwheel_cli::output::{CommandResult, counted, print_progress, progress_bar, shell_path};
use cartwheel_core::flaw::Flaw;
use cartwheel_sim::shrink::{Failure, ShrunkRun};
use cartwheel_sim::{ScenarioFile, saved_runs, text};
use serde::Serialize;

use crate::arguments::{Source, SwarmArgs, flaw_option, flaws, refuse_leader};
use crate::rows::{print_command, print_explanation, print_row, print_rows};
use crate::settings::{ScenarioPath, Settings};
use crate::why::WhyArgs;
use crate::{rerun, watch};

#[derive(clap::Args)]
#[command(
    mut_group("any_scenario", |group| group.conflicts_with("swarm")),
    after_help = "Without a scenario, the seed generates one, as in `cartwheel fuzz`.\n\n\
    Exit status: 0 if a smaller scenario was written, 1 if the run does not fail, 2 on bad input."
)]
pub struct Args {
    #[command(flatten)]
    scenario: ScenarioPath,
    #[command(flatten)]
    settings: Settings,
    #[command(flatten)]
    swarm: SwarmArgs,
    /// Failing seed. Defaults to the seed in the file, or 1.
    #[arg(long)]
    seed: Option<u64>,
    /// Planted bug that causes the failure; the shrunk scenario does not fail without it.
    ///
    /// Most are bugs that other systems have had, and some were Cartwheel's own. `cartwheel sim list museum`
    /// describes them.
    #[arg(long, value_parser = flaws())]
    flaw: Option<Flaw>,
    /// File to write the shrunk scenario to.
    #[arg(short, long, default_value = "shrunk.toml")]
    output: PathBuf,
    /// Time limit for shrinking; the smallest scenario found by then is written.
    #[arg(long, visible_alias = "shrink", default_value = "1m", value_parser = humantime::parse_duration)]
    budget: Duration,
    #[command(flatten)]
    why: WhyArgs,
    /// Also print all measurements, checks and example violations for the shrunk scenario.
    #[arg(long)]
    details: bool,
}

pub fn run(args: &Args) -> CommandResult {
    let source = Source::load(args.scenario.path(), args.swarm, &args.settings)?;
    if let Some(path) = args.scenario.path() {
        files::protect_scenario(path, [&args.output])?;
    }
    let seed = args.seed.or_else(|| source.file()?.seed).unwrap_or(1);
    let scenario = source.scenario(seed).with_flaw(args.flaw);
    refuse_leader(&scenario, "`cartwheel shrink`")?;

    warn_if_slow();
    let Some(shrunk) = shrink_within(&scenario, seed, args.budget) else {
        print_nothing_to_shrink(&scenario, seed);
        return Ok(ExitCode::FAILURE);
    };

    let file = write(seed, &shrunk, &args.output)?;
    let ShrunkRun { scenario, report, .. } = &shrunk.run;
    print_row("shrunk", &file.summary);
    print_rows(text::verdict(report));
    print_explanation(report, args.why.explain(scenario, report).as_ref());
    file.print_commands();
    print_rows(text::broken(report));
    if args.details {
        print_rows(text::details(report));
    }
    Ok(ExitCode::SUCCESS)
}

fn print_nothing_to_shrink(scenario: &ScenarioFile, seed: u64) {
    let name = &scenario.name;
    let finding = if scenario.run(seed).expectations_hold {
        "does not fail"
    } else {
        "only falls short of an expected minimum"
    };
    print_row(
        "result",
        format!("seed {seed} of {name} {finding}: there is nothing to shrink"),
    );
    if !scenario.oracles_off().is_empty() {
        print_row("oracles off", scenario.oracles_off().join(", "));
    }
}

pub struct Shrunk {
    pub run: ShrunkRun,
    /// Whether the time limit or a signal stopped the search.
    is_cut_short: bool,
}

/// Shrinks a run until `budget` is spent or a signal arrives. Returns `None` if there is nothing to shrink.
pub fn shrink_within(scenario: &ScenarioFile, seed: u64, budget: Duration) -> Option<Shrunk> {
    let bar = progress_bar(None, "{spinner} shrinking seed {msg}: {pos} runs, {elapsed}");
    bar.set_message(seed.to_string());

    let began = Instant::now();
    let catching = Once::new();
    let is_cut_short = Cell::new(false);
    let may_continue = || {
        // There is nothing to write until the first run finishes, so until then a signal may kill the
        // process.
        catching.call_once(|| _ = watch::catch_signals());
        bar.inc(1);
        is_cut_short.set(began.elapsed() >= budget || watch::signal().is_some());
        !is_cut_short.get()
    };
    let run = scenario.shrink_failure(seed, &may_continue);
    bar.finish_and_clear();

    if let Some(signal) = watch::signal() {
        print_progress(&format!(
            "shrinking was stopped by {signal}; writing the smallest scenario so far"
        ));
    }
    Some(Shrunk {
        run: run?,
        is_cut_short: is_cut_short.get(),
    })
}

#[derive(Serialize)]
pub struct ShrunkFile {
    pub file: String,
    pub replay: String,
    pub scenario: String,
    /// Why the file does not reproduce the run, if it does not.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub differs: Option<String>,
    /// The size of the scenario, phrased to follow "shrunk".
    #[serde(skip)]
    pub summary: String,
    #[serde(skip)]
    explore: String,
}

impl ShrunkFile {
    pub fn print_commands(&self) {
        print_command("replay", &self.replay);
        print_command("explore", &self.explore);
    }
}

pub fn write(seed: u64, shrunk: &Shrunk, path: &Path) -> Result<ShrunkFile> {
    let report = &shrunk.run.report;
    let scenario = renamed_scenario(&shrunk.run, seed, path);
    let arguments = shell_path(path) + &flaw_option(scenario.flaw);
    let replay = format!("cartwheel sim run {arguments}");
    let explore = format!("cartwheel explore {arguments}");

    let about_failure = describe_failure(&shrunk.run);
    let text = saved_runs::header(&about_failure, report, Some(&replay)) + &scenario.to_file();
    files::write(path, &text)?;
    let differs = rerun::check(path, &text, &scenario, report);
    let summary = summary(seed, shrunk);
    Ok(ShrunkFile {
        file: path.display().to_string(),
        replay,
        scenario: text,
        differs,
        summary,
        explore,
    })
}

fn renamed_scenario(run: &ShrunkRun, seed: u64, path: &Path) -> ScenarioFile {
    let name = match path.file_stem() {
        Some(stem) => stem.to_string_lossy().into_owned(),
        None => run.scenario.name.clone(),
    };
    let symptom = match &run.failure {
        Failure::Symptom(symptom) if symptom.judge(&run.report).is_none() => symptom.to_string(),
        failure => failure.check(&run.report),
    };

    let mut scenario = run.scenario.clone();
    scenario.name = name.replace(char::is_control, " ");
    scenario.about = format!("Shrunk from seed {seed} of {}: {symptom}.", run.scenario.name);
    scenario
}

fn describe_failure(run: &ShrunkRun) -> String {
    let mut text = format!("{}.\n", run.failure.summary(&run.report));
    if let Some(flaw) = run.scenario.flaw {
        let without_bug = run.scenario.clone().with_flaw(None).run(run.report.seed);
        if without_bug.expectations_hold {
            text += &format!("Only with the planted bug {flaw}: without it, this scenario passes.\n");
        }
    }
    text
}

fn summary(seed: u64, shrunk: &Shrunk) -> String {
    let ShrunkRun { scenario, runs, .. } = &shrunk.run;
    // The first two runs are the original and its expansion into explicit visits and faults.
    let size = match runs {
        ..=2 => format!("not at all: the file contains the whole run of seed {seed}"),
        _ => format!(
            "seed {seed} to {}, {} and {} in {:.3} simulated seconds",
            counted(scenario.cluster.nodes as usize, "node"),
            counted(scenario.fault.len(), "fault"),
            counted(scenario.visit.len(), "visit"),
            std::time::Duration::from_nanos(scenario.duration.ns()).as_secs_f64()
        ),
    };
    let limit = if shrunk.is_cut_short {
        "; the search was cut short, so try a longer --shrink"
    } else {
        ""
    };
    format!("{size}{limit}")
}
