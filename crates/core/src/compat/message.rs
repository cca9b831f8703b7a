//! The released form of messages between nodes.

use bytes::Bytes;

use super::Frozen;
use crate::internal::{self, frozen_enum};
use crate::io::message::{
    AntiEntropyMessage, ForwardMessage, LivenessMessage, MembershipMessage, ReapMessage, ReplicaMessage,
};
use crate::model::listing::ListingMessage;
use crate::model::membership::Callee;

frozen_enum! {
    /// A message between nodes. It may be lost, duplicated, delayed or reordered.
    #[derive(Clone, Debug, PartialEq, Eq, Hash)]
    pub enum Message for internal::Message {
        /// A read or a write of one replica, or the reply.
        Replica(message: ReplicaMessage),
        /// A step in forwarding a put to a coordinator in the key's preference list.
        Forward(message: ForwardMessage),
        /// A ping to a peer that has not replied, or the answer.
        Liveness(message: LivenessMessage),
        /// A step in the comparison of a partition's Merkle trees by two of its homes.
        AntiEntropy(message: AntiEntropyMessage),
        /// Gossip about the members and the ring.
        Membership(message: MembershipMessage),
        /// A step in the agreement of all members to delete tombstones.
        Reap(message: ReapMessage),
        /// A message of the SWIM failure detector, in its own encoding.
        Swim(bytes: Bytes),
        /// A request for a page of a listing, or the page.
        Coverage(message: ListingMessage),
    }
}

impl Callee {
    /// Returns whether the called node accepts `message`. Another generation of the node only accepts those
    /// that report who the members are.
    pub fn takes(self, message: &Message) -> bool {
        self.accepts(&message.clone().into_open())
    }
}
