//! A small in-memory cluster for tests. Messages are delivered and updates synced immediately, unless a test
//! prevents it.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use cartwheel_core::bucket::{Bucket, Props};
use cartwheel_core::flaw::Flaw;
use cartwheel_core::id::{CallId, NodeId, RequestId, StoreId};
use cartwheel_core::listing::{Entry, Listing, ListingError, ListingOp, ListingRequest, Part};
use cartwheel_core::membership::{Cluster, Contact, LastBoot, NotReadyReason};
use cartwheel_core::message::Message;
use cartwheel_core::ring::{Partition, Ring, RingEpoch};
use cartwheel_core::storage::{StorageCompletion, StorageError, Ticket};
use cartwheel_core::time::{Instant, Now, WallTime};
use cartwheel_core::version::{Context, Siblings, Value};
use cartwheel_core::{
    AdminOp, AdminReply, AdminRequest, Answer, Boot, ClientError, ClientOp, ClientReply, ClientRequest,
    ClockReading, Config, Event, Input, Key, Node, Outbox, Output, Quorum, ReadOptions, Record, Status,
    WriteOptions,
};

const PARTITIONS: u32 = 64;

pub mod describe;
pub mod store;

pub struct TestCluster {
    pub now: Instant,
    pub events: Vec<(u64, Event)>,
    nodes: BTreeMap<u64, Node>,
    disks: BTreeMap<u64, BTreeMap<Key, Record>>,
    clusters: BTreeMap<u64, Arc<Cluster>>,
    /// The cluster's first ring, as nodes started from now on would create it.
    founding_ring: Ring,
    /// The N with which the cluster was bootstrapped, if lower than the default.
    founding_n: Option<u8>,
    disks_lost: BTreeMap<u64, u64>,
    messages: VecDeque<(u64, u64, Message)>,
    replies: BTreeMap<CallId, Result<Answer, ClientError>>,
    /// The parts of each listing, and the error that ended it, if any.
    pub parts: BTreeMap<CallId, Vec<Result<Part, ListingError>>>,
    pub admin_replies: BTreeMap<CallId, AdminReply>,
    calls: u64,
    /// Nodes that can neither send nor receive messages.
    pub cut: BTreeSet<u64>,
    /// Nodes whose disks apply updates without syncing them, with the tickets of these updates.
    pub unsynced: BTreeMap<u64, Vec<Ticket>>,
    pub broken: BTreeSet<u64>,
    /// Nodes whose disks fail updates, but serve reads.
    pub full: BTreeSet<u64>,
    /// Nodes whose disks fail only to save the cluster state.
    pub cannot_save: BTreeSet<u64>,
    /// Nodes whose disks never complete an update, and report no error either.
    pub hung: BTreeSet<u64>,
    /// Whether hung disks have not started their updates, so that these can be cancelled.
    pub can_cancel: bool,
    /// Selects the messages to hold back in `delayed`, by sender, receiver and content.
    pub is_delayed: fn(u64, u64, &Message) -> bool,
    pub delayed: Vec<(u64, u64, Message)>,
    /// The timeout of subsequent requests.
    pub timeout: Option<Duration>,
    /// The hint limit of nodes started from now on.
    pub hint_bytes_max: u64,
    /// The sibling limit of nodes started from now on.
    pub siblings_bytes_max: Option<u64>,
    pub data_type_bytes_max: Option<u64>,
    /// This setting applies to nodes started from now on.
    pub past_entries_max: u32,
    /// The address of nodes started from now on.
    pub address: &'static str,
    /// Nodes started with `None` behave like older releases, which do not support digests.
    pub digest_reply_bytes_min: Option<u64>,
    /// This setting applies to nodes started from now on.
    pub fallbacks_fill_reads: bool,
    /// Nodes started with `false` behave like older releases, which do not list their complete copies.
    pub keeps_inventory: bool,
    pub leave_wait: Duration,
    /// Nodes started with `None` neither sweep nor compare clocks.
    pub expiry_interval: Option<Duration>,
    pub flaw: Option<Flaw>,
    pub tombstone_retention: Option<Duration>,
    /// How far ahead each node's wall clock is.
    pub clock_leads: BTreeMap<u64, Duration>,
    /// The next boot of each of these nodes repeats this number, as one on a copy of its disk does.
    pub repeated_boots: BTreeMap<u64, u64>,
    /// Nodes whose outgoing messages are dropped.
    pub silent: BTreeSet<u64>,
    /// Everything that happened, one line per event, except messages for anti-entropy, membership and failure
    /// detection.
    pub log: Vec<String>,
}

