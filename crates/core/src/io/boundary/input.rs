//! Everything that a driver passes to a node.

use alloc::borrow::Cow;

use super::{AdminRequest, ClientRequest};
use crate::io::config::BackgroundLimits;
use crate::io::message::envelope::Message;
use crate::io::storage::completion::StorageCompletion;
use crate::model::bucket::quorum::Quorum;
use crate::model::id::NodeId;
use crate::model::listing::ListingRequest;
use crate::model::time::{Now, WallTime};

/// An input to a node. The sequence of `(now, input)` pairs is the node's trace, and replaying it gives
/// bit-identical outputs.
///
/// Trace digests depend on the order of the variants, so new ones go last.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Input {
    Client(ClientRequest),
    /// A message whose sender the driver has authenticated.
    Peer {
        from: NodeId,
        message: Message,
    },
    Storage(StorageCompletion),
    /// The time returned by [`Node::next_timeout`](crate::Node::next_timeout) has been reached.
    Timeout,
    Admin(AdminRequest),
    Listing(ListingRequest),
    /// A get whose result determines a write, such as a precondition check. It is never a [sloppy
    /// read](crate::Config::fallbacks_fill_reads): fallbacks without the key do not count towards its
    /// quorum.
    GetForWrite(ClientRequest),
    /// A reading of a peer's clock. Produces no outputs, but can change the next timeout.
    Clock(ClockReading),
    /// The start of a listing that fails unless it reads this many homes of each partition. With less than a
    /// majority, its result may be partial.
    ListingWithPr(ListingRequest, Quorum),
    /// New limits, which must be valid in a [`Config`](crate::Config).
    BackgroundLimits(BackgroundLimits),
}

impl Input {
    /// Returns the input for `request`. Without `pr`, a listing needs a majority.
    pub fn listing(request: ListingRequest, pr: Option<Quorum>) -> Self {
        match pr {
            Some(pr) => Self::ListingWithPr(request, pr),
            None => Self::Listing(request),
        }
    }

    /// Returns the input as it appears in traces, where every get is a client request and clock readings and
    /// limits are omitted.
    #[inline]
    pub fn traced(&self) -> Option<Cow<'_, Self>> {
        match self {
            Self::GetForWrite(request) => Some(Cow::Owned(Self::Client(request.clone()))),
            Self::ListingWithPr(request, _) => Some(Cow::Owned(Self::Listing(request.clone()))),
            Self::Clock(_) | Self::BackgroundLimits(_) => None,
            _ => Some(Cow::Borrowed(self)),
        }
    }
}

/// A reading of a peer's wall clock.
///
/// A driver that [compares clocks](crate::Config::compares_clocks) queries each peer on connecting to it,
/// [periodically](Self::repeat_after) after that, and whenever its own clock
/// [jumps](crate::Status::clock_jumps).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct ClockReading {
    /// The node whose clock was read.
    pub peer: NodeId,
    /// This node's clocks when it sent the query.
    pub asked: Now,
    /// The peer's wall clock at some point between the query and the arrival of the reply.
    pub shown: WallTime,
}

impl ClockReading {
    /// Creates a reading from its fields.
    pub fn new(peer: NodeId, asked: Now, shown: WallTime) -> Self {
        Self { peer, asked, shown }
    }
}
