use core::time::Duration;

use super::*;
use crate::machines::test_node::TestNode;
use crate::model::id::{RequestId, StoreId};
use crate::model::time::WallTime;
use crate::model::version::{Actor, Dot, Expiry, Value, Version, VersionVector};

/// Node n1, which leads exchanges. The test acts as the peer, the disk and the clock.
struct Leader {
    node: TestNode,
    exchanges: Exchanges,
}

impl Leader {
    fn new(mut node: TestNode) -> Self {
        let mut exchanges = Exchanges::default();
        node.run(|cx| exchanges.on_ring_changed(cx));
        Self { node, exchanges }
    }

    fn unthrottled() -> Self {
        Self::new(TestNode::with(|config| config.background_latency_target = None))
    }

    /// Starts an exchange in which two keys differ. Its first step repairs one.
    fn repairing() -> Self {
        let mut n1 = Self::unthrottled();
        assert_eq!(n1.node.take_timer(), Timer::AntiEntropy);
        n1.start_exchange();
        let leaves = n1.next_list();
        n1.answer_list(leaves, 2);
        n1
    }

    fn start_exchange(&mut self) {
        self.node.run(|cx| self.exchanges.on_timer(cx));
    }

    /// Stands in for the disk and the peer until the node lists the keys of some leaves. The node has no
    /// keys, and the trees differ in 256 leaves.
    fn next_list(&mut self) -> Vec<Leaf> {
        loop {
            let (op, peer) = self.running();
            for storage_op in self.node.take_storage_ops() {
                match storage_op {
                    StorageOp::TreeHashes { nodes, .. } => {
                        let hashes = alloc::vec![TreeHash(0); nodes.len()];
                        self.node.run(|cx| self.exchanges.on_hashes(cx, op, Ok(hashes)));
                        let differs = |tree_node: &TreeNode| tree_node.level() > 2 || tree_node.index() == 0;
                        let differing: Vec<TreeNode> = nodes.into_iter().filter(differs).collect();
                        let question = self.take_question();
                        self.node
                            .run(|cx| self.exchanges.on_differ(cx, peer, question, &differing));
                    }
                    StorageOp::Read { key } => {
                        self.node
                            .run(|cx| self.exchanges.on_local_read(cx, op, key, Ok(Siblings::default())));
                    }
                    StorageOp::LeafKeys { leaves, .. } => return leaves,
                    other => panic!("not part of an exchange: {other:?}"),
                }
            }
            for (_, message) in self.node.take_sent() {
                if let Message::Replica(ReplicaMessage::Read { op, .. }) = message {
                    let (exchange, _) = self.running();
                    self.node.run(|cx| {
                        self.exchanges
                            .on_read_reply(cx, exchange, op, Ok(Siblings::default()));
                    });
                }
            }
        }
    }

    fn running(&self) -> (OpId, NodeId) {
        let (op, exchange) = self
            .exchanges
            .running
            .first_key_value()
            .expect("an exchange is running");
        (*op, exchange.peer)
    }

    fn take_question(&mut self) -> OpId {
        match self.node.take_sent().as_slice() {
            [
                (
                    _,
                    Message::AntiEntropy(
                        AntiEntropyMessage::Compare { op, .. } | AntiEntropyMessage::Keys { op, .. },
                    ),
                ),
            ] => *op,
            other => panic!("expected exactly one request: {other:?}"),
        }
    }

    fn answer_list(&mut self, leaves: Vec<Leaf>, count: usize) {
        let (op, peer) = self.running();
        let partition = self
            .exchanges
            .running
            .values()
            .next()
            .map(|exchange| exchange.partition);
        let all = (0_u32..).map(|number| Key::new(b"carts", &number.to_be_bytes()));
        let keys = all
            .filter(|key| Some(self.node.partition(key)) == partition)
            .take(count)
            .collect();
        self.node
            .run(|cx| self.exchanges.on_keys(cx, op, leaves, Ok(Vec::new())));
        let question = self.take_question();
        self.node
            .run(|cx| self.exchanges.on_keys_differ(cx, peer, question, keys));
    }

    /// Answers both reads of a step with one key.
    fn answer_reads(&mut self, own: Siblings, theirs: Siblings) {
        let (exchange, _) = self.running();
        let read = self.node.take_sent().iter().find_map(read_op).expect("a read");
        let Some(StorageOp::Read { key }) = self.node.take_storage_ops().pop() else {
            panic!("no local read")
        };
        self.node
            .run(|cx| self.exchanges.on_local_read(cx, exchange, key, Ok(own)));
        self.node
            .run(|cx| self.exchanges.on_read_reply(cx, exchange, read, Ok(theirs)));
    }
}

fn read_op((_, message): &(NodeId, Message)) -> Option<OpId> {
    match message {
        Message::Replica(ReplicaMessage::Read { op, .. }) => Some(*op),
        _ => None,
    }
}

fn siblings(value_bytes: usize) -> Siblings {
    let actor = Actor {
        node: NodeId(1),
        store: StoreId(1),
        boot: 1,
        sequence: 0,
    };
    Siblings::from_versions(alloc::vec![Version {
        dot: Dot { actor, counter: 1 },
        past: VersionVector::default(),
        request: RequestId(1),
        written_at: WallTime(1),
        value: Value::Data(alloc::vec![0; value_bytes].into()),
        expiry: Expiry::NEVER,
        removed: Default::default(),
    }])
}

