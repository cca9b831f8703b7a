//! Coordinates puts (sections 4.5 and 4.6 of the Dynamo paper).
//!
//! The coordinator applies the write to its own copy, which issues the dot, and sends the *resulting state* to the
//! other homes. Each home has a [slot](slots::Slots). A slot is settled when the home holds the state durably, or
//! when another node durably stores a hint for it. If a home is suspected, refuses the write or does not reply, the
//! next fallback of the preference list replaces it. If no fallback is left, the coordinator itself stores the hint. A
//! put therefore continues after W is met, until every slot is settled.

mod slots;

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::time::Duration;

use self::slots::Slots;
use super::Caller;
use super::quorum::{HomeSet, Needs, Role, Tally};
use super::remote_puts::RemotePuts;
use super::request_memory::{RequestMemory, RequestStatus};
use crate::boundary::{Answer, ClientError, Event, QuorumKind};
use crate::cx::Cx;
use crate::datatype::Refusal;
use crate::deadlines::Timer;
use crate::flaw::Flaw;
use crate::id::{NodeId, OpId};
use crate::key::Key;
use crate::message::{ForwardMessage, Message, ReplicaError};
use crate::peer_requests::Requester;
use crate::pending_storage::Waiter;
use crate::replica::{Change, Update, Write, WriteContent};
use crate::ring::RingVersion;
use crate::time::Instant;
use crate::version::{Context, Dot, Policy, SIBLINGS_MAX, Siblings};

/// The maximum number of callers that wait for one put: the first client, and its repetitions through other nodes.
const CALLERS_MAX: usize = 64;

/// A put whose options were checked.
#[derive(Clone, Debug)]
pub(crate) struct PutRequest {
    pub key: Key,
    pub write: Arc<Write>,
    pub needs: Needs,
    pub expires_at: Instant,
    /// This is true if another node was asked to coordinate the put, and has not reported that it did nothing.
    pub may_be_done: bool,
    /// This is true if the local data type has refused the change before, and the node has read the key since.
    pub was_refused: bool,
}

impl PutRequest {
    pub fn new(key: Key, write: Arc<Write>, needs: Needs, expires_at: Instant) -> Self {
        Self { key, write, needs, expires_at, may_be_done: false, was_refused: false }
    }

    /// Returns the error for a put whose outcome is unknown.
    pub fn timeout(&self) -> ClientError {
        ClientError::Timeout { needed: self.needs.total, got: 0 }
    }
}

#[derive(Debug, Default)]
pub(crate) struct Puts {
    /// A put is large, and the map moves its values.
    running: BTreeMap<OpId, Box<Put>>,
    memory: RequestMemory,
    remote_puts: RemotePuts,
}

#[derive(Debug)]
struct Put {
    /// The request is kept, so that another node can coordinate it if the disk of this node fails.
    request: PutRequest,
    policy: Policy,
    /// The ring version that determined the homes.
    ring: RingVersion,
    /// The senders of the put that have not got a response yet.
    callers: Vec<Caller>,
    tally: Tally,
    slots: Slots,
    earlier_dot: Option<Dot>,
    /// The state to send to the other nodes, and the dot of the write, once the local store has applied the write.
    new_state: Option<(Siblings, Option<Dot>)>,
    started_at: Instant,
    /// The time at which the latest writes were sent to other nodes.
    sent_at: Instant,
    timer_at: Instant,
}

impl Puts {
    pub fn running(&self) -> usize {
        self.running.len()
    }

    /// Returns the oldest ring version that a put without a response uses.
    pub fn oldest_ring(&self) -> Option<RingVersion> {
        let unanswered = self.running.values().filter(|put| !put.callers.is_empty());
        unanswered.map(|put| put.ring).min()
    }

    /// Includes puts that have responded, because they may still send their state to other nodes.
    pub fn is_running(&self, key: &Key) -> bool {
        self.running.values().any(|put| put.request.key == *key)
    }

    /// Returns whether this node coordinates `put`, or has done so and remembers it.
    pub fn knows(&self, put: &PutRequest) -> bool {
        self.memory.status(put.write.request, &put.key).is_some()
    }

