//! Defines the state of one put on its coordinator: who waits for it, and which nodes hold the write.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::time::Duration;

use super::deletes::can_be_undone;
use super::slots::Slots;
use super::{PutRequest, answer_caller};
use crate::boundary::{Answer, ClientError, QuorumKind};
use crate::coordinator::Caller;
use crate::coordinator::quorum::{HomeSet, Needs, Role, Tally};
use crate::cx::Cx;
use crate::deadlines::Timer;
use crate::flaw::Flaw;
use crate::id::{NodeId, OpId, RequestId};
use crate::internal::{Event, Update};
use crate::invariants::{Inspection, ends};
use crate::membership::MemberStatus;
use crate::peer_requests::Requester;
use crate::pending_storage::Waiter;
use crate::replica::transfer_time;
use crate::ring::{PREFERENCE_LIST_MAX, RingVersion};
use crate::storage::Ticket;
use crate::time::Instant;
use crate::version::{Dot, Policy, SIBLINGS_MAX, Siblings};

/// The maximum number of callers that wait for one put: the first client, and its repetitions through other nodes.
const CALLERS_MAX: usize = 64;

#[derive(Debug)]
pub(super) struct Put {
    /// The request is kept, so that another node can coordinate it if the disk of this node fails.
    pub request: PutRequest,
    /// The result of [`Write::identity`](crate::replica::Write::identity).
    pub identity: RequestId,
    pub policy: Policy,
    /// The ring version that determined the homes.
    pub ring: RingVersion,
    /// The senders of the put that have not got a response yet.
    pub callers: Vec<WaitingCaller>,
    pub tally: Tally,
    pub slots: Slots,
    /// The dot that an earlier attempt of the same request has issued.
    pub earlier_dot: Option<Dot>,
    /// The ticket of the update that issues the dot.
    pub ticket: Option<Ticket>,
    /// This is true if the driver was asked to cancel that update.
    pub is_stalled: bool,
    /// This is true if the put was begun anew to give a fallback to another home.
    pub has_moved_fallback: bool,
    /// Whether the write is a delete, or can be undone like one.
    pub is_delete: bool,
    /// The end of the leases that homes without the delete had when its quorum was met.
    pub leases_end_at: Option<Instant>,
    /// The state to send to the other nodes, and the dot of the write, once the write has one.
    pub new_state: Option<(Siblings, Option<Dot>)>,
    pub started_at: Instant,
    /// The time at which the latest writes were sent to other nodes.
    pub sent_at: Instant,
    /// The earliest time for sending the state again, and the pause before it, which doubles each time.
    repetition: (Instant, Duration),
    pub timer_at: Instant,
    /// The last time at which the state was known to be on its way to each node.
    pub in_transit_at: BTreeMap<NodeId, Instant>,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct WaitingCaller {
    pub caller: Caller,
    pub expires_at: Instant,
    /// A repetition can have other quorums than the put, for example if the properties of the bucket have changed meanwhile.
    pub needs: Needs,
}

impl Put {
    /// Chooses the nodes that must store the write. `silent_nodes` count as suspected.
    /// The function also returns the home for which this node must store a hint.
    pub fn new(
        cx: &Cx,
        request: PutRequest,
        identity: RequestId,
        callers: Vec<WaitingCaller>,
        earlier_dot: Option<Dot>,
        silent_nodes: &[NodeId],
    ) -> (Self, Option<NodeId>) {
        let needs = request.needs;
        let now = cx.time();
        let mut placement = cx.placement(&request.key, needs.n);
        let mut n_of_sets = cx.env.cluster.ring.n_of_read_and_joint();
        // After a cancelled raise of N, a put can need more copies than its key has homes. The next nodes of the list then
        // complete a second set, and hand their copies over later. They are fallbacks, so the put must not need them as homes.
        if needs.total > cx.n() && needs.homes_min() <= cx.n() && placement.joint.is_none() {
            placement.joint = Some(placement.list.with_homes(needs.n));
            n_of_sets = [cx.n(), needs.n];
        }
        let (slots, hint_home) = Slots::choose(cx.me(), &placement, needs.sloppy, |node| {
            cx.env.is_unavailable(node) || silent_nodes.contains(&node)
        });
        let policy = cx.policy(&request.key);
        let put = Self {
            identity,
            policy,
            is_delete: can_be_undone(cx, &request.write, &request.key, policy),
            leases_end_at: None,
            ring: cx.env.cluster.ring.version(),
            callers,
            tally: if placement.joint.is_some() {
                Tally::joint(needs).within(n_of_sets)
            } else {
                Tally::new(needs)
            },
            slots,
            earlier_dot,
            ticket: None,
            is_stalled: false,
            has_moved_fallback: !silent_nodes.is_empty(),
            new_state: None,
            started_at: now,
            sent_at: now,
            repetition: (now, Duration::ZERO),
            timer_at: now,
            in_transit_at: BTreeMap::new(),
            request,
        };
        (put, hint_home)
    }

