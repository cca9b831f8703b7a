//! Coordinates gets (sections 4.5 and 4.8 of the Dynamo paper). The coordinator sends a read to all N homes, responds
//! when R nodes have replied, and repairs outdated homes afterwards. A [read policy](crate::read_policy) can delay some
//! of these reads.
//!
//! Any node can coordinate a get. The coordinator also reads from suspected homes, because a reply would prove that
//! they are alive, but it reads from a fallback at the same time. The reply of a fallback counts at once if it contains a
//! copy of the key. "Not found" from a node that was never a home proves nothing, and only [fills](shortfall) a quorum.
//!
//! Large values are transferred only once if all nodes hold the same. The coordinator reads its own copy, or asks one home
//! for its state, and the others for digests. A digest counts as soon as another node has sent the state with this digest.
//! If no node has, the coordinator requests the state from a node that has sent the digest ([`digests`](super::digests)).
//!
//! R replies are not always enough, because the keys of a bucket can have fewer homes than the cluster's N, and this
//! number can change ([`Props::n_val`](crate::bucket::Props::n_val)):
//!
//! - If a key has fewer than N homes, the coordinator reads from the other homes of its partition before it responds
//!   "not found". One of them may have been a fallback for a home that was down, or a home when the key was written.
//! - If the number of homes may have changed, a majority of the present homes may miss what a majority of the earlier
//!   ones has acknowledged. Therefore, for every number that the key may have had, enough of those homes must have
//!   replied, too.
//!
//! In both cases, the coordinator does not wait for a node that is suspected, or that has not replied within
//! [`Config::replica_timeout`](crate::Config).
//!
//! A get whose quorum is not met ends when no node is left that could complete it. It still waits for a node that is
//! slow, but not for one that has long been silent. While it waits, it asks again, because a message may have been lost.

mod invariants;
mod planted_bugs;
mod shortfall;
mod transit;

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::ops::RangeInclusive;
use core::time::Duration;

use super::conditional::{ConditionalPut, ReadPurpose};
use super::digests::{ExpectedReply, states_to_request};
use super::put::PutRequest;
use super::quorum::{GetNeeds, Needs, NotFoundRules, Role, Tally};
use super::read_plans;
use crate::boundary::{Answer, ClientError};
use crate::cx::Cx;
use crate::deadlines::Timer;
use crate::deque_map::DequeMap;
use crate::flaw::Flaw;
use crate::id::{CallId, NodeId, OpId};
use crate::internal::{Event, Message, StorageOp, Update};
use crate::key::Key;
use crate::message::{LivenessMessage, ReplicaError, ReplicaMessage};
use crate::peer_requests::Requester;
use crate::pending_storage::Waiter;
use crate::read_policy::{PlannedRead, ReadOutcome, ReadPolicy};
use crate::replica::ReplicaServer;
use crate::ring::RingVersion;
use crate::storage::StorageError;
use crate::time::Instant;
use crate::version::{Digest, Policy, Siblings};

/// A node has at least this time to send its state before another node with the same digest is asked.
const STATE_WAIT_MIN: Duration = Duration::from_millis(2);

#[derive(Debug, Default)]
pub(crate) struct Gets {
    running: DequeMap<OpId, Box<Get>>,
    /// The last time at which each peer has refused a read.
    refused_at: BTreeMap<NodeId, Instant>,
    /// The last time at which each peer has replied to a read that was over.
    late_at: BTreeMap<NodeId, Instant>,
}

#[derive(Debug)]
struct Get {
    key: Key,
    /// The ring version that determined the homes.
    ring: RingVersion,
    /// `None`: the response was sent.
    caller: Option<GetCaller>,
    tally: Tally,
    not_found: NotFoundRules,
    /// The policy by which `merged` was made.
    policy: Policy,
    reads: Vec<ReplicaRead>,
    /// The homes that the read policy lets wait, in the order in which they are asked.
    delayed: Vec<PlannedRead>,
    hedge_at: Option<Instant>,
    /// The home that is asked for its state although it may be large. `None`: this node reads its own copy, or no home is
    /// available.
    source: Option<NodeId>,
    /// The time that a node has to send its state: twice the time that the slowest digest took.
    state_wait: Duration,
    state_due_at: Option<Instant>,
    /// The fallbacks that were not asked yet, in the order of the preference list.
    fallbacks: Vec<NodeId>,
    /// All N homes of the partition, if the key may have or have had fewer. The first ones are those of the key.
    partition_homes: Vec<NodeId>,
    /// The numbers of homes with which the key may have been written. `None`: it has always had the present one.
    home_counts: Option<RangeInclusive<u8>>,
    merged: Siblings,
    started_at: Instant,
    /// The time at which overdue reads were last sent.
    asked_at: Instant,
    expires_at: Instant,
    timer_at: Instant,
}

