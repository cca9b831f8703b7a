//! Support for replacing a scenario's workload with an application's visits. `cartwheel-app` is built on
//! this.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cartwheel_core::datatype::Op;
use cartwheel_core::id::{CallId, RequestId};
use cartwheel_core::listing::{Entry, Indexer, Listing, ListingOp, ListingReply, ListingRequest};
use cartwheel_core::time::WallTime;
use cartwheel_core::version::{Policy, Siblings};
use cartwheel_core::{AdminOp, AdminReply, AdminRequest, Answer, ClientError, ClientOp, Input, Key, Status};

use super::calls::Call;
use crate::report::Report;
use crate::run::Simulator;
use crate::run::observers::Observers;
use crate::scenario::file::ScenarioFile;
use crate::scenario::{AppVisit, Span};
pub use crate::trace::operation_in_words;
use crate::util::index::{ClientIndex, NodeIndex};
pub use crate::workload::AttemptFailure;
pub use crate::workload::application::{AppInput, Ticket};
use crate::workload::{AppAttempt, OutgoingRequest};
use crate::world::clock::EPOCH_US;
use crate::world::event_queue::Event;
use crate::world::event_queue::event_seeds::{EventPlace, Subject};

/// The true wall-clock time at the start of every run, in nanoseconds since 1970.
pub const EPOCH_NS: u64 = EPOCH_US as u64 * 1_000;

/// The code that acts as the clients of a run.
pub trait Application {
    /// Returns the names of the visits. The simulator picks one at random each time.
    fn visits(&self) -> &[String];

    /// Returns the function that extracts the index entries of a value.
    fn indexer(&self) -> Indexer;

    /// Returns whether the application is busy. The settling period starts only once it is idle, so it must
    /// bound its visits itself.
    fn is_busy(&self) -> bool;

    /// Handles one input. The application sends its requests through `cluster`.
    fn handle(&mut self, cluster: &mut Cluster<'_, '_>, input: AppInput);
}

/// The state of the path between a client and a node, with its round-trip time in nanoseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Link {
    Open(u64),
    /// The node is down.
    Refused(u64),
    Cut,
}

/// Runs `application` against the cluster and faults of `scenario`, which must come from
/// `ScenarioFile::for_application`. Returns the report, and an explicit scenario that lists all visits and
/// faults of the run.
pub fn run<'a>(
    scenario: &'a ScenarioFile,
    seed: u64,
    application: &'a mut dyn Application,
    observers: Observers<'a>,
) -> (Report, ScenarioFile) {
    let mut simulator = Simulator::new(scenario, seed, observers);
    simulator.clients.serve_application(scenario);
    simulator.nodes.repairs_only_n_val = !scenario.cluster.anti_entropy;
    simulator.oracle.serve_application(application.indexer());
    simulator.host = Some(Box::new(Host::new(scenario, application)));
    simulator.run();

    let fault = simulator.faults.spelled_out(scenario);
    let app_visit = std::mem::take(&mut simulator.host().visits);
    let Simulator {
        oracle,
        clients,
        faults,
        ..
    } = &mut simulator;
    oracle.checks.change_logs.check(
        clients.final_states(),
        &faults.undone_periods(),
        &mut oracle.findings,
    );
    clients.complete_application_writes(&oracle.checks.data_types.destroyed, |key| {
        oracle.checks.change_logs.has_expired(key)
    });

    let report = simulator.finish(seed);
    let explicit = ScenarioFile {
        seed: Some(seed),
        app_visit,
        fault,
        nemesis: None,
        ..scenario.clone()
    };
    (report, explicit)
}

/// The simulator's side of an application.
pub(crate) struct Host<'a> {
    /// `None` while the application is handling an input.
    application: Option<&'a mut dyn Application>,
    pub indexer: Indexer,
    /// The remaining visits of each client in reverse order, if the scenario lists them.
    listed: BTreeMap<ClientIndex, Vec<AppVisit>>,
    /// The visits that have begun, for the explicit scenario.
    visits: Vec<AppVisit>,
    attempts: BTreeMap<CallId, (Ticket, AppAttempt)>,
    /// The failed attempts that their node has reported as having had no effect.
    not_applied: BTreeSet<Ticket>,
    /// The finished listings that their node has marked as partial.
    partial: BTreeSet<Ticket>,
    calls: BTreeMap<CallId, NodeCall>,
    /// The entries that each listing in progress has returned so far.
    entries: BTreeMap<CallId, Vec<Entry>>,
    last_input_ns: u64,
    has_converged: bool,
}

/// A listing or property change in progress.
struct NodeCall {
    ticket: Ticket,
    node: NodeIndex,
    /// The node's start count when the call began.
    start: u32,
}

