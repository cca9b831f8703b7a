//! The *ledger*: a few keys outside the workload that receive every kind of request, on every kind of value.
//! Their owners write numbered entries, delete them, export them and import them again. Some exports come
//! from another cluster.
//!
//! An import brings back old dots, which the workload's ground truth cannot express. Each key therefore has a
//! single owner that runs one task at a time, and `oracles/versions/ledger.rs` checks only the entries.
//!
//! *Shared* keys have several owners and no imports, so the specification can judge them.

use cartwheel_check::Skip;
use cartwheel_core::datatype::{Kind, Op};
use cartwheel_core::id::{CallId, RequestId};
use cartwheel_core::import::{Deletes, Homes, Outcome, Target};
use cartwheel_core::listing::ListingReply;
use cartwheel_core::version::{Policy, Siblings, Value};
use cartwheel_core::{
    Answer, ClientError, ClientOp, ClientRequest, Condition, Key, ReadOptions, WriteOptions,
};

use super::Simulator;
use super::clients::listings;
use crate::oracles::Oracle;
use crate::oracles::versions::ledger::Intent;
use crate::report::Feature;
use crate::report::states::State;
use crate::scenario::file::ScenarioFile;
use crate::scenario::{KindSpec, Span};
use crate::streams::{Component, Stream, Streams};
use crate::util::index::NodeIndex;
use crate::workload::AttemptFailure;
use crate::workload::changes::padded;
use crate::workload::entries::{self, ENTRIES_MAX};
use crate::world::event_queue::Event;

/// How often an owner checks for its response.
const POLL_NS: u64 = 10_000_000;
/// The maximum wait of an owner that wants to import right after a reap.
const REAPING_WAIT_NS: u64 = 3_000_000_000;
/// The number of the first owner. The workload's clients have lower numbers.
const FIRST_CLIENT: u32 = 1 << 30;

#[derive(Debug)]
pub(crate) struct Ledger {
    owners: Vec<Owner>,
    every_ns: u64,
    /// The current listing. Owners delete their keys if it returns them, as `cartwheel bucket delete` does.
    listing: Option<CallId>,
}

/// A client that works on one key.
#[derive(Debug)]
struct Owner {
    key: Key,
    /// The key's data type, or `None` for plain values.
    kind: Option<Kind>,
    is_shared: bool,
    stream: Stream,
    /// The number of entries created so far.
    entries: u8,
    export: Option<Siblings>,
    /// Whether the export comes from another cluster and has not been sent to a node yet.
    is_export_new: bool,
    /// Whether the ledger's listing has returned the key, which the owner has yet to delete.
    is_listed: bool,
    /// Whether the last entry has a time to live.
    may_expire: bool,
    step: Step,
    sent: Option<SentRequest>,
    response: Option<Result<Answer, AttemptFailure>>,
}

#[derive(Debug)]
struct SentRequest {
    request: ClientRequest,
    node: NodeIndex,
    /// The node's start count when the request was sent.
    start: u32,
}

#[derive(Debug)]
enum Step {
    Idle,
    /// The get with which a task begins is in flight.
    Reading(Task),
    /// A write in flight. `features` has a bit for each feature that cannot be inferred from the request.
    Writing {
        features: u64,
    },
    /// A touch is in flight. It prolongs only entries that may expire anyway, so its outcome changes no claim.
    Touching,
    /// The owner has deleted its key, and imports it again once a home has no tombstone, or at `until_ns`.
    AwaitingReaping {
        until_ns: u64,
    },
}

/// What an owner does next.
#[derive(Clone, Copy)]
enum Choice {
    ListBucket,
    DeleteListedKey,
    Import,
    ImportOnceReaped {
        until_ns: u64,
    },
    ImportFromOtherCluster,
    Export,
    Delete,
    Remove,
    Touch,
    Write,
    /// A write without a preceding get, and so with an empty context.
    BlindWrite,
}

#[derive(Debug)]
enum Task {
    Write,
    Remove,
    Delete,
    BucketDelete,
    Export,
    Import(Target, Homes),
}

/// The write with which a task ends.
struct PlannedWrite {
    intent: Intent,
    op: ClientOp,
    /// The request ID, or `None` for a unique one.
    id: Option<RequestId>,
    /// A feature that cannot be inferred from the request.
    feature: Option<Feature>,
}

