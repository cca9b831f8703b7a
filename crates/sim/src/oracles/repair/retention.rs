//! The part of `HandoffSafe` that makes it safe to merge stale disks: no home reaps a tombstone until
//! `tombstone_retention` has passed since a node first stored it.
//!
//! Nodes measure that time on their wall clocks, so it may fall short by the maximum difference between two
//! of them.

use std::collections::{BTreeMap, VecDeque};

use cartwheel_core::Key;
use cartwheel_core::id::NodeId;
use cartwheel_core::version::{Digest, Siblings};

use super::handoff::Removal;
use crate::oracles::Findings;
use crate::oracles::facts::{Applied, RemovalCause, Scene, Subscriber};
use crate::scenario::Span;
use crate::scenario::file::ScenarioFile;
use crate::scenario::invariant::Invariant;
use crate::util::words::seconds;
use crate::world::cluster_snapshot::ClusterSnapshot;

/// The number of deleted states remembered per key. Older ones are not checked.
const STATES_MAX: usize = 8;

#[derive(Debug, Default)]
pub struct RetentionOracle {
    retention_ns: u64,
    /// The deleted states of each key, and when they were first stored.
    stored: BTreeMap<Key, VecDeque<(Digest, u64)>>,
}

impl Subscriber for RetentionOracle {
    fn stored(&mut self, Scene { snapshot, .. }: Scene<'_>, _: NodeId, applied: &Applied<'_>) {
        self.on_stored(snapshot.at_ns, applied.key, &applied.change.siblings);
    }

    fn removing(
        &mut self,
        Scene {
            snapshot, findings, ..
        }: Scene<'_>,
        removal: Removal<'_>,
        cause: RemovalCause<'_>,
    ) {
        if let RemovalCause::Reaping = cause {
            self.on_reaped(snapshot, removal, findings);
        }
    }
}

impl RetentionOracle {
    pub fn new(scenario: &ScenarioFile) -> Self {
        let retention_ns = scenario.cluster.tombstone_retention.map_or(0, Span::ns);
        Self {
            retention_ns,
            ..Self::default()
        }
    }

    pub fn on_stored(&mut self, at_ns: u64, key: &Key, state: &Siblings) {
        if self.retention_ns == 0 || state.is_empty() || state.is_found() {
            return;
        }

        let states = self.stored.entry(key.clone()).or_default();
        let digest = state.digest();
        if states.iter().all(|(known, _)| *known != digest) {
            states.push_back((digest, at_ns));
        }
        if states.len() > STATES_MAX {
            states.pop_front();
        }
    }

    pub fn on_reaped(&self, snapshot: &ClusterSnapshot<'_>, removal: Removal<'_>, findings: &mut Findings) {
        let Some(states) = self.stored.get(removal.key) else {
            return;
        };
        let digest = removal.state.digest();
        let Some((_, stored_ns)) = states.iter().find(|(known, _)| *known == digest) else {
            return;
        };

        let errors = snapshot
            .processes
            .iter()
            .map(|process| process.clock.error_max_ns(snapshot.at_ns));
        // One clock may be ahead by the largest error, and another behind by as much.
        let skew_max_ns = 2 * errors.max().unwrap_or(0);
        let age_ns = snapshot.at_ns - stored_ns;
        if age_ns + skew_max_ns < self.retention_ns {
            let age = seconds(age_ns);
            let retention = seconds(self.retention_ns);
            let problem = format!("the tombstone was {age} old, and its retention is {retention}");
            let facts = removal.facts(snapshot, &problem);
            findings.add(Invariant::HandoffSafe, facts, || {
                removal.describe(snapshot, &problem)
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::run::{Observers, Simulator};

    fn scenario(retention: &str) -> ScenarioFile {
        let text = format!(
            "name = 'deletes'\nabout = ''\nduration = '1s'\nsettle = '60s'
            cluster = {{ nodes = 3, reap_after = '50ms', tombstone_retention = '{retention}' }}
            workload.cart = {{ carts = 20, clients = 1, rate = 50, delete = 0.5 }}"
        );
        ScenarioFile::parse("deletes", &text).unwrap()
    }

    #[test]
    fn nodes_that_keep_tombstones_for_half_of_the_promised_time_are_found() {
        let actual = scenario("3s");
        for (promised, is_found) in [("3s", false), ("6s", true)] {
            let mut simulator = Simulator::new(&actual, 1, Observers::default());
            simulator.inform(|oracle, _| oracle.checks.retention = RetentionOracle::new(&scenario(promised)));
            simulator.run();
            let violations = simulator.inform(|oracle, _| oracle.findings.violations(Invariant::HandoffSafe));
            assert_eq!(violations.count > 0, is_found);
        }
    }
}
