//! The results of a campaign, and the wording shared by all output formats.

use std::fmt;
use std::time::Duration;

use cartwheel_campaign::Plan;
use cartwheel_sim::cause::Cause;
use cartwheel_sim::fuzz::Campaign;
use cartwheel_sim::shrink::Symptom;
use cartwheel_sim::triage::FailureKind;
use cartwheel_sim::words::{and, plural};
use cartwheel_sim::{Report, ScenarioFile};
use serde::Serialize;

use super::Args;
use crate::arguments::Source;
use crate::shrink::ShrunkFile;
use crate::watch;

pub struct Findings<'a> {
    pub campaign: &'a Campaign,
    /// The scenario or the swarm, with the options that change it.
    pub subject: String,
    /// The scenario of the first seed. All seeds have its settings of a fork.
    pub scenario: ScenarioFile,
    pub failures: Vec<Failure<'a>>,
    /// The failure groups. Empty before triage.
    pub groups: Vec<Group>,
    /// The number of seeds that the campaign would have run without a failure or a time limit.
    seeds_planned: u64,
    pub stopped_by: Option<StopReason>,
    /// One sentence for each seed that was interrupted by a signal.
    pub unfinished: Vec<String>,
    /// The wall time of all runs, excluding triage.
    pub took: Duration,
}

#[derive(Serialize)]
pub struct Failure<'a> {
    #[serde(flatten)]
    pub report: &'a Report,
    pub cause: String,
    pub replay: String,
    /// The index in [`Findings::groups`].
    group: Option<usize>,
    /// A smaller scenario that fails in the same way. Only the first failure of a group has one.
    pub shrunk: Option<ShrunkFile>,
    /// The cause of the shrunk run, or else of this one. Only the first failure of a group has one.
    #[serde(serialize_with = "sentences")]
    pub why: Option<Cause>,
}

/// Failures of the same check with the same kind of cause.
pub struct Group {
    pub kind: FailureKind,
    /// Ascending indices in [`Findings::failures`]. There is at least one.
    pub members: Vec<usize>,
    /// Whether triage reached this group before running out of time or being interrupted.
    pub is_examined: bool,
    pub recurrence: Option<Recurrence>,
    pub retest: Option<Retest>,
}

/// The results of a failing scenario with other seeds.
#[derive(Clone, Copy, Serialize)]
pub struct Recurrence {
    pub seeds: u64,
    /// The number of seeds that fail the same check.
    pub failures: u64,
    /// The number of seeds that fail only other checks, or panic.
    pub other_failures: u64,
}

/// A command that tests a fix on many seeds of a failing scenario.
#[derive(Serialize)]
pub struct Retest {
    pub command: String,
    pub file: String,
    /// The file's contents, if the scenario came from the swarm.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub scenario: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum StopReason {
    Failure,
    Budget,
    Signal,
}

impl<'a> Findings<'a> {
    pub fn new(
        args: &Args,
        plan: &Plan,
        source: &Source<'_>,
        campaign: &'a Campaign,
        took: Duration,
        unfinished: Vec<String>,
    ) -> Self {
        let failures = campaign.failures.iter().map(|report| Failure {
            report,
            cause: cause(report),
            replay: args.replay_command(source, report.seed),
            group: None,
            shrunk: None,
            why: None,
        });

        let stopped_by = if plan.count() == Some(campaign.seeds) {
            None
        } else if watch::signal().is_some() {
            Some(StopReason::Signal)
        } else if campaign.failures.is_empty() || args.keep_going {
            Some(StopReason::Budget)
        } else {
            Some(StopReason::Failure)
        };

        Self {
            campaign,
            subject: source.name(),
            scenario: source.scenario(plan.seeds.start),
            failures: failures.collect(),
            groups: Vec::new(),
            seeds_planned: plan.count().unwrap_or(campaign.seeds),
            stopped_by,
            unfinished,
            took,
        }
    }

    pub fn set_groups(&mut self, groups: Vec<Group>) {
        for (index, group) in groups.iter().enumerate() {
            for &member in &group.members {
                self.failures[member].group = Some(index);
            }
        }
        self.groups = groups;
    }

