//! Runs the simulation: takes events from one queue, and executes them.
//!
//! Every run has two phases. In the first phase, clients send requests and faults are injected, while oracles check
//! what the nodes promise at all times. Then all faults end, and the cluster must converge within a time limit.

pub mod application;
mod calls;
mod checkpoints;
mod client_timeout;
mod clock;
mod convergence;
mod copy_processes;
mod device;
mod disk;
mod disk_errors;
mod event_seeds;
mod fault_log;
mod faults;
mod healing;
mod latency;
mod listener;
mod listings;
mod lookup;
mod meter;
pub mod nemesis;
mod network;
mod observers;
mod operations;
mod operator;
mod oracle;
mod outcome;
mod process;
mod queue;
mod recorder;
mod rest;
pub mod search;
mod settings;
mod snapshot;
pub mod streams;
mod triggers;
pub mod workload;

use std::collections::BTreeMap;
use std::mem;
use std::sync::atomic::AtomicU64;

use cartwheel_core::id::{CallId, NodeId};
use cartwheel_core::message::{LivenessMessage, Message, ReplicaMessage};
use cartwheel_core::ring::Ring;
use cartwheel_core::storage::{StorageOp, StorageRequest, Ticket};
use cartwheel_core::{Answer, ClientError, ClientRequest, Event as CoreEvent, Input, Outbox, Output};

use self::application::{AppInput, Host};
use self::calls::Call;
use self::checkpoints::Checkpoints;
pub(crate) use self::clock::since_epoch;
use self::copy_processes::{CopyEvent, CopyProcesses};
use self::event_seeds::EventSeeds;
use self::fault_log::{FaultLog, Origin};
use self::faults::{FaultEnd, Rollback};
use self::healing::Healing;
pub use self::listener::{NodeEvent, run_heard};
use self::listings::Listings;
use self::meter::Meter;
use self::nemesis::Nemesis;
use self::network::Network;
pub(crate) use self::network::message_role;
pub use self::observers::{Observers, run_observed};
use self::operator::Operator;
use self::oracle::{ClusterSnapshot, Oracle, Rings};
pub(crate) use self::process::Process;
use self::recorder::Recorder;
use self::rest::RestPhase;
pub use self::snapshot::{replay, run_recorded};
use self::streams::Streams;
use self::triggers::AimedFault;
use self::workload::Clients;
use crate::scenario::{Counter, Fault, Scenario};
use crate::views::report::{Report, Traffic};
use crate::views::timeline::Timeline;
use crate::views::trace::TraceDigest;

/// Simulates the whole run. The same scenario and seed give the same report on every machine.
pub fn run(scenario: &Scenario, seed: u64) -> Report {
    Simulator::new(scenario, seed).run().report()
}

/// Runs `scenario` like [`run`], and regularly stores its simulated time in `now_ns`, in nanoseconds.
pub fn run_watched(scenario: &Scenario, seed: u64, now_ns: &AtomicU64) -> Report {
    run_observed(scenario, seed, Observers { now_ns: Some(now_ns), ..Observers::default() })
}

/// Runs `scenario` like [`run`], and also returns an explicit scenario, which lists every visit and fault with its
/// time. When that runs, only the network, the disks and the nodes still use random numbers. The puts that load the keys of a
/// YCSB workload are ordinary visits there, so they count in the figures of the clients.
pub fn run_and_spell_out(scenario: &Scenario, seed: u64) -> (Report, Scenario) {
    let mut simulator = Simulator::new(scenario, seed);
    simulator.clients.forgets_visits = false;
    let simulator = simulator.run();
    let mut fault = [&scenario.fault[..], &simulator.nemesis_faults].concat();
    fault.sort_by_key(Fault::at);
    let visit = simulator.clients.visits();
    let mut explicit = Scenario { seed: Some(seed), visit, fault, nemesis: None, ..scenario.clone() };
    explicit.workload.requests.listed = simulator.clients.unusual_visits();
    (simulator.report(), explicit)
}

