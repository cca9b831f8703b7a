//! Coordinates puts (sections 4.5 and 4.6 of the Dynamo paper).
//!
//! The coordinator applies the write to its own copy, which issues the dot, and sends the *resulting state* to the
//! other homes. Each home has a [slot](slots::Slots). A slot is settled when the home holds the state durably, or
//! when another node durably stores a hint for it. If a home is suspected, refuses the write or does not reply, the
//! next fallback of the preference list replaces it. If no fallback is left, the coordinator itself stores the hint. A
//! put therefore continues after W is met, until every slot is settled.
//!
//! Once the store has the write, no other node may coordinate it, unless the store reports that it has not applied it.
//! Otherwise the write could get two dots. A write that has its dot can be sent again by any node: to nodes that are
//! available again, or to the homes of a newer ring.

mod deletes;
mod merge;
mod planted_bugs;
mod request;
mod running;
mod slots;
mod transit;

use alloc::boxed::Box;
use alloc::vec;
use alloc::vec::Vec;

pub(crate) use self::request::PutRequest;
use self::running::{Put, WaitingCaller};
use super::Caller;
use super::quorum::Needs;
use super::recent_puts::Retention;
use super::remote_puts::RemotePuts;
use super::request_memory::{RequestMemory, RequestStatus};
use crate::boundary::{Answer, ClientError};
use crate::cx::Cx;
use crate::datatype::Refusal;
use crate::deadlines::Timer;
use crate::deque_map::DequeMap;
use crate::flaw::Flaw;
use crate::id::{NodeId, OpId, RequestId};
use crate::internal::{Change, Event, Message, Update};
use crate::invariants::{Inspection, ends};
use crate::key::Key;
use crate::message::{ForwardMessage, ReplicaError};
use crate::peer_requests::Requester;
use crate::pending_storage::Waiter;
use crate::ring::RingVersion;
use crate::version::{Dot, Siblings};

#[derive(Debug, Default)]
pub(crate) struct Puts {
    /// A put is large, and the map moves its values.
    running: DequeMap<OpId, Box<Put>>,
    memory: RequestMemory,
    remote_puts: RemotePuts,
}

impl Puts {
    pub fn unanswered(&self) -> impl Iterator<Item = &PutRequest> {
        self.running.values().filter(|put| !put.callers.is_empty()).map(|put| &put.request)
    }

    pub fn running(&self) -> usize {
        self.running.len()
    }

    /// Returns the oldest ring version that a put without a response uses. A put that still waits for its dot moves to the
    /// present ring when it has it.
    pub fn oldest_ring(&self) -> Option<RingVersion> {
        let unanswered =
            self.running.values().filter(|put| !put.callers.is_empty() && put.new_state.is_some());
        unanswered.map(|put| put.ring).min()
    }

    pub fn has_responded_puts(&self) -> bool {
        self.running.values().any(|put| put.callers.is_empty())
    }

    /// Includes puts that have responded, because they may still send their state to other nodes.
    pub fn is_running(&self, key: &Key) -> bool {
        self.running.values().any(|put| put.request.key == *key)
    }

    /// Returns whether this node coordinates `put`, or has done so and remembers it.
    pub fn knows(&self, put: &PutRequest) -> bool {
        self.memory.status(put.write.identity(), &put.key).is_some()
    }

    /// Returns whether the driver was asked to cancel the update of the put.
    pub fn is_stalled(&self, op: OpId) -> bool {
        self.running.get(&op).is_some_and(|put| put.is_stalled)
    }

