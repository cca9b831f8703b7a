//! Property test: no two nodes of a cluster settle on different IDs, whatever the order of gossip, crashes
//! and joins.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use quickcheck::{Arbitrary, Gen};

use crate::model::id::{ClusterId, NodeId, StoreId};
use crate::model::membership::{Change, Cluster, Progress, Share};
use crate::model::ring::{Partition, Ring};

const FOUNDERS: u64 = 3;
/// The number of founding members, plus the nodes that join later.
const NODES: u64 = 5;
const N: u8 = 2;

#[derive(Clone, Debug)]
enum Step {
    /// `to` receives the state of `from`.
    Gossip { from: u8, to: u8 },
    /// A node saves its state, so that the state survives a `Restart`.
    Save(u8),
    /// A node reports that it has saved the ring and fetched its partitions, if it has saved the ring.
    Report(u8),
    /// A node restarts with the state on its disk.
    Restart(u8),
    /// An operator adds a node, through the first founding member.
    Join(u8),
}

impl Arbitrary for Step {
    fn arbitrary(g: &mut Gen) -> Self {
        let mut node = || u8::arbitrary(g) % NODES as u8;
        let at = node();
        let other = node();
        match u8::arbitrary(g) % 12 {
            0..=4 => Self::Gossip { from: at, to: other },
            5..=7 => Self::Save(at),
            8..=9 => Self::Report(at),
            10 => Self::Restart(at),
            _ => Self::Join(at),
        }
    }
}

#[derive(Clone, PartialEq)]
struct Node {
    known: Cluster,
    on_disk: Cluster,
}

fn node_id(index: u8) -> NodeId {
    NodeId(u64::from(index) + 1)
}

/// Creates all nodes with the same initial state. `proposing` is a bit mask of the founding members whose
/// release proposes IDs.
fn create_cluster(proposing: u8) -> (Vec<Node>, u8) {
    let founders: Vec<NodeId> = (1..=FOUNDERS).map(NodeId).collect();
    let mut first = Cluster::founded(
        &founders,
        Ring::new(&founders, 8, N).unwrap(),
        N,
        &BTreeMap::new(),
    );
    (FOUNDERS + 1..=NODES).for_each(|joining| first.members.update(NodeId(joining), |_| {}));
    (
        (0..NODES)
            .map(|_| Node {
                known: first.clone(),
                on_disk: first.clone(),
            })
            .collect(),
        proposing,
    )
}

fn run_step(nodes: &mut [Node], proposing: u8, step: &Step) {
    match *step {
        Step::Gossip { from, to } => {
            let state = nodes[usize::from(from)].known.clone();
            nodes[usize::from(to)].known.merge(&state);
        }
        Step::Save(at) => {
            let node = &mut nodes[usize::from(at)];
            node.on_disk = node.known.clone();
        }
        Step::Report(at) => report_ring(&mut nodes[usize::from(at)], at, proposing),
        Step::Restart(at) => {
            let node = &mut nodes[usize::from(at)];
            node.known = node.on_disk.clone();
        }
        Step::Join(node) => {
            let cluster = &mut nodes[0].known;
            if cluster
                .stage(node_id(0), node_id(node), Change::Join(Share::default()))
                .is_err()
                || cluster.commit(node_id(0), None, None).is_err()
            {
                cluster.clear(node_id(0));
            }
        }
    }
}

fn report_ring(node: &mut Node, at: u8, proposing: u8) {
    let me = node_id(at);
    let seen = node.known.ring.version();
    let is_active = node.known.active().any(|active| active == me);
    if !is_active || node.on_disk.ring.version() != seen {
        return;
    }
    if u64::from(at) < FOUNDERS && proposing & (1 << at) != 0 {
        node.known.propose_id(me, StoreId(u64::from(at) + 100));
    }
    let ring = &node.known.ring;
    let to_fetch = (0..ring.partitions())
        .map(Partition)
        .filter(|partition| ring.transfer(*partition, N).0.contains(&me));
    let progress = Progress {
        seen,
        received: to_fetch.collect(),
    };
    node.known.members.update(me, |member| member.progress = progress);
    node.known.report_step(me);
    let again = node.known.clone();
    node.known.merge(&again);
}

fn settled_ids(nodes: &[Node]) -> Vec<ClusterId> {
    nodes
        .iter()
        .flat_map(|node| [node.known.id(), node.on_disk.id()])
        .flatten()
        .collect()
}

fn gossip_until_stable(nodes: &mut [Node], proposing: u8) {
    for _ in 0..20 {
        for at in 0..NODES as u8 {
            run_step(nodes, proposing, &Step::Save(at));
            run_step(nodes, proposing, &Step::Report(at));
            (0..NODES as u8).for_each(|to| run_step(nodes, proposing, &Step::Gossip { from: at, to }));
        }
    }
}

cartwheel_laws::laws! {
    fn all_nodes_settle_the_same_identity(steps: Vec<Step>, proposing: u8) -> bool {
        let (mut nodes, proposing) = create_cluster(proposing);
        let mut all = Vec::new();
        for step in &steps {
            run_step(&mut nodes, proposing, step);
            all.extend(settled_ids(&nodes));
        }
        gossip_until_stable(&mut nodes, proposing);
        let final_ids = settled_ids(&nodes);
        all.extend(&final_ids);
        final_ids.len() == 2 * nodes.len() && all.iter().all(|id| *id == all[0])
    }
}
