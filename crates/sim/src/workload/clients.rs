//! The simulated clients of a run, and their records.
//!
//! The clients are passive. A driver calls [`Clients::begin`] when a visit is due, delivers the request, and
//! passes the result to [`Clients::on_response`], which returns the next step. A visit to a cart, for
//! example, yields a get, then a put with that get's context, and then a pause.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use cartwheel_check::{Failure, KeyHistory, WriteId};
use cartwheel_core::id::RequestId;
use cartwheel_core::ring::Ring;
use cartwheel_core::version::{Policy, Siblings};
use cartwheel_core::{Answer, Key};

use super::Truth;
use super::application::AppWrites;
use super::client::{Client, KeyView};
use super::keyspace::Keyspace;
use super::log::RequestLog;
use super::routing::Router;
use super::schedule::Schedule;
use super::statistics::Statistics;
use super::transcript::Transcript;
use super::visit_log::VisitLog;
use crate::report::{Measurements, Requests};
use crate::scenario::counter::Counter;
use crate::scenario::file::ScenarioFile;
use crate::scenario::{ExpirySpec, Span, VisitSpec, WorkloadSpec};
use crate::streams::{Component, Streams};
use crate::util::index::{ClientIndex, KeyIndex, NodeIndex};

/// The simulated clients of a run, with their records of what they sent and received.
#[derive(Debug)]
pub struct Clients {
    pub(super) clients: Vec<Client>,
    pub(super) keyspace: Keyspace,
    pub(super) partitions: u32,
    pub(super) schedule: Schedule,
    pub(crate) router: Router,
    /// With a request file, the latest response for each key. All clients write with its context.
    pub(super) shared_views: BTreeMap<KeyIndex, KeyView>,
    /// The ID under which the latest write was sent.
    pub(super) last_write_id: Option<RequestId>,

    pub(super) spec: WorkloadSpec,
    pub(super) expiry: ExpirySpec,
    pub(crate) conditional_every: u32,
    pub(super) keeps_one_value: bool,
    pub(super) has_compare_and_set: bool,
    /// Whether visits follow their plans, instead of drawing their choices.
    pub(super) scripted: bool,
    pub(super) streams: Streams,
    pub(super) seed: u64,

    pub(crate) statistics: Statistics,
    pub(crate) visit_log: VisitLog,
    pub(crate) log: RequestLog,
    pub(super) truth: Truth,

    /// The puts made without reading the key in the same visit, each with its start time.
    pub(super) overwrites: BTreeMap<WriteId, u64>,
    pub(super) transcript: Option<Box<Transcript>>,
    pub(super) app: AppWrites,
}

impl Clients {
    /// Creates the clients of `scenario`, in their zones. They send no conditional requests, and
    /// [list](Self::visits) only the visits in progress, so that their memory use does not grow.
    pub fn for_scenario(scenario: &ScenarioFile, streams: Streams) -> Self {
        let mut clients = Self::with_visits(scenario, streams);
        clients.visit_log.discard_finished();
        clients
    }

    /// Creates clients that make the visits in `script`, or random visits if it is empty.
    pub fn new(spec: &WorkloadSpec, script: &[VisitSpec], nodes: usize, streams: Streams) -> Self {
        let mut scenario: ScenarioFile = "cluster = { n = 1 }".parse().expect("the scenario is valid");
        scenario.cluster.nodes = nodes as u32;
        scenario.duration = Span::from_ns(u64::MAX);
        scenario.workload = spec.clone();
        scenario.visit = script.to_vec();
        Self::with_visits(&scenario, streams)
    }

