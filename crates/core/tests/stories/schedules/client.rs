//! A model of a client library that performs one action, and records what it sent and received.

use std::time::Duration;

use cartwheel_core::datatype::{Op, SetOp, State};
use cartwheel_core::id::{CallId, RequestId};
use cartwheel_core::retry::{ATTEMPT_TIMEOUT, ATTEMPTS, FailureKind, NextAttempt, RetryPolicy};
use cartwheel_core::time::Instant;
use cartwheel_core::version::{Context, Siblings, Value};
use cartwheel_core::{Answer, ClientError, ClientOp, Condition, ReadOptions, WriteOptions};

use super::story::{Action, INCREMENTS, Story};

const BACKOFF: Duration = Duration::from_millis(50);

pub struct Client {
    story: Story,
    pub action: Action,
    pub id: RequestId,
    pub node: u64,
    pub call: Option<CallId>,
    /// Whether the node has said that `call` has had no effect.
    pub is_not_applied: bool,
    /// When the next attempt starts, or `call` times out. `None` once the action has finished.
    pub wakes_at: Option<Instant>,
    failures: u32,
    pub began_at: Instant,
    pub read: Option<Read>,
    /// The number of attempts of the write that a node may have executed.
    pub attempts_run: u32,
    pub succeeded_at: Option<Instant>,
    pub ended_at: Instant,
    /// Whether a node handled one of this client's requests while a clock was wrong and it could not read a
    /// majority of correct ones.
    pub has_met_clock_doubt: bool,
}

pub struct Read {
    pub names: Vec<String>,
    pub context: Context,
    pub at: Instant,
}

#[derive(Debug)]
pub enum Failure {
    Unreachable,
    ConnectionBroken,
    NoResponse,
    Error(ClientError),
}

impl Client {
    pub fn new(story: Story, id: RequestId, node: u64, action: Action, now: Instant) -> Self {
        Self {
            story,
            action,
            id,
            node,
            call: None,
            is_not_applied: false,
            wakes_at: Some(now),
            failures: 0,
            began_at: now,
            read: None,
            attempts_run: 0,
            succeeded_at: None,
            ended_at: now,
            has_met_clock_doubt: false,
        }
    }

    pub fn is_reading(&self) -> bool {
        self.action.reads_first() && self.read.is_none()
    }

    /// Returns the context of the put or delete that follows `earlier` attempts.
    pub fn context(&self, earlier: u32) -> Context {
        let context = self
            .read
            .as_ref()
            .map_or(Context::EMPTY, |read| read.context.clone());
        if self.story.retries == RetryPolicy::Numbered {
            context.with_attempt(self.id, earlier)
        } else {
            context
        }
    }

    pub fn begin_attempt(&mut self, call: CallId, now: Instant) -> ClientOp {
        self.call = Some(call);
        self.is_not_applied = false;
        self.wakes_at = Some(now + ATTEMPT_TIMEOUT);
        let put = |value, ttl| {
            let options = WriteOptions {
                ttl,
                condition: matches!(self.action, Action::Create(_)).then_some(Condition::NoneMatch),
                ..WriteOptions::default()
            };
            ClientOp::Put {
                context: self.context(self.attempts_run),
                value,
                options,
            }
        };
        let context = Some(self.context(self.attempts_run)).filter(|context| *context != Context::EMPTY);
        let update = |op| ClientOp::Update {
            op,
            context,
            options: WriteOptions::default(),
        };
        match if self.is_reading() {
            Action::Get
        } else {
            self.action
        } {
            Action::Get => ClientOp::Get(ReadOptions::default()),
            Action::Put(name) | Action::Replace(name) | Action::Create(name) => {
                put(Value::Data(name.into()), None)
            }
            Action::PutFor(name, seconds) => put(Value::Data(name.into()), Some(seconds)),
            Action::Delete => put(Value::Tombstone, None),
            Action::Increment(name) => update(Op::Counter(name.parse().unwrap())),
            Action::Add(name) => update(Op::Set(SetOp {
                adds: vec![name.into()],
                removes: vec![],
            })),
            Action::Remove(name) => update(Op::Set(SetOp {
                adds: vec![],
                removes: vec![name.into()],
            })),
        }
    }

    pub fn on_answer(&mut self, answer: &Answer, now: Instant) {
        let has_more = if self.is_reading() {
            self.read = Some(Read {
                names: names(&answer.siblings),
                context: answer.context(),
                at: now,
            });
            match self.action {
                Action::Get => false,
                Action::Replace(_) => true,
                _ => answer.siblings.is_found(),
            }
        } else {
            self.attempts_run += 1;
            false
        };
        self.call = None;
        self.failures = 0;
        self.wakes_at = has_more.then_some(now);
        self.succeeded_at = (!has_more).then_some(now);
        self.ended_at = now;
    }

    pub fn on_failure(&mut self, failure: &Failure, now: Instant) {
        let kind = match failure {
            Failure::NoResponse => FailureKind::NoResponse,
            Failure::Error(ClientError::Unfit(_)) => FailureKind::Permanent,
            Failure::ConnectionBroken => FailureKind::MaybeExecuted,
            Failure::Error(ClientError::Timeout { .. } | ClientError::QuorumUnmet { .. })
                if !self.is_not_applied =>
            {
                FailureKind::MaybeExecuted
            }
            Failure::Unreachable | Failure::Error(_) => FailureKind::NotExecuted,
        };
        let policy = if self.is_reading() {
            RetryPolicy::Read
        } else {
            self.story.retries
        };
        let next = policy.after(kind, &mut self.attempts_run);
        if next == NextAttempt::OtherNode {
            self.node = self.node % self.story.nodes + 1;
        }
        self.call = None;
        self.failures += 1;
        self.wakes_at = (next != NextAttempt::None && self.failures < ATTEMPTS).then_some(now + BACKOFF);
        self.ended_at = now;
    }

    /// Returns whether this client has read `name` and sent a write that removes it.
    pub fn removes(&self, name: &str) -> bool {
        let is_meant = !matches!(self.action, Action::Remove(element) if element != name);
        is_meant && self.attempts_run > 0 && self.read.as_ref().is_some_and(|read| read.count(name) > 0)
    }
}

impl Read {
    pub fn count(&self, name: &str) -> usize {
        self.names.iter().filter(|shown| *shown == name).count()
    }
}

/// Returns the values, elements or increments in a state, in order.
pub fn names(siblings: &Siblings) -> Vec<String> {
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let mut names = Vec::new();
    for version in siblings.versions() {
        match &version.value {
            Value::Tombstone => {}
            Value::Data(bytes) => names.push(text(bytes)),
            Value::DataType(value) => match value.state() {
                State::Set(set) => names.extend(set.elements().map(|element| text(element))),
                State::Counter(counter) => {
                    let mut rest = usize::try_from(counter.value()).unwrap();
                    for name in INCREMENTS {
                        names.extend(vec![name.to_owned(); rest % 10]);
                        rest /= 10;
                    }
                    assert_eq!(rest, 0, "the counter is higher than all increments");
                }
                state => panic!("no story writes {state:?}"),
            },
        }
    }
    names.sort();
    names
}
