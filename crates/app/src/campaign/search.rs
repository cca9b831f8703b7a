//! Runs the seeds of a campaign, and reports those that fail.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use cartwheel_campaign::{FailurePolicy, Plan, SeedResult, run_seeds};
use cartwheel_sim::text::row;
use cartwheel_sim::words::counted;
use parking_lot::Mutex;

use super::progress::Progress;
use super::verdict::{Kind, is_same_failure};
use super::{Campaign, Failure, Settings, Summary};
use crate::run::{Outcome, Variation};
use crate::story::Story;

const SEEDS_NAMED_MAX: usize = 20;

/// The seeds that fail in one way.
struct Group {
    first: Outcome,
    seeds: Vec<u64>,
}

impl Campaign<'_> {
    pub(super) fn search(&self, plan: &Plan) -> Result<Summary, Box<Failure>> {
        let Some(seed) = plan.own_seeds().next() else {
            return Ok(Summary::of_empty_shard(plan));
        };
        let first = self.run_first(seed)?;
        let mut failures = Vec::new();
        let summary = Mutex::new(match Kind::of(&first) {
            None => Summary::of(first, plan),
            Some(_) if self.settings.keeps_going && self.breakdown_in(&first).is_none() => {
                failures.push(first);
                Summary::of_empty_shard(plan)
            }
            Some(_) => return Err(self.explain(first)),
        });

        failures.extend(self.run_later_seeds(plan, &summary, !failures.is_empty()));
        if self.settings.keeps_going && !failures.is_empty() {
            return Err(self.explain_each_kind(failures, summary.into_inner().seeds as usize));
        }
        if let Some(failed) = failures.pop() {
            return Err(self.explain(self.with_story(failed)?));
        }

        let mut summary = summary.into_inner();
        summary.warnings = self.warnings();
        summary.has_default_scenarios = self.scenario.is_none();
        summary.checked(self.subject.definition())
    }

    /// Adds the runs that pass to `summary`, and returns the others.
    fn run_later_seeds(&self, plan: &Plan, summary: &Mutex<Summary>, has_failed: bool) -> Vec<Outcome> {
        let has_failed = AtomicBool::new(has_failed);
        // A test must not fail merely because time ran out before each visit had its turn.
        let may_end =
            || has_failed.load(Ordering::Relaxed) || summary.lock().may_end_early(self.subject.definition());
        let seeds = plan.own_seeds().skip(1);
        let is_broken = || self.settings.keeps_going && self.subject.breakdown().is_some();
        let seeds =
            seeds.take_while(|_| !(self.subject.is_stopped() || is_broken() || plan.is_over() && may_end()));

        let threads = (1..self.settings.threads).map(|_| self.subject);
        let others = threads.chain(self.subject.workers());
        let on_failure = FailurePolicy::keep_going_if(self.settings.keeps_going);
        let finished = AtomicU64::new(1);
        let goal = plan
            .count()
            .map(|count| format!(" of {count}"))
            .unwrap_or_default();

        run_seeds(seeds, self.subject, others, on_failure, |subject, seed| {
            let scenario = self.scenario_of(seed);
            let outcome = self.run_in(subject, &scenario, seed, Story::default(), Variation::None);
            if subject.has_quit() {
                return SeedResult::WorkerQuit;
            }

            let finished = finished.fetch_add(1, Ordering::Relaxed) + 1;
            self.progress.set(format!("{finished}{goal} seeds"));
            if Kind::of(&outcome).is_some() {
                has_failed.store(true, Ordering::Relaxed);
                return SeedResult::Failed(outcome);
            }
            summary.lock().add(outcome);
            SeedResult::Passed
        })
    }

    /// Shrinks and saves the lowest seed of each kind of failure. They share the time for that, and only the first gets
    /// a page.
    fn explain_each_kind(&self, failures: Vec<Outcome>, passed: usize) -> Box<Failure> {
        // A program that has broken the protocol fails all later runs, so the counts would mean nothing.
        if let Some(why) = failures.iter().find_map(|failed| self.breakdown_in(failed)) {
            let others = failures
                .iter()
                .filter(|failed| self.breakdown_in(failed).is_none());
            return match &Vec::from_iter(others.map(|failed| failed.report.seed))[..] {
                [] => why.into(),
                seeds => format!("{why}\n{}", row("also failed", format!("seeds {}", list(seeds)))).into(),
            };
        }

        let failed = failures.len();
        let groups = self.group(failures);
        let head = format!(
            "{failed} of {} failed, in {}.",
            counted(failed + passed, "seed"),
            counted(groups.len(), "way")
        );

        let mut settings = self.settings.clone();
        settings.shrink_seconds /= groups.len() as f64;
        let mut stories = vec![head];
        let mut lowest = None;
        for Group { first, seeds } in groups {
            let campaign = self.with_settings(&settings);
            let failure = campaign.progress.during(|| match campaign.with_story(first) {
                Ok(outcome) => campaign.explain(outcome),
                Err(failure) => failure,
            });
            stories.push(format!("{}\n{}", failure.story, row("seeds", list(&seeds))));
            lowest.get_or_insert(failure);
            settings.report = None;
        }

        let mut failure = lowest.expect("a seed has failed");
        failure.story = stories.join("\n\n");
        failure
    }

    fn group(&self, failures: Vec<Outcome>) -> Vec<Group> {
        let mut groups: Vec<Group> = Vec::new();
        for failed in failures {
            let seed = failed.report.seed;
            let is_alike =
                |group: &&mut Group| is_same_failure(&group.first, &failed, self.subject.definition());
            match groups.iter_mut().find(is_alike) {
                Some(group) => group.seeds.push(seed),
                None => groups.push(Group {
                    first: failed,
                    seeds: vec![seed],
                }),
            }
        }
        groups
    }

    fn with_settings<'a>(&'a self, settings: &'a Settings) -> Campaign<'a> {
        Campaign {
            subject: self.subject,
            settings,
            scenario: self.scenario.clone(),
            hostile: self.hostile.clone(),
            setup_ns: self.setup_ns.clone(),
            sizes: self.sizes.clone(),
            difference: self.difference.clone(),
            types: self.types.clone(),
            progress: Progress::new(&settings.test),
            events: AtomicU64::new(0),
        }
    }

    /// Repeats a failed run, to see whether it replays and to record its story, which a command's run already has.
    fn with_story(&self, failed: Outcome) -> Result<Outcome, Box<Failure>> {
        let seed = failed.report.seed;
        let scenario = self.scenario_of(seed);
        if self.subject.definition().is_command {
            self.compare(&failed, &self.run(&scenario, seed, Story::recording()));
            return Ok(failed);
        }

        let outcome = self.run_twice(&scenario, seed)?;
        if Kind::of(&outcome).is_none() {
            return Err(self.outcomes_differ(seed));
        }
        Ok(outcome)
    }
}

fn list(seeds: &[u64]) -> String {
    let named = Vec::from_iter(seeds.iter().take(SEEDS_NAMED_MAX).map(u64::to_string)).join(", ");
    match seeds.len().saturating_sub(SEEDS_NAMED_MAX) {
        0 => named,
        more => format!("{named} and {more} more"),
    }
}
