//! The response to a client's request, and the ways in which it can fail.

use core::fmt;

use super::{Answer, InvalidRequest, QuorumKind, UnmetCondition};
use crate::model::datatype::Refusal;
use crate::model::id::CallId;
use crate::model::key::Key;
use crate::model::listing::NOT_SERVING;
use crate::model::listing::SIBLINGS_INDEX_BYTES_MAX;
use crate::model::version::SIBLINGS_MAX;

/// The response to a [`ClientRequest`](super::ClientRequest).
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ClientReply {
    /// The call that this answers.
    pub call: CallId,
    /// The outcome of the request.
    pub result: Result<Answer, ClientError>,
}

/// Why a client request failed. Each variant documents whether the write may have been applied.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum ClientError {
    /// The request is invalid, and was not applied.
    Invalid(InvalidRequest),
    /// A node has more work than it can do. The request was not applied.
    Overloaded {
        /// The limit that was reached, for `Requests` and `Retries`. For `Storage` and `Offers`, this node's
        /// storage operations in flight, or their limit. 0 for `Waited`. For `Memory`, the size of a get's result, if known.
        limit: u32,
        cause: Overload,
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
    Unfit(UnmetCondition),
    /// This node has not joined the cluster yet, or has left it. The request was not applied.
    NotAMember,
    /// The coordinator's store failed. The put was neither stored there nor sent to any other node.
    StorageFailed,
    /// This node knows of no active bucket type with this name, though gossip may still bring one. The
    /// request was not applied.
    NoType,
    /// The data type rejected the operation. Nothing was changed.
    Refused(Refusal),
    /// The write would have added a sibling beyond a size limit, or beyond [`SIBLINGS_MAX`], and was not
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

/// What an overloaded node has run out of. Each cause has another remedy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Overload {
    /// The node is serving `requests_max` requests.
    Requests,
    /// The store cannot keep up, or hangs.
    Storage,
    /// The puts that other nodes have offered take too much memory.
    Offers,
    /// Too many retries of one put are waiting for its result.
    Retries,
    /// The request's time was up before the node could start it.
    Waited,
    /// The request needs more memory than is free.
    Memory,
    /// The error has passed through a protocol that carries no cause.
    Unknown,
}

impl fmt::Display for ClientError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Invalid(InvalidRequest::Quorum { asked, n }) => {
                write!(f, "quorum {asked} is not within 1..={n}; nothing was done")
            }
            Self::Invalid(InvalidRequest::Replicas { asked, n }) => {
                write!(f, "n {asked} is not within 1..={n}; nothing was done")
            }
            Self::Invalid(InvalidRequest::OneValue) => {
                write!(
                    f,
                    "data types need a bucket that keeps siblings; nothing was done"
                )
            }
            Self::Invalid(InvalidRequest::NoTtl) => {
                write!(
                    f,
                    "a touch needs a ttl above 0, in the request or its bucket; nothing was done"
                )
            }
            Self::Invalid(InvalidRequest::OldMembers) => {
                write!(
                    f,
                    "a touch needs release 0.3.0 on all members; finish the upgrade first; nothing was done"
                )
            }
            Self::Overloaded { limit, cause } => {
                write!(f, "overloaded: ")?;
                match cause {
                    Overload::Requests => write!(f, "{limit} requests in flight")?,
                    Overload::Storage => write!(f, "too much work is waiting for the disk")?,
                    Overload::Offers => write!(f, "too many bytes of forwarded puts are waiting")?,
                    Overload::Retries => write!(f, "{limit} attempts of this request are already waiting")?,
                    Overload::Waited => write!(f, "the request has waited too long")?,
                    Overload::Memory => write!(f, "the requests in flight take all of bodies_bytes_max")?,
                    Overload::Unknown => write!(f, "too many requests in flight, or the disk is too slow")?,
                }
                write!(f, "; nothing was done")
            }
            Self::Timeout { needed, got } => write!(f, "timeout: {got} of {needed} replicas answered"),
            Self::QuorumUnmet { quorum, needed, got } => {
                write!(
                    f,
                    "{quorum:?} unmet: {got} of {needed} replicas answered without error"
                )
            }
            Self::Unfit(unfit) => write!(f, "condition unmet: {unfit:?}; nothing was written"),
            Self::NotAMember => f.write_str(NOT_SERVING),
            Self::StorageFailed => write!(f, "the coordinator's store failed"),
            Self::NoType => write!(f, "there is no such active bucket type; nothing was done"),
            Self::Refused(refusal) => write!(f, "{refusal}; nothing was changed"),
            Self::SiblingsTooLarge { key, bytes, limit } => {
                write!(
                    f,
                    "too many siblings: the siblings of {key} take {bytes} bytes, and \
                    siblings_bytes_max is {limit}; a key may have at most {SIBLINGS_MAX} siblings, with \
                    {SIBLINGS_INDEX_BYTES_MAX} bytes of index entries; read the key and write one value \
                    with the context (vclock) of that read; nothing was done"
                )
            }
        }
    }
}

impl core::error::Error for ClientError {}
