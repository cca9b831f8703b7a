//! Describes the state of a run at a given time: all records, hints and views of the cluster, and messages under way.

mod text;

use cartwheel_core::Status;
use cartwheel_core::id::NodeId;
use cartwheel_core::membership::Member;
use serde::{Deserialize, Serialize};

#[expect(deprecated, reason = "programs for earlier releases use the old names")]
#[doc(hidden)]
pub use crate::compat::former_names::{HintsFor, UnderWay};
use crate::scenario::Span;

/// Selects the part of the state to show.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Question {
    /// The time of the state to show. `None`: the state is that at the end of the run.
    pub until: Option<Span>,
    /// The key, such as `carts/cart-1`. The short form `cart-1` is enough if only one bucket has such a key.
    pub key: Option<String>,
    /// The node, such as `n3`. `None`: all nodes are shown.
    pub node: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReplayError {
    /// `nodes` includes the spare ones.
    #[error("--node {given}: no such node; allowed: {}", nodes_to(*.nodes))]
    Node { given: String, nodes: u32 },
    /// No client of the scenario writes this key, or several buckets have a key with this short name.
    #[error("--key {given}: no such key; allowed: {}", abbreviate(.keys))]
    Key { given: String, keys: Vec<String> },
    #[error("--until {}: the run is over by then; allowed: 0s to {}", exact_seconds(.given.ns()), exact_seconds(*.end_ns))]
    After { given: Span, end_ns: u64 },
}

fn nodes_to(last: u32) -> String {
    if last == 1 { "n1".into() } else { format!("n1 to n{last}") }
}

/// Keeps only the first and the last name of a long list.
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
    pub scenario: String,
    pub seed: u64,
    pub flaw: Option<String>,
    /// The time of this state, in nanoseconds. All events up to and including this time have been executed.
    pub at_ns: u64,
    pub is_over: bool,
    /// The run is in its first phase, in which clients begin visits and faults are injected.
    pub faults_strike: bool,
    /// The digest of all inputs of all nodes so far.
    pub trace_digest: String,
    pub ring: String,
    pub key: Option<KeyPlace>,
    /// All keys with their copies, if no key was selected.
    pub keys: Vec<KeyCopies>,
    pub nodes: Vec<NodeState>,
    /// The messages about the selected key, or about any key, that have not arrived yet, in the order of sending.
    pub under_way: Vec<PendingMessage>,
    /// `None`: the run is not over yet.
    pub verdict: Option<String>,
    pub findings: Vec<String>,
}

/// The place refers to the latest ring.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyPlace {
    pub key: String,
    pub homes: Vec<String>,
    pub fallbacks: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyCopies {
    pub key: String,
    /// All nodes that have versions of the key, homes or not, each with the writes that made its versions.
    pub copies: Vec<(String, String)>,
    /// All homes have the same versions.
    pub agrees: bool,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct NodeState {
    pub node: String,
    /// A spare node does not exist before its first start, and a node that was declared dead not any more.
    pub exists: bool,
    pub is_up: bool,
    /// The time since which the node has been up or down, in nanoseconds of simulated time.
    pub since_ns: u64,
    /// The number of times that the node was started on its disk.
    pub boot: u64,
    /// The record of the selected key on the disk of the node. `None`: no key was selected.
    pub record: Option<RecordState>,
    /// The hints of the node for all homes and keys.
    pub hints: Vec<HomeHints>,
    /// The node's view of the cluster. `None`: the node is down.
    pub view: Option<View>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordState {
    /// The role of the node for the key in the latest ring: `home`, `fallback`, or `stranger` for all other nodes.
    pub role: String,
    pub siblings: Vec<VersionState>,
    /// These versions are durable: a crash at this moment would not change them.
    pub is_durable: bool,
    /// The last dot that this store issued for the key. The store may only issue further dots while it knows this one.
    pub counts_on: Option<String>,
    /// The homes for which the record has a hint.
    pub owed_to: Vec<String>,
    /// The storage requests about the key that the disk has not completed yet.
    pub disk_waits: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct VersionState {
    /// The write that made the version, by the number that the simulator gave it.
    pub write: Option<String>,
    pub dot: String,
    /// The versions that the writer had seen, as the highest dot of each actor.
    pub past: Vec<String>,
    pub is_tombstone: bool,
    pub value: String,
    pub request: String,
    /// The time of the write on the coordinator's clock, in seconds since the simulation began.
    pub written_at: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HomeHints {
    pub home: String,
    pub keys: u64,
    pub bytes: u64,
}

/// A node's view of the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct View {
    pub serves: bool,
    pub ring: String,
    pub phase: Option<String>,
    pub members: Vec<MemberView>,
    /// The number of client requests that the node coordinates or forwards now.
    pub requests_running: u64,
}

impl View {
    /// Returns the view of the node with this status.
    pub fn of_status(status: Status<'_>) -> Self {
        let suspected = status.suspected();
        let down = status.down();
        let member = |(name, member): (&NodeId, &Member)| MemberView {
            node: name.to_string(),
            status: status.cluster().status(*name).unwrap_or(member.status).to_string(),
            liveness: match () {
                () if down.contains(name) => "down",
                () if suspected.contains(name) => "suspect",
                () => "alive",
            }
            .into(),
        };
        let cluster = status.cluster();
        Self {
            serves: status.serves(),
            ring: cluster.ring.version().to_string(),
            phase: cluster.ring.phase().map(|phase| format!("{phase:?}").to_lowercase()),
            members: cluster.members.iter().map(member).collect(),
            requests_running: status.requests_running() as u64,
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberView {
    pub node: String,
    /// The status in the cluster: joining, member, leaving, left or removed.
    pub status: String,
    /// `alive`, `suspect` (the node gets no answers from it) or `down` (the members agree that it does not answer).
    pub liveness: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PendingMessage {
    pub from: String,
    pub to: String,
    pub kind: String,
    pub text: String,
    pub keys: Vec<String>,
    /// The time is simulated time.
    pub sent_ns: u64,
    /// `None`: the time of arrival is not known.
    pub due_ns: Option<u64>,
}
