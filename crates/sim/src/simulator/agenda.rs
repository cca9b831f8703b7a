//! Keeps the true time of a run, its future events, and the seeds of their random numbers.

pub(super) mod event_seeds;
pub(super) mod queue;

use cartwheel_core::id::CallId;
use cartwheel_core::internal::{Message, StorageRequest};
use cartwheel_core::storage::Ticket;
use cartwheel_core::{Answer, ClientError, ClientRequest};

use self::event_seeds::{DiskWork, EventPlace, EventSeed, EventSeeds, Subject};
use super::clients::application::AppInput;
use super::faults::FaultEnd;
use super::faults::copy_processes::CopyEvent;
use super::faults::fault_log::Origin;
use super::nodes::clock_readings::ClockEvent;
use super::streams::{Draws, Streams};
use crate::explanation::report::Traffic;
use crate::internal::{Fault, Scenario};
use crate::node_index::NodeIndex;

/// Events with a `start` are void after the node's next start.
///
/// - `Deliver` loses the message if its receiver is down.
/// - `Synced` makes the updates durable that were applied before the sync began, unless the sync fails.
/// - `Timer` and `Link` mean only that something may be due.
/// - A `Response` without a result means that the connection broke.
/// - `Visit` begins nothing after the first phase. `BeginListing` recurs until then, each time on the next node.
/// - `ClientCrash` has no effect after the response. On `ClientRestart`, the client repeats its request.
/// - `Fault` has an index into the scenario's list. `NemesisFault` draws a fault, and the time of the next one.
/// - `CoincidingFault` draws a fault of a node on which a rare state has just begun, or of its peer.
/// - `PartOfFault` is a repetition, or a fault that has waited for an event. `CheckHealing` looks for one such event.
/// - No fault begins after `AllFaultsEnd`.
/// - `CopyDisks` serves the faults that restore an old copy later.
/// - On `StartOver`, a node that has found its disk to be an old copy starts again on an empty disk.
/// - `Copy` belongs to a second process, which runs on a copy of the disk of the node `of`.
/// - `MembershipTask`, `SettingTask` and `PlanTask` are an operator's next attempt to change members, properties or N.
#[derive(Debug)]
pub(crate) enum Event {
    Deliver { from: NodeIndex, to: NodeIndex, traffic: Traffic, message: Message },
    Link { from: NodeIndex, to: NodeIndex },
    Storage { node: NodeIndex, start: u32, request: StorageRequest },
    Synced { node: NodeIndex, start: u32 },
    CancelUpdate { node: NodeIndex, start: u32, ticket: Ticket },
    Timer { node: NodeIndex, start: u32 },
    Clock { node: NodeIndex, start: u32, event: ClockEvent },
    Request { node: NodeIndex, request: Box<ClientRequest> },
    Response { call: CallId, result: Option<Result<Answer, ClientError>> },
    Visit { client: usize },
    ClientCrash { call: CallId },
    ClientTimeout { call: CallId },
    ClientRestart { client: usize },
    Fault { index: usize },
    PartOfFault(Origin, Box<Fault>),
    CheckHealing,
    NemesisFault,
    CoincidingFault { node: NodeIndex, peer: Option<NodeIndex> },
    FaultEnd(FaultEnd),
    AllFaultsEnd,
    CheckConvergence,
    CopyDisks,
    StartOver { node: NodeIndex, start: u32 },
    Copy { of: NodeIndex, start: u32, event: CopyEvent },
    MembershipTask { task: usize, attempt: u32 },
    SettingTask { task: usize },
    PlanTask { task: usize },
    Ledger { owner: usize },
    BeginListing,
    Application(Box<AppInput>),
    ContinueListing { node: NodeIndex, start: u32, call: CallId },
}

pub(crate) struct Agenda {
    now_ns: u64,
    queue: queue::Queue<Event>,
    seeds: EventSeeds,
    events: u64,
    faults_end_ns: u64,
    /// The run stops at this time. Later events remain in the queue.
    pub stop_at_ns: u64,
}

impl Agenda {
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

    /// Returns how many events have been due so far.
    pub fn events(&self) -> u64 {
        self.events
    }

    /// In the first phase of a run, clients send requests and faults are injected.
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

    /// The event of that time stays in the queue, so that a checkpoint still sees it.
    pub fn advance_to(&mut self, at_ns: u64) {
        self.now_ns = at_ns;
        self.events += 1;
    }

    #[inline(always)]
    pub fn pop(&mut self) -> Option<Event> {
        self.queue.pop()
    }

    /// The events come with their times, in no particular order.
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
