//! `cartwheel sim` runs one simulated scenario, or lists the built-in ones.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::{Result, bail};
use cartwheel_cli::files;
use cartwheel_cli::output::{
    CommandResult, print_line, print_progress, print_success, progress_bar, shell_path, success_if, to_json,
};
use cartwheel_core::flaw::Flaw;
use cartwheel_sim::cause::{Cause, Sentence};
use cartwheel_sim::scenario::Origin;
use cartwheel_sim::trace::Recording;
use cartwheel_sim::workload::Transcript;
use cartwheel_sim::{Observers, OperationRow, Report, ScenarioFile, page, parallel, saved_runs, text};

use crate::arguments::{Source, SwarmArgs, flaw_option, flaws, refuse_leader};
use crate::operations::OperationsFile;
use crate::record::{Trace, TraceArgs, write_file};
use crate::rows::{print_command, print_explanation, print_rows};
use crate::settings::{ScenarioPath, Settings};
use crate::timeline::{self, Line, Timeline};
use crate::watch::with_notice;
use crate::why::WhyArgs;
use crate::{history, list, rerun, scenario};

const POLL_INTERVAL: Duration = Duration::from_millis(10);
const PROGRESS_DELAY: Duration = Duration::from_secs(1);

const EXAMPLE: &str = r#"A scenario file states only what matters. Every line of this one is optional:

  duration = "10s"
  [cluster]
  nodes = 5
  spares = 1        # n6, which is no member until it joins
  w = 2             # likewise n, r, pr, pw
  sloppy_quorum = true      # false: only homes count (a strict quorum)
  last_write_wins = false   # likewise allow_mult, hinted_handoff, read_repair
  [network]
  latency = "5ms"
  loss = "0.1%"
  [disk]
  slow = [{ at = "2s", lasts = "1s", node = "n5", factor = 20 }]
  [workload.cart]   # or registers, data_types (of = "set"), ycsb (mix = "a")
  clients = 5       # or, in place of these two lines: rate = 100, per second
  think = "50ms"    # registers also have `keys = 100` and `read = 0.9`
  [[fault]]
  crash = { at = "1s", lasts = "2s", node = "n1" }   # or kill, pause, wipe_disk
  [[fault]]
  partition = { at = "4s", lasts = "2s", side = ["n1", "n2"] }
  [[fault]]
  slow_node = { at = "7s", lasts = "1s", node = "n3", factor = 50 }   # × latency
  [[fault]]
  late_link = { at = "7s", from = "n1", to = "n2", by = "50ms" }
  [[fault]]
  clock_jump = { at = "8s", node = "n4", by = "-5s" }
  [[fault]]
  join = { at = "9s", node = "n6" }   # or leave
  [nemesis]         # random faults, each with its weight
  every = "2s"      # on average
  crash = 1

A fault starts at 1 s and lasts 2 s, unless it says otherwise, such as `lasts = "forever"`.
`cartwheel sim list faults` lists scenarios with other faults, and `sim list --show NAME` prints one."#;