    /// Returns the dot of the write. If this attempt has issued none, because the disk failed, an earlier one may have.
    pub fn dot(&self) -> Option<Dot> {
        self.new_state.as_ref().and_then(|(_, dot)| *dot).or(self.earlier_dot)
    }

    pub fn send_state(&mut self, cx: &mut Cx, op: OpId, state: (Siblings, Option<Dot>)) {
        let pause = 2 * cx.env.config.replica_timeout + transfer_time(state.0.value_bytes());
        self.new_state = Some(state);
        self.sent_at = cx.time();
        self.repetition = (cx.time() + pause, pause);
        for (node, hint_home) in self.slots.writes_to_send(cx.me()) {
            if cx.has(Flaw::ForwardRawPut) && self.slots.is_in_second_set_only(node) {
                self.forward_write(cx, op, node);
            }
            self.send(cx, op, node, hint_home);
        }
        self.replace_unavailable_homes(cx, op);
        self.rearm(cx, op, cx.time() + cx.env.config.replica_timeout);
    }

    /// Sends the state to the available nodes that could still give a vote, while callers wait. A message may have been lost,
    /// or a node may have come back.
    pub fn send_again(&mut self, cx: &mut Cx, op: OpId) {
        let (due_at, pause) = self.repetition;
        if self.callers.is_empty() || cx.time() < due_at {
            return;
        }

        if self.request.needs.sloppy {
            let list = cx.placement(&self.request.key, self.request.needs.n).list;
            self.slots.add_fallbacks(cx.me(), list.fallbacks());
            // A leaving member comes last, because a hint keeps it in the cluster.
            let leaves = |node: &NodeId| cx.env.cluster.status(*node) == Some(MemberStatus::Leaving);
            self.slots.add_fallbacks(cx.me(), &cx.env.cluster.active().filter(leaves).collect::<Vec<_>>());
        }
        if !self.slots.has_replaced_home() || !(self.is_urgent(cx) || cx.take_extra_work()) {
            return;
        }
        let writes = self.slots.writes_to_repeat(cx.me(), |node| cx.env.is_unavailable(node));
        if !writes.is_empty() {
            let pause = pause.max((2 * pause).min(cx.env.config.request_timeout));
            self.repetition = (cx.time() + pause, pause);
        }
        for (node, hint_home) in writes {
            self.send(cx, op, node, hint_home);
        }
    }

    pub fn is_urgent(&self, cx: &Cx) -> bool {
        self.callers.iter().any(|waiting| cx.is_urgent(self.started_at, waiting.expires_at))
    }

    /// Returns the nodes to avoid if the put must begin anew, so that a fallback can stand in for another home. Within one put it
    /// cannot, because its reply does not name its hint. Unless enough nodes have answered, this happens only once, or slow nodes
    /// might never count.
    pub fn must_move_fallback(&self, cx: &Cx) -> Option<Vec<NodeId>> {
        if cx.time() < self.repetition.0 {
            return None;
        }
        self.slots.nodes_to_do_without(self.request.needs.total).or_else(|| {
            let may_help = !self.has_moved_fallback
                && self.slots.has_misplaced_fallback(|node| cx.env.is_unavailable(node));
            may_help.then(|| self.slots.silent_nodes())
        })
    }

    /// Returns whether an earlier attempt or another coordinator may have executed the put.
    pub fn is_in_doubt(&self) -> bool {
        self.earlier_dot.is_some() || self.request.may_be_done
    }

    /// Returns whether some node could still add one of the votes that are missing. It may only be slow, or wrongly suspected.
    pub fn awaits_vote(&self, cx: &Cx) -> bool {
        let (quorum, ..) = self.tally.missed(QuorumKind::W, QuorumKind::Pw);
        let takes_fallbacks = self.request.needs.sloppy && quorum == QuorumKind::W;
        cx.env.cluster.active().any(|node| {
            (takes_fallbacks || self.slots.is_home(node))
                && !self.tally.by().contains(&node)
                && !self.slots.has_refused(node)
                && !cx.env.liveness.ignores_pings(node)
        })
    }

