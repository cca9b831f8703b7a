//! The backend of the explorer page, which reruns a scenario with changes.
//!
//! It does no I/O. `cartwheel explore` calls it from an HTTP server, and the [`playground`] from a web
//! worker.
//!
//! It keeps no changed runs: each request carries the full list of changes, and the browser compares the two
//! runs itself. That is simpler than serving windows of events, but limits the size of a run.

mod changes;
pub mod playground;

use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};

use cartwheel_sim::cause::{Cause, Effort};
use cartwheel_sim::page::{Badge, Page, PageHead, events_json};
use cartwheel_sim::report::percent;
use cartwheel_sim::scenario::{Counter, Probability, Span};
use cartwheel_sim::trace::Recording;
use cartwheel_sim::{NodeStep, Observers, Report, ScenarioError, ScenarioFile, saved_runs};
use serde::Deserialize;
use serde_json::{Value, json};

use self::changes::{Change, Changed};

/// A recording takes about a kilobyte per event, both here and in the browser.
const EVENTS_MAX: u64 = 1_500_000;

/// Receives the simulated time of a running simulation, in nanoseconds.
pub type OnProgress<'a> = &'a dyn Fn(u64);

/// The reason why a request has no answer. The page shows it to the reader.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(
        "the run has {events} events; the limit is {EVENTS_MAX}. Make it smaller with `cartwheel \
         shrink`, or shorten its `duration`"
    )]
    TooManyEvents { events: u64 },
    #[error("The changed run has more than {EVENTS_MAX} events, which is the limit. Choose a smaller value.")]
    ChangeTooLarge,
    #[error("Nothing can start at {at}; the latest time is {latest}. Choose an earlier one.")]
    TooLate { at: String, latest: Span },
    #[error("The run has no such fault.")]
    NoSuchFault,
    #[error("This run cannot have a planted bug called {0:?}. `cartwheel sim list museum` lists them.")]
    NoSuchBug(String),
    #[error("Cannot run {0}")]
    InvalidChange(ScenarioError),
    #[error("There is no such request.")]
    NoSuchRequest,
}

/// The arguments of a request from the page.
#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Question {
    #[serde(default)]
    changes: Vec<Change>,
    /// An offset from the seed of the original run.
    #[serde(default)]
    seed: u64,
}

/// A run that a reader is exploring.
pub struct Explorer {
    scenario: ScenarioFile,
    report: Report,
    /// The same run, with all its faults listed explicitly, and without the expectations that describe only it.
    listed: OnceLock<ScenarioFile>,
    cause: OnceLock<Option<Cause>>,
}

impl Explorer {
    /// Takes a scenario and the report of its run.
    pub fn new(scenario: ScenarioFile, report: Report) -> Result<Self, Error> {
        check_size(&report)?;
        Ok(Self {
            scenario,
            report,
            listed: OnceLock::new(),
            cause: OnceLock::new(),
        })
    }

    pub fn report(&self) -> &Report {
        &self.report
    }

