//! Judges that gets succeed if enough nodes can be reached, and that an overload ends with its cause.

use super::Docket;
use super::availability::{Case, Timetables};
use crate::internals::{Load, ServiceLog};
use crate::judgement::{Judgement, Ruling, Service};
use crate::observations::Observations;
use crate::verdict::seconds;
use crate::violation::{Violation, ViolationKind};

/// A share of fewer attempts says too little.
const ATTEMPTS_MIN: u64 = 100;

/// Rules on each promise of [`Service`]. The keys of `observations` play no part.
pub fn judge_service(observations: &Observations, log: &ServiceLog) -> Judgement {
    let mut judgement = Judgement::default();
    let timetables = Timetables::of(observations);
    let mut gets = Docket { cases: log.gets_succeeded, ..Docket::default() };
    for get in &log.failed_gets {
        let Some(case) = Case::of_get(&timetables, get) else { continue };
        gets.cases += 1;
        match case.excuse() {
            Some(exemption) => judgement.exempt(exemption, 1),
            None => {
                let facts = Violation::of(ViolationKind::FailedRequest).key(&get.key);
                let facts = facts.node(get.attempt.node).at_ns(get.attempt.ended_ns);
                gets.convict(Service::Readable, facts, || {
                    format!("a get of {}: {}", get.key, case.explain())
                });
            }
        }
    }
    let why = (gets.cases == 0).then_some("no get could reach enough nodes");
    let readable = gets.ruling(why, &mut judgement);
    let recovers = judge_loads(log, &mut judgement);
    judgement.service = [(Service::Readable, readable), (Service::Recovers, recovers)].into();
    judgement
}

fn judge_loads(log: &ServiceLog, judgement: &mut Judgement) -> Ruling {
    let mut docket = Docket { cases: 1, ..Docket::default() };
    let Some([before, after]) = log.loads else {
        return docket.ruling(Some("an operator changed the cluster"), judgement);
    };
    let rate = |load: Load| load.attempts as f64 * 1e9 / load.until_ns.saturating_sub(load.from_ns) as f64;
    let why = if before.attempts.min(after.attempts) < ATTEMPTS_MIN {
        Some("the run has no calm time with load both before and after faults")
    } else if before.failed * 100 > before.attempts {
        Some("the cluster did not carry its load before the faults")
    } else {
        None
    };
    // Clients repeat what fails, so more attempts are no excuse. More successes than before are one.
    let served = rate(Load { attempts: after.attempts.saturating_sub(after.failed), ..after });
    if why.is_none() && after.failed * 10 > after.attempts && served < rate(before) {
        let facts =
            Violation { kind: ViolationKind::FailedRequest, ..log.last_failure.clone().unwrap_or_default() };
        docket.convict(Service::Recovers, facts, || {
            let [from, until, first] = [after.from_ns, after.until_ns, before.until_ns].map(seconds);
            format!(
                "from {from} to {until}, long after the last fault, {} of {} attempts failed and {served:.0} succeeded each second, \
                 although the cluster had carried {:.0} each second until {first}",
                after.failed,
                after.attempts,
                rate(before)
            )
        });
    }
    docket.ruling(why, judgement)
}
