//! The released form of messages between nodes.

use core::time::Duration;

use bytes::Bytes;

use super::Frozen;
use super::reply::ClientError;
use crate::internal::{self, frozen_enum};
use crate::io::boundary::Answer;
use crate::io::message::{
    AntiEntropyMessage, LivenessMessage, MembershipMessage, ReapMessage, ReplicaMessage,
};
use crate::io::quorum::Needs;
use crate::model::id::{OpId, RequestId};
use crate::model::key::Key;
use crate::model::listing::ListingMessage;
use crate::model::membership::Callee;
use crate::model::record::WriteContent;
use crate::model::version::{Context, Dot, Expiry};

frozen_enum! {
    /// A message between nodes. It may be lost, duplicated, delayed or reordered.
    #[derive(Clone, Debug, PartialEq, Eq, Hash)]
    pub enum Message for internal::Message {
        /// A read or a write of one replica, or the reply.
        Replica(message: ReplicaMessage),
        /// A step in forwarding a put to a coordinator in the key's preference list.
        Forward(message: ForwardMessage as frozen),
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

frozen_enum! {
    /// A message between the node that received a client's put and the coordinator that it chose. The coordinator
    /// echoes the forwarder's `op` in its replies.
    #[derive(Clone, Debug, PartialEq, Eq, Hash)]
    pub enum ForwardMessage for internal::ForwardMessage {
        /// Asks the receiver to coordinate a put immediately. Only older releases send this.
        Request {
            op: OpId,
            /// The client's request ID, which stays the same however often the put is forwarded.
            request: RequestId,
            key: Key,
            /// The versions that the client had seen. Also carries the write's timestamp: the latest time in the
            /// context is one microsecond before it.
            context: Context,
            value: WriteContent,
            needs: Needs,
            time_left: Duration,
            expiry: Expiry,
        },
        /// The sender is coordinating the put, and has no result yet.
        Accepted { op: OpId },
        /// The put has succeeded or failed.
        Reply {
            op: OpId,
            result: Result<Answer, ClientError> as frozen,
        },
        /// Asks whether the receiver is ready to coordinate a put. It has the same fields as `Request`, and older
        /// releases decode it as one.
        Offer {
            op: OpId,
            request: RequestId,
            key: Key,
            context: Context,
            value: WriteContent,
            needs: Needs,
            time_left: Duration,
            expiry: Expiry,
        },
        /// The sender will execute the offered put when it gets `ticket` back, and not before.
        Ready { op: OpId, ticket: OpId },
        /// The sender declines the offer.
        Declined { op: OpId, error: ClientError as frozen },
        /// Tells the receiver, and no other node, to execute the put. The sender repeats this until it has a
        /// result. The reply is `Accepted`, `Reply` or `Ended`.
        Proceed { op: OpId, ticket: OpId, key: Key },
        /// The sender will never use this ticket.
        Withdraw { op: OpId, ticket: OpId },
        /// The sender is not working on the put, and has no result for it. It may have executed the put, in which
        /// case it may remember the dot.
        Ended { op: OpId, dot: Option<Dot> },
    }
}

impl Callee {
    /// Returns whether the called node accepts `message`. Another generation of the node only accepts those
    /// that report who the members are.
    pub fn takes(self, message: &Message) -> bool {
        self.accepts(&message.clone().into_open())
    }
}
