//! The client loop: each client starts a visit, sends and retries requests, and records the outcome.
//!
//! The clients are passive. A driver calls [`Clients::begin`] when a visit is due, delivers the request, and
//! passes the result to [`Clients::on_response`], which returns the next step. A visit to a cart, for
//! example, yields a get, then a put with that get's context, and then a pause.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::RangeInclusive;
use std::sync::OnceLock;

use cartwheel_check as check;
use cartwheel_check::{Failure, History, KeyHistory, Operation, Outcome, WriteId};
use cartwheel_core::id::RequestId;
use cartwheel_core::ring::Ring;
use cartwheel_core::version::Value;
use cartwheel_core::{Answer, ClientError, ClientOp, Key, Quorum, ReadOptions, WriteOptions};

use super::application::AppWrites;
use super::arrivals::Arrivals;
use super::changes::{self, Change};
use super::client::{
    Action, Client, FinishedRequest, KeyView, NextStep, OperationKind, OutgoingRequest, PendingRequest,
    PendingWrite,
};
use super::gaps::Gaps;
use super::keyspace::Keyspace;
use super::log::RequestLog;
use super::playback::Playback;
use super::removals::Removals;
use super::staleness::Sessions;
use super::transcript::Transcript;
use super::value::Items;
use super::{AttemptFailure, Tally, Truth};
use crate::report::{Measurements, Requests};
use crate::scenario::counter::Counter;
use crate::scenario::file::Scenario;
use crate::scenario::{
    ExpirySpec, FurtherWorkloadKeys, KindSpec, RequestSpec, Routing, Sites, Span, UnusualVisit, VisitAction,
    VisitSpec, WorkloadSpec,
};
use crate::streams::{Component, Streams};
use crate::util::node_index::NodeIndex;

/// A read-only visit that finds this many versions replaces them with one. Otherwise the versions of blind
/// puts would accumulate.
const VERSIONS_MAX: usize = 32;

/// The simulated clients of a run, with their records of what they sent and received.
#[derive(Debug)]
pub struct Clients {
    pub(super) keyspace: Keyspace,
    pub(super) clients: Vec<Client>,
    pub(super) spec: WorkloadSpec,
    pub(super) settings: FurtherWorkloadKeys,
    pub(super) playback: Option<Playback>,
    pub(super) streams: Streams,
    pub(super) seed: u64,
    /// Only visits that arrive before this time count.
    pub(super) end_ns: u64,
    /// After `end_ns`, a visit starts only if it has waited at most this long.
    pub(super) late_ns_max: u64,
    pub(super) nodes: usize,
    pub(super) n: u8,
    pub(super) keeps_one_value: bool,
    pub(super) has_compare_and_set: bool,
    pub(super) transcript: Option<Box<Transcript>>,
    pub(super) ring: Option<Ring>,
    pub(super) ring_due_ns: u64,
    pub(super) sites: Sites,
    expiry: ExpirySpec,
    pub(crate) conditional_every: u32,
    pub(super) sessions: Sessions,
    /// Whether the scenario lists the visits.
    pub(super) scripted: bool,
    pub(super) finished_visits: Vec<VisitSpec>,
    /// Whether finished visits are discarded, because nobody will ask for them.
    pub(crate) forgets_visits: bool,
    /// The listed or finished unusual visits, by time and client.
    pub(super) unusual_visits: BTreeMap<(Span, u32), UnusualVisit>,
    pub(super) truth: Truth,
    /// The puts made without reading the key in the same visit, each with its start time.
    pub(super) overwrites: BTreeMap<WriteId, u64>,
    pub(super) history: History,
    pub(super) removals: Removals,
    pub(crate) finished: Option<FinishedRequest>,
    pub(super) visits_ended: u64,
    visits_succeeded: u64,
    pub(super) conflicts: u64,
    gaps: Gaps,
    pub(crate) log: RequestLog,
    /// The ID under which the latest write was sent.
    last_write_id: Option<RequestId>,
    pub(super) gets: Tally,
    /// The number of puts of the load phase that have not ended.
    loads_left: u32,
    /// When the load phase or the warm-up ended.
    measured_from_ns: u64,
    /// The requests that succeeded from then until the end of `duration`.
    pub(super) completed: u64,
    pub(super) acked_changes: u64,
    pub(super) puts: Tally,
    pub(super) app: AppWrites,
    counters: BTreeMap<Counter, u64>,
    /// A cached copy for [`Self::counters`], which returns a reference. Cleared whenever `counters` changes.
    pub(crate) released_counters: OnceLock<BTreeMap<crate::report::Counter, u64>>,
}

