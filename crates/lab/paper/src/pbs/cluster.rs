//! PBS trials on the protocol core, over a network that applies each trial's message delays.
//!
//! The paper's coordinators are not replicas, but Cartwheel's puts are coordinated by a home, so the key has
//! N + 1 homes here. The last one coordinates the puts with a quorum of W + 1, and its local write takes no
//! time. Another node coordinates the gets, and asks only the first N homes. No timer fires after startup,
//! and disks take no time.
//!
//! The full simulator would work too, but its oracles and background work are too slow for a million trials.

use std::cmp::Reverse;
use std::collections::{BinaryHeap, VecDeque};
use std::time::Duration;

use bytes::Bytes;
use cartwheel_core::id::{CallId, NodeId, RequestId, StoreId};
use cartwheel_core::message::{Message, ReplicaMessage};
use cartwheel_core::ring::{Ring, RingEpoch};
use cartwheel_core::storage::{StorageCompletion, StorageOp, StorageRequest};
use cartwheel_core::time::{Instant, Now, WallTime};
use cartwheel_core::version::{Context, Value};
use cartwheel_core::{
    Answer, Boot, ClientOp, ClientRequest, Config, Input, Key, Node, Outbox, Output, Quorum, ReadOptions,
    Record, RepairMechanisms, WriteOptions,
};

use super::Model;
use super::trials::{Delays, Outcome};

/// No request takes this long.
const NEVER: Duration = Duration::from_secs(1_000_000);

/// The nodes of a trial, indexed from 0: first the replicas, then the writer, then the reader.
pub struct Cluster {
    model: Model,
    nodes: Vec<Node>,
    records: Vec<Option<Record>>,
    key: Key,
    context: Context,
    now_ns: u64,
    calls: u64,
    /// The arrival time of each input in flight, and its index in `inputs`.
    queue: BinaryHeap<Reverse<(u64, usize)>>,
    inputs: Vec<Option<(usize, Input)>>,
    completions: VecDeque<StorageCompletion>,
    outbox: Outbox,
}

impl Cluster {
    pub fn new(model: Model) -> Self {
        let founders: Vec<NodeId> = (1..=u64::from(model.n) + 2).map(NodeId).collect();
        let homes = founders[..=model.n.into()].repeat(Ring::PARTITIONS_MIN as usize);
        let ring = Ring::from_homes(RingEpoch::FIRST, Ring::PARTITIONS_MIN, homes, None)
            .expect("the homes are distinct");
        let mut cluster = Self {
            model,
            nodes: Vec::new(),
            records: vec![None; founders.len()],
            key: Key::new(b"pbs", b"key"),
            context: Context::EMPTY,
            now_ns: 0,
            calls: 0,
            queue: BinaryHeap::new(),
            inputs: Vec::new(),
            completions: VecDeque::new(),
            outbox: Outbox::new(),
        };

        let no_delays = vec![Delays::default(); model.n.into()];
        for (index, node) in founders.iter().enumerate() {
            let config = config(*node, &founders, &ring);
            let boot = boot(*node);
            cluster
                .nodes
                .push(Node::start(config, boot, cluster.now(), &mut cluster.outbox));
            cluster.process_outputs(index, &no_delays);
        }

        cluster.run_startup(&no_delays);

        // Write the key once, because a get that finds nothing would also ask the writer.
        cluster.trial(&no_delays);
        cluster
    }

    /// Gives the nodes ten seconds to start.
    fn run_startup(&mut self, delays: &[Delays]) {
        for _ in 0..100 {
            self.now_ns += 100_000_000;
            for node in 0..self.nodes.len() {
                self.schedule(0, node, Input::Timeout);
            }
            while self.next_answer(delays).is_some() {}
        }
        assert!(
            self.nodes.iter().all(|node| node.status().serves()),
            "the nodes have started"
        );
    }

    /// Writes the key and reads it immediately. Also reads at each time at which a read would first see the
    /// write on one more replica. All reads use the same delays.
    pub fn trial(&mut self, delays: &[Delays]) -> Outcome {
        let began_ns = self.now_ns;
        let written = self.put(delays);
        let acknowledged_ns = self.now_ns;
        let write_ns = acknowledged_ns - began_ns;

        let first_get = self.calls + 1;
        let times = read_times_ns(delays, write_ns);
        for &after_ns in &times {
            self.schedule_get(after_ns);
        }

        let mut outcome = Outcome {
            write_ns,
            read_ns: 0,
            visible_ns: u64::MAX,
        };
        while let Some((call, read)) = self.next_answer(delays) {
            let after_ns = times[(call.0 - first_get) as usize];
            outcome.read_ns = self.now_ns - acknowledged_ns - after_ns;
            let versions = read.siblings.versions();
            if versions.iter().any(|version| Some(version.dot) == written.dot) {
                outcome.visible_ns = outcome.visible_ns.min(after_ns);
            }
        }
        assert_ne!(
            outcome.visible_ns,
            u64::MAX,
            "the last read sees the write on all replicas"
        );
        outcome
    }

    fn put(&mut self, delays: &[Delays]) -> Answer {
        let writer = usize::from(self.model.n);
        let options = WriteOptions {
            w: Quorum::Count(self.model.w + 1),
            ..WriteOptions::default()
        };
        let put = ClientOp::Put {
            context: self.context.clone(),
            value: Value::Data(Bytes::from_static(b"value")),
            options,
        };
        self.request(0, writer, put);

        let (_, written) = self.next_answer(delays).expect("the put completes");
        self.context = written.context();
        written
    }

    fn schedule_get(&mut self, after_ns: u64) {
        let reader = usize::from(self.model.n) + 1;
        let options = ReadOptions {
            r: Quorum::Count(self.model.r),
            n: Some(self.model.n),
            ..ReadOptions::default()
        };
        self.request(after_ns, reader, ClientOp::Get(options));
    }

