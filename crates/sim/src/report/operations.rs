//! The row that a run produces for each client operation.

use cartwheel_check::WriteId;
use cartwheel_core::id::RequestId;

/// One client request, including all of its attempts. Times are in microseconds of simulated time. See also
/// `docs/lab/operations.md`.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct OperationRow<'a> {
    /// The client's number, starting at 1.
    pub client: u32,
    /// The client's zone, or `None` if the scenario has no zones.
    pub zone: Option<&'a str>,
    /// The node that the last attempt was sent to, numbered from 1.
    pub node: u32,
    /// The bucket and key, such as `carts/cart-0`.
    pub key: &'a str,
    /// The key's partition of the ring, numbered from 0.
    pub partition: u32,
    /// `get`, `put`, `delete`, or `update` for a data type operation.
    pub kind: &'static str,
    /// The request ID, shared by all attempts unless the write reuses the ID of another write. 0 for a missed
    /// visit.
    pub request: RequestId,
    /// When the request started. The first request of a visit (one action of a simulated client) starts when
    /// the visit is due, even if its client is busy.
    pub start_us: u64,
    /// When the first attempt was sent. Later than `start_us` if the visit had to wait for its client.
    pub sent_us: u64,
    /// When the request ended.
    pub end_us: u64,
    /// The time from `start_us` to `end_us`, excluding any time for which the client was down.
    pub latency_us: u64,
    /// The number of attempts: 1 plus the retries, or 0 for a missed visit.
    pub attempts: u32,
    /// `ok`, `missed` for a visit that never started, or the reason why the last attempt failed.
    pub outcome: &'static str,
    /// The ID of the write, for a put or a delete.
    pub write: Option<WriteId>,
    /// The number of versions in the response, including tombstones.
    pub versions: Option<u32>,
    /// The writes that created the returned versions. Empty for data types.
    pub returned: Vec<WriteId>,
    /// How stale the response was. `None` except for a successful get of a plain value.
    pub staleness: Option<Staleness>,
    /// For a stale get, the missed write that was acknowledged first.
    pub(crate) missed_write: Option<WriteId>,
}

/// How far a get lags behind the writes that had been acknowledged to their clients when it was sent.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Staleness {
    /// The number of acknowledged writes that the get missed.
    pub versions: u64,
    /// The time from the acknowledgement of the oldest missed write until the get was sent, in microseconds.
    pub time_us: u64,
    /// The number of missed writes that came from the get's own client. Any such write violates
    /// read-your-writes.
    pub own_writes: u64,
    /// The number of writes, acknowledged or not, that the get missed although its client had read them
    /// before. Any such write violates monotonic reads.
    pub own_reads: u64,
    pub(crate) oldest: Option<WriteId>,
}
