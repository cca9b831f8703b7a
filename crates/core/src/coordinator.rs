//! Coordinates client requests: gets, puts and listings. [`quorum`] decides when enough nodes have replied.

mod conditional;
mod digests;
mod forward;
mod get;
mod listings;
mod put;
pub mod quorum;
mod recent_puts;
mod remote_puts;
mod request_memory;

pub(crate) use conditional::ConditionalPut;
pub(crate) use forward::ForwardedPuts;
pub(crate) use get::{CheckedPut, GetCaller, Gets};
pub(crate) use listings::{Listings, LocalScan};
pub(crate) use put::{PutRequest, Puts, answer_caller};

use crate::id::{CallId, NodeId, OpId};

/// The sender of a request, which gets the result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Caller {
    /// A client of this node.
    Client(CallId),
    /// A node that forwarded a put of its client.
    Peer { node: NodeId, op: OpId },
}