    pub fn first_of(&self, group: &Group) -> &Failure<'a> {
        &self.failures[group.members[0]]
    }

    /// Returns the group whose first member is `failure`, if any.
    pub fn group_led_by(&self, failure: &Failure<'_>) -> Option<&Group> {
        let group = &self.groups[failure.group?];
        (self.first_of(group).report.seed == failure.report.seed).then_some(group)
    }

    fn seeds_of(&self, group: &Group) -> Vec<u64> {
        group
            .members
            .iter()
            .map(|member| self.failures[*member].report.seed)
            .collect()
    }

    /// Describes the check, seeds and kind of cause of `group`.
    pub fn describe(&self, group: &Group) -> String {
        let noun = if group.members.len() == 1 { "seed" } else { "seeds" };
        let cause = group.kind.cause().unwrap_or_else(|| "not determined".into());
        format!(
            "{} in {noun} {}; kind of cause: {cause}",
            group.kind.check(),
            and(self.seeds_of(group))
        )
    }

    /// Returns the summary of `failure` for CI systems, without any file contents.
    pub fn summary(&self, failure: &Failure<'_>) -> String {
        let mut lines = vec![
            format!("{}.", failure.cause),
            format!("replay: {}", failure.replay),
        ];
        lines.extend(self.limit_lines());
        if self.failures.len() > 1
            && let Some(index) = failure.group
        {
            lines.push(format!(
                "group {}: {}",
                index + 1,
                self.describe(&self.groups[index])
            ));
        }

        if let Some(ShrunkFile {
            file,
            replay,
            summary,
            ..
        }) = &failure.shrunk
        {
            lines.push(format!("shrunk {summary}\nfile: {file}\nreplay: {replay}"));
            lines.push("the writes and times below are those of the shrunk run".into());
        }
        if let Some(cause) = &failure.why {
            lines.push(cause.to_string());
        }

        if let Some(group) = self.group_led_by(failure) {
            if let Some(recurrence) = group.recurrence {
                lines.push(format!("recurs {recurrence}"));
            }
            if let Some(retest) = &group.retest {
                lines.push(format!("test a fix: {}", retest.command));
            }
        }
        lines.join("\n")
    }

    /// Describes how many seeds ran, such as `7 of 100 seeds`.
    pub fn seeds(&self) -> String {
        let planned = plural(self.seeds_planned, "seed", "seeds");
        match self.campaign.seeds {
            run if run == self.seeds_planned => planned,
            run => format!("{run} of {planned}"),
        }
    }

    /// Explains why the campaign ended early, and which runs were interrupted.
    pub fn stop_note(&self) -> Option<String> {
        let mut parts = vec![self.stop_reason()?];
        parts.extend_from_slice(&self.unfinished);
        Some(parts.join("; "))
    }

    pub fn stop_reason(&self) -> Option<String> {
        let seeds = self.seeds();
        Some(match self.stopped_by? {
            StopReason::Budget => format!("the time budget ended the campaign after {seeds}"),
            StopReason::Signal => {
                format!(
                    "the campaign was stopped by {} after {seeds}",
                    watch::signal().unwrap_or("a signal")
                )
            }
            StopReason::Failure => {
                format!("the failure ended the campaign after {seeds}; --keep-going runs all of them")
            }
        })
    }

    /// Returns why the campaign does not pass even though no seed failed.
    pub fn nothing_checked(&self) -> Option<String> {
        if !self.campaign.has_checked_nothing() {
            return self.campaign.settings.gap().filter(|_| self.failures.is_empty());
        }
        let reason = match self.campaign.seeds {
            0 if self.stopped_by == Some(StopReason::Signal) => "no seed finished",
            0 => "this --shard contains none of the --seeds",
            _ => "no seed exercised any guarantee",
        };
        Some(format!("nothing was checked: {reason}"))
    }

    /// Returns what a campaign on a changed protocol has not covered, each with a label.
    pub fn limits(&self) -> Vec<(&'static str, String)> {
        let mut limits = Vec::new();
        if let names @ [_, ..] = self.scenario.oracles_off() {
            limits.push(("oracles off", names.join(", ")));
        }
        if let names @ [_, ..] = &self.scenario.unstated_settings()[..] {
            let text = format!(
                "{}; the runs used the default, which --set changes",
                names.join(", ")
            );
            limits.push(("not set", text));
        }
        limits
    }

    pub fn limit_lines(&self) -> impl Iterator<Item = String> {
        self.limits()
            .into_iter()
            .map(|(label, text)| format!("{label}: {text}"))
    }

    pub fn to_json(&self) -> String {
        let (cases, violations) = self.campaign.linearizable;
        let linearizable =
            (cases > 0).then(|| serde_json::json!({ "cases": cases, "violations": violations }));
        let groups = Vec::from_iter(self.groups.iter().map(|group| self.group_to_json(group)));

        let findings = serde_json::json!({
            "build": cartwheel_sim::BUILD,
            "seeds": self.campaign.seeds,
            "seeds_planned": self.seeds_planned,
            "stopped_by": self.stopped_by,
            "unfinished": self.unfinished,
            "simulated_hours": self.campaign.simulated_hours(),
            "events": self.campaign.events,
            "acked_writes": self.campaign.acked_writes,
            "wall_seconds": self.took.as_secs_f64(),
            "happened": self.campaign.happened,
            "guarantees": self.campaign.judgement.guarantees,
            "service": self.campaign.judgement.service,
            "exemptions": self.campaign.judgement.exemptions,
            "skipped": self.campaign.judgement.skipped,
            "missed_faults": self.campaign.missed_faults,
            "linearizable": linearizable,
            "missing_pairs": self.campaign.pairs.missing(),
            "missing_states": self.campaign.states.missing(),
            "oracles_off": self.scenario.oracles_off(),
            "experiment": self.scenario.experiment,
            "experiment_defaults": self.scenario.unstated_settings(),
            "subject": self.subject,
            "nothing_checked": self.nothing_checked(),
            "failures": self.failures,
            "groups": groups,
        });
        format!("{findings:#}")
    }

    fn group_to_json(&self, group: &Group) -> serde_json::Value {
        let first = self.first_of(group);
        serde_json::json!({
            "check": group.kind.check(),
            "kind_of_cause": group.kind.cause(),
            "seeds": self.seeds_of(group),
            "cause": first.cause,
            "replay": first.replay,
            "shrunk": first.shrunk,
            "why": first.why.as_ref().map(|cause| &cause.sentences),
            "recurrence": group.recurrence,
            "retest": group.retest,
        })
    }
}

