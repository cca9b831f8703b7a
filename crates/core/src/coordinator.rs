//! The coordinator's side of gets, puts and listings. [`quorum`] decides when enough nodes have replied.

mod conditional;
pub(crate) mod copy_checks;
mod forward;
mod get;
mod listings;
mod offers;
mod put;
pub mod quorum;
pub(crate) mod read_plans;
pub(crate) mod recent_puts;
mod remote_puts;
pub(crate) mod reports;
mod request_memory;

pub(crate) use conditional::{ConditionalPut, ReadPurpose};
pub(crate) use forward::ForwardedPuts;
pub(crate) use get::{CheckedPut, GetCaller, Gets, SloppyReads};
pub(crate) use listings::{Listings, LocalScan};
pub(crate) use offers::Offers;
pub(crate) use put::{PutRequest, Puts, answer_caller};
pub(crate) use reports::{ReportMessage, Reports};

use crate::id::{CallId, NodeId, OpId};

/// The recipient of a result: a client of this node, or a node that has forwarded its client's put.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Caller {
    Client(CallId),
    Peer { node: NodeId, op: OpId },
}