/// Returns a key whose homes among five nodes are n1, n2 and n3, and whose fallbacks are n4 and n5.
pub fn key() -> Key {
    key_in(Key::DEFAULT_TYPE, b"carts")
}

/// Returns a key of the given bucket that has the same homes and fallbacks as [`key`].
pub fn key_in(bucket_type: &[u8], bucket: &[u8]) -> Key {
    let ring = ring(5);
    let named = |i: u32| Key::typed(bucket_type, bucket, format!("{i}").as_bytes());
    let found = (0..1_000).map(named).find(|key| {
        let list = ring.preference_list(key.token(), 3);
        list.nodes().iter().map(|node| node.0).eq(1..=5)
    });
    found.expect("one of 1,000 keys has these homes")
}

/// Returns a ring in which the homes of each partition are consecutive nodes, so that tests can predict them.
fn ring(nodes: u64) -> Ring {
    let homes =
        (0..u64::from(PARTITIONS)).flat_map(|first| (first..first + 3).map(|home| NodeId(home % nodes + 1)));
    Ring::from_homes(RingEpoch::FIRST, PARTITIONS, homes.collect(), None).unwrap()
}

fn ring_with_n(nodes: u64, n: u8) -> Ring {
    Ring::new(&Vec::from_iter((1..=nodes).map(NodeId)), PARTITIONS, n).unwrap()
}

fn ring_of_earlier_release(nodes: u64) -> Ring {
    let owners = (0..u64::from(PARTITIONS))
        .map(|index| NodeId(index % nodes + 1))
        .collect();
    Ring::from_parts(RingEpoch::FIRST, owners, None).unwrap()
}

#[derive(Clone)]
pub struct DiskCopy {
    node: u64,
    records: BTreeMap<Key, Record>,
    pub cluster: Arc<Cluster>,
}

impl DiskCopy {
    /// Modifies the copy as `cartwheel restore` does.
    pub fn restored(self) -> Self {
        Self {
            cluster: Arc::new(self.cluster.restored(NodeId(self.node))),
            ..self
        }
    }
}

impl TestCluster {
    pub fn new(nodes: u64) -> Self {
        Self::founded(nodes, ring(nodes), None)
    }

    /// Returns a cluster with one founding member and N = 1.
    pub fn of_one() -> Self {
        Self::with_n(1, 1)
    }

    pub fn with_n(nodes: u64, n: u8) -> Self {
        Self::founded(nodes, ring_with_n(nodes, n), Some(n))
    }

    /// Makes nodes started from now on list the first `nodes` as members in their configuration.
    pub fn list_members(&mut self, nodes: u64) {
        self.founding_ring = ring_with_n(nodes, self.founding_n.unwrap_or(3));
    }

    /// Returns a cluster bootstrapped by an older release. Nodes started from now on run this release.
    pub fn of_earlier_release(nodes: u64) -> Self {
        let mut cluster = Self::founded(nodes, ring_of_earlier_release(nodes), None);
        cluster.founding_ring = ring(nodes);
        cluster
    }

