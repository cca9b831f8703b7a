//! The state of one client, and of its pending request.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Index, IndexMut};

use cartwheel_check::WriteId;
use cartwheel_core::datatype::Op;
use cartwheel_core::id::RequestId;
use cartwheel_core::version::{Context, Value};
use cartwheel_core::{Answer, ClientOp, Condition, Key, Quorum};

use super::schedule::Arrival;
use crate::scenario::{CrashSpec, Span, UnusualVisit, VisitSpec};
use crate::streams::{Component, Stream, Streams};
use crate::util::index::{ClientIndex, KeyIndex, NodeIndex};

/// One attempt of a request. A retry has the same `request` ID.
#[derive(Clone, Debug)]
pub struct OutgoingRequest {
    pub node: NodeIndex,
    pub request: RequestId,
    pub key: Key,
    pub op: ClientOp,
    /// The delay after which the client crashes, unless it has received the response by then.
    pub crash_after: Option<Span>,
    /// The timeout, or `None` for the node's `request_timeout`.
    pub timeout: Option<Span>,
}

/// What a client does next.
#[derive(Debug)]
#[allow(
    clippy::large_enum_variant,
    reason = "programs match on `Ask`, and a step is not stored"
)]
pub enum NextStep {
    /// The client sends this request.
    Ask(OutgoingRequest),
    /// The client starts a visit after this many nanoseconds.
    Think(u64),
    /// The client has no more visits to make.
    Rest,
}

#[derive(Debug)]
pub struct Client {
    pub stream: Stream,
    /// The random numbers that determine when the client crashes.
    pub outages: Stream,
    /// The visit that the idle client is waiting for.
    pub arrival: Option<Arrival>,
    /// The value size that a request file specifies for the current visit.
    pub size: Option<u32>,
    /// The node that last responded to the client.
    pub last_node: Option<NodeIndex>,
    /// The delay before the client sends its retry.
    pub backoff_ns: u64,
    /// Whether the current visit preloads a key, in which case its request is excluded from the statistics.
    pub is_loading: bool,
    /// The number of requests that the client has started.
    pub requests: u64,
    pub pending: Option<PendingRequest>,
    /// The current visit, as listed in the scenario or as far as it has been generated.
    pub plan: Option<VisitSpec>,
    /// How the current visit deviates from a normal one.
    pub unusual: UnusualVisit,
    /// The latest state that the client has seen of each key, for workloads that update without reading
    /// first.
    pub memory: BTreeMap<KeyIndex, KeyView>,
    /// An earlier read of each key with its time, for writes with a stale or a foreign context.
    pub earlier_reads: BTreeMap<KeyIndex, (Answer, u64)>,
}

impl Client {
    pub fn new(client: u32, streams: Streams) -> Self {
        Self {
            stream: streams.stream(Component::Client { client }),
            outages: streams.stream(Component::Outages { client }),
            arrival: None,
            size: None,
            last_node: None,
            backoff_ns: 0,
            is_loading: false,
            requests: 0,
            pending: None,
            plan: None,
            unusual: UnusualVisit::default(),
            memory: BTreeMap::new(),
            earlier_reads: BTreeMap::new(),
        }
    }
}

impl Index<ClientIndex> for Vec<Client> {
    type Output = Client;

    fn index(&self, client: ClientIndex) -> &Client {
        &self[client.position()]
    }
}

impl IndexMut<ClientIndex> for Vec<Client> {
    fn index_mut(&mut self, client: ClientIndex) -> &mut Client {
        &mut self[client.position()]
    }
}

/// What a client has seen of a key: a context, and the writes whose versions came with it.
#[derive(Clone, Debug, Default)]
pub struct KeyView {
    pub context: Context,
    pub writes: BTreeSet<WriteId>,
}

impl KeyView {
    /// Returns the condition that the key has not changed since this view.
    pub fn condition(&self) -> Condition {
        if self.writes.is_empty() {
            Condition::NoneMatch
        } else {
            Condition::NotModified(self.context.clone())
        }
    }
}

