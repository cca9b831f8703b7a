//! The state that all state machines of a node share, and the context in which they handle one input.

mod planted_bugs;
mod storage_rules;
mod throttle;

use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::cmp::Reverse;
use core::time::Duration;

use rand_chacha::ChaCha8Rng;
use rand_core::{Rng, SeedableRng};

use crate::env::background::Background;
use crate::env::clocks::{Clocks, ClusterTime};
use crate::env::deadlines::{Deadlines, Timer};
use crate::env::hint_totals::HintTotals;
use crate::env::liveness::Liveness;
use crate::env::missed_writes::MissedWrites;
use crate::env::overload::RetryBudget;
use crate::env::peer_requests::{PeerRequests, Requester};
use crate::env::pending_storage::PendingStorage;
use crate::env::read_plans::ReadPlanner;
use crate::env::renewed_hints::RenewedHints;
use crate::env::reports::Reports;
use crate::env::startup::Startup;
use crate::env::waiters::{CopyStatus, UpdateWaiter, Waiter};
use crate::env::write_barrier::WriteBarrier;
use crate::io::boundary::Answer;
use crate::io::boundary::event::Event;
use crate::io::boundary::output::{Outbox, Output};
use crate::io::boundary::reply::{ClientError, ClientReply, Overload};
use crate::io::config::{Boot, Config, first_actor};
use crate::io::message::ReplicaMessage;
use crate::io::message::envelope::Message;
use crate::io::storage::Ticket;
use crate::io::storage::request::{StorageOp, StorageRequest};
use crate::model::bucket::EffectiveProps;
use crate::model::flaw::Flaw;
use crate::model::id::{CallId, NodeId, OpId};
use crate::model::key::Key;
use crate::model::membership::{Cluster, ClusterDigest, MemberStatus};
use crate::model::record::{Update, Writer};
use crate::model::ring::{PREFERENCE_LIST_MAX, Partition, Placement, PreferenceList};
use crate::model::time::{Instant, Now, WallTime};
use crate::model::version::{Actor, Expiry, Policy, Siblings};

/// While this many bytes of values are queued for the store, other nodes take the writes.
pub(crate) const WAITING_VALUE_BYTES_MAX: u64 = 128 << 20;
/// While this many bytes of values are queued for the store, the node even rejects puts that no other node
/// accepts.
const PUT_VALUE_BYTES_MAX: u64 = 4 * WAITING_VALUE_BYTES_MAX;
/// The longest timeout that a request can set. The node does not notice if the client has disconnected in the
/// meantime.
const REQUEST_TIMEOUT_MAX: Duration = Duration::from_secs(600);

/// The state that all state machines of a node share.
#[derive(Debug)]
pub(crate) struct Env {
    pub config: Config,
    pub boot: Boot,
    pub deadlines: Deadlines,
    pub peer_requests: PeerRequests,
    pub pending_storage: PendingStorage,
    /// The forwarded puts that this node has started and not answered, each with the node that waits for it.
    pub waiting_forwarders: BTreeSet<(NodeId, OpId)>,
    /// The running requests whose clients have set a timeout.
    pub calls_with_timeout: BTreeSet<CallId>,
    pub liveness: Liveness,
    pub reports: Reports,
    pub missed_writes: MissedWrites,
    pub renewed_hints: RenewedHints,
    pub read_planner: ReadPlanner,
    pub hint_totals: HintTotals,
    pub cluster: Arc<Cluster>,
    pub cluster_digest: ClusterDigest,
    /// The partitions of which this node is a home, but which it has not recovered since it lost its disk.
    pub recovering: BTreeSet<Partition>,
    /// Whether the store may have records without hints for keys of which this node is not a home. That
    /// happens if it used to be a home, or had no room for a hint.
    pub may_lack_hints: bool,
    /// The homes for which this node has refused a hint. It may hold their writes without one.
    pub homes_without_hints: BTreeSet<NodeId>,
    /// Whether the status of a member has changed, and the state machines have yet to react.
    pub members_changed: bool,
    /// Whether the number of homes of some keys has changed during an ownership change, so that this node may
    /// have more to fetch.
    pub replica_counts_changed: bool,
    /// Whether a [copy round](crate::model::membership::copy_round) may have begun, advanced or ended.
    pub copy_round_changed: bool,
    /// Whether the node has just detected that its disk was lost, and must start a recovery.
    pub needs_recovery: bool,
    pub write_barrier: WriteBarrier,
    pub clocks: Clocks,
    /// The wall-clock time at which the node started. Only planted bugs use it.
    started_at: WallTime,
    /// The node's only source of randomness. For a given seed, it generates the same numbers on every
    /// platform.
    rng: ChaCha8Rng,
    pub background: Background,
    pub retry_budget: RetryBudget,
    next_op: u64,
    last_actor: u64,
}

