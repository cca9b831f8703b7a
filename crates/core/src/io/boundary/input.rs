//! Everything that a driver passes to a node.

use super::{AdminRequest, ClientRequest};
use crate::io::config::BackgroundLimits;
use crate::io::message::envelope::Message;
use crate::io::storage::completion::StorageCompletion;
use crate::model::id::NodeId;
use crate::model::listing::ListingRequest;
use crate::model::time::{Now, WallTime};

/// An input to a node. The sequence of `(now, input)` pairs is the node's trace, and replaying it gives
/// bit-identical outputs.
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
    /// A reading of a peer's clock. Produces no outputs, but can change the next timeout.
    Clock(ClockReading),
    /// New limits, which must be valid in a [`Config`](crate::Config).
    BackgroundLimits(BackgroundLimits),
}

impl Input {
    /// Returns whether the input appears in traces, which omit clock readings and limits.
    pub fn is_traced(&self) -> bool {
        !matches!(self, Self::Clock(_) | Self::BackgroundLimits(_))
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