    fn founded(nodes: u64, founding_ring: Ring, founding_n: Option<u8>) -> Self {
        let mut cluster = Self {
            now: Instant(1_000_000_000),
            events: Vec::new(),
            nodes: BTreeMap::new(),
            clusters: BTreeMap::new(),
            founding_ring,
            founding_n,
            disks_lost: BTreeMap::new(),
            disks: (1..=nodes).map(|node| (node, BTreeMap::new())).collect(),
            messages: VecDeque::new(),
            replies: BTreeMap::new(),
            parts: BTreeMap::new(),
            admin_replies: BTreeMap::new(),
            calls: 0,
            cut: BTreeSet::new(),
            unsynced: BTreeMap::new(),
            broken: BTreeSet::new(),
            full: BTreeSet::new(),
            cannot_save: BTreeSet::new(),
            hung: BTreeSet::new(),
            can_cancel: true,
            is_delayed: |_, _, _| false,
            delayed: Vec::new(),
            timeout: None,
            hint_bytes_max: 1 << 30,
            siblings_bytes_max: None,
            data_type_bytes_max: None,
            past_entries_max: 256,
            address: "",
            digest_reply_bytes_min: Some(1_000),
            fallbacks_fill_reads: true,
            keeps_inventory: true,
            leave_wait: Duration::ZERO,
            expiry_interval: None,
            flaw: None,
            tombstone_retention: None,
            clock_leads: BTreeMap::new(),
            repeated_boots: BTreeMap::new(),
            silent: BTreeSet::new(),
            log: Vec::new(),
        };
        for node in 1..=nodes {
            cluster.start(node);
        }
        cluster.deliver_messages();
        // Wait until all nodes have saved the ring.
        cluster.advance(Duration::from_millis(5_050));
        cluster.log.clear();
        cluster.events.clear();
        cluster
    }

    /// Starts a joining node. It announces itself and waits until an operator admits it.
    pub fn start_new_node(&mut self, node: u64) {
        self.disks.insert(node, BTreeMap::new());
        self.start(node);
        self.deliver_messages();
    }

    /// Starts nodes whose configurations list them as members, along with all lower-numbered nodes.
    pub fn start_as_founders(&mut self, nodes: RangeInclusive<u64>) {
        self.founding_ring = ring(*nodes.end());
        for node in nodes {
            self.disks.insert(node, BTreeMap::new());
            self.start(node);
        }
        self.deliver_messages();
    }

    pub fn administer(&mut self, node: u64, op: AdminOp) -> CallId {
        self.calls += 1;
        let request = AdminRequest {
            call: CallId(self.calls),
            op,
        };
        let call = request.call;
        self.handle(node, Input::Admin(request));
        self.deliver_messages();
        call
    }

    /// Describes the cluster as `node` sees it, and the number of partitions that each node owns.
    pub fn force_start(&mut self, node: u64) {
        assert!(self.held_back(node).is_some_and(|reason| reason.can_be_forced()));
        self.administer(node, AdminOp::ForceStart);
    }

    pub fn held_back(&self, node: u64) -> Option<NotReadyReason> {
        self.status(node).held_back(self.now)
    }

    pub fn show_cluster(&self, node: u64) -> String {
        let cluster = self.nodes[&node].status().cluster().clone();
        let mut shares: BTreeMap<NodeId, usize> = BTreeMap::new();
        cluster
            .ring
            .owners()
            .iter()
            .for_each(|owner| *shares.entry(*owner).or_default() += 1);
        let shares: Vec<String> = shares
            .iter()
            .map(|(node, share)| format!("{node}:{share}"))
            .collect();
        format!(
            "n{node} is {}; partitions {}\n",
            describe::cluster(&cluster),
            shares.join(" ")
        )
    }

