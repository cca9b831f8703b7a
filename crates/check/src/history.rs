//! The input of [`check_history`](crate::check_history): the clients' writes, and the replicas' final state.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::{Deserialize, Serialize};

/// Identifies one logical write within a history. Retries keep the same ID.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct WriteId(pub u64);

impl WriteId {
    /// Stands for the writer of a value that no client has written. Real IDs start at 1.
    pub const UNKNOWN: Self = Self(0);
}

impl fmt::Display for WriteId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "w{}", self.0)
    }
}

/// The result of a write, as seen by its client.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Outcome {
    /// The client was told that the write succeeded, so it must never be lost.
    Acked,
    /// The write was definitely not applied.
    Refused,
    /// The request timed out, its connection broke, or it missed its quorum. The write may or may not
    /// survive.
    Unknown,
}

/// One write, as its client recorded it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Operation {
    /// The write's ID, unique within the history.
    pub id: WriteId,
    /// The number of the client that sent the write. Reports show client 3 as `c3`.
    pub client: u32,
    /// The key, spelled as in [`Copies`].
    pub key: String,
    /// The writes that the client had seen and is replacing. This is the write's true causal context,
    /// independent of the servers' version vectors.
    pub seen: BTreeSet<WriteId>,
    /// Whether the write is a delete. Its tombstone may be reaped once no replica holds anything it
    /// superseded.
    #[serde(default)]
    pub deletes: bool,
    /// A description for reports, such as `adds item 17`.
    pub what: String,
    /// The result that the client saw. It determines whether the write must, may or must not survive.
    pub outcome: Outcome,
    /// When the client learned the result, in nanoseconds since the start of the history.
    pub ended_ns: u64,
    /// The nodes whose acknowledgements formed the quorum, or empty if unknown.
    pub acked_by: Vec<String>,
}

/// The finished writes of a run. Reads are not recorded.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct History {
    writes: BTreeMap<WriteId, Operation>,
}

impl History {
    /// Adds a finished write.
    ///
    /// # Panics
    ///
    /// Panics if the history already has a write with this ID.
    pub fn record(&mut self, operation: Operation) {
        let id = operation.id;
        let before = self.writes.insert(id, operation);
        assert!(before.is_none(), "{id} was recorded twice");
    }

    /// Removes the writes for which `keep` returns `false`.
    pub fn retain(&mut self, keep: impl Fn(&Operation) -> bool) {
        self.writes.retain(|_, write| keep(write));
    }

    /// Returns the write with this ID, or `None` if it has not been recorded.
    pub fn write(&self, id: WriteId) -> Option<&Operation> {
        self.writes.get(&id)
    }

    /// Returns all writes in ID order.
    pub fn writes(&self) -> impl Iterator<Item = &Operation> {
        self.writes.values()
    }

    /// Returns the [acknowledged](Outcome::Acked) writes in ID order.
    pub fn acked(&self) -> impl Iterator<Item = &Operation> {
        self.writes().filter(|write| write.outcome == Outcome::Acked)
    }
}

/// The versions of one key that one replica holds at the end of a run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Copy {
    /// The name of the replica, such as `n3`.
    pub node: String,
    /// The writes whose versions the replica holds.
    pub versions: BTreeSet<WriteId>,
}

/// The final state of each key on all its replicas, read once faults have stopped and the cluster has had
/// time to converge.
pub type Copies = BTreeMap<String, Vec<Copy>>;
