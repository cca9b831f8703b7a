//! Applies steps to real records, and tells the specification what each client and node had seen.

use std::sync::Arc;
use std::time::Duration;

use cartwheel_core::datatype::{Mutation, RemovedCounts};
use cartwheel_core::id::{NodeId, RequestId, StoreId};
use cartwheel_core::replica::{Write, WriteContent};
use cartwheel_core::time::WallTime;
use cartwheel_core::version::{Actor, Context, Expiry, Policy, Pruning, RECEIPTS_MAX, Siblings, Value};
use cartwheel_core::{Answer, ClientOp, KeptIds, Limits, Record, Stamp, Update, WriteOptions};
use cartwheel_spec::{Action, History, Seen};

use crate::steps::{CLIENTS, Ending, FALLBACK, HOMES, Setup, Source, Step, Subject, What};
use crate::{growth, reading, requests};

/// Each step takes a millisecond, starting in 2026.
const TICK: u64 = 1_000;
const START: u64 = 1_770_000_000_000_000;
const TTL_MAX: u64 = 30;

#[derive(Debug)]
pub struct Failure {
    /// Failures of the same kind probably share a cause.
    pub kind: String,
    pub text: String,
}

#[derive(Clone, Default)]
struct Node {
    record: Option<Record>,
    /// The writes that the node knows about.
    knows: Seen,
    boot: u64,
}

#[derive(Clone, Default)]
struct Read {
    context: Context,
    seen: Seen,
    /// Known only to a node that has read the key itself.
    counts: Option<RemovedCounts>,
}

#[derive(Clone)]
struct Request {
    name: u128,
    action: Action,
    content: WriteContent,
    read: Option<Read>,
    ttl: Option<u64>,
    retries: u32,
}

pub struct World {
    setup: Setup,
    nodes: [Node; HOMES + 1],
    reads: [Read; CLIENTS],
    requests: [Option<Request>; CLIENTS],
    history: History,
    now: u64,
    is_away: bool,
    /// How often a node has started without an actor, after a restart or a handoff.
    starts: usize,
    unread_deletes: usize,
    keeps_expiries: bool,
    limits: Limits,
}

impl World {
    pub fn new(setup: Setup) -> Self {
        let mut history = History::default();
        history.has_one_value =
            matches!(setup.subject, Subject::Values(policy) if policy != Policy::KeepSiblings);
        history.names_remembered = setup.request_ids_max;
        history.logs_requests = setup.steps_without_logs == 0;
        history.retries_remembered = setup.retries_max;
        history.receipts_remembered = RECEIPTS_MAX;
        let mut limits = Limits::default();
        limits.request_ids_max = setup.request_ids_max;
        limits.retries_max = setup.retries_max;
        Self {
            setup,
            nodes: Default::default(),
            reads: Default::default(),
            requests: Default::default(),
            history,
            now: START,
            is_away: false,
            starts: HOMES + 1,
            unread_deletes: 0,
            keeps_expiries: false,
            limits,
        }
    }

    pub fn play(&mut self, step: &Step) -> Result<(), Failure> {
        self.now += TICK;
        let is_away = self.is_away;
        let up = |node: usize| if is_away && node == HOMES - 1 { 0 } else { node };
        match *step {
            Step::Read { client, at } => self.reads[client] = self.read(up(at)),
            Step::Write {
                client,
                at,
                what,
                context,
                ttl,
            } => {
                let read = match context {
                    Source::None => None,
                    Source::LastRead => Some(self.reads[client].clone()),
                    Source::NewRead => Some(self.read(up(at))),
                };
                self.requests[client] = Some(self.write(up(at), what, read, ttl));
            }
            Step::Retry { client, at } => {
                let Some(request) = &mut self.requests[client] else {
                    return Ok(());
                };
                request.retries += 1;
                let request = request.clone();
                self.execute(up(at), &request, if client > 0 { request.retries } else { 0 });
            }
            Step::Touch {
                at,
                ttl,
                is_everywhere,
            } => self.touch(up(at), ttl, is_everywhere),
            Step::KeepExpiries => self.keeps_expiries = true,
            Step::ForgetTotals => self.limits.totals_kept = 0,
            Step::Sync { from, to } => self.sync(up(from), up(to)),
            Step::Sweep { at } => self.sweep(up(at)),
            Step::Stamp { at } => self.stamp(up(at)),
            Step::Restart { at } => {
                self.nodes[at].boot += 1;
                self.starts += 1;
            }
            Step::HandOver => {
                (0..HOMES).for_each(|home| self.sync(FALLBACK, up(home)));
                self.nodes[FALLBACK] = Node {
                    boot: self.nodes[FALLBACK].boot,
                    ..Node::default()
                };
                self.starts += 1;
            }
            Step::Reap => self.reap(),
            Step::Empty { by } => self.empty(by)?,
            Step::Away(is_away) => {
                self.empty(Ending::Delete)?;
                self.is_away = is_away;
                // The specification has forgotten the writes that the node still has, so it must not build on
                // them.
                if !is_away {
                    self.sync(0, HOMES - 1);
                }
            }
        }
        self.check()
    }

