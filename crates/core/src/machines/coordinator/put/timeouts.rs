//! Replicas, or a local store, that do not reply: a put replaces them, resends its state, and finally times
//! out.

use alloc::vec::Vec;
use core::time::Duration;

use super::running::Put;
use super::{PutRequest, Puts, answer_caller};
use crate::env::cx::{Caller, Cx};
use crate::env::deadlines::Timer;
use crate::io::boundary::QuorumKind;
use crate::io::boundary::event::Event;
use crate::io::boundary::reply::ClientError;
use crate::io::storage::Ticket;
use crate::machines::hinted_handoff::transfer_time;
use crate::model::flaw::Flaw;
use crate::model::id::{NodeId, OpId};
use crate::model::time::Instant;
use crate::model::version::Siblings;

/// The storage request that issues the dot.
#[derive(Debug, Default)]
pub(super) struct LocalWrite {
    /// `None` if the write already had its dot.
    pub ticket: Option<Ticket>,
    pub is_cancel_requested: bool,
}

/// The schedule for resending the state. The pause doubles each time.
#[derive(Debug)]
pub(super) struct Backoff {
    due_at: Instant,
    pause: Duration,
}

impl Backoff {
    pub fn due_at(due_at: Instant) -> Self {
        Self {
            due_at,
            pause: Duration::ZERO,
        }
    }

    pub fn after_sending(cx: &Cx, state: &Siblings) -> Self {
        // A client is waiting, so only whole seconds of a transfer delay the next try.
        let transfer = Duration::from_secs(transfer_time(state.value_bytes()).as_secs());
        let pause = 2 * cx.env.config.replica_timeout + transfer;
        Self {
            due_at: cx.time() + pause,
            pause,
        }
    }

    fn double(&mut self, cx: &Cx) {
        // The pause stops growing at the request timeout. If a large state made it longer than that from the
        // start, it does not shrink.
        self.pause = self
            .pause
            .max((2 * self.pause).min(cx.env.config.request_timeout));
        self.due_at = cx.time() + self.pause;
    }
}

impl Puts {
    /// Replaces the nodes that have not stored the write in time. Returns requests for another node only
    /// under a planted bug.
    pub fn on_timer(&mut self, cx: &mut Cx, op: OpId) -> Vec<(Caller, PutRequest)> {
        let Some(put) = self.running.get_mut(&op) else {
            return Vec::new();
        };
        put.expire_callers(cx);
        if put.new_state.is_none() {
            return put.wait_for_store(cx, op);
        }

        let has_restarted = self.restart_if_needed(cx, op);
        if has_restarted {
            return Vec::new();
        }

        let Some(put) = self.running.get_mut(&op) else {
            return Vec::new();
        };
        put.replace_own_copy(cx, op);
        put.replace_silent_nodes(cx, op);
        put.resend_state(cx, op);
        put.sent_at = cx.time();
        put.rearm(cx, op, cx.time() + cx.env.config.replica_timeout);
        self.advance(cx, op);
        Vec::new()
    }

    /// Returns `true` if the put was restarted, which replaces `op` with a new operation.
    fn restart_if_needed(&mut self, cx: &mut Cx, op: OpId) -> bool {
        let Some(put) = self.running.get(&op) else {
            return false;
        };
        let nodes_to_avoid = put.nodes_to_restart_without(cx);

        // A put with a long timeout must not hold up a ring change.
        let is_overdue = put.is_overdue(cx);
        // No fallback can stand in for a former home in a strict quorum.
        let lacks_homes = put.request.needs.homes_min() > 0 && !put.is_met() && put.is_urgent(cx);
        if is_overdue || lacks_homes || put.next_needs().is_some() {
            let has_restarted = self.restart_if_outdated(cx, op);
            if has_restarted {
                return true;
            }
        }

        match nodes_to_avoid {
            Some(nodes) => self.restart(cx, op, &nodes),
            None => false,
        }
    }

