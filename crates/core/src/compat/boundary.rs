//! The released form of a node's inputs and outputs.

use alloc::borrow::Cow;
use alloc::vec::Vec;
use core::time::Duration;

use super::Frozen;
use super::message::Message;
use super::reply::ClientReply;
use super::storage::{StorageCompletion, StorageRequest};
use crate::internal::{self, frozen_enum};
use crate::io::boundary::input::ClockReading;
use crate::io::boundary::{AdminReply, AdminRequest, ClientRequest};
use crate::io::storage::Ticket;
use crate::model::bucket::Bucket;
use crate::model::id::{NodeId, RequestId};
use crate::model::key::Key;
use crate::model::listing::{ListingReply, ListingRequest};
use crate::model::membership::{Contact, MemberStatus};
use crate::model::ring::{Partition, Phase, RingVersion};

frozen_enum! {
    /// An input that every driver provides. The sequence of `(now, input)` pairs is a complete trace of a
    /// node.
    #[derive(Clone, Debug, PartialEq, Eq, Hash)]
    pub enum Input for internal::Input {
        /// A client's get or put, which is answered with [`Output::Reply`].
        Client(request: ClientRequest),
        /// A `message` from the node `from`, which the driver has authenticated.
        Peer { from: NodeId, message: Message as frozen },
        /// The result of an [`Output::Storage`], or a report from the store.
        Storage(completion: StorageCompletion as frozen),
        /// The time returned by [`Node::next_timeout`](crate::Node::next_timeout) has come.
        Timeout,
        /// An operator's request, which is answered with [`Output::AdminReply`].
        Admin(request: AdminRequest),
        /// A request to start, continue or cancel a listing of keys, buckets or index entries. Results arrive
        /// as [`Output::Coverage`].
        Coverage(request: ListingRequest),
    }
}

/// An [`Input`], or one of the inputs that are optional for a driver.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum NodeInput {
    /// An input that every driver provides.
    Base(Input),
    /// A get whose result decides whether a write happens. It is never a [sloppy
    /// read](crate::NodeConfig::fallbacks_fill_reads): fallbacks without the key do not count towards its
    /// quorum.
    GetForWrite(ClientRequest),
    /// A reading of a peer's clock. This input has no outputs, but can change the next timeout.
    Clock(ClockReading),
}

impl NodeInput {
    /// Converts to an [`Input`], for observers that only handle those. Returns `None` if there is no
    /// equivalent.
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
        /// The response to an [`Input::Client`].
        Reply(reply: ClientReply as frozen),
        /// The response to an [`Input::Admin`].
        AdminReply(reply: AdminReply),
        /// The `contact` (name and address) at which to reach `node` from now on.
        Contact { node: NodeId, contact: Contact },
        /// A `message` for the node `to`. It may be lost.
        Send { to: NodeId, message: Message as frozen },
        /// A request to the store, whose result the driver returns as [`Input::Storage`].
        Storage(request: StorageRequest as frozen),
        /// Something to log or count. The node expects no input in return.
        Event(event: Event as frozen),
        /// The store is a stale copy: this is its boot `number`, but peers have seen boot `seen`. The driver
        /// must quarantine the store, and restart the node on an empty one. Until then, the node ignores all
        /// inputs.
        StartOver { seen: u64, number: u64 },
        /// The next part of a listing, or the error that ended it.
        Coverage(reply: ListingReply),
    }
}

/// The buffer for a node's outputs. The caller of [`Node::handle`](crate::Node::handle) owns and reuses it.
#[derive(Debug, Default)]
pub struct Outbox(pub(super) Vec<Output>);

impl Outbox {
    /// Creates an empty outbox.
    pub const fn new() -> Self {
        Self(Vec::new())
    }

    /// Removes and returns the outputs, in order. The outbox keeps its capacity.
    pub fn drain(&mut self) -> impl Iterator<Item = Output> + '_ {
        self.0.drain(..)
    }

    /// Drops all outputs. The outbox keeps its capacity.
    pub fn clear(&mut self) {
        self.0.clear();
    }

    /// Returns the outputs, in the order in which the node added them.
    pub fn outputs(&self) -> &[Output] {
        &self.0
    }

    /// Returns the outputs as a mutable slice.
    pub fn outputs_mut(&mut self) -> &mut [Output] {
        &mut self.0
    }
}