/// The way in which an attempt ends for the application.
pub(crate) enum CallEnd {
    /// A response has arrived, or the connection has broken.
    Completed(Result<Answer, AttemptFailure>),
    Abandoned,
}

impl<'a> Host<'a> {
    fn new(scenario: &ScenarioFile, application: &'a mut dyn Application) -> Self {
        let mut listed = BTreeMap::<_, Vec<_>>::new();
        for visit in &scenario.app_visit {
            let client = ClientIndex::from_number(visit.client);
            listed.entry(client).or_default().push(visit.clone());
        }
        for visits in listed.values_mut() {
            visits.sort_by_key(|visit| Reverse(visit.at));
        }

        Self {
            indexer: application.indexer(),
            application: Some(application),
            listed,
            visits: Vec::new(),
            attempts: BTreeMap::new(),
            partial: BTreeSet::new(),
            calls: BTreeMap::new(),
            not_applied: BTreeSet::new(),
            entries: BTreeMap::new(),
            last_input_ns: 0,
            has_converged: false,
        }
    }

    fn next_visit_ns(&self, client: ClientIndex) -> Option<u64> {
        Some(self.listed.get(&client)?.last()?.at.ns())
    }
}

/// An application's handle to the run. Clients and nodes are numbered from 0. All results arrive later, as an
/// [`AppInput`].
pub struct Cluster<'s, 'a>(&'s mut Simulator<'a>);

impl Cluster<'_, '_> {
    pub fn now_ns(&self) -> u64 {
        self.0.queue.now()
    }

    pub fn may_begin_visits(&self) -> bool {
        self.0.queue.is_fault_phase()
    }

