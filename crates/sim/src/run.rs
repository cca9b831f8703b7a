//! The simulator's event loop.
//!
//! Every run has two phases. In the fault phase, clients send requests and faults are injected, while oracles
//! check the nodes' invariants. Then all faults end, and the cluster must converge within a time limit.
//!
//! [`Simulator`] is made of single-purpose components. Its own methods are the steps that span several of
//! them: passing an input to a node, delivering a request, injecting a fault, or ending the run.
//!
//! This layer also has the observers and replays of a run, and the leader-based design for comparison.

pub mod checkpoints;
pub(crate) mod clients;
pub(crate) mod clock_readings;
mod driver;
pub(crate) mod ending;
pub(crate) mod faults;
pub(crate) mod feedback;
mod leader;
pub(crate) mod ledger;
pub(crate) mod links;
pub(crate) mod observers;
mod operator;
pub mod replay;
pub(crate) mod standstill;
mod storage;
mod verdict;

use self::checkpoints::Checkpoints;
pub use self::clients::application;
use self::clients::application::Host;
use self::clients::calls::Calls;
use self::ending::RestPhase;
use self::faults::Faults;
use self::faults::fault_log::FaultLog;
use self::feedback::Feedback;
use self::ledger::Ledger;
use self::observers::Audience;
use self::observers::meter::Meter;
use self::observers::recorder::Recorder;
pub use self::observers::{NodeStep, Observers, StepCause, Totals};
use self::operator::Operator;
use self::standstill::Standstill;
use self::verdict::Records;
use crate::oracles::Oracle;
use crate::report::experiment::figures_of;
use crate::report::{Feature, Report, Verdict};
use crate::scenario::DiskSpeeds;
use crate::scenario::file::ScenarioFile;
use crate::streams::Streams;
use crate::trace::Recording;
use crate::util::index::{ClientIndex, NodeIndex};
use crate::workload::Clients;
use crate::workload::application::AppInput;
use crate::world::cluster_snapshot::ClusterSnapshot;
use crate::world::event_queue::{Event, EventQueue};
use crate::world::network::Network;
use crate::world::nodes::Nodes;

/// The number of events between two reports of progress to the observers.
const PROGRESS_INTERVAL_EVENTS: u64 = 4_096;

impl ScenarioFile {
    /// Runs the simulation. The same scenario and seed produce the same report on every machine with the same
    /// build.
    pub fn run(&self, seed: u64) -> Report {
        self.run_observed(seed, Observers::default())
    }

    /// Like [`Self::run`], but also calls the observers. A run [with a leader](Self::has_leader) produces no
    /// recording and no node steps.
    ///
    /// # Panics
    ///
    /// Panics if a scenario with a leader was modified to contain a planted bug, or anything that
    /// [`Self::parse`] rejects.
    pub fn run_observed<'a>(&'a self, seed: u64, observers: Observers<'a>) -> Report {
        if self.has_leader() {
            let experiment = self.begin_experiment();
            let mut report = leader::simulate(self, seed, observers);
            report.measurements.experiment = figures_of(&experiment);
            report.measurements.unread_settings = experiment.unread_settings();
            return report;
        }

