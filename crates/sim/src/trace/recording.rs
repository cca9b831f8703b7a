//! The recording of a run: the steps of all nodes and clients, their messages, and the client requests.

use std::fmt;

use cartwheel_core::id::{NodeId, RequestId};
use cartwheel_core::ring::Ring;
use cartwheel_core::time::WallTime;
use cartwheel_core::{ClientOp, ClientRequest, Key};
use strum::{IntoStaticStr, VariantArray};

use super::close_ups::CloseUps;
use super::fields::Fields;
use super::record_change::{DiskChange, RecordChange};
use crate::scenario::{ClusterSpec, SlowDisk};
use crate::util::index::NodeIndex;
use crate::world::network::Holdup;

/// The steps, messages, requests and faults of one run. [`Recording::write`] exports them for other tools.
#[derive(Debug, Default)]
pub struct Recording {
    /// The number of nodes, including spares.
    pub(crate) nodes: u32,
    /// The names of the nodes. If empty, they are called n1, n2 and so on.
    pub(crate) names: Vec<String>,
    pub(crate) clients: u32,
    /// Ordered by time.
    pub(crate) steps: Vec<Step>,
    pub(crate) messages: Vec<MessageTrace>,
    /// The number of each message in the whole run, if that differs from its index. A duplicate has the
    /// number of its original.
    pub(crate) message_numbers: Vec<usize>,
    pub(crate) requests: Vec<RequestTrace>,
    pub(crate) faults: Vec<FaultTrace>,
    pub(crate) downs: Vec<Downtime>,
    pub(crate) disk_changes: Vec<DiskChange>,
    /// Present only in the first part of a simulated run's recording.
    pub(crate) settings: Option<Box<Settings>>,
    pub(crate) samples: Vec<Sample>,
    /// Present only in the whole recording of a small simulated run.
    pub(crate) close_ups: Option<CloseUps>,
    /// Each ring, with the time at which a node first used it.
    pub(crate) rings: Vec<(u64, Ring)>,
    /// The number of homes of a key.
    pub(crate) n: u8,
    /// The time at which all faults ended, or `None` if the recording ends earlier.
    pub(crate) peace_ns: Option<u64>,
    /// 0, unless the recording covers only part of the run.
    pub(crate) begin_ns: u64,
    pub(crate) end_ns: u64,
}

impl Recording {
    /// Returns the number of recorded steps.
    pub fn steps(&self) -> usize {
        self.steps.len()
    }

    /// Returns the number that the message at `index` has in the whole run.
    pub(crate) fn message_number(&self, index: usize) -> usize {
        match self.message_numbers.get(index) {
            Some(&number) => number,
            None => self.messages[index].copy_of.unwrap_or(index),
        }
    }

    /// Returns all lanes: the nodes, the clients, and the world if it has any steps.
    pub(crate) fn lanes(&self) -> Vec<Lane> {
        let nodes = (0..self.nodes).map(Lane::Node);
        let clients = (0..self.clients).map(Lane::Client);
        let mut lanes: Vec<Lane> = nodes.chain(clients).collect();
        if self.steps.iter().any(|step| step.lane == Lane::World) {
            lanes.push(Lane::World);
        }
        lanes
    }

    pub(crate) fn lane_name(&self, lane: Lane) -> String {
        let name = match lane {
            Lane::Node(node) => self.names.get(node as usize).cloned(),
            // Only real nodes have names, and all clients of a real node share the lane with its index.
            Lane::Client(node) => self
                .names
                .get(node as usize)
                .map(|name| format!("clients of {name}")),
            Lane::World => None,
        };
        name.unwrap_or_else(|| lane.to_string())
    }

    /// Returns the text of a step, or that of its message if the step has none.
    pub(crate) fn text<'a>(&'a self, step: &'a Step) -> &'a str {
        match step.message {
            Some(message) if step.text.is_empty() => &self.messages[message].text,
            _ => &step.text,
        }
    }
}

/// Where a step takes place. Node and client indexes start at 0, but their names start at 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Lane {
    /// The cluster's environment, for faults and operator requests.
    World,
    Node(u32),
    Client(u32),
}

impl Lane {
    pub fn of(node: NodeId) -> Self {
        Self::Node(NodeIndex::from_id(node).index())
    }
}

impl fmt::Display for Lane {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::World => f.write_str("world"),
            Self::Node(node) => write!(f, "{}", NodeIndex::new(*node)),
            Self::Client(client) => write!(f, "c{}", client + 1),
        }
    }
}

