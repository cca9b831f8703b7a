//! `cartwheel fuzz -- COMMAND` tests a user's program against the simulated cluster.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Error, Result};
use cartwheel_app::tools::{DEFAULT_SCENARIO, Options, Owner, Settings, fuzz_command};
use serde_json::json;

use super::{Args, github, junit};
use crate::common::build::warn_if_slow;
use crate::common::files;
use crate::common::output::{CommandResult, print_line, success_if, to_json};
use crate::simulate::{scenario, watch};

#[derive(clap::Args)]
#[command(next_help_heading = "Testing your own program")]
pub struct ProgramArgs {
    /// Program to test, in any language; see docs/use/testing-any-language.md.
    ///
    /// Without a scenario, each seed generates outages, wrong clocks and bursts of the program's visits.
    #[arg(last = true, conflicts_with_all = ["swarm", "keep_going", "flaw", "digests", "triage", "details", "WhyArgs"])]
    pub command: Vec<OsString>,
    /// Probability that a visit is cut off before each request but its first, as if it had crashed.
    ///
    /// The default scenarios also crash visits between two writes, unless this is 0.
    #[arg(long, requires = "command", default_value = "0.05", value_name = "P", value_parser = probability)]
    crashes: f64,
    /// Real time that a visit may take between two requests; the program gets six times as long to start.
    #[arg(long, requires = "command", default_value = "10s", value_name = "TIME", value_parser = humantime::parse_duration)]
    patience: Duration,
    /// Do not fail if a visit sends a request that nodes reject.
    #[arg(long, requires = "command")]
    allow_invalid_requests: bool,
    /// Do not fail if this visit never sends a request; can be repeated.
    #[arg(long, requires = "command", value_name = "VISIT")]
    allow_no_requests: Vec<String>,
    /// Make every run long: it begins with this many visits. By default, one run in 19 begins with 450.
    #[arg(long, requires = "command", value_name = "N")]
    visits_per_run: Option<u32>,
    /// Start the program anew for each run, if it cannot forget its state on `reset`.
    #[arg(long, requires = "command")]
    isolate: bool,
    /// Copy all that the program prints to standard error.
    #[arg(long, requires = "command")]
    show_output: bool,
}

fn probability(text: &str) -> Result<f64, &'static str> {
    text.parse()
        .ok()
        .filter(|value| (0.0..1.0).contains(value))
        .ok_or("expected a probability below 1, such as 0.1")
}

pub fn run(args: &Args) -> CommandResult {
    let program = &args.program;
    let settings = settings(args)?;
    for source in settings.sources.iter().chain([&settings.scenario]) {
        files::protect_input(source, "an input of this test");
    }
    for path in args.junit.iter().chain(&args.report) {
        files::prepare(path)?;
    }

    let options = Options {
        command: program.command.clone(),
        // Copies of a program may interfere with each other, so only one runs unless the user asks for more.
        processes: args.threads.map_or(1, usize::from),
        crashes: program.crashes,
        allows_invalid_requests: program.allow_invalid_requests,
        allows_no_requests: program.allow_no_requests.clone(),
        patience: program.patience,
        isolates_runs: program.isolate,
        shows_output: program.show_output,
        is_stopped: || watch::signal().is_some(),
    };
    watch::catch_signals()?;
    warn_if_slow();
    let began = Instant::now();
    let result = fuzz_command(&options, &settings).map_err(Error::msg)?;

    print_line(&match &result {
        Ok(summary) if args.json => to_json(&json!({ "verdict": "green", "summary": summary })),
        Err(failure) if args.json => to_json(&json!({ "verdict": "red", "failure": failure })),
        Ok(summary) => summary.to_string().trim_end().to_owned(),
        Err(failure) => failure.to_string(),
    });
    if let Err(failure) = &result {
        args.annotate(&[github::annotation("error", &settings.test, &failure.story)]);
    }
    if let Some(path) = &args.junit {
        junit::write_for_program(path, &settings.test, &result, began.elapsed())?;
    }
    Ok(success_if(result.is_ok()))
}

struct Application {
    /// The command without its directories, so that the name does not depend on the working directory.
    name: String,
    /// The words of the command that are existing paths.
    sources: Vec<PathBuf>,
}

impl Application {
    fn of(command: &[OsString]) -> Self {
        let mut words = Vec::new();
        let mut sources = Vec::new();
        for word in command.iter().map(Path::new) {
            // `.` and `..` have a name only once they are resolved.
            let source = word.canonicalize().ok();
            let file_name = word.file_name().or(source.as_deref().and_then(Path::file_name));
            words.push(file_name.unwrap_or_default().to_string_lossy().into_owned());
            sources.extend(source);
        }
        Self {
            name: words.join(" "),
            sources,
        }
    }
}

fn settings(args: &Args) -> Result<Settings> {
    let path = args.scenario.path().unwrap_or(Path::new(DEFAULT_SCENARIO));
    let text = if path == DEFAULT_SCENARIO && !path.is_file() {
        String::new()
    } else {
        scenario::read(path)?
    };
    let scenario_text = if args.settings.set.is_empty() {
        None
    } else {
        Some(args.settings.apply(path, &text)?.to_string())
    };

    let Application { name, sources } = Application::of(&args.program.command);
    let options = format!(
        "{} {}",
        args.program.crashes,
        scenario_text.as_ref().unwrap_or(&text)
    );
    Ok(Settings {
        scenario: path.into(),
        scenario_text,
        seeds: args.seeds(),
        has_default_seeds: !matches!(args.seeds, Some(super::Seeds::Range(_))),
        seconds: args.budget.map(|budget| budget.as_secs_f64()),
        shard: args.shard.map(|shard| (shard.shard, shard.of)),
        visits_per_run: args.program.visits_per_run,
        owner: Owner {
            test: String::new(),
            application: name.clone(),
            options,
        },
        threads: 1,
        failures: args.failures.clone(),
        sources,
        report: args.report.clone(),
        shrink_seconds: args.shrink.as_secs_f64(),
        test: name,
        command: std::env::args_os()
            .map(|word| word.to_string_lossy().into_owned())
            .collect(),
        ..Settings::default()
    })
}