        let mut simulator = Simulator::new(self, seed, observers);
        simulator.run();
        simulator.finish(seed)
    }

    /// Like [`Self::run`], but also returns the full recording.
    pub fn run_recorded(&self, seed: u64) -> (Report, Recording) {
        let mut recording = Recording::default();
        let mut keep = |whole| recording = whole;
        let observers = Observers {
            on_recording: Some(&mut keep),
            wants_whole_recording: true,
            ..Observers::default()
        };
        (self.run_observed(seed, observers), recording)
    }

    /// Like [`Self::run`], but also returns an explicit scenario, which lists every visit and fault with its
    /// time.
    ///
    /// When the explicit scenario runs, only the network, the disks and the nodes still use random numbers.
    pub fn run_and_spell_out(&self, seed: u64) -> (Report, Self) {
        let mut explicit = None;
        let mut keep = |scenario: Self| explicit = Some(scenario.into_variant());
        let observers = Observers {
            on_explicit_scenario: Some(&mut keep),
            ..Observers::default()
        };
        let report = self.run_observed(seed, observers);

        let mut explicit = explicit.expect("every run emits its explicit scenario");
        if report.measurements.lack_of_progress.is_some() && !explicit.demands_progress() {
            explicit.expect.all_may_fail = Some(false);
        }
        (report, explicit)
    }

    /// Repeats an unfinished run without the limit of `settle`. If it is green then, notes in `report` how
    /// long it needs.
    pub fn diagnose_settle(&self, report: &mut Report) {
        const TOLERANCE_NS: u64 = 1_000_000_000;

        let has_run_out = report.simulated_ns + TOLERANCE_NS >= self.duration.ns() + self.settle.ns();
        if report.verdict == Verdict::Green || !has_run_out || self.settles_while_progressing() {
            return;
        }

        let mut unlimited = self.clone();
        unlimited.settle_while_progressing();
        let rerun = unlimited.run(report.seed);
        let needed_us = rerun.simulated_ns.saturating_sub(self.duration.ns()) / 1_000;
        report.measurements.settle_needed_us = (rerun.verdict == Verdict::Green).then_some(needed_us);
    }
}

/// The state of one run of the leaderless design.
pub(crate) struct Simulator<'a> {
    scenario: &'a ScenarioFile,
    queue: EventQueue,
    pub nodes: Nodes,
    disk_speeds: DiskSpeeds,
    network: Network,
    feedback: Option<Box<Feedback>>,
    clients: Clients,
    ledger: Ledger,
    calls: Calls,
    /// Set only when simulating an application.
    host: Option<Box<Host<'a>>>,
    operator: Operator,
    faults: Faults,
    standstill: Standstill,
    rest: RestPhase,
    oracle: Oracle,
    checkpoints: Checkpoints,
    meter: Meter,
    audience: Audience<'a>,
    experiment: experiment::Run,
}

impl<'a> Simulator<'a> {
    pub fn new(scenario: &'a ScenarioFile, seed: u64, observers: Observers<'a>) -> Self {
        assert!(
            !scenario.has_leader(),
            "cluster.replication: leader; allowed in replays and applications: leaderless"
        );

        let experiment = scenario.begin_experiment();
        let streams = Streams::new(seed);
        let nodes = Nodes::new(scenario, streams);
        let mut clients = observers.clients(scenario, streams);
        clients.conditional_every = scenario.workload.conditional_every.unwrap_or(0);

        Self {
            scenario,
            queue: EventQueue::new(scenario, streams),
            network: Network::of(scenario, nodes.count(), streams),
            feedback: Feedback::new(scenario),
            disk_speeds: DiskSpeeds::new(scenario.disk.slow.as_deref(), scenario.duration),
            ledger: Ledger::new(scenario, streams),
            calls: Calls::default(),
            host: None,
            operator: Operator::new(scenario),
            faults: Faults::new(scenario, streams),
            standstill: Standstill::default(),
            rest: RestPhase::new(&scenario.disk),
            oracle: Oracle::new(scenario),
            checkpoints: Checkpoints::default(),
            meter: Meter::default(),
            audience: Audience::new(observers, scenario, &nodes, &clients),
            nodes,
            clients,
            experiment,
        }
    }

