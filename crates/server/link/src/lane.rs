//! Lanes: the queues that share a link. Messages within a lane stay in order, and the lanes take turns.
//!
//! The matches in this file list every variant of `Message`, so that the compiler points out a new one.

use cartwheel_core::Purpose;
use cartwheel_core::id::OpId;
use cartwheel_core::listing::ListingMessage;
use cartwheel_core::message::{AntiEntropyMessage, ForwardMessage, Message, ReplicaMessage};
use cartwheel_wire::DeltaWriter;

/// Whether a client may be waiting for a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Priority {
    /// Client requests, replies, failure detection and gossip.
    Foreground,
    /// Hint delivery, handoff, repairs and reaping.
    Background,
}

impl Priority {
    /// Returns the priority of a message that the core has just sent. `purpose_of` is
    /// [`Status::purpose_of`](cartwheel_core::Status::purpose_of).
    pub fn of(message: &Message, purpose_of: impl FnOnce(OpId) -> Purpose) -> Self {
        match message {
            Message::Replica(ReplicaMessage::Read { op, .. } | ReplicaMessage::Write { op, .. }) => {
                match purpose_of(*op) {
                    Purpose::Get | Purpose::Put => Self::Foreground,
                    _ => Self::Background,
                }
            }
            Message::Replica(ReplicaMessage::Confirm { .. }) | Message::AntiEntropy(_) | Message::Reap(_) => {
                Self::Background
            }
            Message::Replica(_)
            | Message::Forward(_)
            | Message::Liveness(_)
            | Message::Membership(_)
            | Message::Swim(_)
            | Message::Listing(_)
            | Message::Report(_)
            | Message::Link(_)
            | Message::Dots(_) => Self::Foreground,
        }
    }
}

/// Returns the metric label under which `message` is counted if it is dropped.
pub fn kind_of(message: &Message) -> &'static str {
    match message {
        Message::Replica(ReplicaMessage::Confirm { .. }) => "handoff",
        Message::Replica(_) | Message::Dots(_) => "replica",
        Message::Forward(_) => "forward",
        Message::Liveness(_) | Message::Report(_) | Message::Link(_) => "liveness",
        Message::AntiEntropy(_) => "anti_entropy",
        Message::Membership(_) => "gossip",
        Message::Reap(_) => "reap",
        Message::Swim(_) => "swim",
        Message::Listing(_) => "coverage",
    }
}

/// Returns the size of the values in `message`. The rest of it is usually small.
pub(crate) fn value_bytes(message: &Message) -> u64 {
    match message {
        Message::Forward(ForwardMessage::Request { value, .. } | ForwardMessage::Offer { value, .. }) => {
            value.value_bytes()
        }
        Message::Listing(ListingMessage::Answer { result: Ok(page), .. }) => {
            page.entries.iter().map(|entry| entry.bytes() as u64).sum()
        }
        Message::Replica(_) | Message::Forward(_) => {
            DeltaWriter::state_of(message).map_or(0, |state| state.value_bytes())
        }
        Message::Liveness(_)
        | Message::AntiEntropy(_)
        | Message::Membership(_)
        | Message::Reap(_)
        | Message::Swim(_)
        | Message::Listing(_)
        | Message::Report(_)
        | Message::Link(_)
        | Message::Dots(_) => 0,
    }
}

/// A request whose timeout keeps running while a message is in flight.
pub(crate) enum Waiter {
    Sender(OpId),
    Receiver(OpId),
}

/// Returns the request that is waiting for `message`, if this kind of message can be large.
pub(crate) fn waiter_of(message: &Message) -> Option<Waiter> {
    match message {
        Message::Replica(ReplicaMessage::Write { op, .. })
        | Message::Forward(ForwardMessage::Offer { op, .. })
        | Message::AntiEntropy(AntiEntropyMessage::Keys { op, .. }) => Some(Waiter::Sender(*op)),
        Message::Replica(ReplicaMessage::ReadReply { op, .. })
        | Message::Forward(ForwardMessage::Reply { op, .. })
        | Message::AntiEntropy(AntiEntropyMessage::KeysDiffer { op, .. })
        | Message::Listing(ListingMessage::Answer { op, .. }) => Some(Waiter::Receiver(*op)),
        Message::Replica(_)
        | Message::Forward(_)
        | Message::Liveness(_)
        | Message::AntiEntropy(_)
        | Message::Membership(_)
        | Message::Reap(_)
        | Message::Swim(_)
        | Message::Listing(_)
        | Message::Report(_)
        | Message::Link(_)
        | Message::Dots(_) => None,
    }
}

/// A lane number. It has one bit for the priority, one for whether the messages have large sets or maps, and
/// two for the size class.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Lane(u8);

impl Lane {
    pub const COUNT: usize = 16;
    /// The only lane whose messages bypass chunking.
    pub const SMALL: Self = Self(0);
    const BACKGROUND: u8 = 8;
    /// A delta of a set must queue behind the message that carries the set's full value. Such messages get
    /// their own lanes, so that the delta does not also have to wait for large plain values.
    const DELTAS: u8 = 4;
    const CLASS: u8 = 3;

    /// Returns the lane for a message of size `bytes`. Each class's size limit is 16 times that of the
    /// previous class.
    pub fn new(priority: Priority, is_delta: bool, bytes: u64, small_bytes_max: u64) -> Self {
        let class = (0..Self::CLASS)
            .find(|class| bytes <= small_bytes_max << (4 * class))
            .unwrap_or(Self::CLASS);
        let deltas = if is_delta && class > 0 { Self::DELTAS } else { 0 };
        let background = if priority == Priority::Background {
            Self::BACKGROUND
        } else {
            0
        };
        Self(background | deltas | class)
    }

    pub fn from_number(number: u8) -> Option<Self> {
        (usize::from(number) < Self::COUNT).then_some(Self(number))
    }

    pub fn all() -> impl Iterator<Item = Self> + Clone {
        (0..Self::COUNT as u8).map(Self)
    }

    pub fn number(self) -> u8 {
        self.0
    }

    pub fn index(self) -> usize {
        self.0.into()
    }

    pub fn class(self) -> u8 {
        self.0 & Self::CLASS
    }

    pub fn priority(self) -> Priority {
        if self.0 & Self::BACKGROUND == 0 {
            Priority::Foreground
        } else {
            Priority::Background
        }
    }
}