/// The peer has 400 keys per leaf. If the node asked for 256 leaves at once, the peer's store would refuse to
/// list that many keys, and the node would retry the same request forever.
#[test]
fn an_empty_home_lists_few_leaves_until_it_knows_how_many_keys_the_peer_has() {
    let mut n1 = Leader::unthrottled();
    n1.start_exchange();
    for (leaves_listed, keys_per_leaf) in [(1, 400), (2, 400), (2, 4), (251, 0)] {
        let leaves = n1.next_list();
        assert_eq!(leaves.len(), leaves_listed);
        n1.answer_list(leaves, leaves_listed * keys_per_leaf);
    }
    assert!(n1.exchanges.is_idle());
}

#[test]
fn an_exchange_pauses_three_times_as_long_as_its_last_step_took_while_clients_send_requests() {
    let mut n1 = Leader::new(TestNode::new());
    n1.start_exchange();
    let leaves = n1.next_list();
    n1.node.advance(Duration::from_millis(2));
    n1.node.run(|cx| (0..100).for_each(|_| cx.foreground_request()));
    n1.answer_list(leaves, 0);
    assert_eq!(
        (n1.node.take_storage_ops(), n1.node.next_timer()),
        (Vec::new(), Some(Duration::from_millis(6)))
    );
    let (op, _) = n1.running();
    assert_eq!(n1.node.take_timer(), Timer::Exchange(op));
    n1.node.run(|cx| n1.exchanges.on_exchange_timer(cx, op));
    assert!(matches!(
        n1.node.take_storage_ops()[..],
        [StorageOp::LeafKeys { .. }]
    ));
}

/// Requesting 64 large values at once would overflow the peer's queue and drop client messages.
#[test]
fn large_values_are_repaired_a_few_at_a_time() {
    for (value_bytes, keys_together) in [(100, 64), (1 << 20, 4), (50 << 20, 1)] {
        let mut n1 = Leader::unthrottled();
        n1.start_exchange();
        let leaves = n1.next_list();
        n1.answer_list(leaves, 200);
        let mut sizes = Vec::new();
        for _ in 0..2 {
            let reads: Vec<OpId> = n1.node.take_sent().iter().filter_map(read_op).collect();
            sizes.push(reads.len());
            let (exchange, _) = n1.running();
            for storage_op in n1.node.take_storage_ops() {
                let StorageOp::Read { key } = storage_op else {
                    panic!("not a repair: {storage_op:?}")
                };
                n1.node.run(|cx| {
                    n1.exchanges
                        .on_local_read(cx, exchange, key, Ok(Siblings::default()));
                });
            }
            for op in reads {
                let value = siblings(value_bytes);
                n1.node
                    .run(|cx| n1.exchanges.on_read_reply(cx, exchange, op, Ok(value)));
                n1.node.run(|cx| n1.exchanges.on_merged(cx, exchange, Ok(())));
                n1.node.take_storage_ops();
            }
        }
        assert_eq!(sizes, [1, keys_together], "values of {value_bytes} bytes");
    }
}

/// With a fixed timeout, a record that takes longer to transfer would be requested forever.
#[test]
fn a_repair_without_progress_doubles_the_next_timeout() {
    let mut n1 = Leader::unthrottled();
    let mut first = None;
    let mut timeouts_taken = Vec::new();
    while timeouts_taken.len() < 3 {
        n1.start_exchange();
        let pair = n1
            .exchanges
            .running
            .values()
            .next()
            .map(|exchange| (exchange.partition, exchange.peer));
        let leaves = n1.next_list();
        n1.answer_list(leaves, 1);
        _ = (n1.node.take_sent(), n1.node.take_storage_ops());
        let timeouts = (1..).find(|_| {
            let (exchange, _) = n1.running();
            n1.node.run(|cx| n1.exchanges.on_exchange_timer(cx, exchange));
            n1.exchanges.running.is_empty()
        });
        if *first.get_or_insert(pair) == pair {
            timeouts_taken.extend(timeouts);
        }
    }
    assert_eq!(timeouts_taken, [1, 2, 4]);
}

#[test]
fn a_node_pauses_after_its_store_has_rejected_fetched_values() {
    let mut n1 = Leader::repairing();
    n1.answer_reads(Siblings::default(), siblings(2_000_000));
    let (exchange, _) = n1.running();
    n1.node
        .run(|cx| n1.exchanges.on_merged(cx, exchange, Err(StorageError::Failed)));
    assert_eq!(
        (n1.node.take_sent().len(), n1.node.next_timer()),
        (0, Some(Duration::from_secs(2)))
    );
}

#[test]
fn a_peer_whose_store_has_failed_gets_no_more_values_in_that_exchange() {
    for (result, later_writes) in [(Ok(()), 1), (Err(ReplicaError::Storage(StorageError::Failed)), 0)] {
        let mut n1 = Leader::repairing();
        n1.answer_reads(siblings(10), Siblings::default());
        let (_, write) = n1.node.take_ops()[0];
        let (exchange, _) = n1.running();
        n1.node
            .run(|cx| n1.exchanges.on_write_reply(cx, exchange, write, result));
        n1.answer_reads(siblings(10), Siblings::default());
        assert_eq!(n1.node.take_sent().len(), later_writes);
    }
}