    /// If the same request is running or has succeeded, the caller gets the same response, provided that this meets its quorums.
    pub fn start(&mut self, cx: &mut Cx, caller: Caller, put: PutRequest) {
        let identity = put.write.identity();
        let done_elsewhere =
            || self.remote_dot(cx, identity, &put.key).map(|dot| RequestStatus::Done { dot, answer: None });
        let status = self.memory.status(identity, &put.key).cloned().or_else(done_elsewhere);
        if matches!(status, Some(RequestStatus::Running(_) | RequestStatus::Done { .. })) {
            cx.event(Event::RequestRepeated { request: put.write.request });
        }
        let waiting = WaitingCaller { caller, expires_at: put.expires_at, needs: put.needs };
        let earlier_dot = match status {
            Some(RequestStatus::Running(op)) => {
                if let Some(running) = self.running.get_mut(&op) {
                    // A put that has failed for all of its callers no longer asks for votes.
                    let has_given_up = running.callers.is_empty() && !cx.has(Flaw::PutKeepsOldRing);
                    running.add_caller(cx, op, waiting);
                    if has_given_up {
                        self.begin_anew(cx, op, &[]);
                    } else {
                        self.follow_changes(cx, op);
                    }
                }
                return;
            }
            Some(RequestStatus::Done { answer: Some(answer), .. }) if answer.1.implies(put.needs) => {
                return answer_caller(cx, caller, Ok(answer.0));
            }
            Some(RequestStatus::Done { dot, .. } | RequestStatus::Tried(dot)) => Some(dot),
            None => None,
        };
        if cx.time() > put.expires_at {
            // The node has stood still, and the client may have repeated the write and replaced it since.
            return answer_caller(cx, caller, Err(put.timeout()));
        }
        if let Some(error) = put.unreachable_quorum(cx) {
            return answer_caller(cx, caller, Err(error));
        }
        cx.env.retry_budget.on_request();
        cx.env.lone_writes.on_put(cx.env.boot.number, put.needs.total);
        let op = cx.next_request(Requester::Puts);
        let (mut running, hint_home) = Put::new(cx, put, identity, vec![waiting], earlier_dot, &[]);
        let update = running.request.update(cx, earlier_dot, hint_home, running.policy);
        cx.apply(running.request.key.clone(), update, Waiter::Put(op));
        running.ticket = Some(cx.last_ticket());
        running.rearm(cx, op, cx.time() + cx.env.config.forward_timeout);
        self.insert(op, running);
    }

    /// Finishes a put of another coordinator, whose write has `dot` in `state`.
    pub fn adopt(&mut self, cx: &mut Cx, caller: Caller, put: PutRequest, state: Siblings, dot: Dot) {
        let callers = vec![WaitingCaller { caller, expires_at: put.expires_at, needs: put.needs }];
        self.replicate(cx, callers, put, (state, Some(dot)), &[]);
    }

    /// Sends a write that has its dot to the present homes. This issues no dot, whatever the local store holds.
    fn replicate(
        &mut self,
        cx: &mut Cx,
        callers: Vec<WaitingCaller>,
        put: PutRequest,
        (state, dot): (Siblings, Option<Dot>),
        silent_nodes: &[NodeId],
    ) {
        let op = cx.next_request(Requester::Puts);
        let identity = put.write.identity();
        let (mut running, hint_home) = Put::new(cx, put, identity, callers, dot, silent_nodes);
        let update = Update::Merge { siblings: state.clone(), owed: hint_home, policy: running.policy };
        cx.apply(running.request.key.clone(), update, Waiter::Put(op));
        running.send_state(cx, op, (state, dot));
        self.insert(op, running);
    }

    fn insert(&mut self, op: OpId, put: Put) {
        self.memory.record_start(put.identity, &put.request.key, op);
        self.running.insert(op, Box::new(put));
    }

    /// Begins a put anew if callers wait for it and the ring has changed, because a quorum of former homes need not meet the
    /// quorum of a get. So it does if it is the turn of other quorums. The function returns whether it has done so.
    fn follow_changes(&mut self, cx: &mut Cx, op: OpId) -> bool {
        let is_old = |put: &Put| put.ring != cx.env.cluster.ring.version() && !cx.has(Flaw::PutKeepsOldRing);
        self.running.get(&op).is_some_and(|put| is_old(put) || put.next_needs().is_some())
            && self.begin_anew(cx, op, &[])
    }

    /// Chooses the nodes for a write with a dot again, if callers wait for it. The function returns whether it has done so.
    fn begin_anew(&mut self, cx: &mut Cx, op: OpId, silent_nodes: &[NodeId]) -> bool {
        let Some(put) = self.running.get_mut(&op).filter(|put| !put.callers.is_empty()) else { return false };
        let Some(state) = put.new_state.clone() else { return false };
        if let Some(needs) = put.next_needs() {
            put.request.needs = needs;
            cx.env.lone_writes.on_put(cx.env.boot.number, needs.total);
        }
        let callers = core::mem::take(&mut put.callers);
        let request = put.request.clone();
        self.finish(cx, op);
        self.replicate(cx, callers, request, state, silent_nodes);
        true
    }

