//! Anti-entropy exchanges, in which two homes compare one partition and repair the differences.
//!
//! The node with the lower ID leads. An exchange has three steps:
//!
//! 1. *Compare.* The leader sends the hashes of tree nodes, level by level. The peer replies with the nodes
//!    that differ, and the leader descends into their children.
//! 2. *List.* The leader sends the keys that it stores in the differing leaves, a few leaves at a time. The
//!    peer replies with the keys that differ, including those that only the peer has.
//! 3. *Repair.* For each of these keys, the leader sends its own state to the peer and reads the peer's,
//!    using ordinary replica reads and writes.
//!
//! The peer keeps no state.
//!
//! Exchanges are also how a node *fetches* a partition that it lacks, because it is a new home during a ring
//! change or has lost its disk. The fetching node always leads, regardless of its ID, and runs an exchange
//! with every other home in turn. Fetched records are persisted, so only the comparison has to be repeated
//! after a crash.
//!
//! Every step is bounded in size, and times out after the request timeout. If a repair times out without
//! progress, the next one for that peer and partition gets twice as long, so that a large record eventually
//! crosses a slow link.
//!
//! Before each step, the leader waits until the [background budget](crate::env::background) admits it. The peer
//! never delays the leader, but charges the work to its own background budget.

#[cfg(test)]
mod tests;

use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::vec::Vec;

use super::schedule::{Purpose, Schedule, Task};
use crate::env::background::{Admission, IDLE_SCALE, LastStep, RejectionPause};
use crate::env::cx::Cx;
use crate::env::deadlines::Timer;
use crate::env::invariants::Inspection;
use crate::env::peer_requests::Requester;
use crate::env::reports::NOTABLE_DELAY;
use crate::env::waiters::{UpdateWaiter, Waiter};
use crate::io::boundary::event::Event;
use crate::io::message::envelope::Message;
use crate::io::message::{AntiEntropyMessage, ReplicaError, ReplicaMessage};
use crate::io::storage::StorageError;
use crate::io::storage::request::StorageOp;
use crate::model::flaw::Flaw;
use crate::model::id::{NodeId, OpId};
use crate::model::key::Key;
use crate::model::merkle_tree::{Leaf, TreeHash, TreeNode};
use crate::model::record::Update;
use crate::model::ring::Partition;
use crate::model::time::Instant;
use crate::model::version::{Digest, Siblings};

/// The maximum number of leaves whose keys are compared in one message.
pub const LEAVES_PER_STEP: usize = 256;
/// The maximum number of tree nodes whose hashes are compared in one message.
pub const NODES_PER_STEP: usize = 256;
const REPAIRS_PER_STEP: usize = 64;
/// The target number of keys in both nodes' lists combined. The first list of an exchange shows how many
/// leaves that corresponds to. A store refuses to list more than 65,536 keys at once, and an exchange that
/// asked for more could never finish.
const KEYS_PER_LIST: usize = 1_024;
/// How many times the repair timeout may double. With the default timeout, that allows about ten minutes.
const DOUBLINGS_MAX: u32 = 7;

/// The maximum number of fetches from distant peers at a time.
const FETCHES_MAX: usize = 16;
/// The number of fetches that overlap on a quiet node, however near its peers are.
const QUIET_FETCHES_MAX: usize = 4;

/// The exchanges that this node leads. They run one at a time, unless they are fetches that mostly wait for
/// distant peers.
#[derive(Debug, Default)]
pub(crate) struct Exchanges {
    pub schedule: Schedule,
    running: BTreeMap<OpId, Exchange>,
    /// When the next exchange starts.
    timer: Option<Instant>,
    pause: RejectionPause,
    /// The [`Exchange::last_repair`] of the last exchange.
    last_repair: RepairSize,
    /// The number of consecutive exchanges, per partition and peer, whose repair step timed out without
    /// progress. The records may be large and the link slow, so each one doubles the timeout of the next.
    slow_repairs: BTreeMap<(Partition, NodeId), u32>,
    /// The number of differing keys found since the node started.
    pub keys_repaired: u64,
    /// The number of records stored by fetches since the node started.
    pub records_fetched: u64,
    /// The partitions that were fetched from a complete copy, and are not in the inventory yet.
    pub completed: Vec<Partition>,
}

