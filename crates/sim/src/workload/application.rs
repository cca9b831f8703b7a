//! Conversion of an application's requests into the ground truth and the records that the checkers need.
//!
//! An application's values carry no IDs, so each write is identified by its request. What a writer had seen
//! is inferred from the context that it sends. The changes to a data type have their own history, separate
//! from the puts and deletes of their key.

mod change_history;

use std::collections::{BTreeMap, BTreeSet};

use cartwheel_check as check;
use cartwheel_check::{Attempt, Failure, KeyHistory, KeyKind, Operation, Outcome, WriteId};
use cartwheel_core::id::RequestId;
use cartwheel_core::listing::{Entry, ListingError};
use cartwheel_core::membership::PlanError;
use cartwheel_core::version::{Context, Dot, Siblings, Value};
use cartwheel_core::{Answer, ClientOp, Key};

use self::change_history::ChangeHistory;
use super::changes::Change;
use super::client::{FinishedRequest, OutgoingRequest};
use super::clients::Clients;
use super::{AttemptFailure, Truth};
use crate::scenario::AppVisit;
use crate::util::lookup::Lookup;
use crate::util::node_index::NodeIndex;

#[derive(Debug, Default)]
pub(super) struct AppWrites {
    indexes: BTreeMap<Key, usize>,
    keys: Vec<AppKey>,
    writes: Vec<AppWrite>,
    /// The writes that the application sent under each ID.
    by_sent_id: Lookup<RequestId, Vec<usize>>,
    /// The IDs under which the nodes know a write.
    used_ids: Lookup<RequestId, ()>,
    /// For each key and context, the state that was returned with it, and when it was last returned.
    shown: Lookup<(usize, Context), (Siblings, u64)>,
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

#[derive(Debug)]
struct AppWrite {
    key: usize,
    request: RequestId,
    op: ClientOp,
    /// Its entries in the key's history. A change to a set has one per element.
    entries: std::ops::Range<usize>,
    attempts: usize,
    running: usize,
    /// Set only for a put or a delete.
    operation: Option<Operation>,
    may_be_done: bool,
    is_acked: bool,
}

#[derive(Debug)]
pub(crate) struct AppAttempt {
    /// The request, whose ID can differ from the one that the application sent.
    pub request: OutgoingRequest,
    pub began_ns: u64,
    /// Whether the node has said that the attempt has had no effect.
    pub is_not_applied: bool,
    client: usize,
    key: usize,
    /// The index of the write, and of this attempt within it.
    write: Option<(usize, usize)>,
}

impl AppWrite {
    /// Returns whether `op` is a retry of this write. Nodes recognize a change to a data type by its ID
    /// alone, and a put by its ID and value.
    fn is_retried_by(&self, key: usize, op: &ClientOp) -> bool {
        self.key == key
            && match (&self.op, op) {
                (ClientOp::Update { .. }, ClientOp::Update { .. }) => true,
                (ClientOp::Put { value, .. }, ClientOp::Put { value: again, .. }) => value == again,
                _ => false,
            }
    }

    fn entries<'a>(&self, key: &'a mut AppKey, plain: &'a mut KeyHistory) -> &'a mut [check::Write] {
        match (&self.op, &mut key.changes) {
            (ClientOp::Update { .. }, Some(changes)) => &mut changes.history.writes[self.entries.clone()],
            _ => &mut plain.writes[self.entries.clone()],
        }
    }

    fn note_retry(&self, key: &mut AppKey, again: &ClientOp) {
        match (&self.op, again, &mut key.changes) {
            (ClientOp::Put { context, .. }, ClientOp::Put { context: other, .. }, _) => {
                key.is_ambiguous |= context != other;
            }
            (
                ClientOp::Update { op, context, .. },
                ClientOp::Update {
                    op: other_op,
                    context: other,
                    ..
                },
                Some(changes),
            ) if self.is_acked || (op, context) != (other_op, other) => {
                changes.history.kind = KeyKind::Opaque;
            }
            _ => {}
        }
    }
}

impl AppWrites {
    pub fn add_final_read(&mut self, key: usize, state: &Siblings) {
        if let Some(key) = self.keys.get_mut(key) {
            key.final_state = Some(state.clone());
        }
    }
}

impl Clients {
    pub(crate) fn serves_application(&self) -> bool {
        !self.app.keys.is_empty()
    }

    pub(crate) fn is_written(&self, key: usize) -> bool {
        self.log.is_written(key) || self.app.keys.get(key).is_some_and(|key| key.changes.is_some())
    }

