//! Passes each input to the state machine that handles it.

use alloc::sync::Arc;

use super::Machines;
use crate::anti_entropy::ExchangeServer;
use crate::boundary::{AdminOp, AdminRequest, ClientError, ClientOp, ClientRequest, InvalidRequest};
use crate::coordinator::quorum::{GetNeeds, Needs};
use crate::coordinator::{
    Caller, ConditionalPut, EmptyFallbacks, GetCaller, PutRequest, ReadPurpose, answer_caller,
};
use crate::cx::Cx;
use crate::datatype::Mutation;
use crate::deadlines::Timer;
use crate::flaw::{Flaw, UNFENCED};
use crate::id::{NodeId, OpId};
use crate::internal::Message;
use crate::key::Key;
use crate::listing::ListingError;
use crate::membership::{
    self, Cluster, Feature, Plan, PlanError, StartupState, WorkInProgress, are_equal_for_drivers,
};
use crate::message::{AntiEntropyMessage, LivenessMessage, ReapMessage, ReplicaError, ReplicaMessage};
use crate::overload::Work;
use crate::peer_requests::Requester;
use crate::replica::{Reaper, ReplicaServer, Rescue, Sweeper, Write, WriteContent};
use crate::ring::RingVersion;
use crate::time::Instant;
use crate::transit::LinkMessage;
use crate::version::{Context, Policy, Siblings, Value};

impl Machines {
    pub(super) fn start(&mut self, cx: &mut Cx) {
        self.gossip.start(cx);
        self.hints.start(cx);
        self.exchanges.on_ring_changed(cx);
        self.handoff.check_all(cx);
        Reaper::schedule_scan(cx);
        Sweeper::schedule(cx);
        self.follow_up(cx);
        self.ring = cx.env.cluster.ring.version();
    }

    /// Lets the state machines react to changes that the last input has caused in other state machines.
    pub(super) fn follow_up(&mut self, cx: &mut Cx) {
        if !self.postponed.is_empty() && self.gossip.is_ready() {
            for timer in core::mem::take(&mut self.postponed) {
                self.on_timer(cx, timer);
            }
        }
        self.reaper.follow_up(cx, &mut self.gossip);
        if core::mem::take(&mut cx.env.lone_writes.needs_save) {
            self.gossip.save(cx);
        }
        if core::mem::take(&mut cx.env.needs_recovery) {
            self.exchanges.recover(cx);
        }
        if core::mem::take(&mut cx.env.members_changed) {
            self.failure_detector.on_members_changed(cx);
            self.exchanges.schedule.on_members_changed(cx);
        }
        let counts_changed = core::mem::take(&mut cx.env.replica_counts_changed);
        if counts_changed && self.ring == cx.env.cluster.ring.version() {
            self.exchanges.on_ring_changed(cx);
        }
        if self.ring != cx.env.cluster.ring.version() {
            self.ring = cx.env.cluster.ring.version();
            self.exchanges.on_ring_changed(cx);
            self.hints.schedule_all(cx);
            self.handoff.check_all(cx);
            cx.env.may_lack_hints = true;
        }
        // A node may only report partitions for a ring version that is saved on its disk. A partition that no other
        // node holds can be complete before that, and is then reported later.
        if !self.exchanges.schedule.received.is_empty() && cx.env.cluster.has_seen(cx.me(), self.ring) {
            for partition in core::mem::take(&mut self.exchanges.schedule.received) {
                self.gossip.report_received(cx, partition);
            }
        }
    }

    pub(super) fn requests_running(&self) -> usize {
        let waiting = self.offers.waiting() + self.waiting_clients.len();
        self.gets.running() + self.puts.running() + self.forwards.running() + waiting
    }