    /// Returns what this node can still say about a forwarded put that it does not work on.
    pub fn recall(&self, op: OpId, identity: RequestId, key: &Key, needs: Needs) -> ForwardMessage {
        let dot = match self.memory.status(identity, key) {
            Some(RequestStatus::Done { answer: Some(answer), .. }) if answer.1.implies(needs) => {
                return ForwardMessage::Reply { op, result: Ok(answer.0.clone()) };
            }
            Some(RequestStatus::Done { dot, .. } | RequestStatus::Tried(dot)) => Some(*dot),
            Some(RequestStatus::Running(running)) => self.running.get(running).and_then(|put| put.dot()),
            None => None,
        };
        ForwardMessage::Ended { op, dot }
    }

    /// Records the puts of other coordinators that have created `siblings`, which another node has sent.
    pub fn record_remote(&mut self, cx: &Cx, key: &Key, siblings: &Siblings) {
        self.remote_puts.record(key, siblings, Retention::of(cx));
    }

    /// Returns the dot of a put that another coordinator has executed.
    fn remote_dot(&self, cx: &Cx, identity: RequestId, key: &Key) -> Option<Dot> {
        let has_planted_bug = cx.has(Flaw::LateForwardIsNew) || cx.has(Flaw::ForwardRawPut);
        if has_planted_bug { None } else { self.remote_puts.dot(identity, key) }
    }

    /// Acknowledges the [lone writes](crate::membership::LoneWrites) that have waited for the state to be saved.
    pub fn on_lone_boots_saved(&mut self, cx: &mut Cx) {
        for op in self.running.iter().map(|(op, _)| *op).collect::<Vec<_>>() {
            self.advance(cx, op);
        }
    }

    /// Sends the new state to the other nodes. The local store has applied the write, but it is not durable yet.
    pub fn on_applied(&mut self, cx: &mut Cx, op: OpId, change: &Change) {
        let Some(put) = self.running.get_mut(&op).filter(|put| put.new_state.is_none()) else { return };
        let state = (change.siblings.clone(), change.dot);
        put.new_state = Some(state.clone());
        put.report_large_siblings(cx);
        if !self.follow_changes(cx, op)
            && let Some(put) = self.running.get_mut(&op)
        {
            put.send_state(cx, op, state);
        }
    }

    pub fn on_durable(&mut self, cx: &mut Cx, op: OpId) {
        let me = cx.me();
        let Some(put) = self.running.get_mut(&op) else { return };
        assert!(put.new_state.is_some(), "a write is durable before it is applied");
        cx.foreground_access(put.started_at);
        if put.slots.was_asked(me) {
            put.count_copy(me, me);
        }
        put.slots.record_stored(me);
        self.advance(cx, op);
    }

    /// Handles an update that the local store could not apply or sync.
    ///
    /// If the store did not apply the update, this attempt has neither stored nor sent anything. The function then returns the clients' requests that another
    /// node can coordinate instead. If the store applied the update, but could not sync it, the new state was sent
    /// already. Then a fallback replaces this node, and the other nodes alone may meet W.
    pub fn on_local_failure(&mut self, cx: &mut Cx, op: OpId) -> Vec<(Caller, PutRequest)> {
        let me = cx.me();
        let Some(put) = self.running.get_mut(&op) else { return Vec::new() };
        if put.new_state.is_some() {
            put.slots.record_refusal(me);
            put.replace_node(cx, op, me);
            self.advance(cx, op);
            return Vec::new();
        }
        // A repeated put stays with the node that knows its dot, unless the disk of that node hangs.
        if put.earlier_dot.is_some() && !put.is_stalled {
            self.refuse(cx, op, ClientError::StorageFailed);
            return Vec::new();
        }
        put.request.may_be_done = put.is_in_doubt();
        let returned = put.take_callers(|caller| matches!(caller, Caller::Client(_)));
        // A peer that has forwarded the put asks the next node by itself.
        put.fail(cx, &ClientError::StorageFailed);
        self.finish(cx, op);
        returned
    }

    /// Handles a put that the local data type has refused. An earlier attempt or another coordinator may have executed
    /// it already: an element cannot be removed twice.
    ///
    /// If another home may hold what the change needs, the function returns the requests. They must be started again after
    /// a get.
    pub fn on_refused(&mut self, cx: &mut Cx, op: OpId, refusal: Refusal) -> Vec<(Caller, PutRequest)> {
        let Some(put) = self.running.get_mut(&op) else { return Vec::new() };
        let is_final =
            put.request.has_read || matches!(refusal, Refusal::TooDeep { .. } | Refusal::TooLarge { .. });
        if is_final || !put.slots.is_home(cx.me()) {
            // A fallback cannot know which elements the homes have.
            let is_guess = !is_final && matches!(refusal, Refusal::NoElement(_) | Refusal::NoField(_));
            let unread = ClientError::QuorumUnmet { quorum: crate::QuorumKind::Pr, needed: 1, got: 0 };
            self.refuse(cx, op, if is_guess { unread } else { ClientError::Refused(refusal) });
            return Vec::new();
        }
        put.request.has_read = true;
        let returned = put.take_callers(|_| true);
        self.finish(cx, op);
        returned
    }

