//! Checks that a write succeeds if W nodes can be reached. Every attempt is a case, unless too few nodes were
//! reachable during it.

use super::availability::{Case, Timetables};
use super::{HistoryChecker, describe};
use crate::history::Outcome;
use crate::judgement::Guarantee;
use crate::observations::{KeyHistory, Write};
use crate::violation::ViolationKind::FailedRequest;

pub(super) fn check(checker: &mut HistoryChecker<'_>) {
    let observations = checker.observations;
    let timetables = Timetables::of(observations);
    for key in &observations.keys {
        for write in &key.writes {
            check_write(checker, &timetables, key, write);
        }
    }
}

fn check_write(
    checker: &mut HistoryChecker<'_>,
    timetables: &Timetables<'_>,
    key: &KeyHistory,
    write: &Write,
) {
    for attempt in &write.attempts {
        let case = match Case::of_write(timetables, write, attempt) {
            Ok(case) => case,
            Err(_) if attempt.outcome == Outcome::Acked => {
                checker.count(Guarantee::Writable, 1);
                continue;
            }
            Err(reason) => {
                checker.judgement.skip(reason, 1);
                continue;
            }
        };

        checker.count(Guarantee::Writable, 1);
        match case.excuse() {
            Some(exemption) => checker.exempt(exemption),
            None => {
                let facts = key
                    .violation(FailedRequest)
                    .write(write.id)
                    .client(write.client)
                    .node(attempt.node)
                    .at_ns(attempt.ended_ns);
                checker.report(Guarantee::Writable, facts, || {
                    format!("{}: {}", describe(key, write), case.explain())
                });
            }
        }
    }
}
