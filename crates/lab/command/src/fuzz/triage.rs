//! Triage of a campaign's failures: grouping them and examining the first seed of each group.
//!
//! `--shrink` and `--triage` limit the total time across all groups. Each group gets an equal share of the
//! remaining time, so a group that finishes early leaves more for later ones.

use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::Result;
use cartwheel_cli::files;
use cartwheel_cli::output::{print_progress, progress_bar};
use cartwheel_sim::cause::Cause;
use cartwheel_sim::fuzz::Campaign;
use cartwheel_sim::shrink::ShrunkRun;
use cartwheel_sim::text::row;
use cartwheel_sim::triage::FailureKind;
use cartwheel_sim::{Report, ScenarioFile, page, parallel};

use super::Args;
use super::findings::{Failure, Group, Recurrence, Retest};
use crate::arguments::{Source, flaw_option, threads};
use crate::record::write_file;
use crate::rerun;
use crate::shrink::{self, shrink_within};
use crate::watch::{self, Watch};

/// How many other seeds are run to measure how often a failure recurs.
const RECURRENCE_SEEDS: usize = 40;

/// How many seeds test a fix. A failure is rare if it recurs in fewer than a tenth of the seeds.
const RETEST_SEEDS: u64 = 100;
const RETEST_SEEDS_RARE: u64 = 1_000;

pub struct Triage<'a> {
    args: &'a Args,
    source: &'a Source<'a>,
    campaign: &'a Campaign,
    /// The shrunk run of the first failure.
    first_shrunk: Option<ShrunkRun>,
    shrink_left: Duration,
    triage_left: Duration,
}

impl<'a> Triage<'a> {
    pub fn new(args: &'a Args, source: &'a Source<'a>, campaign: &'a Campaign) -> Self {
        Self {
            args,
            source,
            first_shrunk: None,
            campaign,
            shrink_left: args.shrink,
            triage_left: args.triage,
        }
    }

    /// Groups the failures by check and kind of cause, in the order of their first seeds.
    ///
    /// Determining a cause takes another run. Once time runs out, the remaining failures are grouped by check
    /// alone.
    pub fn group(&mut self) -> Vec<Group> {
        let began = Instant::now();
        let reports = &self.campaign.failures;
        let kinds = self.map_within("grouping failures", reports, self.triage_left / 2, |report| {
            Some(FailureKind::of_run(&self.scenario_of(report.seed), report))
        });
        self.triage_left = self.triage_left.saturating_sub(began.elapsed());

        let kinds = kinds.into_iter().zip(reports);
        Group::all(kinds.map(|(kind, report)| kind.unwrap_or_else(|| FailureKind::of_check(report))))
    }

    /// Returns whether there is time to examine more groups.
    pub fn has_time(&self) -> bool {
        !(self.shrink_left.is_zero() && self.triage_left.is_zero())
    }

    /// Shrinks and explains `failure`, the first of `group`, and runs its scenario with other seeds.
    /// `groups_left` includes this one.
    pub fn examine(
        &mut self,
        group: &mut Group,
        failure: &mut Failure<'_>,
        groups_left: usize,
    ) -> Result<()> {
        let groups_left = u32::try_from(groups_left).unwrap_or(u32::MAX);
        let report = failure.report;
        let scenario = self.scenario_of(report.seed);
        let name = files::name_of_run(&report.scenario, report.seed);

        let began = Instant::now();
        let shrink_share = self.shrink_left / groups_left;
        let shrunk = if shrink_share.is_zero() {
            None
        } else {
            shrink_within(&scenario, report.seed, shrink_share)
        };
        let path = self.args.failures.join(format!("{name}.toml"));
        let written = match &shrunk {
            Some(shrunk) => shrink::write(report.seed, shrunk, &path).map(Some),
            None => Ok(None),
        };
        self.shrink_left = self.shrink_left.saturating_sub(began.elapsed());

        let began = Instant::now();
        let triage_share = self.triage_left / groups_left;
        failure.why = self.explain(&scenario, report, shrunk.as_ref(), triage_share / 2);
        let time_left = triage_share.saturating_sub(began.elapsed());
        group.recurrence = self.recurrence(&scenario, report.seed, &group.kind, time_left);
        let retest = self.retest(&scenario, report, group.recurrence);
        self.triage_left = self.triage_left.saturating_sub(began.elapsed());

        if group.members[0] == 0 {
            self.first_shrunk = shrunk.map(|shrunk| shrunk.run);
        }
        group.is_examined = true;
        failure.shrunk = written?;
        group.retest = Some(retest?);
        Ok(())
    }

    /// Writes the page of the campaign's `first` failure, if it has one.
    pub fn write_page(&self, path: &Path, first: Option<&Failure<'_>>) -> Result<()> {
        let Some(failure) = first.filter(|_| watch::signal().is_none()) else {
            print_progress(&row(
                "report",
                "not written; `cartwheel sim run --report` shows any one seed",
            ));
            return Ok(());
        };

        let (scenario, seed) = match &self.first_shrunk {
            Some(shrunk) => (shrunk.scenario.clone(), shrunk.report.seed),
            None => (self.scenario_of(failure.report.seed), failure.report.seed),
        };
        let (report, recording) = scenario.run_recorded(seed);
        write_file(path, |out| {
            page::write_run(&scenario, &report, failure.why.as_ref(), &recording, out)
        })?;
        print_progress(&row("report", path.display()));
        Ok(())
    }