    /// Starts the founding members, and schedules the first events of the clients and the faults.
    fn begin(&mut self) {
        for node in NodeIndex::all(self.scenario.cluster.nodes as usize) {
            self.start(node);
        }
        self.request_bucket_ttls();
        self.start_administrators();

        if self.host.is_some() {
            self.notify_application(0, AppInput::Start);
        } else {
            self.load_keys();
            for client in ClientIndex::all(self.clients.clients()) {
                let next = self.clients.think(client, 0);
                self.schedule_client(client, next);
            }
            self.add_needed_clients();
            for owner in 0..self.ledger.keys().count() {
                self.queue.schedule(0, Event::Ledger { owner });
            }
        }

        let cluster = &self.scenario.cluster;
        if cluster.replica_timeout.ns() / 4 > cluster.reap_after.max(cluster.gossip_interval).ns() {
            self.meter.features.note_until(Feature::LongTimeouts, u64::MAX);
        }

        self.faults.schedule_first_events(self.scenario, &mut self.queue);
        if let Some(listing) = self.scenario.listing {
            self.queue.schedule_at(listing.every.ns(), Event::BeginListing);
        }
        self.queue
            .schedule_at(self.scenario.duration.ns(), Event::AllFaultsEnd);
    }

    /// Executes events until the run is over or stopped.
    pub fn run(&mut self) {
        self.begin();

        let mut end_ns = self.scenario.duration.ns() + self.scenario.settle.ns();
        while let Some(at_ns) = self.queue.next_time() {
            let standstill_ns = self.standstill.length_ns(at_ns);
            let may_extend = at_ns > end_ns + standstill_ns && self.scenario.settles_while_progressing();
            if may_extend && self.rest.try_extend(self.meter.repairs()) {
                end_ns += self.scenario.settle.ns();
            }
            if self.stops_before(at_ns, end_ns + standstill_ns) {
                break;
            }

            if at_ns >= self.audience.totals_due_ns {
                self.emit_totals(at_ns);
            }
            self.queue.advance_to(at_ns);
            if self.queue.events().is_multiple_of(PROGRESS_INTERVAL_EVENTS) {
                self.audience.note_progress(at_ns);
                if self.audience.is_stopped() {
                    break;
                }
            }
            let has_inspected = self.inform(|oracle, snapshot| oracle.inspect(snapshot));
            if has_inspected {
                self.after_inspection(at_ns);
            }

            let event = self.queue.pop().expect("an event is due");
            if let Event::AllFaultsEnd = event {
                // A fault that delays messages is not over until they have arrived.
                end_ns += self.time_to_last_delivery_ns(at_ns);
            }
            self.execute(event);
        }
        self.emit_totals(u64::MAX);
    }

    /// Returns whether the run stops before an event at `at_ns`, if the cluster must converge by `end_ns`.
    fn stops_before(&self, at_ns: u64, end_ns: u64) -> bool {
        if at_ns > self.queue.stop_at_ns || self.rest.is_over() {
            return true;
        }
        // The rest phase has its own deadline.
        at_ns > end_ns && !self.rest.has_begun() && !self.has_application_delayed_settling(at_ns)
    }

    fn time_to_last_delivery_ns(&self, now_ns: u64) -> u64 {
        self.queue
            .iter()
            .filter(|(_, event)| matches!(event, Event::Deliver { .. }))
            .map(|(due_ns, _)| due_ns.saturating_sub(now_ns))
            .max()
            .unwrap_or(0)
    }

    /// Does the periodic bookkeeping, which keeps the memory of a long run bounded.
    fn after_inspection(&mut self, now_ns: u64) {
        for node in self.nodes.indexes() {
            self.nodes.update_ring(now_ns, node);
        }
        self.nodes
            .rings
            .forget(now_ns, self.scenario.cluster.request_timeout.ns());

        self.meter.features.end_moment(now_ns, &self.nodes);
        let (checkpoints, mut records) = self.records();
        checkpoints.forget_old_writes(&mut records);
        self.audience.emit_recording(now_ns);
    }

