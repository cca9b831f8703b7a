//! Defines puts that begin with a get: conditional ones (Riak's `if_none_match` and `if_not_modified`), and changes of data types
//! at a node that may be behind.
//!
//! The coordinator first runs a get. If the result meets the condition, it runs the put. This is not atomic: if two
//! clients send such puts at the same time, both may meet their condition. Their writes then become siblings, like all
//! concurrent writes.
//!
//! When a client repeats a put because it did not get the response, its own write may already be there. The condition
//! was met at that time, so it is not checked again. This applies if the coordinator remembers the request, or if the
//! get finds the version that it wrote.
//!
//! Before a change, the coordinator adds what the get finds to its own record. It does so if it has no [lease](super::leases), and
//! before it tells a client that the element to remove does not exist.

use super::Caller;
use crate::boundary::{Answer, Condition, UnmetCondition};
use crate::coordinator::put::PutRequest;

/// A put that waits for a get.
#[derive(Clone, Debug)]
pub(crate) struct ConditionalPut {
    pub caller: Caller,
    pub purpose: ReadPurpose,
    pub put: PutRequest,
    /// This is true if the get has found a version that an earlier attempt of the same request wrote.
    pub is_applied: bool,
}

#[derive(Clone, Debug)]
pub(crate) enum ReadPurpose {
    Condition(Condition),
    /// The local data type has refused the change, which fails if the get does.
    Refused,
    /// The node may be behind. The change goes on if the get fails.
    CatchUp,
}

impl ConditionalPut {
    pub fn new(caller: Caller, purpose: ReadPurpose, put: PutRequest) -> Self {
        Self { caller, purpose, put, is_applied: false }
    }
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
