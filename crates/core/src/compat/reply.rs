//! The released form of the response to a client's request.

use core::fmt;

use super::Frozen;
use crate::internal::{self, Overload, frozen_enum};
use crate::io::boundary::{Answer, InvalidRequest, QuorumKind, UnmetCondition};
use crate::model::datatype::Refusal;
use crate::model::id::CallId;
use crate::model::key::Key;

/// The response to a [`ClientRequest`](crate::ClientRequest).
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ClientReply {
    /// The call that this answers.
    pub call: CallId,
    /// The outcome of the request.
    pub result: Result<Answer, ClientError>,
}

impl Frozen for ClientReply {
    type Open = internal::ClientReply;

    fn into_open(self) -> Self::Open {
        internal::ClientReply {
            call: self.call,
            result: self.result.into_open(),
        }
    }

    fn from_open(open: Self::Open) -> Option<Self> {
        Some(Self {
            call: open.call,
            result: Frozen::from_open(open.result)?,
        })
    }
}

impl Frozen for Result<Answer, ClientError> {
    type Open = Result<Answer, internal::ClientError>;

    fn into_open(self) -> Self::Open {
        self.map_err(ClientError::into_open)
    }

    fn from_open(open: Self::Open) -> Option<Self> {
        Some(open.map_err(internal::ClientError::into_released))
    }
}

frozen_enum! {
    /// Why a client request failed. Each variant documents whether the write may have been applied.
    #[derive(Clone, Debug, PartialEq, Eq, Hash)]
    pub enum ClientError for internal::ClientError {
        /// The request is invalid, and was not applied.
        Invalid(problem: InvalidRequest),
        /// A node has more work than it can do. The request was not applied.
        Overloaded {
            /// The limit that was reached, or 0 if the request was queued for too long.
            limit: u32;
            cause = Overload::Unknown
        },
        /// The quorum was not reached in time. `got` nodes may have stored a put, and more may follow.
        Timeout {
            /// The number of replies required.
            needed: u8,
            /// The number of successful replies received.
            got: u8,
        },
        /// All available nodes have replied, but too many with an error. `got` nodes may have stored a put.
        QuorumUnmet {
            /// The quorum that was not met.
            quorum: QuorumKind,
            /// The number of replies required.
            needed: u8,
            /// The number of successful replies received.
            got: u8,
        },
        /// The put's precondition was not met. Nothing was written.
        Unfit(condition: UnmetCondition),
        /// This node has not joined the cluster yet, or has left it. The request was not applied.
        NotAMember,
        /// The coordinator's store failed. The put was neither stored there nor sent to any other node.
        StorageFailed,
        /// This node knows of no active bucket type with this name, though gossip may still bring one. The
        /// request was not applied.
        NoType,
        /// The data type rejected the operation. Nothing was changed.
        Refused(refusal: Refusal),
        /// The write would have added a sibling beyond the size limit, or beyond `SIBLINGS_MAX`, and was not
        /// applied. A write with the context of a get is still accepted, because it leaves only one version.
        SiblingsTooLarge {
            /// The key that was to be written.
            key: Key,
            /// The total size of its existing siblings.
            bytes: u64,
            /// The limit on that size, [`Config::siblings_bytes_max`](crate::Config::siblings_bytes_max).
            limit: u64,
        },
    }
}

impl internal::ClientError {
    /// Converts to the released type, which lacks the cause of an overload.
    pub fn into_released(self) -> ClientError {
        ClientError::from_open(self).expect("every error has a released variant")
    }
}

impl fmt::Display for ClientError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.clone().into_open().fmt(f)
    }
}

impl core::error::Error for ClientError {}

impl From<InvalidRequest> for ClientError {
    fn from(invalid: InvalidRequest) -> Self {
        Self::Invalid(invalid)
    }
}
