//! Puts that start with a get: conditional puts (Riak's `if_none_match` and `if_not_modified`), and data type
//! operations.
//!
//! A conditional put is applied if the result of the get meets its condition. This is not atomic: two clients
//! can both meet their condition at the same time. Their writes then become siblings, like any concurrent
//! writes.
//!
//! A client that retries a conditional put may find its own write. The condition was met when that write was
//! applied, so it is not checked again if the coordinator remembers the request, or the get finds its
//! version.
//!
//! For a data type operation, the coordinator merges all replies into its own record, even if they are no
//! quorum.

use crate::env::cx::Caller;
use crate::io::boundary::{Answer, Condition, UnmetCondition};
use crate::machines::coordinator::put::PutRequest;
use crate::model::time::Instant;
use crate::model::version::Value;

/// A put that waits for a get.
#[derive(Clone, Debug)]
pub(crate) struct ConditionalPut {
    pub caller: Caller,
    pub purpose: ReadPurpose,
    pub put: PutRequest,
}

/// Why a put reads its key first.
#[derive(Clone, Debug)]
pub(crate) enum ReadPurpose {
    Condition(Condition),
    /// The operation removes something that this node has not found. The put fails if the get does.
    Refused,
    /// This node may be behind. The put continues even if the get fails.
    CatchUp {
        began_at: Instant,
    },
}

impl ConditionalPut {
    pub fn new(caller: Caller, purpose: ReadPurpose, put: PutRequest) -> Self {
        Self { caller, purpose, put }
    }
}

impl Condition {
    /// Asserts that the client of a put that meets this condition knows every value in `read`.
    pub(crate) fn assert_covers(&self, read: &Answer) {
        for version in read
            .siblings
            .versions()
            .iter()
            .filter(|version| version.value != Value::Tombstone)
        {
            let Self::NotModified(context) = self else {
                panic!("a put ignores if_none_match")
            };
            assert!(
                context.0.contains(version.dot) || *context == read.context(),
                "a put ignores if_not_modified"
            );
        }
    }

    /// Returns why the result of a get violates this condition, or `None` if it meets it.
    pub fn unmet(&self, read: &Answer) -> Option<UnmetCondition> {
        let state = &read.siblings;
        match self {
            Self::NoneMatch => state.is_found().then_some(UnmetCondition::Found),
            Self::NotModified(_) if !state.is_found() => Some(UnmetCondition::NotFound),
            Self::NotModified(context) => (*context != read.context()).then_some(UnmetCondition::Modified),
        }
    }
}
