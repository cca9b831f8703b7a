//! Passes the plan's faults and the clients' requests to the guarantee checkers.

use std::time::Duration;

use cartwheel_check::{Delays, Judgement, Observations, Outage, Part, judge_guarantees};

use crate::cluster::FORWARD_TIMEOUT;
use crate::plan::{Fault, Kind, Plan};
use crate::shop::Shop;

/// The longest time that a node takes to start serving.
const START: Duration = Duration::from_secs(1);

pub fn judge(plan: &Plan, shop: &Shop) -> Judgement {
    let mut observations = Observations::default();
    observations.keys = shop.key_histories();
    observations.delays = Delays {
        write_ns: ns(Duration::from_millis(500)),
        try_ns: 2 * ns(FORWARD_TIMEOUT),
        detection_ns: ns(Duration::from_secs(5)),
        // A connection that stalled during a partition is only detected when a message on it gets no reply.
        recovery_ns: ns(Duration::from_secs(5)),
    };
    observations.outages = outages(plan);
    judge_guarantees(&observations)
}

/// Returns the plan's faults as outages. The nodes also get time to start, at the beginning of the run and
/// after each fault.
fn outages(plan: &Plan) -> Vec<Outage> {
    let mut outages = vec![Outage {
        part: Part::Network,
        period: 0..=ns(START),
        is_total: false,
    }];

    for fault in &plan.faults {
        if matches!(fault.kind, Kind::Lookups(_)) && !needs_lookups(plan, fault) {
            continue;
        }

        let from = fault.at;
        let until = fault.at + fault.lasts;

        // Healing one fault also heals any other on the same node or link.
        let overlaps = |other: &&Fault| other.at <= until && from <= other.at + other.lasts;
        let is_alone = plan.faults.iter().filter(overlaps).count() == 1;
        let is_total = is_alone
            && !matches!(
                fault.kind,
                Kind::Stop(_)
                    | Kind::Slow(_)
                    | Kind::Lossy(_)
                    | Kind::Lookups(_)
                    | Kind::Move(_)
                    | Kind::Displace(_)
            );

        for part in parts(&fault.kind, plan.nodes) {
            outages.push(Outage {
                part,
                period: ns(from)..=ns(until),
                is_total,
            });
            outages.push(Outage {
                part,
                period: ns(until)..=ns(until + START),
                is_total: false,
            });
        }
    }
    outages
}

/// Returns whether two nodes may both lack the other's address during `fault`. Otherwise, lookups that do
/// not work excuse nothing.
fn needs_lookups(plan: &Plan, fault: &Fault) -> bool {
    let mut losses = 0;
    for other in plan
        .faults
        .iter()
        .filter(|other| other.at <= fault.at + fault.lasts)
    {
        losses += match other.kind {
            Kind::KillAll | Kind::Move(_) => 2,
            Kind::Kill(_) | Kind::Stop(_) | Kind::FullDisk(_) | Kind::Displace(_) => 1,
            _ => 0,
        };
    }
    fault.at <= START || losses >= 2
}

/// Returns the parts that a fault affects. The plan numbers nodes from 0, and the checkers from 1.
fn parts(kind: &Kind, nodes: usize) -> Vec<Part> {
    let link = |from: usize, to: usize| Part::Link(from as u32 + 1, to as u32 + 1);
    match kind {
        Kind::Kill(node)
        | Kind::Stop(node)
        | Kind::Pause(node)
        | Kind::Deaf(node)
        | Kind::Mute(node)
        | Kind::Move(node)
        | Kind::FullDisk(node)
        | Kind::Displace(node) => {
            vec![Part::Node(*node as u32 + 1)]
        }
        Kind::KillAll | Kind::Slow(_) | Kind::Lossy(_) | Kind::Lookups(_) => vec![Part::Network],
        Kind::OneWay { from, to } => vec![link(*from, *to)],
        Kind::Partition(side) => {
            let outside = (0..nodes).filter(|node| !side.contains(node));
            outside
                .flat_map(|other| side.iter().map(move |node| link(*node, other)))
                .collect()
        }
    }
}

pub fn ns(time: Duration) -> u64 {
    time.as_nanos() as u64
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::names::Lookups;

    /// Returns whether requests may fail at second 8, while lookups do, after the given earlier faults.
    fn is_excused_after(earlier: &[Kind]) -> bool {
        let fault = |at, lasts, kind| Fault {
            at: Duration::from_secs(at),
            lasts: Duration::from_secs(lasts),
            kind,
        };
        let mut plan = Plan::of(0);
        plan.faults = earlier.iter().map(|kind| fault(2, 1, kind.clone())).collect();
        plan.faults.push(fault(6, 4, Kind::Lookups(Lookups::Failing)));

        let at_ns = ns(Duration::from_secs(8));
        outages(&plan).iter().any(|outage| outage.period.contains(&at_ns))
    }

    #[test]
    fn broken_lookups_excuse_failures_only_if_two_nodes_may_have_lost_an_address() {
        assert!(!is_excused_after(&[]));
        assert!(!is_excused_after(&[Kind::Kill(0), Kind::Pause(1)]));
        assert!(is_excused_after(&[Kind::Kill(0), Kind::Kill(1)]));
        assert!(is_excused_after(&[Kind::Move(0)]));
    }
}
