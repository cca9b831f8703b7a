//! Totals over the runs of a campaign.

mod untested;

use std::collections::BTreeMap;
use std::fmt;

use cartwheel_campaign::{Plan, Shard};
use cartwheel_sim::report::{CheckResult, Judgement};
use cartwheel_sim::scenario::Invariant;
use cartwheel_sim::text::row;
use cartwheel_sim::words::counted;
use serde::Serialize;

use super::verdict::PROMISES;
use crate::gateway::Traffic;
use crate::met::Met;
use crate::program::{CHECK, SETUP, Warning};
use crate::run::{Outcome, Tally};

/// The result of a campaign in which every seed passed.
#[derive(Clone, Debug, Default, Serialize)]
#[non_exhaustive]
pub struct Summary {
    /// The number of seeds that were run.
    pub seeds: u64,
    /// The number of visits that completed without an error, by name.
    pub visits: BTreeMap<String, u64>,
    /// The number of visits that ended with a client error, by name.
    pub errors: BTreeMap<String, u64>,
    /// The number of visits that were stopped by an injected crash, by name.
    pub crashes: BTreeMap<String, u64>,
    /// How often the visits encountered each condition, by visit name. Errors count even if the visit handled
    /// them.
    ///
    /// The errors are `timed_out`, `quorum_unmet`, `unreachable`, `broken`, `overloaded` and
    /// `condition_failed`. The other keys are `unknown_outcome`, `siblings`, `stale_read` and `crash`.
    pub met: BTreeMap<String, BTreeMap<&'static str, u64>>,
    /// The most siblings that any key had when it was read or written.
    pub siblings_max: u64,
    /// The number of visits in the longest run.
    pub visits_max: usize,
    /// The number of saved failures that were rerun first and passed.
    pub saved: u64,
    /// The number of requests to real nodes that were blocked during the campaign because they came from
    /// threads outside the simulation.
    pub refused: u64,
    /// The trace digest of the first seed's run.
    pub trace_digest: String,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) warnings: Vec<Warning>,
    #[serde(flatten)]
    judgement: Judgement,
    /// The number of seeds in which no visit started.
    #[serde(skip)]
    idle_seeds: usize,
    #[serde(skip)]
    plan: Option<Plan>,
    #[serde(skip)]
    pub(super) is_of_command: bool,
    #[serde(skip)]
    pub(super) has_default_scenarios: bool,
    #[serde(skip)]
    pub(super) lacks_check: bool,
    #[serde(skip)]
    cases: BTreeMap<Invariant, u64>,
    #[serde(skip)]
    traffic: BTreeMap<String, Traffic>,
    /// The error from the lowest seed that has one, so that the order of the runs does not matter.
    #[serde(skip)]
    first_errors: BTreeMap<String, (u64, String)>,
}

impl Summary {
    pub(super) fn of_empty_shard(plan: &Plan) -> Self {
        Self {
            plan: Some(plan.clone()),
            ..Self::default()
        }
    }

    pub(super) fn of(first: Outcome, plan: &Plan) -> Self {
        let mut summary = Self {
            trace_digest: first.report.trace_digest.clone(),
            ..Self::of_empty_shard(plan)
        };
        summary.add(first);
        summary
    }

    pub(super) fn add(&mut self, outcome: Outcome) {
        self.seeds += 1;
        self.visits_max = self.visits_max.max(outcome.expanded.app_visit.len());
        self.idle_seeds += usize::from(outcome.expanded.app_visit.is_empty());

        self.judgement.add(&outcome.report.judgement);
        for result in self.judgement.guarantees.values_mut() {
            if result.cases() == 0 {
                *result = CheckResult::NotChecked {
                    why: "it did not apply to any request".into(),
                };
            }
        }

        for (invariant, _) in PROMISES {
            let result = outcome.report.oracles.get(&invariant.to_string());
            *self.cases.entry(invariant).or_default() += result.map_or(0, CheckResult::cases);
        }

        for (name, tally) in outcome.tallies {
            self.add_tally(outcome.report.seed, name, tally);
        }
    }

    fn add_tally(&mut self, seed: u64, name: String, tally: Tally) {
        let Tally {
            done,
            errors,
            crashes,
            traffic,
            first_error,
            mut met,
            sizes: _,
        } = tally;

        met.extend([
            (Met::Siblings, traffic.sibling_reads),
            (Met::StaleRead, traffic.stale_reads),
            (Met::Crash, crashes),
        ]);
        let counts = self.met.entry(name.clone()).or_default();
        for kind in Met::ALL {
            *counts.entry(kind.key()).or_default() += met.get(&kind).copied().unwrap_or(0);
        }

        *self.traffic.entry(name.clone()).or_default() += traffic;
        self.siblings_max = self.siblings_max.max(traffic.siblings_max);
        *self.visits.entry(name.clone()).or_default() += done;
        if crashes > 0 {
            *self.crashes.entry(name.clone()).or_default() += crashes;
        }

        if let Some(error) = first_error {
            *self.errors.entry(name.clone()).or_default() += errors;
            let error = (seed, error);
            let first = self.first_errors.entry(name).or_insert_with(|| error.clone());
            *first = error.min(first.clone());
        }
    }

