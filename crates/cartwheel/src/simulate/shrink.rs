//! `cartwheel shrink` reduces a failing seed to the smallest scenario that fails in the same way.

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Once;
use std::time::{Duration, Instant};

use cartwheel_sim::internal::Scenario;
use cartwheel_sim::internal::shrink::{Failure, ShrunkRun};
use cartwheel_sim::scenario::{Origin, PlantedBug};
use serde::Serialize;

use super::arguments::{SwarmArgs, flaws, refuse_leader};
use super::why::WhyArgs;
use super::{rerun, scenario, watch, why};
use crate::common::build::warn_if_slow;
use crate::common::files;
use crate::common::output::{CommandResult, counted, print_line, print_progress, progress_bar, shell_path};

#[derive(clap::Args)]
#[command(
    after_help = "Exit status: 0 if a smaller scenario was written, 1 if the run does not fail, 2 on bad input."
)]
pub struct Args {
    /// The scenario that fails: a file, or a built-in name. The default is the random scenario of the seed (the general
    /// swarm).
    #[arg(long, conflicts_with = "swarm")]
    scenario: Option<PathBuf>,
    #[command(flatten)]
    swarm: SwarmArgs,
    /// The seed that fails. The default is the seed in the file, or 1.
    #[arg(long)]
    seed: Option<u64>,
    /// The planted bug that causes the failure. The new scenario does not fail without it.
    #[arg(long, value_parser = flaws())]
    flaw: Option<PlantedBug>,
    /// The file for the new scenario.
    #[arg(short, long, default_value = "shrunk.toml")]
    output: PathBuf,
    /// The maximum time for shrinking. The smallest scenario found by then is written.
    #[arg(long, default_value = "1m", value_parser = humantime::parse_duration)]
    budget: Duration,
    #[command(flatten)]
    why: WhyArgs,
}

pub fn run(args: &Args) -> CommandResult {
    let scenario = args.scenario.as_deref().map(scenario::load).transpose()?;
    let seed = args.seed.or_else(|| scenario.as_ref().and_then(|scenario| scenario.seed)).unwrap_or(1);
    let swarm = || args.swarm.scenario(seed);
    let scenario = scenario.unwrap_or_else(swarm).with_bug(args.flaw);
    refuse_leader(&scenario, "`cartwheel shrink`")?;
    warn_if_slow();
    let Some(result) = shrink_within(&scenario, seed, args.budget) else {
        print_line(&format!("seed {seed} of {} does not fail: there is nothing to shrink", scenario.name));
        return Ok(ExitCode::FAILURE);
    };
    print_summary(&result, &write(seed, &result, &args.output)?);
    args.why.explain(&result.scenario, &result.report).inspect(|cause| print_line(&why::text(cause)));
    Ok(ExitCode::SUCCESS)
}

pub fn shrink_within(scenario: &Scenario, seed: u64, budget: Duration) -> Option<ShrunkRun> {
    let bar = progress_bar(None, "{spinner} shrinking seed {msg}: {pos} runs, {elapsed}");
    bar.set_message(seed.to_string());
    let (end, catching) = (Instant::now().checked_add(budget), Once::new());
    let result = scenario.shrink_failure(seed, &|| {
        // Until the first run has ended, there is nothing to write, so a signal may end the process.
        catching.call_once(|| _ = watch::catch_signals());
        bar.inc(1);
        end.is_none_or(|end| Instant::now() < end) && watch::signal().is_none()
    });
    bar.finish_and_clear();
    if let Some(signal) = watch::signal() {
        print_progress(&format!(
            "shrinking was stopped by {signal}; the smallest scenario so far is written"
        ));
    }
    result
}

#[derive(Serialize)]
pub struct ShrunkFile {
    pub file: String,
    pub replay: String,
    pub scenario: String,
    /// The file does not repeat the run, for this reason.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub differs: Option<String>,
}

pub fn write(seed: u64, result: &ShrunkRun, path: &Path) -> Result<ShrunkFile, String> {
    let ShrunkRun { scenario, report, failure, .. } = result;
    let mut scenario = scenario.clone();
    let with = scenario.bug().map(|flaw| format!(" --flaw {flaw}")).unwrap_or_default();
    let replay = format!("cartwheel sim run {}{with}", shell_path(path));
    let mut about_failure = format!("{}.\n", failure.summary(report));
    let is_green_without = || scenario.clone().with_bug(None).run(report.seed).expectations_hold;
    if let Some(flaw) = scenario.bug().filter(|_| is_green_without()) {
        about_failure += &format!("Only with the planted bug {flaw}: without it, this scenario is green.\n");
    }
    about_failure += &format!("{}\nReplay: {replay}", Origin::comment(report));
    let comment: String = about_failure.lines().map(|line| format!("# {line}\n")).collect();
    let name =
        path.file_stem().map_or_else(|| scenario.name.clone(), |name| name.to_string_lossy().into_owned());
    let symptom = match failure {
        Failure::Symptom(symptom) if symptom.judge(report).is_none() => symptom.to_string(),
        _ => failure.check(report),
    };
    let about = format!("Shrunk from seed {seed} of {}: {symptom}.", scenario.name);
    (scenario.name, scenario.about) = (name, about);
    let text = format!("{comment}\n{}", scenario.to_file());
    files::write(path, &text)?;
    let differs = rerun::check(path, &text, &scenario, report);
    Ok(ShrunkFile { file: path.display().to_string(), replay, scenario: text, differs })
}

pub fn print_summary(result: &ShrunkRun, file: &ShrunkFile) {
    let ShrunkRun { scenario, runs, .. } = result;
    print_line(&format!(
        "shrunk        to {}, {}, {}, {} of simulated load; {runs} runs",
        counted(scenario.cluster.nodes as usize, "node"),
        counted(scenario.fault.len(), "fault"),
        counted(scenario.visit.len(), "visit"),
        scenario.duration
    ));
    print_line(&format!("  replay: {}", file.replay));
    print_line(&format!("  explore: {}", file.replay.replacen("sim run", "explore", 1)));
}
