//! The *ledger*: a few keys outside the workload that receive every kind of request, on every kind of value.
//! Their owners write numbered entries, delete them, export them and import them again. Some exports come
//! from another cluster.
//!
//! An import brings back old dots, which the workload's ground truth cannot express. Each key therefore has a
//! single owner that runs one task at a time, and `oracles/versions/ledger.rs` checks only the entries.
//!
//! *Shared* keys have several owners and no imports, so the specification can judge them.

use cartwheel_core::datatype::{Kind, Op};
use cartwheel_core::id::{CallId, RequestId};
use cartwheel_core::import::{Deletes, Homes, Outcome, Target};
use cartwheel_core::listing::ListingReply;
use cartwheel_core::version::{Policy, Siblings, Value};
use cartwheel_core::{
    Answer, ClientError, ClientOp, ClientRequest, Condition, Key, ReadOptions, WriteOptions,
};

use super::Simulator;
use crate::oracles::versions::ledger::Intent;
use crate::report::Feature;
use crate::report::states::State;
use crate::scenario::Span;
use crate::scenario::file::Scenario;
use crate::streams::{Component, Stream, Streams};
use crate::util::node_index::NodeIndex;
use crate::workload::AttemptFailure;
use crate::workload::entries::{self, ENTRIES_MAX};
use crate::world::event_queue::Event;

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

#[derive(Debug)]
struct Owner {
    key: Key,
    kind: Option<Kind>,
    is_shared: bool,
    stream: Stream,
    entries: u8,
    export: Option<Siblings>,
    /// Whether the export comes from another cluster and has not been sent to a node yet.
    is_export_new: bool,
    is_listed: bool,
    step: Step,
    /// The last request, with its node and that node's start count.
    sent: Option<(ClientRequest, NodeIndex, u32)>,
    response: Option<Result<Answer, AttemptFailure>>,
}

