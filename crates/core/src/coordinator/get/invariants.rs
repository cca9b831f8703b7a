//! States what is true of gets between two inputs.

use super::{Get, Gets};
use crate::deadlines::Timer;
use crate::flaw::Flaw;
use crate::id::OpId;
use crate::invariants::{Inspection, are_distinct, ends};
use crate::peer_requests::Requester;

impl Gets {
    pub fn contains(&self, op: OpId) -> bool {
        self.running.contains_key(&op)
    }

    pub fn check_invariants(&self, node: &Inspection) {
        for (op, get) in ends(self.running.iter()) {
            get.check_invariants(node, *op);
        }
    }
}

impl Get {
    fn check_invariants(&self, node: &Inspection, op: OpId) {
        assert!(node.has_timer(self.timer_at, Timer::Get(op)), "a get has no timer");
        assert!(node.routes_replies(op, Requester::Gets), "replies do not reach a get");
        if let Some(at) = self.hedge_at {
            assert!(node.has_timer(at, Timer::Hedge(op)), "a delayed read has no timer");
        }
        if let Some(at) = self.state_due_at {
            assert!(node.has_timer(at, Timer::GetState(op)), "a request for a state has no timer");
        }
        if self.caller.is_none() {
            assert!(
                self.reads.iter().any(|read| read.reply.is_none()),
                "a get goes on after its response and all replies"
            );
        }
        if !node.has(Flaw::ClaimIgnoresWrap) {
            assert!(are_distinct(&self.reads, |read| read.node), "a get reads from one node twice");
        }
        if !node.has(Flaw::ErrorsAreVotes) {
            for voter in self.tally.by() {
                let reply =
                    self.reads.iter().find(|read| read.node == *voter).and_then(|read| read.reply.as_ref());
                assert!(matches!(reply, Some(Ok(_))), "a node counts towards R without a state");
            }
        }
    }
}
