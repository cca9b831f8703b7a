//! The report page of a failed run.

use std::path::Path;

use cartwheel_sim::cause::Cause;
use cartwheel_sim::page::{Page, PageHead};
use cartwheel_sim::trace::Recording;
use cartwheel_sim::{Observers, ScenarioFile};

use super::repeats::RERUNS;
use super::{Campaign, saved, verdict};
use crate::run::Outcome;
use crate::story::Focus;

impl Campaign<'_> {
    /// Repeats a failed run to record it, and writes its page to `path`.
    pub(super) fn write_page(
        &self,
        path: &Path,
        outcome: &Outcome,
        (cause, focus): (&Cause, &Focus),
    ) -> std::io::Result<()> {
        let scenario = &outcome.expanded.clone().into_variant();
        let mut attempts = (0..RERUNS).map(|_| self.record(scenario, outcome.report.seed));
        let Some((again, recording)) = attempts.find(|(again, _)| self.fails_like(outcome, again)) else {
            return Err(std::io::Error::other(
                "the failure did not recur while it was recorded",
            ));
        };

        // All that the page shows must be of one run.
        let (outcome, cause) = if self.is_exact() {
            (outcome, Some(cause))
        } else {
            (&again, None)
        };

        // Most oracles assume the built-in workloads, so the page shows none of their results.
        let head = &PageHead {
            title: self.settings.test.clone(),
            about: verdict::whose_fault(outcome, self.subject.definition()),
            verdict: "red".into(),
            summary: verdict::cause(outcome).trim_end_matches('.').into(),
            findings: vec![(
                "The visits".into(),
                outcome
                    .story
                    .text(scenario, focus)
                    .lines()
                    .map(String::from)
                    .collect(),
            )],
            kept: Vec::new(),
            expectations: Vec::new(),
            ..PageHead::of_run(scenario, &outcome.report)
        };

        let mut html = Vec::new();
        Page {
            window: &head.title,
            head,
            cause,
            explorer: None,
            recording: &recording,
        }
        .write(&mut html)?;
        saved::write(&std::path::absolute(path)?, &String::from_utf8_lossy(&html))
    }

    fn record(&self, scenario: &ScenarioFile, seed: u64) -> (Outcome, Recording) {
        let mut recording = Recording::default();
        let mut keep = |whole| recording = whole;
        let mut observers = Observers::default();
        observers.on_recording = Some(&mut keep);
        observers.wants_whole_recording = true;

        let outcome = self.run_observed(scenario, seed, observers);
        (outcome, recording)
    }
}