impl PlannedWrite {
    fn new(intent: Intent, op: ClientOp) -> Self {
        Self {
            intent,
            op,
            id: None,
            feature: None,
        }
    }

    fn delete(read: &Answer, options: WriteOptions) -> Self {
        Self::new(Intent::Delete, read.delete(options))
    }
}

impl Ledger {
    pub fn new(scenario: &ScenarioFile, streams: Streams) -> Self {
        let shared = entries::shared_keys(scenario);
        let writers = scenario.workload.ledger_writers.unwrap_or(0);
        let owner = |((key, kind), client)| Owner {
            is_shared: shared.iter().any(|(other, _)| *other == key),
            key,
            kind,
            stream: streams.stream(Component::Client { client }),
            entries: 0,
            export: None,
            is_export_new: false,
            is_listed: false,
            may_expire: false,
            step: Step::Idle,
            sent: None,
            response: None,
        };

        let keys = entries::keys(scenario)
            .into_iter()
            .chain((0..writers).flat_map(|_| shared.clone()));
        let owners = keys.zip(FIRST_CLIENT..).map(owner).collect();
        Self {
            owners,
            every_ns: scenario.workload.ledger_every.map_or(0, Span::ns),
            listing: None,
        }
    }

    pub fn keys(&self) -> impl Iterator<Item = &Key> {
        self.owners.iter().map(|owner| &owner.key)
    }

    pub fn is_quiet(&self) -> bool {
        self.owners.iter().all(|owner| owner.sent.is_none())
    }

    pub fn awaits(&self, call: CallId) -> bool {
        self.owners.iter().any(|owner| owner.awaits(call))
    }

    pub fn on_response(&mut self, call: CallId, result: Option<Result<Answer, ClientError>>) {
        if let Some(owner) = self.owners.iter_mut().find(|owner| owner.awaits(call)) {
            owner.response = Some(AttemptFailure::of(result, true));
        }
    }

    pub fn on_listing(&mut self, reply: &ListingReply) {
        if self.listing != Some(reply.call) {
            return;
        }
        let Ok(part) = &reply.result else { return };

        for owner in &mut self.owners {
            owner.is_listed |= part.entries.iter().any(|entry| entry.key == owner.key.key());
        }
    }
}

impl Owner {
    fn awaits(&self, call: CallId) -> bool {
        self.sent.as_ref().is_some_and(|sent| sent.request.call == call)
    }

    fn choose(&mut self) -> Choice {
        // Every choice consumes one number of the stream, even if it is forced.
        let roll = self.stream.below(40);
        if let Step::AwaitingReaping { until_ns } = self.step {
            return Choice::ImportOnceReaped { until_ns };
        }
        if self.is_shared {
            return Choice::Write;
        }
        if self.is_listed {
            return Choice::DeleteListedKey;
        }
        if self.may_expire && roll % 2 == 1 {
            return Choice::Touch;
        }
        if roll == 0 && self.kind.is_none() {
            return Choice::ListBucket;
        }

        // An export stands in for an import that is not possible now, and a write for a removal.
        match roll {
            0..8 if self.export.is_some() => Choice::Import,
            8..11 if self.entries < ENTRIES_MAX => Choice::ImportFromOtherCluster,
            0..16 => Choice::Export,
            16..23 => Choice::Delete,
            23..27 if matches!(self.kind, Some(Kind::Set | Kind::Map)) => Choice::Remove,

            23..31 => Choice::Write,
            _ => Choice::BlindWrite,
        }
    }

    /// Draws the options of a write. One in five is conditional on the key being unchanged since `read`.
    fn draw_options(&mut self, read: &Answer) -> WriteOptions {
        let condition = if read.siblings.is_found() {
            Condition::NotModified(read.context())
        } else {
            Condition::NoneMatch
        };
        WriteOptions {
            condition: self.stream.one_in(5).then_some(condition),
            ..WriteOptions::default()
        }
    }

    /// Plans the removal of one of the last three entries.
    fn plan_removal(&mut self) -> PlannedWrite {
        let number = (self.entries - 1).saturating_sub(self.stream.below(3) as u8);
        let op = entries::remove(self.kind, number, None);
        PlannedWrite::new(Intent::Remove(entries::entry(number)), op)
    }

