//! The cost of anti-entropy between two nodes with a million keys each, measured by counting their messages.
//! If 100 keys differ, the cost must match the theory for the trees' shape (one tree with 16^4 leaves per
//! partition). If none differ, the nodes must exchange only the roots.

#![expect(
    clippy::disallowed_types,
    reason = "floats only compare a measurement with the theory"
)]

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use cartwheel_core::anti_entropy::{Leaf, MerkleTree};
use cartwheel_core::id::{NodeId, RequestId, StoreId};
use cartwheel_core::message::{AntiEntropyMessage, Message, ReplicaMessage};
use cartwheel_core::replica::Write;
use cartwheel_core::ring::{Partition, Ring};
use cartwheel_core::storage::{Page, StorageCompletion, StorageOp, StorageRequest};
use cartwheel_core::time::{Instant, Now, WallTime};
use cartwheel_core::version::{Actor, Context, Expiry, Policy, Pruning, Siblings, Value};
use cartwheel_core::{Boot, Config, Input, Key, Node, Outbox, Output, Record, Update};

const PARTITIONS: u32 = 8;
const KEYS: u32 = 1_000_000;
const DIFFERING: u32 = 100;
const INTERVAL: Duration = Duration::from_millis(1);

fn key(number: u32) -> Key {
    Key::new(b"carts", &number.to_le_bytes())
}

/// Returns a record with one more write than `before`.
fn next_record(before: Option<&Record>) -> Record {
    let context = before.map_or(Context::EMPTY, |record| record.siblings.context());
    let value = Value::Data(b"milk".to_vec().into()).into();
    let update = Update::Coordinate {
        write: Arc::new(Write {
            request: RequestId(if before.is_some() { 2 } else { 1 }),
            context,
            value,
            written_at: WallTime(0),
            expiry: Expiry::NEVER,
            was_forwarded: false,
            expiry_cutoff: None,
            read_counts: None,
            is_exact: false,
            condition: None,
            keeps_expiry: false,
        }),
        earlier_dot: None,
        new_actor: Actor {
            node: NodeId(9),
            store: StoreId(9),
            boot: 1,
            sequence: 1,
        },
        continuous_since: 1,
        past_entries_max: 10,
        pruning: Pruning::Always,
        hint_home: None,
        policy: Policy::KeepSiblings,
        flaw: None,
        bytes_max: None,
        kept_ids: None,
        writer: None,
    };
    update
        .apply(before)
        .expect("a put applies")
        .0
        .expect("the update leaves a record")
}

/// The data that both nodes start with. Each [`Peer`] stores only its differences from this.
struct CommonData {
    record: Record,
    leaves: HashMap<(Partition, Leaf), Vec<Key>>,
    trees: Vec<MerkleTree>,
}

impl CommonData {
    fn new() -> Self {
        let record = next_record(None);
        let mut trees = vec![MerkleTree::default(); PARTITIONS as usize];
        let mut leaves: HashMap<_, Vec<Key>> = HashMap::new();
        for key in (0..KEYS).map(key) {
            let partition = key.token().partition(PARTITIONS);
            let leaf = Leaf::of(key.token(), PARTITIONS);
            trees[partition.0 as usize].replace(&key, &Siblings::default(), &record.siblings, PARTITIONS);
            leaves.entry((partition, leaf)).or_default().push(key);
        }
        Self {
            record,
            leaves,
            trees,
        }
    }
}

struct Peer {
    node: Node,
    trees: Vec<MerkleTree>,
    differences: BTreeMap<Key, Record>,
}

impl Peer {
    fn record<'a>(&'a self, common: &'a CommonData, key: &Key) -> &'a Record {
        self.differences.get(key).unwrap_or(&common.record)
    }

    fn replace(&mut self, common: &CommonData, key: Key, record: Record) {
        let tree = &mut self.trees[key.token().partition(PARTITIONS).0 as usize];
        let before = self.differences.get(&key).unwrap_or(&common.record);
        tree.replace(&key, &before.siblings, &record.siblings, PARTITIONS);
        self.differences.insert(key, record);
    }

