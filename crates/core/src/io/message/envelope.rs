//! The envelope for all kinds of messages.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::time::Duration;

use bytes::Bytes;

use super::forward::ForwardMessage;
use super::{AntiEntropyMessage, LivenessMessage, MembershipMessage, ReapMessage, ReplicaMessage};
use crate::model::id::{NodeId, OpId, RequestId};
use crate::model::key::Key;
use crate::model::listing::ListingMessage;
use crate::model::membership::Callee;
use crate::model::version::VersionVector;

/// A message between nodes. It may be lost, duplicated, delayed or reordered.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Message {
    /// Reads and writes between a coordinator and a replica.
    Replica(ReplicaMessage),
    /// Puts that a node forwards to a coordinator in the preference list.
    Forward(ForwardMessage),
    /// Pings of a suspected peer.
    Liveness(LivenessMessage),
    /// The comparison of a partition by two of its homes.
    AntiEntropy(AntiEntropyMessage),
    /// Gossip about members and the ring.
    Membership(MembershipMessage),
    /// The agreement of all members to delete tombstones.
    Reap(ReapMessage),
    /// Failure detection (SWIM). It has its own encoding, and takes at most 1,400 bytes.
    Swim(Bytes),
    /// Listings: requests for pages of entries, and the pages.
    Listing(ListingMessage),
    /// The reports that tell a node who is behind.
    Report(ReportMessage),
    /// Reports that a peer is slow rather than dead.
    Link(LinkMessage),
    /// The check that a coordinator's copy of a data type is current.
    Dots(DotsMessage),
}

/// The question who is behind, and its answer.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum ReportMessage {
    Ask {
        op: OpId,
    },
    Report {
        op: OpId,
        /// Whether a delete has met W without the asking node, and without a majority of the homes.
        has_open_delete: bool,
        lags: Lags,
        /// How long the sender expects a put to take if it is the coordinator.
        put_time: Duration,
    },
}

/// For how long each node has lacked some write. Nodes that lack none have no entry.
pub(crate) type Lags = BTreeMap<NodeId, Duration>;

/// A report about the link between two nodes, from the peer or from the node's own driver on the peer's
/// behalf.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum LinkMessage {
    /// Large messages are being transferred between the two nodes.
    InTransit {
        /// The receiver's requests that are waiting for these messages.
        ops: Vec<OpId>,
    },
    /// The longest recent round trip to the peer. Zero stands for any time that is negligible compared with
    /// the timeouts.
    RoundTrip(Duration),
    /// An attempt to connect to the peer has failed, or has succeeded after such a failure.
    Connected(bool),
    /// An attempt to connect has failed, because nothing listens at the peer's address. Unlike silence, this
    /// shows that the peer is down, and that this node is not cut off.
    Refused,
}

/// The question which versions of a key a replica has, and its answer.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum DotsMessage {
    Ask {
        op: OpId,
        key: Key,
        /// Whether the answer must wait for a sync, so that no crash brings earlier versions back.
        is_durable: bool,
    },
    /// Asks for the dot that the write with this [identity](crate::model::record::Write::identity) has got. The
    /// reply has no dots if the replica remembers none.
    Recall { op: OpId, key: Key, identity: RequestId },
    /// `dots` is `None` if the replica cannot read the key, or may have lost it.
    Reply { op: OpId, dots: Option<VersionVector> },
}

impl Callee {
    /// Returns whether the called node accepts `message`. Another generation only accepts those by which both
    /// sides learn who the members are. It must not store data or vote in place of the intended one.
    pub fn accepts(self, message: &Message) -> bool {
        self == Self::Intended
            || matches!(
                message,
                Message::Membership(_) | Message::Liveness(LivenessMessage::Ping)
            )
    }
}
