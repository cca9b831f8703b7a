//! Conversion of an application's requests into the ground truth and the records that the checkers need.
//!
//! An application's values carry no IDs, so each write is identified by its request. What a writer had seen
//! is inferred from the context that it sends. The changes to a data type have their own history, separate
//! from the puts and deletes of their key.

mod change_history;

use std::collections::{BTreeMap, BTreeSet};

use cartwheel_check as check;
use cartwheel_check::{Attempt, Failure, KeyHistory, KeyKind, Outcome, WriteId};
use cartwheel_core::datatype::Op;
use cartwheel_core::id::RequestId;
use cartwheel_core::listing::{Entry, ListingError};
use cartwheel_core::membership::PlanError;
use cartwheel_core::version::{Context, Dot, Siblings, Value};
use cartwheel_core::{Answer, ClientOp, Key};

use self::change_history::ChangeHistory;
use super::changes::Change;
use super::client::{FinishedRequest, OperationKind, OutgoingRequest};
use super::clients::Clients;
use super::schedule::Schedule;
use super::{AttemptFailure, Truth};
use crate::scenario::AppVisit;
use crate::scenario::file::ScenarioFile;
use crate::util::index::{ClientIndex, KeyIndex};
use crate::util::lookup::Lookup;

/// What an application has written and read during a run.
#[derive(Debug, Default)]
pub(super) struct AppWrites {
    indexes: BTreeMap<Key, KeyIndex>,
    keys: Vec<AppKey>,
    writes: Vec<AppWrite>,
    /// The writes that the application sent under each ID.
    by_sent_id: Lookup<RequestId, Vec<usize>>,
    /// The IDs under which the nodes know a write.
    used_ids: Lookup<RequestId, ()>,
    /// For each key and context, the state that was returned with it, and when it was last returned.
    shown: Lookup<(KeyIndex, Context), (Siblings, u64)>,
}

#[derive(Debug, Default)]
struct AppKey {
    /// The versions that responses have returned.
    versions: BTreeMap<Dot, WriteId>,
    changes: Option<ChangeHistory>,
    /// Whether a write was retried with a different context, so that no client knows which of the two the
    /// nodes used.
    is_ambiguous: bool,
    final_state: Option<Siblings>,
}

/// A put, a delete or a change to a data type, across all its attempts.
#[derive(Debug)]
struct AppWrite {
    key: KeyIndex,
    request: RequestId,
    op: ClientOp,
    /// Its entries in the key's history. A change to a set has one per element.
    entries: std::ops::Range<usize>,
    attempts: usize,
    /// The number of attempts in flight.
    running: usize,
    /// Set only for a put or a delete.
    id: Option<WriteId>,
    /// Whether an attempt has ended without being refused.
    may_be_done: bool,
    is_acked: bool,
}

/// An attempt of an application's request, while it is in flight.
#[derive(Debug)]
pub(crate) struct AppAttempt {
    /// The request, whose ID can differ from the one that the application sent.
    pub request: OutgoingRequest,
    pub began_ns: u64,
    /// Whether the node has said that the attempt has had no effect.
    pub is_not_applied: bool,
    client: ClientIndex,
    key: KeyIndex,
    /// `None` for a get.
    write: Option<AttemptIndex>,
}

#[derive(Clone, Copy, Debug)]
struct AttemptIndex {
    write: usize,
    attempt: usize,
}

impl AppWrite {
    /// Returns whether `op` is a retry of this write. Nodes recognize a change to a data type by its ID
    /// alone, and a put by its ID and value.
    fn is_retried_by(&self, key: KeyIndex, op: &ClientOp) -> bool {
        self.key == key
            && match (&self.op, op) {
                (ClientOp::Update { .. }, ClientOp::Update { .. }) => true,
                (ClientOp::Put { value, .. }, ClientOp::Put { value: again, .. }) => value == again,
                _ => false,
            }
    }

    fn may_be_applied(&self) -> bool {
        self.may_be_done || self.running > 0
    }

    fn entries<'a>(&self, key: &'a mut AppKey, plain: &'a mut KeyHistory) -> &'a mut [check::Write] {
        match (&self.op, &mut key.changes) {
            (ClientOp::Update { .. }, Some(changes)) => &mut changes.history.writes[self.entries.clone()],
            _ => &mut plain.writes[self.entries.clone()],
        }
    }

    /// Marks the key's history as one that the checkers cannot follow, if the retry `again` makes it so.
    fn note_retry(&self, key: &mut AppKey, again: &ClientOp) {
        match (&self.op, again) {
            (ClientOp::Put { context, .. }, ClientOp::Put { context: other, .. }) => {
                key.is_ambiguous |= context != other;
            }
            (
                ClientOp::Update { op, context, .. },
                ClientOp::Update {
                    op: other_op,
                    context: other,
                    ..
                },
            ) => {
                if let Some(changes) = &mut key.changes
                    && (self.is_acked || op != other_op || context != other)
                {
                    changes.history.kind = KeyKind::Opaque;
                }
            }
            _ => {}
        }
    }
}

