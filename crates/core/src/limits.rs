//! Defines the numbers that bound what a key remembers. Real nodes always have the defaults. The simulator lowers them, so that
//! short runs reach them.

use crate::datatype::{DEFERRED_MAX, REQUESTS_MAX};

/// The bounds on what a record remembers beside its content.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Limits {
    /// The names of increments that a counter remembers for each node.
    pub names_max: usize,
    /// The numbered retries that a key remembers, however much room its past has.
    pub retries_max: usize,
    /// The removes of one value that wait for changes that their clients had seen.
    pub deferred_max: usize,
    /// Counters keep names beyond `names_max`, as [`Update::KeepingNames`](crate::internal::Update::KeepingNames) asks.
    pub(crate) keeps_names: bool,
}

impl Limits {
    /// The limits of real nodes.
    pub const DEFAULT: Self = Self {
        names_max: REQUESTS_MAX,
        retries_max: usize::MAX,
        deferred_max: DEFERRED_MAX,
        keeps_names: false,
    };
}

impl Default for Limits {
    fn default() -> Self {
        Self::DEFAULT
    }
}
