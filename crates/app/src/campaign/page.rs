//! The report page of a failed run.

use std::path::Path;

use cartwheel_sim::internal::Observers;
use cartwheel_sim::internal::cause::Cause;
use cartwheel_sim::report::page::{Page, PageHead};
use cartwheel_sim::trace::Recording;

use super::{Campaign, saved, verdict};
use crate::run::Outcome;

impl Campaign<'_> {
    /// Repeats a failed run to record it, and writes its page to `path`.
    pub(super) fn write_page(&self, path: &Path, outcome: &Outcome, cause: &Cause) -> std::io::Result<()> {
        let scenario = &outcome.expanded.clone().into_variant();
        let mut recording = Recording::default();
        let mut observers = Observers::default();
        let mut keep = |whole| recording = whole;
        observers.on_recording = Some(&mut keep);
        observers.wants_whole_recording = true;
        self.run_observed(scenario, outcome.report.seed, observers);

        // Most oracles assume the built-in workloads, so the page shows none of their results.
        let head = &PageHead {
            title: self.settings.test.clone(),
            about: verdict::whose_fault(outcome, self.subject.definition()),
            verdict: "red".into(),
            summary: verdict::cause(outcome).trim_end_matches('.').into(),
            findings: vec![(
                "The visits".into(),
                outcome.story.text(scenario).lines().map(String::from).collect(),
            )],
            kept: Vec::new(),
            expectations: Vec::new(),
            ..PageHead::of_run(scenario, &outcome.report)
        };

        let mut html = Vec::new();
        Page {
            window: &head.title,
            head,
            cause: Some(cause),
            explorer: None,
            recording: &recording,
        }
        .write(&mut html)?;
        saved::write(&std::path::absolute(path)?, &String::from_utf8_lossy(&html))
    }
}
