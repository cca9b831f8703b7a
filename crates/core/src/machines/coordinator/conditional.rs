//! Puts that start with a get: conditional writes, touches and data type operations.

use crate::env::cx::Caller;
use crate::machines::coordinator::put::PutRequest;
use crate::model::time::Instant;
use crate::model::version::Expiry;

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
    /// The put has a [condition](crate::model::record::Condition).
    Condition,
    /// The put stores what the get finds, with this expiry.
    Touch(Expiry),
    /// The operation removes something that this node has not found. The put fails if the get does.
    Refused,
    /// This node may be behind. The put continues even if the get fails.
    CatchUp { began_at: Instant },
}

impl ConditionalPut {
    pub fn new(caller: Caller, purpose: ReadPurpose, put: PutRequest) -> Self {
        Self { caller, purpose, put }
    }
}