#[derive(clap::Subcommand)]
pub enum Command {
    /// Run a scenario with a seed and print the result.
    ///
    /// With the same build, a given scenario and seed produce the same trace digest on every machine.
    ///
    /// Exit status: 0 if the scenario's expectations are met, 1 if not, 2 on bad input.
    #[command(after_help = EXAMPLE)]
    Run {
        #[command(flatten)]
        scenario: ScenarioPath,
        #[command(flatten)]
        settings: Settings,
        /// Random seed. Defaults to the seed in the file, or 1.
        #[arg(long)]
        seed: Option<u64>,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// List the built-in scenarios, whose names can be used wherever a scenario file is expected.
    List(list::Args),
    /// Run the random scenario generated from a seed.
    ///
    /// `cartwheel fuzz` runs many of these (the general swarm).
    Swarm {
        /// Random seed, which also determines the scenario.
        #[arg(long)]
        seed: u64,
        #[command(flatten)]
        swarm: SwarmArgs,
        #[command(flatten)]
        settings: Settings,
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
    /// Most are bugs that other systems have had, and some were Cartwheel's own. `cartwheel sim list museum`
    /// describes them.
    #[arg(long, value_parser = flaws())]
    flaw: Option<Flaw>,
    /// Write the run and all its messages as a single HTML page. For a failure, the page opens at the cause.
    #[arg(long, value_name = "FILE.html")]
    report: Option<PathBuf>,
    /// Plot successful requests, their latency and the faults over time, overwriting the file if it exists.
    #[arg(long, value_name = "FILE.svg")]
    plot: Option<PathBuf>,
    /// Write one row per client operation to this .parquet or .csv file, overwriting it if it exists.
    #[arg(long, value_name = "FILE")]
    operations: Option<PathBuf>,
    /// Write all requests, responses and final reads to this file as a Jepsen history, overwriting it if it
    /// exists.
    #[arg(long, value_name = "FILE.edn")]
    history: Option<PathBuf>,
    /// Save the scenario with its settings, seed, build and trace digest. Running that file repeats this run,
    /// or says that it differs.
    #[arg(long, value_name = "FILE.toml")]
    save: Option<PathBuf>,
    #[command(flatten)]
    trace: TraceArgs,
    /// Accepted as in `sweep`, although these files are always overwritten.
    #[arg(long = "force", hide = true)]
    _force: bool,
}

impl OutputArgs {
    fn paths(&self) -> impl Iterator<Item = &PathBuf> {
        [
            &self.report,
            &self.operations,
            &self.history,
            &self.plot,
            &self.save,
            &self.trace.trace,
        ]
        .into_iter()
        .flatten()
    }

    fn check(&self, scenario: &ScenarioFile) -> Result<()> {
        if self.flaw.is_some() {
            refuse_leader(scenario, "--flaw")?;
        }
        if self.trace.trace.is_some() {
            refuse_leader(scenario, "--trace")?;
        }
        if self.report.is_some() {
            refuse_leader(scenario, "--report")?;
        }

        if let Some(path) = &self.save {
            files::check_output("--save", path, "toml")?;
        }
        if let Some(path) = &self.plot {
            files::check_plot(path)?;
        }
        if let Some(path) = &self.report
            && !files::directory(path).is_dir()
        {
            bail!(
                "--report {}: cannot write it: its folder does not exist",
                path.display()
            );
        }
        Ok(())
    }
}

pub fn run(command: Command) -> CommandResult {
    match command {
        Command::Run {
            scenario,
            settings,
            seed,
            output,
        } => {
            let path = scenario.required()?;
            files::protect_scenario(path, output.paths())?;

            let file_name = path.file_name().map_or(path, Path::new);
            let [here, anywhere] = [path, file_name].map(|path| format!("run {}", settings.with_path(path)));
            let scenario = settings.load(path)?;
            let seed = seed.or(scenario.seed).unwrap_or(1);
            run_scenario(scenario, seed, [&here, &anywhere], &output)
        }
        Command::List(args) => list::run(&args),
        Command::Swarm {
            seed,
            swarm,
            settings,
            show,
            output,
        } => {
            let source = Source::load(None, swarm, &settings)?;
            let scenario = source.scenario(seed);
            if !show {
                return run_scenario(scenario, seed, [source.subcommand().as_str(); 2], &output);
            }

            let mut scenario = scenario.with_flaw(output.flaw);
            scenario.seed = Some(seed);
            // Print the file before running it, in case the run hangs or panics.
            print_line(&scenario.to_file_with_defaults().trim_end());
            print_success(&format!("\n# {}", Origin::comment(&scenario.run(seed))))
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

/// Runs the scenario and prints the report. `selections` hold the `cartwheel sim` arguments that select the
/// scenario: for this terminal, and without this machine's folders for files that may be published.
fn run_scenario(
    scenario: ScenarioFile,
    seed: u64,
    selections: [&str; 2],
    output: &OutputArgs,
) -> CommandResult {
    output.check(&scenario)?;
    let scenario = scenario.with_flaw(output.flaw);
    scenario::warn_of_empty_nodes(&scenario);
    let flaw = flaw_option(output.flaw);
    let [replay, published] = selections.map(|words| format!("cartwheel sim {words} --seed {seed}{flaw}"));

    let mut timeline = output
        .plot
        .as_ref()
        .map(|_| Timeline::new(scenario.duration, scenario.duration));
    let (mut report, recording) = with_progress(&scenario, |now_ns| {
        run_and_write(&scenario, seed, &published, output, timeline.as_mut(), now_ns)
    })?;
    let activity =
        "the run is red, perhaps only because `settle` is too short; repeating it without that limit";
    with_notice("checking", activity, || scenario.diagnose_settle(&mut report));
    report.require_settings_read();

    let cause = if output.json {
        print_json(&scenario, &report, output)
    } else {
        print_text(&scenario, &report, &replay, output)
    };
    if let Some(origin) = &scenario.origin
        && let Some(text) = origin.compare(&report)
    {
        scenario::print_origin(&text);
    }

    if let Some(path) = &output.save {
        save(path, &scenario, &report, &published)?;
    }
    if let Some((path, timeline)) = output.plot.as_ref().zip(timeline.as_ref()) {
        let line = Line {
            name: "",
            report: &report,
            timeline,
        };
        timeline::write(path, &scenario.name, &[line])?;
    }
    if let Some(path) = &output.report {
        write_file(path, |out| {
            page::write_run(&scenario, &report, cause.as_ref(), &recording, out)
        })?;
        print_progress(&format!("report        {}", path.display()));
    }
    Ok(success_if(report.expectations_hold))
}

/// Writes a scenario file that repeats the run of `report`, which `command` has made.
fn save(path: &Path, scenario: &ScenarioFile, report: &Report, command: &str) -> Result<()> {
    let summary = format!("{}: {}.\nSaved from: {command}", report.verdict, report.summary());
    let name = shell_path(path.file_name().map_or(path, Path::new));
    let replay = format!("cartwheel sim run {name}{}", flaw_option(scenario.flaw));
    let seeded = ScenarioFile {
        seed: Some(report.seed),
        ..scenario.clone()
    };

    let text = saved_runs::header(&summary, report, Some(&replay)) + &seeded.to_file();
    rerun::write(path, &text, scenario, report)?;
    print_progress(&format!("saved         {}", path.display()));
    Ok(())
}

/// Prints the report as JSON. Returns the cause of a failure, if an option asks for it.
fn print_json(scenario: &ScenarioFile, report: &Report, output: &OutputArgs) -> Option<Cause> {
    let cause = if output.why.why_seeds.is_some() || output.report.is_some() {
        output.why.explain(scenario, report)
    } else {
        None
    };
    let why = cause.as_ref().map(|cause| &cause.sentences[..]);
    print_line(&to_json(&Explained { report, why }));
    cause
}

/// Prints the report as text. Returns the cause of a failure, if one was found.
fn print_text(scenario: &ScenarioFile, report: &Report, replay: &str, output: &OutputArgs) -> Option<Cause> {
    // Finding the cause can take seconds, so print the verdict first.
    print_rows(text::verdict(report));

    // A run that only needed more time to settle has no other cause to look for.
    let only_lacked_time = report.measurements.settle_needed_us.is_some();
    let mut cause = None;
    if !only_lacked_time {
        cause = output.why.explain(scenario, report);
        print_explanation(report, cause.as_ref());
    }

    if output.flaw.is_none()
        && let Some(flaw) = intended_flaw(scenario)
    {
        let note = format!("this scenario shows a planted bug; add --flaw {flaw} to see it");
        print_rows([text::row("note", note)]);
    }
    if cause.is_some() || !report.expectations_hold {
        print_command("replay", replay);
    }

    print_rows(text::broken(report));
    if output.details {
        print_rows(text::details(report));
    } else {
        print_rows(text::overview(report));
    }
    cause
}

/// Returns the planted bug that a scenario of the museum, or a shrunk one, is about.
fn intended_flaw(scenario: &ScenarioFile) -> Option<String> {
    let of_museum = scenario.museum.as_ref().map(|museum| museum.flaw.to_string());
    of_museum.or_else(|| scenario.origin.as_ref()?.flaw().map(str::to_owned))
}

/// Runs the scenario while writing the requested files. After a write error, that file is skipped but the run
/// continues, because it cannot be stopped.
///
/// Returns the last part of the recording. With `--report`, that is the whole recording.
fn run_and_write(
    scenario: &ScenarioFile,
    seed: u64,
    replay: &str,
    output: &OutputArgs,
    mut timeline: Option<&mut Timeline>,
    now_ns: &AtomicU64,
) -> Result<(Report, Recording)> {
    if let Some(path) = &output.history {
        history::check(path)?;
    }
    let trace = output.trace.requested()?;
    let mut table = match &output.operations {
        Some(path) => Some(OperationsFile::create(path, scenario, seed, replay)?),
        None => None,
    };
    let mut trace = trace.map(Trace::create).transpose()?;

    let mut last_part = Recording::default();
    let wants_operations = table.is_some() || timeline.is_some();
    let has_trace = trace.is_some();
    let mut trace_written = Ok(());
    let mut on_operation = |row: &OperationRow<'_>| {
        if let Some(table) = &mut table {
            table.push(row);
        }
        if let Some(timeline) = &mut timeline {
            timeline.record(row);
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
        if let Some(path) = &output.history {
            history_written = history::write(path, transcript, replay);
        }
    };

    let mut observers = Observers::default();
    observers.on_transcript = output.history.is_some().then_some(&mut on_transcript);
    observers.now_ns = Some(now_ns);
    observers.wants_whole_recording = output.report.is_some();
    observers.on_operation = wants_operations.then_some(&mut on_operation);
    observers.on_recording = (has_trace || output.report.is_some()).then_some(&mut on_recording);
    let report = scenario.run_observed(seed, observers);

    trace_written?;
    history_written?;
    if let Some(trace) = trace {
        trace.finish()?;
    }
    if let Some(table) = table {
        table.finish()?;
    }
    Ok((report, last_part))
}

/// Calls `run`, which publishes its simulated time through its argument. Shows a progress bar if it takes
/// longer than a moment.
pub fn with_progress<T>(scenario: &ScenarioFile, run: impl FnOnce(&AtomicU64) -> T) -> T {
    let now_ns = AtomicU64::new(0);
    let duration_ms = scenario.duration.ns() / 1_000_000;
    let bar = progress_bar(
        Some(duration_ms),
        "{bar:40} {msg} simulated, {elapsed} of {duration}",
    );
    let show = || {
        if bar.elapsed() > PROGRESS_DELAY {
            let now_ms = now_ns.load(Ordering::Relaxed) / 1_000_000;
            bar.set_message(format!("{} s", now_ms / 1_000));
            bar.set_position(now_ms.min(duration_ms));
        }
    };

    let result = parallel::with_ticker(POLL_INTERVAL, show, || run(&now_ns));
    bar.finish_and_clear();
    result
}
