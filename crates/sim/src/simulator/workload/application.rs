//! Turns the requests of an application into the ground truth and the records that the judges need.
//!
//! The values of an application carry no ids, so each write is known by its request. What a writer had seen follows from the context
//! that it sends. Of data types, the judges follow counters and sets, unless the application also deletes or overwrites them.

use std::collections::{BTreeMap, BTreeSet};

use cartwheel_check::{
    self as check, Attempt, Failure, KeyHistory, KeyKind, Operation, Outcome, Reading, WriteId,
};
use cartwheel_core::datatype::{MergedValue, Op};
use cartwheel_core::id::RequestId;
use cartwheel_core::version::{Context, Siblings, Value};
use cartwheel_core::{Answer, ClientOp, Key};

use super::changes::{self, Change, Path};
use super::client::{FinishedRequest, OutgoingRequest};
use super::clients::Clients;
use super::log::text;
use super::{AttemptFailure, Truth};
use crate::node_index::NodeIndex;
use crate::simulator::lookup::Lookup;

#[derive(Debug, Default)]
pub(super) struct AppWrites {
    keys: BTreeMap<Key, usize>,
    writes: Vec<AppWrite>,
    /// The writes that the application has sent under each id.
    by_sent_id: Lookup<RequestId, Vec<usize>>,
    /// Nodes know a write by each of these ids.
    used_ids: Lookup<RequestId, ()>,
    /// The state that came with each context of a key, and the last time at which it came.
    shown: Lookup<(usize, Context), (Siblings, u64)>,
    /// The keys whose first write was a change of a data type.
    data_types: BTreeSet<usize>,
    unjudged_keys: BTreeSet<usize>,
    /// If such a remove is done, nobody knows which adds of its element it has seen.
    unclear_removes: BTreeMap<RequestId, Vec<String>>,
}

#[derive(Debug)]
struct AppWrite {
    key: usize,
    request: RequestId,
    op: ClientOp,
    /// The entries in the history of its key. A change of a set has one for each element.
    entries: std::ops::Range<usize>,
    attempts: usize,
    running: usize,
    /// A plain write has this, unless its key is a data type.
    operation: Option<Operation>,
    may_be_done: bool,
    is_acked: bool,
}

#[derive(Debug)]
pub(crate) struct AppAttempt {
    /// Its id can differ from the one that the application has sent.
    pub request: OutgoingRequest,
    pub began_ns: u64,
    client: usize,
    key: usize,
    /// The index of the write, and that of this attempt in it.
    write: Option<(usize, usize)>,
}

impl AppWrite {
    /// Nodes recognize a change of a data type by its id alone.
    fn is_repeated_by(&self, key: usize, op: &ClientOp) -> bool {
        self.key == key
            && match (&self.op, op) {
                (ClientOp::Update { .. }, ClientOp::Update { .. }) => true,
                (ClientOp::Put { context, value, .. }, ClientOp::Put { context: again, value: same, .. }) => {
                    (context, value) == (again, same)
                }
                _ => false,
            }
    }
}

