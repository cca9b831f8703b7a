use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::{Deserialize, Serialize};

/// Identifies one logical write of one client within a history. Retries of a request keep the id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct WriteId(pub u64);

impl fmt::Display for WriteId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "w{}", self.0)
    }
}

/// The result of a write, as far as its client knows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Outcome {
    /// The client was told that the write succeeded, so it must never be lost.
    Acked,
    /// The write was certainly not done.
    Refused,
    /// The request timed out, its connection broke, or it missed its quorum. The write may or may not survive.
    Unknown,
}

/// One write, as its client recorded it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Operation {
    /// No other write of the history may have this id.
    pub id: WriteId,
    /// The number of the client that sent the write. Reports show client 3 as `c3`.
    pub client: u32,
    /// The spelling of the key must be the same as in [`Copies`].
    pub key: String,
    /// The writes that the client had seen and replaced by this one. This is the true context of the write: it does not
    /// depend on the version vectors of the servers.
    pub seen: BTreeSet<WriteId>,
    /// The write deletes the key. Its version may vanish once no replica holds anything that it had superseded.
    #[serde(default)]
    pub deletes: bool,
    /// A description of the write for the reader of a report, such as `adds item 17`.
    pub what: String,
    /// The result that the client saw. It determines whether the write must, may or must not survive.
    pub outcome: Outcome,
    /// The time at which the client learned the result, in nanoseconds since the start of the history.
    pub ended_ns: u64,
    /// The nodes whose acknowledgements met the quorum. The list is empty if they are not known.
    pub acked_by: Vec<String>,
}

/// A write enters the history only when it has finished. Reads are not recorded.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct History {
    writes: BTreeMap<WriteId, Operation>,
}

impl History {
    /// Adds a finished write. It panics if the history already has a write with this id.
    pub fn record(&mut self, operation: Operation) {
        let id = operation.id;
        let before = self.writes.insert(id, operation);
        assert!(before.is_none(), "{id} was recorded twice");
    }

    /// Removes the writes for which `keep` returns false.
    pub fn retain(&mut self, keep: impl Fn(&Operation) -> bool) {
        self.writes.retain(|_, write| keep(write));
    }

    /// Returns `None` if the write has not finished.
    pub fn write(&self, id: WriteId) -> Option<&Operation> {
        self.writes.get(&id)
    }

    /// Returns all writes in the order of their ids.
    pub fn writes(&self) -> impl Iterator<Item = &Operation> {
        self.writes.values()
    }

    /// Returns the writes with the outcome [`Outcome::Acked`], in the order of their ids.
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

/// The state of each key on all its replicas, read after the last fault, when the cluster has had time to converge.
pub type Copies = BTreeMap<String, Vec<Copy>>;
