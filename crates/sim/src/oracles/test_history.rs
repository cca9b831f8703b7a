//! Test helpers for building small histories of writes.

use cartwheel_check::WriteId;
use cartwheel_core::id::{NodeId, RequestId, StoreId};
use cartwheel_core::ring::Ring;
use cartwheel_core::time::WallTime;
use cartwheel_core::version::{Actor, Dot, Expiry, Policy, Siblings, Value, Version};
use cartwheel_core::{Change, Key, Update};

use crate::oracles::Findings;
use crate::oracles::evidence::Evidence;
use crate::oracles::facts::{Applied, Scene, Subscriber};
use crate::run::{Observers, Simulator};
use crate::scenario::file::ScenarioFile;
use crate::scenario::invariant::Invariant;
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

/// Returns the sentences for `invariant` after `fact` was published with `evidence`.
pub fn found_after(
    invariant: Invariant,
    snapshot: &ClusterSnapshot<'_>,
    evidence: &Evidence,
    fact: impl FnOnce(Scene<'_>),
) -> Vec<String> {
    let mut findings = Findings::default();
    fact(Scene {
        snapshot,
        evidence,
        findings: &mut findings,
    });
    findings.examples(invariant).to_vec()
}

/// Tells `oracle` that `node` held `before`, has merged `incoming`, and holds `after`.
pub fn merge(
    oracle: &mut dyn Subscriber,
    scene: Scene<'_>,
    node: NodeId,
    [before, incoming, after]: [&Siblings; 3],
) {
    let update = Update::Merge {
        siblings: incoming.clone(),
        hint_home: None,
        policy: Policy::KeepSiblings,
        writer: None,
    };
    let (_, change) = update.apply(None).unwrap();
    let change = Change {
        siblings: after.clone(),
        ..change
    };
    oracle.stored(
        scene,
        node,
        &Applied {
            key: &key(),
            update: &update,
            before,
            change: &change,
        },
    );
}
