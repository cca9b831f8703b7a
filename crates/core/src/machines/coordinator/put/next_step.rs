//! What a put does next. Nothing here has side effects.

use super::running::Put;
use crate::env::cx::Cx;
use crate::io::boundary::QuorumKind;

pub(super) enum Step {
    Wait,
    /// W is met, but a read of the homes could [miss the write](super::overlap).
    WaitForHomes,
    Acknowledge,
    Fail,
    /// Choose the nodes again, because the ring or N has changed, or a retry needs another quorum.
    Restart,
    Finish,
}

impl Put {
    pub(super) fn next_step(&self, cx: &Cx) -> Step {
        // Every home has the write or a durable hint, or has been given up on.
        let is_settled = self.new_state.is_some() && self.slots.are_settled();
        if self.callers.is_empty() {
            return if is_settled { Step::Finish } else { Step::Wait };
        }

        if self.is_met() {
            self.step_with_quorum(cx)
        } else if !is_settled {
            Step::Wait
        } else if self.next_needs().is_some() {
            Step::Restart
        } else if !self.slots.have_all_replied() || self.awaits_vote(cx) {
            Step::Wait
        } else if self.has_old_ring(cx) {
            Step::Restart
        } else {
            Step::Fail
        }
    }

    fn step_with_quorum(&self, cx: &Cx) -> Step {
        let needs = self.request.needs;
        let serves_caller = self.callers.iter().any(|waiting| needs.implies(waiting.needs));

        // After a crash, data without a cluster state would look like the remains of a damaged store.
        let awaits_first_save = self.tally.by() == [cx.me()] && !cx.startup.has_saved_state();

        if self.request.has_lower_n(cx) || !serves_caller {
            Step::Restart
        } else if awaits_first_save {
            Step::Wait
        } else if self.awaits_homes(cx) {
            Step::WaitForHomes
        } else {
            Step::Acknowledge
        }
    }

    /// Returns whether some node could still provide a missing copy. It may only be slow, or wrongly
    /// suspected.
    fn awaits_vote(&self, cx: &Cx) -> bool {
        // If an increase of N was cancelled, those homes will never exist. Waiting would block the next ring change.
        if self.request.needs.homes_min() > cx.n() && self.is_overdue(cx) {
            return false;
        }

        let missed = self.tally.missed(QuorumKind::W, QuorumKind::Pw).quorum;
        let takes_fallbacks = self.request.needs.sloppy && missed == QuorumKind::W;
        cx.env.cluster.active().any(|node| {
            (takes_fallbacks || self.slots.is_home(node))
                && !self.tally.by().contains(&node)
                && !self.slots.has_refused(node)
                && !cx.is_down(node)
        })
    }
}
