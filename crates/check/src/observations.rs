//! Everything the checkers know about a run: what clients sent and received, the faults, and the final reads.
//! Times are in nanoseconds since the start of the run, and nodes are numbered from 1.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use crate::history::{Outcome, WriteId};
use crate::violation::{Violation, ViolationKind};

/// The input of [`judge_guarantees`](crate::judge_guarantees). Start from `default()`, since future releases
/// may add fields.
///
/// Times are in nanoseconds since the start of the run, and nodes are numbered from 1.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Observations {
    /// The history of each key. Each field of a map has its own entry.
    pub keys: Vec<KeyHistory>,
    /// The key listings taken after the cluster healed.
    pub final_listings: Vec<Listing>,
    /// The periods in which nodes or links were not working.
    pub outages: Vec<Outage>,
    /// The periods that an operator undid by restoring all nodes from backups.
    pub rollbacks: Vec<RangeInclusive<u64>>,
    /// The writes whose last readable copy was destroyed by a fault.
    pub destroyed: BTreeSet<WriteId>,
    /// The writes that their key no longer records as superseded, because its version vector was pruned.
    pub forgotten: BTreeSet<WriteId>,
    /// The deleted writes that a stale disk brought back, because too few other members had their data.
    pub revived: BTreeSet<WriteId>,
    /// The writes whose time to live has elapsed. Each counts as a delete of itself and of what its client
    /// had seen. An expired data type update counts as having an unknown outcome.
    pub expired: BTreeSet<WriteId>,
    /// Whether every node's clock was exact throughout the run.
    pub has_exact_clocks: bool,
    /// Whether the run also judges availability while its faults stand still.
    pub has_standstill: bool,
    /// How long the cluster needs to react, according to its settings.
    pub delays: Delays,
    /// Facts that only a simulator has.
    pub internals: Option<crate::Internals>,
}

impl Observations {
    /// Returns whether a retry may have brought `write` back. Without [`Internals`](crate::Internals), that holds for
    /// every retried write, because its client or its nodes may not support request IDs.
    pub(crate) fn may_be_repeated(&self, write: &Write) -> bool {
        let internals = self.internals.as_ref();
        write.is_repeated() && internals.is_none_or(|internals| internals.repeated.contains(&write.id))
    }

    /// Returns whether two attempts of `write` may be siblings.
    pub(crate) fn may_be_duplicated(&self, write: &Write) -> bool {
        let internals = self.internals.as_ref();
        write.is_repeated() && internals.is_none_or(|internals| internals.duplicated.contains(&write.id))
    }
}

/// How long a cluster needs to deal with failures.
#[derive(Clone, Copy, Debug, Default)]
pub struct Delays {
    /// The maximum duration of a write if nothing fails. Ignored if [`Internals`](crate::Internals) supplies
    /// measured times.
    pub write_ns: u64,
    /// The maximum extra time a write spends on each unresponsive node it tries.
    pub try_ns: u64,
    /// The time until all nodes have detected a failure and stop trying the failed node first.
    pub detection_ns: u64,
    /// The time until all nodes have noticed that a failure has ended.
    pub recovery_ns: u64,
}

/// The requests for one key, or for one field of a map.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct KeyHistory {
    /// The name used in reports and [`Listing`]s, such as `carts/cart-1`.
    pub name: String,
    /// The key of the map, if this is the history of one of its fields.
    pub map: Option<String>,
    /// How the key treats concurrent writes.
    pub kind: KeyKind,
    /// The writes, in increasing ID order. Each must come after the writes its client had seen.
    pub writes: Vec<Write>,
    /// The values that clients read during the run, including those in responses to writes.
    pub reads: Vec<Read>,
    /// The reads taken after the cluster healed and all writes ended.
    pub final_reads: Vec<Read>,
    /// The versions on the disks of the key's homes at the end, as in [`Reading::Versions`]. If there is no such view,
    /// the last final read stands for it.
    pub stored: Option<Vec<(WriteId, u64)>>,
    /// Whether each remove of a set lists in [`Write::seen`] the adds of its elements that its context covers.
    /// It need list only those that were acknowledged before it was sent. Otherwise the checker assumes that a
    /// remove may have seen any earlier add.
    pub removes_list_adds: bool,
}