    fn now(&self) -> Now {
        Now {
            monotonic: Instant(self.now_ns),
            wall: WallTime(self.now_ns / 1_000),
        }
    }

    fn request(&mut self, after_ns: u64, node: usize, op: ClientOp) {
        self.calls += 1;
        let request = ClientRequest {
            call: CallId(self.calls),
            request: RequestId(self.calls.into()),
            key: self.key.clone(),
            op,
            timeout: None,
        };
        self.schedule(after_ns, node, Input::Client(request));
    }

    fn schedule(&mut self, after_ns: u64, node: usize, input: Input) {
        self.queue
            .push(Reverse((self.now_ns + after_ns, self.inputs.len())));
        self.inputs.push(Some((node, input)));
    }

    /// Delivers inputs until a node responds, or none is left.
    fn next_answer(&mut self, delays: &[Delays]) -> Option<(CallId, Answer)> {
        while let Some(Reverse((at_ns, index))) = self.queue.pop() {
            self.now_ns = at_ns;
            let (node, input) = self.inputs[index].take()?;
            let now = self.now();
            self.nodes[node].handle(now, input, &mut self.outbox);
            if let Some(answer) = self.process_outputs(node, delays) {
                return Some(answer);
            }
        }
        self.inputs.clear();
        None
    }

    /// Handles a node's outputs until it has no more. Returns its reply to a client, if there is one.
    fn process_outputs(&mut self, node: usize, delays: &[Delays]) -> Option<(CallId, Answer)> {
        let mut outbox = std::mem::take(&mut self.outbox);
        let mut answer = None;
        loop {
            for output in outbox.drain() {
                match output {
                    Output::Reply(reply) => {
                        answer = Some((reply.call, reply.result.expect("no request fails")));
                    }
                    Output::Send { to, message } => {
                        let from = NodeId(node as u64 + 1);
                        let to = to.0 as usize - 1;
                        let after_ns = delay(delays, node, to, &message);
                        self.schedule(after_ns, to, Input::Peer { from, message });
                    }
                    Output::Storage(request) => self.execute(node, request),
                    _ => {}
                }
            }

            let Some(completion) = self.completions.pop_front() else {
                break;
            };
            let now = self.now();
            self.nodes[node].handle(now, Input::Storage(completion), &mut outbox);
        }
        self.outbox = outbox;
        answer
    }

    /// Executes a storage request. Those of background work are ignored, so that work never continues.
    fn execute(&mut self, node: usize, StorageRequest { ticket, op }: StorageRequest) {
        let record = &mut self.records[node];
        match op {
            StorageOp::Read { .. } => {
                let result = Ok(record
                    .as_ref()
                    .map(|record| record.siblings.clone())
                    .unwrap_or_default());
                self.completions
                    .push_back(StorageCompletion::Read { ticket, result });
            }
            StorageOp::Apply { update, .. } => {
                let (after, change) = update.apply(record.as_ref()).expect("no update is refused");
                *record = after;
                self.completions.push_back(StorageCompletion::Applied {
                    ticket,
                    result: Ok(Ok(change)),
                });
                self.completions
                    .push_back(StorageCompletion::Synced { through: ticket });
            }
            StorageOp::SaveCluster { .. } => {
                self.completions.push_back(StorageCompletion::Saved {
                    ticket,
                    result: Ok(()),
                });
            }
            _ => {}
        }
    }
}

/// Returns when to start reads, counted from the acknowledgement: at once, and whenever a read would reach a
/// replica together with the write.
fn read_times_ns(delays: &[Delays], write_ns: u64) -> Vec<u64> {
    let later = delays
        .iter()
        .map(|delay| delay.write.saturating_sub(write_ns + delay.read))
        .filter(|ns| *ns > 0);
    std::iter::once(0).chain(later).collect()
}

fn delay(delays: &[Delays], from: usize, to: usize, message: &Message) -> u64 {
    let Message::Replica(message) = message else {
        return 0;
    };
    // The replicas have lower indices than the coordinators.
    let Some(delays) = delays.get(from.min(to)) else {
        return 0;
    };
    match message {
        ReplicaMessage::Write { .. } | ReplicaMessage::Confirm { .. } => delays.write,
        ReplicaMessage::WriteReply { .. } | ReplicaMessage::Held { .. } => delays.ack,
        ReplicaMessage::Read { .. } | ReplicaMessage::ReadDigest { .. } => delays.read,
        ReplicaMessage::ReadReply { .. } | ReplicaMessage::DigestReply { .. } => delays.response,
    }
}

fn config(node: NodeId, founders: &[NodeId], ring: &Ring) -> Config {
    Config {
        founders: founders.to_vec(),
        n: founders.len() as u8 - 1,
        request_timeout: NEVER,
        replica_timeout: NEVER,
        forward_timeout: NEVER,
        storage_wait_max: Some(NEVER / 5),
        digest_reply_bytes_min: None,
        background_latency_target: None,
        request_memory_max: 1,
        repair: RepairMechanisms {
            anti_entropy: false,
            read_repair: false,
            hints: false,
        },
        founding_wait: Duration::ZERO,
        keeps_inventory: false,
        tombstone_retention: None,
        expiry_interval: None,
        compares_clocks: false,
        background_rate_max: 10_000,
        ..Config::new(node, ring.clone())
    }
}

fn boot(node: NodeId) -> Boot {
    let store = StoreId(node.0);
    let seed = [node.0 as u8; 32];
    Boot {
        store,
        number: 1,
        continuous_since: 1,
        hint_totals: Vec::new(),
        cluster: None,
        seed,
    }
}