impl Clients {
    /// Creates the clients of `scenario`, in their zones. They send no conditional requests, and
    /// [list](Self::visits) only the visits in progress, so that their memory use does not grow.
    #[doc(hidden)]
    pub fn for_scenario(scenario: &Scenario, streams: Streams) -> Self {
        Self {
            forgets_visits: true,
            ..Self::with_visits(scenario, streams)
        }
    }

    /// Creates clients that remember all their visits.
    pub(crate) fn with_visits(scenario: &Scenario, streams: Streams) -> Self {
        let settings = &scenario.further.workload;
        let cluster = &scenario.cluster;
        let spec = &scenario.workload;
        Self {
            sites: scenario.sites(),
            expiry: scenario.expiry.clone().unwrap_or_default(),
            end_ns: scenario.duration.ns(),
            late_ns_max: cluster.request_timeout.ns(),
            n: cluster.n,
            keeps_one_value: cluster.last_write_wins,
            ..Self::without_cluster(spec, settings, &scenario.visit, cluster.nodes as usize, streams)
        }
    }

    /// Creates clients that make the visits in `script`, or random visits if it is empty.
    pub fn new(spec: &WorkloadSpec, script: &[VisitSpec], nodes: usize, streams: Streams) -> Self {
        Self::without_cluster(spec, &FurtherWorkloadKeys::default(), script, nodes, streams)
    }

    fn without_cluster(
        spec: &WorkloadSpec,
        settings: &FurtherWorkloadKeys,
        script: &[VisitSpec],
        nodes: usize,
        streams: Streams,
    ) -> Self {
        let mut keyspace = Keyspace::new(spec, streams);
        for (name, key) in settings.requests.iter().flat_map(|file| file.keys()) {
            keyspace.rename(key, name);
        }

        let rate_changes = settings.rate_changes.as_deref().unwrap_or_default();
        let arrivals = Arrivals::new(&spec.arrivals, rate_changes, spec.clients);
        let loaded = match spec.kind {
            KindSpec::Ycsb { .. } if script.is_empty() => keyspace.existing() as u32,
            _ => 0,
        };
        let client = |client| Client {
            to_load: (client..loaded).step_by(spec.clients as usize).collect(),
            script: visits_of(client + 1, script),
            ..Client::new(client, arrivals.clone(), streams)
        };

        Self {
            log: RequestLog::new(&spec.kind, &keyspace),
            unusual_visits: spec
                .requests
                .listed
                .iter()
                .map(|visit| ((visit.at, visit.client), *visit))
                .collect(),
            keyspace,
            clients: (0..spec.clients).map(client).collect(),
            spec: spec.clone(),
            settings: settings.clone(),
            playback: Playback::new(settings),
            streams,
            seed: streams.stream(Component::Keys).bits(),
            end_ns: u64::MAX,
            late_ns_max: 0,
            nodes,
            n: 1,
            keeps_one_value: false,
            has_compare_and_set: false,
            transcript: None,
            ring: None,
            ring_due_ns: 0,
            sessions: Sessions::default(),
            scripted: !script.is_empty(),
            sites: Sites::default(),
            expiry: ExpirySpec::default(),
            conditional_every: 0,
            finished_visits: Vec::new(),
            forgets_visits: false,
            removals: Removals::default(),
            finished: None,
            visits_ended: 0,
            visits_succeeded: 0,
            conflicts: 0,
            gaps: Gaps::default(),
            truth: Truth::default(),
            overwrites: BTreeMap::new(),
            history: History::default(),
            last_write_id: None,
            app: AppWrites::default(),
            gets: Tally::default(),
            loads_left: if script.is_empty() { loaded } else { 0 },
            measured_from_ns: settings.warmup.unwrap_or_default().ns(),
            completed: 0,
            acked_changes: 0,
            puts: Tally::default(),
            counters: BTreeMap::new(),
            released_counters: OnceLock::new(),
        }
    }

