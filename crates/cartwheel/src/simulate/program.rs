//! `cartwheel fuzz -- COMMAND` tests a user's program against the simulated cluster.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::time::Instant;

use anyhow::{Error, Result};
use cartwheel_app::tools::{DEFAULT_SCENARIO, Options, Owner, Settings, fuzz_command};
use cartwheel_cli::build::warn_if_slow;
use cartwheel_cli::files;
use cartwheel_cli::output::{CommandResult, print_line, success_if, to_json};
use cartwheel_lab::fuzz::{Args, github, junit};
use cartwheel_lab::{scenario, watch};
use serde_json::json;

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
        let mut case = junit::Case::passed(&settings.test, began.elapsed());
        match &result {
            Ok(summary) => case.output = Some(summary.to_string()),
            Err(failure) => {
                let message = failure.story.lines().next().unwrap_or_default();
                case.failure = Some((message.to_owned(), failure.story.clone()));
            }
        }
        junit::write_cases(path, &[], &[case])?;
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
    let request = args.request();
    Ok(Settings {
        scenario: path.into(),
        scenario_text,
        seeds: request.seeds,
        has_default_seeds: request.has_default_seeds,
        has_fresh_seeds: request.is_fresh,
        seconds: request.seconds,
        keeps_going: args.keep_going,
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