#[derive(Debug)]
pub(crate) struct Step {
    pub at_ns: u64,
    pub lane: Lane,
    pub what: StepKind,
    /// The message that was sent, received or missed, as an index into [`Recording::messages`].
    pub message: Option<usize>,
    pub keys: Vec<Key>,
    pub request: Option<RequestId>,
    /// If empty, the message's text applies.
    pub text: String,
    /// The counts after the step, if the step updated a record.
    pub held: Option<StoredCounts>,
    /// The step's fields, in addition to those of its message.
    pub fields: Fields,
    /// Present only in simulated runs.
    pub detail: Option<Box<Detail>>,
}

/// What the simulator knows about a step beyond what traces export.
#[derive(Clone, Debug)]
pub(crate) enum Detail {
    Record(Box<RecordChange>),
    Arrival(Arrival),
    Holdup(Holdup),
}

/// What a node knew when a client request arrived.
#[derive(Clone, Debug)]
pub(crate) struct Arrival {
    pub homes: Vec<NodeId>,
    pub wall: WallTime,
    /// How far the wall clock is ahead of real time, before rounding down to a tick.
    pub lead_us: i64,
    pub tick_us: u64,
}

/// The parts of a scenario that a cause can mention.
#[derive(Clone, Debug)]
pub(crate) struct Settings {
    pub cluster: ClusterSpec,
    pub slow_disks: Vec<SlowDisk>,
    /// Whether each disk serves only one request at a time.
    pub has_device: bool,
    pub has_connections: bool,
    /// The bucket names, indexed by the numbers that faults use.
    pub buckets: Vec<String>,
}

impl Step {
    pub fn new(at_ns: u64, lane: Lane, what: StepKind) -> Self {
        Self {
            at_ns,
            lane,
            what,
            message: None,
            keys: Vec::new(),
            request: None,
            text: String::new(),
            held: None,
            fields: Fields::new(),
            detail: None,
        }
    }
}

/// The number of siblings of a key, and the total number of hints on the disk.
#[derive(Clone, Copy, Debug)]
pub(crate) struct StoredCounts {
    pub siblings: u32,
    pub hints: u32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, IntoStaticStr)]
#[strum(serialize_all = "lowercase")]
pub(crate) enum StepKind {
    Send,
    Receive,
    /// A message arrived at a node that was down.
    Unheard,
    /// A client's connection broke before the response came.
    Broken,
    /// The disk executed an update of a record.
    Store,
    /// The node reported an event.
    Note,
    Operator,
    Timer,
    /// The disk completed a request.
    Disk,
    Fault,
    #[strum(serialize = "peace")]
    FaultsEnd,
    Up,
    Down,
}

impl StepKind {
    pub fn name(self) -> &'static str {
        self.into()
    }

    /// Returns whether the step matters only for replaying a node's inputs, not for understanding the run.
    pub fn is_noise(self) -> bool {
        matches!(self, Self::Timer | Self::Disk)
    }
}

/// One copy of a message.
#[derive(Clone, Debug)]
pub(crate) struct MessageTrace {
    pub from: Lane,
    pub to: Lane,
    pub kind: MessageKind,
    pub purpose: MessagePurpose,
    pub keys: Vec<Key>,
    pub request: Option<RequestId>,
    pub text: String,
    pub fields: Fields,
    pub sent_ns: u64,
    pub outcome: MessageOutcome,
    /// The index of the original, if the network duplicated the message.
    pub copy_of: Option<usize>,
}

impl MessageTrace {
    /// Returns a step of this message, such as its send or its arrival. `index` is the message's index in the
    /// recording.
    pub fn step(&self, index: usize, at_ns: u64, lane: Lane, what: StepKind) -> Step {
        Step {
            message: Some(index),
            keys: self.keys.clone(),
            request: self.request,
            ..Step::new(at_ns, lane, what)
        }
    }
}

/// The kind of a message. The first six travel between a client and a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, IntoStaticStr)]
#[strum(serialize_all = "kebab-case")]
pub(crate) enum MessageKind {
    Get,
    Import,
    Put,
    Update,
    Answer,
    Refusal,
    LinkReport,
    LeaseAsk,
    LeaseGrant,
    DotsAsk,
    DotsReply,
    Ping,
    Pong,
    GossipDigest,
    Occupied,
    GossipState,
    Swim,
    List,
    Listed,
    Read,
    ReadReply,
    Write,
    Confirm,
    WriteReply,
    Forward,
    ForwardReady,
    ForwardDeclined,
    ForwardProceed,
    ForwardWithdraw,
    ForwardEnded,
    ForwardAccepted,
    ForwardReply,
    Compare,
    Differ,
    Keys,
    KeysDiffer,
    ReapAsk,
    ReapAgree,
    ReapDrop,
}