    /// Sends the acknowledgements that have waited for a new disk's first cluster state.
    pub fn on_first_save(&mut self, cx: &mut Cx) {
        for op in self.running.iter().map(|(op, _)| *op).collect::<Vec<_>>() {
            self.advance(cx, op);
        }
    }

    /// Lets a put wait for a node that is [slow rather than dead](crate::env::transit).
    pub fn on_in_transit(&mut self, cx: &mut Cx, node: NodeId, op: OpId) {
        let Some(put) = self.running.get_mut(&op) else {
            return;
        };

        put.in_transit_at.insert(node, cx.time());
        for waiting in &mut put.callers {
            if let Some(at) = cx.grant_time_for_transit(waiting.caller, put.started_at) {
                waiting.expires_at = waiting.expires_at.max(at);
            }
        }
    }
}

impl Put {
    /// Returns whether no link has reported the state as in transit, and it will not be sent again before `deadline`.
    pub(super) fn pauses_until(&self, deadline: Instant) -> bool {
        self.in_transit_at.is_empty() && self.resend.due_at >= deadline
    }

    /// Arms the timer for `at`, or for a caller's deadline if that is earlier.
    pub fn rearm(&mut self, cx: &mut Cx, op: OpId, at: Instant) {
        cx.disarm(self.timer_at, Timer::Put(op));
        self.timer_at = self
            .callers
            .iter()
            .map(|waiting| waiting.expires_at)
            .fold(at, Instant::min);
        cx.arm(self.timer_at, Timer::Put(op));
    }

    fn expire_callers(&mut self, cx: &mut Cx) {
        let now = cx.time();
        let error = if self.tally.is_met() {
            // W is met, but the response was held back, for example until more homes have the write
            // (see `awaits_homes`).
            ClientError::Timeout {
                needed: self.request.needs.total,
                got: self.homes_with_copy() as u8,
            }
        } else {
            self.tally.timeout(QuorumKind::W, QuorumKind::Pw)
        };

        for waiting in self.callers.extract_if(.., |waiting| waiting.expires_at <= now) {
            answer_caller(cx, waiting.caller, Err(error.clone()));
        }
    }

    /// Asks a fallback in place of this node, if W waits for a local sync that is as late as a silent peer.
    ///
    /// While peers are late too, the cause is more likely load, which another copy would make worse.
    fn replace_own_copy(&mut self, cx: &mut Cx, op: OpId) {
        let me = cx.me();
        if self.callers.is_empty() || self.is_met() || self.slots.homes_waiting_for(me).is_empty() {
            return;
        }

        let is_last = self.slots.pending_nodes(me).is_empty();
        if (is_last || self.is_urgent(cx)) && self.slots.has_fallback(|node| cx.env.is_unavailable(node)) {
            self.replace_node(cx, op, me);
        }
    }

    fn replace_silent_nodes(&mut self, cx: &mut Cx, op: OpId) {
        // A hint delays the departure of a leaving member. But a caller that still lacks W cannot wait for the
        // resends, which try only one fallback each, after ever longer pauses.
        if !self.callers.is_empty() && !self.is_met() {
            self.add_leaving_fallbacks(cx);
        }

        for node in self.slots.pending_nodes(cx.me()) {
            if self.is_only_slow(cx, node) {
                continue;
            }
            cx.foreground_silence(node, self.sent_at);
            cx.record_missed_reply(node, self.sent_at);

            if cx.has(Flaw::HintsForSuspectsOnly) && !cx.env.is_unavailable(node) {
                self.settle_without_hints(node);
            } else if self.is_overdue(cx) || self.is_urgent(cx) || cx.may_replace(node) {
                self.replace_node(cx, op, node);
            }
        }
    }