    pub(super) fn on_client(&mut self, cx: &mut Cx, request: ClientRequest, votes: EmptyFallbacks) {
        cx.foreground_request();
        let expires_at = cx.expiry(request.timeout.unwrap_or(cx.env.config.request_timeout));
        let call = request.call;
        if request.timeout.is_some() {
            cx.env.calls_with_timeout.insert(call);
        }
        if let Err(error) = self.admit(cx) {
            return cx.reply(call, Err(error));
        }
        if self.gossip.serves(cx.env) && !self.wait_for_clocks(cx, &request, expires_at) {
            return self.serve(cx, request, votes, expires_at);
        }
        let may_serve_soon = cx.env.cluster.is_active(cx.me());
        if self.gossip.serves(cx.env)
            || (self.gossip.startup_state() == StartupState::Waiting && may_serve_soon)
        {
            self.waiting_clients.push((request, votes, expires_at));
        } else {
            cx.reply(call, Err(ClientError::NotAMember));
        }
    }

    fn serve(&mut self, cx: &mut Cx, request: ClientRequest, votes: EmptyFallbacks, expires_at: Instant) {
        let call = request.call;
        if let Err(error) = self.begin(cx, request, votes, expires_at) {
            cx.reply(call, Err(error));
        }
    }

    pub(super) fn admit(&self, cx: &Cx) -> Result<(), ClientError> {
        let config = &cx.env.config;
        if self.requests_running() >= config.requests_max as usize {
            Err(ClientError::Overloaded { limit: config.requests_max })
        } else if !cx.storage_has_room() {
            Err(ClientError::Overloaded { limit: config.storage_inflight_max })
        } else {
            Ok(())
        }
    }

    fn begin(
        &mut self,
        cx: &mut Cx,
        request: ClientRequest,
        votes: EmptyFallbacks,
        expires_at: Instant,
    ) -> Result<(), ClientError> {
        let ClientRequest { call, request, key, op, .. } = request;
        if !cx.env.cluster.has_type(key.bucket_type()) {
            return Err(ClientError::NoType);
        }
        let props = cx.effective_props(&key);
        let (write, options) = match op {
            ClientOp::Get(options) => {
                let needs = GetNeeds::of(&options, &cx.props_of_get(&key))?;
                self.gets.admit(cx, &key, needs.needs)?;
                self.gets.start(cx, GetCaller::Client(call, votes), key, needs, expires_at);
                return Ok(());
            }
            ClientOp::Put { mut context, value, options } => {
                // Earlier releases never prune the attempt entries of a data type.
                let rule = if props.datatype.is_some() { Feature::Leases } else { Feature::NumberedAttempts };
                if context.0.attempt_of(request) > 0 && !cx.env.cluster.has_feature(rule) {
                    context = context.without_attempt(request);
                }

                let written_at = context.write_time(cx.now.wall);
                let ttl =
                    if matches!(value, Value::Tombstone) { 0 } else { options.ttl.unwrap_or(props.ttl) };
                let expiry = cx.expiry_after(ttl);
                (Write { request, context, value: value.into(), written_at, expiry }, options)
            }
            ClientOp::Update { op, context, options } => {
                let (context, attempt) = Context::split_attempt(context, request);
                let is_useful =
                    |_: &Context| op.has_increment() && cx.env.cluster.has_feature(Feature::Leases);
                let attempt = attempt.filter(is_useful).unwrap_or_default();
                let value = WriteContent::Changed(Arc::new(Mutation { op, context }));
                let expiry = cx.expiry_after(options.ttl.unwrap_or(props.ttl));
                // A coordinator of an earlier release lets the stored value expire by this time.
                let written_at = cx.cluster_time().for_reads;
                (Write { request, context: attempt, value, written_at, expiry }, options)
            }
            ClientOp::Merge { siblings, options } => {
                let needs = Needs::of_write(&options, &props)?;
                return self.puts.merge(cx, (call, request), (key, siblings), needs, expires_at);
            }
        };
        let needs = Needs::of_write(&options, &props)?;
        let put = PutRequest {
            cluster_n: Some(cx.n()),
            ..PutRequest::new(key, Arc::new(write), needs, expires_at)
        };
        Self::check_data_type(cx, &put)?;
        let caller = Caller::Client(call);
        if let Some(condition) = options.condition.filter(|_| !self.puts.knows(&put)) {
            let waiting = ConditionalPut::new(caller, ReadPurpose::Condition(condition), put);
            return self.read_for_put(cx, waiting, expires_at);
        }
        self.coordinate_or_forward(cx, caller, put);
        Ok(())
    }