    /// Returns `None` while the node is down.
    pub fn status(&self, node: u32) -> Option<Status<'_>> {
        self.0.nodes[NodeIndex::new(node)].status()
    }

    /// Returns whether all running members are serving requests, and agree on the bucket types and
    /// properties.
    pub fn is_ready(&self) -> bool {
        let mut founders = (0..self.0.scenario.cluster.nodes).filter_map(|node| self.status(node));
        founders.all(|status| status.serves()) && self.0.nodes.cluster_states_agree()
    }

    /// Returns whether this bucket type is active on any running node.
    pub fn has_type(&self, name: &[u8]) -> bool {
        self.0.nodes.iter().any(|process| {
            process
                .status()
                .is_some_and(|status| status.cluster().has_type(name))
        })
    }

    /// Schedules a client's next visit.
    pub fn resume(&mut self, client: ClientIndex) {
        let now = self.0.queue.now();
        let simulator = &mut *self.0;
        let pause = if simulator.scenario.app_visit.is_empty() {
            simulator.clients.draw_pause(client, now)
        } else {
            let at_ns = simulator.host().next_visit_ns(client);
            at_ns.map(|at_ns| at_ns.saturating_sub(now))
        };
        if let Some(pause) = pause {
            simulator.queue.schedule(pause, Event::Visit { client });
        }
    }

    pub fn count_visit(&mut self, has_succeeded: bool) {
        self.0.clients.statistics.record_visit(has_succeeded);
    }

    /// Schedules an [`AppInput::Woken`] with this ticket.
    pub fn wake(&mut self, ticket: Ticket, after_ns: u64) {
        self.0.notify_application(after_ns, AppInput::Woken(ticket));
    }

    /// Pauses all nodes, so that the time until `until_ns` passes without their background events.
    pub fn pause_until(&mut self, until_ns: u64) {
        let Simulator {
            nodes, oracle, queue, ..
        } = &mut *self.0;
        for node in nodes.indexes() {
            nodes[node].downtime.paused_until_ns = until_ns;
            oracle.evidence.node_outages.on_pause(queue.now(), node, until_ns);
        }
    }

    /// Returns the requests of the data type updates that `state` reflects.
    pub fn updates_in(&self, key: &Key, state: &Siblings) -> Vec<RequestId> {
        self.0.oracle.checks.change_logs.updates_in(key, state)
    }

    /// Returns whether any disk holds the effect of a write.
    pub fn holds(&self, key: &Key, request: RequestId) -> bool {
        self.0
            .nodes
            .iter()
            .map(|process| process.disk.read(key))
            .any(|state| {
                state.versions().iter().any(|version| version.request == request)
                    || self.updates_in(key, state).contains(&request)
            })
    }

    /// Returns what a get would if it reached every disk.
    pub fn newest(&self, key: &Key) -> Answer {
        let status = self.0.nodes.iter().find_map(|process| process.status());
        let policy = status.map_or(Policy::KeepSiblings, |status| {
            status.effective_props_of_key(key).policy
        });

        let mut state = Siblings::default();
        for process in self.0.nodes.iter() {
            state = state.merge(process.disk.read(key), policy);
        }
        let now = WallTime((EPOCH_NS + self.now_ns()) / 1_000);
        Answer::new(&state.expired(now), policy, None, Vec::new())
    }

    /// Returns what `client` would find if it connected to `node` now.
    pub fn link(&mut self, client: ClientIndex, node: NodeIndex) -> Link {
        let simulator = &mut *self.0;
        if simulator.network.cuts_off(client, node).contains(&true) {
            return Link::Cut;
        }

        let seed = simulator
            .queue
            .seed(EventPlace::Request { node }, Subject::number(0));
        let mut draws = seed.draws();
        let round_trip_ns = simulator.network.request_latency_ns(client, node, &mut draws)
            + simulator.network.response_latency_ns(client, node, &mut draws);

        let process = &simulator.nodes[node];
        if process.node.is_none() {
            return Link::Refused(round_trip_ns);
        }
        let paused_ns = process
            .downtime
            .paused_until_ns
            .saturating_sub(simulator.queue.now());
        Link::Open(round_trip_ns + paused_ns)
    }

    /// Sends one attempt of a request. Returns an ID for [`abandon`](Self::abandon).
    pub fn execute(
        &mut self,
        ticket: Ticket,
        (client, node): (ClientIndex, NodeIndex),
        (request, key, op): (RequestId, Key, ClientOp),
        timeout: Option<Duration>,
    ) -> CallId {
        let simulator = &mut *self.0;
        let timeout =
            timeout.map(|duration| Span::from_ns(u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX)));
        let sent = OutgoingRequest {
            node,
            request,
            key,
            op,
            crash_after: None,
            timeout,
        };

        let attempt = simulator
            .clients
            .begin_application_attempt(client, simulator.queue.now(), sent);
        let call = simulator.send_request(client, attempt.request.clone());
        simulator.host().attempts.insert(call, (ticket, attempt));
        call
    }

    /// Returns whether the node has said that the failed attempt with this ticket had no effect. A second
    /// call with the same ticket returns `false`.
    pub fn take_not_applied(&mut self, ticket: Ticket) -> bool {
        self.0.host().not_applied.remove(&ticket)
    }

    /// Stops waiting for the response to `call`. The node may still execute the request.
    pub fn abandon(&mut self, call: CallId) {
        self.0.expire_call(call);
    }

    /// Starts a listing. No result arrives if the node stops in the meantime.
    pub fn list(&mut self, ticket: Ticket, node: u32, listing: Listing) {
        let node = NodeIndex::new(node);
        let call = self.begin_call(ticket, node);
        let op = ListingOp::Begin(Box::new(listing));
        self.0.handle(node, Input::Listing(ListingRequest { call, op }));
    }

    /// Returns whether the listing that has just ended was marked as partial, and forgets that.
    pub fn take_partial(&mut self, ticket: Ticket) -> bool {
        self.0.host().partial.remove(&ticket)
    }

    /// Sends an admin request. No result arrives if the node stops in the meantime.
    pub fn change(&mut self, ticket: Ticket, node: u32, op: AdminOp) {
        let node = NodeIndex::new(node);
        let call = self.begin_call(ticket, node);
        self.0.handle(node, Input::Admin(AdminRequest { call, op }));
    }

    fn begin_call(&mut self, ticket: Ticket, node: NodeIndex) -> CallId {
        let call = self.0.calls.next_id();
        let start = self.0.nodes[node].starts;
        self.0.host().calls.insert(call, NodeCall { ticket, node, start });
        call
    }
}

/// Returns whether `op` is unconditional. Only such a write must succeed whenever W nodes are reachable,
/// because any other may have to read first.
fn is_unconditional(op: &ClientOp) -> bool {
    match op {
        ClientOp::Touch(_) => false,
        ClientOp::Put { options, .. } => options.condition.is_none(),
        ClientOp::Update { options, .. } if options.condition.is_some() => false,
        ClientOp::Update {
            op: Op::Set(op),
            context,
            ..
        } => context.is_some() || op.removes.is_empty(),
        ClientOp::Update {
            op: Op::Map(_),
            context,
            ..
        } => context.is_some(),
        ClientOp::Update { .. } | ClientOp::Merge { .. } | ClientOp::Get(_) => true,
    }
}

