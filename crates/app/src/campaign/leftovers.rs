//! Finds out whether a failure comes from state that earlier runs have left in the process.
//!
//! Two runs of one seed in the same process cannot show that, so a saved case also runs in a process without any
//! earlier run. Python forks one before the first run, because a class that is local to a test cannot be imported.
//! Rust starts the test again, and ends it at its first campaign.

use std::cell::Cell;
use std::path::Path;

use cartwheel_sim::ScenarioFile;

use super::verdict::{Kind, cause};
use super::{Campaign, Failure};
use crate::program::Subject;
use crate::run::{Outcome, Variation};
use crate::story::Story;

impl Campaign<'_> {
    /// Returns whether `scenario`, which is saved in `file`, fails like `failed` in a new process, or why that is
    /// unknown.
    pub(super) fn fails_in_new_process(
        &self,
        scenario: &ScenarioFile,
        file: &Path,
        failed: &Outcome,
    ) -> Result<bool, &'static str> {
        self.progress.set("replaying the failure in a new process".into());
        let seed = scenario.seed.unwrap_or(1);
        let is_different = Cell::new(false);
        let has_failed = self
            .subject
            .fails_in_new_process(file, &|subject: &dyn Subject| {
                let kind = Kind::of(&self.run_in(subject, scenario, seed, Story::default(), Variation::None));
                is_different.set(kind.is_some() && kind != Kind::of(failed));
                kind.is_some()
            })?;

        if is_different.get() {
            return Err("it fails differently there, perhaps for lack of the test's threads or connections");
        }
        Ok(has_failed)
    }

    /// Reports a run that fails only in this process. Its story would show nothing wrong.
    pub(super) fn leftover_state(seed: u64, failed: &Outcome) -> Box<Failure> {
        let story = format!(
            "State outlives a run: seed {seed} fails after earlier runs in the same process, but the saved \
             case passes in a new one.\n\n{}\n\nSomething that an earlier run has changed is still there, such \
             as a class attribute, a global or a cache. Create it anew for each run, or clear it at the start. \
             Until then, this test says nothing about the application.",
            cause(failed)
        );
        Box::new(Failure {
            story,
            seed: Some(seed),
            suspects_state: true,
            ..Failure::default()
        })
    }
}
