//! The state of a run at a given time: records, hints, each node's view of the cluster, and messages in
//! flight.

mod text;

use cartwheel_core::Status;
use serde::{Deserialize, Serialize};

use crate::scenario::Span;

/// A selection of the state to show.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Question {
    /// The simulated time to stop at, or `None` for the end of the run.
    pub until: Option<Span>,
    /// The key to show, such as `carts/cart-1`. The short form `cart-1` is enough if only one bucket has such
    /// a key.
    pub key: Option<String>,
    /// The node to show, such as `n3`, or `None` for all nodes.
    pub node: Option<String>,
}

/// An error in a [`Question`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReplayError {
    /// The node does not exist. `nodes` is the number of nodes, including spares.
    #[error("--node {given}: no such node; allowed: {}", nodes_to(*.nodes))]
    Node { given: String, nodes: u32 },
    /// No client in the scenario writes this key, or the short name matches keys in several buckets.
    #[error("--key {given}: no such key; allowed: {}", abbreviate(.keys))]
    Key { given: String, keys: Vec<String> },
    /// The requested time is after the end of the run.
    #[error(
        "--until {}: the run is over by then; allowed: 0s to {}",
        exact_seconds(.given.ns()),
        exact_seconds(*.end_ns)
    )]
    After { given: Span, end_ns: u64 },
}

fn nodes_to(last: u32) -> String {
    if last == 1 {
        "n1".into()
    } else {
        format!("n1 to n{last}")
    }
}

/// Joins `names`, or shows only the first and the last if the list is long.
fn abbreviate(names: &[String]) -> String {
    const NAMED_MAX: usize = 6;
    match names {
        [first, .., last] if names.len() > NAMED_MAX => format!("{first} ... {last} ({} keys)", names.len()),
        _ => names.join(", "),
    }
}

/// Formats a time exactly, in the syntax of the command line, such as `2.310000123s`.
fn exact_seconds(ns: u64) -> String {
    let text = format!("{}.{:09}", ns / 1_000_000_000, ns % 1_000_000_000);
    format!("{}s", text.trim_end_matches('0').trim_end_matches('.'))
}

/// The state of a simulation at a given time. `--json` prints all of it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Situation {
    /// The name of the scenario.
    pub scenario: String,
    /// The seed of the run.
    pub seed: u64,
    /// The name of the planted bug, if one is enabled.
    pub flaw: Option<String>,
    /// The time of this state, in nanoseconds. All events up to and including this time have been executed.
    pub at_ns: u64,
    /// Whether the run has ended.
    pub is_over: bool,
    /// Whether the run is in its first phase, in which clients start visits and faults are injected.
    pub(crate) faults_strike: bool,
    /// The digest of all inputs of all nodes so far.
    pub trace_digest: String,
    /// The version of the latest ring.
    pub ring: String,
    /// The placement of the selected key, or `None` if no key was selected.
    pub key: Option<KeyPlace>,
    /// All stored keys with their copies. Empty if a key was selected.
    pub keys: Vec<KeyCopies>,
    /// The state of the selected node, or of all nodes.
    pub nodes: Vec<NodeState>,
    /// The messages in flight for the selected key, or for any key, in the order in which they were sent.
    pub under_way: Vec<PendingMessage>,
    /// The verdict and its summary, or `None` if the run is not over yet.
    pub verdict: Option<String>,
    /// One sentence for each problem found. Empty until the run is over.
    pub findings: Vec<String>,
}

/// The placement of a key in the latest ring.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyPlace {
    /// The bucket and key.
    pub key: String,
    /// The key's homes, that is, its primary replicas.
    pub homes: Vec<String>,
    /// The rest of the key's preference list, in order.
    pub fallbacks: Vec<String>,
}

/// The copies of one key across the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyCopies {
    /// The bucket and key.
    pub key: String,
    /// Each node that has versions of the key, whether or not it is a home, with the writes that created
    /// them.
    pub copies: Vec<(String, String)>,
    /// Whether all homes have the same versions.
    pub agrees: bool,
}

