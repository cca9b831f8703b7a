//! Checks that a write succeeds if W nodes can be reached. Every attempt is a case, unless too few nodes were
//! reachable during it.

use super::availability::{Case, Timetables};
use super::failures::Failures;
use super::{HistoryChecker, describe};
use crate::history::Outcome;
use crate::judgement::Guarantee;
use crate::violation::ViolationKind::FailedRequest;

pub(super) fn check(checker: &mut HistoryChecker<'_>) {
    let observations = checker.observations;
    let timetables = Timetables::of(observations);
    let mut failures = Failures::new(observations);
    let mut cases = 0;

    for key in &observations.keys {
        for write in &key.writes {
            for attempt in &write.attempts {
                match Case::of_write(&timetables, write, attempt) {
                    Ok(case) => failures.add(&case, &mut checker.judgement, || {
                        let facts = key
                            .violation(FailedRequest)
                            .write(write.id)
                            .client(write.client)
                            .node(attempt.node)
                            .at_ns(attempt.ended_ns);
                        (facts, format!("{}: {}", describe(key, write), case.explain()))
                    }),
                    Err(_) if attempt.outcome == Outcome::Acked => {}
                    Err(reason) => {
                        checker.judgement.skip(reason, 1);
                        continue;
                    }
                }
                cases += 1;
            }
        }
    }

    checker.count(Guarantee::Writable, cases);
    for (facts, sentence) in failures.violations(cases as u64, &mut checker.judgement) {
        checker.report(Guarantee::Writable, facts, || sentence);
    }
}