#[derive(Debug)]
struct ReplicaRead {
    node: NodeId,
    role: Role,
    /// The time of the last request to the node.
    sent_at: Instant,
    /// The request is overdue once it has exceeded the replica timeout.
    is_overdue: bool,
    /// This is true if the request was for the node's state, whatever its size.
    needs_state: bool,
    /// The digest that the node has sent instead of its state.
    digest: Option<Digest>,
    /// The node's state, or its error. If the node has only sent a digest, another node has sent the state.
    reply: Option<Result<Siblings, ReplicaError>>,
}

impl ReplicaRead {
    /// Returns whether the get should wait for a reply that it does not strictly need.
    fn may_reply(&self, cx: &Cx) -> bool {
        self.reply.is_none() && !self.is_silent(cx) && !self.is_suspected(cx)
    }

    fn is_silent(&self, cx: &Cx) -> bool {
        cx.time().since(self.sent_at) >= cx.env.config.replica_timeout
    }

    fn is_suspected(&self, cx: &Cx) -> bool {
        self.node != cx.me() && cx.env.is_unavailable(self.node)
    }

    fn is_pending(&self) -> bool {
        self.reply.is_none() && (self.needs_state || self.digest.is_none())
    }

    /// Returns what the get can expect from this node, if a state is late after `state_wait`.
    fn expected(&self, now: Instant, state_wait: Duration) -> ExpectedReply {
        match self.digest {
            _ if self.reply.is_some() => ExpectedReply::Other,
            digest if self.needs_state && now.since(self.sent_at) < state_wait => {
                ExpectedReply::State(digest)
            }
            Some(digest) if !self.needs_state => ExpectedReply::Nothing(digest),
            _ => ExpectedReply::Other,
        }
    }
}

/// The weight of fallbacks that do not have the key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum EmptyFallbacks {
    MayFill,
    NeverCount,
}

#[derive(Clone, Debug)]
pub(crate) enum GetCaller {
    Client(CallId, EmptyFallbacks),
    /// A conditional put, which continues if the result meets its condition, or a change of a data type, which is
    /// applied again to the result.
    Condition(Box<ConditionalPut>),
}

/// A put whose get has finished, with the result of that get. `None`: the get has not finished yet, or it is the get of
/// a client.
pub(crate) type CheckedPut = Option<(Box<ConditionalPut>, Result<Answer, ClientError>)>;

impl Gets {
    pub fn running(&self) -> usize {
        self.running.len()
    }

    /// Returns the oldest ring version that a get without a response uses.
    pub fn oldest_ring(&self) -> Option<RingVersion> {
        self.running.values().filter(|get| get.caller.is_some()).map(|get| get.ring).min()
    }

    pub fn conditional_puts(&self) -> impl Iterator<Item = &PutRequest> {
        self.running.values().filter_map(|get| {
            if let GetCaller::Condition(it) = get.caller.as_ref()? { Some(&it.put) } else { None }
        })
    }

    pub fn key_of(&self, op: OpId) -> Option<Key> {
        self.running.get(&op).map(|get| get.key.clone())
    }

    /// Includes gets that have responded, because they may still repair an outdated home.
    pub fn is_running(&self, key: &Key) -> bool {
        self.running.values().any(|get| get.key == *key)
    }

    /// Refuses a get at once if this node is behind, and too many of the homes are refusing reads. The others would read in vain.
    pub fn admit(&self, cx: &Cx, key: &Key, needs: Needs) -> Result<(), ClientError> {
        if !cx.has_backlog() || cx.storage_is_stalled() {
            return Ok(());
        }
        let hold_time = cx.env.config.storage_wait_max.unwrap_or_default() / 8;
        let refuses = |home: NodeId| {
            if home == cx.me() {
                !cx.admits_read(key)
            } else {
                self.refused_at.get(&home).is_some_and(|at| cx.time().since(*at) < hold_time)
            }
        };
        let refusals = cx.read_homes(key, needs.n).iter().filter(|home| refuses(**home)).count();
        if shortfall::are_too_many(refusals, needs) { Err(cx.too_many_values()) } else { Ok(()) }
    }

