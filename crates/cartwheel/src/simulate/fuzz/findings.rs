//! Presents the results of a campaign in the forms that people and CI systems read.

use std::collections::BTreeMap;
use std::time::Duration;

use cartwheel_sim::Report;
use cartwheel_sim::internal::cause::Cause;
use cartwheel_sim::internal::fuzz::Campaign;
use cartwheel_sim::internal::shrink::Symptom;
use serde::Serialize;

use crate::simulate::shrink::ShrunkFile;
use crate::simulate::watch;

pub struct Findings<'a> {
    pub campaign: &'a Campaign,
    pub failures: Vec<Failure<'a>>,
    /// The number of seeds that the campaign would have run without a failure or a time limit.
    pub seeds_planned: u64,
    pub stopped_by: Option<StopReason>,
    /// One sentence for each seed that a signal has cut off.
    pub unfinished: Vec<String>,
    /// The number of seeds in which each fault of the scenario never struck.
    pub missed_faults: BTreeMap<String, u64>,
    /// With a leader, the keys whose histories were checked, and those that were not linearizable.
    pub linearizable: (u64, u64),
    /// The pairs of features that a real node allows, and that no run has combined.
    pub missing_pairs: Vec<[&'static str; 2]>,
    /// The wall time of all runs, without shrinking.
    pub took: Duration,
}

#[derive(Serialize)]
pub struct Failure<'a> {
    #[serde(flatten)]
    pub report: &'a Report,
    pub cause: String,
    pub replay: String,
    /// The text of the scenario that `replay` runs, if the corpus has changed its faults. The seed alone cannot repeat such a run.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mutant: Option<String>,
    /// A smaller scenario that fails in the same way. Only the first failure is shrunk.
    pub shrunk: Option<ShrunkFile>,
    /// Only the first failure has this. It is about the shrunk run, if there is one.
    #[serde(serialize_with = "sentences")]
    pub why: Option<Cause>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum StopReason {
    Failure,
    Budget,
    Signal,
}

impl Findings<'_> {
    pub fn seeds(&self) -> String {
        let (run, planned) = (self.campaign.seeds, self.seeds_planned);
        if run == planned { format!("{run} seeds") } else { format!("{run} of {planned} seeds") }
    }

    pub fn stop_note(&self) -> Option<String> {
        let seeds = self.seeds();
        Some(match self.stopped_by? {
            StopReason::Budget => format!("--budget ended the campaign after {seeds}"),
            StopReason::Signal => {
                let unfinished: String = self.unfinished.iter().map(|run| format!("; {run}")).collect();
                format!(
                    "the campaign was stopped by {} after {seeds}{unfinished}",
                    watch::signal().unwrap_or("a signal")
                )
            }
            StopReason::Failure => {
                format!("the failure ended the campaign after {seeds}; --keep-going runs all of them")
            }
        })
    }

    /// Returns why the campaign does not pass, although no seed has failed.
    pub fn nothing_checked(&self) -> Option<&'static str> {
        self.campaign.has_checked_nothing().then_some(match self.campaign.seeds {
            0 if self.stopped_by == Some(StopReason::Signal) => "nothing was checked: no seed has ended",
            0 => "nothing was checked: this --shard has none of the --seeds",
            _ => "nothing was checked: no guarantee had a case in any seed",
        })
    }

    pub fn simulated_hours(&self) -> f64 {
        self.campaign.simulated_ns as f64 / 3.6e12
    }

    pub fn to_json(&self) -> String {
        let findings = serde_json::json!({
            "build": cartwheel_sim::BUILD,
            "seeds": self.campaign.seeds,
            "seeds_planned": self.seeds_planned,
            "stopped_by": self.stopped_by,
            "unfinished": self.unfinished,
            "simulated_hours": self.simulated_hours(),
            "events": self.campaign.events,
            "acked_writes": self.campaign.acked_writes,
            "wall_seconds": self.took.as_secs_f64(),
            "happened": self.campaign.happened,
            "guarantees": self.campaign.judgement.guarantees,
            "service": self.campaign.judgement.service,
            "exemptions": self.campaign.judgement.exemptions,
            "missed_faults": self.missed_faults,
            "linearizable": (self.linearizable.0 > 0).then(|| serde_json::json!({ "cases": self.linearizable.0, "violations": self.linearizable.1 })),
            "missing_pairs": self.missing_pairs,
            "nothing_checked": self.nothing_checked(),
            "failures": self.failures,
        });
        format!("{findings:#}")
    }

    /// Returns an error for each failure, and a notice if the campaign ended early.
    pub fn github_annotations(&self) -> Vec<String> {
        let errors = self.failures.iter().map(|failure| {
            let title = format!("seed {} of {} fails", failure.report.seed, failure.report.scenario);
            annotation("error", &title, &failure.summary())
        });
        let notice = self.stop_note().map(|note| annotation("notice", "cartwheel fuzz", &note));
        let empty = self.nothing_checked().map(|reason| annotation("error", "cartwheel fuzz", reason));
        errors.chain(empty).chain(notice).collect()
    }
}

impl Failure<'_> {
    pub fn summary(&self) -> String {
        let mut summary = format!("{}.\nreplay: {}", self.cause, self.replay);
        if let Some(ShrunkFile { file, replay, .. }) = &self.shrunk {
            summary += &format!("\nsmaller scenario that fails in the same way: {file}\nreplay: {replay}");
        }
        summary + &self.why.as_ref().map(|cause| format!("\n{cause}")).unwrap_or_default()
    }
}

fn sentences<S: serde::Serializer>(cause: &Option<Cause>, to: S) -> Result<S::Ok, S::Error> {
    cause.as_ref().map(|cause| &cause.sentences).serialize(to)
}

pub fn cause(report: &Report) -> String {
    Symptom::of(report).map_or_else(
        || format!("The run is not what its scenario expects: {}", unmet_expectations(report)),
        |symptom| symptom.cause(report),
    )
}

pub fn unmet_expectations(report: &Report) -> String {
    let unmet = report.expectations.iter().filter(|expectation| !expectation.holds);
    unmet.map(|expectation| expectation.what.as_str()).collect::<Vec<_>>().join("; ")
}

/// Returns a workflow command of GitHub Actions. In a title, `:` and `,` are special too.
fn annotation(kind: &str, title: &str, message: &str) -> String {
    let escape = |text: &str| text.replace('%', "%25").replace('\r', "%0D").replace('\n', "%0A");
    let title = escape(title).replace(':', "%3A").replace(',', "%2C");
    format!("::{kind} title={title}::{}", escape(message))
}