    /// Returns all keys that clients may have written.
    pub fn keys(&self) -> &[Key] {
        self.keyspace.keys()
    }

    pub(crate) fn key_name(&self, key: usize) -> &str {
        self.keyspace.name(key)
    }

    /// Returns the number of clients. The other methods identify a client by its zero-based index.
    pub fn clients(&self) -> usize {
        self.clients.len()
    }

    /// Returns `true` if no client is waiting for a response, and no visit is waiting for its client.
    pub fn is_quiet(&self) -> bool {
        self.clients.iter().all(|client| {
            client.pending.is_none() && !client.arrival.is_some_and(|arrival| arrival.is_waiting)
        })
    }

    /// Returns the error, if any, that kept the clients from replaying all requests in their file.
    pub fn file_error(&self) -> Option<&str> {
        self.playback.as_ref()?.error.as_deref()
    }

    /// Returns the writes as their clients observed them.
    pub fn history(&self) -> &History {
        &self.history
    }

    /// Returns everything that the clients sent and received, for the checkers. Call this once, at the end of
    /// the run.
    pub fn take_key_histories(&mut self) -> Vec<KeyHistory> {
        self.log.take_histories()
    }

    /// Returns the writes that overlap one of the periods that an operator rolled back. The data type changes
    /// among them stop counting as acknowledged in the ground truth.
    pub(crate) fn undo(&mut self, periods: &[RangeInclusive<u64>]) -> BTreeSet<WriteId> {
        let undone: BTreeSet<WriteId> = periods
            .iter()
            .flat_map(|period| self.log.writes_during(period))
            .collect();
        self.truth
            .undo_changes(|request| self.log.change_of(request).is_some_and(|id| undone.contains(&id)));
        undone
    }

    /// Records a read made after the cluster has healed. `key` is an index into [`Self::keys`], and `node` is
    /// zero-based.
    pub fn add_final_read(&mut self, key: usize, node: usize, now_ns: u64, answer: &Answer) {
        self.log
            .add_final_read(&self.truth, key, node, now_ns, &answer.siblings);
        self.app.add_final_read(key, &answer.siblings);
        self.transcribe_final_read(key, now_ns, &answer.siblings);
        self.note_undone_removals(answer);
    }

    /// Records what the current attempt of a write would have needed. Call this before the client receives
    /// the error.
    pub fn explain_failure(&mut self, client: usize, failure: Failure) {
        self.log.explain_attempt(client, failure);
    }

    /// Returns the ground truth, which records for each write which other writes its client had seen.
    pub fn truth(&self) -> &Truth {
        &self.truth
    }

    /// Returns the statistics for gets and for puts.
    pub fn requests(&self) -> (Requests, Requests) {
        (self.gets.requests(), self.puts.requests())
    }

    /// Returns whether the load phase and the warm-up are over.
    pub(crate) fn is_measuring(&self, now_ns: u64) -> bool {
        self.loads_left == 0 && now_ns >= self.measured_from_ns
    }

    /// Counts a request of this `kind` that has succeeded.
    pub(super) fn count_success(&mut self, now_ns: u64, kind: OperationKind) {
        self.completed += u64::from(self.is_measuring(now_ns) && now_ns <= self.end_ns);
        self.acked_changes += u64::from(kind == OperationKind::Update);
    }

    /// Returns the measurements that the clients contribute.
    pub fn measurements(&self) -> Measurements {
        let Sessions {
            gets,
            read_your_writes_violations,
            monotonic_reads_violations,
        } = self.sessions;
        let playback = if self.scripted {
            None
        } else {
            self.playback.as_ref()
        };
        let measured_s = self.end_ns.saturating_sub(self.measured_from_ns) as f64 / 1e9;

        Measurements {
            throughput_per_s: (self.loads_left == 0 && measured_s > 0.0)
                .then(|| self.completed as f64 / measured_s),
            get_mean_us: self.gets.mean_us(),
            put_mean_us: self.puts.mean_us(),
            acked_changes: self.acked_changes,
            read_your_writes_violations: (gets > 0).then_some(read_your_writes_violations),
            monotonic_reads_violations: (gets > 0).then_some(monotonic_reads_violations),
            requests_after_duration: playback
                .and_then(|playback| Some(playback.file.as_ref()?.rows().saturating_sub(playback.played))),
            conflicts: self.conflicts,
            gap_us: self.gaps.longest_ns.map(|ns| ns / 1_000),
            visits: self.visits_ended,
            visits_succeeded: self.visits_succeeded,
            gets_first_attempt: self.gets.first_attempt,
            puts_first_attempt: self.puts.first_attempt,
            ..Measurements::default()
        }
    }