impl Group {
    /// Groups failures by kind. `kinds` yields the kind of each failure.
    pub fn all(kinds: impl Iterator<Item = FailureKind>) -> Vec<Self> {
        let mut groups: Vec<Self> = Vec::new();
        for (member, kind) in kinds.enumerate() {
            match groups.iter_mut().find(|group| group.kind == kind) {
                Some(group) => group.members.push(member),
                None => groups.push(Self {
                    kind,
                    members: vec![member],
                    is_examined: false,
                    recurrence: None,
                    retest: None,
                }),
            }
        }
        groups
    }
}

/// Formats text that follows the verb "recurs".
impl fmt::Display for Recurrence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let seeds = plural(self.seeds, "other seed", "other seeds");
        write!(f, "in {} of {seeds} of the original scenario", self.failures)?;
        match self.other_failures {
            0 => Ok(()),
            others => write!(f, "; {} in another way", plural(others, "fails", "fail")),
        }
    }
}

fn sentences<S: serde::Serializer>(cause: &Option<Cause>, to: S) -> Result<S::Ok, S::Error> {
    cause.as_ref().map(|cause| &cause.sentences).serialize(to)
}

fn cause(report: &Report) -> String {
    if let Some(symptom) = Symptom::of(report) {
        return symptom.cause(report);
    }

    let unmet = Vec::from_iter(report.unmet_expectations().map(ToString::to_string));
    format!(
        "The run does not meet its scenario's expectations: {}",
        unmet.join("; ")
    )
}
