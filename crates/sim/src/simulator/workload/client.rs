//! Defines the state of one client, and of the request that it is waiting for.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use cartwheel_check::WriteId;
use cartwheel_core::datatype::Op;
use cartwheel_core::id::RequestId;
use cartwheel_core::version::{Context, Value};
use cartwheel_core::{Answer, ClientOp, Condition, Key, Quorum};

use super::arrivals::Arrivals;
use crate::scenario::{CrashSpec, RequestKind, Span, UnusualVisit, VisitSpec};
use crate::simulator::streams::{Component, Stream, Streams};

/// One attempt of a request. A retry has the same `request` id.
#[derive(Clone, Debug)]
pub struct OutgoingRequest {
    /// The number of the node, counted from 0.
    pub node: usize,
    pub request: RequestId,
    pub key: Key,
    pub op: ClientOp,
    /// The client crashes after this time, unless it has received the response before.
    pub crash_after: Option<Span>,
    /// `None` stands for the `request_timeout` of the node.
    pub timeout: Option<Span>,
}

#[derive(Debug)]
#[expect(clippy::large_enum_variant, reason = "programs match on `Ask`, and a step is not stored")]
pub enum NextStep {
    Ask(OutgoingRequest),
    /// The client begins a visit in this many nanoseconds.
    Think(u64),
    /// The client has no more visits to make.
    Rest,
}

#[derive(Debug)]
pub struct Client {
    pub stream: Stream,
    /// The random numbers that determine when the client crashes.
    pub outages: Stream,
    pub arrivals: Arrivals,
    /// An open loop draws its arrivals from this, so that they do not depend on any response.
    pub arrival_stream: Option<Box<Stream>>,
    /// The client is free, and waits for this visit.
    pub arrival: Option<Arrival>,
    /// A file of requests gives the current visit a value of this size.
    pub size: Option<u32>,
    /// This node has answered the client last.
    pub last_node: Option<usize>,
    /// The client waits this long before it sends the retry of its request.
    pub backoff_ns: u64,
    /// The keys that the client has to fill before its first visit.
    pub to_load: VecDeque<u32>,
    /// The current visit fills a key. Its request does not count in the statistics.
    pub is_loading: bool,
    pub requests: u64,
    pub pending: Option<PendingRequest>,
    /// The remaining visits, if the scenario lists them.
    pub script: VecDeque<VisitSpec>,
    /// The current visit: as the scenario lists it, or as far as it has been drawn.
    pub plan: Option<VisitSpec>,
    /// What is unusual about the current visit.
    pub unusual: UnusualVisit,
    /// The latest state that the client has seen of each key, for workloads that update without reading first.
    pub memory: BTreeMap<usize, KeyView>,
    /// An earlier read of each key with its time, for writes with a stale or a foreign context.
    pub earlier_reads: BTreeMap<usize, (Answer, u64)>,
}

impl Client {
    pub fn new(client: u32, arrivals: Arrivals, streams: Streams) -> Self {
        Self {
            stream: streams.stream(Component::Client { client }),
            outages: streams.stream(Component::Outages { client }),
            arrival_stream: matches!(arrivals, Arrivals::Open { .. })
                .then(|| Box::new(streams.of_arrival(client, u64::MAX))),
            arrivals,
            arrival: None,
            size: None,
            last_node: None,
            backoff_ns: 0,
            to_load: VecDeque::new(),
            is_loading: false,
            requests: 0,
            pending: None,
            script: VecDeque::new(),
            plan: None,
            unusual: UnusualVisit::default(),
            memory: BTreeMap::new(),
            earlier_reads: BTreeMap::new(),
        }
    }
}

#[derive(Clone, Copy, Debug)]
pub struct Arrival {
    pub at_ns: u64,
    /// The visit has arrived within `duration`, while its client was busy.
    pub is_waiting: bool,
    /// The visit is a row of a file, with this key, kind and size.
    pub row: Option<(u32, RequestKind, Option<u32>)>,
}

#[derive(Clone, Debug, Default)]
pub struct KeyView {
    pub context: Context,
    pub writes: BTreeSet<WriteId>,
}

impl KeyView {
    pub fn condition(&self) -> Condition {
        if self.writes.is_empty() {
            Condition::NoneMatch
        } else {
            Condition::NotModified(self.context.clone())
        }
    }
}

/// The state of a request over all its attempts.
#[derive(Debug)]
pub struct PendingRequest {
    pub key: usize,
    /// The arrival time of the visit, which may be earlier than the first attempt.
    pub began_ns: u64,
    pub first_sent_ns: u64,
    /// The time for which the client was down during the request.
    pub down_ns: u64,
    /// No other request has this id. The nodes get `sent_id`, which other writes may have too.
    pub request: RequestId,
    pub sent_id: RequestId,
    /// The read is the second one of a delete without a context, for which one node with the key is enough.
    pub is_lenient: bool,
    pub attempts: u32,
    /// The attempts after a crash or for a lenient read. They do not use up the retries.
    pub repetitions: u32,
    /// The time at which the last attempt began.
    pub sent_ns: u64,
    pub timeout: Option<Span>,
    pub node: usize,
    /// The node of the first attempt since the client's start, and the number of retries since.
    pub route: (usize, usize),
    /// A node may have carried out a failed attempt.
    pub maybe_done: bool,
    /// The number of such attempts, which the client sends along like the libraries. `None`: it does not number them, because it has
    /// crashed, or because its id is not unique.
    pub attempt_number: Option<u32>,
    pub action: Action,
    pub sloppy: bool,
    pub primary: Option<Quorum>,
    /// The crash that is planned for this request and has not happened yet.
    pub crash: Option<CrashSpec>,
}

/// A request that counts in the statistics has ended. Clients and nodes are counted from 0.
#[derive(Debug)]
pub struct FinishedRequest {
    pub client: usize,
    pub node: usize,
    pub key: usize,
    pub kind: &'static str,
    pub request: RequestId,
    pub start_ns: u64,
    /// The first attempt began at this time.
    pub sent_ns: u64,
    pub latency_us: u64,
    pub attempts: u32,
    pub outcome: &'static str,
    pub write: Option<WriteId>,
    pub answer: Option<Answer>,
}

impl FinishedRequest {
    /// Describes the first request of a visit that has waited in vain. No node has seen it, so it has no id.
    pub fn missed(
        (client, node): (usize, usize),
        key: usize,
        kind: &'static str,
        (start_ns, end_ns): (u64, u64),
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

/// The purpose of a request. After a read, `more` keys follow. `Changing` is for data types.
#[derive(Clone, Debug)]
pub enum Action {
    Reading { more: u32 },
    Writing(PendingWrite),
    Changing { op: Op, context: Option<Context> },
}

#[derive(Clone, Debug)]
pub struct PendingWrite {
    pub id: WriteId,
    pub value: Value,
    pub seen: KeyView,
    pub edit: Edit,
    pub what: String,
}

/// What a write does to the items that its client has read. The item of a write is its own number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Edit {
    Add,
    Remove(u64),
    Clear,
    /// The item replaces all others.
    Assign,
    Delete,
}