    /// Handles a put that would take the siblings of its key beyond a limit. The store may still count values whose time is up,
    /// so the put gets a second chance when these have expired.
    pub fn on_siblings_too_large(&mut self, cx: &mut Cx, op: OpId, bytes: u64) {
        let Some(put) = self.running.get_mut(&op) else { return };
        let key = put.request.key.clone();
        if !put.request.has_expired_values && cx.storage_has_room() {
            let expire = Update::Expire { now: cx.cluster_time().for_deletes(), policy: put.policy };
            cx.apply(key, expire, Waiter::Ignored);
            put.request.has_expired_values = true;
            let requests = put.take_callers(|_| true);
            self.finish(cx, op);
            return requests.into_iter().for_each(|(caller, request)| self.start(cx, caller, request));
        }
        cx.event(Event::SiblingRefused { key: key.clone(), bytes });
        let limit = cx.env.config.siblings_bytes_max.unwrap_or(u64::MAX);
        self.refuse(cx, op, ClientError::SiblingsTooLarge { key, bytes, limit });
    }

    fn refuse(&mut self, cx: &mut Cx, op: OpId, error: ClientError) {
        if let Some(put) = self.running.get_mut(&op) {
            let error = if put.is_in_doubt() { put.timeout() } else { error };
            put.fail(cx, &error);
            self.finish(cx, op);
        }
    }

    pub fn on_write_reply(&mut self, cx: &mut Cx, from: NodeId, op: OpId, result: Result<(), ReplicaError>) {
        let me = cx.me();
        let Some(put) = self.running.get_mut(&op).filter(|put| put.slots.was_asked(from)) else { return };
        match result {
            Err(ReplicaError::Overloaded) => cx.foreground_failure(put.sent_at),
            _ => cx.foreground_access(put.sent_at),
        }
        match result {
            Ok(()) => {
                put.count_copy(me, from);
                put.slots.record_stored(from);
            }
            // The node has ignored the write because its fence was too low. Send it again, unless this node could
            // not adopt the fence, because its disk may be an old copy.
            Err(ReplicaError::Fenced(fence)) => {
                if let Some(hint_home) =
                    put.slots.pending_write(from).filter(|_| cx.env.cluster.fence >= fence)
                {
                    put.send(cx, op, from, hint_home);
                }
            }
            Err(error) => {
                if error == ReplicaError::Overloaded {
                    put.slots.record_overload(from);
                }
                put.slots.record_refusal(from);
                put.replace_node(cx, op, from);
            }
        }
        self.advance(cx, op);
    }

    /// Settles the slot of `home`. The coordinator has durably stored a hint for it.
    pub fn on_hint_stored(&mut self, cx: &mut Cx, op: OpId, home: NodeId) {
        if let Some(put) = self.running.get_mut(&op) {
            put.slots.record_local_hint(home);
            put.count_hinted_copy(cx.me());
            // Further hints do not count as votes, because this node has only one copy. The planted bug counts each of
            // them.
            if cx.has(Flaw::WCountsPartitions) {
                put.tally.add_vote_again(cx.me());
            }
        }
        self.advance(cx, op);
    }

    /// Settles the slot of `home`, although the coordinator could not store a hint for it. `home` has to wait for read
    /// repair or anti-entropy.
    pub fn on_hint_failed(&mut self, cx: &mut Cx, op: OpId, home: NodeId) {
        if let Some(put) = self.running.get_mut(&op) {
            put.slots.record_missing_hint(home);
        }
        self.advance(cx, op);
    }

    /// Stores the write again, together with a hint for `home`. The coordinator has no record for the hint any more: it
    /// was a fallback, and has handed the record over to the other homes in the meantime.
    pub fn on_record_missing(&mut self, cx: &mut Cx, op: OpId, home: NodeId) {
        let Some(put) = self.running.get(&op) else { return };
        let Some((siblings, _)) = &put.new_state else { return self.on_hint_failed(cx, op, home) };
        let merge = Update::Merge {
            siblings: siblings.clone(),
            owed: Some(home),
            policy: cx.policy(&put.request.key),
        };
        cx.apply(put.request.key.clone(), merge, Waiter::PutHint { op, home });
    }

