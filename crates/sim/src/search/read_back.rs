//! Checks that a written scenario repeats the run for which it was written.

use crate::Report;
use crate::internal::Scenario;
use crate::internal::shrink::Symptom;

impl Scenario {
    /// Reads and runs `text`, which was written for the run of this scenario that gave `report`. The run gets the planted bug
    /// and the read policy of this scenario, which no file contains. An error says in words what differs.
    pub fn check_copy(&self, text: &str, report: &Report) -> Result<(), String> {
        let mut copy = Self::parse("its text", text).map_err(|error| error.to_string())?.with_bug(self.bug());
        copy.custom_read_policy = self.custom_read_policy;
        if let Some(requests) = &self.further.workload.requests {
            copy.set_requests(requests.clone())?;
        }
        let again = copy.run(copy.seed.unwrap_or(report.seed));
        if again.trace_digest != report.trace_digest {
            return Err(format!("its digest is {}, and not {}", again.trace_digest, report.trace_digest));
        }
        match [&again, report].map(Symptom::seen_by) {
            [found, wanted] if found == wanted => Ok(()),
            [found, wanted] => Err(format!("it breaks {found:?}, and not {wanted:?}")),
        }
    }
}