    /// Refuses a change of a data type in a bucket that drops siblings. A data type merges all siblings, so such a
    /// bucket would lose changes.
    pub(super) fn check_data_type(cx: &Cx, put: &PutRequest) -> Result<(), InvalidRequest> {
        match put.write.value {
            WriteContent::Changed(_) if cx.policy(&put.key) != Policy::KeepSiblings => {
                Err(InvalidRequest::OneValue)
            }
            _ => Ok(()),
        }
    }

    pub(super) fn coordinate_or_forward(&mut self, cx: &mut Cx, caller: Caller, put: PutRequest) {
        let is_home = cx.read_homes(&put.key, put.needs.n).contains(&cx.me());
        if !is_home {
            let returned_put = self.forwards.start(cx, caller, put);
            self.coordinate_returned_put(cx, returned_put);
        } else if self.may_coordinate(cx, &put) {
            self.coordinate(cx, caller, put);
        } else {
            self.coordinate_elsewhere_first(cx, caller, put);
        }
    }

    pub(super) fn coordinate_elsewhere_first(&mut self, cx: &mut Cx, caller: Caller, put: PutRequest) {
        let returned_put = self.forwards.start_elsewhere_first(cx, caller, put);
        self.coordinate_returned_put(cx, returned_put);
    }

    /// Returns whether this node has memory for the put, and a store that keeps up. If it already coordinates the put, it needs
    /// neither.
    pub(super) fn may_coordinate(&self, cx: &Cx, put: &PutRequest) -> bool {
        let keeps_up = !cx.storage_is_stalled() && cx.admits_update(&put.key, Work::New);
        (cx.storage_has_room_for_values() && keeps_up) || self.puts.knows(put)
    }

    pub(super) fn coordinate_returned_put(
        &mut self,
        cx: &mut Cx,
        returned_put: Option<(Caller, PutRequest)>,
    ) {
        let Some((caller, put)) = returned_put else { return };
        if (cx.storage_is_far_behind() || !cx.admits_update(&put.key, Work::New)) && !self.puts.knows(&put) {
            let error = put.unless_in_doubt(cx.too_many_values());
            return answer_caller(cx, caller, Err(error));
        }
        self.coordinate(cx, caller, put);
    }

    /// Rejects the waiting client requests if the drivers' metadata is no longer the same as in `known`. The driver has
    /// admitted these clients on the basis of the old metadata, and might not admit them again: a node on a new disk,
    /// for example, knows no users.
    fn reject_waiting_clients(&mut self, cx: &mut Cx, known: &Cluster) {
        if !self.waiting_clients.is_empty()
            && !are_equal_for_drivers(&cx.env.cluster.metadata, &known.metadata)
        {
            for (request, ..) in self.waiting_clients.drain(..) {
                cx.reply(request.call, Err(ClientError::NotAMember));
            }
        }
    }

    /// Serves the waiting client requests if this node is ready now. Those whose time is up fail with a timeout.
    fn serve_waiting_clients(&mut self, cx: &mut Cx) {
        let now = cx.time();
        for (request, ..) in self.waiting_clients.extract_if(.., |(.., expires_at)| *expires_at <= now) {
            cx.reply(request.call, Err(ClientError::Timeout { needed: 1, got: 0 }));
        }
        if !self.waiting_clients.is_empty() && self.gossip.serves(cx.env) {
            for (request, votes, expires_at) in core::mem::take(&mut self.waiting_clients) {
                if self.wait_for_clocks(cx, &request, expires_at) {
                    self.waiting_clients.push((request, votes, expires_at));
                } else {
                    self.serve(cx, request, votes, expires_at);
                }
            }
        }
    }

