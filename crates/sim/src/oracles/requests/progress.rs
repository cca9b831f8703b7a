//! Checks that a run without faults serves some of its gets, and some of its writes.
//!
//! Overload, a short timeout or a size limit can each excuse a request. If they excuse all, the run has shown
//! nothing about availability, and must not be green. A delete moves no value, so its success makes up only
//! for failed deletes.

use cartwheel_check::{Guarantee, Judgement, Ruling, Service, Violation};

#[derive(Debug, Default)]
pub struct ProgressOracle {
    pub gets: Attempts,
    pub writes: Attempts,
}

#[derive(Debug, Default)]
pub struct Attempts {
    has_success: bool,
    has_successful_delete: bool,
    failed_deletes: u64,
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
    pub fn on_success(&mut self, is_delete: bool) {
        if is_delete {
            self.has_successful_delete = true;
        } else {
            self.has_success = true;
        }
    }

    pub fn on_failure(&mut self, is_delete: bool, facts: Violation) {
        self.failed_deletes += u64::from(is_delete);
        self.failures += 1;
        self.first_failure.get_or_insert(facts);
    }

    fn judge(&self, check: String, request: &str) -> Option<(Ruling, Violation)> {
        if self.has_success || (self.has_successful_delete && self.failed_deletes == self.failures) {
            return None;
        }

        let facts = self.first_failure.clone()?;
        let exception = if self.has_successful_delete {
            " other than a delete"
        } else {
            ""
        };
        let sentence = format!(
            "no {request}{exception} succeeded in {} attempts, although the run has no fault",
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

#[cfg(test)]
mod tests {
    use cartwheel_check::ViolationKind;

    use super::*;

    #[test]
    fn a_successful_delete_makes_up_for_failed_deletes_but_not_for_failed_puts() {
        let failure = || Violation::of(ViolationKind::FailedRequest);
        let mut oracle = ProgressOracle::default();
        oracle.writes.on_success(true);
        oracle.writes.on_failure(true, failure());
        assert!(oracle.judge().violations.is_empty());

        oracle.writes.on_failure(false, failure());
        assert_eq!(oracle.judge().violations.len(), 1);

        oracle.writes.on_success(false);
        assert!(oracle.judge().violations.is_empty());
    }
}
