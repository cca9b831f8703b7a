//! Finds out whether an application's runs repeat.
//!
//! The simulator controls the clocks, random numbers and threads of Rust and Python tests, so a difference
//! between two runs is a mistake in the test. For a command, it only means that failures do not replay exactly.

use std::fmt;
use std::time::{Duration, Instant};

use cartwheel_sim::ScenarioFile;

use super::verdict::{Kind, is_same_failure};
use super::{Campaign, Failure};
use crate::run::Outcome;
use crate::story::Story;

/// How often a failure that does not replay exactly is run again.
pub(super) const RERUNS: u32 = 10;
const RERUNS_TIME_MAX: Duration = Duration::from_secs(60);

/// The likely cause if a seed's second and third runs match, but its first run differs.
const ADVICE_ON_LEFTOVER_STATE: &str = "A third run matches the second, so the first one left state behind that \
    outlives a run, such as a cache or a lazily initialized global. Clear it at the start of each run, or \
    keep it in the run's state.";

const OUTCOMES_DIFFER: &str = "No request differs, but the runs have different outcomes.\n";

/// How often a scenario failed when it was run again.
#[derive(Clone, Copy, Default)]
pub(super) struct Recurrence {
    pub failures: u32,
    pub runs: u32,
}

impl fmt::Display for Recurrence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {} runs", self.failures, self.runs)
    }
}

impl Campaign<'_> {
    /// Returns why runs do not repeat exactly, if that has shown.
    pub(super) fn why_inexact(&self) -> Option<&str> {
        self.subject
            .why_out_of_step()
            .or(self.difference.get().map(String::as_str))
    }

    pub(super) fn is_exact(&self) -> bool {
        self.why_inexact().is_none()
    }

    /// Records it if two runs of the same scenario and seed differ.
    pub(super) fn compare(&self, one: &Outcome, other: &Outcome) {
        if !is_same_run(one, other) {
            let why = "two runs of one seed differ, as with timestamps or random keys";
            self.note_difference(|| match one.story.first_different_request(&other.story) {
                Some(request) => format!("{why}, first when {request}"),
                None => why.into(),
            });
        }
    }

    /// Records how runs have differed, unless that is because the program could not be run at all.
    pub(super) fn note_difference(&self, how: impl FnOnce() -> String) {
        if self.subject.breakdown().is_none() {
            self.difference.get_or_init(how);
        }
    }

    /// Runs `scenario` several times, each in a new process. Also returns the last run that `is_wanted`.
    pub(super) fn rerun(
        &self,
        scenario: &ScenarioFile,
        seed: u64,
        is_wanted: impl Fn(&Outcome) -> bool,
    ) -> (Recurrence, Option<Outcome>) {
        self.progress.set("counting how often the failure recurs".into());
        let began = Instant::now();
        let mut recurrence = Recurrence::default();
        let mut last = None;

        while recurrence.runs < RERUNS && began.elapsed() < RERUNS_TIME_MAX && !self.subject.is_stopped() {
            self.subject.restart();
            let outcome = self.run(scenario, seed, Story::recording());
            if self.subject.breakdown().is_some() {
                break;
            }

            recurrence.runs += 1;
            if is_wanted(&outcome) {
                recurrence.failures += 1;
                last = Some(outcome);
            }
        }
        (recurrence, last)
    }

    pub(super) fn fails_like(&self, failed: &Outcome, other: &Outcome) -> bool {
        is_same_failure(failed, other, self.subject.definition())
    }

    /// Runs a seed twice while recording its story. Returns a run that failed, if there is one.
    pub(super) fn run_twice(&self, scenario: &ScenarioFile, seed: u64) -> Result<Outcome, Box<Failure>> {
        let run = || self.run(scenario, seed, Story::recording());
        let first = run();
        let second = run();
        if !self.subject.definition().is_command {
            return self.require_same_run(scenario, first, &second);
        }

        let mut runs = vec![first, second];
        if self.is_exact() && !is_same_run(&runs[0], &runs[1]) {
            self.subject.restart();
            runs.push(run());
            if is_same_run(&runs[0], &runs[2]) && Kind::of(&runs[1]).is_none() {
                self.subject.isolate_runs();
            } else {
                self.compare(&runs[0], &runs[1]);
            }
        }

        let failed = runs.iter().position(|run| Kind::of(run).is_some());
        Ok(runs.swap_remove(failed.unwrap_or(0)))
    }

    fn require_same_run(
        &self,
        scenario: &ScenarioFile,
        first: Outcome,
        second: &Outcome,
    ) -> Result<Outcome, Box<Failure>> {
        if is_same_run(&first, second) {
            return Ok(first);
        }

        let seed = first.report.seed;
        let third = self.run(scenario, seed, Story::recording());
        let advice = if is_same_run(second, &third) {
            ADVICE_ON_LEFTOVER_STATE
        } else {
            self.subject.advice_on_determinism()
        };

        let Some((mut difference, ticket)) = first.story.first_difference(&second.story) else {
            return Err(Self::not_deterministic(seed, OUTCOMES_DIFFER, advice));
        };
        if let Some(ticket) = ticket
            && let [place, ..] = self
                .run(scenario, seed, Story::locating())
                .story
                .places_of(ticket)
        {
            difference += &format!("\nThe application sends it at {place}.");
        }
        Err(Self::not_deterministic(seed, &difference, advice))
    }

    /// Repeats a failed run to learn the source locations of its requests, which a command does not report.
    pub(super) fn with_places(&self, failed: Outcome) -> Outcome {
        if self.subject.definition().is_command {
            return failed;
        }
        let again = self.run(&failed.expanded, failed.report.seed, Story::locating());
        if is_same_run(&failed, &again) {
            again
        } else {
            failed
        }
    }

    /// Reports two runs of `seed` that ended differently, without a request to blame.
    pub(super) fn outcomes_differ(&self, seed: u64) -> Box<Failure> {
        Self::not_deterministic(seed, OUTCOMES_DIFFER, self.subject.advice_on_determinism())
    }

    fn not_deterministic(seed: u64, difference: &str, advice: &str) -> Box<Failure> {
        let story = format!(
            "The application is not deterministic: two runs of seed {seed} differ, so no failure could \
             be replayed. {difference}\n{advice}"
        );
        Box::new(Failure {
            story,
            seed: Some(seed),
            suspects_state: true,
            ..Failure::default()
        })
    }
}

fn is_same_run(one: &Outcome, other: &Outcome) -> bool {
    one.report.trace_digest == other.report.trace_digest
        && Kind::of(one) == Kind::of(other)
        && one.story.first_difference(&other.story).is_none()
}