    /// Creates clients that remember all their visits.
    pub(crate) fn with_visits(scenario: &ScenarioFile, streams: Streams) -> Self {
        let spec = &scenario.workload;
        let mut keyspace = Keyspace::new(spec, streams);
        for (name, key) in spec.request_file.iter().flat_map(|file| file.keys()) {
            keyspace.rename(key, name);
        }

        Self {
            clients: (0..spec.clients)
                .map(|client| Client::new(client, streams))
                .collect(),
            log: RequestLog::new(&spec.kind, &keyspace),
            keyspace,
            partitions: scenario.cluster.partitions,
            schedule: Schedule::new(scenario, streams),
            router: Router::new(scenario),
            shared_views: BTreeMap::new(),
            last_write_id: None,
            spec: spec.clone(),
            expiry: scenario.expiry.clone().unwrap_or_default(),
            conditional_every: 0,
            keeps_one_value: scenario.policy() != Policy::KeepSiblings,
            has_compare_and_set: false,
            scripted: !scenario.visit.is_empty(),
            streams,
            seed: streams.stream(Component::Keys).bits(),
            statistics: Statistics::new(scenario),
            visit_log: VisitLog::new(&spec.requests.listed),
            truth: Truth::default(),

            overwrites: BTreeMap::new(),
            transcript: None,
            app: AppWrites::default(),
        }
    }

    /// Sets the ring for clients with `routing = "ring"`. Until the first call, they use any node.
    pub fn learn_ring(&mut self, ring: &Ring) {
        self.router.set_ring(ring);
    }

    /// Sets the nodes that get requests. Until the first call, those are the founding members.
    pub fn learn_members(&mut self, members: Vec<NodeIndex>) {
        self.router.set_members(members);
    }

    /// Returns all keys that clients may have written.
    pub fn keys(&self) -> &[Key] {
        self.keyspace.keys()
    }

    pub fn key(&self, key: KeyIndex) -> &Key {
        self.keyspace.key(key)
    }

    pub(crate) fn key_name(&self, key: KeyIndex) -> &str {
        self.keyspace.name(key)
    }

    /// Returns the number of clients.
    pub fn clients(&self) -> usize {
        self.clients.len()
    }

    /// Returns `true` if no client is waiting for a response, and no visit is waiting for its client.
    pub(crate) fn is_quiet(&self) -> bool {
        self.clients.iter().all(|client| {
            client.pending.is_none() && !client.arrival.as_ref().is_some_and(|arrival| arrival.is_waiting)
        })
    }

    /// Returns the error, if any, that kept the clients from replaying all requests in their file.
    pub fn file_error(&self) -> Option<&str> {
        self.schedule.file_error()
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

    /// Records a read made after the cluster has healed.
    pub fn add_final_read(&mut self, key: KeyIndex, node: NodeIndex, now_ns: u64, answer: &Answer) {
        self.log
            .add_final_read(&self.truth, key, node, now_ns, &answer.siblings);
        self.app.add_final_read(key, &answer.siblings);
        self.transcribe_final_read(key, now_ns, &answer.siblings);
        self.statistics.on_read(&self.truth, &answer.siblings);
    }

    /// Records what the disks of the homes of `key` hold at the end.
    pub(crate) fn add_stored(&mut self, key: KeyIndex, states: &[&Siblings]) {
        self.log.add_stored(&self.truth, key, states);
    }

    /// Records what the current attempt of a write would have needed. Call this before the client receives
    /// the error.
    pub fn explain_failure(&mut self, client: ClientIndex, failure: Failure) {
        self.log.explain_attempt(client, failure);
    }

    /// Returns the ground truth, which records for each write which other writes its client had seen.
    pub fn truth(&self) -> &Truth {
        &self.truth
    }

    /// Returns the statistics for gets and for puts.
    pub fn requests(&self) -> (Requests, Requests) {
        self.statistics.requests()
    }

    /// Returns the measurements that the clients contribute.
    pub fn measurements(&self) -> Measurements {
        Measurements {
            requests_after_duration: self.schedule.unplayed_rows(),
            clients: self.clients.len() as u64,
            ..self.statistics.measurements()
        }
    }

    /// Returns the report counters that the clients contribute, such as missed visits.
    pub fn counts(&self) -> &BTreeMap<Counter, u64> {
        self.statistics.counts()
    }
}
