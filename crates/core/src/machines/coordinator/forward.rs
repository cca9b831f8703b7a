//! Forwards a put to a coordinator in the preference list of its key (section 4.5 of the Dynamo paper).
//!
//! A message can be delayed indefinitely, so a node that did not reply may still act on it. If it applied the
//! put then, the write would exist under two dots, and the second would survive a delete of the first. So
//! forwarding has two steps:
//!
//! 1. This node *offers* the put to one candidate after another, until one is ready. An
//!    [offer](super::offers) has no side effects. This node is a candidate too, so no put fails for lack of a
//!    coordinator.
//! 2. It lets that candidate *proceed*. From then on, no other node gets the put, unless the coordinator
//!    reports that it has not applied it.
//!
//! If the coordinator stops replying, this node looks for the write on the homes, and finishes the put under
//! the dot that it finds there. If no home has the write, the outcome is unknown, and the client gets a
//! timeout.
//!
//! A node also declines an offer if it has not yet heard of its own join, or of the put's higher N. If no
//! other candidate is left, the forwarder sends it the cluster state, and offers the put once more.

mod candidates;
mod planted_bugs;

use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::time::Duration;

use self::candidates::candidates;
pub(crate) use self::candidates::is_first_home;
use super::put::{PutRequest, answer_caller};
use crate::env::cx::{Caller, Cx};
use crate::env::deadlines::Timer;
use crate::env::invariants::{Inspection, ends};
use crate::env::peer_requests::Requester;
use crate::io::boundary::Answer;
use crate::io::boundary::event::Event;
use crate::io::boundary::reply::ClientError;
use crate::io::message::envelope::Message;
use crate::io::message::forward::ForwardMessage;
use crate::io::message::{LivenessMessage, ReplicaMessage};
use crate::machines::gossip::send_state;
use crate::model::deque_map::DequeMap;
use crate::model::flaw::Flaw;
use crate::model::id::{NodeId, OpId};
use crate::model::key::Key;
use crate::model::time::Instant;
use crate::model::version::{Dot, Siblings};

#[derive(Debug, Default)]
pub(crate) struct ForwardedPuts {
    running: DequeMap<OpId, Box<ForwardedPut>>,
}

#[derive(Debug)]
struct ForwardedPut {
    caller: Caller,
    put: PutRequest,
    /// The nodes to ask next, in reverse order.
    candidates: Vec<NodeId>,
    /// The nodes that have not answered their offers, most recent offer last.
    undecided: Vec<NodeId>,
    /// The nodes that have declined, perhaps because they had not heard of their own join or of a higher N.
    /// Each is asked once more, after all others.
    lagging: Vec<NodeId>,
    /// How many of the `lagging` nodes have been sent the cluster state.
    informed: usize,
    /// The only node that may apply the put.
    coordinator: Option<Coordinator>,
    started_at: Instant,
    /// When the last offer was sent, or the coordinator was last polled.
    sent_at: Instant,
    timer_at: Instant,
}

#[derive(Debug)]
struct Coordinator {
    node: NodeId,
    /// `None` if a planted bug has made the node start without permission.
    ticket: Option<OpId>,
    /// When the node was last known to be working on the put.
    working_at: Instant,
    /// Whether the node has reported that it is no longer working on the put.
    has_ended: bool,
    /// The dot that the node issued, if it has reported one.
    dot: Option<Dot>,
    /// The homes that replied to a search, and do not have the write.
    searched: Vec<NodeId>,
}

/// A put that this node must coordinate itself, because it is the next candidate.
pub(crate) type ReturnedPut = Option<(Caller, PutRequest)>;

/// A put whose coordinator did not reply, although it has applied the write.
pub(crate) struct OrphanedPut {
    pub caller: Caller,
    pub put: PutRequest,
    /// A state that contains the write.
    pub state: Siblings,
    pub dot: Dot,
}

impl ForwardedPuts {
    pub fn requests(&self) -> impl Iterator<Item = &PutRequest> {
        self.running.values().map(|forward| &forward.put)
    }