    fn write_seeds(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let seeds = counted(self.seeds as usize, "seed");
        let result = if self.seeds == 0 {
            "so nothing was tested"
        } else {
            "all passed"
        };
        write!(f, "ran           {seeds}, {result}")?;
        if let Some(plan) = &self.plan {
            if plan.seeds.start > 0 {
                write!(f, "; starting at {}", plan.seeds.start)?;
            }
            let Shard { shard, of: shards } = plan.shard;
            if shards > 1 {
                write!(f, "; this is shard {shard}/{shards}")?;
            }
            match plan.count() {
                Some(count) if count > self.seeds => {
                    write!(f, "; time ran out before the other {}", count - self.seeds)?;
                }
                Some(_) => {}
                None => write!(f, "; then time ran out")?,
            }
        }
        writeln!(f)?;

        if self.lacks_check {
            let text = "the test has no `check`, so nothing was checked about the application's final data";
            writeln!(f, "{}", row("UNCHECKED", text))?;
        }
        if self.seeds > 0 && self.traffic.values().all(|traffic| traffic.writes == 0) {
            writeln!(
                f,
                "{}",
                row(
                    "UNTESTED",
                    "nothing was ever written, so all reads met an empty store"
                )
            )?;
        }
        if self.idle_seeds > 0 {
            let seeds = counted(self.idle_seeds, "seed");
            writeln!(
                f,
                "UNTESTED      {seeds} ran no visits, because the setup failed or used up all the time"
            )?;
        }
        for Warning { label, text } in &self.warnings {
            writeln!(f, "{}", row(label, text))?;
        }
        if self.saved > 0 {
            let failures = counted(self.saved as usize, "earlier failure");
            writeln!(f, "saved         {failures} ran first and passed")?;
        }
        if self.refused > 0 {
            let requests = counted(self.refused as usize, "request");
            writeln!(
                f,
                "REFUSED       {requests} to real nodes, from threads that are not simulated"
            )?;
        }
        Ok(())
    }

    /// Writes what can hurt in production, although the test has passed.
    fn write_risks(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        /// A few clients that all merge what they read leave fewer siblings than this.
        const MANY_SIBLINGS: u64 = 25;

        if let count @ 2.. = self.siblings_max {
            let advice = if count < MANY_SIBLINGS {
                ""
            } else {
                "; writes without a context add up until nodes refuse them"
            };
            let text = format!("up to {count} in one key{advice}");
            writeln!(f, "{}", row("siblings", text))?;
        }

        if self.crashes.is_empty() && !self.is_of_command {
            let text = "none; set `crashes` to 0.1 to stop visits between any two requests";
            writeln!(f, "{}", row("crashes", text))?;
        }

        let option = match (self.has_default_scenarios, self.is_of_command) {
            (true, true) => "--visits-per-run",
            (true, false) => "`visits_per_run`",
            (false, _) => "the scenario's `duration`",
        };
        let text = format!(
            "{}; to test more data, raise {option}",
            counted(self.visits_max, "visit")
        );
        writeln!(f, "{}", row("longest run", text))?;

        let how = if self.is_of_command {
            "by its port"
        } else {
            "with `v.per_client`"
        };
        let memory = "all clients share one process, which hides a stale cache or a local lock";
        let text = format!("{memory}. Give each its own {how}");
        writeln!(f, "{}", row("memory", text))
    }

    /// Writes which conditions the visit `name` encountered, and which it never did. Omits those that it
    /// cannot encounter, such as a stale read if it never reads.
    fn write_met(&self, f: &mut fmt::Formatter<'_>, name: &str) -> fmt::Result {
        let Traffic { requests, writes, .. } = self.traffic[name];
        if requests == 0 {
            return writeln!(
                f,
                "{}",
                row("  met", "nothing, because it read and wrote no data")
            );
        }

        let mut met = Vec::new();
        let mut never = Vec::new();
        for kind in Met::ALL {
            let is_possible = match kind {
                Met::ConditionFailed => false,
                // A port always accepts the connection, and then closes it.
                Met::Unreachable => !self.is_of_command,
                Met::UnknownOutcome => writes > 0,
                Met::Siblings | Met::StaleRead => requests > writes,
                _ => true,
            };
            match self.met[name][kind.key()] {
                0 if is_possible => never.push(kind.label()),
                0 => {}
                count => met.push(format!("{} {count}", kind.label())),
            }
        }

        if !met.is_empty() {
            writeln!(f, "{}", row("  met", met.join(", ")))?;
        }
        if !never.is_empty() {
            writeln!(f, "{}", row("  never met", never.join(", ")))?;
        }
        Ok(())
    }
}

impl fmt::Display for Summary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.write_seeds(f)?;
        if self.seeds == 0 {
            return Ok(());
        }

        for (name, done) in &self.visits {
            write!(f, "{name:13} {done} done")?;
            if let Some(crashes) = self.crashes.get(name) {
                write!(f, ", {crashes} crashed")?;
            }
            if let Some(errors) = self.errors.get(name)
                && let Some((_, first)) = self.first_errors.get(name)
            {
                write!(f, ", {errors} ended with an error, such as: {first}")?;
            }
            writeln!(f)?;
            if ![SETUP, CHECK].contains(&name.as_str()) {
                self.write_met(f, name)?;
            }
        }

        self.write_risks(f)?;
        for (invariant, words) in PROMISES {
            if let Some(cases @ 1..) = self.cases.get(&invariant).copied() {
                let name = invariant.to_string();
                writeln!(f, "{name:13} {words}: {}", CheckResult::Held { cases })?;
            }
        }

        // What the store's checks have skipped, or found no case for, says nothing about the application.
        let mut judgement = self.judgement.clone();
        judgement.skipped.clear();
        judgement.guarantees.retain(|_, result| result.cases() > 0);
        write!(f, "{judgement}")
    }
}