impl Clients {
    /// The keys of the workload go, and those of the application appear as it uses them.
    pub(crate) fn serve_application(&mut self) {
        self.keyspace.clear();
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
            return AppAttempt { request, began_ns: now_ns, client, key, write: None };
        }
        // The attempts of one write differ in their numbers.
        let numbered = request.op.clone();
        if let ClientOp::Put { context, .. } = &mut request.op {
            *context = context.without_attempt(request.request);
        }
        let mut earlier = self.app.by_sent_id.get(&request.request).into_iter().flatten().copied();
        let repeated = earlier.find(|index| self.app.writes[*index].is_repeated_by(key, &request.op));
        let index = repeated.unwrap_or_else(|| self.begin_application_write(client, key, now_ns, &request));
        let write = &mut self.app.writes[index];
        if let (ClientOp::Update { op, context, .. }, ClientOp::Update { op: again, context: same, .. }) =
            (&write.op, &request.op)
            && (op, context) != (again, same)
        {
            self.app.unjudged_keys.insert(key);
        }
        if request.request == write.request {
            request.op = numbered;
        }
        request.request = write.request;
        let entries = &mut self.log.histories[key].writes[write.entries.clone()];
        if write.may_be_done || write.running > 0 {
            self.truth.mark_repeated(write.request);
        }
        let (node, outcome) = (NodeIndex::from_position(request.node).number(), Outcome::Unknown);
        for entry in entries {
            entry.attempts.push(Attempt {
                node,
                began_ns: now_ns,
                ended_ns: u64::MAX,
                outcome,
                failure: None,
            });
        }
        (write.attempts, write.running) = (write.attempts + 1, write.running + 1);
        AppAttempt { request, began_ns: now_ns, client, key, write: Some((index, write.attempts - 1)) }
    }

    fn index_of(&mut self, key: &Key) -> usize {
        self.app.keys.get(key).copied().unwrap_or_else(|| {
            let index = self.keyspace.push(key.clone());
            self.log.histories.push(KeyHistory::new(self.keyspace.name(index), KeyKind::Siblings));
            self.app.keys.insert(key.clone(), index);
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

    /// If another write has had the same id, this one gets a new id. Real nodes treat it as another write too, unless they remember
    /// the first one with the same key and value.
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
        let mut operation = None;
        match (&sent.op, self.app.data_types.contains(&key)) {
            (ClientOp::Put { context, value, .. }, false) => {
                operation = Some(self.begin_put(client, key, now_ns, (request, context, value)));
            }
            (ClientOp::Update { op, context, .. }, is_data_type) if is_data_type || first == 0 => {
                self.begin_change(client, key, (request, op, context.as_ref()));
            }
            (_, true) => _ = self.app.unjudged_keys.insert(key),
            _ => {}
        }
        let (entries, op) = (first..self.log.histories[key].writes.len(), sent.op.clone());
        let write = AppWrite {
            key,
            request,
            op,
            entries,
            attempts: 0,
            running: 0,
            operation,
            may_be_done: false,
            is_acked: false,
        };
        self.app.by_sent_id.get_or_insert_with(sent.request, Vec::new).push(self.app.writes.len());
        self.app.writes.push(write);
        self.app.writes.len() - 1
    }

    fn begin_put(
        &mut self,
        client: usize,
        key: usize,
        now_ns: u64,
        (request, context, value): (RequestId, &Context, &Value),
    ) -> Operation {
        let shown = self.app.shown.get(&(key, context.clone()));
        let seen: BTreeSet<WriteId> =
            shown.iter().flat_map(|(state, _)| self.truth.of_siblings(state)).collect();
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
        let entry =
            check::Write { id, client, change, seen: seen.iter().copied().collect(), attempts: Vec::new() };
        self.log.histories[key].writes.push(entry);
        let (key, outcome) = (self.keyspace.name(key).to_owned(), Outcome::Unknown);
        Operation {
            id,
            client,
            key,
            seen,
            deletes,
            what: what.into(),
            outcome,
            ended_ns: u64::MAX,
            acked_by: Vec::new(),
        }
    }

    fn begin_change(
        &mut self,
        client: usize,
        key: usize,
        (request, op, context): (RequestId, &Op, Option<&Context>),
    ) {
        let (kind, mut parts) = match op {
            Op::Counter(amount) => (KeyKind::Counter, vec![check::Change::Increment(*amount)]),
            Op::Set(op) => (KeyKind::Set, op.adds.iter().map(|it| check::Change::Add(text(it))).collect()),
            _ => (KeyKind::Register, Vec::new()),
        };
        if let Op::Set(op) = op {
            let shown = context.and_then(|context| self.app.shown.get(&(key, context.clone())));
            let value = shown.and_then(|(state, _)| MergedValue::of_any(state));
            for element in &op.removes {
                let is_shown =
                    value.iter().flat_map(|it| changes::elements(it, &Path::new())).any(|it| it == element);
                match shown.filter(|_| !op.adds.contains(element)) {
                    Some(_) if !is_shown => {}
                    Some(&(_, read_ns)) => {
                        parts.push(check::Change::Remove { elements: vec![text(element)], read_ns });
                    }
                    None => self.app.unclear_removes.entry(request).or_default().push(text(element)),
                }
            }
        }
        let history = &mut self.log.histories[key];
        if self.app.data_types.insert(key) {
            history.kind = kind.clone();
        }
        if history.kind != kind || kind == KeyKind::Register {
            self.app.unjudged_keys.insert(key);
        }
        for change in parts {
            let (id, client) = (self.truth.reserve_id(), client as u32 + 1);
            self.log.changes.insert(request, id);
            history.writes.push(check::Write { id, client, change, seen: Vec::new(), attempts: Vec::new() });
        }
    }

    /// `failure` is what a failed write would have needed.
    pub(crate) fn end_application_attempt(
        &mut self,
        AppAttempt { request, began_ns: start_ns, client, key, write }: AppAttempt,
        now_ns: u64,
        result: Result<&Answer, &AttemptFailure>,
        failure: Option<Failure>,
    ) {
        if let Ok(answer) = result {
            self.app.shown.insert((key, answer.context()), (answer.siblings.clone(), now_ns));
            self.log.add_read(&self.truth, key, request.node, now_ns, &answer.siblings);
        }
        let id = write.and_then(|write| self.end_write_attempt(write, now_ns, result, failure));
        let (tally, kind) = match &request.op {
            ClientOp::Get(_) => (&mut self.gets, "get"),
            ClientOp::Put { value: Value::Tombstone, .. } => (&mut self.puts, "delete"),
            ClientOp::Put { .. } | ClientOp::Merge { .. } => (&mut self.puts, "put"),
            ClientOp::Update { .. } => (&mut self.puts, "update"),
        };
        let latency_us = now_ns / 1_000 - start_ns / 1_000;
        let outcome = tally.record(result.map(drop), latency_us, 1);
        let (node, answer) = (request.node, result.ok().cloned());
        self.finished = Some(FinishedRequest {
            client,
            node,
            key,
            kind,
            start_ns,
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
        result: Result<&Answer, &AttemptFailure>,
        mut failure: Option<Failure>,
    ) -> Option<WriteId> {
        let write = &mut self.app.writes[index];
        let outcome = match result {
            Ok(_) => Outcome::Acked,
            Err(failure) if failure.is_maybe_done() => Outcome::Unknown,
            Err(_) => Outcome::Refused,
        };
        write.running -= 1;
        write.may_be_done |= outcome != Outcome::Refused;
        for entry in &mut self.log.histories[write.key].writes[write.entries.clone()] {
            let attempt = &mut entry.attempts[attempt];
            (attempt.ended_ns, attempt.outcome, attempt.failure) =
                (now_ns, outcome, failure.take().map(Box::new));
        }
        let Some(answer) = result.ok().filter(|_| !std::mem::replace(&mut write.is_acked, true)) else {
            return write.operation.as_ref().map(|it| it.id);
        };
        if let ClientOp::Update { op, context, .. } = write.op.clone() {
            let change = Change { key: write.key, request: write.request, op, context, is_acked: true };
            self.truth.add_change(change, self.keyspace.keys()[write.key].clone());
        }
        let operation = write.operation.as_mut()?;
        (operation.ended_ns, operation.acked_by) =
            (now_ns, answer.by.iter().map(ToString::to_string).collect());
        let began_ns = self.log.histories[write.key].writes[write.entries.start].began_ns();
        self.truth.set_times(operation.id, began_ns, Some(now_ns));
        self.truth.mark_acknowledged(operation.id);
        Some(operation.id)
    }

    /// Call this at the end of the run, because an application can repeat a write at any time. `destroyed` are the changes whose last
    /// copy a fault has destroyed.
    pub(crate) fn complete_application_writes(&mut self, destroyed: &BTreeSet<RequestId>) {
        let AppWrites { writes, mut unjudged_keys, mut unclear_removes, .. } = std::mem::take(&mut self.app);
        let mut unjudged_elements = BTreeSet::new();
        for write in writes {
            let unclear =
                unclear_removes.remove(&write.request).filter(|_| write.may_be_done || write.running > 0);
            unjudged_elements.extend(unclear.into_iter().flatten().map(|element| (write.key, element)));
            if destroyed.contains(&write.request) && write.entries.len() > 1 {
                unjudged_keys.insert(write.key);
            }
            if let Some(operation) = write.operation {
                let entry = &self.log.histories[write.key].writes[write.entries.start];
                let ended_ns = operation.ended_ns.min(entry.ended_ns());
                self.history.record(Operation { outcome: entry.outcome(), ended_ns, ..operation });
            }
        }
        for (key, element) in unjudged_elements {
            let KeyHistory { writes, final_reads, .. } = &mut self.log.histories[key];
            writes.retain(|write| match &write.change {
                check::Change::Add(added) => *added != element,
                check::Change::Remove { elements, .. } => !elements.contains(&element),
                _ => true,
            });
            for read in final_reads {
                if let Reading::Elements(shown) = &mut read.value {
                    shown.remove(&element);
                }
            }
        }
        for key in unjudged_keys {
            self.log.histories[key] = KeyHistory::new(self.keyspace.name(key), KeyKind::Siblings);
        }
    }
}
