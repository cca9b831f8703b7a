//! The envelope for all kinds of messages.

use bytes::Bytes;

use super::{
    AntiEntropyMessage, ForwardMessage, LivenessMessage, MembershipMessage, ReapMessage, ReplicaMessage,
};
use crate::coordinator::ReportMessage;
use crate::coordinator::copy_checks::DotsMessage;
use crate::listing::ListingMessage;
use crate::transit::LinkMessage;

/// A message between nodes. It may be lost, duplicated, delayed or reordered.
///
/// Trace digests depend on the order of the variants, so new ones go last.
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
    Coverage(ListingMessage),
    /// The reports that tell a node who is behind.
    Report(ReportMessage),
    /// Reports that a peer is slow rather than dead.
    Link(LinkMessage),
    /// The check that a coordinator's copy of a data type is current.
    Dots(DotsMessage),
}