/// Nodes are counted from 0. Events with a `start` are void after the node's next start.
///
/// - `Deliver` loses the message if its receiver is down.
/// - `Synced` makes the updates durable that were applied before the sync began, unless the sync fails.
/// - `Timer` means only that a timeout may be due.
/// - A `Response` without a result means that the connection broke.
/// - `Visit` begins nothing after the first phase. `BeginListing` recurs until then, each time on the next node.
/// - `ClientCrash` has no effect after the response. On `ClientRestart`, the client repeats its request.
/// - `Fault` has an index into the scenario's list. `NemesisFault` draws a fault, and the time of the next one.
/// - `PartOfFault` is a repetition, or a fault that has waited for an event. `CheckHealing` looks for one such event.
/// - No fault begins after `AllFaultsEnd`.
/// - `CopyDisks` serves the faults that restore an old copy later.
/// - On `StartOver`, a node that has found its disk to be an old copy starts again on an empty disk.
/// - `Copy` belongs to a second process, which runs on a copy of the disk of the node `of`.
/// - `MembershipTask`, `SettingTask` and `PlanTask` are an operator's next attempt to change members, properties or N.
#[derive(Debug)]
pub(crate) enum Event {
    Deliver { from: u32, to: u32, traffic: Traffic, message: Message },
    Storage { node: u32, start: u32, request: StorageRequest },
    Synced { node: u32, start: u32 },
    CancelUpdate { node: u32, start: u32, ticket: Ticket },
    Timer { node: u32, start: u32 },
    Request { node: u32, request: Box<ClientRequest> },
    Response { call: CallId, result: Option<Result<Answer, ClientError>> },
    Visit { client: usize },
    ClientCrash { call: CallId },
    ClientTimeout { call: CallId },
    ClientRestart { client: usize },
    Fault { index: usize },
    PartOfFault(Origin, Box<Fault>),
    CheckHealing,
    NemesisFault,
    FaultEnd(FaultEnd),
    AllFaultsEnd,
    CheckConvergence,
    CopyDisks,
    StartOver { node: u32, start: u32 },
    Copy { of: u32, start: u32, event: CopyEvent },
    MembershipTask { task: usize, attempt: u32 },
    SettingTask { task: usize },
    PlanTask { task: usize },
    BeginListing,
    Application(Box<AppInput>),
    ContinueListing { node: u32, start: u32, call: CallId },
}

struct Simulator<'a> {
    scenario: &'a Scenario,
    seed: u64,
    streams: Streams,
    rings: Rings,
    now: u64,
    queue: queue::Queue<Event>,
    processes: Vec<Process>,
    network: Network,
    event_seeds: EventSeeds,
    clients: Clients,
    nemesis: Option<Nemesis>,
    nemesis_faults: Vec<Fault>,
    fault_log: FaultLog,
    aimed_faults: Vec<AimedFault>,
    healing: Healing,
    rollbacks: Vec<Rollback>,
    /// The end of the current or last rolling restart.
    rolling_restart_until: u64,
    oracle: Oracle,
    copy_processes: CopyProcesses,
    calls: BTreeMap<CallId, Call>,
    operator: Operator,
    listings: Listings,
    calls_begun: u64,
    rest: RestPhase,
    converged: bool,
    digest: TraceDigest,
    outbox: Outbox,
    counters: BTreeMap<Counter, u64>,
    siblings_max: u32,
    timeline: Timeline,
    meter: Meter,
    checkpoints: Checkpoints,
    events: u64,
    bytes_received: u64,
    recorder: Option<Box<Recorder>>,
    /// The run stops at this time. Later events remain in the queue.
    stop_at_ns: u64,
    observers: Observers<'a>,
    host: Option<Box<Host<'a>>>,
    listener: Option<&'a mut dyn FnMut(NodeEvent<'_>)>,
}

