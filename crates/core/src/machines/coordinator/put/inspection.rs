//! Read-only queries about running puts, and their invariants.

use super::retries::CALLERS_MAX;
use super::running::Put;
use super::{PutRequest, Puts};
use crate::env::cx::Cx;
use crate::env::deadlines::Timer;
use crate::env::invariants::{Inspection, ends};
use crate::env::peer_requests::Requester;
use crate::env::waiters::UpdateWaiter;
use crate::model::flaw::Flaw;
use crate::model::id::{NodeId, OpId};
use crate::model::key::Key;
use crate::model::ring::RingVersion;
use crate::model::time::Instant;
use crate::model::version::Siblings;

impl Puts {
    pub fn running(&self) -> usize {
        self.running.len()
    }

    pub fn states_of(&self, key: &Key) -> impl Iterator<Item = &Siblings> {
        let puts = self.running.values().filter(move |put| put.request.key == *key);
        puts.filter_map(|put| Some(&put.new_state.as_ref()?.siblings))
    }

    pub fn contains(&self, op: OpId) -> bool {
        self.running.contains_key(&op)
    }

    pub fn unanswered(&self) -> impl Iterator<Item = &PutRequest> {
        self.running
            .values()
            .filter(|put| !put.callers.is_empty())
            .map(|put| &put.request)
    }

    /// Returns the homes that should have stored a running put by now, each with the start of that put.
    pub fn overdue_homes(&self, cx: &Cx) -> impl Iterator<Item = (NodeId, Instant)> {
        let overdue = self
            .running
            .values()
            .take_while(|put| cx.time().since(put.started_at) >= cx.env.config.replica_timeout);
        overdue
            .filter(|put| put.is_met())
            .flat_map(|put| put.slots.homes_without_copy().map(|home| (home, put.started_at)))
    }

    pub fn has_responded_puts(&self) -> bool {
        self.running.values().any(|put| put.callers.is_empty())
    }

    /// Returns whether a put of `key` is running. One that has responded counts, because it may still send
    /// its state.
    pub fn is_running(&self, key: &Key) -> bool {
        self.running.values().any(|put| put.request.key == *key)
    }

    /// Returns whether the put counts more than `n` nodes as homes, because a raise of N was cancelled.
    pub fn has_more_homes_than(&self, op: OpId, n: u8) -> bool {
        self.running.get(&op).is_some_and(|put| put.request.needs.n > n)
    }

    /// Returns whether the driver was asked to cancel the update of the put.
    pub fn is_stalled(&self, op: OpId) -> bool {
        self.running
            .get(&op)
            .is_some_and(|put| put.local_write.is_cancel_requested)
    }

    /// Returns the oldest version of the ring that an unanswered put uses. A put that has no dot yet moves to
    /// the current ring when it gets one.
    pub fn oldest_ring(&self) -> Option<RingVersion> {
        let unanswered = self
            .running
            .values()
            .filter(|put| !put.callers.is_empty() && put.new_state.is_some());
        unanswered.map(|put| put.ring).min()
    }

    pub fn check_invariants(&self, node: &Inspection) {
        for (op, put) in ends(self.running.iter()) {
            put.check_invariants(node, *op);
        }

        let memory_max = node.env.config.request_memory_max;
        self.memory.check_invariants(memory_max, |op| self.contains(op));
        self.remote_puts.check_invariants(memory_max);
    }
}

impl Put {
    fn check_invariants(&self, node: &Inspection, op: OpId) {
        assert!(
            node.has_timer(self.timer_at, Timer::Put(op)),
            "a put has no timer"
        );
        assert!(
            node.routes_replies(op, Requester::Puts),
            "replies do not reach a put"
        );

        assert!(self.callers.len() <= CALLERS_MAX, "a put has too many callers");
        for waiting in ends(&self.callers) {
            assert!(
                self.timer_at <= waiting.expires_at,
                "the timer of a put is later than a caller's time limit"
            );
        }

        if self.new_state.is_none() {
            assert!(
                self.tally.by().is_empty(),
                "a put has votes before its write is applied"
            );
            assert!(
                node.may_await_update(|waiter| *waiter == UpdateWaiter::Put(op)),
                "a put has neither a state nor a storage request"
            );
        }
        if !node.has(Flaw::ClaimIgnoresWrap) {
            self.slots.check_invariants(self.tally.by());
        }
    }
}
