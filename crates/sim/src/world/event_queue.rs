//! The true time of a run, its scheduled events, and their random seeds.

pub(crate) mod event_seeds;
pub(crate) mod queue;

use cartwheel_core::id::CallId;
use cartwheel_core::internal::{Message, StorageRequest};
use cartwheel_core::storage::Ticket;
use cartwheel_core::{Answer, ClientError, ClientRequest};

use self::event_seeds::{DiskWork, EventPlace, EventSeed, EventSeeds, Subject};
use super::clock::ClockEvent;
use crate::report::Traffic;

use crate::scenario::faults::Fault;
use crate::scenario::file::Scenario;
use crate::streams::{Draws, Streams};
use crate::util::node_index::NodeIndex;
use crate::workload::application::AppInput;
use crate::world::network::LinkFault;

/// A scheduled event. One with a `start` field is ignored if the node has restarted since.
///
/// - `Deliver` drops the message if its receiver is down.
/// - `Synced` makes durable the updates applied before the sync started, unless the sync fails.
/// - `Timer` and `Link` only mean that something may be due.
/// - A `Response` without a result means that the connection broke.
/// - `Visit` starts nothing after the fault phase. `BeginListing` recurs until then, rotating through the
///   nodes.
/// - `ClientCrash` has no effect once the response has arrived. On `ClientRestart`, the client retries its
///   request.
/// - `Fault` holds an index into the scenario's list. `NemesisFault` generates a fault and schedules the next
///   one.
/// - `CoincidingFault` generates a fault for a node that has just entered a rare state, or for its peer.
/// - `PartOfFault` is a recurrence of a fault, or a fault whose trigger has fired. `CheckHealing` polls for
///   one such trigger.
/// - No fault starts after `AllFaultsEnd`.
/// - `CopyDisks` takes snapshots for faults that later restore a stale disk.
/// - `StartOver` restarts a node on an empty disk after it has detected that its disk is stale.
/// - `Copy` belongs to a second process, which runs on a copy of the disk of node `of`.
/// - `MembershipTask`, `SettingTask` and `PlanTask` are an operator's next attempt to change members,
///   properties or N.
#[derive(Debug)]
pub(crate) enum Event {
    Deliver {
        from: NodeIndex,
        to: NodeIndex,
        traffic: Traffic,
        delta_bytes: Option<std::num::NonZeroU32>,
        message: Message,
    },
    Link {
        from: NodeIndex,
        to: NodeIndex,
    },
    Storage {
        node: NodeIndex,
        start: u32,
        request: StorageRequest,
    },
    Synced {
        node: NodeIndex,
        start: u32,
    },
    CancelUpdate {
        node: NodeIndex,
        start: u32,
        ticket: Ticket,
    },
    Timer {
        node: NodeIndex,
        start: u32,
    },
    Clock {
        node: NodeIndex,
        start: u32,
        event: ClockEvent,
    },
    Request {
        node: NodeIndex,
        request: Box<ClientRequest>,
    },
    Response {
        call: CallId,
        result: Option<Result<Answer, ClientError>>,
    },
    Visit {
        client: usize,
    },
    ClientCrash {
        call: CallId,
    },
    ClientTimeout {
        call: CallId,
    },
    ClientRestart {
        client: usize,
    },
    Fault {
        index: usize,
    },
    PartOfFault(Origin, Box<Fault>),
    CheckHealing,
    NemesisFault,
    CoincidingFault {
        node: NodeIndex,
        peer: Option<NodeIndex>,
    },
    FaultEnd(FaultEnd),
    AllFaultsEnd,
    CheckConvergence,
    CopyDisks,
    StartOver {
        node: NodeIndex,
        start: u32,
    },
    Copy {
        of: NodeIndex,
        start: u32,
        event: CopyEvent,
    },
    MembershipTask {
        task: usize,
        attempt: u32,
    },
    SettingTask {
        task: usize,
    },
    PlanTask {
        task: usize,
    },
    Ledger {
        owner: usize,
    },
    BeginListing,
    Application(Box<AppInput>),
    ContinueListing {
        node: NodeIndex,
        start: u32,
        call: CallId,
    },
}

pub(crate) struct EventQueue {
    now_ns: u64,
    queue: queue::Queue<Event>,
    seeds: EventSeeds,
    events: u64,
    faults_end_ns: u64,
    /// The time at which the run stops. Later events remain in the queue.
    pub stop_at_ns: u64,
}

impl EventQueue {
    pub fn new(scenario: &Scenario, streams: Streams) -> Self {
        Self {
            now_ns: 0,
            queue: queue::Queue::new(),
            seeds: EventSeeds::new(streams),
            events: 0,
            faults_end_ns: scenario.duration.ns(),
            stop_at_ns: u64::MAX,
        }
    }

    /// Returns the nanoseconds since the start of the run.
    pub fn now(&self) -> u64 {
        self.now_ns
    }

    /// Returns the number of events that have come due so far.
    pub fn events(&self) -> u64 {
        self.events
    }

    /// Returns whether the run is in its first phase, in which clients send requests and faults are injected.
    pub fn is_fault_phase(&self) -> bool {
        self.now_ns < self.faults_end_ns
    }

    #[inline(always)]
    pub fn schedule(&mut self, after_ns: u64, event: Event) {
        self.queue.push(self.now_ns + after_ns, event);
    }

    #[inline(always)]
    pub fn schedule_at(&mut self, at_ns: u64, event: Event) {
        self.queue.push(at_ns, event);
    }

    pub fn next_time(&self) -> Option<u64> {
        self.queue.next_time()
    }

    /// Advances the clock. The event due at `at_ns` stays in the queue, so that a checkpoint still sees it.
    pub fn advance_to(&mut self, at_ns: u64) {
        self.now_ns = at_ns;
        self.events += 1;
    }

    #[inline(always)]
    pub fn pop(&mut self) -> Option<Event> {
        self.queue.pop()
    }

    /// Returns the scheduled events with their times, in no particular order.
    pub fn iter(&self) -> impl Iterator<Item = (u64, &Event)> {
        self.queue.iter()
    }

    pub fn retain(&mut self, keep: impl Fn(&Event) -> bool) {
        self.queue.retain(keep);
    }

    pub fn is_empty(&self) -> bool {
        self.queue.is_empty()
    }

    pub fn seed(&mut self, place: EventPlace, subject: Subject) -> EventSeed {
        self.seeds.seed(self.now_ns, place, subject)
    }

    pub fn reply_seed(&mut self, request: EventSeed, kind: u8) -> EventSeed {
        self.seeds.reply_seed(self.now_ns, request, kind)
    }

    pub fn disk_draws(&mut self, node: NodeIndex, work: DiskWork, subject: Subject) -> Draws {
        self.seed(EventPlace::Disk { node, work }, subject).draws()
    }
}

#[derive(Debug)]
pub(crate) enum FaultEnd {
    Restart {
        node: NodeIndex,
        start: u32,
    },
    Links {
        links: Vec<(NodeIndex, NodeIndex)>,
        fault: LinkFault,
    },
    LyingSync {
        node: NodeIndex,
    },
    DiskFull {
        node: NodeIndex,
    },
}

#[derive(Debug)]
pub(crate) enum CopyEvent {
    Timer,
    /// `peer` accepts or rejects a connection from the copy process.
    Connect {
        peer: NodeIndex,
    },
    Stop,
}

/// Identifies a listed fault, or a kind of nemesis fault, in the [`FaultLog`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Origin(pub usize);
