//! Everything that a driver passes to a node.

use alloc::borrow::Cow;

use super::{AdminRequest, ClientRequest};
use crate::clocks::ClockReading;
use crate::id::NodeId;
use crate::internal::{Message, StorageCompletion};
use crate::listing::ListingRequest;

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
    /// The time returned by [`Node::next_timeout`](crate::internal::Node::next_timeout) has been reached.
    Timeout,
    Admin(AdminRequest),
    Coverage(ListingRequest),
    /// A get whose result determines a write, such as a precondition check. It is never a [sloppy
    /// read](crate::NodeConfig::fallbacks_fill_reads): fallbacks without the key do not count towards its
    /// quorum.
    GetForWrite(ClientRequest),
    /// A reading of a peer's clock. Produces no outputs, but can change the next timeout.
    Clock(ClockReading),
}

impl Input {
    /// Returns the input as it appears in traces, where every get is a client request and clock readings are
    /// omitted.
    #[inline]
    pub fn traced(&self) -> Option<Cow<'_, Self>> {
        match self {
            Self::GetForWrite(request) => Some(Cow::Owned(Self::Client(request.clone()))),
            Self::Clock(_) => None,
            _ => Some(Cow::Borrowed(self)),
        }
    }
}