#[derive(Debug)]
struct Exchange {
    timer: Option<Instant>,
    asked_at: Instant,
    last_repair: RepairSize,
    peer: NodeId,
    partition: Partition,
    purpose: Purpose,
    /// Whether this is a fetch, and the peer's copy was complete when it began.
    has_complete_source: bool,
    /// The outstanding request to the peer. Only a reply to this request is accepted, and only once:
    /// mistaking a duplicate for the reply to a later request would make the exchange miss differences.
    open_question: Option<OpId>,
    /// Whether some key could not be read or written, so that the node may still lack data of the partition.
    is_incomplete: bool,
    /// The round of [`NewCopies`](super::new_copies::NewCopies) in which this exchange began. `None` once a key
    /// has failed to reach the peer.
    round: Option<u64>,
    /// Whether a fetch has reached its last step, waiting until everything it has compared is durable.
    has_awaited_sync: bool,
    nodes_sent: Vec<TreeNode>,
    /// A stack of the tree nodes still to be compared, so that the search is depth-first.
    nodes_left: Vec<TreeNode>,
    /// The differing leaves whose keys have not been compared yet.
    leaves_left: VecDeque<Leaf>,
    leaves_per_step: usize,
    last_list: ListSize,
    repairs: Repairs,
    /// The next step and its batch size, while it is waiting for the background budget.
    throttled: Option<(Step, usize)>,
    last_step: Option<LastStep>,
    /// How many more times the current step's timeout may be extended.
    extensions: u32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    Compare,
    List,
    Repair,
}

#[derive(Clone, Copy, Debug, Default)]
struct ListSize {
    leaves: usize,
    own_keys: usize,
}

#[derive(Clone, Copy, Debug, Default)]
struct RepairSize {
    keys: usize,
    bytes: u64,
}

/// The keys that differ in the current leaves, and the requests that repair them.
#[derive(Debug, Default)]
struct Repairs {
    keys_left: VecDeque<Key>,
    /// Reads that the peer has not answered.
    reads: BTreeMap<OpId, Key>,
    /// Writes that the peer has not acknowledged.
    writes: BTreeMap<OpId, Key>,
    /// Keys that are being read from this node's disk, to be sent to the peer.
    local_reads: BTreeSet<Key>,
    /// The number of states from the peer that are not durable on this node yet.
    merges_in_flight: usize,
    /// Whether this node's store has rejected a state of the current step.
    is_step_rejected: bool,
    /// Whether the peer's store has failed to write a state. The rest of the exchange sends it no values.
    /// A pause would instead hold up the exchanges with healthy peers.
    has_peer_failed: bool,
}

impl Repairs {
    /// Returns `true` if no request is in flight. Some keys may still be waiting for their repair to start.
    fn is_idle(&self) -> bool {
        self.reads.is_empty()
            && self.writes.is_empty()
            && self.local_reads.is_empty()
            && self.merges_in_flight == 0
    }
}

impl Exchange {
    /// Returns the batch size for the next repair step, assuming values as large as in the last one.
    fn repairs_max(&self, cx: &Cx) -> usize {
        let RepairSize { keys, bytes } = self.last_repair;
        let keys_that_fit = keys as u64 * cx.env.config.step_bytes_max / bytes.max(1);
        usize::try_from(keys_that_fit).unwrap_or(usize::MAX).clamp(
            1,
            cx.step_records_max(REPAIRS_PER_STEP as u32, self.last_step) as usize,
        )
    }

    fn is_fetch(&self) -> bool {
        self.purpose != Purpose::Compare
    }

    /// Returns whether the repair step still has at least as many operations open as it has keys.
    fn is_repair_stuck(&self) -> bool {
        let repairs = &self.repairs;
        let unfinished = repairs.reads.len() + repairs.writes.len() + repairs.merges_in_flight;
        unfinished >= self.last_repair.keys.max(1)
    }

    fn assert_all_fetched(&self) {
        assert!(self.nodes_left.is_empty(), "a fetch skips a part of the tree");
        assert!(self.leaves_left.is_empty(), "a fetch skips leaves that differ");
        assert!(
            self.repairs.keys_left.is_empty(),
            "a fetch skips keys that differ"
        );
        assert!(
            self.repairs.reads.is_empty(),
            "a fetch ends before its records have arrived"
        );
        assert_eq!(
            self.repairs.merges_in_flight, 0,
            "a fetch ends before its records are durable"
        );
    }