    pub fn start(
        &mut self,
        cx: &mut Cx,
        caller: GetCaller,
        key: Key,
        get_needs: GetNeeds,
        expires_at: Instant,
    ) {
        let op = cx.next_request(Requester::Gets);
        cx.env.retry_budget.on_request();
        let GetNeeds { needs, not_found } = get_needs;
        let list = cx.preference_list(&key, needs.n);
        let home_counts = home_counts(cx, &key, needs.n);
        let has_other_homes = needs.n < cx.env.cluster.homes_per_get() || home_counts.is_some();
        let has_policy = cx.env.config.read_policy != ReadPolicy::AllAtOnce
            && matches!(caller, GetCaller::Client(..))
            && !has_other_homes;
        let mut delayed = if has_policy { read_plans::plan(cx, op, list.homes(), needs) } else { Vec::new() };
        delayed.retain(|read| !read.after.is_zero());
        let is_first = |home: &NodeId| delayed.iter().all(|read| read.home != *home);
        let mut first_homes = list.homes().iter().copied().filter(is_first);
        let reads_own_copy = first_homes.clone().any(|home| home == cx.me()) && cx.admits_read(&key);
        let source =
            first_homes.find(|home| !reads_own_copy && *home != cx.me() && !cx.env.is_unavailable(*home));
        let mut get = Get {
            ring: cx.env.cluster.ring.version(),
            caller: Some(caller),
            tally: Tally::new(needs),
            not_found,
            policy: cx.policy(&key),
            reads: Vec::with_capacity(usize::from(needs.n)),
            delayed,
            hedge_at: None,
            source,
            state_wait: STATE_WAIT_MIN,
            state_due_at: None,
            fallbacks: if needs.sloppy { list.fallbacks().to_vec() } else { Vec::new() },
            partition_homes: if has_other_homes {
                cx.read_homes(&key, cx.env.cluster.homes_per_get()).to_vec()
            } else {
                Vec::new()
            },
            home_counts,
            merged: Siblings::default(),
            key,
            started_at: cx.time(),
            asked_at: cx.time(),
            expires_at,
            timer_at: expires_at.min(cx.time() + cx.env.config.replica_timeout),
        };
        for &home in list.homes() {
            if get.delayed.iter().all(|read| read.home != home) {
                get.read_from_home(cx, op, home);
            }
        }
        get.send_delayed_reads(cx, op);
        if let Some(counts) = &get.home_counts {
            get.read_from_first_homes(cx, op, *counts.end());
        }
        if get.catches_up() {
            get.read_from_fallback(cx, op);
        }
        cx.arm(get.timer_at, Timer::Get(op));
        self.running.insert(op, Box::new(get));
    }

    pub fn on_local_read(
        &mut self,
        cx: &mut Cx,
        op: OpId,
        result: Result<Siblings, StorageError>,
    ) -> CheckedPut {
        let me = cx.me();
        let get = self.running.get(&op)?;
        let result = ReplicaServer::unless_recovering(cx, &get.key, result.map_err(ReplicaError::Storage));
        self.on_read_reply(cx, me, op, result)
    }

    pub fn on_read_reply(
        &mut self,
        cx: &mut Cx,
        from: NodeId,
        op: OpId,
        result: Result<Siblings, ReplicaError>,
    ) -> CheckedPut {
        let get = self.running.get_mut(&op)?;
        let now = cx.time();
        if let Some(sent_at) = get.pending_since(from) {
            cx.env.read_planner.add_latency(from, result.is_ok().then(|| now.since(sent_at)));
        }
        let outcome = if result.is_ok() { ReadOutcome::Answered } else { ReadOutcome::Failed };
        cx.env.read_planner.end_read(now, op, from, outcome);
        match (get.pending_since(from), &result) {
            (Some(sent_at), Err(ReplicaError::Overloaded)) => cx.foreground_failure(sent_at),
            (Some(sent_at), _) => cx.foreground_access(sent_at),
            (None, _) => {}
        }
        if result == Err(ReplicaError::Overloaded)
            && get.reads.iter().any(|read| (read.node, read.role) == (from, Role::Home))
        {
            self.refused_at.insert(from, cx.time());
        }
        if result.is_err() && cx.has(Flaw::ErrorsAreVotes) {
            get.tally.add_vote(from, Role::Home);
        }
        get.add_reply(from, result);
        self.advance(cx, op)
    }

