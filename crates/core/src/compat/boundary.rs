//! The released form of a node's inputs and outputs.

use alloc::borrow::Cow;
use alloc::vec::Vec;
use core::time::Duration;

use super::Frozen;
use super::message::Message;
use super::storage::{StorageCompletion, StorageRequest};
use crate::boundary::{AdminReply, AdminRequest, ClientReply, ClientRequest};
use crate::bucket::Bucket;
use crate::clocks::ClockReading;
use crate::id::{NodeId, RequestId};
use crate::internal::{self, frozen_enum};
use crate::key::Key;
use crate::listing::{ListingReply, ListingRequest};
use crate::membership::{Contact, MemberStatus};
use crate::ring::{Partition, Phase, RingVersion};
use crate::storage::Ticket;

frozen_enum! {
    /// An input that every driver has. The list of `(now, input)` is the trace of a node.
    #[derive(Clone, Debug, PartialEq, Eq, Hash)]
    pub enum Input for internal::Input {
        Client(request: ClientRequest),
        /// A message whose sender the driver has authenticated.
        Peer { from: NodeId, message: Message as frozen },
        Storage(completion: StorageCompletion as frozen),
        /// The time named by [`Node::next_timeout`](crate::Node::next_timeout) has come.
        Timeout,
        Admin(request: AdminRequest),
        Coverage(request: ListingRequest),
    }
}

/// Any input of a node.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum NodeInput {
    Base(Input),
    /// A get whose result decides about a write. Fallbacks without the key never
    /// [fill](crate::NodeConfig::fallbacks_fill_reads) its quorum.
    GetForWrite(ClientRequest),
    /// The time of a peer. This input has no outputs, but can change the next timeout.
    Clock(ClockReading),
}

impl NodeInput {
    /// Returns the input for an observer that knows only [`Input`], or `None` if there is nothing like it.
    pub fn to_base(&self) -> Option<Cow<'_, Input>> {
        match self {
            Self::Base(input) => Some(Cow::Borrowed(input)),
            Self::GetForWrite(request) => Some(Cow::Owned(Input::Client(request.clone()))),
            Self::Clock(_) => None,
        }
    }
}

impl From<Input> for NodeInput {
    fn from(input: Input) -> Self {
        Self::Base(input)
    }
}

impl Frozen for NodeInput {
    type Open = internal::Input;

    fn into_open(self) -> Self::Open {
        match self {
            Self::Base(input) => input.into_open(),
            Self::GetForWrite(request) => internal::Input::GetForWrite(request),
            Self::Clock(reading) => internal::Input::Clock(reading),
        }
    }

    fn from_open(open: Self::Open) -> Option<Self> {
        match open {
            internal::Input::GetForWrite(request) => Some(Self::GetForWrite(request)),
            internal::Input::Clock(reading) => Some(Self::Clock(reading)),
            input => Input::from_open(input).map(Self::Base),
        }
    }
}

frozen_enum! {
    /// An output of a node, which the driver must carry out.
    #[derive(Clone, Debug, PartialEq, Eq, Hash)]
    pub enum Output for internal::Output {
        /// The end of a call that began with [`Input::Client`].
        Reply(reply: ClientReply),
        /// The end of a call that began with [`Input::Admin`].
        AdminReply(reply: AdminReply),
        /// The contact to use for `node` from now on.
        Contact { node: NodeId, contact: Contact },
        /// A message, which may be lost.
        Send { to: NodeId, message: Message as frozen },
        /// A request whose result returns as [`Input::Storage`].
        Storage(request: StorageRequest as frozen),
        Event(event: Event as frozen),
        /// The store is an old copy. The driver must set it aside, and restart the node on an empty one.
        StartOver { seen: u64, number: u64 },
        /// A part of a listing, or the reason why there is none.
        Coverage(reply: ListingReply),
    }
}

/// The buffer for a node's outputs. The caller of [`Node::handle`](crate::Node::handle) owns and reuses it.
#[derive(Debug, Default)]
pub struct Outbox(pub(super) Vec<Output>);

impl Outbox {
    pub const fn new() -> Self {
        Self(Vec::new())
    }

    /// Removes the outputs, in order. The outbox keeps its capacity.
    pub fn drain(&mut self) -> impl Iterator<Item = Output> + '_ {
        self.0.drain(..)
    }

    /// Drops all outputs. The outbox keeps its capacity.
    pub fn clear(&mut self) {
        self.0.clear();
    }

    pub fn outputs(&self) -> &[Output] {
        &self.0
    }

    pub fn outputs_mut(&mut self) -> &mut [Output] {
        &mut self.0
    }
}

frozen_enum! {
    /// Something that a node has done or noticed. Drivers turn events into log lines and metrics, because the core does not log.
    #[derive(Clone, Debug, PartialEq, Eq, Hash)]
    pub enum Event for internal::Event {
        SloppyWrite { key: Key },
        HintStored { home: NodeId, key: Key },
        HintRefused { home: NodeId, key: Key },
        HintDelivered { home: NodeId, key: Key },
        HintRedirected { home: NodeId, key: Key },
        SiblingsRead { key: Key, count: u32 },
        SiblingsLarge { key: Key, bytes: u64 },
        SiblingRefused { key: Key, bytes: u64 },
        ReadRepair { key: Key, node: NodeId },
        AntiEntropyRepair { key: Key, peer: NodeId },
        Forwarded { key: Key, to: NodeId },
        RequestRepeated { request: RequestId },
        Suspected { node: NodeId },
        Alive { node: NodeId },
        BackgroundThrottled { rate: u32, p99: Duration },
        BackgroundRecovered,
        StorageFailed,
        OldCopy { seen: u64, number: u64 },
        MemberChanged { node: NodeId, status: MemberStatus },
        RingChanged { version: RingVersion, phase: Option<Phase> },
        RingSuperseded { lost: RingVersion, by: RingVersion },
        PartitionReceived { partition: Partition },
        HandedOver { key: Key },
        PartitionRecovered { partition: Partition },
        Foreign { node: NodeId },
        LastWriteWins { bucket: Bucket },
        Reaped { key: Key },
        RecordDamaged { key: Key },
        RecordMended { key: Key },
        MetadataChanged,
        /// If the store has not begun this update, the driver should cancel it, and complete it as failed.
        StoreStalled { ticket: Ticket },
        OldDataKept,
    }
}