    /// Replaces the nodes that have not stored the write in time. Only a planted bug returns requests, for another node.
    pub fn on_timer(&mut self, cx: &mut Cx, op: OpId) -> Vec<(Caller, PutRequest)> {
        let Some(put) = self.running.get_mut(&op) else { return Vec::new() };
        put.expire_callers(cx);
        if put.new_state.is_none() {
            return put.wait_for_store(cx, op);
        }
        // A put with a long timeout must not hold up a ring change.
        let is_overdue = cx.time().since(put.started_at) >= cx.env.config.request_timeout;
        let silent_nodes = put.must_move_fallback(cx);
        if (is_overdue || put.next_needs().is_some()) && self.follow_changes(cx, op) {
            return Vec::new();
        }
        if silent_nodes.is_some_and(|nodes| self.begin_anew(cx, op, &nodes)) {
            return Vec::new();
        }
        let Some(put) = self.running.get_mut(&op) else { return Vec::new() };
        let sent_at = put.sent_at;
        for node in put.slots.pending_nodes(cx.me()) {
            if put.is_only_slow(cx, node) {
                continue;
            }
            cx.foreground_silence(node, sent_at);
            cx.record_missed_reply(node, sent_at);
            if cx.has(Flaw::HintsForSuspectsOnly) && !cx.env.is_unavailable(node) {
                put.settle_without_hints(node);
            } else if is_overdue || put.is_urgent(cx) || cx.may_replace(node) {
                put.replace_node(cx, op, node);
            }
        }
        put.send_again(cx, op);
        put.sent_at = cx.time();
        put.rearm(cx, op, cx.time() + cx.env.config.replica_timeout);
        self.advance(cx, op);
        Vec::new()
    }

    /// Sends the response when W is met, and ends the put when every home holds the write or has a durable hint.
    fn advance(&mut self, cx: &mut Cx, op: OpId) {
        let later_context = if cx.has(Flaw::ContextOfLaterWrites) { self.latest_context(op) } else { None };
        let Some(put) = self.running.get_mut(&op) else { return };
        if put.is_met() && !put.callers.is_empty() {
            if (cx.env.lone_writes.awaits_save && put.tally.by() == [cx.me()]) || put.awaits_lease_holder(cx)
            {
                return;
            }
            let (siblings, dot) = put.new_state.clone().unwrap_or_default();
            let mut answer = Answer::new(&siblings, put.policy, dot, put.tally.by().to_vec());
            // The context covers only the state that this write has left, because the client has not seen later writes.
            answer.seen = later_context.or(answer.seen);
            if answer.by.iter().any(|&node| !put.slots.is_home(node)) {
                cx.event(Event::SloppyWrite { key: put.request.key.clone() });
            }
            put.acknowledge(cx, &answer);
            if !put.callers.is_empty() {
                self.begin_anew(cx, op, &[]);
                return;
            }
            if let Some(dot) = dot {
                let answer = (answer, put.request.needs);
                self.memory.record_success(put.identity, &put.request.key, dot, answer, Retention::of(cx));
            }
        }
        if put.new_state.is_none() {
            return;
        }
        if !put.callers.is_empty() {
            put.send_without_hints(cx, op);
        }
        if !put.slots.are_settled() {
            return;
        }
        if !put.callers.is_empty() && put.slots.have_all_replied() && !put.awaits_vote(cx) {
            put.report_unmet_quorum(cx);
        }
        if put.callers.is_empty() {
            self.finish(cx, op);
        } else if put.next_needs().is_some() {
            self.begin_anew(cx, op, &[]);
        }
    }

    fn finish(&mut self, cx: &mut Cx, op: OpId) {
        let Some(put) = self.running.remove(&op) else { return };
        put.report_missed_delete(cx);
        cx.env.peer_requests.end(op);
        cx.disarm(put.timer_at, Timer::Put(op));
        self.memory.record_end(put.identity, &put.request.key, op, put.dot(), Retention::of(cx));
    }

    pub fn contains(&self, op: OpId) -> bool {
        self.running.contains_key(&op)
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

pub(crate) fn answer_caller(cx: &mut Cx, caller: Caller, result: Result<Answer, ClientError>) {
    match caller {
        Caller::Client(call) => cx.reply(call, result),
        Caller::Peer { node, op } => {
            cx.env.waiting_forwarders.remove(&(node, op));
            cx.send(node, Message::Forward(ForwardMessage::Reply { op, result }));
        }
    }
}