impl<'a> Simulator<'a> {
    fn new(scenario: &'a Scenario, seed: u64) -> Self {
        let streams = Streams::new(seed);
        let (cluster, workload) = (&scenario.cluster, &scenario.workload);
        let nodes = cluster.nodes + cluster.spares;
        let ring = scenario.first_ring().expect("the scenario was checked");
        let config = process::config(scenario, ring.clone());
        let process = |index| Process::new(index, scenario, &config, streams);
        let mut clients = Clients::of(scenario, streams);
        clients.forgets_visits = true;
        let nemesis = |spec| Nemesis::new(spec, cluster, workload.keys, streams).against(scenario);
        Self {
            scenario,
            seed,
            streams,
            rings: Rings::new(ring.with_founding_n(cluster.n), scenario.n_max()),
            now: 0,
            queue: queue::Queue::new(),
            processes: (0..nodes).map(process).collect(),
            network: Network::new(scenario.network.clone(), scenario.sites(), nodes as usize, streams),
            event_seeds: EventSeeds::new(streams),
            clients,
            nemesis: scenario.nemesis.map(nemesis),
            nemesis_faults: Vec::new(),
            fault_log: FaultLog::new(scenario),
            aimed_faults: Vec::new(),
            healing: Healing::default(),
            rollbacks: Vec::new(),
            rolling_restart_until: 0,
            oracle: Oracle::new(scenario),
            copy_processes: CopyProcesses::default(),
            calls: BTreeMap::new(),
            operator: Operator::default(),
            listings: Listings::default(),
            calls_begun: 0,
            rest: RestPhase::default(),
            converged: false,
            digest: TraceDigest::default(),
            outbox: Outbox::new(),
            counters: BTreeMap::new(),
            siblings_max: 0,
            timeline: Timeline::default(),
            meter: Meter::default(),
            checkpoints: Checkpoints::default(),
            events: 0,
            bytes_received: 0,
            recorder: None,
            stop_at_ns: u64::MAX,
            observers: Observers::default(),
            host: None,
            listener: None,
        }
    }

    fn run(mut self) -> Self {
        for node in 0..self.scenario.cluster.nodes {
            self.start(node);
        }
        self.request_bucket_ttls();
        if self.host.is_some() {
            self.tell_application(0, AppInput::Start);
        } else {
            for client in 0..self.clients.clients() {
                let next = self.clients.think(client, 0);
                self.schedule_client(client, next);
            }
        }
        for (index, fault) in self.scenario.fault.iter().enumerate() {
            self.queue.push(fault.at().ns(), Event::Fault { index });
        }
        if let Some(nemesis) = &mut self.nemesis {
            self.queue.push(nemesis.pause(), Event::NemesisFault);
        }
        if self.scenario.may_restore_disks() {
            self.queue.push(0, Event::CopyDisks);
        }
        if let Some(listing) = self.scenario.listing {
            self.queue.push(listing.every.ns(), Event::BeginListing);
        }
        self.queue.push(self.scenario.duration.ns(), Event::AllFaultsEnd);
        let mut end = self.scenario.duration.ns() + self.scenario.settle.ns();
        while let Some(at) = self.queue.next_time() {
            let is_over = at > self.stop_at_ns
                || (at > end && !self.rest.has_begun() && !self.has_application_delayed_settling(at));
            if is_over || self.converged {
                break;
            }
            self.now = at;
            self.events += 1;
            if self.events.is_multiple_of(4_096) && !self.observers.note_progress(at) {
                break;
            }
            if self.inform(|oracle, snapshot| oracle.inspect(snapshot)) {
                (0..self.processes.len() as u32).for_each(|node| self.update_ring(node));
                self.rings.forget(self.now);
                self.forget_old_writes();
                self.pass_recording_on();
            }
            let event = self.queue.pop().expect("an event is due");
            if let Event::AllFaultsEnd = event {
                // A fault that delays messages is over only when they have arrived.
                let late = self.queue.iter().filter(|(_, event)| matches!(event, Event::Deliver { .. }));
                end += late.map(|(due_ns, _)| due_ns.saturating_sub(at)).max().unwrap_or(0);
            }
            self.execute(event);
        }
        self
    }

    /// If `event` is for a node that is paused now, or for a disk that stalls, the function returns the end of the wait.
    fn paused_until(&mut self, event: &Event) -> Option<u64> {
        let process = |node: &u32| &self.processes[*node as usize];
        let of_disk =
            |node, op| process(node).paused_until_ns.max(process(node).disk_errors.stalled_until(op));
        let until = match event {
            Event::Deliver { to: node, .. } | Event::Timer { node, .. } | Event::Request { node, .. } => {
                process(node).paused_until_ns
            }
            Event::Storage { node, request, .. } => of_disk(node, Some(&request.op)),
            Event::Synced { node, .. } => of_disk(node, None),
            _ => return None,
        };
        if until <= self.now {
            return None;
        }
        // Updates must keep their order, even if the wait has become longer. So a new one queues behind those that wait.
        let Event::Storage { node, request: StorageRequest { op: StorageOp::Apply { .. }, .. }, .. } = event
        else {
            return Some(until);
        };
        let resume_ns = &mut self.processes[*node as usize].updates_resume_ns;
        if *resume_ns <= self.now {
            *resume_ns = until;
        }
        Some((*resume_ns).min(until))
    }