    fn plan_entry(
        &mut self,
        scenario: &ScenarioFile,
        read: &Answer,
        mut options: WriteOptions,
    ) -> PlannedWrite {
        let number = self.entries;
        self.entries += 1;

        self.may_expire = scenario.expiry.is_some() && self.stream.one_in(3);
        options.ttl = Some(u32::from(self.may_expire));
        let op = entries::write(self.kind, number, read.context(), options);
        let mut write = PlannedWrite::new(Intent::Write(entries::entry(number)), op);

        if number.is_multiple_of(2) {
            // All owners use the same request ID for their entry with this number. The extra shift keeps it
            // apart from the unique IDs of `send_ledger_request`.
            write.id = Some(RequestId(u128::from(FIRST_CLIENT) << 65 | u128::from(number)));
            write.feature = Some(Feature::SharedName);
        }
        write
    }

    /// Plans the import of the owner's export. Returns `None` if the node refuses, or has nothing to merge.
    fn plan_import(
        &mut self,
        oracle: &Oracle,
        target: &Target,
        read: &Answer,
        homes: Homes,
    ) -> Option<PlannedWrite> {
        if !target.is_ready() {
            return None;
        }

        let export = self.export.as_ref()?;
        let deletes = if self.stream.one_in(2) {
            Deletes::Keep
        } else {
            Deletes::Undo
        };
        let (outcome, siblings) = target.decide(export, (read, homes), deletes);
        let op = ClientOp::Merge {
            siblings: siblings?,
            options: WriteOptions::default(),
        };

        let is_new = std::mem::take(&mut self.is_export_new);
        let entries = entries::of(export);
        let intent = match outcome {
            Outcome::Imported if is_new => Intent::ForeignImport(entries),
            Outcome::Imported | Outcome::Undeleted if oracle.checks.overlap.is_contested() => {
                Intent::DoubtfulImport(entries, outcome)
            }
            _ => Intent::Import(entries, outcome),
        };
        Some(PlannedWrite {
            feature: (outcome == Outcome::Undeleted).then_some(Feature::Undelete),
            ..PlannedWrite::new(intent, op)
        })
    }
}

