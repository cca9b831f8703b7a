//! Checks that gets succeed if enough nodes can be reached, and that an overload ends when its cause does.

use super::Tally;
use super::availability::{Case, Timetables};
use crate::internals::{Load, ServiceLog};
use crate::judgement::{Judgement, Ruling, Service};
use crate::observations::Observations;
use crate::verdict::seconds;
use crate::violation::{Violation, ViolationKind};

/// With fewer attempts, a failure rate is not meaningful.
const ATTEMPTS_MIN: u64 = 100;

/// Checks each [`Service`] guarantee. The keys in `observations` are ignored.
pub fn judge_service(observations: &Observations, log: &ServiceLog) -> Judgement {
    let mut judgement = Judgement::default();
    let timetables = Timetables::of(observations);
    let mut gets = Tally {
        cases: log.gets_succeeded,
        ..Tally::default()
    };
    for get in &log.failed_gets {
        let Ok(case) = Case::of_get(&timetables, get).map_err(|reason| judgement.skip(reason, 1)) else {
            continue;
        };
        gets.cases += 1;
        match case.excuse() {
            Some(exemption) => judgement.exempt(exemption, 1),
            None => {
                let facts = Violation::of(ViolationKind::FailedRequest).key(&get.key);
                let facts = facts.node(get.attempt.node).at_ns(get.attempt.ended_ns);
                gets.report(Service::Readable, facts, || {
                    format!("a get of {}: {}", get.key, case.explain())
                });
            }
        }
    }
    let why = (gets.cases == 0).then_some("no get was sent while enough nodes were reachable");
    let readable = gets.ruling(why, &mut judgement);
    let recovers = check_loads(log, &mut judgement);
    judgement.service = [(Service::Readable, readable), (Service::Recovers, recovers)].into();
    judgement
}

fn check_loads(log: &ServiceLog, judgement: &mut Judgement) -> Ruling {
    let mut tally = Tally {
        cases: 1,
        ..Tally::default()
    };
    let Some([before, after]) = log.loads else {
        return tally.ruling(Some("an operator changed the cluster"), judgement);
    };
    let rate = |load: Load| load.attempts as f64 * 1e9 / load.until_ns.saturating_sub(load.from_ns) as f64;
    let why = if before.attempts.min(after.attempts) < ATTEMPTS_MIN {
        Some("the run needs fault-free load both before and after the faults")
    } else if before.failed * 100 > before.attempts {
        Some("the cluster did not sustain its load before the faults")
    } else {
        None
    };
    // Clients retry failures, so a higher attempt rate is no excuse. A higher success rate than before is.
    let served = rate(Load {
        attempts: after.attempts.saturating_sub(after.failed),
        ..after
    });
    if why.is_none() && after.failed * 10 > after.attempts && served < rate(before) {
        let facts = Violation {
            kind: ViolationKind::FailedRequest,
            ..log.last_failure.clone().unwrap_or_default()
        };
        tally.report(Service::Recovers, facts, || {
            let [from, until, first] = [after.from_ns, after.until_ns, before.until_ns].map(seconds);
            format!(
                "from {from} to {until}, long after the last fault, {} of {} attempts failed and \
                 {served:.0} succeeded per second, although the cluster had sustained {:.0} per second \
                 until {first}",
                after.failed,
                after.attempts,
                rate(before)
            )
        });
    }
    tally.ruling(why, judgement)
}
