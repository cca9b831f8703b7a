//! Changes to single requests, with which an experiment asks what a failure depends on.
//!
//! A request that is made to succeed gets its response at once. Making the client wait instead would not work,
//! because the application's own timeouts would fire.

use std::collections::BTreeMap;

use cartwheel_core::id::{CallId, RequestId};
use cartwheel_core::version::{Expiry, Value};
use cartwheel_core::{Answer, ClientError, ClientOp, Key};
use cartwheel_sim::application::{AppInput, Cluster, Ticket};
use cartwheel_sim::index::{ClientIndex, NodeIndex};

use super::is_answer;
use crate::program::{CHECK, Task};

/// The first ticket of a late write, far above any that a program uses.
const LATE: Ticket = 1 << 59;
/// Longer than a node's default timeout, so that the attempts of a late write do not overlap.
const LATE_INTERVAL_NS: u64 = 6_000_000_000;
const LATE_ATTEMPTS_MAX: u32 = 60;

pub type Changes = BTreeMap<Position, Change>;

#[derive(Clone, Debug)]
pub enum Change {
    /// The write never reaches the cluster, and each attempt fails after this time.
    Fail { error: ClientError, after_ns: u64 },
    /// The request succeeds at once, whatever the faults. A read sees all disks, and a write takes effect as
    /// soon as it can.
    Succeed,
    /// Like `Succeed`, for this request and all later ones of its visit.
    SucceedFromHere,
    /// The read gets this answer instead of its own, so that nothing else changes.
    Answer(Answer),
    /// The put has this value, and this expiry if there is one.
    Put(Value, Option<Expiry>),
    /// The write has this request ID.
    Id(RequestId),
}

/// The place of a request within its visit. Changes to other visits do not move it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Position {
    visit: u64,
    number: Number,
}

/// How many requests of the same kind the visit has sent before. All attempts of a write count as one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Number {
    Read(usize),
    Write(usize),
    Listing(usize),
}

/// Numbers the requests of one visit.
#[derive(Default)]
pub struct Positions {
    visit: u64,
    reads: usize,
    writes: BTreeMap<RequestId, usize>,
    listings: usize,
    always_succeeds: bool,
}

impl Positions {
    pub fn new(task: &Task) -> Self {
        Self {
            // The setup and the check have the same ID.
            visit: if task.name == CHECK { u64::MAX } else { task.id },
            ..Self::default()
        }
    }

    pub fn of_operation(&mut self, request: RequestId, op: &ClientOp) -> Position {
        if let ClientOp::Get(_) = op {
            self.reads += 1;
            return self.at(Number::Read(self.reads - 1));
        }

        let count = self.writes.len();
        let number = *self.writes.entry(request).or_insert(count);
        self.at(Number::Write(number))
    }

    pub fn of_listing(&mut self) -> Position {
        self.listings += 1;
        self.at(Number::Listing(self.listings - 1))
    }

    /// Returns the change to the visit's latest request, given the one that is listed for it.
    pub fn extend_success(&mut self, listed: Option<Change>) -> Option<Change> {
        self.always_succeeds |= matches!(listed, Some(Change::SucceedFromHere));
        if self.always_succeeds {
            Some(Change::Succeed)
        } else {
            listed
        }
    }

    fn at(&self, number: Number) -> Position {
        Position {
            visit: self.visit,
            number,
        }
    }
}

/// The writes that have been made to [succeed](Change::Succeed), and are repeated until the cluster has them.
#[derive(Default)]
pub struct LateWrites {
    pending: BTreeMap<Ticket, LateWrite>,
    count: u64,
}

struct LateWrite {
    /// The client and the node. Only the same node recognizes a repeated update.
    ends: (ClientIndex, NodeIndex),
    write: (RequestId, Key, ClientOp),
    call: CallId,
    attempts: u32,
}

impl LateWrites {
    pub fn is_empty(&self) -> bool {
        self.pending.is_empty()
    }

    pub fn begin(
        &mut self,
        cluster: &mut Cluster<'_, '_>,
        ends: (ClientIndex, NodeIndex),
        write: (RequestId, Key, ClientOp),
    ) {
        let ticket = LATE + self.count;
        self.count += 1;

        let call = cluster.execute(ticket, ends, write.clone(), None);
        cluster.wake(ticket, LATE_INTERVAL_NS);
        let late = LateWrite {
            ends,
            write,
            call,
            attempts: 1,
        };
        self.pending.insert(ticket, late);
    }

    /// Returns whether `input` was for one of these writes.
    pub fn handle(&mut self, cluster: &mut Cluster<'_, '_>, input: &AppInput) -> bool {
        let (AppInput::Woken(ticket) | AppInput::Executed(ticket, _)) = *input else {
            return false;
        };
        let Some(late) = self.pending.get_mut(&ticket) else {
            return false;
        };

        if is_answer(input) || late.attempts == LATE_ATTEMPTS_MAX {
            self.pending.remove(&ticket);
        } else if let AppInput::Woken(_) = input {
            cluster.abandon(late.call);
            late.call = cluster.execute(ticket, late.ends, late.write.clone(), None);
            late.attempts += 1;
            cluster.wake(ticket, LATE_INTERVAL_NS);
        }
        true
    }
}
