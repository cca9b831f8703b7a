//! Checks that gets succeed if enough nodes can be reached, and that an overload ends when its cause does.

use super::Tally;
use super::availability::{Case, Timetables};
use super::failures::Failures;
use crate::internals::{Load, ServiceLog};
use crate::judgement::{CheckResult, Judgement, Service};
use crate::observations::Observations;
use crate::verdict::seconds;
use crate::violation::{Violation, ViolationKind};

/// With fewer attempts, a failure rate is not meaningful.
const ATTEMPTS_MIN: u64 = 100;

/// The share of attempts that may fail before the faults, if the load is to count as sustained.
const FAILED_BEFORE_PERCENT_MAX: u64 = 1;

/// The share of attempts that may always fail after the faults.
const FAILED_AFTER_PERCENT_MAX: u64 = 10;

/// Checks each [`Service`] guarantee. The keys in `observations` are ignored.
pub fn judge_service(observations: &Observations, log: &ServiceLog) -> Judgement {
    let mut judgement = Judgement::default();
    let readable = check_gets(observations, log, &mut judgement);
    let recovers = check_loads(log, &mut judgement);
    judgement.service = [(Service::Readable, readable), (Service::Recovers, recovers)].into();
    judgement
}

/// Checks [`Service::Readable`].
fn check_gets(observations: &Observations, log: &ServiceLog, judgement: &mut Judgement) -> CheckResult {
    let timetables = Timetables::of(observations);
    let mut gets = Tally {
        cases: log.gets_succeeded,
        ..Tally::default()
    };

    let mut failures = Failures::new(observations);
    for get in &log.failed_gets {
        let case = match Case::of_get(&timetables, get) {
            Ok(case) => case,
            Err(reason) => {
                judgement.skip(reason, 1);
                continue;
            }
        };

        gets.cases += 1;
        failures.add(&case, judgement, || {
            let facts = Violation::of(ViolationKind::FailedRequest)
                .key(&get.key)
                .node(get.attempt.node)
                .at_ns(get.attempt.ended_ns);
            (facts, format!("a get of {}: {}", get.key, case.explain()))
        });
    }
    for (facts, sentence) in failures.violations(gets.cases, judgement) {
        gets.report(Service::Readable, facts, || sentence);
    }

    let why = (gets.cases == 0).then_some("no get was sent while enough nodes were reachable");
    gets.result(why, judgement)
}

/// Checks [`Service::Recovers`], by comparing the load after the faults with the load before them.
fn check_loads(log: &ServiceLog, judgement: &mut Judgement) -> CheckResult {
    let mut tally = Tally {
        cases: 1,
        ..Tally::default()
    };

    let Some([before, after]) = log.loads else {
        return tally.result(Some("an operator changed the cluster"), judgement);
    };
    if before.attempts.min(after.attempts) < ATTEMPTS_MIN {
        let why = "the run needs fault-free load both before and after the faults";
        return tally.result(Some(why), judgement);
    }
    if fails_more_than(before, FAILED_BEFORE_PERCENT_MAX) {
        let why = "the cluster did not sustain its load before the faults";
        return tally.result(Some(why), judgement);
    }

    // Clients retry failures, so a higher attempt rate is no excuse. A higher success rate than before is.
    let sustained = per_second(before.attempts, before);
    let served = per_second(after.attempts.saturating_sub(after.failed), after);
    if fails_more_than(after, FAILED_AFTER_PERCENT_MAX) && served < sustained {
        let facts = Violation {
            kind: ViolationKind::FailedRequest,
            ..log.last_failure.clone().unwrap_or_default()
        };
        tally.report(Service::Recovers, facts, || {
            let Load { failed, attempts, .. } = after;
            let from = seconds(after.from_ns);
            let until = seconds(after.until_ns);
            let sustained_until = seconds(before.until_ns);
            format!(
                "from {from} to {until}, long after the last fault, {failed} of {attempts} attempts failed \
                 and {served:.0} succeeded per second, although the cluster had sustained {sustained:.0} \
                 per second until {sustained_until}"
            )
        });
    }
    tally.result(None, judgement)
}

fn fails_more_than(load: Load, percent: u64) -> bool {
    load.failed * 100 > load.attempts * percent
}

fn per_second(count: u64, load: Load) -> f64 {
    count as f64 * 1e9 / load.until_ns.saturating_sub(load.from_ns) as f64
}