impl Simulator<'_> {
    /// Checks for an owner's response, and takes its next step.
    pub fn on_ledger_timer(&mut self, index: usize) {
        let owner = &self.ledger.owners[index];
        if let Some(sent) = &owner.sent {
            let process = &self.nodes[sent.node];
            let is_broken = process.starts != sent.start || !process.exists;
            if owner.response.is_some() || is_broken {
                self.end_ledger_request(index);
            }
        } else if self.queue.is_fault_phase() {
            self.begin_ledger_task(index);
        } else {
            return;
        }

        let owner = &mut self.ledger.owners[index];
        let pause_ns = if let Step::Idle = owner.step {
            owner.stream.between(0, self.ledger.every_ns.saturating_mul(2))
        } else {
            0
        };
        self.queue
            .schedule(pause_ns.max(POLL_NS), Event::Ledger { owner: index });
    }

    /// Continues the task of an owner whose request has a response, or has lost its node.
    fn end_ledger_request(&mut self, index: usize) {
        let owner = &mut self.ledger.owners[index];
        let Some(SentRequest { request, node, .. }) = owner.sent.take() else {
            return;
        };
        let result = owner.response.take().unwrap_or(Err(AttemptFailure::Disconnected));
        let step = std::mem::replace(&mut owner.step, Step::Idle);

        match (step, result) {
            (Step::Writing { features }, result) => self.end_ledger_write(index, request, features, &result),
            (Step::Reading(_), Ok(read)) if owner.is_shared => self.write_shared_key(index, node, &read),
            (Step::Reading(task), Ok(read)) => self.finish_ledger_task(index, node, task, &read),
            (Step::Reading(Task::Import(target, Homes::All)), Err(_)) => {
                self.read_ledger(index, node, Task::Import(target, Homes::Majority));
            }
            _ => {}
        }
    }

    fn draw_ledger_node(&mut self, index: usize) -> Option<NodeIndex> {
        let serving = self.nodes.serving();
        serving
            .get(self.ledger.owners[index].stream.index(serving.len().max(1)))
            .copied()
    }

    fn begin_ledger_task(&mut self, index: usize) {
        let Some(node) = self.draw_ledger_node(index) else {
            return;
        };
        let owner = &mut self.ledger.owners[index];
        let process = &self.nodes[node];
        let Some(status) = process.status() else { return };

        let choice = owner.choose();
        let import = || {
            let target = status.import_target(&owner.key, process.clock.read(self.queue.now()));
            let homes = target.homes_to_read();
            Task::Import(target, homes)
        };

        let task = match choice {
            Choice::ImportOnceReaped { until_ns } => {
                let mut states = self.nodes.home_states(&status.cluster().ring, &owner.key);
                let is_reaped = states.any(|(_, held)| held.is_empty());
                if !is_reaped && self.queue.now() < until_ns {
                    return;
                }
                import()
            }
            Choice::DeleteListedKey => {
                owner.is_listed = false;
                Task::BucketDelete
            }
            Choice::ListBucket => {
                let call = self.calls.next_id();
                self.ledger.listing = Some(call);
                let bucket = index as u64 % u64::from(self.scenario.workload.buckets);
                self.begin_listing(call, node, listings::query(self.scenario, bucket), None);
                return;
            }
            Choice::Import => import(),
            Choice::ImportFromOtherCluster => {
                let import = import();
                let now = process.clock.read(self.queue.now()).wall;
                owner.export = Some(entries::foreign_export(owner.kind, owner.entries, now));
                owner.is_export_new = true;
                owner.entries += 1;
                import
            }
            Choice::Export => Task::Export,
            Choice::Delete => Task::Delete,
            Choice::Remove => Task::Remove,
            Choice::Touch => {
                let options = WriteOptions {
                    ttl: Some(3),
                    ..WriteOptions::default()
                };
                self.send_ledger_request(index, node, Step::Touching, None, ClientOp::Touch(options));
                return;
            }
            Choice::Write => Task::Write,
            Choice::BlindWrite => {
                let unread = Answer::new(&Siblings::default(), Policy::KeepSiblings, None, Vec::new());
                self.finish_ledger_task(index, node, Task::Write, &unread);
                return;
            }
        };
        self.read_ledger(index, node, task);
    }

    fn read_ledger(&mut self, index: usize, node: NodeIndex, task: Task) {
        let options = match task {
            Task::Write | Task::Remove | Task::Delete => ReadOptions::default(),
            Task::BucketDelete | Task::Export => Homes::Majority.read_options(),
            Task::Import(_, homes) => homes.read_options(),
        };
        let get = ClientOp::Get(ReadOptions {
            is_for_write: true,
            ..options
        });
        self.send_ledger_request(index, node, Step::Reading(task), None, get);
    }

    fn finish_ledger_task(&mut self, index: usize, node: NodeIndex, task: Task, read: &Answer) {
        let owner = &mut self.ledger.owners[index];
        let is_found = read.siblings.is_found();
        let options = owner.draw_options(read);
        let write = match task {
            Task::Export if is_found => {
                owner.is_export_new = false;
                owner.export = Some(read.siblings.clone());
                None
            }
            Task::Delete if is_found => Some(PlannedWrite::delete(read, options)),
            Task::BucketDelete if is_found => Some(PlannedWrite {
                feature: Some(Feature::BucketDelete),
                ..PlannedWrite::delete(read, WriteOptions::default())
            }),
            Task::Remove if owner.entries > 0 => Some(owner.plan_removal()),
            Task::Write if owner.entries < ENTRIES_MAX => {
                Some(owner.plan_entry(self.scenario, read, options))
            }
            Task::Import(target, homes) => owner.plan_import(&self.oracle, &target, read, homes),
            _ => None,
        };
        let Some(write) = write else { return };

        let key = owner.key.clone();
        if let Intent::DoubtfulImport(..) = write.intent {
            self.oracle.findings.skip(Skip::ClusterChanged);
        }
        if let Intent::ForeignImport(_) = write.intent {
            self.note_state(node, State::ForeignKeyImported, None);
        }
        self.inform(|oracle, snapshot| {
            oracle
                .checks
                .ledger
                .on_write(snapshot, &key, read, write.intent, &write.op);
        });

        let features = write.feature.map_or(0, Feature::bit);
        self.send_ledger_request(index, node, Step::Writing { features }, write.id, write.op);
    }

    /// Deletes a shared key, or writes, changes or removes one of a few entries, so that the owners' requests
    /// conflict.
    fn write_shared_key(&mut self, index: usize, node: NodeIndex, read: &Answer) {
        let Owner { kind, stream, .. } = &mut self.ledger.owners[index];
        let number = stream.below(10) as u8;
        let context = (!stream.one_in(3)).then(|| read.context());
        let options = WriteOptions {
            ttl: Some(0),
            ..WriteOptions::default()
        };

        let mut op = match (stream.below(8), *kind) {
            (0, _) if read.siblings.is_found() => match context {
                Some(context) => ClientOp::Put {
                    context,
                    value: Value::Tombstone,
                    options,
                },
                None => read.delete(options),
            },
            (1 | 2, Some(Kind::Counter)) => ClientOp::Update {
                op: Op::Counter(-entries::weight(number)),
                context: None,
                options,
            },
            (1 | 2, _) if read.siblings.is_found() => entries::remove(*kind, number, context),
            (3 | 4, Some(Kind::Map)) => entries::change_field(number, context),
            _ => entries::write(*kind, number, read.context(), options),
        };

        // Where the workload has large data types, these are large too.
        if let ClientOp::Update { op, .. } = &mut op
            && matches!(self.scenario.workload.kind, KindSpec::DataTypes { .. })
        {
            *op = padded(op.clone(), self.scenario.workload.value_bytes);
        }
        self.send_ledger_request(index, node, Step::Writing { features: 0 }, None, op);
    }

    /// Handles the result of a write. It is retried once with the same request ID if it failed, and sometimes
    /// also on success, as if the response had been lost.
    fn end_ledger_write(
        &mut self,
        index: usize,
        sent: ClientRequest,
        features: u64,
        result: &Result<Answer, AttemptFailure>,
    ) {
        if let Ok(answer) = result {
            self.oracle.checks.change_logs.on_acknowledged(&sent.key, answer);
        }

        let is_first = features & Feature::RepeatedName.bit() == 0;
        let retries = is_first && (result.is_err() || self.ledger.owners[index].stream.one_in(20));
        let is_outcome_unknown = match result {
            Ok(_) => retries,
            Err(failure) => failure.is_maybe_done(),
        };
        if is_outcome_unknown {
            self.oracle.checks.ledger.on_unknown_outcome(&sent.key);
        }

        if retries && let Some(node) = self.draw_ledger_node(index) {
            let step = Step::Writing {
                features: features | Feature::RepeatedName.bit(),
            };
            self.send_ledger_request(index, node, step, Some(sent.request), sent.op);
        } else if result.is_ok() {
            self.oracle.checks.ledger.on_acknowledged(&sent.key);
            self.meter.features.note_key(sent.key, features);

            let owner = &mut self.ledger.owners[index];
            let is_delete = matches!(&sent.op, ClientOp::Put { value, .. } if *value == Value::Tombstone);
            if is_delete && owner.export.is_some() && owner.stream.one_in(2) {
                owner.step = Step::AwaitingReaping {
                    until_ns: self.queue.now() + REAPING_WAIT_NS,
                };
            }
        }
    }

    fn send_ledger_request(
        &mut self,
        index: usize,
        node: NodeIndex,
        step: Step,
        id: Option<RequestId>,
        op: ClientOp,
    ) {
        let owner = &mut self.ledger.owners[index];
        let call = self.calls.next_id();
        let request = id.unwrap_or(RequestId(u128::from(FIRST_CLIENT) << 64 | u128::from(call.0)));
        let request = ClientRequest {
            call,
            request,
            key: owner.key.clone(),
            op,
            timeout: None,
        };

        owner.step = step;
        owner.sent = Some(SentRequest {
            request: request.clone(),
            node,
            start: self.nodes[node].starts,
        });
        self.queue.schedule(
            0,
            Event::Request {
                node,
                request: Box::new(request),
            },
        );
    }
}