    fn answer(
        &mut self,
        common: &CommonData,
        StorageRequest { ticket, op }: StorageRequest,
    ) -> Vec<StorageCompletion> {
        match op {
            StorageOp::Read { key } => {
                let result = Ok(self.record(common, &key).siblings.clone());
                vec![StorageCompletion::Read { ticket, result }]
            }
            StorageOp::TreeHashes { partition, nodes } => {
                let tree = &self.trees[partition.0 as usize];
                let result = Ok(nodes.iter().map(|node| tree.hash(*node)).collect());
                vec![StorageCompletion::TreeHashes { ticket, result }]
            }
            StorageOp::LeafKeys { partition, leaves } => {
                let keys = leaves
                    .iter()
                    .filter_map(|leaf| common.leaves.get(&(partition, *leaf)))
                    .flatten();
                let named = keys.map(|key| (key.clone(), self.record(common, key).siblings.digest()));
                vec![StorageCompletion::LeafKeys {
                    ticket,
                    result: Ok(named.collect()),
                }]
            }
            StorageOp::Apply { key, update } => {
                let (record, change) = update
                    .apply(Some(self.record(common, &key)))
                    .expect("the update is valid");
                self.replace(common, key, record.expect("nothing is dropped here"));
                let applied = StorageCompletion::Applied {
                    ticket,
                    result: Ok(Ok(change)),
                };
                vec![applied, StorageCompletion::Synced { through: ticket }]
            }
            StorageOp::SaveCluster { .. } => vec![StorageCompletion::Saved {
                ticket,
                result: Ok(()),
            }],
            StorageOp::ScanHints { .. } => vec![StorageCompletion::Hints {
                ticket,
                result: Ok(Vec::new()),
            }],
            StorageOp::ScanPartition { .. } | StorageOp::ScanTombstones { .. } => {
                vec![StorageCompletion::Page {
                    ticket,
                    result: Ok(Page {
                        records: Vec::new(),
                        next: None,
                    }),
                }]
            }
            StorageOp::Occupied => vec![StorageCompletion::Occupied {
                ticket,
                result: Ok(Vec::new()),
            }],
            StorageOp::Names { .. } => unreachable!("nothing was deleted"),
            StorageOp::ScanExpired { .. } => unreachable!("nothing expires"),
            StorageOp::Scan { .. } | StorageOp::MatchIndex(_) => unreachable!("the test starts no listing"),
        }
    }
}

#[derive(Debug, Default, PartialEq, Eq)]
struct Traffic {
    hashes: usize,
    roots: usize,
    differing: usize,
    /// The number of records that were sent to the other node.
    records: usize,
}

struct Pair {
    common: CommonData,
    peers: Vec<Peer>,
    now: Instant,
    messages: VecDeque<(usize, NodeId, Message)>,
    traffic: Traffic,
}

impl Pair {
    fn new() -> Self {
        let ring = Ring::new(&[NodeId(1), NodeId(2)], PARTITIONS, 2).expect("a ring");
        let common = CommonData::new();
        let now = Instant(1_000_000_000);
        let mut pair = Self {
            common,
            peers: Vec::new(),
            now,
            messages: VecDeque::new(),
            traffic: Traffic::default(),
        };
        let mut outboxes = Vec::new();
        for id in [1, 2] {
            let config = Config {
                n: 2,
                anti_entropy_interval: INTERVAL,
                background_latency_target: None,
                founding_wait: Duration::ZERO,
                keeps_inventory: false,
                tombstone_retention: None,
                expiry_interval: None,
                compares_clocks: false,
                background_rate_max: 10_000,
                ..Config::new(NodeId(id), ring.clone())
            };
            let boot = Boot {
                store: StoreId(id),
                number: 1,
                continuous_since: 1,
                hint_totals: Vec::new(),
                cluster: None,
                seed: [id as u8; 32],
            };
            let mut outbox = Outbox::new();
            let node = Node::start(config, boot, pair.clock(), &mut outbox);
            pair.peers.push(Peer {
                node,
                trees: pair.common.trees.clone(),
                differences: BTreeMap::new(),
            });
            outboxes.push(outbox);
        }
        for (index, mut outbox) in outboxes.into_iter().enumerate() {
            pair.carry_out(index, &mut outbox);
        }
        pair
    }

    fn clock(&self) -> Now {
        Now {
            monotonic: self.now,
            wall: WallTime(self.now.0 / 1_000),
        }
    }

    fn handle(&mut self, index: usize, input: Input) {
        let now = self.clock();
        let mut outbox = Outbox::new();
        self.peers[index].node.handle(now, input, &mut outbox);
        self.carry_out(index, &mut outbox);
    }

    fn carry_out(&mut self, index: usize, outbox: &mut Outbox) {
        let outputs: Vec<Output> = outbox.drain().collect();
        for output in outputs {
            match output {
                Output::Send { to, message } => {
                    self.traffic.count(&message);
                    self.messages.push_back((index, to, message));
                }
                Output::Storage(request) => {
                    for completion in self.peers[index].answer(&self.common, request) {
                        self.handle(index, Input::Storage(completion));
                    }
                }
                _ => {}
            }
        }
    }