    /// Returns whether `node` should not be replaced yet, although it has not replied. A waiting client
    /// justifies a hint that may prove unnecessary, but not a second transfer of a large state.
    pub(super) fn is_only_slow(&self, cx: &Cx, node: NodeId) -> bool {
        let patience = cx.patience_with(node);
        match self.in_transit_at.get(&node) {
            Some(at) => cx.time().since(*at) < patience.max(cx.env.config.replica_timeout),
            None => {
                self.callers.is_empty()
                    && cx.time().since(self.started_at) < patience
                    && !cx.env.is_unavailable(node)
            }
        }
    }

    /// Returns whether the put has run for the default request timeout, whatever its callers' own deadlines.
    pub fn is_overdue(&self, cx: &Cx) -> bool {
        cx.time().since(self.started_at) >= cx.env.config.request_timeout
    }

    /// Returns whether a caller has used half of its time, after which the budget for resends is ignored.
    pub(super) fn is_urgent(&self, cx: &Cx) -> bool {
        self.callers
            .iter()
            .any(|waiting| cx.is_urgent(self.started_at, waiting.expires_at))
    }

    /// Resends the state to the available nodes that could still count towards W. A message may have been
    /// lost, or a node may have come back.
    fn resend_state(&mut self, cx: &mut Cx, op: OpId) {
        if self.callers.is_empty() || cx.time() < self.resend.due_at {
            return;
        }

        if self.request.needs.sloppy {
            let list = cx.placement(&self.request.key, self.request.needs.n).list;
            self.slots.add_fallbacks(cx.me(), list.fallbacks());
            self.add_leaving_fallbacks(cx);
        }

        if !self.slots.has_replaced_home() {
            return;
        }
        if !self.is_urgent(cx) && !cx.try_spend_retry_budget() {
            return;
        }

        let writes = self
            .slots
            .writes_to_repeat(cx.me(), |node| cx.env.is_unavailable(node));
        if !writes.is_empty() {
            self.resend.double(cx);
        }
        for (node, hint_home) in writes {
            self.send(cx, op, node, hint_home);
        }
    }

    /// Returns the nodes to avoid, if the put must restart so that a fallback can stand in for a different
    /// home.
    ///
    /// A fallback cannot change slots without a restart, because its reply does not say which hint it stored.
    /// But a restart also discards the replies that are on their way, so slow nodes might never count if it
    /// were repeated. It happens only once, unless the nodes that have replied are enough for W.
    fn nodes_to_restart_without(&self, cx: &Cx) -> Option<Vec<NodeId>> {
        if cx.time() < self.resend.due_at {
            return None;
        }
        if let Some(nodes) = self.slots.nodes_to_do_without(self.request.needs.total) {
            return Some(nodes);
        }

        let may_help = !self.has_moved_fallback
            && self
                .slots
                .has_misplaced_fallback(|node| cx.env.is_unavailable(node));
        may_help.then(|| self.slots.silent_nodes())
    }

    /// Waits for a store that has not applied the write yet. Asks the driver to cancel the update if no
    /// caller is left, or if the store hangs or has used up half of the put's time, and another node could coordinate it.
    fn wait_for_store(&mut self, cx: &mut Cx, op: OpId) -> Vec<(Caller, PutRequest)> {
        self.rearm(cx, op, cx.time() + cx.env.config.forward_timeout);

        let is_abandoned =
            self.callers.is_empty() && cx.time().since(self.started_at) >= cx.env.config.forward_timeout;
        let must_move = self.needs_other_coordinator(cx);
        if self.local_write.is_cancel_requested || !(is_abandoned || must_move) {
            return Vec::new();
        }
        let Some(ticket) = self.local_write.ticket else {
            return Vec::new();
        };

        if cx.has(Flaw::HungDiskPassesPutOn) {
            return self.take_callers(|_| true);
        }
        self.local_write.is_cancel_requested = true;
        cx.event(Event::StoreStalled { ticket });
        Vec::new()
    }

    fn needs_other_coordinator(&self, cx: &Cx) -> bool {
        !self.request.is_last_resort
            && (cx.storage_is_stalled() || self.is_urgent(cx))
            && self.request.has_other_coordinator(cx)
    }
}