    pub(super) fn on_admin(&mut self, cx: &mut Cx, AdminRequest { call, op }: AdminRequest) {
        if !self.gossip.serves(cx.env) {
            return membership::admin_reply(cx, call, Err(PlanError::NotAMember));
        }
        let is_kept =
            !matches!(op, AdminOp::Stage { .. } | AdminOp::StageN { .. } | AdminOp::Clear | AdminOp::Plan);
        let me = cx.me();
        let flaw = cx.env.config.flaw;
        match self.gossip.change(cx, |cluster| administer(cluster, me, op, flaw)) {
            Ok(plan) if is_kept => self.gossip.answer_when_saved(cx, call, plan),
            result => membership::admin_reply(cx, call, result),
        }
    }

    pub(super) fn on_peer(&mut self, cx: &mut Cx, from: NodeId, mut message: Message) {
        // Ignore nodes that have left the cluster: their data may be older than what has been reaped since. If this
        // node itself has left, it must not store anything, because it could not hand that over to another node.
        let cluster = &cx.env.cluster;
        let is_gone =
            (cluster.is_gone(from) && !Rescue::accept(from, &mut message)) || cluster.is_gone(cx.me());
        if is_gone && !matches!(message, Message::Membership(_)) {
            return;
        }
        // These reports do not come from the peer, so they are no sign of life.
        if !matches!(message, Message::Link(LinkMessage::RoundTrip(_) | LinkMessage::Connected(_))) {
            cx.end_suspicion(from);
        }
        match message {
            Message::Link(LinkMessage::RoundTrip(time)) => cx.env.liveness.set_round_trip(from, time),
            Message::Link(LinkMessage::Connected(is_connected)) => cx.on_connected(from, is_connected),
            Message::Link(LinkMessage::InTransit { ops }) => {
                ops.into_iter().for_each(|op| self.on_in_transit(cx, from, op));
            }
            Message::Swim(payload) => self.failure_detector.on_message(cx, from, &payload),
            Message::Replica(message) => self.on_replica(cx, from, message),
            Message::Forward(message) => self.on_forward(cx, from, message),
            // A home that recovers must not become whole without the writes that only this store may have, so it gets no answer.
            Message::AntiEntropy(message) => {
                if self.gossip.is_ready() && self.gossip.has_compared_with(cx, from) {
                    self.on_anti_entropy(cx, from, message);
                }
            }
            Message::Membership(message) => {
                let known = Arc::clone(&cx.env.cluster);
                let was_compared = self.gossip.is_compared_with(cx.env, from);
                self.gossip.on_message(cx, from, message);
                if !was_compared && self.gossip.is_compared_with(cx.env, from) {
                    self.gets.read_again_from(cx, from);
                }
                self.start_over_when_safe(cx);
                self.reject_waiting_clients(cx, &known);
                self.serve_waiting_clients(cx);
            }
            Message::Liveness(LivenessMessage::Ping) => {
                cx.send(from, Message::Liveness(LivenessMessage::Pong));
            }
            Message::Reap(message) if self.gossip.is_ready() => self.on_reap(cx, from, message),
            Message::Lease(message) if self.gossip.is_ready() => self.on_lease(cx, from, message),
            Message::Reap(_) | Message::Lease(_) | Message::Liveness(LivenessMessage::Pong) => {}
            Message::Coverage(message) => self.on_listing_message(cx, from, message),
        }
    }

    /// Returns the reply to reads while this node does not take part. A node that has just started will soon take part,
    /// with all its data. A home that fetches data must ask it again, instead of continuing without that data.
    fn reason_against_reads(&self) -> ReplicaError {
        match self.gossip.startup_state() {
            StartupState::Yielding => ReplicaError::Recovering,
            StartupState::Waiting | StartupState::Ready => ReplicaError::Overloaded,
        }
    }

