//! Checks that a run without faults serves some of its gets, and some of its writes.
//!
//! Overload, a short timeout or a size limit can each excuse a request. If they excuse all, the run has shown
//! nothing about availability, and must not be green.

use cartwheel_check::{Guarantee, Judgement, Ruling, Service, Violation};

#[derive(Debug, Default)]
pub struct ProgressOracle {
    pub gets: Attempts,
    pub writes: Attempts,
}

#[derive(Debug, Default)]
pub struct Attempts {
    has_success: bool,
    failures: u64,
    first_failure: Option<Violation>,
}

impl ProgressOracle {
    /// Returns the violations of a run that had no fault.
    pub fn judge(&self) -> Judgement {
        let mut judgement = Judgement::default();
        if let Some((ruling, violation)) = self.writes.judge(Guarantee::Writable.to_string(), "write") {
            judgement.guarantees.insert(Guarantee::Writable, ruling);
            judgement.violations.push(violation);
        }
        if let Some((ruling, violation)) = self.gets.judge(Service::Readable.to_string(), "get") {
            judgement.service.insert(Service::Readable, ruling);
            judgement.violations.push(violation);
        }
        judgement
    }
}

impl Attempts {
    pub fn on_success(&mut self) {
        self.has_success = true;
    }

    pub fn on_failure(&mut self, facts: Violation) {
        self.failures += 1;
        self.first_failure.get_or_insert(facts);
    }

    fn judge(&self, check: String, request: &str) -> Option<(Ruling, Violation)> {
        if self.has_success {
            return None;
        }

        let facts = self.first_failure.clone()?;
        let sentence = format!(
            "no {request} succeeded in {} attempts, although the run has no fault",
            self.failures
        );
        let ruling = Ruling::Broken {
            cases: 1,
            violations: 1,
            examples: vec![sentence.clone()],
        };
        Some((ruling, facts.found_by(check, sentence)))
    }
}