/// The state of a request across all its attempts.
#[derive(Debug)]
pub struct PendingRequest {
    pub key: KeyIndex,
    /// The arrival time of the visit, which may be earlier than the first attempt.
    pub began_ns: u64,
    pub first_sent_ns: u64,
    /// How long the client was down during the request.
    pub down_ns: u64,
    /// The unique ID of the request. The nodes receive `sent_id`, which other writes may share.
    pub request: RequestId,
    pub sent_id: RequestId,
    /// Whether this is the second read of a delete without a context, for which one node with the key is
    /// enough.
    pub is_lenient: bool,
    pub attempts: u32,
    /// The attempts after a crash or for a lenient read, which do not count against the retry limit.
    pub repetitions: u32,
    /// When the last attempt started.
    pub sent_ns: u64,
    pub timeout: Option<Span>,
    pub node: NodeIndex,
    /// The node of the first attempt since the client started.
    pub first_node: NodeIndex,
    /// How often the request has moved on to another node since then.
    pub moves: usize,
    /// Whether a failed attempt may have been applied.
    pub maybe_done: bool,
    /// Whether the node has said that the current attempt has had no effect.
    pub is_not_applied: bool,
    /// The number of failed attempts that may have been applied, which the client sends along as the client
    /// libraries do. `None` if it does not number them, because it has crashed or its ID is not unique.
    pub attempt_number: Option<u32>,
    pub action: Action,
    pub sloppy: bool,
    pub primary: Option<Quorum>,
    /// The crash planned for this request, if it has not happened yet.
    pub crash: Option<CrashSpec>,
}

/// What a request does. It converts to its name in the rows of `--operations`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::IntoStaticStr)]
#[strum(serialize_all = "snake_case")]
pub(crate) enum OperationKind {
    Get,
    Put,
    Delete,
    /// An operation on a data type.
    Update,
}

/// A finished request that counts in the statistics.
#[derive(Debug)]
pub struct FinishedRequest {
    pub client: ClientIndex,
    pub node: NodeIndex,
    pub key: KeyIndex,
    pub kind: OperationKind,
    pub request: RequestId,
    pub start_ns: u64,
    /// When the first attempt started.
    pub sent_ns: u64,
    pub latency_us: u64,
    pub attempts: u32,
    pub outcome: &'static str,
    pub write: Option<WriteId>,
    pub answer: Option<Answer>,
}

impl FinishedRequest {
    /// Describes a request that ends at `end_ns`, as yet without its outcome.
    pub fn of(client: ClientIndex, end_ns: u64, pending: &PendingRequest) -> Self {
        let (kind, write) = match &pending.action {
            Action::Reading { .. } => (OperationKind::Get, None),
            Action::Writing(write) if write.value == Value::Tombstone => {
                (OperationKind::Delete, Some(write.id))
            }
            Action::Writing(write) => (OperationKind::Put, Some(write.id)),
            Action::Changing { .. } => (OperationKind::Update, None),
        };
        Self {
            client,
            node: pending.node,
            key: pending.key,
            kind,
            request: pending.request,
            start_ns: pending.began_ns,
            sent_ns: pending.first_sent_ns,
            latency_us: (end_ns / 1_000).saturating_sub((pending.began_ns + pending.down_ns) / 1_000),
            attempts: pending.attempts + pending.repetitions,
            outcome: "",
            write,
            answer: None,
        }
    }

    /// Describes the first request of a visit that never got to start. No node has seen it, so it has no ID.
    pub fn missed(
        client: ClientIndex,
        node: NodeIndex,
        key: KeyIndex,
        kind: OperationKind,
        start_ns: u64,
        end_ns: u64,
    ) -> Self {
        Self {
            client,
            node,
            key,
            kind,
            request: RequestId(0),
            start_ns,
            sent_ns: end_ns,
            latency_us: end_ns / 1_000 - start_ns / 1_000,
            attempts: 0,
            outcome: "missed",
            write: None,
            answer: None,
        }
    }
}

/// The purpose of a request.
#[derive(Clone, Debug)]
pub enum Action {
    /// A get, after which the visit reads `more` keys.
    Reading { more: u32 },
    /// A put or a delete.
    Writing(PendingWrite),
    /// An update of a data type.
    Changing { op: Op, context: Option<Context> },
}

impl Action {
    pub(super) fn is_read(&self) -> bool {
        matches!(self, Self::Reading { .. })
    }
}

#[derive(Clone, Debug)]
pub struct PendingWrite {
    pub id: WriteId,
    pub value: Value,
    pub seen: KeyView,
    pub edit: Edit,
    /// A description for the report, such as `adds item 7`.
    pub what: String,
}

/// What a write does to the items that its client has read. A write's own item is its number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Edit {
    Add,
    Remove(u64),
    Clear,
    /// Replaces all items with the write's own.
    Assign,
    Delete,
}