    /// Returns the results of the final reads of an application's keys.
    pub(crate) fn final_states(&self) -> impl Iterator<Item = (&Key, &Siblings)> {
        self.keys()
            .iter()
            .zip(&self.app.keys)
            .filter_map(|(key, app_key)| Some((key, app_key.final_state.as_ref()?)))
    }

    /// Switches to an application: drops the workload's keys, and adds the application's as it uses them.
    pub(crate) fn serve_application(&mut self) {
        self.keyspace.clear();
        self.playback = None;
        self.log.histories.clear();
        self.truth = Truth::unknown();
    }

    pub(crate) fn draw(&mut self, client: usize) -> u64 {
        self.clients[client].stream.bits()
    }

    pub(crate) fn begin_application_attempt(
        &mut self,
        client: usize,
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
        // The attempts of one write differ in their attempt numbers.
        let numbered = request.op.clone();
        if let ClientOp::Put { context, .. } = &mut request.op {
            *context = context.without_attempt(request.request);
        }
        let mut earlier = self
            .app
            .by_sent_id
            .get(&request.request)
            .into_iter()
            .flatten()
            .copied();
        let repeated = earlier.find(|index| self.app.writes[*index].is_retried_by(key, &request.op));
        let index = repeated.unwrap_or_else(|| self.begin_application_write(client, key, now_ns, &request));
        let write = &mut self.app.writes[index];
        write.note_retry(&mut self.app.keys[key], &request.op);
        if request.request == write.request {
            request.op = numbered;
        }
        request.request = write.request;
        let entries = write.entries(&mut self.app.keys[key], &mut self.log.histories[key]);
        if write.may_be_done || write.running > 0 {
            self.truth.mark_repeated(write.request);
        }
        let node = NodeIndex::from_position(request.node).number();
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
            write: Some((index, write.attempts - 1)),
        }
    }

    fn index_of(&mut self, key: &Key) -> usize {
        self.app.indexes.get(key).copied().unwrap_or_else(|| {
            let index = self.keyspace.push(key.clone());
            self.log
                .histories
                .push(KeyHistory::new(self.keyspace.name(index), KeyKind::Siblings));
            self.app.indexes.insert(key.clone(), index);
            self.app.keys.push(AppKey::default());
            index
        })
    }

    fn unused_id(&mut self, client: usize) -> RequestId {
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
        client: usize,
        key: usize,
        now_ns: u64,
        sent: &OutgoingRequest,
    ) -> usize {
        let request = if self.app.used_ids.get(&sent.request).is_some() {
            self.unused_id(client)
        } else {
            sent.request
        };
        self.app.used_ids.insert(request, ());
        let first = self.log.histories[key].writes.len();
        let (entries, operation) = match &sent.op {
            ClientOp::Put { context, value, .. } => (
                first..first + 1,
                Some(self.begin_put(client, key, now_ns, request, context, value)),
            ),
            ClientOp::Update { op, context, .. } => {
                let read = context
                    .as_ref()
                    .and_then(|context| self.app.shown.get(&(key, context.clone())));
                let changes = self.app.keys[key]
                    .changes
                    .get_or_insert_with(|| ChangeHistory::new(self.keyspace.name(key), op));
                let new_id = || {
                    let id = self.truth.reserve_id();
                    self.log.changes.insert(request, id);
                    id
                };
                (changes.begin((client, request), op, read, new_id), None)
            }
            ClientOp::Get(_) | ClientOp::Merge { .. } => (first..first, None),
        };
        let write = AppWrite {
            key,
            request,
            op: sent.op.clone(),
            entries,
            attempts: 0,
            running: 0,
            operation,
            may_be_done: false,
            is_acked: false,
        };
        self.app
            .by_sent_id
            .get_or_default(sent.request)
            .push(self.app.writes.len());
        self.app.writes.push(write);
        self.app.writes.len() - 1
    }

    fn begin_put(
        &mut self,
        client: usize,
        key: usize,
        now_ns: u64,
        request: RequestId,
        context: &Context,
        value: &Value,
    ) -> Operation {
        let seen: BTreeSet<WriteId> = match self.app.shown.get(&(key, context.clone())) {
            Some((state, _)) => self.truth.of_siblings(state).collect(),
            // The context combines several responses, or came from another key.
            None => {
                let up_to = |last: &Dot| {
                    self.app.keys[key]
                        .versions
                        .range(Dot { counter: 0, ..*last }..=*last)
                };
                context
                    .0
                    .entries()
                    .iter()
                    .flat_map(up_to)
                    .map(|(_, write)| *write)
                    .collect()
            }
        };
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
        let client = client as u32 + 1;
        let entry = check::Write {
            id,
            client,
            change,
            seen: seen.iter().copied().collect(),
            attempts: Vec::new(),
        };
        self.log.histories[key].writes.push(entry);
        let key = self.keyspace.name(key).to_owned();
        Operation {
            id,
            client,
            key,
            seen,
            deletes,
            what: what.into(),
            outcome: Outcome::Unknown,
            ended_ns: u64::MAX,
            acked_by: Vec::new(),
        }
    }