    /// Returns the report counters that the clients contribute, such as missed visits.
    #[doc(hidden)]
    pub fn counts(&self) -> &BTreeMap<Counter, u64> {
        &self.counters
    }

    pub(super) fn count(&mut self, counter: Counter) {
        self.released_counters.take();
        *self.counters.entry(counter).or_default() += 1;
    }

    fn note_undone_removals(&mut self, read: &Answer) {
        self.removals.on_read(&self.truth, &read.siblings);
        self.count_removals();
    }

    fn count_removals(&mut self) {
        let Removals {
            acknowledged, undone, ..
        } = self.removals;
        let counts = [
            (Counter::ItemsRemoved, acknowledged),
            (Counter::RemovalsUndone, undone),
        ];
        self.released_counters.take();
        self.counters
            .extend(counts.into_iter().filter(|(_, count)| *count > 0));
    }

    /// Returns the time from which the latency of the pending request of `client` counts.
    pub fn waiting_since(&self, client: usize) -> Option<u64> {
        self.clients[client]
            .pending
            .as_ref()
            .map(|pending| pending.began_ns + pending.down_ns)
    }

    /// Starts a visit, and returns its first request.
    pub fn begin(&mut self, client: usize, now_ns: u64) -> OutgoingRequest {
        let VisitSpec {
            at,
            cart,
            does,
            reads,
            ..
        } = self.take_visit(client, now_ns);
        let key = cart as usize;
        let arrival_ns = at.ns().min(now_ns);
        if arrival_ns < now_ns {
            self.count(Counter::LateVisits);
        }

        let action = match does {
            VisitAction::AddBlindly => {
                self.count(Counter::BlindPuts);
                match self.spec.kind {
                    KindSpec::DataTypes { of, .. } => {
                        let request = self.next_request(client);
                        let op =
                            changes::padded(changes::blind_change(of, request), self.settings.value_bytes);
                        self.log.begin_change(client, key, request, &op, None);
                        Action::Changing { op, context: None }
                    }
                    _ => Action::Writing(self.write_items(client, key, KeyView::default(), Items::default())),
                }
            }
            VisitAction::Update => {
                self.count(Counter::Updates);
                Action::Writing(self.write_items(client, key, self.recall(client, key), Items::default()))
            }
            VisitAction::Delete if !self.reads_first(does) => {
                Action::Writing(self.delete(client, key, self.recall(client, key)))
            }
            VisitAction::Read if reads > 1 => {
                self.count(Counter::Scans);
                Action::Reading { more: reads - 1 }
            }
            _ => Action::Reading { more: 0 },
        };

        if let Action::Writing(write) = &action {
            self.overwrites.insert(write.id, now_ns);
        }
        let request = self.choose_request(client, action.is_read());
        self.start_request(client, key, arrival_ns, now_ns, action, request)
    }

    pub(crate) fn count_visit(&mut self, has_succeeded: bool) {
        self.visits_ended += 1;
        self.visits_succeeded += u64::from(has_succeeded);
    }

    fn end_visit(&mut self, client: usize, now_ns: u64, outcome: Result<(), ()>) -> NextStep {
        if !self.clients[client].is_loading {
            self.count_visit(outcome.is_ok());
        }
        self.record_finished_visit(client);
        self.think(client, now_ns)
    }

    /// Passes `result` to `client`, and returns the client's next step.
    ///
    /// If `result` is `None`, `reached` is `true` if the connection broke after the request reached a node,
    /// and `false` if the client could not connect.
    pub fn on_response(
        &mut self,
        client: usize,
        now_ns: u64,
        result: Option<Result<Answer, ClientError>>,
        reached: bool,
    ) -> NextStep {
        match AttemptFailure::of(result, reached) {
            Ok(answer) => self.end_request(client, now_ns, Ok(&answer)),
            Err(failure) => self.on_failure(client, now_ns, &failure),
        }
    }

