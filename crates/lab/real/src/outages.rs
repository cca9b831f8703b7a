//! A log of node and link outages, for checking the guarantee that writes succeed.

use std::ops::RangeInclusive;

use cartwheel_check::{Delays, Exemption, KeyHistory, Outage, Part};
use cartwheel_sim::ScenarioFile;
use cartwheel_sim::scenario::{Fault, FaultKind};

use crate::link_faults::{Link, LinkFault};

/// All nodes share one machine with other work, so a write may take this long without any fault.
const WRITE_NS: u64 = 2_000_000_000;
/// TCP retransmits with exponential backoff, so a connection can stay silent this long after a fault.
const RECOVERY_NS: u64 = 10_000_000_000;

/// The outages of a run. Node numbers are 1-based here.
#[derive(Debug, Default)]
pub struct OutageLog {
    outages: Vec<Outage>,
    /// Each node whose fault has ended, with the end time. The node may take a while longer to start.
    returns: Vec<(u32, u64)>,
}

impl OutageLog {
    /// Records a fault that was injected during `injection` and ends at `end_ns`. Ignores link faults, which
    /// go to [`Self::on_link_fault`], and repeated faults, whose occurrences are recorded one by one.
    pub fn on_fault(&mut self, fault: &Fault, injection: &RangeInclusive<u64>, end_ns: u64) {
        let began_ns = *injection.start();
        let injected_ns = *injection.end();
        match fault.kind {
            FaultKind::Crash
            | FaultKind::Kill
            | FaultKind::Restart
            | FaultKind::WipeDisk
            | FaultKind::RestoreDisk { .. }
            | FaultKind::Pause
            | FaultKind::Suspend
            | FaultKind::DiskFull => {
                let part = Part::Node(fault.target());
                let end_ns = end_ns.max(injected_ns);
                self.add_partial(part, began_ns..=injected_ns);
                self.outages.push(Outage {
                    part,
                    period: injected_ns..=end_ns,
                    is_total: !matches!(fault.kind, FaultKind::DiskFull),
                });
                self.returns.push((fault.target(), end_ns));
            }
            // The moment at which such a node joins or leaves is not observable from outside.
            FaultKind::Join | FaultKind::Leave | FaultKind::Remove => {
                self.add_partial(Part::Node(fault.target()), began_ns..=u64::MAX);
            }
            FaultKind::Replace { with } => {
                self.add_partial(Part::Node(fault.target()), began_ns..=u64::MAX);
                self.add_partial(Part::Node(with), began_ns..=u64::MAX);
            }
            _ => {}
        }
    }

    /// Records a link fault. Links are changed one at a time, so each may still work during `injection`.
    pub fn on_link_fault(&mut self, links: &[Link], fault: LinkFault, injection: &RangeInclusive<u64>) {
        for part in links.iter().map(part_of) {
            self.add_partial(part, injection.clone());
            self.outages.push(Outage {
                part,
                period: *injection.end()..=u64::MAX,
                is_total: fault == LinkFault::Cut,
            });
        }
    }

    /// Records that each link recovered at some point during `removal`.
    pub fn on_link_fault_end(&mut self, links: &[Link], fault: LinkFault, removal: &RangeInclusive<u64>) {
        let is_total = fault == LinkFault::Cut;
        for part in links.iter().map(part_of) {
            let is_same = |outage: &&mut Outage| {
                outage.part == part && outage.is_total == is_total && is_ongoing(outage)
            };
            if let Some(outage) = self.outages.iter_mut().rfind(is_same) {
                outage.period = *outage.period.start()..=*removal.start();
            }
            self.add_partial(part, removal.clone());
        }
    }

    /// Records that all links recovered at some point during `removal`.
    pub fn on_healed_network(&mut self, removal: &RangeInclusive<u64>) {
        for outage in &mut self.outages {
            if matches!(outage.part, Part::Link(..)) && is_ongoing(outage) {
                outage.period = *outage.period.start()..=*removal.start();
            }
        }
        self.add_partial(Part::Network, removal.clone());
    }

    /// Records a period during which `part` may or may not have worked.
    fn add_partial(&mut self, part: Part, period: RangeInclusive<u64>) {
        self.outages.push(Outage {
            part,
            period,
            is_total: false,
        });
    }

    /// Returns all outages, given the node and time of each successful request. A node counts as recovered
    /// from its first success.
    pub fn outages(&self, scenario: &ScenarioFile, successes: &[(u32, u64)]) -> Vec<Outage> {
        let mut outages = self.outages.clone();
        for &(node, end_ns) in &self.returns {
            let later = successes
                .iter()
                .filter(|(served_by, ns)| *served_by == node && *ns > end_ns)
                .map(|(_, ns)| *ns);
            outages.push(Outage {
                part: Part::Node(node),
                period: end_ns..=later.min().unwrap_or(u64::MAX),
                is_total: false,
            });
        }

        // A spare is down until the first fault that involves it, such as its join.
        for spare in 1..=scenario.cluster.spares {
            let part = Part::Node(scenario.cluster.nodes + spare);
            let used_ns = self
                .outages
                .iter()
                .filter(|outage| outage.part == part)
                .map(|outage| *outage.period.start());
            outages.push(Outage {
                part,
                period: 0..=used_ns.min().unwrap_or(u64::MAX),
                is_total: true,
            });
        }
        outages
    }
}