impl KeyHistory {
    /// Creates an empty history.
    pub fn new(name: impl Into<String>, kind: KeyKind) -> Self {
        Self {
            name: name.into(),
            kind,
            ..Self::default()
        }
    }

    pub(crate) fn violation(&self, kind: ViolationKind) -> Violation {
        Violation::of(kind).key(self.map.as_ref().unwrap_or(&self.name))
    }
}

/// How a key treats concurrent writes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum KeyKind {
    /// All concurrent versions are kept.
    #[default]
    Siblings,
    /// During this period, the bucket had `last_write_wins` or `allow_mult = false` on at least one node.
    OneValue(RangeInclusive<u64>),
    /// A register returns one of its concurrent assignments. The checker accepts any of them, regardless of
    /// clocks.
    Register,
    /// All increments count.
    Counter,
    /// An add wins over a concurrent remove.
    Set,
    /// Clients cannot tell what the key must hold, so its writes are checked only for `Writable`.
    Opaque,
}

/// One write, with all its attempts.
#[derive(Clone, Debug, Default)]
pub struct Write {
    /// The write's ID, unique within the run.
    pub id: WriteId,
    /// The number of the client. Reports show client 3 as `c3`.
    pub client: u32,
    /// The requested change, which is the same for all attempts.
    pub change: Change,
    /// The versions that were returned with the context the client sent.
    pub seen: Vec<WriteId>,
    /// The attempts, in chronological order.
    pub attempts: Vec<Attempt>,
    /// A description for reports, such as `adds item 17`.
    pub what: String,
    /// The nodes whose acknowledgements formed the quorum, if known.
    pub acked_by: Vec<u32>,
}

impl Write {
    /// Returns the combined outcome of all attempts.
    pub fn outcome(&self) -> Outcome {
        let has = |outcome| self.attempts.iter().any(|attempt| attempt.outcome == outcome);
        if has(Outcome::Acked) {
            Outcome::Acked
        } else if has(Outcome::Unknown) {
            Outcome::Unknown
        } else {
            Outcome::Refused
        }
    }

    /// Returns whether more than one attempt may have been applied.
    pub fn is_repeated(&self) -> bool {
        self.attempts
            .iter()
            .filter(|attempt| attempt.outcome != Outcome::Refused)
            .count()
            > 1
    }

    /// Returns when the client first got an acknowledgement.
    pub fn acked_ns(&self) -> Option<u64> {
        let acked = self
            .attempts
            .iter()
            .filter(|attempt| attempt.outcome == Outcome::Acked);
        acked.map(|attempt| attempt.ended_ns).min()
    }

    /// Returns the start of the first attempt.
    pub fn began_ns(&self) -> u64 {
        self.attempts.first().map_or(0, |attempt| attempt.began_ns)
    }

    /// Returns whether the write, from its first attempt to the end of its last, overlaps `period`.
    pub fn overlaps(&self, period: &RangeInclusive<u64>) -> bool {
        self.ended_ns() >= *period.start() && self.began_ns() <= *period.end()
    }

    /// Returns whether the last attempt overlaps `period`. If it was acknowledged, the earlier ones do not matter.
    pub(crate) fn last_attempt_overlaps(&self, period: &RangeInclusive<u64>) -> bool {
        let began_ns = self.attempts.last().map_or(0, |attempt| attempt.began_ns);
        self.overlaps(period) && began_ns <= *period.end()
    }

    /// Returns the end of the last attempt.
    pub fn ended_ns(&self) -> u64 {
        self.attempts.last().map_or(0, |attempt| attempt.ended_ns)
    }
}

/// The effect that a client asks for.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Change {
    /// Stores a plain value or assigns a register. The value identifies the write to readers.
    #[default]
    Put,
    /// Deletes the versions that the client had seen.
    Delete,
    /// Adds this amount to a counter.
    Increment(i64),
    /// Adds this element to a set.
    Add(String),
    /// Removes elements from a set, using the context of a read.
    Remove {
        /// The elements to remove, all of which the read had returned.
        elements: Vec<String>,
        /// When the read ended.
        read_ns: u64,
    },
}