    /// Makes `action` the pending request of `client`, and returns its first attempt.
    pub(super) fn start_request(
        &mut self,
        client: usize,
        key: usize,
        began_ns: u64,
        sent_ns: u64,
        action: Action,
        spec: RequestSpec,
    ) -> OutgoingRequest {
        let node = NodeIndex::from_number(spec.node).position();
        let unusual = self.clients[client].unusual;
        let timeout = if action.is_read() {
            unusual.read_timeout
        } else {
            unusual.write_timeout
        };

        let request = self.next_request(client);
        self.clients[client].requests += 1;
        let mut sent_id = request;
        if let Action::Writing(write) = &action {
            // The oracles identify a write by its value. A tombstone has none, so it always gets a unique ID.
            if unusual.reuse_id && write.value != Value::Tombstone {
                sent_id = self.last_write_id.unwrap_or(request);
            }
            self.last_write_id = Some(sent_id);
            self.record_write_start(client, key, write, request, sent_ns);
        }

        self.log.begin_attempt(client, node, sent_ns);
        self.gaps.begin(client, key, sent_ns);
        self.clients[client].pending = Some(PendingRequest {
            key,
            began_ns,
            first_sent_ns: sent_ns,
            down_ns: 0,
            request,
            attempts: 1,
            repetitions: 0,
            sent_ns,
            timeout,
            sent_id,
            is_lenient: false,
            node,
            first_node: node,
            moves: 0,
            maybe_done: false,
            is_not_applied: false,
            attempt_number: (sent_id == request).then_some(0),
            action,
            sloppy: !spec.strict,
            primary: spec.primary.then_some(Quorum::Majority),
            crash: spec.crash,
        });

        if sent_id != request {
            self.stop_numbering_attempts(sent_id);
        }

        self.transcribe_request(client, sent_ns);
        let crash_after = spec.crash.map(|crash| crash.after);
        OutgoingRequest {
            crash_after,
            ..self.ask(client)
        }
    }

    /// Makes the pending requests that share an ID send their retries without attempt numbers.
    ///
    /// A numbered attempt supersedes the earlier attempts with its ID. If two different writes share that ID,
    /// a retry of one would wrongly supersede the other.
    fn stop_numbering_attempts(&mut self, shared_id: RequestId) {
        for client in &mut self.clients {
            if let Some(pending) = &mut client.pending
                && pending.sent_id == shared_id
            {
                pending.attempt_number = None;
            }
        }
    }

    fn record_write_start(
        &mut self,
        client: usize,
        key: usize,
        write: &PendingWrite,
        request: RequestId,
        sent_ns: u64,
    ) {
        self.truth.set_request(write.id, request);
        self.truth.set_times(write.id, sent_ns, None);

        let change = if write.value == Value::Tombstone {
            check::Change::Delete
        } else {
            check::Change::Put
        };
        let seen = write.seen.writes.iter().copied().collect();
        self.log.begin_write(client, key, write.id, change, seen);
    }

    pub(super) fn next_request(&self, client: usize) -> RequestId {
        let id = (client as u128) << 64 | u128::from(self.clients[client].requests + 1);
        if self.settings.request_ids == Some(false) {
            RequestId::anonymous(id)
        } else {
            RequestId(id)
        }
    }

    /// Crashes `client`, which forgets everything except its request. Returns the time until it restarts, in
    /// nanoseconds.
    pub fn on_crash(&mut self, client: usize) -> u64 {
        let state = &mut self.clients[client];
        state.memory.clear();
        let Some(pending) = &mut state.pending else {
            return 0;
        };
        let Some(crash) = pending.crash.take() else {
            return 0;
        };

        pending.maybe_done = true;
        pending.attempt_number = None;
        pending.repetitions += 1;
        // The client's downtime does not count towards the request's latency.
        pending.down_ns += crash.lasts.ns();
        pending.node = NodeIndex::from_number(crash.node).position();
        pending.first_node = pending.node;
        pending.moves = 0;
        pending.sent_ns += crash.after.ns() + crash.lasts.ns();

        self.log.begin_attempt(client, pending.node, pending.sent_ns);
        self.gaps.begin(client, pending.key, pending.sent_ns);
        self.truth.mark_repeated(pending.request);
        self.count(Counter::ClientCrashes);
        crash.lasts.ns()
    }

