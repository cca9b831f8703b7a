//! The data of the close-ups, in the format that `close_up.js` describes. Times are in microseconds.

use std::collections::BTreeMap;

use cartwheel_core::Key;
use cartwheel_core::anti_entropy::{Leaf, MerkleTree, TreeHash, TreeNode};
use cartwheel_core::id::NodeId;
use cartwheel_core::message::AntiEntropyMessage;
use cartwheel_core::ring::Phase;
use cartwheel_core::version::Siblings;
use serde::Serialize;
use serde_json::{Value, json};

use crate::trace::close_ups::{CartAccess, ClusterView, ViewOrigin};
use crate::trace::record_change::State;
use crate::trace::recording::Detail;
use crate::trace::{Lane, Recording};
use crate::util::index::NodeIndex;

/// The number of partitions whose owners a view shows. Larger rings are sampled.
const OWNERS_MAX: usize = 32;

/// Returns `None` if the recording has no close-ups.
pub fn json(recording: &Recording) -> Option<Value> {
    let close_ups = recording.close_ups.as_ref()?;
    let (_, ring) = recording.rings.first()?;
    Some(json!({
        "copies": copies(recording, ring.partitions()),
        "exchanges": exchanges(recording, &close_ups.exchange_messages),
        "views": Value::from_iter(close_ups.views.iter().map(view)),
        "carts": Value::from_iter(close_ups.carts.iter().map(|access| cart(recording, access))),
    }))
}

/// Returns every state of every copy in order, with its hash in the Merkle tree. The page derives the trees
/// from these, as a node does.
fn copies(recording: &Recording, partitions: u32) -> Vec<Value> {
    let copy = |at_ns: u64, lane: u32, key: &Key, state: &State| {
        let mut tree = MerkleTree::default();
        tree.replace(key, &Siblings::default(), state.siblings(), partitions);
        json!({
            "at": at_ns / 1_000,
            "lane": lane,
            "key": key.to_string(),
            "partition": key.token().partition(partitions).0,
            "leaf": leaf_path(Leaf::of(key.token(), partitions)),
            "hash": short_hash(tree.hash(TreeNode::ROOT)),
            "writes": Value::from_iter(state.versions().map(|(write, _)| write.0)),
        })
    };

    let mut copies = Vec::new();
    for change in &recording.disk_changes {
        copies.push((
            change.steps_before,
            copy(change.at_ns, change.node, &change.key, &change.after),
        ));
    }
    for (index, step) in recording.steps.iter().enumerate() {
        if let Some(Detail::Record(change)) = step.detail.as_deref()
            && let Lane::Node(node) = step.lane
            && let Some(key) = step.keys.first()
        {
            copies.push((index, copy(step.at_ns, node, key, &change.after)));
        }
    }

    // The sort is stable, so a disk change stays ahead of the step that follows it.
    copies.sort_by_key(|(steps_before, _)| *steps_before);
    copies.into_iter().map(|(_, copy)| copy).collect()
}

#[derive(Serialize)]
struct Exchange {
    partition: u32,
    turns: Vec<Turn>,
}

/// One message of an exchange.
#[derive(Serialize)]
struct Turn {
    /// The message's index in the recording.
    row: usize,
    /// The tree nodes that it names.
    paths: Vec<String>,
    /// The sender's root hash, in the first message.
    #[serde(skip_serializing_if = "Option::is_none")]
    root: Option<u32>,
}

impl Turn {
    fn new(row: usize, message: &AntiEntropyMessage) -> Self {
        let mut root = None;
        let paths = match message {
            AntiEntropyMessage::Compare { nodes, .. } => {
                if let [(TreeNode::ROOT, hash)] = nodes[..] {
                    root = Some(short_hash(hash));
                }
                nodes.iter().map(|(node, _)| path(*node)).collect()
            }
            AntiEntropyMessage::Differ { nodes, .. } => nodes.iter().copied().map(path).collect(),
            AntiEntropyMessage::Keys { leaves, .. } => leaves.iter().copied().map(leaf_path).collect(),
            AntiEntropyMessage::KeysDiffer { .. } => Vec::new(),
        };
        Self { row, paths, root }
    }
}

/// Groups the messages by exchange. A node can lead several at once, but only one for each partition.
fn exchanges(recording: &Recording, messages: &[(usize, AntiEntropyMessage)]) -> Vec<Exchange> {
    let mut exchanges = Vec::new();
    let mut by_partition = BTreeMap::new();
    let mut by_question = BTreeMap::new();

    for (row, message) in messages {
        let trace = &recording.messages[*row];
        let turn = Turn::new(*row, message);
        let index = match *message {
            AntiEntropyMessage::Compare { op, partition, .. }
            | AntiEntropyMessage::Keys { op, partition, .. } => {
                if turn.root.is_some() {
                    by_partition.insert((trace.from, partition), exchanges.len());
                    exchanges.push(Exchange {
                        partition: partition.0,
                        turns: Vec::new(),
                    });
                }
                let index = by_partition.get(&(trace.from, partition)).copied();
                by_question.insert((trace.from, op), index);
                index
            }
            AntiEntropyMessage::Differ { op, .. } | AntiEntropyMessage::KeysDiffer { op, .. } => {
                by_question.remove(&(trace.to, op)).flatten()
            }
        };

        if let Some(index) = index {
            exchanges[index].turns.push(turn);
        }
    }
    exchanges
}

/// Returns the branches from the root to `node`. The fan-out is 16, so each is one hexadecimal digit.
fn path(node: TreeNode) -> String {
    match usize::from(node.level()) {
        0 => String::new(),
        digits => format!("{:0digits$x}", node.index()),
    }
}

fn leaf_path(Leaf(index): Leaf) -> String {
    format!("{index:04x}")
}

/// Returns the top 32 bits, which is the width of JavaScript's XOR.
fn short_hash(TreeHash(hash): TreeHash) -> u32 {
    (hash >> 96) as u32
}

fn view((origin, ClusterView { ring, members }): &(ViewOrigin, ClusterView)) -> Value {
    let lane = |node: NodeId| NodeIndex::from_id(node).index();
    let stride = ring.owners().len().div_ceil(OWNERS_MAX);
    let phase = match ring.phase() {
        None => "stable",
        Some(Phase::Copying) => "copying",
        Some(Phase::Switching) => "switching",
    };

    json!({
        "at": origin.at_ns / 1_000,
        "lane": origin.node.index(),
        "peer": origin.peer.map(lane),
        "epoch": ring.version().epoch.0,
        "version": ring.version().to_string(),
        "phase": phase,
        "owners": Value::from_iter(ring.owners().iter().copied().step_by(stride).map(lane)),
        "members": members,
    })
}

fn cart(recording: &Recording, access: &CartAccess) -> Value {
    json!({
        "at": access.at_ns / 1_000,
        "client": recording.lane_name(Lane::Client(access.client)),
        "key": access.key.to_string(),
        "seen": access.seen,
        "written": access.written,
    })
}