fn is_ongoing(outage: &Outage) -> bool {
    *outage.period.end() == u64::MAX
}

fn part_of((from, to): &Link) -> Part {
    Part::Link(from + 1, to + 1)
}

/// Removes the overload exemption from each failed write for which there is no evidence of overload.
///
/// A node may reject a write because it is overloaded, but its queues are not visible from outside. Slow
/// writes are, and an overloaded queue makes a write wait for a fortieth of the timeout. With a timeout of
/// 4 s, a rejection is therefore believed only if some write within 4 s of it took at least 100 ms.
pub fn drop_unproven_overloads(keys: &mut [KeyHistory]) {
    let attempts = keys
        .iter()
        .flat_map(|key| &key.writes)
        .flat_map(|write| &write.attempts);
    let waits: Vec<_> = attempts
        .map(|attempt| (attempt.began_ns, attempt.ended_ns))
        .filter(|(_, ns)| *ns < u64::MAX)
        .collect();

    let writes = keys.iter_mut().flat_map(|key| &mut key.writes);
    for attempt in writes.flat_map(|write| &mut write.attempts) {
        let Some(failure) = &mut attempt.failure else {
            continue;
        };
        let at_ns = attempt.began_ns;
        let timeout_ns = failure.timeout_ns;
        let proves = |&(from_ns, until_ns): &(u64, u64)| {
            let is_slow = until_ns >= from_ns + timeout_ns / 40;
            let nearest_ns = at_ns.max(from_ns).min(until_ns);
            is_slow && nearest_ns.abs_diff(at_ns) <= timeout_ns
        };
        if failure.limit == Some(Exemption::Overloaded) && !waits.iter().any(proves) {
            failure.limit = None;
        }
    }
}

pub fn delays(scenario: &ScenarioFile) -> Delays {
    let cluster = &scenario.cluster;
    Delays {
        write_ns: WRITE_NS,
        // A node may be tried first as the coordinator, and then as a replica.
        try_ns: 2 * cluster.replica_timeout.ns(),
        // Each node probes one peer per period, and a suspicion takes several periods to be confirmed.
        detection_ns: u64::from(cluster.nodes + cluster.spares + 10) * cluster.swim_interval.ns(),
        recovery_ns: RECOVERY_NS,
    }
}

#[cfg(test)]
mod tests {
    use cartwheel_sim::scenario::Span;

    use super::*;

    #[test]
    fn a_node_that_was_killed_is_back_with_its_first_success() {
        let path = concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/../../../sim-scenarios/shopping-cart.toml"
        );
        let scenario = ScenarioFile::load(path.as_ref()).expect("a scenario");
        let mut log = OutageLog::default();
        log.on_fault(
            &Fault::new(Span::default(), Span::from_ns(50), 2, FaultKind::Kill),
            &(10..=12),
            60,
        );
        let outages = log.outages(&scenario, &[(2, 5), (1, 70), (2, 90), (2, 80)]);
        let periods: Vec<_> = outages
            .into_iter()
            .map(|outage| (outage.period, outage.is_total))
            .collect();
        assert_eq!(periods, [(10..=12, false), (12..=60, true), (60..=80, false)]);
    }

    #[test]
    fn a_link_is_certainly_cut_only_between_the_injection_and_the_removal() {
        let mut log = OutageLog::default();
        log.on_link_fault(&[(0, 1)], LinkFault::Cut, &(10..=30));
        log.on_link_fault_end(&[(0, 1)], LinkFault::Cut, &(70..=90));
        let periods: Vec<_> = log
            .outages
            .into_iter()
            .map(|outage| (outage.period, outage.is_total))
            .collect();
        assert_eq!(periods, [(10..=30, false), (30..=70, true), (70..=90, false)]);
    }

    #[test]
    fn an_overload_rejection_counts_only_close_to_a_slow_write() {
        use cartwheel_check::{Attempt, Change, Failure, Outcome, Write, WriteId};
        let failure = Failure {
            limit: Some(Exemption::Overloaded),
            timeout_ns: 1_000,
            ..Failure::default()
        };
        let attempt = |(began_ns, ended_ns)| Attempt {
            node: 1,
            began_ns,
            ended_ns,
            outcome: Outcome::Refused,
            failure: Some(failure.clone().into()),
        };
        let attempts = [(0, 500), (600, 601), (5_000, 5_001)].map(attempt).into();
        let mut keys = [KeyHistory::default()];
        keys[0].writes.push(Write {
            id: WriteId(1),
            client: 1,
            change: Change::Put,
            seen: Vec::new(),
            attempts,
            ..Write::default()
        });
        drop_unproven_overloads(&mut keys);
        let is_excused = |attempt: &Attempt| attempt.failure.as_ref().unwrap().limit.is_some();
        assert_eq!(
            Vec::from_iter(keys[0].writes[0].attempts.iter().map(is_excused)),
            [true, true, false]
        );
    }
}