impl AppWrites {
    fn retried_write(&self, key: KeyIndex, sent: &OutgoingRequest) -> Option<usize> {
        let mut earlier = self.by_sent_id.get(&sent.request)?.iter().copied();
        earlier.find(|index| self.writes[*index].is_retried_by(key, &sent.op))
    }

    /// Records the state that a response returned with its context, and the writes of its versions.
    fn note_answer(&mut self, truth: &Truth, key: KeyIndex, now_ns: u64, answer: &Answer) {
        let earlier = self
            .shown
            .insert((key, answer.context()), (answer.siblings.clone(), now_ns));
        if earlier.is_some() {
            return;
        }

        for version in answer.siblings.versions() {
            if let Some(write) = truth.of_version(version) {
                self.keys[key.position()].versions.insert(version.dot, write);
            }
        }
    }

    /// Returns the writes that a client has seen if it sends `context`.
    fn seen_with(&self, truth: &Truth, key: KeyIndex, context: &Context) -> BTreeSet<WriteId> {
        if let Some((state, _)) = self.shown.get(&(key, context.clone())) {
            return truth.of_siblings(state).collect();
        }

        // The context combines several responses, or came from another key.
        let mut seen = BTreeSet::new();
        for &last in context.0.entries() {
            let covered = self.keys[key.position()]
                .versions
                .range(Dot { counter: 0, ..last }..=last);
            seen.extend(covered.map(|(_, write)| *write));
        }
        seen
    }

    pub fn add_final_read(&mut self, key: KeyIndex, state: &Siblings) {
        if let Some(key) = self.keys.get_mut(key.position()) {
            key.final_state = Some(state.clone());
        }
    }
}

impl Clients {
    pub(crate) fn serves_application(&self) -> bool {
        !self.app.keys.is_empty()
    }

    pub(crate) fn is_written(&self, key: KeyIndex) -> bool {
        self.log.is_written(key)
            || self
                .app
                .keys
                .get(key.position())
                .is_some_and(|key| key.changes.is_some())
    }

    /// Returns the results of the final reads of an application's keys.
    pub(crate) fn final_states(&self) -> impl Iterator<Item = (&Key, &Siblings)> {
        self.keys()
            .iter()
            .zip(&self.app.keys)
            .filter_map(|(key, app_key)| Some((key, app_key.final_state.as_ref()?)))
    }

    /// Switches to an application: drops the workload's keys, and adds the application's as it uses them.
    pub(crate) fn serve_application(&mut self, scenario: &ScenarioFile) {
        self.keyspace.clear();
        self.schedule = Schedule::for_application(scenario, self.streams);
        self.log.histories.clear();
        self.truth = Truth::unknown();
    }

    pub(crate) fn draw(&mut self, client: ClientIndex) -> u64 {
        self.clients[client].stream.bits()
    }

    /// Records the start of an attempt, which is either a get, a new write or a retry.
    pub(crate) fn begin_application_attempt(
        &mut self,
        client: ClientIndex,
        now_ns: u64,
        mut request: OutgoingRequest,
    ) -> AppAttempt {
        let key = self.index_of(&request.key);
        if let ClientOp::Get(_) = request.op {
            request.request = self.unused_id(client);
            return AppAttempt {
                request,
                began_ns: now_ns,
                client,
                key,
                is_not_applied: false,
                write: None,
            };
        }

        // A put's context carries its attempt number. Remove that before comparing the request with earlier
        // attempts, or every retry would seem to have a different context.
        let numbered = request.op.clone();
        if let ClientOp::Put { context, .. } = &mut request.op {
            *context = context.without_attempt(request.request);
        }
        let index = match self.app.retried_write(key, &request) {
            Some(index) => index,
            None => self.begin_application_write(client, key, now_ns, &request),
        };
        let write = &mut self.app.writes[index];
        write.note_retry(&mut self.app.keys[key.position()], &request.op);

        // An attempt number is tied to the ID that was sent, so a write with a new ID goes without it.
        if request.request == write.request {
            request.op = numbered;
        }
        request.request = write.request;

        let entries = write.entries(
            &mut self.app.keys[key.position()],
            &mut self.log.histories[key.position()],
        );
        if write.may_be_applied() {
            self.truth.mark_repeated(write.request);
        }
        let node = request.node.number();
        let outcome = Outcome::Unknown;
        for entry in entries {
            entry.attempts.push(Attempt {
                node,
                began_ns: now_ns,
                ended_ns: u64::MAX,
                outcome,
                failure: None,
            });
        }
        write.attempts += 1;
        write.running += 1;

        AppAttempt {
            request,
            began_ns: now_ns,
            client,
            key,
            is_not_applied: false,
            write: Some(AttemptIndex {
                write: index,
                attempt: write.attempts - 1,
            }),
        }
    }