    fn explain(
        &self,
        scenario: &ScenarioFile,
        report: &Report,
        shrunk: Option<&shrink::Shrunk>,
        budget: Duration,
    ) -> Option<Cause> {
        let why = self.args.why;
        if let Some(shrunk) = shrunk {
            why.explain_within(&shrunk.run.scenario, &shrunk.run.report, budget)
        } else if cartwheel_sim::shrink::Failure::of(report).is_some() {
            why.explain_within(scenario, report, budget)
        } else {
            // The only thing to explain would be a loss that the scenario expects.
            None
        }
    }

    fn scenario_of(&self, seed: u64) -> ScenarioFile {
        self.args.scenario_of_seed(self.source, seed)
    }

    /// Measures how often the failure recurs. Returns `None` if no other seed finishes within `time`.
    fn recurrence(
        &self,
        scenario: &ScenarioFile,
        seed: u64,
        kind: &FailureKind,
        time: Duration,
    ) -> Option<Recurrence> {
        let others = seeds_from(seed, RETEST_SEEDS).filter(|other| *other != seed);
        let others = Vec::from_iter(others.take(RECURRENCE_SEEDS));
        let watch = Watch::default();
        let outcomes = self.map_within("trying other seeds", &others, time, |seed| {
            // A panic in one of these runs must not lose the campaign's findings.
            let run = AssertUnwindSafe(|| watch.run(&format!("seed {seed}"), scenario, *seed));
            match catch_unwind(run) {
                Ok(None) => None,
                Ok(Some(report)) if report.expectations_hold => Some(Outcome::Passes),
                Ok(Some(report)) if kind.has_check_of(&report) => Some(Outcome::Recurs),
                Ok(Some(_)) | Err(_) => Some(Outcome::FailsOtherwise),
            }
        });

        let count = |outcome| outcomes.iter().filter(|actual| **actual == Some(outcome)).count() as u64;
        let failures = count(Outcome::Recurs);
        let other_failures = count(Outcome::FailsOtherwise);
        let seeds = failures + other_failures + count(Outcome::Passes);
        (seeds > 0).then_some(Recurrence {
            seeds,
            failures,
            other_failures,
        })
    }

    /// Returns the command that runs `scenario` with many seeds. A swarm scenario is written to a file for
    /// this purpose.
    fn retest(
        &self,
        scenario: &ScenarioFile,
        report: &Report,
        recurrence: Option<Recurrence>,
    ) -> Result<Retest> {
        let mut text = None;
        let path = match self.args.scenario.path() {
            Some(path) => path.to_owned(),
            None => {
                let name = files::name_of_run(&report.scenario, report.seed);
                let path = self.args.failures.join(format!("original-{name}.toml"));
                let contents = scenario.to_file_of(report);
                rerun::write(&path, &contents, scenario, report)?;
                text = Some(contents);
                path
            }
        };

        let is_common = recurrence.is_some_and(|recurrence| recurrence.failures * 10 >= recurrence.seeds);
        let seeds = if is_common {
            RETEST_SEEDS
        } else {
            RETEST_SEEDS_RARE
        };
        let Range { start, end } = seeds_from(report.seed, seeds);
        let flaw = flaw_option(self.args.flaw);
        let command = format!(
            "cartwheel fuzz --scenario {} --seeds {start}..{end}{flaw}",
            self.args.select(&path)
        );
        Ok(Retest {
            command,
            file: path.display().to_string(),
            scenario: text,
        })
    }

    /// Calls `work` on each of `items` in parallel. Items that have not started when `time` runs out or a
    /// signal arrives yield `None`.
    fn map_within<I: Sync, T: Send>(
        &self,
        what: &'static str,
        items: &[I],
        time: Duration,
        work: impl Fn(&I) -> Option<T> + Sync,
    ) -> Vec<Option<T>> {
        let bar = progress_bar(Some(items.len() as u64), "{spinner} {msg}: {pos}/{len}").with_message(what);
        let began = Instant::now();
        let started = items
            .iter()
            .take_while(|_| began.elapsed() < time && watch::signal().is_none());
        let mut results = parallel::map(threads(self.args.threads), started, |item| {
            let result = work(item);
            bar.inc(1);
            result
        });

        bar.finish_and_clear();
        results.resize_with(items.len(), || None);
        results
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Outcome {
    Passes,
    Recurs,
    FailsOtherwise,
}

/// Returns `count` seeds starting at `seed`, shifted down if the range would overflow.
fn seeds_from(seed: u64, count: u64) -> Range<u64> {
    let end = seed.saturating_add(count);
    end - count..end
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_seeds_that_test_a_fix_contain_the_failing_one() {
        assert_eq!(seeds_from(780, 100), 780..880);
        assert_eq!(seeds_from(u64::MAX - 1, 100), u64::MAX - 100..u64::MAX);
    }
}