    fn settle(&mut self) {
        while let Some((index, to, message)) = self.messages.pop_front() {
            let from = NodeId(index as u64 + 1);
            self.handle(to.0 as usize - 1, Input::Peer { from, message });
        }
    }

    fn tick(&mut self) {
        let due = |peer: &Peer| peer.node.next_timeout();
        self.now = self
            .peers
            .iter()
            .filter_map(due)
            .min()
            .expect("there are timers")
            .max(self.now);
        for index in 0..self.peers.len() {
            if due(&self.peers[index]).is_some_and(|due| due <= self.now) {
                self.handle(index, Input::Timeout);
                self.settle();
            }
        }
    }

    /// Runs until each partition has been compared once, and returns what the nodes have exchanged.
    fn compare_everything(&mut self) -> Traffic {
        self.traffic = Traffic::default();
        while self.traffic.roots < PARTITIONS as usize || !self.is_idle() {
            self.tick();
        }
        std::mem::take(&mut self.traffic)
    }

    fn is_idle(&self) -> bool {
        self.peers.iter().all(|peer| {
            let status = peer.node.status();
            status.anti_entropy_idle() && status.storage_in_flight() == 0
        })
    }

    fn write_on_one_node(&mut self, index: usize, keys: impl Iterator<Item = u32>) {
        for key in keys.map(key) {
            let newer = next_record(Some(self.peers[index].record(&self.common, &key)));
            self.peers[index].replace(&self.common, key, newer);
        }
    }
}

impl Traffic {
    fn count(&mut self, message: &Message) {
        match message {
            Message::AntiEntropy(AntiEntropyMessage::Compare { nodes, .. }) => {
                self.hashes += nodes.len();
                self.roots += nodes.iter().filter(|(node, _)| node.level() == 0).count();
            }
            Message::AntiEntropy(AntiEntropyMessage::KeysDiffer { keys, .. }) => self.differing += keys.len(),
            Message::Replica(ReplicaMessage::Write { .. }) => self.records += 1,
            _ => {}
        }
    }
}

/// Returns the expected number of hashes if k keys differ. There are P partitions, each with a tree of
/// fan-out b and depth d. The nodes exchange each root, and b hashes for each inner tree node with a
/// difference below it. Level i has P b^i tree nodes, and each of them has a difference with probability 1 -
/// (1 - 1 / (P b^i))^k.
fn expected_hashes() -> f64 {
    let b = 16.0_f64;
    let p = f64::from(PARTITIONS);
    let level = |i: i32| {
        let nodes = p * b.powi(i);
        b * nodes * (1.0 - (1.0 - 1.0 / nodes).powi(DIFFERING as i32))
    };
    p + (0..4).map(level).sum::<f64>()
}

#[test]
#[ignore = "second tier: slow"]
fn the_cost_of_a_hundred_differences_matches_the_theory_and_equal_trees_cost_their_roots() {
    let mut pair = Pair::new();
    // Wait until both nodes are serving. No key differs yet.
    pair.compare_everything();
    let rounds = 8;
    let mut hashes = 0;
    for round in 0..rounds {
        let from = round * 1_000;
        // Half of the keys are newer on the first node, and half on the second.
        pair.write_on_one_node(0, (from..from + DIFFERING).step_by(2));
        pair.write_on_one_node(1, (from + 1..from + DIFFERING).step_by(2));
        let traffic = pair.compare_everything();
        hashes += traffic.hashes;
        assert_eq!(
            (traffic.differing, traffic.records),
            (DIFFERING as usize, DIFFERING as usize),
            "{traffic:?}"
        );
        for key in (from..from + DIFFERING).map(key) {
            let [one, other] =
                [0, 1].map(|index| pair.peers[index].record(&pair.common, &key).siblings.digest());
            assert_eq!(one, other, "{key}");
        }
        let again = pair.compare_everything();
        let roots = PARTITIONS as usize;
        assert_eq!(
            again,
            Traffic {
                hashes: roots,
                roots,
                ..Traffic::default()
            },
            "equal trees exchange only their roots"
        );
    }
    let mean = hashes as f64 / f64::from(rounds);
    let expected_hashes = expected_hashes();
    assert!(
        (mean / expected_hashes - 1.0).abs() < 0.02,
        "{mean} hashes, but theory predicts {expected_hashes}"
    );
}