    /// Records the run, and passes its page to `use_page`.
    pub fn with_page<T>(&self, use_page: impl FnOnce(&Page<'_>) -> T) -> T {
        let Self { scenario, report, .. } = self;
        let (_, recording) = scenario.run_recorded(report.seed);
        let fault = |fault: &cartwheel_sim::scenario::Fault| json!({ "name": fault.clause(), "at": fault.at.ns() / 1_000 });
        let faults = Value::from_iter(self.listed().fault.iter().map(fault));

        use_page(&Page {
            window: &format!("{}, seed {}", report.scenario, report.seed),
            head: &PageHead::of_run(scenario, report),
            cause: recorded_cause(scenario, report, &recording).as_ref(),
            explorer: Some(json!({
                "faults": faults,
                "outcome": outcome(scenario, report, &[]),
            })),
            recording: &recording,
        })
    }

    /// Returns the JSON response to the request `name`. The search for a cause uses `threads`.
    pub fn answer(
        &self,
        name: &str,
        question: &Question,
        threads: usize,
        on_progress: OnProgress<'_>,
    ) -> Result<String, Error> {
        let seed = self.report.seed;
        if name == "cause" {
            let effort = Effort {
                seeds: None,
                threads,
                may_continue: &|| true,
            };
            let cause = self
                .cause
                .get_or_init(|| self.scenario.explain(&self.report, &effort));
            return Ok(json!(cause).to_string());
        }

        let Changed {
            scenario,
            descriptions,
        } = changes::apply(self.listed(), &question.changes)?;
        match name {
            "outcome" => {
                let report = run_changed(&scenario, seed, on_progress)?;
                Ok(outcome(&scenario, &report, &descriptions).to_string())
            }
            "events" => {
                let (report, recording) = scenario.run_recorded(seed);
                let cause = json!(recorded_cause(&scenario, &report, &recording));
                let events = events_json(&recording);
                Ok(format!(r#"{{"cause":{cause},"events":{events}}}"#))
            }
            "seed" => {
                let report = scenario.run(seed.wrapping_add(question.seed));
                Ok((!Badge::of_run(&report).passes).to_string())
            }
            _ => Err(Error::NoSuchRequest),
        }
    }

    /// Runs the changed scenario, in order to save it as a file.
    pub fn what_if(&self, question: &Question) -> Result<WhatIf, Error> {
        let Changed {
            mut scenario,
            descriptions,
        } = changes::apply(self.listed(), &question.changes)?;
        let report = run_changed(&scenario, self.report.seed, &|_| {})?;
        scenario.about = format!(
            "Seed {} of {}, but {}.",
            report.seed,
            report.scenario,
            descriptions.join("; ")
        );
        Ok(WhatIf {
            scenario,
            report,
            descriptions,
        })
    }

    fn listed(&self) -> &ScenarioFile {
        self.listed.get_or_init(|| {
            let mut listed = self.scenario.with_listed_faults(self.report.seed);
            // Expected losses and minimums describe the original run, so a changed run need not have them. Keep
            // only the minimums that the original run missed, because they are the failure that is being explored.
            let expect = &mut listed.expect;
            expect.lost_writes_min = 0;
            expect.lost_writes_max = None;
            // A limit also turns this check on.
            expect.nonlinearizable_keys_max = expect.nonlinearizable_keys_max.map(|_| 0);
            expect
                .happened
                .retain(|counter, min| self.report.count(*counter) < *min);
            if self.report.availability >= expect.availability_min.value() {
                expect.availability_min = Probability::default();
            }
            listed
        })
    }
}

/// A changed scenario, and the report of its run.
pub struct WhatIf {
    pub scenario: ScenarioFile,
    pub report: Report,
    /// One line for each change.
    pub descriptions: Vec<String>,
}

impl WhatIf {
    /// Returns the command that replays the scenario from `path`, which must be quoted for a shell.
    pub fn replay_command(&self, path: &str) -> String {
        let flaw = self
            .scenario
            .flaw
            .map(|flaw| format!(" --flaw {flaw}"))
            .unwrap_or_default();
        format!("cartwheel sim run {path}{flaw}")
    }

    /// Returns the text of the scenario file.
    pub fn to_file(&self, replay_command: &str) -> String {
        saved_runs::header("", &self.report, Some(replay_command)) + &self.scenario.to_file()
    }
}

fn run(scenario: &ScenarioFile, seed: u64, on_progress: OnProgress<'_>) -> Report {
    let mut observers = Observers::default();
    observers.on_progress = Some(on_progress);
    scenario.run_observed(seed, observers)
}

/// Runs a changed scenario, but stops at the limit on events, because one setting can make a run endless.
fn run_changed(scenario: &ScenarioFile, seed: u64, on_progress: OnProgress<'_>) -> Result<Report, Error> {
    let is_stopped = AtomicBool::new(false);
    let mut steps = 0;
    let mut count_step = |_: NodeStep<'_>| {
        steps += 1;
        is_stopped.store(steps > EVENTS_MAX, Ordering::Relaxed);
    };

    let mut observers = Observers::default();
    observers.on_progress = Some(on_progress);
    observers.on_node_step = Some(&mut count_step);
    observers.is_stopped = Some(&is_stopped);
    let report = scenario.run_observed(seed, observers);

    if is_stopped.load(Ordering::Relaxed) || report.events > EVENTS_MAX {
        return Err(Error::ChangeTooLarge);
    }
    Ok(report)
}

/// Returns the cause of a failure as far as the recording shows it, or `None` for a leader-based run.
fn recorded_cause(scenario: &ScenarioFile, report: &Report, recording: &Recording) -> Option<Cause> {
    if scenario.has_leader() {
        return None;
    }
    Cause::of_recording(report, recording)
}

fn check_size(report: &Report) -> Result<(), Error> {
    if report.events <= EVENTS_MAX {
        Ok(())
    } else {
        Err(Error::TooManyEvents {
            events: report.events,
        })
    }
}

fn broken_checks(report: &Report) -> String {
    let guarantees = report
        .judgement
        .failures()
        .map(|(guarantee, _)| guarantee.to_string());
    let oracles = report
        .oracles
        .iter()
        .filter(|(_, result)| result.violations() > 0);
    let broken: Vec<String> = guarantees.chain(oracles.map(|(name, _)| name.clone())).collect();
    if broken.is_empty() {
        "none".into()
    } else {
        broken.join(" ")
    }
}

/// Returns the results that the page shows side by side, and the values of its controls.
fn outcome(scenario: &ScenarioFile, report: &Report, lines: &[String]) -> Value {
    let lost = format!("{} of {}", report.lost_writes, report.acked_writes);
    let availability = percent(report.availability).replace(' ', "\u{a0}");
    let put_p99_ms = report.puts.latency.p99_us as f64 / 1e3;
    let rows = [
        ("writes lost", lost),
        ("broken", broken_checks(report)),
        ("stale reads", report.count(Counter::StaleReads).to_string()),
        ("availability", availability),
        ("put, p99", format!("{put_p99_ms:.1} ms")),
        ("hints", report.count(Counter::HintsStored).to_string()),
        ("digest", report.trace_digest[..8].into()),
    ];

    json!({
        "verdict": report.verdict,
        "summary": report.summary(),
        "badge": Badge::of_run(report),
        "digest": report.trace_digest,
        "rows": rows,
        "lines": lines,
        "controls": changes::controls(scenario),
    })
}
