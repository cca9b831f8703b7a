//! The checks that run periodically, instead of after an event.

use super::Oracle;
use crate::util::index::NodeIndex;
use crate::world::cluster_snapshot::ClusterSnapshot;

const INSPECTION_INTERVAL_NS: u64 = 250_000_000;

#[derive(Debug, Default)]
pub(super) struct InspectionSchedule {
    last_ns: u64,
    count: usize,
}

impl InspectionSchedule {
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
    /// If an inspection is due, checks the hints on all disks and the Merkle trees on the next disk in turn.
    /// Returns whether one was due.
    pub fn inspect(&mut self, snapshot: &ClusterSnapshot<'_>) -> bool {
        if let Some(hit) = self.destroyed.take_unassessed() {
            self.assess_losses(snapshot, &hit);
        }
        self.hints_suffice.finish_puts(snapshot);
        let Some(in_turn) = self.inspections.start(snapshot.at_ns, snapshot.processes.len()) else {
            return false;
        };

        self.findings.one_value.inspect(snapshot);
        self.facts.inspect(snapshot);
        for node in NodeIndex::all(snapshot.processes.len()) {
            if !self.may_lack_data(node.id()) {
                self.node_outages
                    .check_serving(snapshot, node, &mut self.findings);
            }
        }

        let is_recovering = |node| {
            snapshot
                .status(node)
                .is_some_and(|status| status.recovering() > 0)
        };
        let serves = |node| snapshot.status(node).is_some_and(|status| status.serves());
        self.old_copies.inspect(is_recovering, serves, &mut self.findings);

        self.deadlines.forget_old(snapshot.at_ns);
        self.overlap.inspect(snapshot);
        if let Some(hints) = &mut self.hints {
            hints.inspect(snapshot, &mut self.findings);
        }
        self.ring_converge.record_departures(snapshot);

        self.check_trees(snapshot, in_turn, "during a periodic check");
        self.ring_converge
            .check_node(snapshot, in_turn.id(), &mut self.findings);
        true
    }
}
