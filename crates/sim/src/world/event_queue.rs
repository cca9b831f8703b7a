//! The true time of a run, its scheduled events, and their random seeds.

pub(crate) mod event_seeds;
pub(crate) mod queue;

use cartwheel_core::id::CallId;
use cartwheel_core::message::Message;
use cartwheel_core::storage::{StorageRequest, Ticket};
use cartwheel_core::{Answer, ClientError, ClientRequest};

use self::event_seeds::{DiskWork, EventPlace, EventSeed, EventSeeds, Subject};
use super::clock::ClockEvent;
use crate::report::Traffic;
use crate::scenario::faults::Fault;
use crate::scenario::file::ScenarioFile;
use crate::streams::{Draws, Streams};
use crate::util::index::{ClientIndex, NodeIndex};
use crate::workload::application::AppInput;
use crate::world::nemesis::coinciding::Hazard;
use crate::world::network::LinkFault;

/// A scheduled event. One with a `start` field is ignored if the node has restarted since.
#[derive(Debug)]
pub(crate) enum Event {
    /// A message arrives. It is dropped if its receiver is down.
    Deliver {
        from: NodeIndex,
        to: NodeIndex,
        traffic: Traffic,
        /// The size of the message, if it has arrived as a delta.
        delta_bytes: Option<std::num::NonZeroU32>,
        message: Message,
    },
    /// Something may be due on a link.
    Link {
        from: NodeIndex,
        to: NodeIndex,
    },
    /// A disk executes a request.
    Storage {
        node: NodeIndex,
        start: u32,
        request: StorageRequest,
    },
    /// A sync ends. Unless it fails, the updates applied before it started are now durable.
    Synced {
        node: NodeIndex,
        start: u32,
    },
    /// The node gives up on an update that is queued for a stalled disk.
    CancelUpdate {
        node: NodeIndex,
        start: u32,
        ticket: Ticket,
    },
    /// A timeout of the node may be due.
    Timer {
        node: NodeIndex,
        start: u32,
    },
    /// The node takes a step in measuring its peers' clocks.
    Clock {
        node: NodeIndex,
        start: u32,
        event: ClockEvent,
    },
    Request {
        node: NodeIndex,
        request: Box<ClientRequest>,
    },
    /// A response arrives at its client. Without a result, the connection broke.
    Response {
        call: CallId,
        result: Option<Result<Answer, ClientError>>,
    },
    /// A client starts a visit, unless the fault phase is over.
    Visit {
        client: ClientIndex,
    },
    /// A client crashes, unless the response to this call has arrived.
    ClientCrash {
        call: CallId,
    },
    /// A client's own timeout for this call expires.
    ClientTimeout {
        call: CallId,
    },
    /// A crashed client restarts, and retries its request.
    ClientRestart {
        client: ClientIndex,
    },
    /// The fault with this index in the scenario's list starts.
    Fault {
        index: usize,
    },
    /// A fault recurs, or its trigger has fired.
    PartOfFault(Origin, Box<Fault>),
    /// A poll for the faults that wait until the cluster has healed.
    CheckHealing,
    /// The nemesis generates a fault, and schedules the next one.
    NemesisFault,
    /// The nemesis generates a fault for a node that has just entered a rare state, or for its peer.
    CoincidingFault {
        node: NodeIndex,
        peer: Option<NodeIndex>,
        hazard: Option<Hazard>,
    },
    FaultEnd(FaultEnd),
    /// The fault phase ends. No fault starts after this.
    AllFaultsEnd,
    CheckStandstill,
    CheckConvergence,
    /// Snapshots are taken for faults that later restore a stale disk.
    CopyDisks,
    /// A node restarts on an empty disk after it has detected that its disk is stale.
    StartOver {
        node: NodeIndex,
        start: u32,
    },
    /// An event of a second process, which runs on a copy of the disk of node `of`.
    Copy {
        of: NodeIndex,
        start: u32,
        event: CopyEvent,
    },
    /// An operator's next attempt to change the members.
    MembershipTask {
        task: usize,
        attempt: u32,
    },
    /// An operator's next attempt to change properties.
    SettingTask {
        task: usize,
    },
    /// An administrator begins a change of the settings, or stops waiting for one.
    Administrator {
        index: usize,
        timer: u32,
    },
    /// An operator's next attempt to change N.
    PlanTask {
        task: usize,
    },
    /// A timer of a ledger client fires.
    Ledger {
        owner: usize,
    },
    /// A listing starts. This recurs during the fault phase, rotating through the nodes.
    BeginListing,
    Application(Box<AppInput>),
    /// A client asks for the next part of a listing.
    ContinueListing {
        node: NodeIndex,
        start: u32,
        call: CallId,
    },
}

/// The simulator's clock, and the events that have yet to happen.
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
    pub fn new(scenario: &ScenarioFile, streams: Streams) -> Self {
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

/// What to undo when a fault ends.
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

/// An event of a second process that runs on a copy of a node's disk.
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