impl Env {
    pub fn new(config: Config, boot: Boot, now: Now) -> Self {
        // Operation IDs start at a random 63-bit number, so that a late reply to an earlier boot matches no
        // operation of this one.
        let mut rng = ChaCha8Rng::from_seed(boot.seed);
        let next_op = rng.next_u64() >> 1;

        let cluster = boot
            .cluster
            .clone()
            .unwrap_or_else(|| Arc::new(initial_cluster(&config)));
        let liveness = Liveness::new(config.node, cluster.remaining_nodes());
        let hint_totals = HintTotals::new(&boot.hint_totals);
        let may_lack_hints = !boot.hint_totals.is_empty();
        let background = Background::new(&config);
        let pending_storage = PendingStorage::new(config.storage_wait_max);
        let last_actor = first_actor(boot.seed);

        Self {
            read_planner: ReadPlanner::new(&config),
            config,
            boot,
            deadlines: Deadlines::default(),
            peer_requests: PeerRequests::default(),
            pending_storage,
            waiting_forwarders: BTreeSet::new(),
            calls_with_timeout: BTreeSet::new(),
            liveness,
            reports: Reports::default(),
            missed_writes: MissedWrites::default(),
            renewed_hints: RenewedHints::default(),
            hint_totals,
            cluster_digest: cluster.digest(),
            cluster,
            recovering: BTreeSet::new(),
            may_lack_hints,
            homes_without_hints: BTreeSet::new(),
            members_changed: true,
            replica_counts_changed: false,
            copy_round_changed: false,
            needs_recovery: false,
            write_barrier: WriteBarrier::new(now.monotonic),
            clocks: Clocks::default(),
            started_at: now.wall,
            rng,
            background,
            retry_budget: RetryBudget::default(),
            next_op,
            last_actor,
        }
    }

    /// Replaces the cluster state with that of a joining node, which can be merged with the state of any
    /// cluster. Only what this node has reported about itself is kept.
    pub fn forget_assumed_founding(&mut self) {
        let own = self
            .cluster
            .members
            .get(&self.config.node)
            .cloned()
            .unwrap_or_default();
        let mut cluster = Cluster::new_node(&self.config.ring, self.config.n);
        cluster.members.update(self.config.node, |member| {
            member.contact = own.contact;
            member.boots = own.boots;
            member.lost = own.lost;
        });

        self.cluster_digest = cluster.digest();
        self.cluster = Arc::new(cluster);
    }

    /// Returns a seed for a part of the node that has its own random number generator.
    pub fn split_seed(&mut self) -> [u8; 32] {
        let mut seed = [0; 32];
        for word in seed.as_chunks_mut().0 {
            *word = self.rng.next_u64().to_le_bytes();
        }
        seed
    }

    /// Returns whether this node is the only member, although its configuration lists a node that it has
    /// never heard of. Its disk may predate the growth of the cluster.
    pub fn may_have_unknown_peers(&self) -> bool {
        self.cluster.active().eq([self.config.node])
            && self
                .config
                .founders
                .iter()
                .any(|node| !self.cluster.members.contains_key(node))
    }

    /// Returns whether `node` is suspected, or has left the cluster permanently.
    pub fn is_unavailable(&self, node: NodeId) -> bool {
        self.liveness.is_suspected(node) || self.cluster.is_gone(node)
    }

    pub fn check_invariants(&self) {
        self.deadlines.check_invariants();
        self.pending_storage.check_invariants();
        self.hint_totals.check_invariants();
    }
}