    fn policy(&self) -> Policy {
        match self.setup.subject {
            Subject::Values(policy) => policy,
            Subject::DataType(_) => Policy::KeepSiblings,
        }
    }

    pub fn state(&self, node: usize) -> Siblings {
        self.nodes[node]
            .record
            .as_ref()
            .map(|record| record.siblings.clone())
            .unwrap_or_default()
    }

    fn read(&self, at: usize) -> Read {
        let state = self.state(at).expired(WallTime(self.now));
        let answer =
            Answer::new(&state, Policy::KeepSiblings, None, Vec::new()).shown_to_client(RequestId(0));
        let ClientOp::Put { context, options, .. } = answer.delete(WriteOptions::default()) else {
            unreachable!("a delete is a put")
        };
        Read {
            context,
            counts: options
                .read_counts
                .filter(|_| (self.now / TICK).is_multiple_of(2)),
            seen: self.nodes[at].knows.clone(),
        }
    }

    fn apply(&mut self, at: usize, update: &Update) {
        if let Ok((record, _)) = update.apply_within(self.nodes[at].record.as_ref(), &self.limits) {
            self.nodes[at].record = record;
        }
    }

    fn merge(&mut self, at: usize, siblings: Siblings) {
        if !siblings.is_empty() {
            let merge = Update::Merge {
                siblings,
                hint_home: None,
                policy: self.policy(),
                writer: None,
            };
            self.apply(at, &merge);
        }
    }

    fn touch(&mut self, at: usize, ttl: u64, is_everywhere: bool) {
        if is_everywhere {
            self.sync_all();
        }

        let until = self.now + ttl * TICK;
        let state = self.state(at);
        let read = state.expired(WallTime(self.now));
        let values = read
            .versions()
            .iter()
            .filter(|version| version.value != Value::Tombstone);
        let found = Vec::from_iter(values.map(|version| version.request.0));
        self.history.touch(&found, self.now, until, is_everywhere);
        self.merge(at, state.renewed(WallTime(self.now), Expiry(WallTime(until))));

        if is_everywhere {
            self.sync_all();
        }
    }

    /// Returns the expiry that a read at the node shows for its data type, if it has one that expires.
    fn expiry_of_data_type(&self, at: usize) -> Option<u64> {
        let read = self.state(at).expired(WallTime(self.now));
        let values = read
            .versions()
            .iter()
            .filter(|version| matches!(version.value, Value::DataType(_)));
        Some(values.map(|version| version.expiry).max()?.time()?.0)
    }

    fn sync(&mut self, from: usize, to: usize) {
        self.merge(to, self.state(from));
        let known = self.nodes[from].knows.clone();
        self.nodes[to].knows.union_with(&known);
    }

    fn sweep(&mut self, at: usize) {
        self.apply(
            at,
            &Update::Expire {
                now: WallTime(self.now),
                policy: self.policy(),
            },
        );
    }

    fn stamp(&mut self, at: usize) {
        let stamp = Stamp::new(
            self.state(at).digest(),
            1,
            WallTime(1),
            Duration::from_secs(604_800),
        );
        self.apply(at, &Update::Stamp { stamp, valid_from: 1 });
    }

    fn write(&mut self, at: usize, what: What, read: Option<Read>, ttl: Option<u64>) -> Request {
        let name = u128::from(self.now);
        let (action, content) = match (what, self.setup.subject) {
            (What::Delete, _) => (Action::Delete, Value::Tombstone.into()),
            (What::Usual(choice), Subject::DataType(kind)) => {
                let (action, op) = requests::change(kind, choice, self.now / TICK);
                let context = read.as_ref().map(|read| read.context.clone());
                (action, WriteContent::Changed(Arc::new(Mutation { op, context })))
            }
            (What::Usual(_) | What::Put, _) => (Action::Put, Value::Data(name.to_string().into()).into()),
        };
        let request = Request {
            name,
            action,
            content,
            read,
            ttl,
            retries: 0,
        };
        self.execute(at, &request, 0);
        request
    }

