//! A node for unit tests of a single state machine. The test acts as the disk, the peers and the clock, and
//! checks what the state machine requests.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::time::Duration;

use crate::env::cx::{Cx, Env};
use crate::env::deadlines::Timer;
use crate::env::startup::Startup;
use crate::io::boundary::event::Event;
use crate::io::boundary::output::{Outbox, Output};
use crate::io::config::{Boot, Config};
use crate::io::message::ReplicaMessage;
use crate::io::message::envelope::Message;
use crate::io::storage::request::StorageOp;
use crate::model::id::{NodeId, OpId, RequestId, StoreId};
use crate::model::key::Key;
use crate::model::membership::{Cluster, MemberStatus};
use crate::model::record::{Change, Update};
use crate::model::ring::{Partition, Ring};
use crate::model::time::{Instant, Now, WallTime};
use crate::model::version::{Actor, Dot, Expiry, Siblings, Value, Version, VersionVector};

pub(crate) const ME: NodeId = NodeId(1);
const PARTITIONS: u32 = 64;

/// The environment of node n1 in a cluster of five members, which all know the current ring. Each key has
/// three homes, and n1 is a home of some keys.
pub(crate) struct TestNode {
    pub env: Env,
    pub startup: Startup,
    pub now: Instant,
    /// The messages that were sent since the test last took them.
    pub sent: Vec<(NodeId, Message)>,
    /// The storage requests since the test last took them.
    pub storage_ops: Vec<StorageOp>,
    /// The events since the test last took them.
    pub events: Vec<Event>,
}

impl TestNode {
    pub fn new() -> Self {
        Self::with(|_| {})
    }

    pub fn with(set: impl FnOnce(&mut Config)) -> Self {
        let mut config = Config {
            founding_wait: Duration::ZERO,
            leave_wait: Duration::ZERO,
            keeps_inventory: false,
            tombstone_retention: None,
            expiry_interval: None,
            compares_clocks: false,
            background_rate_max: 10_000,
            ..Config::new(ME, ring(5))
        };
        set(&mut config);

        let store = StoreId(1);
        let number = 1;
        let mut boot = Boot {
            store,
            number,
            continuous_since: 1,
            hint_totals: Vec::new(),
            cluster: None,
            seed: [1; 32],
        };
        let start = Now {
            monotonic: Instant(0),
            wall: WallTime(0),
        };
        let startup = Startup::new(&config, &mut boot, start);
        let env = Env::new(config, boot, start);

        let now = Instant(1_000_000_000);
        let mut node = Self {
            env,
            startup,
            now,
            sent: Vec::new(),
            storage_ops: Vec::new(),
            events: Vec::new(),
        };
        node.confirm_ring_on_all_members();
        node
    }