    /// Repeats the open reads of `node`, whose replies have not counted so far.
    pub fn read_again_from(&self, cx: &mut Cx, node: NodeId) {
        for (&op, get) in self.running.iter() {
            if get.reads.iter().any(|read| read.node == node && read.is_pending()) {
                cx.send(node, Message::Replica(ReplicaMessage::Read { op, key: get.key.clone() }));
            }
        }
    }

    pub fn on_late_reply(&mut self, cx: &Cx, from: NodeId) {
        self.late_at.insert(from, cx.time());
    }

    pub fn on_digest_reply(&mut self, cx: &mut Cx, from: NodeId, op: OpId, digest: Digest) -> CheckedPut {
        if !self.contains(op) {
            self.on_late_reply(cx, from);
        }
        let get = self.running.get_mut(&op)?;
        let now = cx.time();
        if let Some(sent_at) = get.pending_since(from) {
            cx.foreground_access(sent_at);
            cx.env.read_planner.add_latency(from, Some(now.since(sent_at)));
        }
        let read = get.reads.iter_mut().find(|read| read.node == from && read.is_pending())?;
        if read.needs_state {
            // This is a repeated reply to an earlier request.
            return None;
        }
        cx.env.read_planner.end_read(now, op, from, ReadOutcome::Answered);
        read.digest = Some(digest);
        get.state_wait = get.state_wait.max(2 * cx.time().since(read.sent_at));
        self.advance(cx, op)
    }

    /// Asks another node with the same digest for its state, because the first one has not sent it in time.
    pub fn on_late_state(&mut self, cx: &mut Cx, op: OpId) -> CheckedPut {
        self.running.get_mut(&op)?.state_due_at = None;
        self.advance(cx, op)
    }

    pub fn on_hedge(&mut self, cx: &mut Cx, op: OpId) {
        if let Some(get) = self.running.get_mut(&op) {
            get.send_delayed_reads(cx, op);
        }
    }

    pub fn on_timer(&mut self, cx: &mut Cx, op: OpId) -> CheckedPut {
        let has_room = self.running.len() < cx.env.config.requests_max as usize / 8;
        let get = self.running.get_mut(&op)?;
        get.follow_policy(cx);
        let timeouts = get.record_timeouts(cx, op);
        if get.caller.is_none() {
            // A state that was requested because of its digest may still be on its way. Without it, the homes that are
            // behind would not be repaired. Nor would a home that is always late, because it is distant.
            let is_distant = |node| {
                self.late_at
                    .get(&node)
                    .is_some_and(|at| cx.time().since(*at) < 4 * cx.env.config.request_timeout)
                    && !cx.env.liveness.ignores_pings(node)
            };
            let is_expected = |read: &ReplicaRead| {
                read.may_reply(cx) || (has_room && read.is_pending() && is_distant(read.node))
            };
            if cx.time() < get.expires_at && get.reads.iter().any(is_expected) {
                get.timer_at = get.expires_at.min(cx.time() + cx.env.config.replica_timeout);
                cx.arm(get.timer_at, Timer::Get(op));
            } else {
                self.finish(cx, op);
            }
            return None;
        }
        if cx.time() >= get.expires_at {
            let result = get.result_at_timeout(cx);
            let checked = get.respond(cx, result);
            self.finish(cx, op);
            return checked;
        }
        // A get with a long timeout must not hold up a ring change.
        let is_overdue = cx.time().since(get.started_at) >= cx.env.config.request_timeout;
        if is_overdue && get.ring != cx.env.cluster.ring.version() {
            let caller = get.caller.take()?;
            let key = get.key.clone();
            let expires_at = get.expires_at;
            let needs = GetNeeds { needs: get.tally.needs(), not_found: get.not_found };
            self.finish(cx, op);
            self.start(cx, caller, key, needs, expires_at);
            return None;
        }
        get.send_delayed_reads(cx, op);
        get.ask_again(cx, op);
        get.fill_quorum(cx);
        for node in timeouts {
            if !get.tally.is_met() && (get.is_urgent(cx) || cx.may_replace(node)) {
                get.read_from_fallback(cx, op);
            }
        }
        get.timer_at = get.expires_at.min(cx.time() + cx.env.config.replica_timeout);
        cx.arm(get.timer_at, Timer::Get(op));
        // The get may have been waiting only for nodes that have exceeded the timeout by now.
        self.advance(cx, op)
    }