    // Inlined to avoid another copy of the event.
    #[inline(always)]
    fn execute(&mut self, event: Event) {
        if let Some(until) = self.nodes.paused_until(self.queue.now(), &event) {
            if let Event::Deliver { from, to, .. } = event {
                self.record(|recorder, snapshot| recorder.record_delay(snapshot.at_ns, from, to, until));
            }
            self.queue.schedule_at(until, event);
            return;
        }

        match event {
            Event::Deliver {
                from,
                to,
                traffic,
                delta_bytes,
                message,
            } => {
                self.deliver((from, to), traffic, delta_bytes, message);
            }
            Event::Link { from, to } => self.on_link_event((from, to)),
            Event::Storage { node, start, request } => self.on_storage(node, start, request),
            Event::Synced { node, start } => self.on_synced(node, start),
            Event::CancelUpdate { node, start, ticket } => self.cancel_update(node, start, ticket),
            Event::Timer { node, start } => self.on_timer(node, start),
            Event::Clock { node, start, event } => self.on_clock_event(node, start, event),
            Event::Request { node, request } => self.on_request(node, *request),
            Event::Response { call, result } => self.on_response(call, result),
            Event::Application(input) => self.run_application(*input),
            Event::Visit { client } => self.begin_visit(client),
            Event::ClientCrash { call } => self.crash_client(call),
            Event::ClientTimeout { call } => self.expire_call(call),
            Event::ClientRestart { client } => {
                let ask = self.clients.ask(client);
                self.send_request(client, ask);
            }
            Event::Fault { index } => self.inject(FaultLog::listed(index), &self.scenario.fault[index]),
            Event::PartOfFault(origin, fault) => {
                if self.queue.is_fault_phase() {
                    self.inject(origin, &fault);
                }
            }
            Event::CheckHealing => self.faults.check_healing(
                &mut self.queue,
                &mut self.meter,
                &self.nodes,
                &self.clients,
                &self.network,
                &self.operator,
            ),
            Event::NemesisFault => self.inject_random_fault(),
            Event::CoincidingFault { node, peer, hazard } => self.inject_coinciding_fault(node, peer, hazard),
            Event::FaultEnd(end) => self.end_fault(end),
            Event::AllFaultsEnd if self.scenario.standstill && self.host.is_none() => self.begin_standstill(),
            Event::AllFaultsEnd => self.end_all_faults(),
            Event::CheckStandstill => self.check_standstill(),
            Event::CheckConvergence => self.check_convergence(),
            Event::CopyDisks => self.copy_disks(),
            Event::StartOver { node, start } => self.start_over(node, start),
            Event::Copy { of, start, event } => self.on_copy(of, start, &event),
            Event::MembershipTask { task, attempt } => {
                self.operate(|operator, console| operator.attempt_membership_task(console, task, attempt));
            }
            Event::SettingTask { task } => {
                self.operate(|operator, console| operator.attempt_setting_task(console, task));
            }
            Event::Administrator { index, timer } => self.on_administrator_timer(index, timer),
            Event::PlanTask { task } => {
                self.operate(|operator, console| operator.attempt_plan_task(console, task));
            }
            Event::Ledger { owner } => self.on_ledger_timer(owner),
            Event::BeginListing => self.begin_regular_listing(),
            Event::ContinueListing { node, start, call } => self.continue_listing(node, start, call),
        }
    }

    /// Calls `event` with the oracles and a view of the cluster as it is now.
    pub fn inform<T>(&mut self, event: impl FnOnce(&mut Oracle, &ClusterSnapshot<'_>) -> T) -> T {
        let snapshot = self
            .nodes
            .snapshot(&self.queue, self.clients.truth(), &self.network);
        event(&mut self.oracle, &snapshot)
    }

    fn record(&mut self, event: impl FnOnce(&mut Recorder, &ClusterSnapshot<'_>)) {
        if let Some(recorder) = self.audience.recorder() {
            let snapshot = self
                .nodes
                .snapshot(&self.queue, self.clients.truth(), &self.network);
            event(recorder, &snapshot);
        }
    }

    fn records(&mut self) -> (&mut Checkpoints, Records<'_>) {
        let evidence = Records {
            scenario: self.scenario,
            queue: &self.queue,
            nodes: &self.nodes,
            faults: &self.faults,
            network: &mut self.network,
            clients: &mut self.clients,
            oracle: &mut self.oracle,
            meter: &mut self.meter,
        };
        (&mut self.checkpoints, evidence)
    }
}