    /// Returns the request that `client` sends now, whether a first attempt or a retry.
    pub fn ask(&self, client: usize) -> OutgoingRequest {
        let pending = self.clients[client]
            .pending
            .as_ref()
            .expect("the client has a pending request");
        let PendingRequest {
            node,
            sent_id: request,
            sloppy,
            primary,
            timeout,
            is_lenient,
            ..
        } = *pending;

        let attempt_number = pending.attempt_number.unwrap_or(0);
        let write_options = WriteOptions {
            sloppy,
            pw: primary,
            ..WriteOptions::default()
        };
        let op = match &pending.action {
            Action::Reading { .. } => ClientOp::Get(ReadOptions {
                sloppy,
                pr: primary,
                r: if is_lenient { Quorum::One } else { Quorum::Default },
                notfound_ok: Some(primary.is_none() && !is_lenient),
                ..ReadOptions::default()
            }),
            Action::Writing(write) => {
                // If `conditional_every` is 0, there is no remainder, and no write is conditional.
                let is_conditional = write.id.0.checked_rem(self.conditional_every.into()) == Some(0);
                ClientOp::Put {
                    context: write.seen.context.clone().with_attempt(request, attempt_number),
                    value: write.value.clone(),
                    options: WriteOptions {
                        ttl: self.expiry.ttl_of(write.id.0),
                        condition: is_conditional.then(|| write.seen.condition()),
                        ..write_options
                    },
                }
            }
            Action::Changing { op, context } => {
                let ttl = self.expiry.ttl_of(request.0 as u64 + client as u64);
                let mut context = context.clone();
                if attempt_number > 0 {
                    context = Some(context.unwrap_or_default().with_attempt(request, attempt_number));
                }
                ClientOp::Update {
                    op: op.clone(),
                    context,
                    options: WriteOptions { ttl, ..write_options },
                }
            }
        };

        let key = self.keyspace.keys()[pending.key].clone();
        OutgoingRequest {
            node,
            request,
            key,
            op,
            crash_after: None,
            timeout,
        }
    }

    /// Records the result of a request's last attempt, and continues or ends the visit.
    fn end_request(
        &mut self,
        client: usize,
        now_ns: u64,
        result: Result<&Answer, &AttemptFailure>,
    ) -> NextStep {
        let Some(pending) = self.clients[client].pending.take() else {
            return NextStep::Rest;
        };
        self.gaps.end(client, now_ns, result.map(drop).map_err(drop));
        if !self.clients[client].is_loading {
            self.finished = Some(self.tally(client, now_ns, &pending, result));
        }

        let PendingRequest {
            key, request, action, ..
        } = pending;
        let outcome = match result {
            Ok(_) => Outcome::Acked,
            Err(_) if pending.maybe_done => Outcome::Unknown,
            Err(_) => Outcome::Refused,
        };
        let read = if action.is_read() { result.ok() } else { None };
        self.transcribe_response(client, now_ns, outcome, read.map(|answer| &answer.siblings));
        if let Ok(answer) = result {
            self.remember(client, key, answer);
            self.clients[client].last_node = Some(pending.node);
            self.log.end_attempt(client, now_ns, Outcome::Acked);
            self.log
                .add_read(&self.truth, key, pending.node, now_ns, &answer.siblings);
        }

        if self.clients[client].is_loading {
            self.loads_left = self.loads_left.saturating_sub(1);
            self.measured_from_ns = self.measured_from_ns.max(now_ns);
        }
        self.log.end_write(client);

        match (action, result) {
            (Action::Reading { more }, Ok(read)) => {
                self.note_undone_removals(read);
                return self.continue_after_read(client, key, pending.node, more, now_ns, read);
            }
            (Action::Reading { .. }, Err(_)) => {}
            (Action::Writing(write), _) => {
                self.truth
                    .set_times(write.id, pending.first_sent_ns, result.is_ok().then_some(now_ns));
                let mut acked_by = Vec::new();
                if let Ok(answer) = result {
                    self.truth.mark_acknowledged(write.id);
                    self.removals.on_acknowledged(write.id);
                    self.count_removals();
                    acked_by.extend(answer.by.iter().map(ToString::to_string));
                }
                self.history.record(Operation {
                    acked_by,
                    ..self.operation(client, key, write, outcome, now_ns)
                });
            }
            (Action::Changing { op, context }, _) => {
                let change = Change {
                    key,
                    request,
                    op,
                    context,
                    is_acked: result.is_ok(),
                };
                self.truth.add_change(change, self.keyspace.keys()[key].clone());
            }
        }
        self.end_visit(client, now_ns, result.map(drop).map_err(drop))
    }