    pub fn status(&self, node: u64) -> Status<'_> {
        self.nodes[&node].status()
    }

    /// Returns the properties of the bucket of [`key`], as `node` sees them.
    pub fn props(&self, node: u64) -> Props {
        self.nodes[&node].status().cluster().props_of(&Bucket::of(&key()))
    }

    /// Starts a node. One that has run before keeps its disk, but not its memory.
    pub fn start(&mut self, node: u64) {
        let mut config = Config {
            hint_bytes_max: self.hint_bytes_max,
            siblings_bytes_max: self.siblings_bytes_max,
            data_type_bytes_max: self.data_type_bytes_max,
            digest_reply_bytes_min: self.digest_reply_bytes_min,
            expiry_interval: self.expiry_interval,
            compares_clocks: self.expiry_interval.is_some(),
            founding_wait: Duration::ZERO,
            background_rate_max: 10_000,
            contact: Contact {
                address: self.address.into(),
                ..Contact::default()
            },
            ..Config::new(NodeId(node), self.founding_ring.clone())
        };
        let repeated = self.repeated_boots.remove(&node);
        let number = repeated.unwrap_or(self.next_boot_number());
        let boot = Boot {
            store: self.store_id(node),
            number,
            continuous_since: number,
            hint_totals: store::hint_totals(&self.disks[&node]),
            cluster: self.clusters.get(&node).cloned(),
            seed: [node as u8 + repeated.map_or(0, |_| 100); 32],
        };
        let mut outbox = Outbox::new();
        config.n = self.founding_n.unwrap_or(config.n);
        if config.founders.len() == 1 {
            config.founding_wait = Duration::from_secs(4);
        }
        config.fallbacks_fill_reads = self.fallbacks_fill_reads;
        config.flaw = self.flaw;
        config.tombstone_retention = self.tombstone_retention;
        config.keeps_inventory = self.keeps_inventory;
        config.leave_wait = self.leave_wait;
        config.past_entries_max = self.past_entries_max;
        let started = Node::start(config, boot, self.clock(node), &mut outbox);
        self.nodes.insert(node, started);
        self.carry_out(node, &mut outbox);
    }

    /// Milliseconds leave the bits alone in which an import renames an actor.
    pub fn next_boot_number(&self) -> u64 {
        self.now.0 / 1_000_000
    }

    fn store_id(&self, node: u64) -> StoreId {
        StoreId(node + 100 * self.disks_lost.get(&node).copied().unwrap_or(0))
    }

    /// Restarts a node with an empty disk.
    pub fn lose_disk(&mut self, node: u64) {
        *self.disks_lost.entry(node).or_default() += 1;
        self.disks.insert(node, BTreeMap::new());
        self.clusters.remove(&node);
        self.restart(node);
    }

    /// Restarts a node that has run an older release on an empty disk. That release could not read the
    /// cluster state, and saved the one with which it would have bootstrapped the cluster itself.
    pub fn upgrade_after_lost_disk(&mut self, node: u64) {
        *self.disks_lost.entry(node).or_default() += 1;
        self.disks.insert(node, BTreeMap::new());
        let founders = self.founding_ring.members();
        let ring = ring_of_earlier_release(founders.len() as u64);
        let mut assumed = Cluster::founded(founders, ring, 3, &BTreeMap::new());
        let store = self.store_id(node);
        assumed.members.update(NodeId(node), |own| {
            own.boots.insert(store, LastBoot::new(1, 1));
        });
        self.clusters.insert(node, Arc::new(assumed));
        self.start(node);
        self.handle(node, Input::Storage(StorageCompletion::Holds { commits: 1 }));
        self.deliver_messages();
    }

    /// Restarts the node with its remaining data, under a new store ID.
    pub fn damage(&mut self, node: u64) {
        *self.disks_lost.entry(node).or_default() += 1;
        self.clusters.remove(&node);
        self.start(node);
        let commits = self.disks[&node].len() as u64;
        self.handle(node, Input::Storage(StorageCompletion::Holds { commits }));
        self.deliver_messages();
    }

    /// Restarts the node under a new store ID, with damage in one partition.
    pub fn damage_partition(&mut self, node: u64, partition: Partition) {
        *self.disks_lost.entry(node).or_default() += 1;
        self.start(node);
        let damage = StorageCompletion::Damaged {
            partitions: vec![partition],
            may_hold_reaped: false,
        };
        self.handle(node, Input::Storage(damage));
        self.deliver_messages();
    }

    /// Restarts the node under a new store ID and without its removal log, so that the records of `older` reappear.
    pub fn uncover(&mut self, older: DiskCopy) {
        let node = older.node;
        for (key, record) in older.records {
            self.disks.get_mut(&node).unwrap().entry(key).or_insert(record);
        }
        *self.disks_lost.entry(node).or_default() += 1;
        self.start(node);
        let damage = StorageCompletion::Damaged {
            partitions: (0..PARTITIONS).map(Partition).collect(),
            may_hold_reaped: true,
        };
        self.handle(node, Input::Storage(damage));
        self.deliver_messages();
    }

    pub fn copy_disk(&self, node: u64) -> DiskCopy {
        DiskCopy {
            node,
            records: self.disks[&node].clone(),
            cluster: Arc::clone(&self.clusters[&node]),
        }
    }

    /// Restarts all nodes simultaneously, first replacing the disks for which there are `copies`.
    pub fn restart_all(&mut self, copies: Vec<DiskCopy>) {
        for DiskCopy {
            node,
            records,
            cluster,
        } in copies
        {
            self.disks.insert(node, records);
            self.clusters.insert(node, cluster);
        }
        for node in self.nodes.keys().copied().collect::<Vec<_>>() {
            self.start(node);
        }
        self.deliver_messages();
    }

    /// Takes a snapshot of a node's memory and disk. The node continues with a restart.
    pub fn suspend(&mut self, node: u64) -> (Node, DiskCopy) {
        let snapshot = (self.nodes.remove(&node).unwrap(), self.copy_disk(node));
        self.restart(node);
        snapshot
    }

    pub fn resume(&mut self, (process, copy): (Node, DiskCopy)) {
        self.nodes.insert(copy.node, process);
        self.disks.insert(copy.node, copy.records);
        self.clusters.insert(copy.node, copy.cluster);
    }

    /// Restarts one node on a copy of its disk.
    pub fn roll_back(&mut self, copy: DiskCopy) {
        self.disks.insert(copy.node, copy.records);
        self.clusters.insert(copy.node, copy.cluster);
        self.restart(copy.node);
    }

    pub fn recovering(&self, node: u64) -> usize {
        self.nodes[&node].status().recovering()
    }

    /// Restarts a node, and delivers the messages that this causes.
    pub fn restart(&mut self, node: u64) {
        self.start(node);
        self.deliver_messages();
    }

    /// Restarts a node, whose store then reports `commits`, as a real one does.
    pub fn restart_with_commits(&mut self, node: u64, commits: u64) {
        self.start(node);
        self.report_commits(node, commits);
    }

    pub fn report_commits(&mut self, node: u64, commits: u64) {
        self.handle(node, Input::Storage(StorageCompletion::Holds { commits }));
        self.deliver_messages();
    }

    pub fn lose_cluster_state(&mut self, node: u64) {
        self.clusters.remove(&node);
    }

    /// Restarts a node, and advances time until it has stopped waiting for unresponsive peers.
    pub fn restart_with_silent_peers(&mut self, node: u64) {
        self.restart(node);
        self.advance(Duration::from_secs(1));
    }

    pub fn show_disks(&self) -> String {
        let show = |node: &u64| {
            let (values, hint_homes) = self.disk(*node);
            let hint_homes: Vec<String> = hint_homes.iter().map(|home| format!("n{home}")).collect();
            let hints = if hint_homes.is_empty() {
                String::new()
            } else {
                format!(", hint for {}", hint_homes.join(" "))
            };
            format!("n{node} holds [{}]{hints}\n", values.join(" | "))
        };
        self.disks.keys().map(show).collect()
    }

    fn clock(&self, node: u64) -> Now {
        let lead = self.clock_leads.get(&node).copied().unwrap_or_default();
        Now {
            monotonic: self.now,
            wall: WallTime((self.now + lead).0 / 1_000),
        }
    }

    /// Gives `node` a reading of every other node's clock.
    pub fn read_clocks(&mut self, node: u64) {
        for peer in (1..=self.nodes.len() as u64).filter(|peer| *peer != node) {
            let reading = ClockReading::new(NodeId(peer), self.clock(node), self.clock(peer).wall);
            self.handle(node, Input::Clock(reading));
        }
        self.advance(Duration::ZERO);
    }

    pub fn put(&mut self, node: u64, value: &'static str, context: Context) -> CallId {
        self.put_as(node, self.calls as u128 + 1, value, context)
    }

    pub fn put_as(&mut self, node: u64, request: u128, value: &'static str, context: Context) -> CallId {
        self.ask(node, request, put(value, context, WriteOptions::default()))
    }

    pub fn get(&mut self, node: u64, r: Quorum) -> CallId {
        self.get_with(
            node,
            ReadOptions {
                r,
                ..ReadOptions::default()
            },
        )
    }

    pub fn get_with(&mut self, node: u64, options: ReadOptions) -> CallId {
        self.ask(node, self.calls as u128 + 1, ClientOp::Get(options))
    }

    pub fn put_with(&mut self, node: u64, value: &'static str, options: WriteOptions) -> CallId {
        self.ask(node, self.calls as u128 + 1, put(value, Context::EMPTY, options))
    }

    pub fn ask(&mut self, node: u64, request: u128, op: ClientOp) -> CallId {
        self.ask_for(node, request, key(), op)
    }

    pub fn ask_for(&mut self, node: u64, request: u128, key: Key, op: ClientOp) -> CallId {
        self.calls += 1;
        let call = CallId(self.calls);
        let request = ClientRequest {
            call,
            request: RequestId(request),
            key,
            op,
            timeout: self.timeout,
        };
        self.handle(node, Input::Client(request));
        self.deliver_messages();
        call
    }

    /// Writes with an empty context.
    pub fn put_key(&mut self, node: u64, key: Key, value: Value) -> CallId {
        let op = ClientOp::Put {
            context: Context::EMPTY,
            value,
            options: WriteOptions::default(),
        };
        self.ask_key(node, key, op)
    }

    pub fn get_key(&mut self, node: u64, key: Key) -> CallId {
        self.ask_key(node, key, ClientOp::Get(ReadOptions::default()))
    }

    pub fn delete_key(&mut self, node: u64, key: Key, context: Context) -> CallId {
        let op = ClientOp::Put {
            context,
            value: Value::Tombstone,
            options: WriteOptions::default(),
        };
        self.ask_key(node, key, op)
    }

    pub fn ask_key(&mut self, node: u64, key: Key, op: ClientOp) -> CallId {
        self.calls += 1;
        let call = CallId(self.calls);
        let request = RequestId(u128::from(self.calls));
        self.handle(
            node,
            Input::Client(ClientRequest {
                call,
                request,
                key,
                op,
                timeout: self.timeout,
            }),
        );
        self.deliver_messages();
        call
    }

    pub fn list(&mut self, node: u64, listing: Listing) -> CallId {
        self.calls += 1;
        let call = CallId(self.calls);
        self.continue_listing(node, call, ListingOp::Begin(Box::new(listing)));
        call
    }

    pub fn list_with_pr(&mut self, node: u64, listing: Listing, pr: Quorum) -> CallId {
        self.list(
            node,
            Listing {
                pr: Some(pr),
                ..listing
            },
        )
    }

    pub fn is_partial(&self, listing: CallId) -> bool {
        self.count_events(|event| *event == Event::ListingPartial { call: listing }) > 0
    }

    pub fn continue_listing(&mut self, node: u64, call: CallId, op: ListingOp) {
        self.handle(node, Input::Listing(ListingRequest { call, op }));
        self.deliver_messages();
    }

    /// Collects all parts of a listing, requesting each after the previous one and waiting for late ones.
    pub fn collect_listing(&mut self, node: u64, call: CallId) -> Result<Vec<Entry>, ListingError> {
        let mut all = Vec::new();
        for _ in 0..100_000 {
            match self.parts.entry(call).or_default().pop() {
                Some(Ok(Part { entries, is_last })) => {
                    all.extend(entries);
                    if is_last {
                        return Ok(all);
                    }
                    self.continue_listing(node, call, ListingOp::Next);
                }
                Some(Err(error)) => return Err(error),
                None => self.advance(Duration::from_millis(100)),
            }
        }
        panic!("the listing does not end");
    }

    pub fn listings(&self, node: u64) -> usize {
        self.nodes[&node].status().listings_running()
    }

    pub fn reply(&self, call: CallId) -> Option<&Result<Answer, ClientError>> {
        self.replies.get(&call)
    }

    /// Returns the values in the response to a successful call, in order.
    pub fn values(&self, call: CallId) -> Vec<String> {
        values(&self.replies[&call].as_ref().unwrap().siblings)
    }

    pub fn hint_count(&self, node: u64) -> u64 {
        self.nodes[&node]
            .status()
            .hints()
            .iter()
            .map(|(_, total)| total.keys)
            .sum()
    }

    /// Returns the values of [`key`] on the disk of a node, and the homes that the node has hints for.
    pub fn disk(&self, node: u64) -> (Vec<String>, Vec<u64>) {
        let record = self.disks[&node].get(&key()).cloned().unwrap_or_default();
        (
            values(&record.siblings),
            record.hints.iter().map(|home| home.0).collect(),
        )
    }

    pub fn count_events(&self, event: impl Fn(&Event) -> bool) -> usize {
        self.events.iter().filter(|(_, seen)| event(seen)).count()
    }

    /// Deletes all records on the disk of a node, without telling the node.
    pub fn wipe(&mut self, node: u64) {
        self.disks.get_mut(&node).unwrap().clear();
    }

    /// Syncs the updates of a disk in `unsynced`.
    pub fn sync(&mut self, node: u64) {
        if let Some(through) = self
            .unsynced
            .remove(&node)
            .and_then(|tickets| tickets.last().copied())
        {
            self.handle(node, Input::Storage(StorageCompletion::Synced { through }));
        }
        self.deliver_messages();
    }

    /// Syncs the pending updates of a disk in `unsynced`, and keeps holding back later ones.
    pub fn sync_once(&mut self, node: u64) {
        let tickets = self
            .unsynced
            .get_mut(&node)
            .map(std::mem::take)
            .unwrap_or_default();
        if let Some(through) = tickets.last().copied() {
            self.handle(node, Input::Storage(StorageCompletion::Synced { through }));
        }
        self.deliver_messages();
    }

    pub fn siblings(&self, node: u64, key: &Key) -> Siblings {
        self.disks[&node][key].siblings.clone()
    }

    pub fn has_value(&self, node: u64, key: &Key) -> bool {
        self.disks[&node]
            .get(key)
            .is_some_and(|record| record.siblings.is_found())
    }

    pub fn records(&self, node: u64) -> usize {
        self.disks[&node].len()
    }

    /// Fails the sync of a disk in `unsynced`. The disk stays broken.
    pub fn fail_sync(&mut self, node: u64) {
        self.unsynced.remove(&node);
        self.broken.insert(node);
        self.handle(node, Input::Storage(StorageCompletion::SyncFailed));
        self.deliver_messages();
    }

    /// Delivers a message to a node, like a network that has delayed it for a long time.
    pub fn deliver(&mut self, from: u64, to: u64, message: Message) {
        self.handle(
            to,
            Input::Peer {
                from: NodeId(from),
                message,
            },
        );
        self.deliver_messages();
    }

    pub fn end_delays(&mut self) {
        self.is_delayed = |_, _, _| false;
        self.messages.extend(self.delayed.drain(..));
        self.deliver_messages();
    }

    /// Advances time, and fires the timers that become due.
    pub fn advance(&mut self, time: Duration) {
        let end = self.now + time;
        loop {
            let due = self
                .nodes
                .iter()
                .filter_map(|(id, node)| Some((node.next_timeout()?, *id)))
                .min();
            match due {
                Some((at, node)) if at <= end => {
                    self.now = self.now.max(at);
                    self.handle(node, Input::Timeout);
                    self.deliver_messages();
                }
                _ => break,
            }
        }
        self.now = end;
    }

    fn deliver_messages(&mut self) {
        let mut carried = 0;
        while let Some((from, to, message)) = self.messages.pop_front() {
            carried += 1;
            assert!(
                carried < 1_000_000,
                "n{from} and n{to} answer each other forever: {message:?}"
            );
            if !self.cut.contains(&from) && !self.cut.contains(&to) {
                self.handle(
                    to,
                    Input::Peer {
                        from: NodeId(from),
                        message,
                    },
                );
            }
        }
    }

    fn handle(&mut self, node: u64, input: Input) {
        let mut outbox = Outbox::new();
        let now = self.clock(node);
        self.nodes.get_mut(&node).unwrap().handle(now, input, &mut outbox);
        self.nodes[&node].check_invariants();
        self.carry_out(node, &mut outbox);
    }

    fn carry_out(&mut self, node: u64, outbox: &mut Outbox) {
        let outputs: Vec<Output> = outbox.drain().collect();
        for output in outputs {
            match output {
                Output::Reply(reply) => {
                    self.log.push(describe::reply(node, &reply));
                    assert!(
                        self.replies.insert(reply.call, reply.result).is_none(),
                        "a call gets only one response"
                    );
                }
                Output::Send { .. } if self.silent.contains(&node) => {}
                Output::Send { to, message } if (self.is_delayed)(node, to.0, &message) => {
                    self.delayed.push((node, to.0, message));
                }
                Output::Send { to, message } => {
                    let lost = self.cut.contains(&node) || self.cut.contains(&to.0);
                    self.log.extend(describe::message(node, to.0, &message, lost));
                    self.messages.push_back((node, to.0, message));
                }
                Output::AdminReply(reply) => {
                    self.log.push(match &reply.result {
                        Ok(Some(plan)) => format!("n{node} plans {} moves", plan.moves().moves.len()),
                        Ok(None) => format!("n{node} has nothing staged"),
                        Err(error) => format!("n{node} refuses: {error}"),
                    });
                    self.admin_replies.insert(reply.call, reply);
                }
                Output::Contact { .. } => {}
                Output::StartOver { seen, number } => {
                    self.log.push(format!(
                        "n{node} is boot {number} of what was seen in boot {seen}: it starts over"
                    ));
                    self.lose_disk(node);
                }
                Output::Event(Event::StoreStalled { ticket }) if self.can_cancel => {
                    let result = Err(StorageError::Failed);
                    self.handle(
                        node,
                        Input::Storage(StorageCompletion::Applied { ticket, result }),
                    );
                }
                Output::Event(event) => {
                    self.log.extend(describe::event(node, &event));
                    self.events.push((node, event));
                }
                Output::Storage(request) => self.store(node, request),
                Output::Listing(reply) => self.parts.entry(reply.call).or_default().push(reply.result),
            }
        }
    }
}

fn put(value: &'static str, context: Context, options: WriteOptions) -> ClientOp {
    ClientOp::Put {
        context,
        value: Value::Data(value.into()),
        options,
    }
}

fn values(siblings: &Siblings) -> Vec<String> {
    let text = |value: &Value| match value {
        Value::Data(bytes) => String::from_utf8_lossy(bytes).into_owned(),
        Value::Tombstone => "deleted".into(),
        Value::DataType(value) => format!("{:?}", value.state()),
    };
    siblings
        .versions()
        .iter()
        .map(|version| text(&version.value))
        .collect()
}