impl MessageKind {
    pub fn name(self) -> &'static str {
        self.into()
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MessageOutcome {
    /// In flight, with the arrival time if that is already known. For example, the arrival time of a response
    /// to a client is not known in advance.
    UnderWay(Option<u64>),
    Lost,
    /// The message was received at this time.
    Heard(u64),
    /// The message arrived at this time, but its receiver was down.
    Unheard(u64),
}

/// The category by which reports filter messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, IntoStaticStr, VariantArray)]
#[strum(serialize_all = "kebab-case")]
pub(crate) enum MessagePurpose {
    Client,
    Replica,
    Forward,
    /// Two homes compare keys in an exchange.
    AntiEntropy,
    /// Two homes compare Merkle trees in an exchange.
    Trees,
    Reap,
    Membership,
}

impl MessagePurpose {
    pub const ALL: &'static [Self] = <Self as VariantArray>::VARIANTS;

    pub fn name(self) -> &'static str {
        self.into()
    }
}

/// A client request with all of its attempts. If there are none, its result is unknown.
#[derive(Debug)]
pub(crate) struct RequestTrace {
    pub request: RequestId,
    pub client: u32,
    pub key: Key,
    pub kind: &'static str,
    pub began_ns: u64,
    pub attempts: Vec<Attempt>,
}

impl RequestTrace {
    pub fn new(request: &ClientRequest, client: u32, began_ns: u64) -> Self {
        let kind = if let ClientOp::Get(_) = request.op {
            "get"
        } else {
            "put"
        };
        Self {
            request: request.request,
            client,
            key: request.key.clone(),
            kind,
            began_ns,
            attempts: Vec::new(),
        }
    }

    pub fn begin_attempt(&mut self, node: u32, began_ns: u64) {
        self.attempts.push(Attempt {
            node,
            began_ns,
            ended_ns: None,
            succeeded: false,
            outcome: "no answer yet".into(),
        });
    }

    pub fn end_attempt(&mut self, at_ns: u64, succeeded: bool, outcome: String) {
        if let Some(attempt) = self.attempts.last_mut() {
            attempt.ended_ns = Some(at_ns);
            attempt.succeeded = succeeded;
            attempt.outcome = outcome;
        }
    }

    /// Returns a newly sent message of this request between the client and a node.
    pub fn message(
        &self,
        sent_ns: u64,
        (from, to): (Lane, Lane),
        (kind, text, fields): (MessageKind, String, Fields),
        outcome: MessageOutcome,
    ) -> MessageTrace {
        MessageTrace {
            from,
            to,
            kind,
            purpose: MessagePurpose::Client,
            keys: vec![self.key.clone()],
            request: Some(self.request),
            text,
            fields,
            sent_ns,
            outcome,
            copy_of: None,
        }
    }

    /// Returns the time at which the last attempt ended, or `None` if it is still in progress.
    pub fn ended_ns(&self) -> Option<u64> {
        self.attempts.last()?.ended_ns
    }

    /// Returns whether the last attempt succeeded, or `None` if the result is unknown.
    pub fn has_succeeded(&self) -> Option<bool> {
        self.attempts.last().map(|attempt| attempt.succeeded)
    }
}

/// One attempt of a client request, at one node.
#[derive(Debug)]
pub(crate) struct Attempt {
    pub node: u32,
    pub began_ns: u64,
    pub ended_ns: Option<u64>,
    pub succeeded: bool,
    pub outcome: String,
}

#[derive(Debug)]
pub(crate) struct FaultTrace {
    pub name: String,
    pub text: String,
    pub at_ns: u64,
    /// Equal to `at_ns` if the fault has no duration.
    pub until_ns: u64,
    /// The affected nodes, numbered from 1.
    pub nodes: Vec<u32>,
    /// The pairs of groups of nodes between which messages are lost. An empty group stands for all other
    /// nodes.
    pub cuts: Vec<[Vec<u32>; 2]>,
}

#[derive(Debug)]
pub(crate) struct Downtime {
    pub node: u32,
    pub from_ns: u64,
    pub until_ns: Option<u64>,
}

/// The state of the disks at one time.
#[derive(Debug)]
pub(crate) struct Sample {
    pub at_ns: u64,
    /// The number of hints on each node.
    pub hints: Vec<u32>,
    /// The highest number of siblings of any key on one disk.
    pub siblings_max: u32,
}
