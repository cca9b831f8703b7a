//! Classification of messages, for deriving their random numbers.

use std::hash::{Hash, Hasher};

use cartwheel_core::id::OpId;
use cartwheel_core::listing::ListingMessage;
use cartwheel_core::message::{
    AntiEntropyMessage, DotsMessage, ForwardMessage, LivenessMessage, MembershipMessage, Message,
    ReapMessage, ReplicaMessage, ReportMessage,
};

use crate::world::event_queue::event_seeds::Subject;

/// The bytes that a message is assumed to need besides its data.
const FRAME_BYTES: u64 = 24;

/// The part that a message plays in an exchange of requests and replies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// A request, whose replies refer to this operation of the sender.
    Request(OpId, Subject),
    /// A reply to this operation of the receiver. More replies may follow.
    PartialReply(OpId),
    /// The last reply to this operation of the receiver.
    FinalReply(OpId),
    OneWay,
}

/// Returns the number of the message's kind, and the role of the message.
///
/// The numbers are arbitrary, but each message's seed depends on its number, so changing one changes runs.
pub fn classify(message: &Message) -> (u8, Role) {
    match message {
        Message::Replica(message) => replica(message),
        Message::Forward(message) => forward(message),
        Message::Liveness(LivenessMessage::Ping) => (30, Role::OneWay),
        Message::Liveness(LivenessMessage::Pong) => (31, Role::OneWay),
        Message::AntiEntropy(message) => anti_entropy(message),
        Message::Membership(
            MembershipMessage::Digest { .. }
            | MembershipMessage::Greeting { .. }
            | MembershipMessage::Occupied { .. },
        ) => (50, Role::OneWay),
        Message::Membership(MembershipMessage::State { .. }) => (51, Role::OneWay),
        // This request covers a varying set of keys, so no single key can be its subject.
        Message::Reap(ReapMessage::Ask { op, .. }) => (60, Role::Request(*op, Subject::NONE)),
        Message::Reap(ReapMessage::Agree { op, .. }) => (61, Role::FinalReply(*op)),
        Message::Reap(ReapMessage::Drop { .. }) => (62, Role::OneWay),
        Message::Swim(_) => (70, Role::OneWay),
        Message::Listing(ListingMessage::Ask { op, .. }) => (80, Role::Request(*op, Subject::NONE)),
        Message::Listing(ListingMessage::Answer { op, .. }) => (81, Role::FinalReply(*op)),
        Message::Report(ReportMessage::Ask { .. }) => (90, Role::OneWay),
        Message::Report(ReportMessage::Report { .. }) => (91, Role::OneWay),
        Message::Link(_) => (100, Role::OneWay),
        Message::Dots(DotsMessage::Ask { op, .. } | DotsMessage::Recall { op, .. }) => {
            (110, Role::Request(*op, Subject::NONE))
        }
        Message::Dots(DotsMessage::Reply { op, .. }) => (111, Role::FinalReply(*op)),
    }
}

fn replica(message: &ReplicaMessage) -> (u8, Role) {
    match message {
        ReplicaMessage::Read { op, key } | ReplicaMessage::ReadDigest { op, key, .. } => {
            (10, Role::Request(*op, Subject::key(key)))
        }
        ReplicaMessage::ReadReply { op, .. } | ReplicaMessage::DigestReply { op, .. } => {
            (11, Role::FinalReply(*op))
        }
        ReplicaMessage::Write { op, key, .. } => (12, Role::Request(*op, Subject::key(key))),
        ReplicaMessage::Confirm { op, key, .. } => (13, Role::Request(*op, Subject::key(key))),
        ReplicaMessage::WriteReply { op, .. } | ReplicaMessage::Held { op, .. } => {
            (14, Role::FinalReply(*op))
        }
    }
}

fn forward(message: &ForwardMessage) -> (u8, Role) {
    match message {
        ForwardMessage::Request { op, key, .. } | ForwardMessage::Offer { op, key, .. } => {
            (20, Role::Request(*op, Subject::key(key)))
        }
        ForwardMessage::Ready { op, .. } => (23, Role::PartialReply(*op)),
        ForwardMessage::Declined { op, .. } => (24, Role::FinalReply(*op)),
        ForwardMessage::Proceed { op, key, .. } => (25, Role::Request(*op, Subject::key(key))),
        ForwardMessage::Withdraw { .. } => (26, Role::OneWay),
        ForwardMessage::Ended { op, .. } => (27, Role::FinalReply(*op)),
        ForwardMessage::Accepted { op } => (21, Role::PartialReply(*op)),
        ForwardMessage::Reply { op, .. } => (22, Role::FinalReply(*op)),
    }
}

fn anti_entropy(message: &AntiEntropyMessage) -> (u8, Role) {
    match message {
        AntiEntropyMessage::Compare { op, partition, .. } => {
            (40, Role::Request(*op, Subject::number(partition.0)))
        }
        AntiEntropyMessage::Differ { op, .. } => (41, Role::FinalReply(*op)),
        AntiEntropyMessage::Keys { op, partition, .. } => {
            (42, Role::Request(*op, Subject::number(partition.0)))
        }
        AntiEntropyMessage::KeysDiffer { op, .. } => (43, Role::FinalReply(*op)),
    }
}

/// Returns the approximate size of `message` on the network: its unencoded data plus a small frame.
pub(crate) fn message_size(message: &Message) -> u64 {
    let mut size = Size(FRAME_BYTES);
    message.hash(&mut size);
    size.0
}

/// A hasher that only counts the bytes written to it.
pub(crate) struct Size(u64);

impl Hasher for Size {
    fn finish(&self) -> u64 {
        0
    }

    fn write(&mut self, bytes: &[u8]) {
        self.0 += bytes.len() as u64;
    }

    /// Lengths and enum discriminants count as 64 bits on every platform.
    fn write_usize(&mut self, value: usize) {
        self.write_u64(value as u64);
    }

    fn write_isize(&mut self, value: isize) {
        self.write_u64(value as u64);
    }
}