    fn check_invariants(&self, op: OpId, node: &Inspection) {
        assert!(
            self.peer != node.env.config.node,
            "a node runs an exchange with itself"
        );
        assert!(
            self.nodes_sent.len() <= NODES_PER_STEP,
            "an exchange compares too many hashes at once"
        );
        assert!(
            self.repairs.reads.len() <= REPAIRS_PER_STEP * IDLE_SCALE as usize,
            "an exchange repairs too many keys at once"
        );

        if !node.has_timer(self.timer, Timer::Exchange(op)) {
            let is_own = |waiter: &Waiter| match waiter {
                Waiter::ExchangeHashes { op: own } | Waiter::ExchangeKeys { op: own, .. } => *own == op,
                _ => false,
            };
            assert!(
                node.may_await_store(is_own),
                "an exchange has neither a timer nor a storage request"
            );
        }
        if self.repairs.merges_in_flight > 0 {
            assert!(
                node.may_await_update(|waiter| *waiter == UpdateWaiter::ExchangeMerge { op }),
                "an exchange waits for a merge that is not running"
            );
        }
    }
}

impl Exchanges {
    /// Abandons the running exchanges and rebuilds the schedule for the new ring.
    pub fn on_ring_changed(&mut self, cx: &mut Cx) {
        self.stop_all(cx);
        self.schedule.on_ring_changed(cx);
        self.schedule_next(cx);
    }

    pub fn recover(&mut self, cx: &mut Cx) {
        let partitions = (0..cx.env.cluster.ring.partitions()).map(Partition).collect();
        self.recover_partitions(cx, partitions);
    }

    pub fn recover_partitions(&mut self, cx: &mut Cx, partitions: Vec<Partition>) {
        // What a running exchange has already compared may be lost now.
        self.stop_all(cx);
        self.schedule.recover(cx, partitions);
        self.schedule_next(cx);
    }

    /// Fetches `partition` from each of `peers`, without interrupting the running exchanges.
    pub fn fetch_again(&mut self, cx: &mut Cx, partition: Partition, peers: &[NodeId]) {
        for peer in peers {
            self.schedule.fetch_again(partition, *peer);
        }
        self.schedule_next(cx);
    }

    pub fn is_idle(&self) -> bool {
        self.running.is_empty() && self.schedule.fetches() == 0
    }

    pub fn is_running(&self, key: &Key) -> bool {
        self.running.values().any(|exchange| {
            let Repairs {
                reads,
                writes,
                local_reads,
                ..
            } = &exchange.repairs;
            local_reads.contains(key) || reads.values().chain(writes.values()).any(|busy| busy == key)
        })
    }

    /// Resumes a throttled exchange. One that is still waiting for a reply has timed out and is abandoned. That
    /// does not make the peer a suspect, because a live peer also stays silent if its store cannot answer.
    pub fn on_exchange_timer(&mut self, cx: &mut Cx, op: OpId) {
        let Some(exchange) = self.running.get_mut(&op) else {
            return;
        };
        exchange.timer = None;

        if let Some((step, batch)) = exchange.throttled.take() {
            self.run_step(cx, op, step, batch);
            return;
        }

        if !cx.env.is_unavailable(exchange.peer) {
            if exchange.extensions > 0 {
                exchange.extensions -= 1;
                self.await_peer(cx, op);
                return;
            }

            if exchange.is_repair_stuck() {
                let timeouts = self
                    .slow_repairs
                    .entry((exchange.partition, exchange.peer))
                    .or_default();
                *timeouts = DOUBLINGS_MAX.min(*timeouts + 1);
            }
        }
        self.abandon(cx, op);
    }

    /// Starts the next exchange, if there is room for one.
    pub fn on_timer(&mut self, cx: &mut Cx) {
        self.timer = None;
        if !self.running.is_empty() {
            self.start_more_fetches(cx);
            return;
        }

        match self.schedule.next(cx) {
            Some(next) => self.start(cx, next),
            None => self.schedule_next(cx),
        }
    }

    /// Starts fetches until together they keep this node about as busy as one from a nearby peer would.
    fn start_more_fetches(&mut self, cx: &mut Cx) {
        while self.has_room_for_fetch(cx) {
            // Two fetches of one partition would transfer its keys twice.
            let is_free = |partition| {
                self.running
                    .values()
                    .all(|exchange| exchange.partition != partition)
            };
            let Some(next) = self.schedule.next_fetch(cx, is_free) else {
                return;
            };
            self.start(cx, next);
        }
    }