    pub fn running(&self) -> usize {
        self.running.len()
    }

    /// Returns whether a put of `key` is being forwarded. It may have read a state of the key, and may send
    /// that to other nodes.
    pub fn is_running(&self, key: &Key) -> bool {
        self.running.values().any(|forward| forward.put.key == *key)
    }

    /// Forwards the put to the first [candidate](candidates()) that accepts it.
    pub fn start(&mut self, cx: &mut Cx, caller: Caller, put: PutRequest) -> ReturnedPut {
        let candidates = candidates(cx, &put);
        self.forward_to(cx, candidates, caller, put)
    }

    /// Forwards the put to another node, because the disk of this node has failed. Any member is a last resort.
    pub fn start_elsewhere(&mut self, cx: &mut Cx, caller: Caller, put: PutRequest) {
        let mut candidates = candidates(cx, &put);
        for node in cx.env.cluster.active() {
            if !candidates.contains(&node) && !put.is_conditional() {
                candidates.insert(0, node);
            }
        }
        candidates.retain(|node| *node != cx.me());
        if candidates.is_empty() {
            put.refuse(cx, caller, ClientError::StorageFailed);
            return;
        }

        let _never_returned = self.forward_to(cx, candidates, caller, put);
    }

    /// Forwards the put to another node, because this node's disk has a backlog. The disk may only be slow,
    /// so the put comes back if no available node accepts it.
    pub fn start_elsewhere_first(&mut self, cx: &mut Cx, caller: Caller, put: PutRequest) -> ReturnedPut {
        let mut candidates = candidates(cx, &put);
        candidates.retain(|node| *node != cx.me() && !cx.env.is_unavailable(*node));
        // Candidates are taken from the end, so this node comes last.
        candidates.insert(0, cx.me());

        let put = PutRequest {
            is_last_resort: true,
            ..put
        };
        self.forward_to(cx, candidates, caller, put)
    }

    fn forward_to(
        &mut self,
        cx: &mut Cx,
        candidates: Vec<NodeId>,
        caller: Caller,
        put: PutRequest,
    ) -> ReturnedPut {
        let op = cx.next_request(Requester::Forwards);
        let timer_at = put.expires_at;
        cx.arm(timer_at, Timer::Forward(op));

        let forward = ForwardedPut {
            caller,
            put,
            candidates,
            undecided: Vec::new(),
            lagging: Vec::new(),
            informed: 0,
            coordinator: None,
            started_at: cx.time(),
            sent_at: cx.time(),
            timer_at,
        };
        self.running.insert(op, Box::new(forward));

        self.try_next(cx, op)
    }

    /// Lets the first node that is ready proceed, and withdraws the offers to all others.
    pub fn on_ready(&mut self, cx: &mut Cx, from: NodeId, op: OpId, ticket: OpId) {
        match self.running.get_mut(&op).map(Box::as_mut) {
            Some(forward) if forward.coordinator.is_none() && forward.undecided.contains(&from) => {
                forward.choose(cx, op, from, Some(ticket));
                forward.poll_coordinator(cx, op);
            }
            // A duplicate of the message that made `from` the coordinator.
            Some(ForwardedPut {
                coordinator: Some(chosen),
                ..
            }) if (chosen.node, chosen.ticket) == (from, Some(ticket)) => {}
            _ => cx.send(from, Message::Forward(ForwardMessage::Withdraw { op, ticket })),
        }
    }

    /// Records that `from` is working on the put.
    pub fn on_accepted(&mut self, cx: &mut Cx, from: NodeId, op: OpId) {
        let Some(forward) = self.running.get_mut(&op) else {
            return;
        };
        match &mut forward.coordinator {
            Some(coordinator) if coordinator.node == from => coordinator.working_at = cx.time(),
            None if forward.undecided.contains(&from) => forward.choose(cx, op, from, None),
            _ => {}
        }
    }