    fn advance(&mut self, cx: &mut Cx, op: OpId) -> CheckedPut {
        let get = self.running.get_mut(&op)?;
        get.follow_policy(cx);
        get.resolve_digests(cx, op);
        get.fill_quorum(cx);
        let mut checked = None;
        let has_quorum = get.tally.is_met() || get.is_not_found_early();
        if get.caller.is_some() && has_quorum && !get.needs_more_replies(cx, op) {
            let count = u32::try_from(get.merged.versions().len()).unwrap_or(u32::MAX);
            if count > 1 {
                cx.event(Event::SiblingsRead { key: get.key.clone(), count });
            }
            checked = get.respond(cx, Ok(get.response()));
        }
        get.send_delayed_reads(cx, op);
        if get.caller.is_none() {
            if get.reads.iter().all(|read| read.reply.is_some()) {
                self.finish(cx, op);
            }
            return checked;
        }
        let last = get.continue_without_quorum(cx, op)?;
        let checked = get.respond(cx, last);
        self.finish(cx, op);
        checked
    }

    /// Ends a get that needs no more replies, and repairs the homes that are outdated.
    fn finish(&mut self, cx: &mut Cx, op: OpId) {
        let Some(mut get) = self.running.remove(&op) else { return };
        let versions = get.merged.versions().len();
        get.merged = get.merged.without_values_behind_tombstone(get.policy);
        // If the repair itself changes the state, it must not leave the other homes of the partition behind.
        let other_homes = if get.merged.versions().len() < versions { &get.partition_homes[..] } else { &[] };
        cx.env.peer_requests.end(op);
        let now = cx.time();
        for read in &get.reads {
            cx.env.read_planner.end_read(now, op, read.node, ReadOutcome::Unanswered);
        }
        cx.disarm(get.timer_at, Timer::Get(op));
        if let Some(due_at) = get.state_due_at {
            cx.disarm(due_at, Timer::GetState(op));
        }
        if let Some(due_at) = get.hedge_at {
            cx.disarm(due_at, Timer::Hedge(op));
        }
        let may_repair = cx.env.config.healing.read_repair && cx.storage_has_room_for_values();
        if get.merged.is_empty() || !may_repair {
            return;
        }
        if cx.has(Flaw::RepairFromOwnCopyOnly) && !get.is_own_copy_current(cx) {
            return;
        }
        let is_outdated = |read: &&ReplicaRead| {
            (read.role == Role::Home || other_homes.contains(&read.node))
                && matches!(&read.reply, Some(Ok(held)) if get.is_behind(cx, held))
        };
        let outdated: Vec<NodeId> = get.reads.iter().filter(is_outdated).map(|read| read.node).collect();
        let Needs { total, n, .. } = get.tally.needs();
        if outdated.is_empty() || (total < n && !cx.env.read_planner.repairs(now, op, &outdated)) {
            return;
        }
        for node in outdated {
            if cx.take_extra_work() {
                get.repair(cx, node);
            }
        }
    }
}

/// Returns the numbers of homes with which `key` may have been written, unless that is only the present one. A request
/// that asks for `n` homes, fewer than its bucket has, reads no more than these.
fn home_counts(cx: &Cx, key: &Key, n: u8) -> Option<RangeInclusive<u8>> {
    let cluster = &cx.env.cluster;
    if cluster.props.is_empty() && cluster.types.is_empty() {
        return None;
    }
    let of_bucket = cx.props_of_get(key).n;
    let (least, most) = cluster.home_counts_of_key(key, of_bucket).into_inner();
    let counts = least..=if n < of_bucket { n } else { most };
    let is_ignored = cx.has(Flaw::FirstHomesTakenForOnly);
    (least < most && !is_ignored).then_some(counts)
}

impl Get {
    /// Returns whether this get must find each acknowledged delete. With a sloppy quorum, any R homes may have missed one, so it
    /// reads all homes and the first fallback.
    fn catches_up(&self) -> bool {
        matches!(&self.caller, Some(GetCaller::Condition(put)) if matches!(put.purpose, ReadPurpose::CatchUp))
    }

    /// Merges the replies anew if the bucket's policy has changed. A late reply can contain siblings that the old one would hide.
    fn follow_policy(&mut self, cx: &Cx) {
        let policy = cx.policy(&self.key);
        if policy != self.policy {
            let states = self.reads.iter().filter_map(|read| read.reply.as_ref()?.as_ref().ok());
            self.merged = states.fold(Siblings::default(), |merged, state| merged.merge(state, policy));
            self.policy = policy;
        }
    }

