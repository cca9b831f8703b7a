//! Limits on what a key remembers. Real nodes always use the defaults. The simulator lowers them, so that
//! short runs reach them.

use crate::datatype::{DEFERRED_MAX, REQUESTS_MAX};

/// The limits on a record's bookkeeping.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Limits {
    /// The number of request IDs that a counter remembers per node.
    pub names_max: usize,
    /// The maximum number of numbered retries that a key remembers, even if its causal history has room for
    /// more.
    pub retries_max: usize,
    /// The maximum number of deferred removes in one value.
    pub deferred_max: usize,
    /// The request IDs that a count keeps beyond the usual ones, as requested by
    /// [`Update::KeepingNames`](crate::internal::Update::KeepingNames).
    pub(crate) kept_names: Option<KeptIds>,
}

impl Limits {
    /// The limits of real nodes.
    pub const DEFAULT: Self = Self {
        names_max: REQUESTS_MAX,
        retries_max: usize::MAX,
        deferred_max: DEFERRED_MAX,
        kept_names: None,
    };
}

impl Default for Limits {
    fn default() -> Self {
        Self::DEFAULT
    }
}

/// The request IDs that a counter must remember, although it usually would not.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeptIds {
    /// That of an anonymous request.
    Anonymous,
    /// The oldest ones, until a count has this many.
    UpTo(usize),
}