    /// If the same request is running or has succeeded, the caller gets the same response.
    pub fn start(&mut self, cx: &mut Cx, caller: Caller, put: PutRequest) {
        let request = put.write.request;
        let done_elsewhere =
            || self.remote_dot(cx, &caller, &put).map(|dot| RequestStatus::Done { dot, answer: None });
        let status = self.memory.status(request, &put.key).cloned().or_else(done_elsewhere);
        if matches!(status, Some(RequestStatus::Running(_) | RequestStatus::Done { .. })) {
            cx.event(Event::RequestRepeated { request });
        }
        match status {
            Some(RequestStatus::Running(op)) => {
                if let Some(running) = self.running.get_mut(&op) {
                    running.add_caller(cx, caller, put.expires_at);
                }
            }
            Some(RequestStatus::Done { answer: Some(answer), .. }) => answer_caller(cx, caller, Ok(answer)),
            Some(RequestStatus::Done { dot, answer: None } | RequestStatus::Tried(dot)) => {
                self.coordinate(cx, caller, put, Some(dot));
            }
            None => self.coordinate(cx, caller, put, None),
        }
    }

    /// Records the puts of other coordinators that have created `siblings`, which another node has sent.
    pub fn record_remote(&mut self, cx: &Cx, key: &Key, siblings: &Siblings) {
        self.remote_puts.record(key, siblings, cx.env.config.request_memory_max);
    }

    /// Returns the dot of a forwarded put if another coordinator has executed it.
    fn remote_dot(&self, cx: &Cx, caller: &Caller, put: &PutRequest) -> Option<Dot> {
        let has_planted_bug = cx.has(Flaw::LateForwardIsNew) || cx.has(Flaw::ForwardRawPut);
        let is_forwarded = matches!(caller, Caller::Peer { .. }) && !has_planted_bug;
        if is_forwarded { self.remote_puts.dot(put.write.request, &put.key) } else { None }
    }

    /// `earlier_dot` is the dot that an earlier attempt of the same request has issued.
    fn coordinate(&mut self, cx: &mut Cx, caller: Caller, request: PutRequest, earlier_dot: Option<Dot>) {
        let op = cx.next_request(Requester::Puts);
        let placement = cx.placement(&request.key, request.needs.n);
        let (slots, hint_home) =
            Slots::choose(cx.me(), &placement, request.needs.sloppy, |node| cx.env.is_unavailable(node));
        let needs = request.needs;
        let tally = if placement.joint.is_some() { Tally::joint(needs) } else { Tally::new(needs) };
        let policy = cx.policy(&request.key);
        let update = Update::Coordinate {
            write: Arc::clone(&request.write),
            made: earlier_dot,
            mint: cx.mint_actor(),
            continuous_since: cx.env.continuous_since(),
            past_entries_max: past_entries_max(cx, &request.key, &request.write.value),
            owed: hint_home,
            policy,
            flaw: cx.env.config.flaw,
        };
        cx.apply(request.key.clone(), limit_siblings(cx, update), Waiter::Put(op));
        let timer_at = request.expires_at.min(cx.time() + time_for_applying(cx));
        cx.arm(timer_at, Timer::Put(op));
        self.memory.record_start(request.write.request, &request.key, op);
        let put = Put {
            request,
            policy,
            ring: cx.env.cluster.ring.version(),
            callers: alloc::vec![caller],
            tally,
            slots,
            earlier_dot,
            new_state: None,
            started_at: cx.time(),
            sent_at: cx.time(),
            timer_at,
        };
        self.running.insert(op, Box::new(put));
    }

    /// Sends the new state to the other nodes. The local store has applied the write, but it is not durable yet.
    pub fn on_applied(&mut self, cx: &mut Cx, op: OpId, change: &Change) {
        let Some(put) = self.running.get_mut(&op) else { return };
        put.new_state = Some((change.siblings.clone(), change.dot));
        put.report_large_siblings(cx);
        put.sent_at = cx.time();
        for (node, hint_home) in put.slots.writes_to_send(cx.me()) {
            if cx.has(Flaw::ForwardRawPut) && put.slots.is_in_second_set_only(node) {
                put.forward_write(cx, op, node);
            }
            put.send(cx, op, node, hint_home);
        }
        put.replace_unavailable_homes(cx, op);
        let at = cx.time() + cx.env.config.replica_timeout;
        put.rearm(cx, op, at);
    }