    fn read_from_home(&mut self, cx: &mut Cx, op: OpId, home: NodeId) {
        self.send_read(cx, op, home, Role::Home);
        if home != cx.me() && cx.env.is_unavailable(home) {
            self.read_from_fallback(cx, op);
        }
    }

    /// Asks the delayed homes whose time has come, and as many others as the quorum needs. After the response, it asks none.
    fn send_delayed_reads(&mut self, cx: &mut Cx, op: OpId) {
        let Needs { total, homes, .. } = self.tally.needs();
        while let Some(&PlannedRead { home, after }) = self.delayed.first().filter(|_| self.caller.is_some())
        {
            let may_vote = |read: &&ReplicaRead| {
                read.role == Role::Home && (self.tally.by().contains(&read.node) || read.may_reply(cx))
            };
            let due_at = self.started_at + after;
            if cx.time() < due_at && self.reads.iter().filter(may_vote).count() >= total.max(homes).into() {
                if self.hedge_at != Some(due_at) {
                    cx.rearm(&mut self.hedge_at, due_at, Timer::Hedge(op));
                }
                return;
            }
            self.delayed.remove(0);
            // The node that was asked for the state may be the slow one.
            self.source = Some(home);
            self.read_from_home(cx, op, home);
        }
        if let Some(due_at) = self.hedge_at.take() {
            cx.disarm(due_at, Timer::Hedge(op));
        }
    }

    fn send_read(&mut self, cx: &mut Cx, op: OpId, node: NodeId, role: Role) {
        let needs_state = node == cx.me() || self.source == Some(node);
        let is_refused = node == cx.me() && !cx.admits_read(&self.key);
        let sent_at = cx.time();
        let digest = None;
        let reply = is_refused.then_some(Err(ReplicaError::Overloaded));
        self.reads.push(ReplicaRead { node, role, sent_at, is_overdue: false, needs_state, digest, reply });
        if is_refused {
            return;
        }
        cx.env.read_planner.on_request(sent_at, op, node);
        let key = self.key.clone();
        if node == cx.me() {
            cx.storage(StorageOp::Read { key }, Waiter::Get(op));
            return;
        }
        let request = match cx.env.config.digest_reply_bytes_min {
            Some(digest_reply_bytes_min) if !needs_state => {
                ReplicaMessage::ReadDigest { op, key, digest_reply_bytes_min }
            }
            _ => ReplicaMessage::Read { op, key },
        };
        cx.send(node, Message::Replica(request));
    }

    /// Asks the nodes whose reads are overdue whether they are up. Those that are get the read again, after pauses that grow
    /// with the age of the get, because they may only be busy.
    fn ask_again(&mut self, cx: &mut Cx, op: OpId) {
        let now = cx.time();
        let interval = cx.env.config.replica_timeout;
        let pause = self.asked_at.since(self.started_at).min(cx.env.config.request_timeout);
        let is_due = now.since(self.asked_at) >= pause;
        for read in &self.reads {
            if !read.is_pending() || read.node == cx.me() || now.since(read.sent_at) < interval {
                continue;
            }
            let is_long_overdue = now.since(read.sent_at) >= 2 * interval;
            let heard_at = cx.env.liveness.last_heard(read.node);
            if (heard_at <= read.sent_at || now.since(heard_at) > interval) && !read.is_suspected(cx) {
                if is_long_overdue {
                    cx.record_missed_reply(read.node, now);
                }
                cx.send(read.node, Message::Liveness(LivenessMessage::Ping));
            } else if is_long_overdue
                && is_due
                && heard_at > read.sent_at
                && !read.is_suspected(cx)
                && (self.is_urgent(cx) || cx.take_extra_work())
            {
                cx.send(read.node, Message::Replica(ReplicaMessage::Read { op, key: self.key.clone() }));
                self.asked_at = now;
            }
        }
    }