    /// Keeps waiting for `from`, because the offer, the reply or a state for the homes is still being
    /// transferred.
    pub fn on_in_transit(&mut self, cx: &mut Cx, from: NodeId, op: OpId) {
        let Some(forward) = self.running.get_mut(&op) else {
            return;
        };

        // Searches are repeated, so their replies would keep a put alive that nobody is working on.
        if forward
            .coordinator
            .as_ref()
            .is_some_and(|chosen| chosen.searched.contains(&from))
        {
            return;
        }

        if let Some(at) = cx.grant_time_for_transit(forward.caller, forward.started_at) {
            forward.put.expires_at = forward.put.expires_at.max(at);
        }

        match &mut forward.coordinator {
            // The state that a home sends for a search keeps the put alive too.
            Some(coordinator) => coordinator.working_at = cx.time(),
            None if forward.undecided.last() == Some(&from) => forward.wait(cx, op),
            None => {}
        }
    }

    /// Handles a declined offer. If the put itself is invalid, it fails, because the next node would decline
    /// it too.
    pub fn on_declined(&mut self, cx: &mut Cx, from: NodeId, op: OpId, error: ClientError) -> ReturnedPut {
        let forward = self
            .running
            .get_mut(&op)
            .filter(|forward| forward.coordinator.is_none())?;
        let index = forward.undecided.iter().position(|node| *node == from)?;
        forward.undecided.remove(index);
        let was_asked_last = index == forward.undecided.len();

        forward.put.may_be_applied |= matches!(
            error,
            ClientError::Timeout { .. } | ClientError::QuorumUnmet { .. }
        );

        let may_lag = error == ClientError::NotAMember;
        if may_lag {
            forward.ask_again_last(cx, from);
        }

        let is_nobody_left = forward.candidates.is_empty() && forward.undecided.is_empty();
        if !is_about_node(&error) || is_nobody_left {
            // The client would take `NotAMember` to mean this node. Candidates run out only if this node is
            // not among them, because its disk has failed or the put needs a home.
            let error = if may_lag && forward.put.is_conditional() {
                forward.put.too_few_homes()
            } else if may_lag {
                ClientError::StorageFailed
            } else {
                error
            };
            self.fail(cx, op, error);
            return None;
        }

        // If an earlier offer was declined, the latest one still has time.
        if was_asked_last {
            self.try_next(cx, op)
        } else {
            None
        }
    }

    /// Handles the coordinator's result. One that could not start has applied nothing, so the next candidate
    /// gets the put.
    pub fn on_reply(
        &mut self,
        cx: &mut Cx,
        from: NodeId,
        op: OpId,
        result: Result<Answer, ClientError>,
    ) -> ReturnedPut {
        let forward = self.running.get_mut(&op)?;
        let is_coordinator = forward
            .coordinator
            .as_ref()
            .is_some_and(|chosen| chosen.node == from);

        match result {
            Ok(answer) => {
                let ForwardedPut {
                    caller,
                    put,
                    started_at,
                    ..
                } = self.end(cx, op)?;
                cx.watch(from, cx.time().since(started_at));
                answer_caller(cx, caller, put.acknowledgement(cx, answer));
                None
            }
            Err(error) if is_coordinator => {
                // Turn the coordinator back into a node with an open offer, so that its error counts as
                // declining it.
                forward.coordinator = None;
                forward.undecided.push(from);
                // A node may proceed only once. Listing it here keeps `ask_again_last` from giving it a
                // second offer.
                forward.lagging.push(from);
                self.on_declined(cx, from, op, error)
            }
            // Without the handshake, a node declines with an ordinary reply.
            Err(error) => self.on_declined(cx, from, op, error),
        }
    }