    fn execute(&mut self, at: usize, request: &Request, attempt: u32) {
        let id = RequestId(request.name);
        let is_change = matches!(request.action, Action::Change(..));
        let context = request
            .read
            .clone()
            .filter(|_| !is_change)
            .unwrap_or_default()
            .context;
        let expires = request.ttl.map(|ttl| self.now + ttl * TICK);
        let keeps_expiry = self.keeps_expiries && is_change && expires.is_none();
        let kept = self.expiry_of_data_type(at).filter(|_| keeps_expiry);
        let write = Write {
            request: id,
            context: context.with_attempt(id, attempt),
            value: request.content.clone(),
            written_at: WallTime(self.now),
            expiry: expires.map_or(Expiry::NEVER, |time| Expiry(WallTime(time))),
            was_forwarded: false,
            expiry_cutoff: None,
            read_counts: request
                .read
                .as_ref()
                .filter(|_| !is_change)
                .and_then(|read| read.counts.clone()),
            is_exact: true,
            condition: None,
            keeps_expiry,
        };
        let number = at as u64 + 1;
        let boot = self.nodes[at].boot + 1;
        let last_dot = |node: &Node| node.record.as_ref().and_then(|record| record.last_dot);
        let dot_before = last_dot(&self.nodes[at]);
        let has_logs = (self.now - START) / TICK >= self.setup.steps_without_logs;
        let update = Update::Coordinate {
            write: Arc::new(write),
            earlier_dot: None,
            new_actor: Actor {
                node: NodeId(number),
                store: StoreId(number),
                boot,
                sequence: self.now / TICK,
            },
            continuous_since: boot,
            past_entries_max: 256,
            pruning: Pruning::Always,
            hint_home: None,
            policy: self.policy(),
            flaw: None,
            bytes_max: None,
            kept_ids: has_logs.then_some(KeptIds::Logged(None)),
            writer: None,
        };
        self.apply(at, &update);
        if last_dot(&self.nodes[at]) == dot_before {
            return;
        }

        let mut write = cartwheel_spec::Write::new(request.name, request.action.clone(), self.now);
        write.attempt = attempt;
        write.expires = expires.or(kept);
        let knows = &mut self.nodes[at].knows;
        let seen = request.read.as_ref().map(|read| read.seen.clone());
        if is_change {
            write.base = knows.clone();
            write.seen = seen.unwrap_or_else(|| knows.clone());
        } else {
            write = write.after(seen.unwrap_or_default());
            knows.union_with(&write.seen);
        }
        knows.grow_and_insert(self.history.push(write));
    }

    /// Real nodes also wait until no request for the key is in flight.
    fn reap(&mut self) {
        let state = self.state(0);
        let agrees = |node: usize| self.state(node).is_same_set(&state);
        if !state.is_found() && (0..HOMES).all(agrees) && self.state(FALLBACK).is_empty() {
            self.nodes.iter_mut().for_each(|node| node.record = None);
            self.forget_history();
        }
    }

    fn forget_history(&mut self) {
        self.history.clear();
        self.requests = Default::default();
        self.nodes.iter_mut().for_each(|node| node.knows.clear());
        self.reads.iter_mut().for_each(|read| read.seen.clear());
    }

    fn sync_all(&mut self) {
        let up: Vec<usize> = (1..=FALLBACK)
            .filter(|&node| !self.is_away || node != HOMES - 1)
            .collect();
        // A merge can drop an earlier attempt, and then forget its retry. The second round fetches it again.
        for _ in 0..2 {
            up.iter().for_each(|&node| self.sync(node, 0));
            up.iter().for_each(|&node| self.sync(0, node));
        }
    }

    fn empty(&mut self, by: Ending) -> Result<(), Failure> {
        self.sync_all();
        let at = (self.now / TICK % 2) as usize;
        let has_plain_value = self
            .history
            .writes()
            .iter()
            .any(|write| write.action == Action::Put);
        let read = Some(self.read(at));
        // A data type update does not supersede sibling tombstones.
        let is_change =
            matches!((by, self.setup.subject), (Ending::Expiry, Subject::DataType(_))) && !has_plain_value;
        let deletes = self
            .history
            .writes()
            .iter()
            .filter(|write| write.action == Action::Delete)
            .count();
        self.unread_deletes = if is_change {
            self.unread_deletes + deletes
        } else {
            0
        };
        match by {
            // A data type update does not supersede a plain sibling either.
            Ending::Expiry if has_plain_value => self.write(at, What::Put, read, Some(1)),
            Ending::Expiry => self.write(at, What::Usual(0), read, Some(1)),
            Ending::Delete | Ending::DeleteAndPause => self.write(at, What::Delete, read, None),
        };
        self.sync_all();
        if matches!(by, Ending::DeleteAndPause) {
            (0..HOMES - usize::from(self.is_away)).for_each(|home| self.stamp(home));
        }
        self.now += TTL_MAX * TICK;
        self.check()?;
        self.forget_history();
        Ok(())
    }

    fn check(&self) -> Result<(), Failure> {
        let merge = |all: Siblings, node| all.merge(&self.state(node), self.policy());
        let all = (0..=FALLBACK)
            .fold(Siblings::default(), merge)
            .expired(WallTime(self.now));
        let subject = self.setup.subject;
        if let Some(mismatch) = self
            .history
            .check(&reading::of(&all.visible(self.policy())), &(self.now..=self.now))
            .first()
        {
            let kind = format!("{:?} in {subject:?} {:?}", mismatch.wrong, mismatch.path);
            return Err(Failure {
                kind,
                text: format!("the key {}: {:?}", mismatch.text, mismatch.writes),
            });
        }
        if !self.history.writes().is_empty() {
            return Ok(());
        }
        let record = self.nodes[0].record.clone().unwrap_or_default();
        let failure = |text| Failure {
            kind: format!("Growth in {subject:?}"),
            text,
        };
        growth::check_empty_key(&record, self.starts, self.unread_deletes, self.setup.retries_max)
            .map_err(failure)
    }
}