    /// Adds a finished request to the statistics, and returns its description.
    fn tally(
        &mut self,
        client: usize,
        now_ns: u64,
        pending: &PendingRequest,
        result: Result<&Answer, &AttemptFailure>,
    ) -> FinishedRequest {
        let (kind, write) = match &pending.action {
            Action::Reading { .. } => (OperationKind::Get, None),
            Action::Writing(write) if write.value == Value::Tombstone => {
                (OperationKind::Delete, Some(write.id))
            }
            Action::Writing(write) => (OperationKind::Put, Some(write.id)),
            Action::Changing { .. } => (OperationKind::Update, None),
        };

        let PendingRequest {
            node,
            key,
            began_ns: start_ns,
            first_sent_ns: sent_ns,
            request,
            ..
        } = *pending;
        let attempts = pending.attempts + pending.repetitions;
        let latency_us = (now_ns / 1_000).saturating_sub((start_ns + pending.down_ns) / 1_000);

        let tally = if start_ns < self.settings.warmup.unwrap_or_default().ns() {
            // A request of the warm-up needs the name of its outcome, but stays out of the tallies.
            &mut Tally::default()
        } else if pending.action.is_read() {
            &mut self.gets
        } else {
            &mut self.puts
        };
        let outcome = tally.record(result.map(drop), latency_us, attempts);
        if result.is_ok() {
            self.count_success(now_ns, kind);
        }

        let answer = result.ok().cloned();
        FinishedRequest {
            client,
            node,
            key,
            kind,
            request,
            start_ns,
            sent_ns,
            latency_us,
            attempts,
            outcome,
            write,
            answer,
        }
    }

    /// Reads the next key, writes, or ends the visit.
    fn continue_after_read(
        &mut self,
        client: usize,
        key: usize,
        node: usize,
        more: u32,
        now_ns: u64,
        read: &Answer,
    ) -> NextStep {
        let plan = self.clients[client].plan.as_ref();
        if more > 0
            && key + 1 < self.keyspace.keys().len()
            && let Some(first) = plan.and_then(|plan| plan.read)
        {
            let again = RequestSpec { crash: None, ..first };
            let action = Action::Reading { more: more - 1 };
            return NextStep::Ask(self.start_request(client, key + 1, now_ns, now_ns, action, again));
        }

        if plan.is_none_or(|plan| plan.does == VisitAction::Read) {
            let too_many =
                read.siblings.versions().len() >= VERSIONS_MAX && !self.scripted && self.playback.is_none();
            let reads_one_key = plan.is_some_and(|plan| plan.reads <= 1);
            if !too_many || !reads_one_key {
                return self.end_visit(client, now_ns, Ok(()));
            }
            self.choose_action(client, VisitAction::Add);
        }

        let is_blind_delete = self.is_blind_delete(client);
        if is_blind_delete && !read.siblings.is_found() {
            return self.end_visit(client, now_ns, Ok(()));
        }

        let Some(action) = self.write_after_read(client, key, read, now_ns) else {
            return self.end_visit(client, now_ns, Ok(()));
        };

        let mut request = self.choose_request(client, false);
        // A real node does the read and the write of a delete without a context itself.
        if is_blind_delete {
            request.node = NodeIndex::from_position(node).number();
        }
        NextStep::Ask(self.start_request(client, key, now_ns, now_ns, action, request))
    }

