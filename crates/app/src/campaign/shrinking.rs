//! Shrinks a failed run, and confirms the result.

use cartwheel_sim::ScenarioFile;
use cartwheel_sim::shrink::application;
use cartwheel_sim::words::counted;

use super::repeats::Recurrence;
use super::{Campaign, Failure};
use crate::run::Outcome;
use crate::story::Story;

/// A scenario to save, with a run of it that has failed.
pub(super) struct Case {
    pub scenario: ScenarioFile,
    pub outcome: Outcome,
    /// `None` if the run replays exactly.
    pub recurrence: Option<Recurrence>,
    /// A sentence about the shrinking.
    pub origin: String,
}

impl Campaign<'_> {
    pub(super) fn smallest_case(&self, first: Outcome) -> Result<Case, Box<Failure>> {
        let (scenario, origin) = self.shrink(&first);
        let seed = scenario.seed.unwrap_or(first.report.seed);

        if self.is_exact() {
            // A replay starts a new process too.
            self.subject.restart();
            let outcome = self.run_twice(&scenario, seed)?;
            let fails = self.fails_like(&first, &outcome);
            if fails && self.is_exact() {
                return Ok(Case {
                    scenario,
                    outcome,
                    recurrence: None,
                    origin,
                });
            }
            if !self.subject.definition().is_command {
                return Err(self.outcomes_differ(first.report.seed));
            }
            self.note_difference(|| "a run that had failed ended differently in a new process".into());
        }

        let fails = |outcome: &Outcome| self.fails_like(&first, outcome);
        if let (recurrence, Some(outcome)) = self.rerun(&scenario, seed, fails) {
            return Ok(Case {
                scenario,
                outcome,
                recurrence: Some(recurrence),
                origin,
            });
        }

        let scenario = first.expanded.clone().into_variant();
        let (recurrence, _) = self.rerun(&scenario, first.report.seed, fails);
        Ok(Case {
            scenario,
            outcome: first,
            recurrence: Some(recurrence),
            origin: "It could not be shrunk.".into(),
        })
    }

    fn shrink(&self, first: &Outcome) -> (ScenarioFile, String) {
        self.progress
            .set(format!("shrinking failing seed {}", first.report.seed));

        let mut trial = |candidate: &ScenarioFile, seed| {
            let run = || self.run(candidate, seed, Story::default());
            let outcome = run();
            // Without a second run, the search would drift towards cases that rarely fail.
            let fails =
                self.fails_like(first, &outcome) && (self.is_exact() || self.fails_like(first, &run()));
            (fails, outcome.report)
        };
        let budget = self.budget(self.settings.shrink_seconds);
        let may_continue =
            || budget.is_left() && !self.subject.is_stopped() && self.subject.breakdown().is_none();
        let (small, runs) = application::shrink(
            first.expanded.clone(),
            first.report.clone(),
            &mut trial,
            &may_continue,
        );

        let runs = counted(runs as usize, "run");
        let cut_short = if may_continue() {
            ""
        } else if !budget.has_work() {
            ", until the limit on work"
        } else {
            ", until the time limit"
        };
        (small, format!("It was shrunk in {runs}{cut_short}."))
    }
}
