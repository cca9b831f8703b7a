//! Implements puts that begin with a get: conditional ones (Riak's `if_none_match` and `if_not_modified`), and changes
//! that the local data type has refused.
//!
//! The coordinator first runs a get. If the result meets the condition, it runs the put. This is not atomic: if two
//! clients send such puts at the same time, both may meet their condition. Their writes then become siblings, like all
//! concurrent writes.
//!
//! When a client repeats a put because it did not get the response, its own write may already be there. The condition
//! was met at that time, so it is not checked again. This applies if the coordinator remembers the request, or if the
//! get finds the version that it wrote.
//!
//! A data type refuses to remove an element that it does not have. If this node was down, or has lost its disk, other homes
//! may have the element. So the coordinator reads the key, adds what it misses to its own record, and applies the change
//! again.

use super::Caller;
use crate::boundary::{Answer, Condition, UnmetCondition};
use crate::coordinator::put::PutRequest;

/// A put that waits for a get.
#[derive(Clone, Debug)]
pub(crate) struct ConditionalPut {
    pub caller: Caller,
    /// The condition of the client. `None`: the local data type has refused the change.
    pub condition: Option<Condition>,
    pub put: PutRequest,
    /// This is true if the get has found a version that an earlier attempt of the same request wrote.
    pub is_done: bool,
}

impl Condition {
    pub fn unmet(&self, read: &Answer) -> Option<UnmetCondition> {
        let state = &read.siblings;
        match self {
            Self::NoneMatch => state.is_found().then_some(UnmetCondition::Found),
            Self::NotModified(_) if !state.is_found() => Some(UnmetCondition::NotFound),
            Self::NotModified(context) => (*context != read.context()).then_some(UnmetCondition::Modified),
        }
    }
}