    fn on_replica(&mut self, cx: &mut Cx, from: NodeId, message: ReplicaMessage) {
        // Exchanges send `Read`, and handoff sends `Confirm`. A write of a client looks like that of a hint or a repair.
        if matches!(message, ReplicaMessage::ReadDigest { .. } | ReplicaMessage::Write { .. }) {
            cx.foreground_request();
        }
        if let ReplicaMessage::ReadReply { result: Err(ReplicaError::Overloaded), .. }
        | ReplicaMessage::WriteReply { result: Err(ReplicaError::Overloaded), .. } = message
        {
            cx.env.retry_budget.on_refusal(cx.now.monotonic, cx.env.config.storage_wait_max);
        }
        let is_ready = self.gossip.is_ready();
        match message {
            // This node may not know yet whether its disk is an old copy. Until then, its data must not count as a vote,
            // and new data could be moved away with the old copy.
            ReplicaMessage::Read { op, .. } | ReplicaMessage::ReadDigest { op, .. }
                if !is_ready || !self.gossip.has_compared_with(cx, from) =>
            {
                ReplicaServer::read_reply(cx, from, op, Err(self.reason_against_reads()));
            }
            ReplicaMessage::Write { op, .. } | ReplicaMessage::Confirm { op, .. } if !is_ready => {
                ReplicaServer::write_reply(cx, from, op, Err(ReplicaError::Overloaded));
            }
            ReplicaMessage::Read { op, key } => ReplicaServer::on_read(cx, from, op, key, None),
            ReplicaMessage::ReadDigest { op, key, digest_reply_bytes_min } => {
                // Earlier releases do not have this setting, and take the message for a `Read`. Their recordings must give the
                // same outputs.
                let sends_digests = cx.env.config.digest_reply_bytes_min.is_some();
                let bytes_min = sends_digests.then_some(digest_reply_bytes_min);
                ReplicaServer::on_read(cx, from, op, key, bytes_min);
            }
            ReplicaMessage::Write { op, ref key, fence, .. }
                if ReplicaServer::is_fenced(cx, from, op, key, fence) => {}
            ReplicaMessage::Write { op, key, siblings, owed: hint_home, fence } => {
                if fence != UNFENCED {
                    self.gossip.adopt_fence(cx, from, fence);
                }
                if hint_home.is_none() && !cx.is_home(&key) {
                    let partition = cx.env.cluster.ring.partition(key.token());
                    self.handoff.schedule_check(cx, partition);
                }
                self.puts.record_remote(cx, &key, &siblings);
                ReplicaServer::on_write(cx, from, op, key, siblings, hint_home);
            }
            ReplicaMessage::Confirm { op, key, digest } => {
                ReplicaServer::on_confirm(cx, from, op, key, digest);
            }
            // The peer's vote would make a value of this node look current, which may have been deleted and reaped.
            ReplicaMessage::ReadReply { op, result: Ok(_) } | ReplicaMessage::DigestReply { op, .. }
                if !self.gossip.has_compared_with(cx, from) && self.gets.contains(op) => {}
            ReplicaMessage::ReadReply { op, result } => self.on_read_reply(cx, from, op, result),
            ReplicaMessage::DigestReply { op, digest } => {
                let checked = self.gets.on_digest_reply(cx, from, op, digest);
                self.on_put_checked(cx, checked);
            }
            ReplicaMessage::WriteReply { op, result } => self.on_write_reply(cx, from, op, result),
            ReplicaMessage::Held { op, mark } => {
                cx.env.marks.note(from, mark);
                self.on_write_reply(cx, from, op, Ok(()));
            }
        }
    }

    fn on_read_reply(&mut self, cx: &mut Cx, from: NodeId, op: OpId, result: Result<Siblings, ReplicaError>) {
        match cx.env.peer_requests.on_reply(op) {
            Some(Requester::Gets) => {
                let checked = self.gets.on_read_reply(cx, from, op, result);
                self.on_put_checked(cx, checked);
            }
            Some(Requester::Forwards) => {
                let orphan = result.ok().and_then(|state| self.forwards.on_read_reply(cx, from, op, state));
                if let Some((caller, put, state, dot)) = orphan {
                    self.puts.adopt(cx, caller, put, state, dot);
                }
            }
            Some(Requester::Exchanges) => self.exchanges.on_read_reply(cx, op, result),
            Some(Requester::Rebuilder) => self.rebuilder.on_read_reply(cx, from, op, result),
            None => self.gets.on_late_reply(cx, from),
            _ => {}
        }
    }

