//! Writes the [`Origin`] of a run into its file, and compares a later run with it.

use super::Report;
use crate::BUILD;
use crate::scenario::origin::{Origin, WITH_DIGEST, WITH_FLAW, WRITTEN_BY};

impl Origin {
    /// Returns the comment, without its `#`, for a file that reproduces the run of `report`.
    pub fn comment(report: &Report) -> String {
        let flaw = report
            .flaw
            .as_ref()
            .map(|flaw| format!(" under{WITH_FLAW}{flaw}"))
            .unwrap_or_default();
        format!("{WRITTEN_BY}{BUILD}{WITH_DIGEST}{}{flaw}.", report.trace_digest)
    }

    /// Returns a message about whether `report` matches the recorded run. Returns `None` if the seed or
    /// planted bug differs, or if both build and digest match.
    pub fn compare(&self, report: &Report) -> Option<String> {
        let digest = self.digest.as_ref()?;
        if self.seed != report.seed || self.flaw != report.flaw {
            return None;
        }

        let differs = format!("THIS RUN DIFFERS from the recorded one, whose trace digest is {digest}");
        match (*digest == report.trace_digest, self.other_build()) {
            (true, None) => None,
            (true, Some(_)) => Some("this run still has the recorded trace digest".into()),
            (false, Some(_)) => Some(differs),
            (false, None) => Some(format!(
                "{differs}; if you have changed the file, remove its line `{WRITTEN_BY}...`"
            )),
        }
    }
}