    /// Returns whether enough nodes durably hold the write, in every set of homes.
    pub fn is_met(&self) -> bool {
        if !self.request.needs.sloppy {
            return self.tally.is_met();
        }
        let [first, second] =
            [HomeSet::First, HomeSet::Second].map(|set| self.slots.votes_from_other_set(set));
        self.tally.is_met_with(first, second)
    }

    pub fn report_large_siblings(&self, cx: &mut Cx) {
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

    pub fn timeout(&self) -> ClientError {
        let (_, needed, got) = self.tally.missed(QuorumKind::W, QuorumKind::Pw);
        ClientError::Timeout { needed, got }
    }

    /// Waits for a store that has not applied the write yet. The driver is asked to cancel the update if no caller waits any more,
    /// or if the store hangs and another node could coordinate the put. Only a planted bug returns requests.
    pub fn wait_for_store(&mut self, cx: &mut Cx, op: OpId) -> Vec<(Caller, PutRequest)> {
        self.rearm(cx, op, cx.time() + cx.env.config.forward_timeout);
        let is_abandoned =
            self.callers.is_empty() && cx.time().since(self.started_at) >= cx.env.config.forward_timeout;
        let is_available = |node: &NodeId| *node != cx.me() && !cx.env.is_unavailable(*node);
        let must_move = !self.request.is_last_resort
            && cx.storage_is_stalled()
            && cx.preference_list(&self.request.key, self.request.needs.n).nodes().iter().any(is_available);
        let Some(ticket) = self.ticket.filter(|_| !self.is_stalled && (is_abandoned || must_move)) else {
            return Vec::new();
        };
        if cx.has(Flaw::HungDiskPassesPutOn) {
            return self.take_callers(|_| true);
        }
        self.is_stalled = true;
        cx.event(Event::StoreStalled { ticket });
        Vec::new()
    }

    /// Removes the selected callers, and returns a request for each of them.
    pub fn take_callers(&mut self, is_selected: impl Fn(Caller) -> bool) -> Vec<(Caller, PutRequest)> {
        let taken = self.callers.extract_if(.., |waiting| is_selected(waiting.caller));
        let request = |expires_at, needs| PutRequest { needs, expires_at, ..self.request.clone() };
        taken.map(|waiting| (waiting.caller, request(waiting.expires_at, waiting.needs))).collect()
    }

    /// Adds a caller, or refuses it beyond [`CALLERS_MAX`], so that a client that repeats its request cannot fill the
    /// memory.
    pub fn add_caller(&mut self, cx: &mut Cx, op: OpId, waiting: WaitingCaller) {
        if self.callers.len() < CALLERS_MAX {
            self.callers.push(waiting);
            self.rearm(cx, op, self.timer_at);
        } else {
            answer_caller(cx, waiting.caller, Err(ClientError::Overloaded { limit: CALLERS_MAX as u32 }));
        }
    }

    /// Returns the quorums with which the put must begin anew: those of the next caller, if no caller waits for the present ones any
    /// more. Weaker quorums go first, because the stronger ones may never be met.
    pub fn next_needs(&self) -> Option<Needs> {
        let present = self.request.needs;
        let asked = || self.callers.iter().map(|waiting| waiting.needs);
        let first = asked().find(|needs| *needs == present).or_else(|| asked().next())?;
        let next = asked().fold(first, |next, needs| if needs.is_weaker_than(next) { needs } else { next });
        (next != present).then_some(next)
    }

    /// Callers that need more than the present quorums go on waiting.
    pub fn acknowledge(&mut self, cx: &mut Cx, answer: &Answer) {
        for waiting in self.callers.extract_if(.., |waiting| self.request.needs.implies(waiting.needs)) {
            answer_caller(cx, waiting.caller, self.request.acknowledgement(cx, answer.clone()));
        }
    }

    /// Callers with other quorums go on waiting.
    pub fn report_unmet_quorum(&mut self, cx: &mut Cx) {
        let (quorum, needed, got) = self.tally.missed(QuorumKind::W, QuorumKind::Pw);
        for waiting in self.callers.extract_if(.., |waiting| waiting.needs == self.request.needs) {
            answer_caller(cx, waiting.caller, Err(ClientError::QuorumUnmet { quorum, needed, got }));
        }
    }

    pub fn expire_callers(&mut self, cx: &mut Cx) {
        let now = cx.time();
        for waiting in self.callers.extract_if(.., |waiting| waiting.expires_at <= now) {
            answer_caller(cx, waiting.caller, Err(self.tally.timeout(QuorumKind::W, QuorumKind::Pw)));
        }
    }

    pub fn count_copy(&mut self, me: NodeId, node: NodeId) {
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
    pub fn count_hinted_copy(&mut self, me: NodeId) {
        if self.request.needs.sloppy
            && let Some(sets) = self.slots.assign_coordinator_vote(me)
        {
            self.tally.add_vote_in(me, Role::Fallback, sets);
        }
    }

    pub fn send(&self, cx: &mut Cx, op: OpId, to: NodeId, hint_home: Option<NodeId>) {
        let Some((siblings, _)) = &self.new_state else { return };
        cx.send_write(to, op, self.request.key.clone(), siblings.clone(), hint_home);
    }

    /// Replaces `node`, which does not store the write. For each home concerned, the next fallback stores the write
    /// with a hint. If no fallback is left, this node stores the hint.
    pub fn replace_node(&mut self, cx: &mut Cx, op: OpId, node: NodeId) {
        // The preference list of a large cluster leaves members out.
        let has_run_out = cx.env.cluster.members.len() > PREFERENCE_LIST_MAX
            && self.request.needs.sloppy
            && !self.slots.has_fallback(|node| cx.env.is_unavailable(node));
        if (has_run_out || self.slots.has_tried_many()) && !self.callers.is_empty() {
            let list = cx.placement(&self.request.key, self.request.needs.n).list;
            self.slots.set_fallbacks(cx.me(), &cx.by_last_message(&list));
        }
        for home in self.slots.homes_waiting_for(node) {
            let suspected = |node| cx.env.is_unavailable(node);
            let key = &self.request.key;
            // The limit for hints must not cost the vote of a copy that is stored already.
            let needs_vote =
                self.request.needs.sloppy && !self.callers.is_empty() && self.slots.has_spare_copy(cx.me());
            match self.slots.next_fallback(cx.env.config.node, home, suspected) {
                Some(fallback) => self.send(cx, op, fallback, Some(home)),
                None if home != cx.me() && !needs_vote && !cx.may_store_hint(home, key) => {
                    self.slots.record_missing_hint(home);
                }
                None => cx.apply(key.clone(), self.local_hint(cx, home), Waiter::PutHint { op, home }),
            }
        }
    }

    /// Returns the update that stores a hint for `home` on this node. It includes the state, unless the store has issued the dot
    /// and so has the write for certain. If this node itself is that home, it needs only the state.
    fn local_hint(&self, cx: &Cx, home: NodeId) -> Update {
        let me = cx.me();
        match &self.new_state {
            Some((siblings, _)) if self.ticket.is_none() || home == me => Update::Merge {
                siblings: siblings.clone(),
                owed: (home != me).then_some(home),
                policy: cx.policy(&self.request.key),
            },
            _ => Update::Owe { home },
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
    pub fn send_without_hints(&mut self, cx: &mut Cx, op: OpId) {
        while let Some(fallback) = self.slots.next_without_hint(self.request.needs.total) {
            self.send(cx, op, fallback, None);
        }
    }

    /// Arms the timer for `at`, or for the time limit of a caller if that is earlier.
    pub fn rearm(&mut self, cx: &mut Cx, op: OpId, at: Instant) {
        cx.disarm(self.timer_at, Timer::Put(op));
        self.timer_at = self.callers.iter().map(|waiting| waiting.expires_at).fold(at, Instant::min);
        cx.arm(self.timer_at, Timer::Put(op));
    }

    pub fn fail(&mut self, cx: &mut Cx, error: &ClientError) {
        for waiting in self.callers.drain(..) {
            answer_caller(cx, waiting.caller, Err(error.clone()));
        }
    }

    pub fn check_invariants(&self, node: &Inspection, op: OpId) {
        assert!(node.has_timer(self.timer_at, Timer::Put(op)), "a put has no timer");
        assert!(node.routes_replies(op, Requester::Puts), "replies do not reach a put");
        assert!(self.callers.len() <= CALLERS_MAX, "a put has too many callers");
        for waiting in ends(&self.callers) {
            assert!(
                self.timer_at <= waiting.expires_at,
                "the timer of a put is later than a caller's time limit"
            );
        }
        if self.new_state.is_none() {
            assert!(self.tally.by().is_empty(), "a put has votes before its write is applied");
            assert!(
                node.may_await_store(|waiter| *waiter == Waiter::Put(op)),
                "a put has neither a state nor a storage request"
            );
        }
        if !node.has(Flaw::ClaimIgnoresWrap) {
            self.slots.check_invariants(self.tally.by());
        }
    }
}
