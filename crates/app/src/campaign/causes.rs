//! Finds out what a failure depends on, by repeating its run with changes.

use std::cell::Cell;

use cartwheel_sim::cause::{Cause, Effort, Suspects};
use cartwheel_sim::scenario::AppVisit;
use cartwheel_sim::{Observers, ScenarioFile};

use super::repeats::{RERUNS, Recurrence};
use super::verdict::Kind;
use super::{Campaign, why};
use crate::run::{Blame, Outcome, Variation};
use crate::story::{Focus, Story};

/// An application can be slow, and shrinking may have stopped early.
const SECONDS_MAX: f64 = 20.0;
/// If runs do not repeat exactly, a change must make this many in a row pass.
const PASSES_MIN: u32 = 4;

impl Campaign<'_> {
    pub(super) fn why(&self, outcome: &Outcome, recurrence: Option<Recurrence>) -> (Cause, Focus) {
        self.progress.set("testing what the failure depends on".into());
        let report = &outcome.report;
        // A run that passes says nothing about a change, unless the unchanged one always fails.
        let is_testable =
            recurrence.is_none_or(|recurrence| recurrence.failures >= recurrence.runs.max(RERUNS));

        let mut cause = Cause::default();
        let mut focus = Focus::default();
        if let Some(Kind::Store(symptom) | Kind::KnownLimit(symptom)) = Kind::of(outcome) {
            if recurrence.is_none() {
                cause = Cause::of_repeated_run(report, symptom, |on_recording| {
                    let scenario = &outcome.expanded.clone().into_variant();
                    let mut observers = Observers::default();
                    observers.on_recording = Some(on_recording);
                    self.run_observed(scenario, report.seed, observers);
                });
            }
        } else if let Some(Blame { who, mistake, .. }) = &outcome.mistake {
            let place = outcome.place(mistake);
            let failure = format!("{who} fails at {place}");
            if is_testable && outcome.invalid.is_none() {
                focus = self.test_requests(outcome, (who, &failure), &mut cause);
            } else {
                cause.say(failure);
            }
        }

        if is_testable {
            self.test_suspects(outcome, &mut cause);
        } else {
            cause.say("It has not failed ten times in a row, so Cartwheel cannot test what it depends on");
        }
        (cause, focus)
    }

    fn passes_needed(&self) -> u32 {
        if self.is_exact() { 1 } else { PASSES_MIN }
    }

    fn test_requests(&self, failed: &Outcome, failure: (&str, &str), cause: &mut Cause) -> Focus {
        // A failure that needs a long run also needs longer experiments.
        let budget = self.budget(SECONDS_MAX.max(self.settings.shrink_seconds));
        let is_cut_short = Cell::new(false);
        let run = |scenario: &ScenarioFile, story, variation: &Variation| {
            if !budget.is_left() || self.subject.is_stopped() {
                is_cut_short.set(true);
                return None;
            }
            let outcome = self.run_in(
                self.subject,
                scenario,
                failed.report.seed,
                story,
                variation.clone(),
            );
            (self.is_exact() || hits_same_request(variation, &failed.story, &outcome.story))
                .then_some(outcome)
        };

        let repeat = |scenario: &ScenarioFile, story, variation| {
            let mut outcome = run(scenario, story, &variation)?;
            for _ in 1..self.passes_needed() {
                if outcome.mistake.is_none() {
                    outcome = run(scenario, Story::recording(), &variation)?;
                }
            }
            Some(outcome)
        };
        let focus = why::explain(failed, failure, self.subject.definition(), &repeat, cause);
        if is_cut_short.get() {
            cause.say(
                "Cartwheel ran out of time before it had tested every possible cause. Allow more time for \
                 shrinking, and replay the saved case",
            );
        }
        focus
    }

    fn test_suspects(&self, outcome: &Outcome, cause: &mut Cause) {
        // The suspects are the cluster's faults. To say that there are none would deny those of the visits.
        if outcome.expanded.fault.is_empty()
            && outcome.expanded.app_visit.iter().any(AppVisit::may_be_cut_off)
        {
            return;
        }

        // Removing faults is shrinking too, and the runs of a command can be slow.
        let budget = if self.subject.definition().is_command {
            self.budget(self.settings.shrink_seconds.min(SECONDS_MAX))
        } else {
            self.budget(SECONDS_MAX)
        };
        let effort = Effort {
            seeds: None,
            threads: self.settings.threads,
            may_continue: &|| budget.is_left() && !self.subject.is_stopped(),
        };
        let kind = Kind::of(outcome);
        let fails = |scenario: &ScenarioFile, seed| {
            (0..self.passes_needed()).any(|_| Kind::of(&self.run(scenario, seed, Story::default())) == kind)
        };

        let mut extended = cause.clone();
        let suspects = Suspects {
            scenario: &outcome.expanded,
            events: outcome.report.events,
            fails: &fails,
            loses_write: false,
            effort: &effort,
        };
        suspects.ask(&mut extended);
        if self.subject.breakdown().is_none() {
            *cause = extended;
        }
    }
}

/// Returns whether `variation`, which counts requests, has changed the one that it means in `original`.
fn hits_same_request(variation: &Variation, original: &Story, changed: &Story) -> bool {
    match variation {
        Variation::None | Variation::NoCrashes => true,
        Variation::Requests(changes) => changes.keys().all(|position| {
            let [meant, hit] = [original, changed].map(|story| story.access_at(*position));
            let (Some(meant), Some(hit)) = (meant, hit) else {
                // A listing is no access.
                return meant.is_none();
            };
            // A random key has another name in each run.
            let is_new_key = original.accesses.iter().all(|access| access.key != hit.key);
            hit.who == meant.who && (hit.key == meant.key || is_new_key)
        }),
        Variation::Listing(index, _) => {
            let hit = changed.listings.get(*index);
            hit.is_some_and(|hit| hit.who == original.listings[*index].who)
        }
    }
}