    fn on_write_reply(&mut self, cx: &mut Cx, from: NodeId, op: OpId, result: Result<(), ReplicaError>) {
        if let Err(ReplicaError::Fenced(fence)) = result {
            self.gossip.adopt_fence(cx, from, fence);
        }
        match cx.env.peer_requests.on_reply(op) {
            Some(Requester::Puts) => self.puts.on_write_reply(cx, from, op, result),
            Some(Requester::Hints(home)) => self.hints.on_write_reply(cx, home, op, result),
            Some(Requester::Exchanges) => self.exchanges.on_write_reply(cx, op),
            Some(Requester::Handoff) => self.handoff.on_write_reply(cx, from, op, result),
            Some(Requester::Rescue) if result.is_ok() => self.on_write_rescued(cx, op),
            _ => {}
        }
    }

    fn on_anti_entropy(&mut self, cx: &mut Cx, from: NodeId, message: AntiEntropyMessage) {
        match message {
            AntiEntropyMessage::Differ { op, nodes } => self.exchanges.on_differ(cx, from, op, &nodes),
            AntiEntropyMessage::KeysDiffer { op, keys } => self.exchanges.on_keys_differ(cx, from, op, keys),
            question => ExchangeServer::on_question(cx, from, question),
        }
    }

    fn on_reap(&mut self, cx: &mut Cx, from: NodeId, message: ReapMessage) {
        match message {
            ReapMessage::Ask { op, keys, fence } => {
                self.gossip.adopt_fence(cx, from, fence);
                self.reaper.on_ask(cx, from, op, keys, fence);
            }
            ReapMessage::Agree { op, keys, fence } => self.reaper.on_agree(cx, from, op, &keys, fence),
            ReapMessage::Drop { keys } => self.reaper.on_drop(cx, keys),
        }
    }

    /// Returns whether an operation in progress on this node could still send or store an older state of `key`.
    pub(super) fn is_in_use(&self, cx: &Cx, key: &Key) -> bool {
        self.gets.is_running(key)
            || self.puts.is_running(key)
            || self.forwards.is_running(key)
            || self.exchanges.is_running(key)
            || self.handoff.is_running(key)
            || self.rebuilder.is_running(key)
            || cx.env.pending_storage.is_updating(key)
    }

    /// Returns the oldest ring version that an unanswered request uses.
    pub(super) fn oldest_ring(&self) -> Option<RingVersion> {
        [self.gets.oldest_ring(), self.puts.oldest_ring()].into_iter().flatten().min()
    }

    /// A put moves to a new ring, but keeps its quorum. So it must end before the cluster relies on another N.
    fn has_put_of_other_n(&self, cx: &Cx) -> bool {
        let mut puts =
            self.puts.unanswered().chain(self.forwards.requests()).chain(self.gets.conditional_puts());
        puts.any(|put| put.cluster_n.is_some_and(|n| n != cx.n()))
    }

    pub(super) fn on_timeout(&mut self, cx: &mut Cx) {
        while let Some(timer) = cx.env.deadlines.pop_due(cx.now.monotonic) {
            self.on_timer(cx, timer);
        }
    }