    /// Counts the nodes whose digests belong to known states, and requests the states that are missing.
    fn resolve_digests(&mut self, cx: &mut Cx, op: OpId) {
        if !self.reads.iter().any(|read| read.digest.is_some() && read.reply.is_none()) {
            return;
        }
        for at in 0..self.reads.len() {
            let node = self.reads[at].node;
            let digest = self.reads[at].digest;
            if self.reads[at].reply.is_none()
                && let Some(state) = digest.and_then(|digest| self.state_with(digest))
            {
                self.add_reply(node, Ok(state));
            }
        }
        let now = cx.time();
        let state_wait = self.state_wait;
        let expected: Vec<ExpectedReply> =
            self.reads.iter().map(|read| read.expected(now, state_wait)).collect();
        if !expected.iter().any(|expected| matches!(expected, ExpectedReply::Nothing(_))) {
            return;
        }
        for at in states_to_request(&expected) {
            let read = &mut self.reads[at];
            read.sent_at = now;
            read.is_overdue = false;
            read.needs_state = true;
            cx.env.read_planner.on_request(now, op, read.node);
            cx.send(read.node, Message::Replica(ReplicaMessage::Read { op, key: self.key.clone() }));
        }
        let is_expected =
            |read: &&ReplicaRead| matches!(read.expected(now, state_wait), ExpectedReply::State(_));
        if let Some(first) = self.reads.iter().filter(is_expected).map(|read| read.sent_at).min() {
            cx.rearm(&mut self.state_due_at, first + state_wait, Timer::GetState(op));
        }
    }

    fn state_with(&self, digest: Digest) -> Option<Siblings> {
        let mut states = self.reads.iter().filter_map(|read| read.reply.as_ref()?.as_ref().ok());
        states.find(|state| state.digest() == digest).cloned()
    }

    /// Reads from the next fallback, preferably one that is not suspected. It returns `false` if no fallback is left.
    fn read_from_fallback(&mut self, cx: &mut Cx, op: OpId) -> bool {
        if self.fallbacks.is_empty() {
            return false;
        }
        let available = self.fallbacks.iter().position(|&node| !cx.env.is_unavailable(node));
        let fallback = self.fallbacks.remove(available.unwrap_or(0));
        self.send_read(cx, op, fallback, Role::Fallback);
        true
    }

    /// Returns whether the get must wait for more replies, although the quorum is met: other nodes may hold what the
    /// quorum misses. This function may also send reads to more nodes.
    fn needs_more_replies(&mut self, cx: &mut Cx, op: OpId) -> bool {
        let homes = usize::from(self.tally.needs().n);
        let reads_all_homes = self.merged.is_empty() && homes < usize::from(cx.env.cluster.homes_per_get());
        if reads_all_homes {
            self.read_from_first_homes(cx, op, cx.env.cluster.homes_per_get());
        }
        // Members that still fetch their data may hold a value whose delete they have forgotten.
        let is_from_old_copies =
            self.tally.by().iter().all(|node| cx.env.cluster.is_lost(*node)) && self.merged.is_found();
        if is_from_old_copies {
            core::mem::take(&mut self.delayed)
                .into_iter()
                .for_each(|read| self.read_from_home(cx, op, read.home));
        }
        let may_reply = |read: &ReplicaRead| read.may_reply(cx);
        // A digest proves that the key exists, so "not found" would be wrong.
        if self.merged.is_empty() && self.reads.iter().any(|read| read.digest.is_some() && may_reply(read)) {
            return true;
        }
        if (reads_all_homes || is_from_old_copies || self.catches_up()) && self.reads.iter().any(may_reply) {
            return true;
        }
        let misses = |count: u8| {
            let first = &self.partition_homes[..self.partition_homes.len().min(count.into())];
            let reads = || self.reads.iter().filter(|read| first.contains(&read.node));
            let answered = reads().filter(|read| matches!(read.reply, Some(Ok(_)))).count();
            // If a majority of these homes has acknowledged a write, any `count.div_ceil(2)` of them include one that
            // holds it.
            answered < usize::from(count.div_ceil(2)) && reads().any(may_reply)
        };
        // The quorum stands for the present number of homes, unless the votes of other homes may have met it.
        let is_open = |count: &u8| usize::from(*count) != homes || homes < self.partition_homes.len();
        self.home_counts.clone().is_some_and(|counts| counts.filter(is_open).any(misses))
    }

    /// Reads from those of the first `count` homes of the partition that are available, and were not asked yet.
    fn read_from_first_homes(&mut self, cx: &mut Cx, op: OpId, count: u8) {
        for at in 0..self.partition_homes.len().min(count.into()) {
            let node = self.partition_homes[at];
            if !cx.env.is_unavailable(node) && self.reads.iter().all(|read| read.node != node) {
                self.fallbacks.retain(|fallback| *fallback != node);
                self.send_read(cx, op, node, Role::Fallback);
            }
        }
    }