    /// Returns whether another fetch may start. The longer the running exchanges wait for the nearest of
    /// their peers, the more can overlap: one for every 5 ms of round trip, so four if it takes 20 ms. On a quiet
    /// node, a few overlap in any case, so that some are read while others are written.
    fn has_room_for_fetch(&self, cx: &Cx) -> bool {
        if (1..QUIET_FETCHES_MAX).contains(&self.running.len()) && cx.env.background.is_quiet() {
            return true;
        }

        let nearest = self
            .running
            .values()
            .map(|exchange| cx.distance_to(exchange.peer))
            .min()
            .unwrap_or_default();
        let count = self.running.len();
        count < FETCHES_MAX && nearest >= NOTABLE_DELAY / 2 * (count as u32 + 1)
    }

    fn start(&mut self, cx: &mut Cx, task: Task) {
        let Task {
            partition,
            peer,
            purpose,
        } = task;
        assert!(
            purpose != Purpose::Receive || cx.env.cluster.all_have_seen(cx.env.cluster.ring.version()),
            "a new home fetches before all members write to it"
        );

        let op = cx.next_op();
        // The store may be about to delete a record that was handed off before this node became its home.
        // That record would compare equal and then vanish, so this exchange cannot complete a fetch.
        let is_incomplete = cx
            .env
            .pending_storage
            .keys_given_away()
            .any(|key| cx.env.cluster.ring.partition(key.token()) == partition);

        let exchange = Exchange {
            timer: None,
            asked_at: cx.time(),
            last_repair: self.last_repair,
            peer,
            partition,
            purpose,
            has_complete_source: matches!(purpose, Purpose::Recover | Purpose::Receive)
                && has_complete_copy(cx, peer, partition),
            open_question: None,
            is_incomplete,
            round: Some(self.schedule.new_copies.round),
            has_awaited_sync: false,
            nodes_sent: Vec::new(),
            nodes_left: alloc::vec![TreeNode::ROOT],
            leaves_left: VecDeque::new(),
            leaves_per_step: 1,
            last_list: ListSize::default(),
            repairs: Repairs::default(),
            throttled: None,
            last_step: None,
            extensions: 0,
        };

        self.running.insert(op, exchange);
        self.start_step(cx, op, Step::Compare);
    }

    /// Sends the store's hashes to the peer, asking which of them differ.
    pub fn on_hashes(&mut self, cx: &mut Cx, op: OpId, result: Result<Vec<TreeHash>, StorageError>) {
        let Some(exchange) = self.running.get_mut(&op) else {
            return;
        };
        let Ok(hashes) = result else {
            self.abandon(cx, op);
            return;
        };

        let partition = exchange.partition;
        let nodes = exchange.nodes_sent.iter().copied().zip(hashes).collect();
        self.send_question(cx, op, |op| AntiEntropyMessage::Compare { op, partition, nodes });
    }

    pub fn on_differ(&mut self, cx: &mut Cx, from: NodeId, question: OpId, nodes: &[TreeNode]) {
        let Some((op, exchange)) = self.take_answered(from, question) else {
            return;
        };
        if exchange.is_fetch() {
            cx.watch(from, cx.time().since(exchange.asked_at));
        }

        let compared = core::mem::take(&mut exchange.nodes_sent);
        for node in nodes.iter().filter(|node| compared.contains(node)) {
            exchange.leaves_left.extend(node.leaf());
            exchange.nodes_left.extend(node.children());
        }

        let step = if exchange.nodes_left.is_empty() {
            Step::List
        } else {
            Step::Compare
        };
        self.start_step(cx, op, step);
        self.start_more_fetches(cx);
    }

    /// Sends the store's keys in `leaves` to the peer, asking which of them differ.
    pub fn on_keys(
        &mut self,
        cx: &mut Cx,
        op: OpId,
        leaves: Vec<Leaf>,
        result: Result<Vec<(Key, Digest)>, StorageError>,
    ) {
        let Some(exchange) = self.running.get_mut(&op) else {
            return;
        };
        let Ok(keys) = result else {
            self.abandon(cx, op);
            return;
        };

        exchange.last_list = ListSize {
            leaves: leaves.len(),
            own_keys: keys.len(),
        };
        cx.background_done(keys.len());

        let partition = exchange.partition;
        self.send_question(cx, op, |op| AntiEntropyMessage::Keys {
            op,
            partition,
            leaves,
            keys,
        });
    }