    fn on_timer(&mut self, cx: &mut Cx, timer: Timer) {
        match timer {
            Timer::Hints(_)
            | Timer::AntiEntropy
            | Timer::Handoff
            | Timer::Reap
            | Timer::ReapMore
            | Timer::Rebuild
            | Timer::Expiry
                if !self.gossip.is_ready() =>
            {
                self.postponed.push(timer);
            }
            Timer::Get(op) => {
                let checked = self.gets.on_timer(cx, op);
                self.on_put_checked(cx, checked);
            }
            Timer::Hedge(op) => self.gets.on_hedge(cx, op),
            Timer::GetState(op) => {
                let checked = self.gets.on_late_state(cx, op);
                self.on_put_checked(cx, checked);
            }
            Timer::Put(op) => {
                for (caller, put) in self.puts.on_timer(cx, op) {
                    self.coordinate_elsewhere_first(cx, caller, put);
                }
            }
            Timer::Offer(ticket) => drop(self.offers.remove(cx, ticket)),
            Timer::Forward(op) => {
                let returned_put = self.forwards.on_timer(cx, op);
                self.coordinate_returned_put(cx, returned_put);
            }
            Timer::Hints(home) => self.hints.on_timer(cx, home),
            Timer::AntiEntropy => self.exchanges.on_timer(cx),
            Timer::Swim(timer) => self.failure_detector.on_timer(cx, timer),
            Timer::Handoff => self.handoff.on_timer(cx),
            Timer::Reap => self.reaper.on_timer(cx),
            Timer::ReapMore => self.reaper.on_budget(cx),
            Timer::Expiry => Sweeper::on_timer(cx),
            Timer::Clocks => {
                self.clocks_timer_at = None;
                self.serve_waiting_clients(cx);
            }
            Timer::Rebuild => self.rebuilder.on_timer(cx),
            Timer::Gossip => {
                let has_handed_over = self.handoff.is_idle() && cx.env.hint_totals.totals().is_empty();
                cx.env.may_lack_hints &= !has_handed_over;
                let work = WorkInProgress {
                    oldest_ring: self
                        .has_put_of_other_n(cx)
                        .then(RingVersion::default)
                        .or_else(|| self.oldest_ring()),
                    has_puts: self.puts.running() + self.forwards.running() + self.offers.waiting() > 0
                        || self.gets.conditional_puts().next().is_some(),
                    is_drained: has_handed_over && cx.env.pending_storage.has_only_routine_scans(),
                };
                self.gossip.on_timer(cx, work);
                self.serve_waiting_clients(cx);
            }
            Timer::Probe => membership::on_probe_timer(cx),
            Timer::Listing(call) => self.listings.end(cx, call, ListingError::Timeout),
            Timer::ListingPage(op) => self.listings.on_page_timeout(cx, op),
        }
    }
}

/// Returns a plan only for the operations that stage, show or commit membership changes.
fn administer(
    cluster: &mut Cluster,
    me: NodeId,
    op: AdminOp,
    flaw: Option<Flaw>,
) -> Result<Option<Plan>, PlanError> {
    match op {
        AdminOp::Stage { node, change } => {
            cluster.stage(me, node, change)?;
            return Ok(cluster.plan().ok());
        }
        AdminOp::StageN { n } => {
            cluster.stage_n(me, n)?;
            return Ok(cluster.plan().ok());
        }
        AdminOp::Cancel { dead } => cluster.cancel(&dead)?,
        AdminOp::Clear => cluster.clear(me),
        AdminOp::Plan => return cluster.plan().map(Some),
        AdminOp::Commit { shown } => return cluster.commit(me, shown.as_ref(), flaw).map(Some),
        AdminOp::SetProps { bucket, props } => cluster.set_props(me, bucket, props)?,
        AdminOp::ResetProps { bucket } => cluster.reset_props(me, &bucket),
        AdminOp::CreateType { name, props } => {
            cluster.create_type(me, name, props).map_err(PlanError::Type)?;
        }
        AdminOp::ActivateType { name } => cluster.activate_type(&name).map_err(PlanError::Type)?,
        AdminOp::SetTypeProps { name, props } => {
            cluster.set_type_props(me, &name, props).map_err(PlanError::Type)?;
        }
        AdminOp::SetMetadata { changes } => {
            cluster.set_metadata(me, changes).map_err(PlanError::Metadata)?;
        }
    }
    Ok(None)
}
