//! The type that carries the messages of all conversations.

use bytes::Bytes;

use super::{
    AntiEntropyMessage, ForwardMessage, LivenessMessage, MembershipMessage, ReapMessage, ReplicaMessage,
};
use crate::coordinator::LeaseMessage;
use crate::listing::ListingMessage;
use crate::transit::LinkMessage;

/// A message between nodes. It may be lost, repeated, delayed or overtaken by later messages.
///
/// The digests of traces depend on the order of the variants, so a new one goes last.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Message {
    /// Reads and writes between a coordinator and a replica.
    Replica(ReplicaMessage),
    /// Puts that a node forwards to a coordinator in the preference list.
    Forward(ForwardMessage),
    /// Pings of a peer that is suspected.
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
    Coverage(ListingMessage),
    /// The leases with which a node knows that it is caught up.
    Lease(LeaseMessage),
    /// Reports that a peer is slow rather than dead.
    Link(LinkMessage),
}