    pub fn on_keys_differ(&mut self, cx: &mut Cx, from: NodeId, question: OpId, keys: Vec<Key>) {
        let ring = cx.env.cluster.ring.clone();
        let Some((op, exchange)) = self.take_answered(from, question) else {
            return;
        };

        // Each of the peer's keys in these leaves either differs or is also one of ours.
        let ListSize { leaves, own_keys } = exchange.last_list;
        let keys_max = (own_keys + keys.len()).max(1);
        exchange.leaves_per_step = (leaves * KEYS_PER_LIST / keys_max).clamp(1, LEAVES_PER_STEP);

        let partition = exchange.partition;
        let in_partition = keys
            .into_iter()
            .filter(|key| ring.partition(key.token()) == partition);
        exchange.repairs.keys_left.extend(in_partition);
        self.continue_if_repaired(cx, op);
    }

    /// Repairs the next `batch` keys, reading each one both locally (to send it to the peer) and from the
    /// peer.
    fn repair(&mut self, cx: &mut Cx, op: OpId, batch: usize) {
        let Some(exchange) = self.running.get_mut(&op) else {
            return;
        };

        let peer = exchange.peer;
        let batch = batch.min(exchange.repairs.keys_left.len());
        exchange.last_repair = RepairSize {
            keys: batch,
            bytes: 0,
        };
        let doublings = self.slow_repairs.get(&(exchange.partition, peer)).unwrap_or(&0);
        // The first timeout and its extensions add up to 2^doublings request timeouts.
        exchange.extensions = (1 << doublings) - 1;

        for key in exchange.repairs.keys_left.drain(..batch) {
            self.keys_repaired += 1;
            cx.event(Event::AntiEntropyRepair {
                key: key.clone(),
                peer,
            });

            let read = cx.next_request(Requester::Exchange(op));
            exchange.repairs.reads.insert(read, key.clone());
            exchange.repairs.local_reads.insert(key.clone());
            cx.send(
                peer,
                Message::Replica(ReplicaMessage::Read {
                    op: read,
                    key: key.clone(),
                }),
            );
            cx.storage(
                StorageOp::Read { key: key.clone() },
                Waiter::ExchangeRead { op, key },
            );
        }

        self.await_peer(cx, op);
    }

    /// Sends the peer this node's state of a key that differs.
    pub fn on_local_read(&mut self, cx: &mut Cx, op: OpId, key: Key, result: Result<Siblings, StorageError>) {
        let Some(exchange) = self.running.get_mut(&op) else {
            return;
        };
        exchange.repairs.local_reads.remove(&key);
        if result.is_err() {
            exchange.round = None;
        }

        if let Ok(siblings) = result
            && !siblings.is_empty()
            && !(exchange.repairs.has_peer_failed && siblings.is_found())
        {
            let bytes = siblings.value_bytes();
            cx.background_bytes(bytes);
            let write = cx.next_request(Requester::Exchange(op));
            exchange.repairs.writes.insert(write, key.clone());
            cx.send_repair(exchange.peer, write, key, siblings);
            exchange.last_repair.bytes += bytes;
        }

        self.continue_if_repaired(cx, op);
    }

    /// Merges the peer's state of a key that differs into this node's store.
    pub fn on_read_reply(
        &mut self,
        cx: &mut Cx,
        op: OpId,
        read: OpId,
        result: Result<Siblings, ReplicaError>,
    ) {
        let Some(exchange) = self.running.get_mut(&op) else {
            return;
        };
        let Some(key) = exchange.repairs.reads.remove(&read) else {
            return;
        };

        match result {
            Ok(siblings) if siblings.is_empty() => {}
            Ok(siblings) => {
                exchange.repairs.merges_in_flight += 1;
                exchange.last_repair.bytes += siblings.value_bytes();
                cx.merge(key, siblings, None, UpdateWaiter::ExchangeMerge { op });
            }
            // The peer is recovering too. This must not make the exchange incomplete, or two homes that lost
            // their disks would wait for each other.
            Err(ReplicaError::Recovering) => {}
            Err(_) => exchange.is_incomplete = true,
        }

        self.await_peer(cx, op);
        self.continue_if_repaired(cx, op);
    }

