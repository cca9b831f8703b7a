//! Makes a member's report of a step in a ring change count only for the boot that made it.
//!
//! A member that loses its disk forgets the step, and can learn the previous one from a peer that is behind.
//! If its report still counted, the others would take the next step, and its gets would miss their puts.
//!
//! That peer knows the new boot, and has yet to report the step itself. So every state with all the reports also
//! has the new boot, and waits until that has reported too.

use super::Cluster;
use crate::model::canonical;
use crate::model::id::NodeId;

impl Cluster {
    /// Returns whether a ring change is in progress, and the latest boot of `node` has not reported its step.
    pub(crate) fn awaits_step_report(&self, node: NodeId) -> bool {
        self.ring.phase().is_some() && !self.has_step_report(node, self.step_digest(node))
    }

    pub(crate) fn report_step(&mut self, node: NodeId) {
        if self.awaits_step_report(node) {
            self.set_step_report(node, self.step_digest(node));
        }
    }

    /// The boots of different stores have no order, so a report names them all.
    fn step_digest(&self, node: NodeId) -> u64 {
        canonical::digest(&(self.ring.version(), &self.members[&node].boots)) as u64
    }
}