/// The state of one node.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct NodeState {
    /// The node's name, such as `n1`.
    pub node: String,
    /// Whether the node exists. `false` for a spare before its first start, and for a node that was declared
    /// dead.
    pub exists: bool,
    /// Whether the node's process is running.
    pub is_up: bool,
    /// The time since which the node has been up or down, in nanoseconds of simulated time.
    pub since_ns: u64,
    /// The number of times that the node has been started on its disk.
    pub boot: u64,
    /// The node's record of the selected key, or `None` if no key was selected.
    pub record: Option<RecordState>,
    /// The node's hints for each home, over all keys.
    pub hints: Vec<HomeHints>,
    /// The node's view of the cluster, or `None` if the node is down.
    pub view: Option<View>,
}

/// The record of one key on one node's disk.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordState {
    /// The node's role for the key in the latest ring: `home`, `fallback`, or `stranger` for any other node.
    pub role: String,
    /// The stored versions.
    pub siblings: Vec<VersionState>,
    /// Whether these versions are durable, so that a crash at this moment would not change them.
    pub is_durable: bool,
    /// The last dot that this store issued for the key. The store may continue that actor's counter only
    /// while it still has this dot.
    pub counts_on: Option<String>,
    /// The homes for which the record has a hint.
    pub owed_to: Vec<String>,
    /// The storage requests for the key that the disk has not completed yet.
    pub disk_waits: Vec<String>,
}

/// One version of a key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct VersionState {
    /// The simulator's name for the write that created the version, such as `w3`.
    pub write: Option<String>,
    /// The dot that identifies the version: an actor and a counter.
    pub dot: String,
    /// The causal history: the versions that the writer had seen, as the highest dot of each actor.
    pub past: Vec<String>,
    /// Whether the version is a tombstone.
    pub is_tombstone: bool,
    /// A short description of the value.
    pub value: String,
    /// The client request that wrote the version, such as `c1.7`.
    pub request: String,
    /// The time of the write on the coordinator's clock, in seconds since the simulation began.
    pub written_at: String,
}

/// The hints that a node holds for one home.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HomeHints {
    /// The home that the hints are for.
    pub home: String,
    /// The number of keys with a hint.
    pub keys: u64,
    /// Their total size in bytes.
    pub bytes: u64,
}

/// A node's view of the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct View {
    /// Whether the node is serving requests.
    pub serves: bool,
    /// The version of the node's ring.
    pub ring: String,
    /// The phase of the ring change in progress, if any.
    pub phase: Option<String>,
    /// The members that the node knows of.
    pub members: Vec<MemberView>,
    /// The number of client requests that the node is currently coordinating or forwarding.
    pub requests_running: u64,
}

impl View {
    /// Builds the view from a node's status.
    pub fn of_status(status: Status<'_>) -> Self {
        let suspected = status.suspected();
        let down = status.down();
        let cluster = status.cluster();

        let mut members = Vec::new();
        for (name, member) in cluster.members.iter() {
            let liveness = if down.contains(name) {
                "down"
            } else if suspected.contains(name) {
                "suspect"
            } else {
                "alive"
            };
            members.push(MemberView {
                node: name.to_string(),
                status: cluster.status(*name).unwrap_or(member.status).to_string(),
                liveness: liveness.into(),
            });
        }

        Self {
            serves: status.serves(),
            ring: cluster.ring.version().to_string(),
            phase: cluster
                .ring
                .phase()
                .map(|phase| format!("{phase:?}").to_lowercase()),
            members,
            requests_running: status.requests_running() as u64,
        }
    }
}

/// One member, as another node sees it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberView {
    /// The member's name.
    pub node: String,
    /// The membership status: `joining`, `member`, `leaving`, `left` or `removed`.
    pub status: String,
    /// `alive`, `suspect` (this node gets no answers from it) or `down` (even through others, it does not
    /// answer).
    pub liveness: String,
}

/// A message in flight.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PendingMessage {
    /// The sending node or client.
    pub from: String,
    /// The receiving node or client.
    pub to: String,
    /// The kind of message, such as `put` or `read-reply`.
    pub kind: String,
    /// A human-readable description of its contents.
    pub text: String,
    /// The keys that the message is about.
    pub keys: Vec<String>,
    /// When the message was sent, in nanoseconds of simulated time.
    pub sent_ns: u64,
    /// When the message will arrive, or `None` if that is not known yet.
    pub due_ns: Option<u64>,
}