/// Returns the cluster state that a node assumes when it starts on a new disk.
fn initial_cluster(config: &Config) -> Cluster {
    if config.founders.contains(&config.node) {
        Cluster::founded(&config.founders, config.ring.clone(), config.n, &config.shares)
    } else {
        Cluster::new_node(&config.ring, config.n)
    }
}

/// What a state machine needs to handle one input: the time, the shared state, and the outbox.
pub(crate) struct Cx<'a> {
    pub now: Now,
    pub env: &'a mut Env,
    pub startup: &'a mut Startup,
    pub out: &'a mut Outbox,
}

impl Cx<'_> {
    pub fn me(&self) -> NodeId {
        self.env.config.node
    }

    pub fn time(&self) -> Instant {
        self.now.monotonic
    }

    /// Returns the active members other than this node.
    pub fn active_peers(&self) -> impl Iterator<Item = NodeId> {
        self.env.cluster.active().filter(|member| *member != self.me())
    }

    /// Returns the deadline of a request with this timeout.
    pub fn deadline_after(&self, timeout: Duration) -> Instant {
        self.time() + timeout.min(self.longest_timeout())
    }

    pub fn longest_timeout(&self) -> Duration {
        REQUEST_TIMEOUT_MAX.max(self.env.config.request_timeout)
    }

    /// Returns whether this planted bug is enabled. Only tests enable one.
    pub fn has(&self, flaw: Flaw) -> bool {
        self.env.config.flaw == Some(flaw)
    }

    pub fn next_op(&mut self) -> OpId {
        self.env.next_op += 1;
        OpId(self.env.next_op)
    }

    /// Returns the ID for a request to replicas, whose replies are routed to `requester`.
    pub fn next_request(&mut self, requester: Requester) -> OpId {
        let op = self.next_op();
        self.env.peer_requests.add(op, requester);
        op
    }

    /// Returns the oldest boot whose actors may issue more dots.
    ///
    /// That is this boot, even after a clean shutdown: the disk may be a copy whose original has continued
    /// those actors, and if all nodes were rolled back, nobody can tell.
    pub fn continuous_since(&self) -> u64 {
        let outlives = self.has(Flaw::ActorsOutliveStop) && self.startup.has_majority(self.env);
        if outlives {
            self.env.boot.continuous_since
        } else {
            self.env.boot.number
        }
    }

    /// Returns a new actor, under which no dot has ever been issued.
    pub fn next_actor(&mut self) -> Actor {
        let node = self.me();
        if self.has(Flaw::AmnesiaReusesActor) {
            return planted_bugs::constant_actor(node);
        }
        if self.has(Flaw::ActorFromClock) {
            return planted_bugs::actor_from_clock(self.env.started_at);
        }

        self.env.last_actor += 1;
        Actor {
            node,
            store: self.env.boot.store,
            boot: self.env.boot.number,
            sequence: self.env.last_actor,
        }
    }

    pub fn preference_list(&self, key: &Key, n: u8) -> PreferenceList {
        self.with_spare_fallbacks(self.env.cluster.ring.preference_list(key.token(), n), key)
    }

    /// Adds available members to `list` if it has too few fallbacks to replace all homes. The ring's list has
    /// a maximum length, and only contains nodes that are a home of some partition.
    fn with_spare_fallbacks(&self, list: PreferenceList, key: &Key) -> PreferenceList {
        if self.env.cluster.members.len() <= list.nodes().len() || self.has_enough_fallbacks(&list) {
            return list;
        }

        let mut spares: Vec<NodeId> = self
            .spare_fallbacks(&list)
            .filter(|node| !self.env.is_unavailable(*node))
            .collect();

        // All requests for one key try the same nodes first, while different keys spread the load.
        let first = key.token().0.checked_rem(spares.len() as u64).unwrap_or(0);
        spares.rotate_left(first as usize);
        spares.truncate(PREFERENCE_LIST_MAX);
        list.with_fallbacks(&spares)
    }

    /// Returns whether `list` has more available fallbacks than it has homes.
    fn has_enough_fallbacks(&self, list: &PreferenceList) -> bool {
        let mut available = list
            .fallbacks()
            .iter()
            .filter(|node| !self.env.is_unavailable(**node));
        available.nth(list.homes().len()).is_some()
    }

    fn spare_fallbacks(&self, list: &PreferenceList) -> impl Iterator<Item = NodeId> {
        self.env
            .cluster
            .active()
            .filter(|node| !list.nodes().contains(node) && self.may_be_fallback(*node))
    }

    /// Returns the nodes of `list` and all other possible fallbacks, most recently heard from first.
    pub fn by_last_message(&self, list: &PreferenceList) -> Vec<NodeId> {
        let mut nodes = list.nodes().to_vec();
        nodes.extend(self.spare_fallbacks(list));
        nodes.sort_by_key(|node| Reverse(self.env.liveness.last_heard(*node)));
        nodes
    }

    /// Returns whether `node` may be a fallback for keys whose preference lists do not contain it. A leaving
    /// member is only a last resort, because hints would keep it from leaving.
    pub fn may_be_fallback(&self, node: NodeId) -> bool {
        self.env.cluster.status(node) == Some(MemberStatus::Member) && !self.has(Flaw::FallbacksEndWithList)
    }

    pub fn leaving_members(&self) -> Vec<NodeId> {
        let cluster = &self.env.cluster;
        let is_leaving = |node: &NodeId| cluster.status(*node) == Some(MemberStatus::Leaving);
        cluster.active().filter(is_leaving).collect()
    }

    pub fn read_homes(&self, key: &Key, n: u8) -> &[NodeId] {
        let ring = &self.env.cluster.ring;
        ring.read_homes(ring.partition(key.token()), n)
    }

    pub fn placement(&self, key: &Key, n: u8) -> Placement {
        let Placement { list, joint } = self.env.cluster.ring.placement(key.token(), n);
        Placement {
            list: self.with_spare_fallbacks(list, key),
            joint,
        }
    }

    /// Returns whether this node is a home of `key`, now or after the current ring change.
    pub fn is_home(&self, key: &Key) -> bool {
        self.env.cluster.ring.is_home(self.me(), key.token(), self.n())
    }

    /// Returns whether this node is a home of `key`, and has everything that it has ever acknowledged of it.
    pub fn is_complete_home(&self, key: &Key) -> bool {
        self.is_home(key) && self.copy_status(key) != CopyStatus::Recovering
    }

    pub fn copy_status(&self, key: &Key) -> CopyStatus {
        let partition = self.env.cluster.ring.partition(key.token());
        if self.env.recovering.contains(&partition) {
            CopyStatus::Recovering
        } else if MissedWrites::is_behind(self, key) {
            CopyStatus::Behind
        } else {
            CopyStatus::Intact
        }
    }

    pub fn n(&self) -> u8 {
        self.env.cluster.homes_per_key()
    }

    pub fn props_of_get(&self, key: &Key) -> EffectiveProps {
        let props = self.effective_props(key);
        EffectiveProps {
            n: props.n.min(self.env.cluster.homes_per_get()),
            ..props
        }
    }

    /// Returns the properties that apply to `key`, unless a request overrides them.
    pub fn effective_props(&self, key: &Key) -> EffectiveProps {
        self.env
            .cluster
            .effective_props(key, &self.env.config.effective_props())
    }

    pub fn policy(&self, key: &Key) -> Policy {
        let policy = self.effective_props(key).policy;
        if self.has(Flaw::TieByArrival) && policy == Policy::LastWriteWins {
            return Policy::LastWriteWinsFirstOfEquals;
        }
        policy
    }

    /// Returns a state from another node unchanged, except under a planted bug. It must not be pruned here,
    /// because copies of a version with different causal histories cannot be compared.
    pub fn received(&self, siblings: Siblings) -> Siblings {
        if self.has(Flaw::PruneOnReceive) {
            return siblings.pruned(self.env.config.past_entries_max as usize);
        }
        siblings
    }

    pub fn random(&mut self) -> u64 {
        self.env.rng.next_u64()
    }

    // Inlined, because a call would copy the message once more.
    #[inline(always)]
    pub fn send(&mut self, to: NodeId, message: Message) {
        debug_assert_ne!(to, self.me(), "a node sends a message to itself: {message:?}");

        // A former member gets no data, but must learn that its rescued writes have arrived.
        let is_for_members = match &message {
            Message::Replica(message) => message.acknowledges().is_none(),
            message => matches!(message, Message::Forward(_)),
        };
        if is_for_members && self.env.cluster.is_gone(to) {
            return;
        }

        self.out.push(Output::Send { to, message });
    }

    /// Asks `to` to store `siblings` durably, with a hint for `hint_home` if there is one.
    pub fn send_write(
        &mut self,
        to: NodeId,
        op: OpId,
        key: Key,
        siblings: Siblings,
        hint_home: Option<NodeId>,
    ) {
        let write = ReplicaMessage::Write {
            op,
            key,
            siblings,
            hint_home,
            fence: self.env.cluster.fence,
            is_conditional: false,
        };
        self.send(to, Message::Replica(write));
    }

    pub fn send_repair(&mut self, to: NodeId, op: OpId, key: Key, siblings: Siblings) {
        if self.has(Flaw::RepairTreatsMissingAsStale) {
            self.send(to, planted_bugs::unfenced_write(op, key, siblings));
        } else {
            self.send_write(to, op, key, siblings, None);
        }
    }

    pub fn cluster_time(&self) -> ClusterTime {
        self.env.cluster_time(self.now)
    }

    /// Returns the expiry of a write that arrives now, and has `ttl` seconds to live.
    pub fn expiry_after(&self, ttl: u32) -> Expiry {
        if ttl == 0 {
            Expiry::NEVER
        } else {
            Expiry::after(self.cluster_time().for_writes, ttl)
        }
    }

    pub fn reply(&mut self, call: CallId, result: Result<Answer, ClientError>) {
        let result = result.map(|answer| answer.expired(|| self.cluster_time().for_reads));
        self.env.calls_with_timeout.remove(&call);
        self.out.push(Output::Reply(ClientReply { call, result }));
    }

    /// Fails a request that no node has applied, or ever will.
    pub fn refuse(&mut self, call: CallId, error: ClientError) {
        self.event(Event::NotApplied { call });
        self.reply(call, Err(error));
    }

    pub fn event(&mut self, event: Event) {
        self.out.push(Output::Event(event));
    }

    /// Sends a request to the store. Its completion is routed to `waiter`.
    #[inline(always)]
    pub fn storage(&mut self, op: StorageOp, waiter: Waiter) {
        self.assert_allowed(&op, &waiter);

        // The time in which the store had no updates to work on must not count as a stall.
        if self.env.pending_storage.busy_since().is_none() {
            self.env.pending_storage.record_progress(self.now.monotonic);
        }
        let update = match &op {
            StorageOp::Apply { key, update } => {
                self.env.pending_storage.updates.on_request(self.now.monotonic);
                Some((key, update))
            }
            StorageOp::Read { .. } => {
                self.env.pending_storage.reads.on_request(self.now.monotonic);
                None
            }
            _ => None,
        };

        let ticket = self.env.pending_storage.issue(waiter, update);
        if let Some((key, update)) = update {
            self.env.renewed_hints.on_update(key, update);
            if update.needs_reaping() {
                self.env.background.earn_cleanup();
            }
        }

        self.out.push(Output::Storage(StorageRequest { ticket, op }));
    }

    pub fn apply(&mut self, key: Key, update: Update, waiter: UpdateWaiter) {
        self.storage(StorageOp::Apply { key, update }, Waiter::Update(waiter));
    }

    /// Returns the ticket of the latest storage request.
    pub fn last_ticket(&self) -> Ticket {
        self.env.pending_storage.last_ticket()
    }

    /// Returns what an update tells a record about this node.
    pub fn writer(&self) -> Writer {
        let is_fence_current = self.startup.is_confirmed();
        Writer {
            boot: self.env.boot.number,
            fence: if is_fence_current {
                self.env.cluster.fence
            } else {
                u64::MAX
            },
            has_imported: false,
        }
    }

    /// Merges a state that another node has sent into the store. The record gets a hint for `hint_home`, if
    /// there is one.
    pub fn merge(&mut self, key: Key, siblings: Siblings, hint_home: Option<NodeId>, waiter: UpdateWaiter) {
        let update = Update::Merge {
            siblings: self.received(siblings),
            hint_home,
            policy: self.policy(&key),
            writer: Some(self.writer()),
        };
        self.apply(key, update, waiter);
    }

    pub fn storage_has_room(&self) -> bool {
        self.env.pending_storage.in_flight() < self.env.config.storage_inflight_max as usize
    }

    /// Returns whether this node may accept another write of any size.
    ///
    /// Quorums do not wait for the home with the slowest disk, so clients can send writes faster than it
    /// stores them. Without this limit, its queue would exhaust the memory.
    pub fn storage_has_room_for_values(&self) -> bool {
        self.storage_has_room() && self.env.pending_storage.value_bytes() < WAITING_VALUE_BYTES_MAX
    }

    /// Returns whether the store hangs. A store that is merely slow does not count, or puts would bounce from
    /// node to node.
    pub fn storage_is_stalled(&self) -> bool {
        let stall_time = 4 * self.env.config.forward_timeout;
        self.env
            .pending_storage
            .busy_since()
            .is_some_and(|since| self.time().since(since) >= stall_time)
    }

    /// Returns whether this node must reject even the puts that no other node accepts.
    pub fn storage_is_far_behind(&self) -> bool {
        self.env.pending_storage.value_bytes() >= PUT_VALUE_BYTES_MAX
    }

    pub fn overloaded_error(&self, cause: Overload) -> ClientError {
        let limit = u32::try_from(self.env.pending_storage.in_flight()).unwrap_or(u32::MAX);
        ClientError::Overloaded { limit, cause }
    }

    /// Returns whether this node may store a hint for `home`. If not, `home` has to wait for anti-entropy.
    pub fn may_store_hint(&mut self, home: NodeId, key: &Key) -> bool {
        let config = &self.env.config;
        if config.repair.hints && self.env.hint_totals.has_room(home, config.hint_bytes_max) {
            return true;
        }

        self.env.homes_without_hints.insert(home);
        self.event(Event::HintRefused {
            home,
            key: key.clone(),
        });
        false
    }

    pub fn arm(&mut self, at: Instant, timer: Timer) {
        self.env.deadlines.arm(at, timer);
    }

    pub fn disarm(&mut self, at: Instant, timer: Timer) {
        self.env.deadlines.disarm(at, timer);
    }

    /// Arms `timer` for `at` instead of the time in `armed`, if there is one, and stores `at` in `armed`.
    pub fn rearm(&mut self, armed: &mut Option<Instant>, at: Instant, timer: Timer) {
        if let Some(before) = armed.replace(at) {
            self.disarm(before, timer);
        }
        self.arm(at, timer);
    }

    /// Records that `node` has not replied to a request. After too many of these, `node` is suspected.
    pub fn record_missed_reply(&mut self, node: NodeId, sent_at: Instant) {
        self.watch(node, self.time().since(sent_at));

        let suspect_after = self.env.config.suspect_after;
        let patience = self.patience_with(node);
        let wait = sent_at..self.time();
        if self.env.liveness.missed(node, wait, suspect_after, patience) {
            self.suspect(node);
        }
    }

    /// Suspects `node`, because the failure detector has declared it down.
    pub fn suspect_down(&mut self, node: NodeId) {
        if self.env.liveness.declared_down(node) {
            self.suspect(node);
        }
    }

    /// Stops suspecting `node`, because this node or another member has heard from it.
    pub fn end_suspicion(&mut self, node: NodeId) {
        if self.env.liveness.heard(node, self.time()) {
            self.event(Event::Alive { node });
        }
    }

    fn suspect(&mut self, node: NodeId) {
        self.event(Event::Suspected { node });
        self.begin_probing();
    }

    pub fn begin_probing(&mut self) {
        if !self.env.liveness.is_probing {
            self.env.liveness.is_probing = true;
            self.arm(self.time() + self.env.config.probe_interval, Timer::Probe);
        }
    }
}

/// The recipient of a result: a client of this node, or a node that has forwarded its client's put.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Caller {
    Client(CallId),
    Peer { node: NodeId, op: OpId },
}