    pub fn run<R>(&mut self, call: impl FnOnce(&mut Cx<'_>) -> R) -> R {
        let mut out = Outbox::new();
        let now = Now {
            monotonic: self.now,
            wall: WallTime(0),
        };
        let result = call(&mut Cx {
            now,
            env: &mut self.env,
            startup: &mut self.startup,
            out: &mut out,
        });
        self.env.check_invariants();

        for output in out.drain() {
            match output {
                Output::Send { to, message } => self.sent.push((to, message)),
                Output::Storage(request) => self.storage_ops.push(request.op),
                Output::Event(event) => self.events.push(event),
                other => panic!("a single state machine does not return this: {other:?}"),
            }
        }
        result
    }

    pub fn advance(&mut self, time: Duration) {
        self.now = self.now + time;
    }

    pub fn next_timer(&self) -> Option<Duration> {
        self.env.deadlines.next().map(|at| at.since(self.now))
    }

    /// Advances the clock to the next timer, and removes that timer.
    pub fn take_timer(&mut self) -> Timer {
        let at = self.env.deadlines.next().expect("a timer is armed");
        self.now = self.now.max(at);
        self.env.deadlines.pop_due(self.now).expect("it is due")
    }

    pub fn take_sent(&mut self) -> Vec<(NodeId, Message)> {
        core::mem::take(&mut self.sent)
    }

    pub fn take_storage_ops(&mut self) -> Vec<StorageOp> {
        core::mem::take(&mut self.storage_ops)
    }

    pub fn take_events(&mut self) -> Vec<Event> {
        core::mem::take(&mut self.events)
    }

    /// Takes the writes and confirmation requests that were sent, and returns their receivers and operations.
    pub fn take_ops(&mut self) -> Vec<(NodeId, OpId)> {
        let op = |message| match message {
            Message::Replica(ReplicaMessage::Write { op, .. } | ReplicaMessage::Confirm { op, .. }) => op,
            other => panic!("neither a write nor a confirmation request: {other:?}"),
        };
        self.take_sent()
            .into_iter()
            .map(|(to, message)| (to, op(message)))
            .collect()
    }

    pub fn take_updates(&mut self) -> Vec<(Key, Update)> {
        let update = |op| match op {
            StorageOp::Apply { key, update } => (key, update),
            other => panic!("no update: {other:?}"),
        };
        self.take_storage_ops().into_iter().map(update).collect()
    }

    /// Returns the time until background work may continue.
    pub fn use_up_background_budget(&mut self) -> Duration {
        let rate = self.run(|cx| cx.env.config.background_rate_max);
        self.run(|cx| cx.background(rate));
        let last_start = self.run(|cx| cx.background(1));
        last_start.since(self.now) + Duration::from_secs(1) / rate
    }

    pub fn suspect(&mut self, node: NodeId) {
        self.env.liveness.declared_down(node);
    }

    pub fn change_cluster(&mut self, change: impl FnOnce(&mut Cluster)) {
        change(Arc::make_mut(&mut self.env.cluster));
    }

    pub fn set_status(&mut self, node: NodeId, status: MemberStatus) {
        self.change_cluster(|cluster| cluster.members.update(node, |member| member.status = status));
    }

    pub fn confirm_ring_on_all_members(&mut self) {
        self.change_cluster(|cluster| {
            let seen = cluster.ring.version();
            for node in cluster.members.keys().copied().collect::<Vec<_>>() {
                cluster.members.update(node, |member| member.progress.seen = seen);
            }
        });
    }

    /// Changes the owners of partitions, and completes the ring change immediately.
    pub fn move_partitions(&mut self, owner: impl Fn(usize, NodeId) -> NodeId) {
        self.change_cluster(|cluster| {
            let owners = cluster
                .ring
                .owners()
                .iter()
                .enumerate()
                .map(|(index, node)| owner(index, *node));
            cluster.ring = cluster.ring.moving_to(owners.collect()).advanced().advanced();
            assert_eq!(cluster.ring.phase(), None);
        });
        self.confirm_ring_on_all_members();
    }

    /// Shifts all owners by one partition, so that every partition gets different homes.
    pub fn rotate_ring(&mut self) {
        let owners = self.env.cluster.ring.owners().to_vec();
        self.move_partitions(|index, _| owners[(index + 1) % owners.len()]);
    }

    /// Returns `count` sorted keys that have exactly these homes, in this order.
    pub fn keys(&self, homes: [u64; 3], count: usize) -> Vec<Key> {
        let ring = &self.env.cluster.ring;
        let all = (0_u32..).map(|i| Key::new(b"carts", &i.to_be_bytes()));
        let fits = |key: &Key| {
            let list = ring.preference_list(key.token(), 3);
            list.homes().iter().map(|home| home.0).eq(homes)
        };
        let mut keys: Vec<Key> = all.filter(fits).take(count).collect();
        keys.sort();
        keys
    }

    pub fn key(&self, homes: [u64; 3]) -> Key {
        self.keys(homes, 1).remove(0)
    }

    pub fn partition(&self, key: &Key) -> Partition {
        self.env.cluster.ring.partition(key.token())
    }
}

pub(crate) fn ring(nodes: u64) -> Ring {
    let members: Vec<NodeId> = (1..=nodes).map(NodeId).collect();
    Ring::new(&members, PARTITIONS, 3).expect("the ring is valid")
}

pub(crate) fn state(count: u64, value: Value) -> Siblings {
    let actor = Actor {
        node: ME,
        store: StoreId(1),
        boot: 1,
        sequence: 1,
    };
    let dot = Dot {
        actor,
        counter: count,
    };
    let past = VersionVector::EMPTY;
    let request = RequestId(count.into());
    Siblings::from_versions(alloc::vec![Version {
        dot,
        past,
        request,
        written_at: WallTime(0),
        value,
        expiry: Expiry::NEVER,
        removed: Default::default(),
    }])
}

pub(crate) fn data(bytes: usize) -> Value {
    Value::Data(alloc::vec![0; bytes].into())
}

pub(crate) fn changed(siblings: &Siblings) -> Change {
    Change {
        siblings: siblings.clone(),
        dot: None,
        stamp: None,
        new_hints: Vec::new(),
    }
}
