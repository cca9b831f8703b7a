//! The released form of messages between nodes.

use bytes::Bytes;

use super::Frozen;
use crate::internal::{self, frozen_enum};
use crate::listing::ListingMessage;
use crate::membership::Callee;
use crate::message::{
    AntiEntropyMessage, ForwardMessage, LivenessMessage, MembershipMessage, ReapMessage, ReplicaMessage,
};

frozen_enum! {
    /// A message between nodes. It may be lost, repeated, delayed or overtaken by later messages.
    #[derive(Clone, Debug, PartialEq, Eq, Hash)]
    pub enum Message for internal::Message {
        Replica(message: ReplicaMessage),
        Forward(message: ForwardMessage),
        Liveness(message: LivenessMessage),
        AntiEntropy(message: AntiEntropyMessage),
        Membership(message: MembershipMessage),
        Reap(message: ReapMessage),
        Swim(bytes: Bytes),
        Coverage(message: ListingMessage),
    }
}

impl Callee {
    /// Returns whether the called node takes `message`. Another generation takes only those that tell who the members are.
    pub fn takes(self, message: &Message) -> bool {
        self.accepts(&message.clone().into_open())
    }
}
