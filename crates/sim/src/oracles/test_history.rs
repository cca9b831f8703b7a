//! Test helpers for building small histories of writes.

use cartwheel_check::WriteId;
use cartwheel_core::Key;
use cartwheel_core::id::{NodeId, RequestId, StoreId};
use cartwheel_core::ring::Ring;
use cartwheel_core::time::WallTime;
use cartwheel_core::version::{Actor, Dot, Expiry, Siblings, Value, Version};

use crate::run::{Observers, Simulator};
use crate::scenario::file::ScenarioFile;
use crate::scenario::{NetworkSpec, Sites};
use crate::streams::Streams;
use crate::util::index::{ClientIndex, KeyIndex};
use crate::workload::Truth;
use crate::world::cluster_snapshot::{ClusterSnapshot, Rings};
use crate::world::event_queue::EventQueue;
use crate::world::network::Network;

pub fn key() -> Key {
    Key::new(b"b", b"k")
}

pub fn dot(node: u64, counter: u64) -> Dot {
    Dot {
        actor: Actor {
            node: NodeId(node),
            store: StoreId(1),
            boot: 1,
            sequence: 1,
        },
        counter,
    }
}

pub fn version(dot: Dot, past: &[Dot], request: u128) -> Version {
    let past = past.iter().copied().collect();
    Version {
        dot,
        past,
        request: RequestId(request),
        written_at: WallTime(0),
        value: Value::Tombstone,
        expiry: Expiry::NEVER,
        removed: Default::default(),
    }
}

pub fn siblings(versions: &[Version]) -> Siblings {
    Siblings::from_versions(versions.to_vec())
}

pub fn scenario() -> ScenarioFile {
    let text = "name = 'test'\nabout = ''\nduration = '100ms'\nsettle = '60s'\ncluster.nodes = 3
        workload.registers = { keys = 1, clients = 1, rate = 100 }";
    ScenarioFile::parse("test", text).unwrap()
}

/// Calls `test` with a three-node cluster with exact clocks, at the end of a short run.
pub fn with_running_cluster(test: impl FnOnce(&ClusterSnapshot<'_>)) {
    let scenario = scenario();
    let mut simulator = Simulator::new(&scenario, 1, Observers::default());
    simulator.run();
    simulator.inform(|_, snapshot| test(snapshot));
}

/// A cluster without processes, and the writes of a single key. Request 1 carries the write `w1`, and so on.
pub struct TestHistory {
    rings: Rings,
    truth: Truth,
    network: Network,
    queue: EventQueue,
}

impl TestHistory {
    pub fn new(nodes: u64) -> Self {
        let members: Vec<NodeId> = (1..=nodes).map(NodeId).collect();
        let network = Network::new(
            NetworkSpec::default(),
            Sites::default(),
            nodes as usize,
            Streams::new(1),
        );
        let rings = Rings::new(Ring::new(&members, 8, 3).unwrap(), 3);
        Self {
            rings,
            truth: Truth::default(),
            network,
            queue: EventQueue::new(&scenario(), Streams::new(1)),
        }
    }

    pub fn write(&mut self, seen: &[WriteId]) -> WriteId {
        let id = self
            .truth
            .begin(KeyIndex::FIRST, &seen.iter().copied().collect(), true);
        self.truth.set_request(id, RequestId(id.0.into()));
        self.truth.set_client(id, ClientIndex::new(1));
        id
    }

    pub fn mark_acknowledged(&mut self, write: WriteId) {
        self.truth.mark_acknowledged(write);
    }

    pub fn mark_repeated(&mut self, write: WriteId) {
        self.truth.mark_repeated(RequestId(write.0.into()));
    }

    pub fn snapshot(&self, at_ns: u64) -> ClusterSnapshot<'_> {
        ClusterSnapshot {
            at_ns,
            rings: &self.rings,
            n: 3,
            truth: &self.truth,
            processes: &[],
            network: &self.network,
            queue: &self.queue,
            links: None,
        }
    }
}