    pub fn on_durable(&mut self, cx: &mut Cx, op: OpId) {
        let me = cx.me();
        let Some(put) = self.running.get_mut(&op) else { return };
        cx.foreground_access(put.started_at);
        if put.slots.was_asked(me) {
            put.count_copy(me, me);
        }
        put.slots.record_stored(me);
        self.advance(cx, op);
    }

    /// Handles an update that the local store could not apply or sync.
    ///
    /// If the store did not apply the update, this node has neither stored nor sent anything, although an earlier
    /// attempt or another coordinator may have done so. The function then returns the clients' requests that another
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
        // A peer that has forwarded the put asks the next node by itself.
        let is_in_doubt = put.is_in_doubt();
        let clients =
            put.callers.extract_if(.., |caller| !is_in_doubt && matches!(caller, Caller::Client(_)));
        let returned = clients.map(|caller| (caller, put.request.clone())).collect();
        self.refuse(cx, op, ClientError::StorageFailed);
        returned
    }

    /// Handles a put that the local data type has refused. An earlier attempt or another coordinator may have executed
    /// it already: an element cannot be removed twice.
    ///
    /// If another home may hold what the change needs, the function returns the requests. They must be started again after
    /// a get.
    pub fn on_refused(&mut self, cx: &mut Cx, op: OpId, refusal: Refusal) -> Vec<(Caller, PutRequest)> {
        let Some(put) = self.running.get_mut(&op) else { return Vec::new() };
        let is_final = put.request.was_refused || matches!(refusal, Refusal::TooDeep { .. });
        if is_final || !put.slots.is_home(cx.me()) {
            self.refuse(cx, op, ClientError::Refused(refusal));
            return Vec::new();
        }
        let request = PutRequest { was_refused: true, ..put.request.clone() };
        let callers = core::mem::take(&mut put.callers);
        self.finish(cx, op);
        callers.into_iter().map(|caller| (caller, request.clone())).collect()
    }

    pub fn on_siblings_too_large(&mut self, cx: &mut Cx, op: OpId, bytes: u64) {
        let Some(key) = self.running.get(&op).map(|put| put.request.key.clone()) else { return };
        cx.event(Event::SiblingRefused { key: key.clone(), bytes });
        let limit = cx.env.config.siblings_bytes_max.unwrap_or(u64::MAX);
        self.refuse(cx, op, ClientError::SiblingsTooLarge { key, bytes, limit });
    }

    fn refuse(&mut self, cx: &mut Cx, op: OpId, error: ClientError) {
        if let Some(put) = self.running.get_mut(&op) {
            let error = if put.is_in_doubt() { put.timeout() } else { error };
            put.respond(cx, &Err(error));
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
            // The node has ignored the write because its fence was too low. Send it again with the present fence.
            Err(ReplicaError::Fenced(_)) => {
                if let Some(hint_home) = put.slots.pending_write(from) {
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
        let merge = Update::Merge { siblings: siblings.clone(), owed: Some(home), policy: put.policy };
        cx.apply(put.request.key.clone(), merge, Waiter::PutHint { op, home });
    }

    /// Replaces the nodes that have not stored the write in time. If the local store has not even applied it, the
    /// function returns the requests that another node must coordinate.
    pub fn on_timer(&mut self, cx: &mut Cx, op: OpId) -> Vec<(Caller, PutRequest)> {
        let Some(put) = self.running.get_mut(&op) else { return Vec::new() };
        if cx.time() >= put.request.expires_at {
            let error = put.tally.timeout(QuorumKind::W, QuorumKind::Pw);
            put.respond(cx, &Err(error));
        }
        if put.new_state.is_none() {
            // If the local store replies later, the put continues.
            let at = cx.time() + time_for_applying(cx);
            put.rearm(cx, op, at);
            return put.hand_over_callers(cx);
        }
        let sent_at = put.sent_at;
        for node in put.slots.pending_nodes(cx.me()) {
            cx.foreground_silence(node, sent_at);
            cx.record_missed_reply(node, sent_at);
            if cx.has(Flaw::HintsForSuspectsOnly) && !cx.env.is_unavailable(node) {
                for home in put.slots.homes_waiting_for(node) {
                    put.slots.record_missing_hint(home);
                }
                continue;
            }
            put.replace_node(cx, op, node);
        }
        put.sent_at = cx.time();
        let at = cx.time() + cx.env.config.replica_timeout;
        put.rearm(cx, op, at);
        self.advance(cx, op);
        Vec::new()
    }

    /// Sends the response when W is met, and ends the put when every home holds the write or has a durable hint.
    fn advance(&mut self, cx: &mut Cx, op: OpId) {
        let later_context = if cx.has(Flaw::ContextOfLaterWrites) { self.latest_context(op) } else { None };
        let Some(put) = self.running.get_mut(&op) else { return };
        if put.is_met() && !put.callers.is_empty() {
            let (siblings, dot) = put.new_state.clone().unwrap_or_default();
            let mut answer = Answer::new(&siblings, put.policy, dot, put.tally.by().to_vec());
            // The context covers only the state that this write has left, because the client has not seen later writes.
            answer.seen = later_context.or(answer.seen);
            if answer.by.iter().any(|&node| !put.slots.is_home(node)) {
                cx.event(Event::SloppyWrite { key: put.request.key.clone() });
            }
            let result = Ok(answer);
            put.respond(cx, &result);
            if let (Ok(answer), Some(dot)) = (result, dot) {
                let memory_max = cx.env.config.request_memory_max;
                let PutRequest { key, write, .. } = &put.request;
                self.memory.record_success(write.request, key, dot, answer, memory_max);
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
        if put.slots.have_all_replied() {
            let (quorum, needed, got) = put.tally.missed(QuorumKind::W, QuorumKind::Pw);
            put.respond(cx, &Err(ClientError::QuorumUnmet { quorum, needed, got }));
        }
        if put.callers.is_empty() {
            self.finish(cx, op);
        }
    }

    /// Returns a context that covers all running puts of the same key as put `op`. Only a planted bug uses this.
    fn latest_context(&self, op: OpId) -> Option<Context> {
        let key = &self.running.get(&op)?.request.key;
        let of_key = self.running.values().filter(|put| put.request.key == *key);
        let mut latest = Context::EMPTY;
        for (siblings, _) in of_key.filter_map(|put| put.new_state.as_ref()) {
            latest.0.join(&siblings.context().0);
        }
        Some(latest)
    }

    fn finish(&mut self, cx: &mut Cx, op: OpId) {
        let Some(put) = self.running.remove(&op) else { return };
        cx.env.peer_requests.end(op);
        cx.disarm(put.timer_at, Timer::Put(op));
        // If this attempt has issued no dot, because the disk failed, remember the dot of an earlier attempt.
        let dot = put.new_state.and_then(|(_, dot)| dot).or(put.earlier_dot);
        let PutRequest { key, write, .. } = &put.request;
        self.memory.record_end(write.request, key, op, dot, cx.env.config.request_memory_max);
    }
}

impl Put {
    /// Returns whether an earlier attempt or another coordinator may have executed the put.
    fn is_in_doubt(&self) -> bool {
        self.earlier_dot.is_some() || self.request.may_be_done
    }

    /// Returns whether enough nodes durably hold the write, in every set of homes.
    fn is_met(&self) -> bool {
        if !self.request.needs.sloppy {
            return self.tally.is_met();
        }
        let [first, second] =
            [HomeSet::First, HomeSet::Second].map(|set| self.slots.votes_from_other_set(set));
        self.tally.is_met_with(first, second)
    }

    fn report_large_siblings(&self, cx: &mut Cx) {
        /// The event is reported when the siblings exceed one of their limits divided by this number.
        const REPORT_DIVISOR: u8 = 4;
        let Some((siblings, _)) = &self.new_state else { return };
        if let Some(max) = cx.env.config.siblings_bytes_max
            && (siblings.outgrows(0, max / u64::from(REPORT_DIVISOR))
                || siblings.outnumbers(0, SIBLINGS_MAX / usize::from(REPORT_DIVISOR)))
        {
            let bytes = siblings.value_bytes();
            cx.event(Event::SiblingsLarge { key: self.request.key.clone(), bytes });
        }
    }

    fn timeout(&self) -> ClientError {
        let (_, needed, got) = self.tally.missed(QuorumKind::W, QuorumKind::Pw);
        ClientError::Timeout { needed, got }
    }

    /// Returns the requests of all callers, so that another node coordinates them, because the disk of this node hangs.
    /// They stay here if all other nodes are suspected.
    fn hand_over_callers(&mut self, cx: &Cx) -> Vec<(Caller, PutRequest)> {
        let list = cx.preference_list(&self.request.key, self.request.needs.n);
        let is_available = |node: &NodeId| *node != cx.me() && !cx.env.is_unavailable(*node);
        if !list.nodes().iter().any(is_available) {
            return Vec::new();
        }
        self.request.may_be_done |= !self.callers.is_empty();
        self.callers.drain(..).map(|caller| (caller, self.request.clone())).collect()
    }

    /// Adds a caller, or refuses it beyond [`CALLERS_MAX`], so that a client that repeats its request cannot fill the
    /// memory.
    fn add_caller(&mut self, cx: &mut Cx, caller: Caller, expires_at: Instant) {
        if self.callers.is_empty() {
            self.request.expires_at = expires_at;
        }
        if self.callers.len() < CALLERS_MAX {
            self.callers.push(caller);
        } else {
            answer_caller(cx, caller, Err(ClientError::Overloaded { limit: CALLERS_MAX as u32 }));
        }
    }

    fn count_copy(&mut self, me: NodeId, node: NodeId) {
        let role = if self.slots.is_home(node) { Role::Home } else { Role::Fallback };
        if let Some((replaced, sets)) = self.slots.assign_vote(node) {
            if let Some(fallback) = replaced {
                self.tally.withdraw_vote(fallback);
            }
            self.tally.add_vote_in(node, role, sets);
            // If a home has replaced the vote of this node, this node can vote for another home.
            self.count_hinted_copy(me);
        }
    }

    /// Counts the copy on this node, which is not a home, if it has a hint for a home that no other node has voted for.
    fn count_hinted_copy(&mut self, me: NodeId) {
        if self.request.needs.sloppy
            && let Some(sets) = self.slots.assign_coordinator_vote(me)
        {
            self.tally.add_vote_in(me, Role::Fallback, sets);
        }
    }

    fn send(&self, cx: &mut Cx, op: OpId, to: NodeId, hint_home: Option<NodeId>) {
        let Some((siblings, _)) = &self.new_state else { return };
        cx.send_write(to, op, self.request.key.clone(), siblings.clone(), hint_home);
    }

    /// Asks `node` to execute the client's write again. Only a planted bug does this.
    fn forward_write(&self, cx: &mut Cx, op: OpId, node: NodeId) {
        let Some((siblings, _)) = &self.new_state else { return };
        let PutRequest { key, write, expires_at, .. } = &self.request;
        let Some(version) = siblings.by_request(write.request) else { return };
        let request = ForwardMessage::Request {
            op,
            request: write.request,
            key: key.clone(),
            context: Context(version.past.clone()),
            value: version.value.clone().into(),
            needs: self.tally.needs(),
            time_left: expires_at.since(cx.time()),
        };
        cx.send(node, Message::Forward(request));
    }

    /// Replaces `node`, which does not store the write. For each home concerned, the next fallback stores the write
    /// with a hint. If no fallback is left, this node stores the hint.
    fn replace_node(&mut self, cx: &mut Cx, op: OpId, node: NodeId) {
        for home in self.slots.homes_waiting_for(node) {
            let suspected = |node| cx.env.is_unavailable(node);
            let key = &self.request.key;
            match self.slots.next_fallback(cx.env.config.node, home, suspected) {
                Some(fallback) => self.send(cx, op, fallback, Some(home)),
                None if !cx.may_store_hint(home, key) => self.slots.record_missing_hint(home),
                None => cx.apply(key.clone(), Update::Owe { home }, Waiter::PutHint { op, home }),
            }
        }
    }

    /// While ownership moves, the function stores hints for unavailable homes at once if no fallback is left. Homes of
    /// the other set can then have their votes, so the client does not have to wait for a timeout.
    fn replace_unavailable_homes(&mut self, cx: &mut Cx, op: OpId) {
        if !self.request.needs.sloppy || !self.tally.is_joint() {
            return;
        }
        for node in self.slots.pending_nodes(cx.me()) {
            if cx.env.is_unavailable(node) {
                self.replace_node(cx, op, node);
            }
        }
    }

    /// Sends the write without a hint to fallbacks that have refused it with a hint, if W cannot be met otherwise. Their
    /// hints for the home take too much space. They hand the record over to all homes instead.
    fn send_without_hints(&mut self, cx: &mut Cx, op: OpId) {
        while let Some(fallback) = self.slots.next_without_hint(self.request.needs.total) {
            self.send(cx, op, fallback, None);
        }
    }

    fn rearm(&mut self, cx: &mut Cx, op: OpId, at: Instant) {
        cx.disarm(self.timer_at, Timer::Put(op));
        let expires_at = self.request.expires_at;
        let is_awaited = !self.callers.is_empty() && expires_at > cx.time();
        self.timer_at = if is_awaited { at.min(expires_at) } else { at };
        cx.arm(self.timer_at, Timer::Put(op));
    }

    fn respond(&mut self, cx: &mut Cx, result: &Result<Answer, ClientError>) {
        for caller in self.callers.drain(..) {
            answer_caller(cx, caller, result.clone());
        }
    }
}

/// Returns the maximum number of entries in the past of a write. If the bucket type has a data type, a plain write or a
/// delete keeps its whole past, even if there is no value left to replace. Otherwise, a second delete could forget
/// versions that the first one has replaced, and an old copy could bring them back. A tombstone does not show what kind
/// of value it has replaced, so the bucket type decides.
///
/// A change of a data type also keeps its whole past. Otherwise, an old copy could bring back the elements of a deleted
/// HyperLogLog or gset, because these have no dots. The clock in the value has the same entries, and is never pruned
/// either.
fn past_entries_max(cx: &Cx, key: &Key, value: &WriteContent) -> u32 {
    let of_type = cx.env.cluster.props_of_type(key.bucket_type());
    let is_of_data_type = of_type.is_some_and(|props| props.datatype.is_some());
    match value {
        WriteContent::Value(_) if !is_of_data_type => cx.env.config.past_entries_max,
        WriteContent::Value(_) | WriteContent::Changed(_) => u32::MAX,
    }
}

/// Returns the time after which a disk that has not applied a write counts as hung. A disk that is only slow must not
/// count as hung: several nodes would then coordinate each put, and make all disks slower still.
fn time_for_applying(cx: &Cx) -> Duration {
    4 * cx.env.config.forward_timeout
}

/// Limits `coordinate`, so that it adds no sibling to a key whose siblings are too large or too many. Changes of data
/// types are not limited: they replace the versions from which they are made, and add no sibling.
fn limit_siblings(cx: &Cx, coordinate: Update) -> Update {
    let adds_none = coordinate.write().is_none_or(|write| matches!(write.value, WriteContent::Changed(_)));
    match cx.env.config.siblings_bytes_max {
        Some(siblings_bytes_max) if !adds_none => {
            Update::CoordinateWithin { siblings_bytes_max, coordinate: Box::new(coordinate) }
        }
        _ => coordinate,
    }
}

pub(crate) fn answer_caller(cx: &mut Cx, caller: Caller, result: Result<Answer, ClientError>) {
    match caller {
        Caller::Client(call) => cx.reply(call, result),
        Caller::Peer { node, op } => {
            cx.send(node, Message::Forward(ForwardMessage::Reply { op, result }));
        }
    }
}