/// One request to one node.
#[derive(Clone, Debug)]
pub struct Attempt {
    /// The node that the client contacted.
    pub node: u32,
    /// When the client sent the request.
    pub began_ns: u64,
    /// When the client received the response or timed out, or `u64::MAX` if neither happened.
    pub ended_ns: u64,
    /// The outcome. `Refused` only if this attempt definitely had no effect.
    pub outcome: Outcome,
    /// Details of the failure. `None` if the attempt succeeded, or if its client crashed or could not
    /// connect.
    pub failure: Option<Box<Failure>>,
}

/// A failed attempt, and what it would have needed to succeed.
#[derive(Clone, Debug, Default)]
pub struct Failure {
    /// The error, in a few words.
    pub error: String,
    /// The kind of the error. It can rule an exemption out, but never proves one.
    pub kind: ErrorKind,
    /// The documented limit that the attempt provably hit, if any.
    pub limit: Option<crate::Exemption>,
    /// The timeout that applied to the request.
    pub timeout_ns: u64,
    /// How much of the timeout even idle links needed to carry the write's values.
    pub transfer_ns: u64,
    /// The number of nodes that had to store the write.
    pub w: usize,
    /// How many of them had to be homes (primary replicas).
    pub pw: usize,
    /// The nodes that were members of the cluster at that time.
    pub members: Vec<u32>,
    /// The key's homes: two sets during a ring change, and none if unknown.
    pub homes: Vec<Vec<u32>>,
    /// The nodes known to have been asked to coordinate the write.
    pub offered_to: Vec<u32>,
}

/// How an attempt failed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum ErrorKind {
    /// The client cannot tell, so any exemption may apply.
    #[default]
    Unknown,
    /// The connection broke.
    Disconnected,
    /// The node gave up waiting.
    Timeout,
    /// Too many nodes were down, or replied with an error.
    QuorumUnmet,
    /// A node had too much work.
    Overloaded,
    /// The coordinator's store failed.
    StorageFailed,
    /// The node was not serving.
    NotServing,
    /// The key would have become too large.
    TooLarge,
    /// The node rejected the request itself, for example as invalid.
    Rejected,
}

/// A successful read.
#[derive(Clone, Debug)]
pub struct Read {
    /// The node that the client contacted.
    pub node: u32,
    /// When the client received the response.
    pub ended_ns: u64,
    /// The value read. Its variant must match the key's [`KeyKind`].
    pub value: Reading,
}

/// The value that a read returned.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Reading {
    /// Each version's write, and a tag such as its `ETag` that differs each time the write is applied.
    /// Tombstones may be omitted.
    Versions(Vec<(WriteId, u64)>),
    /// The value of a counter.
    Sum(i128),
    /// The elements of a set.
    Elements(BTreeSet<String>),
}

/// A complete listing of the keys of one bucket.
#[derive(Clone, Debug, Default)]
pub struct Listing {
    /// The node that the client contacted.
    pub node: u32,
    /// The keys that the listing returned.
    pub listed: BTreeSet<String>,
    /// The keys of the bucket that the final reads found.
    pub found: BTreeSet<String>,
    /// The number of keys in the bucket that clients had written but the final reads did not find.
    pub deleted: u64,
}

/// A period in which a node or link was not working properly.
#[derive(Clone, Debug)]
pub struct Outage {
    /// The part that failed.
    pub part: Part,
    /// The period, which ends at `u64::MAX` if the outage never ended.
    pub period: RangeInclusive<u64>,
    /// Whether nothing got through. Otherwise the part was slow or failed intermittently.
    pub is_total: bool,
}

/// A part of a cluster that can fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Part {
    /// A node, or its disk.
    Node(u32),
    /// The link from the first node to the second one.
    Link(u32, u32),
    /// All links.
    Network,
}
