//! Limits on what a key remembers. Real nodes always use the defaults. The simulator lowers them, so that
//! short runs reach them.

use crate::model::datatype::{DEFERRED_MAX, INHERITED_TOTALS_MAX, REQUESTS_MAX};

/// The limits on a record's bookkeeping.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Limits {
    /// The number of request IDs that a counter remembers per node.
    pub request_ids_max: usize,
    /// The maximum number of numbered retries that a key remembers, even if its causal history has room for
    /// more.
    pub retries_max: usize,
    /// The maximum number of deferred removes in one value.
    pub deferred_max: usize,
    /// The number of totals that the delete of a map keeps, although their actors have subtracted them.
    pub totals_kept: usize,
    /// The request IDs that a count keeps beyond the usual ones, as requested by
    /// [`Update::Coordinate`](crate::Update::Coordinate).
    pub(crate) kept_ids: Option<KeptIds>,
    /// Whether data types other than counters keep a log of their requests.
    pub(crate) logs_requests: bool,
}

impl Limits {
    /// The limits of real nodes.
    pub const DEFAULT: Self = Self {
        request_ids_max: REQUESTS_MAX,
        retries_max: usize::MAX,
        deferred_max: DEFERRED_MAX,
        totals_kept: INHERITED_TOTALS_MAX,
        kept_ids: None,
        logs_requests: false,
    };

    pub(crate) fn keeping(self, kept: KeptIds) -> Self {
        match kept {
            KeptIds::Logged(limit) => Self {
                kept_ids: limit.map(KeptIds::UpTo),
                logs_requests: true,
                ..self
            },
            KeptIds::UpTo(_) => Self {
                kept_ids: Some(kept),
                ..self
            },
        }
    }
}

impl Default for Limits {
    fn default() -> Self {
        Self::DEFAULT
    }
}

/// The request IDs that a data type must remember, although it usually would not.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum KeptIds {
    /// The oldest ones, until a count has this many.
    UpTo(usize),
    /// Those of all updates of any data type but a counter, in its log. The limit, if any, is that of [`UpTo`](Self::UpTo).
    Logged(Option<usize>),
}

/// The maximum number of tombstones that the members agree to delete in one round.
pub const REAP_BATCH_MAX: usize = 64;

/// The sizes of the reaper's batches and queues.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReapLimits {
    /// The number of keys in a round or a page, at most [`REAP_BATCH_MAX`].
    pub batch_max: u32,
    /// The number of queued tombstones at which the scan pauses. Beyond half of it, tombstones wait out
    /// [`Config::reap_after`](crate::Config) on disk instead of in the queue.
    pub candidates_max: u32,
    /// The number of pending deletions and retention timestamps at which a node pauses its scan and its
    /// answers. So the slowest disk sets the pace of all reapers.
    pub waiting_drops_max: u32,
}

impl Default for ReapLimits {
    fn default() -> Self {
        Self {
            batch_max: REAP_BATCH_MAX as u32,
            candidates_max: 16_384,
            waiting_drops_max: 4_096,
        }
    }
}

/// The maximum number of rounds that one node leads at a time.
pub(crate) const ROUNDS_MAX: usize = 16;