    /// Returns when the read was sent to `node`, if `node` has neither replied nor exceeded the timeout.
    fn pending_since(&self, node: NodeId) -> Option<Instant> {
        let read = self.reads.iter().find(|read| read.node == node)?;
        (read.is_pending() && !read.is_overdue).then_some(read.sent_at)
    }

    fn add_reply(&mut self, from: NodeId, result: Result<Siblings, ReplicaError>) {
        let Some(read) = self.reads.iter_mut().find(|read| read.node == from) else { return };
        if read.reply.is_some() {
            return;
        }
        if let Ok(held) = &result {
            self.merged = self.merged.merge(held, self.policy);
            let counts_empty = read.role == Role::Home && self.not_found.notfound_ok;
            let may_vote = read.role == Role::Home || self.tally.needs().sloppy;
            if counts_empty || (may_vote && !held.is_empty()) {
                self.tally.add_vote(from, read.role);
            }
        }
        read.reply = Some(result);
    }

    /// Reports nodes that have exceeded the timeout to the failure detection, each once. It returns them.
    fn record_timeouts(&mut self, cx: &mut Cx, op: OpId) -> Vec<NodeId> {
        let now = cx.time();
        let me = cx.me();
        let sent_before = cx.time().0.saturating_sub(cx.env.config.replica_timeout.as_nanos() as u64);
        let mut timeouts = Vec::new();
        for read in &mut self.reads {
            if read.is_pending() && !read.is_overdue && read.sent_at.0 <= sent_before && read.node != me {
                read.is_overdue = true;
                timeouts.push(read.node);
                cx.env.read_planner.add_latency(read.node, None);
                cx.env.read_planner.end_read(now, op, read.node, ReadOutcome::Unanswered);
                cx.foreground_silence(read.node, read.sent_at);
                cx.record_missed_reply(read.node, read.sent_at);
            }
        }
        timeouts
    }

    fn homes_without_key(&self) -> usize {
        let is_empty = |read: &&ReplicaRead| {
            read.role == Role::Home && matches!(&read.reply, Some(Ok(held)) if held.is_empty())
        };
        self.reads.iter().filter(is_empty).count()
    }

    /// Checks Riak's basic quorum: a majority of homes does not have the key, and no node has returned a copy.
    fn is_not_found_early(&self) -> bool {
        let majority = usize::from(self.tally.needs().n / 2 + 1);
        let NotFoundRules { notfound_ok, basic_quorum } = self.not_found;
        basic_quorum && !notfound_ok && self.merged.is_empty() && self.homes_without_key() >= majority
    }

    fn response(&self) -> Answer {
        Answer::new(&self.merged, self.policy, None, self.tally.by().to_vec())
    }

    fn respond(&mut self, cx: &mut Cx, result: Result<Answer, ClientError>) -> CheckedPut {
        // The remaining replies only serve read repair.
        self.expires_at = self.expires_at.min(cx.time() + cx.env.config.request_timeout);
        match self.caller.take()? {
            GetCaller::Client(call, _) => {
                cx.reply(call, result);
                None
            }
            GetCaller::Condition(mut put) => {
                put.is_done = put.put.write.dot_in(&self.merged, None).is_some();
                Some((put, result))
            }
        }
    }

    fn is_behind(&self, cx: &Cx, held: &Siblings) -> bool {
        let is_mistaken = cx.has(Flaw::EqualCopiesDiffer) && held.versions().len() > 1;
        !held.is_same_set(&self.merged) || is_mistaken
    }

    fn repair(&self, cx: &mut Cx, node: NodeId) {
        // This node may have handed the key over since the get began, and would then keep the new copy for ever.
        if node == cx.me() && !cx.is_home(&self.key) {
            return;
        }
        let key = self.key.clone();
        let siblings = self.merged.clone();
        cx.event(Event::ReadRepair { key: key.clone(), node });
        if node == cx.me() {
            let siblings = cx.received(siblings);
            let update = Update::Merge { siblings, owed: None, policy: self.policy };
            cx.apply(key, update, Waiter::Ignored);
        } else {
            // The coordinator ignores the reply. If the repair fails, the next get repairs the home again.
            let op = cx.next_op();
            cx.send_repair(node, op, key, siblings);
        }
    }
}