    /// Returns the index of `key`, adding the key if it is new.
    fn index_of(&mut self, key: &Key) -> KeyIndex {
        if let Some(index) = self.app.indexes.get(key) {
            return *index;
        }

        let index = self.keyspace.push(key.clone());
        self.log
            .histories
            .push(KeyHistory::new(self.keyspace.name(index), KeyKind::Siblings));
        self.app.indexes.insert(key.clone(), index);
        self.app.keys.push(AppKey::default());
        index
    }

    fn unused_id(&mut self, client: ClientIndex) -> RequestId {
        loop {
            let id = self.next_request(client);
            self.clients[client].requests += 1;
            if self.app.used_ids.get(&id).is_none() {
                return id;
            }
        }
    }

    /// Starts a write, giving it a new ID if another write has used the same one. Real nodes also treat it as
    /// a different write, unless they remember the first one with the same key and value.
    fn begin_application_write(
        &mut self,
        client: ClientIndex,
        key: KeyIndex,
        now_ns: u64,
        sent: &OutgoingRequest,
    ) -> usize {
        let request = if self.app.used_ids.get(&sent.request).is_some() {
            self.unused_id(client)
        } else {
            sent.request
        };
        self.app.used_ids.insert(request, ());

        let first = self.log.histories[key.position()].writes.len();
        let (entries, id) = match &sent.op {
            ClientOp::Put { context, value, .. } => {
                let id = self.begin_put(client, key, now_ns, request, context, value);
                (first..first + 1, Some(id))
            }
            ClientOp::Update { op, context, .. } => {
                let entries = self.begin_update(client, key, request, op, context.as_ref());
                (entries, None)
            }
            ClientOp::Get(_) | ClientOp::Touch(_) | ClientOp::Merge { .. } => (first..first, None),
        };

        let write = AppWrite {
            key,
            request,
            op: sent.op.clone(),
            entries,
            attempts: 0,
            running: 0,
            id,
            may_be_done: false,
            is_acked: false,
        };
        let index = self.app.writes.len();
        self.app.by_sent_id.get_or_default(sent.request).push(index);
        self.app.writes.push(write);
        index
    }

    /// Adds a change to the history of a data type, and returns the range of its entries.
    fn begin_update(
        &mut self,
        client: ClientIndex,
        key: KeyIndex,
        request: RequestId,
        op: &Op,
        context: Option<&Context>,
    ) -> std::ops::Range<usize> {
        let read = context.and_then(|context| self.app.shown.get(&(key, context.clone())));
        let changes = self.app.keys[key.position()]
            .changes
            .get_or_insert_with(|| ChangeHistory::new(self.keyspace.name(key), op));
        changes.begin(client, request, op, read, || {
            let id = self.truth.reserve_id();
            self.log.changes.insert(request, id);
            id
        })
    }

    /// Adds a put or a delete to the ground truth and the log.
    fn begin_put(
        &mut self,
        client: ClientIndex,
        key: KeyIndex,
        now_ns: u64,
        request: RequestId,
        context: &Context,
        value: &Value,
    ) -> WriteId {
        let seen = self.app.seen_with(&self.truth, key, context);
        let deletes = *value == Value::Tombstone;
        let id = self.truth.begin(key, &seen, deletes);
        self.truth.set_client(id, client);
        self.truth.set_request(id, request);
        self.truth.set_times(id, now_ns, None);
        if *context == Context::EMPTY {
            self.overwrites.insert(id, now_ns);
        }

        let (change, what) = if deletes {
            (check::Change::Delete, "deletes the key")
        } else {
            (check::Change::Put, "puts a value")
        };
        let client = client.number();
        let entry = check::Write {
            id,
            client,
            change,
            seen: seen.iter().copied().collect(),
            what: what.into(),
            ..check::Write::default()
        };
        self.log.histories[key.position()].writes.push(entry);

        id
    }