    // The function is inlined, because a call would copy the event once more.
    #[inline(always)]
    fn execute(&mut self, event: Event) {
        if let Some(until) = self.paused_until(&event) {
            if let Event::Deliver { from, to, .. } = event {
                self.record(|recorder, snapshot| recorder.record_delay(snapshot.at_ns, (from, to), until));
            }
            return self.queue.push(until, event);
        }
        match event {
            Event::Deliver { from, to, traffic, message } => {
                self.note_original_heard(from, to);
                let (from, bytes_before) = (NodeId(u64::from(from) + 1), self.bytes_received);
                self.handle(to, Input::Peer { from, message });
                self.meter.bytes[traffic as usize] += self.bytes_received - bytes_before;
                if traffic == Traffic::Gossip {
                    self.measure_spread();
                }
            }
            Event::Storage { node, start, request } => self.on_storage(node, start, request),
            Event::Synced { node, start } => self.on_synced(node, start),
            Event::CancelUpdate { node, start, ticket } => self.cancel_update(node, start, ticket),
            Event::Timer { node, start } => self.on_timer(node, start),
            Event::Request { node, request } => self.on_request(node, *request),
            Event::Response { call, result } => self.on_response(call, result),
            Event::Application(input) => self.run_application(*input),
            Event::Visit { client } if self.host.is_some() => {
                if self.is_fault_phase() {
                    self.begin_application_visit(client);
                }
            }
            Event::Visit { client } => {
                if self.is_fault_phase() {
                    let ask = self.clients.begin(client, self.now);
                    self.send_request(client, ask);
                } else {
                    self.clients.end_visits(client, self.scenario.duration.ns());
                }
            }
            Event::ClientCrash { call } => self.crash_client(call),
            Event::ClientTimeout { call } => self.expire_call(call),
            Event::ClientRestart { client } => {
                let ask = self.clients.ask(client);
                self.send_request(client, ask);
            }
            Event::Fault { index } => self.inject(FaultLog::listed(index), &self.scenario.fault[index]),
            Event::PartOfFault(origin, fault) => {
                if self.is_fault_phase() {
                    self.inject(origin, &fault);
                }
            }
            Event::CheckHealing => self.check_healing(),
            Event::NemesisFault => self.inject_random_fault(),
            Event::FaultEnd(end) => self.end_fault(end),
            Event::AllFaultsEnd => self.end_all_faults(),
            Event::CheckConvergence => self.check_convergence(),
            Event::CopyDisks => self.copy_disks(),
            Event::StartOver { node, start } => self.start_over(node, start),
            Event::Copy { of, start, event } => self.on_copy(of, start, &event),
            Event::MembershipTask { task, attempt } => self.attempt_membership_task(task, attempt),
            Event::SettingTask { task } => self.attempt_setting_task(task),
            Event::PlanTask { task } => self.attempt_plan_task(task),
            Event::BeginListing => self.begin_regular_listing(),
            Event::ContinueListing { node, start, call } => self.continue_listing(node, start, call),
        }
    }

    fn watchers(&mut self) -> (&mut Oracle, Option<&mut Recorder>, ClusterSnapshot<'_>) {
        let snapshot = ClusterSnapshot {
            at_ns: self.now,
            rings: &self.rings,
            n: self.rings.n,
            truth: self.clients.truth(),
            processes: &self.processes,
            network: &self.network,
        };
        (&mut self.oracle, self.recorder.as_deref_mut(), snapshot)
    }

