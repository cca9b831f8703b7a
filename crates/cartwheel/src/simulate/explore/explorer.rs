//! The page's backend, which reruns the scenario with changes and saves them.

use std::fs::File;
use std::io::{ErrorKind, Write};
use std::path::PathBuf;
use std::sync::OnceLock;

use bytes::Bytes;
use cartwheel_sim::Report;
use cartwheel_sim::internal::cause::{Cause, Effort};
use cartwheel_sim::internal::{Counter, Scenario};
use cartwheel_sim::report::page::events_json;
use cartwheel_sim::report::percent;
use cartwheel_sim::scenario::Origin;
use serde::Deserialize;
use serde_json::{Value, json};

use super::changes::{self, Change};
use crate::common::files::{cannot_write, name_of_run};
use crate::common::output::{print_line, shell_path};

/// A recording takes about a kilobyte per event, both here and in the browser.
const EVENTS_MAX: u64 = 1_500_000;

pub struct Explorer {
    pub scenario: Scenario,
    /// The same run, with all its faults listed explicitly.
    pub listed: Scenario,
    pub report: Report,
    pub page: Bytes,
    pub cause: OnceLock<Option<Cause>>,
    pub directory: PathBuf,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Question {
    #[serde(default)]
    changes: Vec<Change>,
    /// An offset from the seed of the original run.
    #[serde(default)]
    seed: u64,
}

pub fn check_size(report: &Report) -> Result<(), String> {
    if report.events <= EVENTS_MAX {
        return Ok(());
    }
    Err(format!(
        "the run has {} events; the limit is {EVENTS_MAX}. Make it smaller with `cartwheel shrink`, or shorten its `duration`",
        report.events
    ))
}

impl Explorer {
    /// Returns the JSON response, or `None` if `name` is not a known request.
    pub fn answer(
        &self,
        name: &str,
        Question { changes, seed }: &Question,
    ) -> Result<Option<String>, String> {
        let (changed, lines) = changes::apply(&self.listed, changes)?;
        let own_seed = self.report.seed;
        Ok(Some(match name {
            "cause" => {
                // Leave one core free for the user's other requests.
                let threads = crate::simulate::arguments::threads(None).saturating_sub(1).max(1);
                let effort = Effort { seeds: None, threads, may_continue: &|| true };
                json!(self.cause.get_or_init(|| self.scenario.explain(&self.report, &effort))).to_string()
            }
            "outcome" => {
                let report = changed.run(own_seed);
                check_size(&report)?;
                outcome(&report, &lines).to_string()
            }
            "events" => {
                let (report, recording) = changed.run_recorded(own_seed);
                let cause = json!(Cause::of_recording(&report, &recording));
                format!(r#"{{"cause":{cause},"events":{}}}"#, events_json(&recording))
            }
            "seed" => (changed.run(own_seed.wrapping_add(*seed)).verdict != "green").to_string(),
            "save" => self.save(changed, &lines)?.to_string(),
            _ => return Ok(None),
        }))
    }

    fn save(&self, mut changed: Scenario, lines: &[String]) -> Result<Value, String> {
        let report = changed.run(self.report.seed);
        std::fs::create_dir_all(&self.directory).map_err(|error| cannot_write(&self.directory, &error))?;
        let stem = name_of_run(&report.scenario, report.seed);
        let create = |number: u32| {
            let name = format!("{stem}-what-if-{number}");
            let path = self.directory.join(format!("{name}.toml"));
            match File::create_new(&path) {
                Err(error) if error.kind() == ErrorKind::AlreadyExists => None,
                file => Some((name, path, file)),
            }
        };
        let (name, path, file) = (1..).find_map(create).expect("some number is free");
        let flaw = changed.bug().map(|flaw| format!(" --flaw {flaw}")).unwrap_or_default();
        let replay = format!("cartwheel sim run {}{flaw}", shell_path(&path));
        let about = format!("Seed {} of {}, but {}.", report.seed, report.scenario, lines.join("; "));
        let comment = format!("{}\nReplay: {replay}", Origin::comment(&report));
        let comment: String =
            comment.lines().map(|line| format!("# {}\n", line.replace(char::is_control, " "))).collect();
        changed.name = name;
        changed.about = about;
        let text = format!("{comment}\n{}", changed.to_file());
        file.and_then(|mut file| file.write_all(text.as_bytes()))
            .map_err(|error| cannot_write(&path, &error))?;
        crate::simulate::rerun::check(&path, &text, &changed, &report);
        print_line(&format!("saved         {replay}"));
        Ok(json!({ "file": path.display().to_string(), "replay": replay }))
    }
}

/// Returns the results that the page shows side by side.
pub fn outcome(report: &Report, lines: &[String]) -> Value {
    let broken: Vec<String> =
        report.judgement.convictions().map(|(guarantee, _)| guarantee.to_string()).collect();
    let rows = [
        ("writes lost", format!("{} of {}", report.lost_writes, report.acked_writes)),
        ("broken", if broken.is_empty() { "none".into() } else { broken.join(" ") }),
        ("stale reads", report.count_of(Counter::StaleReads).to_string()),
        ("availability", percent(report.availability).replace(' ', "\u{a0}")),
        ("put, p99", format!("{:.1} ms", report.puts.latency.p99_us as f64 / 1e3)),
        ("hints", report.count_of(Counter::HintsStored).to_string()),
        ("digest", report.trace_digest[..8].into()),
    ];
    json!({ "verdict": report.verdict, "summary": report.summary(), "rows": rows, "lines": lines })
}
