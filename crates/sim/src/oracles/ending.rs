//! The checks at the end of a run.

use cartwheel_check::Skip;
use cartwheel_core::ring::Ring;

use super::Oracle;
use super::membership::placement::PlacementOracle;
use crate::scenario::invariant::Invariant;
use crate::util::index::NodeIndex;
use crate::world::cluster_snapshot::ClusterSnapshot;

impl Oracle {
    /// Called when all nodes are up, no request is in flight, and no hint is left.
    pub fn on_drained(&mut self, snapshot: &ClusterSnapshot<'_>, ring: &Ring) {
        self.hints_suffice
            .on_drained(snapshot, ring, &self.known, &mut self.findings);
    }

    /// Checks that the nodes have been idle for `rest_ns`.
    pub fn on_rest_over(&mut self, at_ns: u64, rest_ns: u64) {
        self.findings.count(Invariant::AtRest, 1);
        if at_ns < self.rest.last_work_ns + rest_ns {
            self.rest.on_timeout(at_ns, &mut self.findings);
        }
    }

    /// Checks the final state of the run.
    pub fn finish(&mut self, snapshot: &ClusterSnapshot<'_>, ring: &Ring) {
        self.ring_converge.finish(snapshot, &mut self.findings);
        self.settings.finish(snapshot, &mut self.findings);
        self.operator_acts
            .finish(snapshot, &self.known.losses, &mut self.findings);
        let is_hit = |node| self.known.losses.has_lost(node) || self.in_doubt.contains(node);
        self.inventory.finish(snapshot, is_hit, &mut self.findings);
        PlacementOracle::finish(snapshot, ring, &mut self.findings);
        self.findings.count(Invariant::RingConverge, 1);
        self.findings.count(Invariant::Placement, 1);

        self.data_types.finish(snapshot, ring, &mut self.findings);
        let request_ids_max = self.data_types.settings.names_remembered;
        self.ledger.finish(snapshot, request_ids_max, &mut self.findings);
        for node in NodeIndex::all(snapshot.processes.len()) {
            self.check_trees(snapshot, node, "at the end");
        }
        *self.findings.skipped.entry(Skip::DataLost).or_default() += self.known.losses.excused.take();
    }
}
