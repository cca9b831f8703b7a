//! An operator forces the start of a node whose wait cannot end otherwise.

use cartwheel_core::membership::NotReadyReason;
use cartwheel_core::{AdminOp, AdminRequest, Input};

use crate::run::Simulator;
use crate::scenario::counter::Counter;
use crate::util::index::NodeIndex;

impl Simulator<'_> {
    pub fn force_start_if_stuck(&mut self, node: NodeIndex) {
        let process = &self.nodes[node];
        let now = process.clock.read(self.queue.now()).monotonic;
        let is_stuck = match process.status().and_then(|status| status.held_back(now)) {
            Some(NotReadyReason::LastCopy) => true,
            // Only a member that serves can declare another dead.
            Some(NotReadyReason::Unconfirmed { awaited } | NotReadyReason::OldCopy { awaited }) => {
                let is_dead = |node| !self.nodes[NodeIndex::from_id(node)].exists;
                !awaited.is_empty() && awaited.into_iter().all(is_dead) && self.nodes.serving().is_empty()
            }
            _ => false,
        };

        if is_stuck {
            self.meter.count(Counter::ForcedStarts);
            let request = AdminRequest {
                call: self.calls.next_id(),
                op: AdminOp::ForceStart,
            };
            self.handle(node, Input::Admin(request));
        }
    }
}
