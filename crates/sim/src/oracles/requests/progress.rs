//! Checks that a run serves some of its gets, and some of its writes.
//!
//! A fault, overload, a short timeout or a size limit can each excuse a request. If they excuse all, the run has
//! shown nothing, and must not be green. A delete moves no value, so its success makes up only for failed deletes.

use cartwheel_check::{CheckResult, Guarantee, Judgement, Service, Violation, ViolationKind};

use crate::report::Requests;
use crate::scenario::file::ScenarioFile;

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
    /// Returns whether a run that was meant to do something has had no request.
    pub fn is_idle(&self, scenario: &ScenarioFile, requests: u64) -> bool {
        // `requests` leaves out the warm-up.
        let has_sent = requests > 0 || self.gets.has_success || self.writes.has_success;
        // Faults test the preloaded keys even if no client asks for them.
        let tests_stored_keys = scenario.preloaded_keys() > 0 && scenario.has_faults();
        let tests_nodes_alone = scenario.has_no_clients() && scenario.has_faults();
        !has_sent
            && !tests_stored_keys
            && !tests_nodes_alone
            && scenario.visit.is_empty()
            && scenario.demands_progress()
    }

    /// `gets` and `puts` are what the clients have counted.
    pub fn judge(&self, scenario: &ScenarioFile, gets: &Requests, puts: &Requests) -> Judgement {
        let mut judgement = Judgement::default();
        if !scenario.demands_progress() {
            return judgement;
        }

        if let Some((facts, sentence)) = self.writes.failure("write", scenario, puts) {
            judgement
                .guarantees
                .insert(Guarantee::Writable, broken(&sentence));
            judgement
                .violations
                .push(facts.found_by(Guarantee::Writable, sentence));
        }
        if let Some((facts, sentence)) = self.gets.failure("get", scenario, gets) {
            judgement.service.insert(Service::Readable, broken(&sentence));
            judgement
                .violations
                .push(facts.found_by(Service::Readable, sentence));
        }
        judgement
    }
}

fn broken(sentence: &str) -> CheckResult {
    CheckResult::Broken {
        cases: 1,
        violations: 1,
        examples: vec![sentence.into()],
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

    /// Describes the failure, if no request of this kind has succeeded.
    fn failure(
        &self,
        request: &str,
        scenario: &ScenarioFile,
        counted: &Requests,
    ) -> Option<(Violation, String)> {
        if self.has_success || (self.has_successful_delete && self.failed_deletes == self.failures) {
            return None;
        }

        // Only its client knows of a request that has reached no node.
        let have_all_failed = scenario.visit.is_empty() && counted.attempted > 0 && counted.succeeded == 0;
        let facts = match &self.first_failure {
            Some(facts) => facts.clone(),
            None if have_all_failed => Violation::of(ViolationKind::Other),
            None => return None,
        };

        let exception = if self.has_successful_delete {
            " other than a delete"
        } else {
            ""
        };
        let remark = if scenario.has_faults() || !scenario.standing_faults().is_empty() {
            "; if the faults are meant to do that, set `expect.all_may_fail = true`"
        } else {
            ", although the run has no fault"
        };
        let attempts = self.failures.max(counted.attempted - counted.succeeded);
        Some((
            facts,
            format!("no {request}{exception} succeeded in {attempts} attempts{remark}"),
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_successful_delete_makes_up_for_failed_deletes_but_not_for_failed_puts() {
        let failure = || Violation::of(ViolationKind::FailedRequest);
        let scenario = "duration = '1s'".parse().unwrap();
        let puts = Requests {
            attempted: 2,
            succeeded: 1,
            ..Requests::default()
        };
        let mut oracle = ProgressOracle::default();
        oracle.writes.on_success(true);
        oracle.writes.on_failure(true, failure());
        assert!(
            oracle
                .judge(&scenario, &Requests::default(), &puts)
                .violations
                .is_empty()
        );

        oracle.writes.on_failure(false, failure());
        assert_eq!(
            oracle
                .judge(&scenario, &Requests::default(), &puts)
                .violations
                .len(),
            1
        );

        oracle.writes.on_success(false);
        assert!(
            oracle
                .judge(&scenario, &Requests::default(), &puts)
                .violations
                .is_empty()
        );
    }

    #[test]
    fn only_faults_on_preloaded_keys_excuse_a_run_without_requests() {
        let is_idle = |preload: u32, fault: &str| {
            let text = format!("duration = '2s'\nworkload = {{ rate = 20, preload = {preload} }}\n{fault}");
            ProgressOracle::default().is_idle(&text.parse().unwrap(), 0)
        };
        let crash = "fault.crash = { node = 1, lasts = 'forever' }";
        assert_eq!(
            [is_idle(4, ""), is_idle(0, crash), is_idle(4, crash)],
            [true, true, false]
        );
    }
}