impl<'a> Simulator<'a> {
    fn host(&mut self) -> &mut Host<'a> {
        self.host.as_mut().expect("the run has an application")
    }

    pub fn notify_application(&mut self, after_ns: u64, input: AppInput) {
        self.queue.schedule(after_ns, Event::Application(Box::new(input)));
    }

    pub fn run_application(&mut self, input: AppInput) {
        self.host().last_input_ns = self.queue.now();
        let application = self
            .host()
            .application
            .take()
            .expect("the application is not handling another input");
        application.handle(&mut Cluster(self), input);
        self.host().application = Some(application);
    }

    pub fn is_application_busy(&self) -> bool {
        self.host
            .as_ref()
            .and_then(|host| host.application.as_ref())
            .is_some_and(|application| application.is_busy())
    }

    /// Returns whether the cluster still has time to settle at `at_ns`, because the application was recently
    /// active.
    pub fn has_application_delayed_settling(&self, at_ns: u64) -> bool {
        let is_recent = |host: &Host<'_>| at_ns <= host.last_input_ns + self.scenario.settle.ns();
        self.is_application_busy() || self.host.as_deref().is_some_and(is_recent)
    }

    /// Notifies the application of convergence, once. Returns `true` if it had already been notified, because
    /// the final reads must follow its last writes.
    pub fn finish_application(&mut self) -> bool {
        let Some(host) = &mut self.host else { return true };
        if host.has_converged {
            return true;
        }

        host.has_converged = true;
        self.run_application(AppInput::Converged);
        false
    }

    pub fn begin_application_visit(&mut self, client: ClientIndex) {
        let at = Span::from_ns(self.queue.now());
        let listed = self.host().listed.get_mut(&client).and_then(Vec::pop);
        let visit = match listed {
            Some(visit) => AppVisit { at, ..visit },
            None => self.draw_application_visit(client, at),
        };

        self.host().visits.push(visit.clone());
        self.run_application(AppInput::Visit(visit));
    }

    /// Draws a visit from one random number. Its upper half picks the name, and its lower half is the seed.
    fn draw_application_visit(&mut self, client: ClientIndex, at: Span) -> AppVisit {
        let drawn = self.clients.draw(client);
        let host = self.host();
        let names = host
            .application
            .as_ref()
            .map_or(&[][..], |application| application.visits());
        AppVisit {
            at,
            client: client.number(),
            name: names[(drawn >> 32) as usize % names.len()].clone(),
            id: host.visits.len() as u64 + 1,
            seed: drawn as u32,
            ..AppVisit::default()
        }
    }

    /// Reports the result of `call`, which was just removed from the running calls.
    pub fn end_application_call(&mut self, id: CallId, call: &Call, end: CallEnd) {
        let Some((ticket, mut attempt)) = self.host().attempts.remove(&id) else {
            return;
        };
        let is_abandoned = matches!(end, CallEnd::Abandoned);
        let result = match end {
            CallEnd::Completed(result) => result,
            CallEnd::Abandoned => Err(AttemptFailure::Disconnected),
        };

        if call.is_not_applied && matches!(result, Err(AttemptFailure::Error(_))) {
            attempt.is_not_applied = true;
            self.host().not_applied.insert(ticket);
        }

        // The availability checkers judge only valid, unconditional writes whose client waited for the end.
        let failure = match &result {
            _ if call.is_get || !is_unconditional(&attempt.request.op) => None,
            Err(AttemptFailure::Error(
                ClientError::Invalid(_) | ClientError::NoType | ClientError::Refused(_),
            )) => None,
            Err(AttemptFailure::Error(error)) => self.failure_of(call, &attempt.request, Some(error)),
            Err(AttemptFailure::Disconnected) if !is_abandoned => {
                self.failure_of(call, &attempt.request, None)
            }
            _ => None,
        };

        if result.is_ok() {
            self.meter
                .timeline
                .record_request(self.queue.now(), self.queue.now() - attempt.began_ns);
        }
        self.clients
            .end_application_attempt(attempt, self.queue.now(), result.as_ref(), failure);
        self.measure_finished_request();
        self.notify_application(0, AppInput::Executed(ticket, result));
    }

    /// Collects one part of a listing. The application receives all entries together, after the last part.
    pub fn on_application_listing(&mut self, reply: &ListingReply) {
        let Some(host) = &mut self.host else { return };
        let call = reply.call;
        let Some(&NodeCall { ticket, node, start }) = host.calls.get(&call) else {
            return;
        };

        let mut entries = host.entries.remove(&call).unwrap_or_default();
        if let Ok(part) = &reply.result {
            entries.extend(part.entries.iter().cloned());
            if !part.is_last {
                host.entries.insert(call, entries);
                self.queue
                    .schedule(0, Event::ContinueListing { node, start, call });
                return;
            }
        }

        host.calls.remove(&call);
        let result = reply.result.as_ref().map(|_| entries).map_err(Clone::clone);
        if self.calls.listings.partial.remove(&call) {
            host.partial.insert(ticket);
        }
        self.notify_application(0, AppInput::Listed(ticket, result));
    }

    pub fn on_application_change(&mut self, reply: &AdminReply) {
        if let Some(host) = &mut self.host
            && let Some(NodeCall { ticket, .. }) = host.calls.remove(&reply.call)
        {
            self.notify_application(0, AppInput::Changed(ticket, reply.result.clone().map(drop)));
        }
    }
}