    /// Records that the store has durably merged a state from the peer, or has failed to do so.
    pub fn on_merged(&mut self, cx: &mut Cx, op: OpId, result: Result<(), StorageError>) {
        let Some(exchange) = self.running.get_mut(&op) else {
            return;
        };

        exchange.repairs.merges_in_flight -= 1;
        // The sync that ends a fetch is reported here too, but stores no record.
        let is_record = !exchange.has_awaited_sync;
        if result.is_err() {
            exchange.is_incomplete = true;
            exchange.repairs.is_step_rejected |= is_record;
        } else if is_record && exchange.is_fetch() {
            self.records_fetched += 1;
        }

        self.continue_if_repaired(cx, op);
    }

    pub fn on_write_reply(&mut self, cx: &mut Cx, op: OpId, write: OpId, result: Result<(), ReplicaError>) {
        if let Some(exchange) = self.running.get_mut(&op)
            && exchange.repairs.writes.remove(&write).is_some()
        {
            if result.is_err() {
                exchange.round = None;
            }
            exchange.repairs.has_peer_failed |= result == Err(ReplicaError::Storage(StorageError::Failed));
            self.await_peer(cx, op);
            self.continue_if_repaired(cx, op);
        }
    }

    pub fn on_in_transit(&mut self, cx: &mut Cx, request: OpId) {
        let mut running = self.running.iter();
        if let Some((&op, _)) = running.find(|(op, exchange)| {
            exchange.open_question == Some(request) || self.awaits_reply(**op, request)
        }) {
            self.await_peer(cx, op);
        }
    }

    /// Returns the exchange whose outstanding request to `peer` is `question`, and marks the request as answered.
    fn take_answered(&mut self, peer: NodeId, question: OpId) -> Option<(OpId, &mut Exchange)> {
        let (op, exchange) = self
            .running
            .iter_mut()
            .find(|(_, exchange)| exchange.peer == peer && exchange.open_question == Some(question))?;
        exchange.open_question = None;
        Some((*op, exchange))
    }

    /// Starts `step` with as many items as the background budget allows, or waits if the budget is exhausted.
    /// Finishes the exchange if nothing is left to do.
    fn start_step(&mut self, cx: &mut Cx, op: OpId, step: Step) {
        let Some(exchange) = self.running.get_mut(&op) else {
            return;
        };

        let batch_max = match step {
            Step::Compare => 1,
            Step::List => exchange.leaves_per_step.min(exchange.leaves_left.len()),
            Step::Repair => exchange.repairs_max(cx).min(exchange.repairs.keys_left.len()),
        };
        if batch_max == 0 {
            self.finish(cx, op);
            return;
        }

        let batch_max = u32::try_from(batch_max).unwrap_or(u32::MAX);
        let Admission { records, at } =
            cx.background_step(batch_max, cx.distance_to(exchange.peer), &mut exchange.last_step);
        let at = at.max(self.pause.until);
        if at <= cx.time() {
            self.run_step(cx, op, step, records as usize);
        } else {
            exchange.throttled = Some((step, records as usize));
            cx.rearm(&mut exchange.timer, at, Timer::Exchange(op));
        }
    }

    fn run_step(&mut self, cx: &mut Cx, op: OpId, step: Step, batch: usize) {
        let Some(exchange) = self.running.get_mut(&op) else {
            return;
        };

        let partition = exchange.partition;
        match step {
            Step::Compare => {
                let start = exchange.nodes_left.len().saturating_sub(NODES_PER_STEP);
                exchange.nodes_sent = exchange.nodes_left.split_off(start);
                let nodes = exchange.nodes_sent.clone();
                cx.storage(
                    StorageOp::TreeHashes { partition, nodes },
                    Waiter::ExchangeHashes { op },
                );
            }
            Step::List => {
                let batch = batch.min(exchange.leaves_left.len());
                let leaves: Vec<Leaf> = exchange.leaves_left.drain(..batch).collect();
                let waiter = Waiter::ExchangeKeys {
                    op,
                    leaves: leaves.clone(),
                };
                cx.storage(StorageOp::LeafKeys { partition, leaves }, waiter);
            }
            Step::Repair => self.repair(cx, op, batch),
        }
    }

    fn continue_if_repaired(&mut self, cx: &mut Cx, op: OpId) {
        let Some(exchange) = self.running.get_mut(&op) else {
            return;
        };
        if !exchange.repairs.is_idle() || exchange.throttled.is_some() {
            return;
        }

        if core::mem::take(&mut exchange.repairs.is_step_rejected) {
            self.pause.extend(cx.time(), exchange.last_repair.bytes);
        }

        let step = if exchange.repairs.keys_left.is_empty() {
            Step::List
        } else {
            Step::Repair
        };
        self.start_step(cx, op, step);
    }

