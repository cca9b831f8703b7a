//! Everything that a driver passes to a node.

use alloc::borrow::Cow;

use super::{AdminRequest, ClientRequest};
use crate::clocks::ClockReading;
use crate::id::NodeId;
use crate::internal::{Message, StorageCompletion};
use crate::listing::ListingRequest;

/// An input of a node. The list of `(now, input)` is the node's trace, and its replay gives the same outputs, bit for bit.
///
/// The digests of traces depend on the order of the variants, so a new one goes last.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Input {
    Client(ClientRequest),
    /// A message whose sender the driver has authenticated.
    Peer {
        from: NodeId,
        message: Message,
    },
    Storage(StorageCompletion),
    /// The time named by [`Node::next_timeout`](crate::internal::Node::next_timeout) has come.
    Timeout,
    Admin(AdminRequest),
    Coverage(ListingRequest),
    /// A get whose result decides about a write, such as that of a precondition. Fallbacks without the key never
    /// [fill](crate::NodeConfig::fallbacks_fill_reads) its quorum.
    GetForWrite(ClientRequest),
    /// The time of a peer. This input has no outputs, but can change the next timeout.
    Clock(ClockReading),
}

impl Input {
    /// Returns the input as traces show it: every get is a client's request, and readings of clocks are left out.
    #[inline]
    pub fn traced(&self) -> Option<Cow<'_, Self>> {
        match self {
            Self::GetForWrite(request) => Some(Cow::Owned(Self::Client(request.clone()))),
            Self::Clock(_) => None,
            _ => Some(Cow::Borrowed(self)),
        }
    }
}