    fn inform<T>(&mut self, event: impl FnOnce(&mut Oracle, &ClusterSnapshot<'_>) -> T) -> T {
        let (oracle, _, snapshot) = self.watchers();
        event(oracle, &snapshot)
    }

    fn record(&mut self, event: impl FnOnce(&mut Recorder, &ClusterSnapshot<'_>)) {
        if let (_, Some(recorder), snapshot) = self.watchers() {
            event(recorder, &snapshot);
        }
    }

    /// In the first phase of a run, clients send requests and faults are injected.
    fn is_fault_phase(&self) -> bool {
        self.now < self.scenario.duration.ns()
    }

    /// Passes an input to a node, and executes the resulting outputs. A node that is down receives nothing.
    fn handle(&mut self, node: u32, input: Input) {
        self.record(|recorder, snapshot| recorder.record_input(snapshot, node, &input));
        if self.processes[node as usize].node.is_none() {
            return;
        }
        let bytes = self.digest.add(self.now, node, &input);
        if let Input::Peer { .. } = input {
            self.bytes_received += bytes;
        }
        self.inform(|oracle, snapshot| oracle.on_input(snapshot, node, &input));
        let process = &mut self.processes[node as usize];
        let now = process.clock.read(self.now);
        let Some(core) = &mut process.node else { return };
        let mut outbox = mem::take(&mut self.outbox);
        let copy = self.listener.is_some().then(|| Box::new(input.clone()));
        core.handle(now, input, &mut outbox);
        if let (Some(listener), Some(input)) = (&mut self.listener, &copy) {
            listener(NodeEvent::Heard {
                node,
                now,
                input,
                outputs: outbox.outputs(),
                next: core.next_timeout(),
            });
        }
        self.execute_outputs(node, &mut outbox);
        self.outbox = outbox;
        self.schedule_timer(node);
    }

    fn execute_outputs(&mut self, node: u32, outbox: &mut Outbox) {
        let mut starts_over = false;
        // Outputs are large, so they are not moved. Only their contents are taken, and arbitrary values remain.
        for output in outbox.outputs_mut() {
            self.inform(|oracle, snapshot| oracle.on_output(snapshot, node, output));
            self.record(|recorder, snapshot| recorder.record_output(snapshot, node, output));
            if !self.aimed_faults.is_empty() {
                self.watch_output(node, output);
            }
            match output {
                Output::Reply(reply) => {
                    let result = mem::replace(&mut reply.result, Err(ClientError::NoType));
                    self.respond(reply.call, Some(result));
                }
                Output::Send { to, message } => self.send(node, *to, message),
                Output::Storage(request) => {
                    let op = mem::replace(&mut request.op, StorageOp::Occupied);
                    self.submit(node, StorageRequest { ticket: request.ticket, op });
                }
                Output::AdminReply(reply) => {
                    self.on_application_change(reply);
                    self.on_admin_reply(reply);
                }
                Output::Coverage(reply) if self.host.is_some() => self.on_application_listing(reply),
                Output::Coverage(reply) => self.on_listing_reply(reply),
                Output::StartOver { .. } => starts_over = true,
                // Simulated nodes need no addresses to reach each other.
                Output::Contact { .. } => {}
                &mut Output::Event(CoreEvent::StoreStalled { ticket }) => {
                    self.schedule(
                        0,
                        Event::CancelUpdate { node, start: self.processes[node as usize].starts, ticket },
                    );
                }
                Output::Event(event) => {
                    self.observe_membership(node, event);
                    self.observe_writes(node, event);
                    self.count_event(event);
                }
            }
        }
        drop(outbox.drain());
        if starts_over {
            self.queue.push(self.now, Event::StartOver { node, start: self.processes[node as usize].starts });
        }
    }

    /// Takes `message`, and leaves an arbitrary one in its place. A call would copy it once more, so this is inlined.
    #[inline(always)]
    fn send(&mut self, from: u32, to: NodeId, message: &mut Message) {
        let to = (to.0 - 1) as u32;
        if let Message::Replica(ReplicaMessage::DigestReply { .. }) = message {
            self.count(Counter::DigestReplies);
        }
        let traffic = self.traffic_of((from, to), message);
        let mut arrivals = self.network.send(self.now, (from, to), message);
        let (first, second) = (arrivals.next(), arrivals.next());
        let arrivals = [first, second].map(|after| Some(self.now + after?));
        self.record(|recorder, snapshot| {
            recorder.record_send(snapshot, (from, to), (traffic, message), arrivals);
        });
        if let Some(second) = second {
            self.schedule(second, Event::Deliver { from, to, traffic, message: message.clone() });
        }
        if let Some(first) = first {
            let message = mem::replace(message, Message::Liveness(LivenessMessage::Ping));
            self.schedule(first, Event::Deliver { from, to, traffic, message });
        }
    }

    #[inline(always)]
    fn schedule(&mut self, after_ns: u64, event: Event) {
        self.queue.push(self.now + after_ns, event);
    }

    fn next_call(&mut self) -> CallId {
        self.calls_begun += 1;
        CallId(self.calls_begun)
    }

    fn count(&mut self, counter: Counter) {
        *self.counters.entry(counter).or_default() += 1;
    }

    fn count_event(&mut self, event: &CoreEvent) {
        if let CoreEvent::HintDelivered { .. } | CoreEvent::AntiEntropyRepair { .. } = event {
            self.timeline.record_background(self.now);
        }
        let counter = match event {
            CoreEvent::HintStored { .. } => Counter::HintsStored,
            CoreEvent::HintRefused { .. } => Counter::HintsRefused,
            CoreEvent::SiblingRefused { .. } => Counter::SiblingsRefused,
            CoreEvent::HintDelivered { .. } => Counter::HintsDelivered,
            CoreEvent::SloppyWrite { .. } => Counter::SloppyWrites,
            CoreEvent::ReadRepair { .. } => Counter::ReadRepairs,
            CoreEvent::AntiEntropyRepair { .. } => Counter::AntiEntropyRepairs,
            CoreEvent::SiblingsRead { .. } if self.rest.has_read_keys() => return,
            CoreEvent::SiblingsRead { count, .. } => {
                self.siblings_max = self.siblings_max.max(*count);
                Counter::SiblingReads
            }
            CoreEvent::Suspected { .. } => Counter::Suspicions,
            CoreEvent::Forwarded { .. } => Counter::Forwards,
            CoreEvent::RequestRepeated { .. } => Counter::RequestsRepeated,
            CoreEvent::HintRedirected { .. } => Counter::HintsRedirected,
            CoreEvent::RingChanged { .. } => Counter::RingChanges,
            CoreEvent::RingSuperseded { .. } => Counter::RingsSuperseded,
            CoreEvent::PartitionReceived { .. } => Counter::PartitionsReceived,
            CoreEvent::PartitionRecovered { .. } => Counter::PartitionsRecovered,
            CoreEvent::HandedOver { .. } => Counter::RecordsHandedOver,
            CoreEvent::Reaped { .. } => Counter::TombstonesReaped,
            CoreEvent::BackgroundThrottled { .. } => Counter::BackgroundThrottles,
            CoreEvent::RecordDamaged { .. } => Counter::RecordsDamaged,
            CoreEvent::OldDataKept => Counter::OldDataKept,
            CoreEvent::RecordMended { .. } => Counter::RecordsMended,
            _ => return,
        };
        self.count(counter);
    }

    /// Remembers the ring that `node` uses now. Messages that are based on an earlier one can still be under way.
    fn update_ring(&mut self, node: u32) {
        if let Some(core) = &self.processes[node as usize].node {
            self.rings.met(self.now, &core.status().cluster().ring);
        }
    }

    fn observe_membership(&mut self, node: u32, event: &CoreEvent) {
        match event {
            CoreEvent::RingChanged { .. } => {
                self.update_ring(node);
                self.record(|recorder, snapshot| recorder.record_ring(snapshot, node));
                self.inform(|oracle, snapshot| oracle.on_ring_changed(snapshot, node));
            }
            CoreEvent::Suspected { node: suspect } => {
                self.meter.on_suspicion(self.now, *suspect, &self.processes);
            }
            CoreEvent::MemberChanged { .. } => {
                self.inform(|oracle, snapshot| oracle.on_members_changed(snapshot, node));
            }
            _ => {}
        }
    }

    fn serving_nodes(&self) -> Vec<u32> {
        let serves =
            |node: &u32| self.processes[*node as usize].status().is_some_and(|status| status.serves());
        (0..self.processes.len() as u32).filter(serves).collect()
    }

    /// Returns the latest ring state that any running node has.
    fn latest_ring(&self) -> Ring {
        let rings = self.processes.iter().filter_map(Process::status).map(|status| &status.cluster().ring);
        rings.max_by_key(|ring| ring.version()).unwrap_or(&self.processes[0].config.ring).clone()
    }
}