    fn send_question(&mut self, cx: &mut Cx, op: OpId, question: impl FnOnce(OpId) -> AntiEntropyMessage) {
        let Some(exchange) = self.running.get_mut(&op) else {
            return;
        };

        let request = cx.next_op();
        exchange.open_question = Some(request);
        exchange.asked_at = cx.time();
        exchange.extensions = 0;

        cx.send(exchange.peer, Message::AntiEntropy(question(request)));
        self.await_peer(cx, op);
    }

    fn finish(&mut self, cx: &mut Cx, op: OpId) {
        if let Some(exchange) = self.running.get_mut(&op) {
            // A record that compared equal may come from a put that is not yet synced, and could still be
            // lost in a crash. So a fetch first queues an update that changes nothing, and waits until that
            // is durable, and with it all earlier ones. `on_merged` then leads back here.
            if exchange.is_fetch() && !exchange.has_awaited_sync {
                exchange.has_awaited_sync = true;
                if !cx.has(Flaw::FetchCountsUnsynced)
                    && let Some(key) = cx.env.pending_storage.last_updated_key().cloned()
                {
                    exchange.repairs.merges_in_flight += 1;
                    cx.apply(key, Update::Confirm, UpdateWaiter::ExchangeMerge { op });
                    return;
                }
            }
            self.slow_repairs.remove(&(exchange.partition, exchange.peer));
        }

        let mut is_next_urgent = false;
        if let Some(exchange) = self.stop(cx, op)
            && !exchange.is_incomplete
        {
            if let Some(round) = exchange.round {
                let copies = &mut self.schedule.new_copies;
                is_next_urgent = copies.on_compared(round, exchange.partition, exchange.peer);
            }
            if exchange.is_fetch() {
                self.record_fetched(cx, &exchange);
            }
        }

        if is_next_urgent {
            let delay = self.schedule.delay_in_copy_round(cx);
            cx.rearm(&mut self.timer, cx.time() + delay, Timer::AntiEntropy);
        } else {
            self.schedule_next(cx);
        }
    }

    fn record_fetched(&mut self, cx: &mut Cx, exchange: &Exchange) {
        exchange.assert_all_fetched();
        self.schedule
            .finish_fetch(cx, exchange.partition, exchange.peer, exchange.purpose);

        // The peer may have lost its disk since the first question.
        if exchange.has_complete_source && has_complete_copy(cx, exchange.peer, exchange.partition) {
            self.completed.push(exchange.partition);
        }
    }

    fn abandon(&mut self, cx: &mut Cx, op: OpId) {
        self.stop(cx, op);
        self.schedule_next(cx);
    }

    fn stop(&mut self, cx: &mut Cx, op: OpId) -> Option<Exchange> {
        cx.env.peer_requests.end_all(Requester::Exchange(op));
        let exchange = self.running.remove(&op)?;
        if let Some(at) = exchange.timer {
            cx.disarm(at, Timer::Exchange(op));
        }
        self.last_repair = exchange.last_repair;
        Some(exchange)
    }

    fn stop_all(&mut self, cx: &mut Cx) {
        while let Some((&op, _)) = self.running.first_key_value() {
            self.stop(cx, op);
        }
    }

    fn await_peer(&mut self, cx: &mut Cx, op: OpId) {
        let at = cx.time() + cx.env.config.request_timeout;
        if let Some(exchange) = self.running.get_mut(&op) {
            cx.rearm(&mut exchange.timer, at, Timer::Exchange(op));
        }
    }

    fn schedule_next(&mut self, cx: &mut Cx) {
        if let Some(delay) = self.schedule.delay(cx) {
            cx.rearm(&mut self.timer, cx.time() + delay, Timer::AntiEntropy);
        }
    }

    pub fn awaits_reply(&self, op: OpId, request: OpId) -> bool {
        self.running.get(&op).is_some_and(|Exchange { repairs, .. }| {
            repairs.reads.contains_key(&request) || repairs.writes.contains_key(&request)
        })
    }

    pub fn check_invariants(&self, node: &Inspection) {
        for (op, exchange) in &self.running {
            exchange.check_invariants(*op, node);
        }
    }
}

fn has_complete_copy(cx: &Cx, peer: NodeId, partition: Partition) -> bool {
    cx.env.config.keeps_inventory && cx.env.cluster.complete_copies(peer).contains(&partition)
}