    /// Ends an attempt. `failure` describes what a failed write would have needed.
    pub(crate) fn end_application_attempt(
        &mut self,
        AppAttempt {
            request,
            began_ns: start_ns,
            client,
            key,
            write,
            is_not_applied,
        }: AppAttempt,
        now_ns: u64,
        result: Result<&Answer, &AttemptFailure>,
        failure: Option<Failure>,
    ) {
        if let Ok(answer) = result {
            if self
                .app
                .shown
                .insert((key, answer.context()), (answer.siblings.clone(), now_ns))
                .is_none()
            {
                let versions = answer.siblings.versions().iter();
                self.app.keys[key].versions.extend(
                    versions.filter_map(|version| Some((version.dot, self.truth.of_version(version)?))),
                );
            }
            self.log
                .add_read(&self.truth, key, request.node, now_ns, &answer.siblings);
        }
        let outcome = match result {
            Ok(_) => Outcome::Acked,
            Err(failure) if failure.is_maybe_done() && !is_not_applied => Outcome::Unknown,
            Err(_) => Outcome::Refused,
        };
        let id = write.and_then(|write| self.end_write_attempt(write, now_ns, outcome, result.ok(), failure));
        let (tally, kind) = match &request.op {
            ClientOp::Get(_) => (&mut self.gets, "get"),
            ClientOp::Put {
                value: Value::Tombstone,
                ..
            } => (&mut self.puts, "delete"),
            ClientOp::Put { .. } | ClientOp::Merge { .. } => (&mut self.puts, "put"),
            ClientOp::Update { .. } => (&mut self.puts, "update"),
        };
        let latency_us = now_ns / 1_000 - start_ns / 1_000;
        let outcome = tally.record(result.map(drop), latency_us, 1);
        if result.is_ok() {
            self.count_success(now_ns, kind);
        }
        let node = request.node;
        let answer = result.ok().cloned();
        self.finished = Some(FinishedRequest {
            client,
            node,
            key,
            kind,
            request: request.request,
            start_ns,
            sent_ns: start_ns,
            latency_us,
            attempts: 1,
            outcome,
            write: id,
            answer,
        });
    }

    fn end_write_attempt(
        &mut self,
        (index, attempt): (usize, usize),
        now_ns: u64,
        outcome: Outcome,
        answer: Option<&Answer>,
        mut failure: Option<Failure>,
    ) -> Option<WriteId> {
        let write = &mut self.app.writes[index];
        write.running -= 1;
        write.may_be_done |= outcome != Outcome::Refused;
        for entry in write.entries(&mut self.app.keys[write.key], &mut self.log.histories[write.key]) {
            let attempt = &mut entry.attempts[attempt];
            attempt.ended_ns = now_ns;
            attempt.outcome = outcome;
            attempt.failure = failure.take().map(Box::new);
        }
        let Some(answer) = answer.filter(|_| !std::mem::replace(&mut write.is_acked, true)) else {
            return write.operation.as_ref().map(|operation| operation.id);
        };
        if let ClientOp::Update { op, context, .. } = write.op.clone() {
            let change = Change {
                key: write.key,
                request: write.request,
                op,
                context,
                is_acked: true,
            };
            self.truth
                .add_change(change, self.keyspace.keys()[write.key].clone());
        }
        let operation = write.operation.as_mut()?;
        operation.ended_ns = now_ns;
        operation.acked_by = answer.by.iter().map(ToString::to_string).collect();
        let began_ns = self.log.histories[write.key].writes[write.entries.start].began_ns();
        self.truth.set_times(operation.id, began_ns, Some(now_ns));
        let id = operation.id;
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
            let key = &mut keys[write.key];
            if let Some(changes) = key
                .changes
                .as_mut()
                .filter(|_| write.may_be_done || write.running > 0)
            {
                changes.note_maybe_applied(write.request);
                if write.operation.is_some() || destroyed.contains(&write.request) && write.entries.len() > 1
                {
                    changes.history.kind = KeyKind::Opaque;
                }
            }
            if let Some(operation) = write.operation.filter(|_| !key.is_ambiguous) {
                let entry = &self.log.histories[write.key].writes[write.entries.start];
                let ended_ns = operation.ended_ns.min(entry.ended_ns());
                self.history.record(Operation {
                    outcome: entry.outcome(),
                    ended_ns,
                    ..operation
                });
            }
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
}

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
