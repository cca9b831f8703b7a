//! What the ring view's close-ups need beyond the steps of a run: the contents of carts and of Merkle
//! exchanges, and each node's view of the cluster. No trace format exports these.

use cartwheel_core::Key;
use cartwheel_core::id::NodeId;
use cartwheel_core::message::AntiEntropyMessage;
use cartwheel_core::ring::Ring;
use serde::Serialize;

use crate::util::index::NodeIndex;

/// Each list is ordered by time.
#[derive(Debug, Default)]
pub(crate) struct CloseUps {
    /// Each message of an exchange, after its index in the recording.
    pub exchange_messages: Vec<(usize, AntiEntropyMessage)>,
    pub views: Vec<(ViewOrigin, ClusterView)>,
    /// Empty unless the workload is the shopping cart.
    pub carts: Vec<CartAccess>,
}

/// The start or the input after which a node had a new view.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ViewOrigin {
    pub at_ns: u64,
    pub node: NodeIndex,
    /// The sender, if the input was a peer's message.
    pub peer: Option<NodeId>,
}

/// What one node believes about the cluster.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct ClusterView {
    pub ring: Ring,
    pub members: Vec<KnownMember>,
}

#[derive(Debug, PartialEq, Eq, Serialize)]
pub(crate) struct KnownMember {
    pub lane: u32,
    pub status: String,
    pub liveness: Liveness,
}

#[derive(Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Liveness {
    Alive,
    Suspected,
    Down,
}

/// A get when its response arrives, or a put when it is first sent.
#[derive(Debug)]
pub(crate) struct CartAccess {
    pub at_ns: u64,
    pub client: u32,
    pub key: Key,
    /// The numbers of the writes that the get returns, or that the put replaces.
    pub seen: Vec<u64>,
    /// `None` for a get.
    pub written: Option<WrittenCart>,
}

#[derive(Debug, Serialize)]
pub(crate) struct WrittenCart {
    pub write: u64,
    /// `None` for a delete.
    pub items: Option<Vec<u64>>,
}
