//! Derives the facts that follow from the course of the run: inspections, checkpoints and the end.

use cartwheel_check::Skip;
use cartwheel_core::Key;
use cartwheel_core::id::RequestId;
use cartwheel_core::ring::Ring;

use crate::oracles::Oracle;
use crate::oracles::facts::Forgotten;
use crate::util::index::NodeIndex;
use crate::workload::Obsolete;
use crate::world::cluster_snapshot::ClusterSnapshot;

const INSPECTION_INTERVAL_NS: u64 = 250_000_000;

#[derive(Debug, Default)]
pub(super) struct Inspections {
    last_ns: u64,
    count: usize,
}

impl Inspections {
    /// Starts an inspection if one is due, and returns the node whose turn it is.
    fn start(&mut self, now_ns: u64, nodes: usize) -> Option<NodeIndex> {
        if now_ns < self.last_ns + INSPECTION_INTERVAL_NS {
            return None;
        }
        self.last_ns = now_ns;
        self.count += 1;
        Some(NodeIndex::from_position(self.count % nodes))
    }
}

impl Oracle {
    /// Called after each event. Returns whether an inspection was due.
    pub fn inspect(&mut self, snapshot: &ClusterSnapshot<'_>) -> bool {
        if let Some(hit) = self.evidence.destroyed.take_unassessed() {
            self.assess_losses(snapshot, &hit);
        }
        self.publish(snapshot, |oracle, scene| oracle.event_ended(scene));

        let Some(in_turn) = self.inspections.start(snapshot.at_ns, snapshot.processes.len()) else {
            return false;
        };
        self.findings.one_value.inspect(snapshot);
        self.evidence.excuses.inspect(snapshot);
        self.publish(snapshot, |oracle, scene| oracle.inspected(scene, in_turn.id()));
        true
    }

    /// Forgets what `run/checkpoints.rs` has found to be `obsolete`.
    pub fn forget(
        &mut self,
        snapshot: &ClusterSnapshot<'_>,
        keys: &[Key],
        obsolete: &Obsolete,
        is_old: &dyn Fn(RequestId) -> bool,
    ) {
        let floors = obsolete
            .floors
            .iter()
            .map(|(key, floor)| (&keys[key.position()], *floor));
        let old = Forgotten {
            floors: floors.collect(),
            changes: &obsolete.changes,
            is_old,
        };
        self.evidence.forget(snapshot.truth, &old);
        self.publish(snapshot, |oracle, scene| oracle.forgotten(scene, &old));
    }

    pub fn on_drained(&mut self, snapshot: &ClusterSnapshot<'_>, ring: &Ring) {
        self.publish(snapshot, |oracle, scene| oracle.drained(scene, ring));
    }

    pub fn finish(&mut self, snapshot: &ClusterSnapshot<'_>, ring: &Ring) {
        self.publish(snapshot, |oracle, scene| oracle.ended(scene, ring));
        *self.findings.skipped.entry(Skip::DataLost).or_default() += self.evidence.losses.excused.take();
    }
}
