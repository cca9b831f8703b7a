//! A check that a saved scenario reproduces the run that it was saved from.

use crate::report::Report;
use crate::report::symptom::Symptom;
use crate::scenario::file::Scenario;

impl Scenario {
    /// Parses and runs `text`, which was saved from the run of this scenario that produced `report`. The run
    /// uses this scenario's planted bug and custom read policy, which files do not contain. The error
    /// describes what differs.
    pub fn check_copy(&self, text: &str, report: &Report) -> Result<(), String> {
        let mut copy = Self::parse("its text", text).map_err(|error| error.to_string())?.with_bug(self.bug());
        copy.custom_read_policy = self.custom_read_policy;
        if let Some(requests) = &self.further.workload.requests {
            copy.set_requests(requests.clone())?;
        }
        let again = copy.run(copy.seed.unwrap_or(report.seed));
        if again.trace_digest != report.trace_digest {
            return Err(format!("its digest is {} instead of {}", again.trace_digest, report.trace_digest));
        }
        match [&again, report].map(Symptom::seen_by) {
            [found, wanted] if found == wanted => Ok(()),
            [found, wanted] => Err(format!("it violates {found:?} instead of {wanted:?}")),
        }
    }
}