frozen_enum! {
    /// Something that a node has done or noticed. Drivers turn events into log lines and metrics, because the
    /// core does not log.
    #[derive(Clone, Debug, PartialEq, Eq, Hash)]
    pub enum Event for internal::Event {
        /// A put of `key` met its quorum with the help of a fallback.
        SloppyWrite { key: Key },
        /// This node has durably stored a hint for `home`, which lacks a write of `key`.
        HintStored { home: NodeId, key: Key },
        /// This node may not store another hint for `home`, so anti-entropy has to update `key` there.
        HintRefused { home: NodeId, key: Key },
        /// `home` has durably stored the state of `key` that it missed, and this node has deleted the hint.
        HintDelivered { home: NodeId, key: Key },
        /// This node has replaced a hint for `home` with hints for the new homes of `key`.
        HintRedirected { home: NodeId, key: Key },
        /// A get that this node coordinated found `count` concurrent versions of `key`.
        SiblingsRead { key: Key, count: u32 },
        /// After a put that this node coordinated, the siblings of `key` exceed a quarter of
        /// `siblings_bytes_max` or of [`SIBLINGS_MAX`](crate::model::version::SIBLINGS_MAX). Their values
        /// total `bytes`.
        SiblingsLarge { key: Key, bytes: u64 },
        /// This node rejected a put that would have taken the siblings of `key` beyond `siblings_bytes_max`
        /// or [`SIBLINGS_MAX`](crate::model::version::SIBLINGS_MAX). The stored values total `bytes`.
        SiblingRefused { key: Key, bytes: u64 },
        /// A get found that `node` has an outdated state of `key`, and sent it the merged state.
        ReadRepair { key: Key, node: NodeId },
        /// Anti-entropy found that this node and `peer` have different states of `key`. Each gets what only
        /// the other had.
        AntiEntropyRepair { key: Key, peer: NodeId },
        /// This node has forwarded a put of `key` to the node `to`, for it to coordinate.
        Forwarded { key: Key, to: NodeId },
        /// This node has recognized a retry of `request`, and has not written the value again.
        RequestRepeated { request: RequestId },
        /// This node suspects that `node` is down, and uses other nodes in its place.
        Suspected { node: NodeId },
        /// `node` has been heard from, so it is no longer suspected.
        Alive { node: NodeId },
        /// The 99th percentile of foreground latency, `p99`, has exceeded its target. Background work is
        /// throttled, initially to `rate` records per second.
        BackgroundThrottled { rate: u32, p99: Duration },
        /// Background work has returned to its full rate.
        BackgroundRecovered,
        /// The store failed to apply or sync an update.
        StorageFailed,
        /// The store is a stale copy: this is its boot `number`, but peers have seen boot `seen`. The node
        /// stops serving until it knows whether to keep its data or to restart on an empty disk.
        OldCopy { seen: u64, number: u64 },
        /// The member `node` is new to this node, or has changed its `status`.
        MemberChanged { node: NodeId, status: MemberStatus },
        /// This node now uses a new `version` of the ring. `phase` is the step of the ownership change in
        /// progress, if there is one.
        RingChanged { version: RingVersion, phase: Option<Phase> },
        /// Two operators committed changes independently. This node followed the ring `lost`, and now follows
        /// `by`. The members still complete the joins and leaves of the lost commit, but its other weights
        /// and zones must be committed again.
        RingSuperseded { lost: RingVersion, by: RingVersion },
        /// This node is a new home of `partition`, and has durably stored all its records.
        PartitionReceived { partition: Partition },
        /// This node is not a home of `key`, and has deleted its copy after all homes stored it durably.
        HandedOver { key: Key },
        /// This node had lost data of `partition`, and now has everything that the other homes have.
        PartitionRecovered { partition: Partition },
        /// This node ignored a message from `node`, which belongs to a different cluster.
        Foreign { node: NodeId },
        /// `bucket` now resolves concurrent writes by their timestamps, so **acknowledged writes will be
        /// lost**.
        LastWriteWins { bucket: Bucket },
        /// This node has permanently deleted the tombstone of `key`. All homes had it, and no node had an
        /// older version.
        Reaped { key: Key },
        /// The stored record of `key` fails its checksum. This node asks the other homes for their states.
        RecordDamaged { key: Key },
        /// This node has rebuilt the damaged record of `key` from the states of the other homes.
        RecordMended { key: Key },
        /// The metadata that all nodes store for their drivers has changed.
        MetadataChanged,
        /// A put has waited too long for the update with this `ticket`. If the store has not started the
        /// update, the driver should cancel it and complete it as failed, so that another node can coordinate
        /// the put.
        StoreStalled { ticket: Ticket },
        /// This node keeps the data of a stale or damaged store, because other members lack data too, and
        /// fetches the rest. Keys that have since been deleted and reaped may reappear.
        OldDataKept,
    }
}
