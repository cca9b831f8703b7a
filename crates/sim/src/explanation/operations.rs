//! Defines the row that a run gives for each operation of a client.

use cartwheel_check::WriteId;
use cartwheel_core::id::RequestId;

/// One request with all its attempts. Times are microseconds of simulated time. `docs/lab/operations.md` describes each field.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct OperationRow<'a> {
    /// Clients are counted from 1.
    pub client: u32,
    /// The zone of the client.
    pub zone: Option<&'a str>,
    /// The node of the last attempt, counted from 1.
    pub node: u32,
    pub key: &'a str,
    /// This is `get`, `put`, `delete`, or `update` for a change of a data type.
    pub kind: &'static str,
    /// All attempts have this id, unless the write takes that of another one. A missed visit has 0.
    pub request: RequestId,
    pub start_us: u64,
    /// The first attempt began at this time. It is later than the start if the visit had to wait for its client.
    pub sent_us: u64,
    pub end_us: u64,
    /// This is less than the time from the start to the end only if the client was down meanwhile.
    pub latency_us: u64,
    pub attempts: u32,
    /// This is `ok`, `missed` for a visit that never began, or the reason why the last attempt failed.
    pub outcome: &'static str,
    /// The write that a put or a delete makes.
    pub write: Option<WriteId>,
    /// The number of versions in the response, including tombstones.
    pub versions: Option<u32>,
    /// The writes that made these versions. The list is empty for data types.
    pub returned: Vec<WriteId>,
    /// Only a successful get of a plain value has this.
    pub staleness: Option<Staleness>,
    /// Of the writes that a stale get has missed, this one was acknowledged first.
    pub missed_write: Option<WriteId>,
}

/// The distance of a get from the writes that had been acknowledged to their clients when it was sent.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Staleness {
    /// The number of these writes that the get has missed.
    pub versions: u64,
    /// The time from the acknowledgement of the oldest missed write to the sending of the get.
    pub time_us: u64,
    /// The client of the get has made this many of the missed writes itself, which breaks read-your-writes.
    pub own_writes: u64,
    /// The get misses this many writes that its client has read before, acknowledged or not, which breaks monotonic reads.
    pub own_reads: u64,
    pub(crate) oldest: Option<WriteId>,
}