    /// Returns `None` if the visit would remove from a data type, but finds nothing to remove.
    fn write_after_read(&mut self, client: usize, key: usize, read: &Answer, now_ns: u64) -> Option<Action> {
        let other = self.choose_other_read(client, key, read, now_ns);
        let (read, read_ns) = match &other {
            Some((other, at_ns)) => (other, *at_ns),
            None => (read, now_ns),
        };
        let KindSpec::DataTypes { of, .. } = self.spec.kind else {
            return Some(Action::Writing(self.decide(client, key, read)));
        };

        let request = self.next_request(client);
        let (op, context) = changes::removal(of, request, read)?;
        let op = changes::padded(op, self.settings.value_bytes);
        self.log
            .begin_change(client, key, request, &op, Some((&read.siblings, read_ns)));
        Some(Action::Changing {
            op,
            context: Some(context),
        })
    }

    /// Records that the response which `client` is about to get rules out any effect of its attempt.
    pub(crate) fn note_not_applied(&mut self, client: usize) {
        if let Some(pending) = &mut self.clients[client].pending {
            pending.is_not_applied = true;
        }
    }

    /// Retries the request at the next node, or gives up.
    fn on_failure(&mut self, client: usize, now_ns: u64, failure: &AttemptFailure) -> NextStep {
        // A delete without a context repeats its read with R = 1 if at least one node has responded.
        let may_be_lenient = self.is_blind_delete(client)
            && matches!(
                failure,
                AttemptFailure::Error(ClientError::QuorumUnmet { got: 1.., .. })
            );
        let Some(PendingRequest {
            first_node,
            moves,
            key,
            attempts,
            ..
        }) = self.clients[client].pending
        else {
            return NextStep::Rest;
        };
        let next_node = self.node_of_retry(client, key, first_node, moves + 1);
        let backoff_ns = self.draw_backoff_ns(client, attempts);

        let Some(pending) = &mut self.clients[client].pending else {
            return NextStep::Rest;
        };
        let is_not_applied = std::mem::take(&mut pending.is_not_applied);
        if may_be_lenient && !pending.is_lenient && pending.action.is_read() {
            pending.is_lenient = true;
            pending.repetitions += 1;
            return NextStep::Ask(self.ask(client));
        }

        let is_maybe_done = !is_not_applied && failure.is_maybe_done();
        pending.maybe_done |= is_maybe_done;
        let outcome = if is_maybe_done {
            Outcome::Unknown
        } else {
            Outcome::Refused
        };
        self.log.end_attempt(client, now_ns, outcome);

        // The run does not wait for a client that backs off far beyond `duration`.
        let is_too_late = backoff_ns > 0
            && now_ns.saturating_add(backoff_ns) > self.end_ns.saturating_add(self.late_ns_max);
        let has_unmet_condition = matches!(failure, AttemptFailure::Error(ClientError::Unfit(_)));
        if pending.attempts > self.spec.retries || is_too_late || has_unmet_condition {
            return self.end_request(client, now_ns, Err(failure));
        }

        if pending.maybe_done {
            self.truth.mark_repeated(pending.request);
        }

        // If a write may have been applied, Cartwheel's own clients retry it at the same node, which
        // recognizes the retry. If they number their attempts, they do so only once and then move on, because
        // that node may be cut off.
        let stays = self.settings.routing == Some(Routing::Client)
            && is_maybe_done
            && !pending.action.is_read()
            && pending.attempt_number.unwrap_or(0) == 0;
        if !stays {
            pending.node = next_node;
            pending.moves += 1;
        }

        if is_maybe_done && let Some(number) = &mut pending.attempt_number {
            *number += 1;
            // A numbered ID must serve only one write, so no later write may reuse it.
            if self.last_write_id == Some(pending.sent_id) {
                self.last_write_id = None;
            }
        }

        pending.attempts += 1;
        pending.sent_ns = now_ns.saturating_add(backoff_ns);
        self.log.begin_attempt(client, pending.node, pending.sent_ns);
        self.clients[client].backoff_ns = backoff_ns;
        NextStep::Ask(self.ask(client))
    }
}

/// Returns the visits in `script` of the client with this one-based number, earliest first.
fn visits_of(client: u32, script: &[VisitSpec]) -> VecDeque<VisitSpec> {
    let mut visits: Vec<_> = script
        .iter()
        .filter(|visit| visit.client == client)
        .cloned()
        .collect();
    visits.sort_by_key(|visit| visit.at);
    visits.into()
}