    /// Handles a coordinator whose reply was lost, or that has restarted.
    pub fn on_ended(&mut self, cx: &mut Cx, from: NodeId, op: OpId, dot: Option<Dot>) {
        let Some(forward) = self.running.get_mut(&op) else {
            return;
        };
        if let Some(coordinator) = forward.coordinator.as_mut().filter(|chosen| chosen.node == from) {
            coordinator.has_ended = true;
            coordinator.dot = dot.or(coordinator.dot);
            forward.search(cx, op);
            if forward.put.is_conditional() {
                forward.put.may_be_applied = true;
                let timeout = forward.put.timeout();
                self.fail(cx, op, timeout);
            }
        }
    }

    /// Ends the forward if `state`, which a home has sent, contains the write.
    pub fn on_read_reply(
        &mut self,
        cx: &mut Cx,
        from: NodeId,
        op: OpId,
        state: Siblings,
    ) -> Option<OrphanedPut> {
        let forward = self.running.get_mut(&op)?;
        let coordinator = forward.coordinator.as_mut()?;

        let write = &forward.put.write;
        let knows_all_attempts =
            coordinator.dot.is_some() || !write.has_unknown_attempts(&state, cx.policy(&forward.put.key));
        if let Some(dot) = write.dot_in(&state, coordinator.dot)
            && knows_all_attempts
        {
            let ForwardedPut { caller, put, .. } = self.end(cx, op)?;
            return Some(OrphanedPut {
                caller,
                put,
                state,
                dot,
            });
        }

        let may_be_working = from == coordinator.node && !coordinator.has_ended;
        if !may_be_working && !coordinator.searched.contains(&from) {
            coordinator.searched.push(from);
        }
        None
    }

    pub fn on_timer(&mut self, cx: &mut Cx, op: OpId) -> ReturnedPut {
        let forward = self.running.get_mut(&op)?;
        forward.put.may_be_applied |= planted_bugs::skips_handshake(cx) && !forward.undecided.is_empty();

        if forward.has_timed_out(cx) {
            forward.put.may_be_applied |= forward.coordinator.is_some();
            let timeout = forward.put.timeout();
            self.fail(cx, op, timeout);
            return None;
        }

        if forward.coordinator.is_some() {
            forward.watch_coordinator(cx, op);
            return None;
        }

        self.on_offer_timeout(cx, op)
    }

    fn on_offer_timeout(&mut self, cx: &mut Cx, op: OpId) -> ReturnedPut {
        let forward = self.running.get_mut(&op)?;
        if let Some(&silent) = forward.undecided.last() {
            cx.record_missed_reply(silent, forward.sent_at);
        }
        if cx.has(Flaw::RetryNewCoordinator) {
            planted_bugs::change_request_id(cx, &mut forward.put);
        }

        if forward.candidates.is_empty() {
            // The offers may have been lost.
            forward.candidates = forward.undecided.iter().rev().copied().collect();
            if forward
                .candidates
                .iter()
                .all(|node| cx.env.cluster.is_gone(*node))
            {
                // Former members never answer, and this node would be a candidate if its disk had not failed.
                self.fail(cx, op, ClientError::StorageFailed);
                return None;
            }
        }
        self.try_next(cx, op)
    }

    fn try_next(&mut self, cx: &mut Cx, op: OpId) -> ReturnedPut {
        let forward = self.running.get_mut(&op)?;

        if forward.candidates.last() == Some(&cx.me()) && cx.is_too_busy_for_put(&forward.put.key) {
            forward.postpone_own_turn(cx);
        }

        match forward.candidates.pop() {
            Some(next) if next == cx.me() => return self.take_back(cx, op),
            Some(next) if forward.lagging[forward.informed..].contains(&next) => {
                // The offer waits for the timer, because it could overtake the state.
                forward.inform_lagging_nodes(cx);
                forward.candidates.push(next);
            }
            Some(next) => forward.offer(cx, op, next),
            None => {}
        }

        forward.wait(cx, op);
        None
    }