#[derive(Debug)]
enum Step {
    Idle,
    Reading(Task),
    /// A write in flight. `features` has a bit for each feature that cannot be inferred from the request.
    Writing {
        features: u64,
    },
    AwaitingReaping {
        until_ns: u64,
    },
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

impl Ledger {
    pub fn new(scenario: &Scenario, streams: Streams) -> Self {
        let shared = entries::shared_keys(scenario);
        let writers = scenario.further.workload.ledger_writers.unwrap_or(0);
        let owner = |((key, kind), client)| Owner {
            is_shared: shared.iter().any(|(other, _)| *other == key),
            key,
            kind,
            stream: streams.stream(Component::Client { client }),
            entries: 0,
            export: None,
            is_export_new: false,
            is_listed: false,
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
            every_ns: scenario.further.workload.ledger_every.map_or(0, Span::ns),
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
        let Some(part) = reply
            .result
            .as_ref()
            .ok()
            .filter(|_| self.listing == Some(reply.call))
        else {
            return;
        };
        for owner in &mut self.owners {
            owner.is_listed |= part.entries.iter().any(|entry| entry.key == owner.key.key());
        }
    }
}

impl Owner {
    fn awaits(&self, call: CallId) -> bool {
        self.sent
            .as_ref()
            .is_some_and(|(request, ..)| request.call == call)
    }
}

impl Simulator<'_> {
    /// Checks for an owner's response, and takes its next step.
    pub fn on_ledger_timer(&mut self, index: usize) {
        let owner = &mut self.ledger.owners[index];
        let is_broken = |(_, node, start): &(ClientRequest, NodeIndex, u32)| {
            self.nodes[*node].starts != *start || !self.nodes[*node].exists
        };
        if let Some((request, node, _)) = owner
            .sent
            .take_if(|sent| owner.response.is_some() || is_broken(sent))
        {
            let result = owner.response.take().unwrap_or(Err(AttemptFailure::Disconnected));
            match (std::mem::replace(&mut owner.step, Step::Idle), result) {
                (Step::Writing { features }, result) => {
                    self.end_ledger_write(index, request, features, &result);
                }
                (Step::Reading(_), Ok(read)) if owner.is_shared => self.write_shared_key(index, node, &read),
                (Step::Reading(task), Ok(read)) => self.finish_ledger_task(index, node, task, &read),
                (Step::Reading(Task::Import(target, Homes::All)), Err(_)) => {
                    self.read_ledger(index, node, Task::Import(target, Homes::Majority));
                }
                _ => {}
            }
        } else if owner.sent.is_none() {
            if !self.queue.is_fault_phase() {
                return;
            }
            self.begin_ledger_task(index);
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
        let import = || {
            let target = status.import_target(&owner.key, process.clock.read(self.queue.now()));
            let homes = target.homes_to_read();
            Task::Import(target, homes)
        };
        let task = match (&owner.step, owner.stream.below(40)) {
            (&Step::AwaitingReaping { until_ns }, _) => {
                let reaped = self
                    .nodes
                    .home_states(&status.cluster().ring, &owner.key)
                    .any(|(_, held)| held.is_empty());
                if !reaped && self.queue.now() < until_ns {
                    return;
                }
                import()
            }
            _ if owner.is_shared => Task::Write,
            _ if std::mem::take(&mut owner.is_listed) => Task::BucketDelete,
            (_, 0) if owner.kind.is_none() => {
                let call = *self.ledger.listing.insert(self.calls.next_id());
                return self.begin_listing(
                    call,
                    node,
                    index as u64 % u64::from(self.scenario.workload.buckets),
                );
            }
            (_, 0..8) if owner.export.is_some() => import(),
            (_, 8..11) if owner.entries < ENTRIES_MAX => {
                let import = import();
                let now = process.clock.read(self.queue.now()).wall;
                owner.export = Some(entries::foreign_export(owner.kind, owner.entries, now));
                owner.is_export_new = true;
                owner.entries += 1;
                import
            }
            (_, 0..16) => Task::Export,
            (_, 16..23) => Task::Delete,
            (_, 23..27) if matches!(owner.kind, Some(Kind::Set | Kind::Map)) => Task::Remove,
            (_, 23..31) => Task::Write,
            _ => {
                let unread = Answer::new(&Siblings::default(), Policy::KeepSiblings, None, Vec::new());
                return self.finish_ledger_task(index, node, Task::Write, &unread);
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
        self.send_ledger_request(index, node, Step::Reading(task), None, ClientOp::Get(options));
    }

    fn finish_ledger_task(&mut self, index: usize, node: NodeIndex, task: Task, read: &Answer) {
        let owner = &mut self.ledger.owners[index];
        let is_found = read.siblings.is_found();
        let condition = if is_found {
            Condition::NotModified(read.context())
        } else {
            Condition::NoneMatch
        };
        let options = WriteOptions {
            condition: (owner.stream.below(5) == 0).then_some(condition),
            ..WriteOptions::default()
        };
        let delete = |options| ClientOp::Put {
            context: read.context(),
            value: Value::Tombstone,
            options,
        };
        let (intent, op, name, feature) = match (task, &owner.export) {
            (Task::Export, _) if is_found => {
                owner.is_export_new = false;
                return owner.export = Some(read.siblings.clone());
            }
            (Task::Delete, _) if is_found => (Intent::Delete, delete(options), None, None),
            (Task::BucketDelete, _) if is_found => (
                Intent::Delete,
                delete(WriteOptions::default()),
                None,
                Some(Feature::BucketDelete),
            ),
            (Task::Remove, _) if owner.entries > 0 => {
                let number = (owner.entries - 1).saturating_sub(owner.stream.below(3) as u8);
                (
                    Intent::Remove(entries::entry(number)),
                    entries::remove(owner.kind, number, None),
                    None,
                    None,
                )
            }
            (Task::Write, _) if owner.entries < ENTRIES_MAX => {
                let number = owner.entries;
                owner.entries += 1;
                let ttl = u32::from(self.scenario.expiry.is_some() && owner.stream.below(3) == 0);
                let op = entries::write(
                    owner.kind,
                    number,
                    read.context(),
                    WriteOptions {
                        ttl: Some(ttl),
                        ..options
                    },
                );
                // All owners use the same request ID for their entry with this number.
                let name = number
                    .is_multiple_of(2)
                    .then_some(RequestId(u128::from(FIRST_CLIENT) << 65 | u128::from(number)));
                (
                    Intent::Write(entries::entry(number)),
                    op,
                    name,
                    name.map(|_| Feature::SharedName),
                )
            }
            (Task::Import(target, homes), Some(export)) => {
                let deletes = if owner.stream.below(2) == 0 {
                    Deletes::Keep
                } else {
                    Deletes::Undo
                };
                let (outcome, Some(siblings)) = target.decide(export, (read, homes), deletes) else {
                    return;
                };
                let op = ClientOp::Merge {
                    siblings,
                    options: WriteOptions::default(),
                };
                let intent = if std::mem::take(&mut owner.is_export_new) && outcome == Outcome::Imported {
                    Intent::ForeignImport(entries::of(export))
                } else if self.oracle.has_rival_rings()
                    && matches!(outcome, Outcome::Imported | Outcome::Undeleted)
                {
                    Intent::DoubtfulImport(entries::of(export), outcome)
                } else {
                    Intent::Import(entries::of(export), outcome)
                };
                (
                    intent,
                    op,
                    None,
                    (outcome == Outcome::Undeleted).then_some(Feature::Undelete),
                )
            }
            _ => return,
        };
        let key = owner.key.clone();
        if let Intent::ForeignImport(_) = intent {
            self.note_state(node, State::ForeignKeyImported, None);
        }
        self.inform(|oracle, snapshot| oracle.ledger.on_write(snapshot, &key, read, intent, &op));
        self.send_ledger_request(
            index,
            node,
            Step::Writing {
                features: feature.map_or(0, Feature::bit),
            },
            name,
            op,
        );
    }

    /// Deletes a shared key, or writes or removes one of a few entries, so that the owners' requests conflict.
    fn write_shared_key(&mut self, index: usize, node: NodeIndex, read: &Answer) {
        let Owner { kind, stream, .. } = &mut self.ledger.owners[index];
        let number = stream.below(10) as u8;
        let options = WriteOptions {
            ttl: Some(0),
            ..WriteOptions::default()
        };
        let op = match stream.below(8) {
            0 | 1 if read.siblings.is_found() => ClientOp::Put {
                context: read.context(),
                value: Value::Tombstone,
                options,
            },
            2 | 3 if read.siblings.is_found() && *kind != Some(Kind::Counter) => {
                entries::remove(*kind, number, Some(read.context()))
            }
            2 | 3 if *kind == Some(Kind::Counter) => ClientOp::Update {
                op: Op::Counter(-(entries::entry(number) as i64)),
                context: None,
                options,
            },
            _ => entries::write(*kind, number, read.context(), options),
        };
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
            self.oracle.log_acknowledgement(&sent.key, answer);
        }
        let is_first = features & Feature::RepeatedName.bit() == 0;
        let repeats = is_first && (result.is_err() || self.ledger.owners[index].stream.below(20) == 0);
        if result
            .as_ref()
            .map_or_else(AttemptFailure::is_maybe_done, |_| repeats)
        {
            self.oracle.ledger.on_unknown_outcome(&sent.key);
        }
        if repeats && let Some(node) = self.draw_ledger_node(index) {
            let step = Step::Writing {
                features: features | Feature::RepeatedName.bit(),
            };
            self.send_ledger_request(index, node, step, Some(sent.request), sent.op);
        } else if result.is_ok() {
            self.oracle.ledger.on_acknowledged(&sent.key);
            self.meter.features.note_key(sent.key, features);
            let owner = &mut self.ledger.owners[index];
            if matches!(
                sent.op,
                ClientOp::Put {
                    value: Value::Tombstone,
                    ..
                }
            ) && owner.export.is_some()
                && owner.stream.below(2) == 0
            {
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
        name: Option<RequestId>,
        op: ClientOp,
    ) {
        let owner = &mut self.ledger.owners[index];
        let call = self.calls.next_id();
        let request = name.unwrap_or(RequestId(u128::from(FIRST_CLIENT) << 64 | u128::from(call.0)));
        let request = ClientRequest {
            call,
            request,
            key: owner.key.clone(),
            op,
            timeout: None,
        };
        owner.step = step;
        owner.sent = Some((request.clone(), node, self.nodes[node].starts));
        self.queue.schedule(
            0,
            Event::Request {
                node,
                request: Box::new(request),
            },
        );
    }
}
