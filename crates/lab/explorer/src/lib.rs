//! The backend of the explorer page, which reruns a scenario with changes.
//!
//! It does no I/O. `cartwheel explore` calls it from an HTTP server, and the [`playground`] from a web
//! worker.

mod changes;
pub mod playground;

use std::sync::OnceLock;

use cartwheel_sim::cause::{Cause, Effort};
use cartwheel_sim::page::{Badge, Page, PageHead, events_json};
use cartwheel_sim::report::percent;
use cartwheel_sim::scenario::{Counter, Probability, Span};
use cartwheel_sim::trace::{Recording, fault_name};
use cartwheel_sim::{Observers, Report, ScenarioError, ScenarioFile, saved_runs};
use serde::Deserialize;
use serde_json::{Value, json};

use self::changes::{Change, Changed};
use cartwheel_sim::report::Verdict;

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
    #[error("Faults end at {end}, so none can start at {at}. Choose an earlier time.")]
    TooLate { at: String, end: Span },
    #[error("The run has no such fault.")]
    NoSuchFault,
    #[error("The changed scenario is not valid: {0}")]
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
    /// The same run, with all its faults listed explicitly, and without the minimums that it met.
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
        let fault = |fault| json!({ "name": fault_name(fault), "at": fault.at().ns() / 1_000 });
        let faults = Value::from_iter(self.listed().fault.iter().map(fault));

        use_page(&Page {
            window: &format!("{}, seed {}", report.scenario, report.seed),
            head: &PageHead::of_run(scenario, report),
            cause: recorded_cause(scenario, report, &recording).as_ref(),
            explorer: Some(json!({
                "faults": faults,
                "outcome": outcome(report, &[]),
                "controls": changes::controls(scenario),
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
                let report = run(&scenario, seed, on_progress);
                check_size(&report)?;
                Ok(outcome(&report, &descriptions).to_string())
            }
            "events" => {
                let (report, recording) = scenario.run_recorded(seed);
                let cause = json!(recorded_cause(&scenario, &report, &recording));
                let events = events_json(&recording);
                Ok(format!(r#"{{"cause":{cause},"events":{events}}}"#))
            }
            "seed" => {
                let report = scenario.run(seed.wrapping_add(question.seed));
                Ok(self.fails(&report).to_string())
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
        let report = scenario.run(self.report.seed);
        scenario.about = format!(
            "Seed {} of {}, but {}.",
            report.seed,
            report.scenario,
            descriptions.join("; ")
        );
        Ok(WhatIf { scenario, report })
    }

    /// Returns whether another run counts as a failure. If the scenario expects to be red, a green run misses
    /// its expectations, but is what the reader is looking for.
    fn fails(&self, other: &Report) -> bool {
        let expects_red = self.report.verdict != Verdict::Green && self.report.expectations_hold;
        other.verdict != Verdict::Green || !(other.expectations_hold || expects_red)
    }

    fn listed(&self) -> &ScenarioFile {
        self.listed.get_or_init(|| {
            let mut listed = self.scenario.with_listed_faults(self.report.seed);
            // The scenario's expected minimums (of counters and availability) were chosen for its original
            // faults, so a changed run need not reach them. Keep only those that the original run missed,
            // because they are the failure that is being explored.
            let expect = &mut listed.expect;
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

/// Returns the results that the page shows side by side.
fn outcome(report: &Report, lines: &[String]) -> Value {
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
    })
}