    /// Ends the forward, so that this node coordinates the put itself.
    fn take_back(&mut self, cx: &mut Cx, op: OpId) -> ReturnedPut {
        let forward = self.end(cx, op)?;
        assert!(
            forward.coordinator.is_none(),
            "a forwarder takes a put back from its coordinator"
        );

        let mut put = forward.put;
        if put.may_be_applied || !forward.undecided.is_empty() {
            // The put has waited, and later ones may have overtaken it, so the write keeps its timestamp.
            Arc::make_mut(&mut put.write).was_forwarded = true;
        }
        put.silent_candidates.extend(forward.undecided);
        Some((forward.caller, put))
    }

    fn fail(&mut self, cx: &mut Cx, op: OpId, error: ClientError) {
        let Some(forward) = self.end(cx, op) else { return };
        assert!(
            forward.coordinator.is_none() || forward.put.may_be_applied,
            "a running put is reported as not applied"
        );
        forward.put.refuse(cx, forward.caller, error);
    }

    fn end(&mut self, cx: &mut Cx, op: OpId) -> Option<ForwardedPut> {
        let forward = *self.running.remove(&op)?;
        cx.env.peer_requests.end(op);
        cx.disarm(forward.timer_at, Timer::Forward(op));
        Some(forward)
    }

    pub fn contains(&self, op: OpId) -> bool {
        self.running.contains_key(&op)
    }

    pub fn check_invariants(&self, node: &Inspection) {
        for (&op, forward) in ends(self.running.iter()) {
            assert!(
                node.has_timer(forward.timer_at, Timer::Forward(op)),
                "a forward has no timer"
            );
            assert!(
                forward.timer_at <= forward.put.expires_at,
                "the timer of a forward is later than its time limit"
            );
            assert!(
                node.routes_replies(op, Requester::Forwards),
                "replies do not reach a forward"
            );

            if let Some(chosen) = &forward.coordinator {
                assert!(
                    !forward.undecided.contains(&chosen.node),
                    "a coordinator still has an open offer"
                );
                assert!(
                    !forward.candidates.contains(&chosen.node),
                    "a coordinator is still a candidate"
                );
            } else {
                assert!(
                    !forward.undecided.is_empty() || !forward.candidates.is_empty(),
                    "a forward has no coordinator, open offer or candidate"
                );
            }
        }
    }
}

impl ForwardedPut {
    fn has_timed_out(&self, cx: &Cx) -> bool {
        let is_silent = |chosen: &Coordinator| cx.time().since(chosen.working_at) >= silence_max(cx);
        cx.time() >= self.put.expires_at || self.coordinator.as_ref().is_some_and(is_silent)
    }

    fn offer(&mut self, cx: &mut Cx, op: OpId, to: NodeId) {
        assert!(
            self.coordinator.is_none(),
            "a put that has a coordinator is offered again"
        );
        self.undecided.retain(|node| *node != to);
        self.undecided.push(to);

        let PutRequest { key, write, .. } = &self.put;
        cx.event(Event::Forwarded { key: key.clone(), to });
        let offer = ForwardMessage::Offer {
            op,
            request: write.request,
            key: key.clone(),
            context: write.context.clone(),
            written_at: write.written_at,
            value: write.value.clone(),
            needs: self.put.needs,
            time_left: self.put.expires_at.since(cx.time()),
            expiry: write.expiry,
            read_counts: write.read_counts.clone(),
            condition: write.condition.clone(),
            keeps_expiry: write.keeps_expiry,
        };

        let message = if planted_bugs::skips_handshake(cx) {
            planted_bugs::without_handshake(offer)
        } else {
            offer
        };
        cx.send(to, Message::Forward(message));
    }

    /// Lets another available node go before this one: the following candidate, or else one that has yet to
    /// answer its offer.
    fn postpone_own_turn(&mut self, cx: &Cx) {
        let is_available = |node: &NodeId| !cx.env.is_unavailable(*node);
        if let [.., next, me] = &mut self.candidates[..]
            && is_available(next)
        {
            core::mem::swap(next, me);
        } else if let Some(undecided) = self.undecided.iter().copied().find(is_available) {
            self.candidates.push(undecided);
        }
    }