    /// Ends an attempt. `failure` describes what a failed write would have needed.
    pub(crate) fn end_application_attempt(
        &mut self,
        attempt: AppAttempt,
        now_ns: u64,
        result: Result<&Answer, &AttemptFailure>,
        failure: Option<Failure>,
    ) {
        let AppAttempt {
            request,
            began_ns: start_ns,
            client,
            key,
            write,
            is_not_applied,
        } = attempt;
        if let Ok(answer) = result {
            self.app.note_answer(&self.truth, key, now_ns, answer);
            self.log
                .add_read(&self.truth, key, request.node, now_ns, &answer.siblings);
        }

        let outcome = match result {
            Ok(_) => Outcome::Acked,
            Err(failure) if failure.is_maybe_done() && !is_not_applied => Outcome::Unknown,
            Err(_) => Outcome::Refused,
        };
        let id = match write {
            Some(index) => self.end_write_attempt(index, now_ns, outcome, result.ok(), failure),
            None => None,
        };

        let kind = match &request.op {
            ClientOp::Get(_) => OperationKind::Get,
            ClientOp::Put {
                value: Value::Tombstone,
                ..
            } => OperationKind::Delete,
            ClientOp::Put { .. } | ClientOp::Touch(_) | ClientOp::Merge { .. } => OperationKind::Put,
            ClientOp::Update { .. } => OperationKind::Update,
        };
        let finished = FinishedRequest {
            client,
            node: request.node,
            key,
            kind,
            request: request.request,
            start_ns,
            sent_ns: start_ns,
            latency_us: now_ns / 1_000 - start_ns / 1_000,
            attempts: 1,
            outcome: "",
            write: id,
            answer: None,
        };
        self.statistics.record_request(now_ns, finished, result);
    }

    /// Records the outcome of a write's attempt. Returns the write's ID if it is a put or a delete.
    fn end_write_attempt(
        &mut self,
        index: AttemptIndex,
        now_ns: u64,
        outcome: Outcome,
        answer: Option<&Answer>,
        mut failure: Option<Failure>,
    ) -> Option<WriteId> {
        let write = &mut self.app.writes[index.write];
        write.running -= 1;
        write.may_be_done |= outcome != Outcome::Refused;
        for entry in write.entries(
            &mut self.app.keys[write.key.position()],
            &mut self.log.histories[write.key.position()],
        ) {
            let attempt = &mut entry.attempts[index.attempt];
            attempt.ended_ns = now_ns;
            attempt.outcome = outcome;
            // If the write has several entries, only the first one gets the failure.
            attempt.failure = failure.take().map(Box::new);
        }

        // Only the first acknowledgement of a write goes into the ground truth.
        let answer = match answer {
            Some(answer) if !write.is_acked => answer,
            _ => return write.id,
        };
        write.is_acked = true;

        if let ClientOp::Update { op, context, .. } = write.op.clone() {
            let change = Change {
                key: write.key,
                request: write.request,
                op,
                context,
                is_acked: true,
            };
            self.truth
                .add_change(change, self.keyspace.key(write.key).clone());
        }

        let id = write.id?;
        let entry = &mut self.log.histories[write.key.position()].writes[write.entries.start];
        entry.acked_by = super::log::numbers(&answer.by);
        self.truth.set_times(id, entry.began_ns(), Some(now_ns));
        self.truth.mark_acknowledged(id);
        Some(id)
    }

    /// Completes the histories. Call this only at the end of the run, because an application can retry a
    /// write at any time. `destroyed` holds the changes whose last copy a fault destroyed.
    pub(crate) fn complete_application_writes(
        &mut self,
        destroyed: &BTreeSet<RequestId>,
        has_expired: impl Fn(&Key) -> bool,
    ) {
        let AppWrites { writes, mut keys, .. } = std::mem::take(&mut self.app);
        for write in writes {
            let key = &mut keys[write.key.position()];
            Self::complete_application_write(&write, key, destroyed);
        }

        for (index, key) in keys.into_iter().enumerate() {
            let plain = &mut self.log.histories[index];
            if key.is_ambiguous {
                plain.kind = KeyKind::Opaque;
            }

            let Some(mut changes) = key.changes else { continue };
            if has_expired(&self.keyspace.keys()[index]) {
                changes.history.kind = KeyKind::Opaque;
            }
            let history = changes.finish(plain.final_reads.last().zip(key.final_state.as_ref()));
            self.log.histories.push(history);
        }
    }

    fn complete_application_write(write: &AppWrite, key: &mut AppKey, destroyed: &BTreeSet<RequestId>) {
        if let Some(changes) = &mut key.changes
            && write.may_be_applied()
        {
            changes.note_maybe_applied(write.request);
            let is_put_or_delete = write.id.is_some();
            let has_lost_several_entries = destroyed.contains(&write.request) && write.entries.len() > 1;
            if is_put_or_delete || has_lost_several_entries {
                changes.history.kind = KeyKind::Opaque;
            }
        }
    }
}

/// An event that the simulator delivers to an application.
#[derive(Debug)]
pub enum AppInput {
    Start,
    Visit(AppVisit),
    Woken(Ticket),
    Executed(Ticket, Result<Answer, AttemptFailure>),
    Listed(Ticket, Result<Vec<Entry>, ListingError>),
    Changed(Ticket, Result<(), PlanError>),
    /// All faults have ended, and all primary replicas agree.
    Converged,
}

/// An ID that the application chooses for each thing that it waits for.
pub type Ticket = u64;