    fn inform_lagging_nodes(&mut self, cx: &mut Cx) {
        for &node in &self.lagging[self.informed..] {
            send_state(cx, node);
        }
        self.informed = self.lagging.len();
    }

    fn ask_again_last(&mut self, cx: &Cx, node: NodeId) {
        self.put.adopt_lower_n(cx);
        if !self.lagging.contains(&node) {
            self.lagging.push(node);
            self.candidates.insert(0, node);
        }
    }

    fn choose(&mut self, cx: &mut Cx, op: OpId, node: NodeId, ticket: Option<OpId>) {
        assert!(self.coordinator.is_none(), "a put gets a second coordinator");

        // A node is allowed to proceed at most once, so that its replies are unambiguous.
        self.undecided.retain(|other| *other != node);
        self.candidates.retain(|other| *other != node);

        let working_at = cx.time();
        self.coordinator = Some(Coordinator {
            node,
            ticket,
            working_at,
            has_ended: false,
            dot: None,
            searched: Vec::new(),
        });
        self.wait(cx, op);
    }

    /// Asks the coordinator whether it is still working on the put. If it did not answer the last time, also
    /// searches the homes.
    fn watch_coordinator(&mut self, cx: &mut Cx, op: OpId) {
        let Some(coordinator) = &mut self.coordinator else {
            return;
        };

        if !coordinator.has_ended {
            // Without the handshake, a node does not report what it is working on.
            let heard_at = cx.env.liveness.last_heard(coordinator.node);
            if coordinator.ticket.is_none() {
                coordinator.working_at = coordinator.working_at.max(heard_at);
            }
            cx.record_missed_reply(coordinator.node, self.sent_at);
        }

        if coordinator.has_ended || coordinator.working_at < self.sent_at {
            self.search(cx, op);
        }
        self.poll_coordinator(cx, op);
        self.wait(cx, op);
    }

    /// Sends the coordinator its permission to proceed, or a ping if it has started without one.
    fn poll_coordinator(&self, cx: &mut Cx, op: OpId) {
        let Some(Coordinator {
            node,
            ticket,
            has_ended: false,
            ..
        }) = self.coordinator
        else {
            return;
        };

        let message = match ticket {
            Some(ticket) => Message::Forward(ForwardMessage::Proceed {
                op,
                ticket,
                key: self.put.key.clone(),
            }),
            None => Message::Liveness(LivenessMessage::Ping),
        };
        cx.send(node, message);
    }

    /// Reads the key from the homes, to find out whether the coordinator has sent them the write.
    fn search(&self, cx: &mut Cx, op: OpId) {
        // A home may have a rival too, so only a retry can finish such a put.
        if self.put.is_conditional() {
            return;
        }

        let me = cx.me();
        let key = &self.put.key;
        let homes = cx.placement(key, self.put.needs.n).homes();
        for home in homes.into_iter().filter(|home| *home != me) {
            cx.send(
                home,
                Message::Replica(ReplicaMessage::Read { op, key: key.clone() }),
            );
        }
    }

    fn wait(&mut self, cx: &mut Cx, op: OpId) {
        cx.disarm(self.timer_at, Timer::Forward(op));
        self.sent_at = cx.time();
        self.timer_at = self.put.expires_at.min(cx.time() + cx.env.config.forward_timeout);
        cx.arm(self.timer_at, Timer::Forward(op));
    }
}

/// Returns whether `error` means that one node could not start the put, although another might.
fn is_about_node(error: &ClientError) -> bool {
    matches!(
        error,
        ClientError::Overloaded { .. } | ClientError::StorageFailed | ClientError::NotAMember
    )
}

/// Returns how long a coordinator may be silent before the put times out. This is generous, because a busy
/// coordinator may be about to succeed.
fn silence_max(cx: &Cx) -> Duration {
    (4 * cx.env.config.forward_timeout).max(cx.env.config.request_timeout / 2)
}
