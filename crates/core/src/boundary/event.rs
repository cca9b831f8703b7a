//! What a node reports about its work.

use core::time::Duration;

use crate::bucket::Bucket;
use crate::id::{NodeId, RequestId};
use crate::key::Key;
use crate::membership::MemberStatus;
use crate::ring::{Partition, Phase, RingVersion};
use crate::storage::Ticket;
#[cfg(doc)]
use crate::version::SIBLINGS_MAX;

/// Drivers turn events into log lines and metrics, for operators and tests. The core itself does not log.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Event {
    /// A put has met its quorum with the help of a fallback.
    SloppyWrite { key: Key },
    /// This node has durably stored a hint for `home`.
    HintStored { home: NodeId, key: Key },
    /// This node may not store another hint for `home`. Anti-entropy has to update `key` there.
    HintRefused { home: NodeId, key: Key },
    /// `home` durably holds the state that it missed. This node has deleted the hint.
    HintDelivered { home: NodeId, key: Key },
    /// This node has replaced a hint for `home` with hints for the new homes of the key.
    HintRedirected { home: NodeId, key: Key },
    /// The coordinator of a get reports this if the merged state has more than one version.
    SiblingsRead { key: Key, count: u32 },
    /// A put coordinated by this node has left siblings that exceed a quarter of `siblings_bytes_max`, or of
    /// [`SIBLINGS_MAX`].
    SiblingsLarge { key: Key, bytes: u64 },
    /// This node has refused a put that would have added a sibling beyond `siblings_bytes_max` or [`SIBLINGS_MAX`].
    SiblingRefused { key: Key, bytes: u64 },
    /// A get has found an outdated replica, and has sent it the data that it missed.
    ReadRepair { key: Key, node: NodeId },
    /// Two homes had different states of a key. Each gets the data that only the other had.
    AntiEntropyRepair { key: Key, peer: NodeId },
    /// This node has forwarded a put to a coordinator in the key's preference list.
    Forwarded { key: Key, to: NodeId },
    /// This node has received a put whose request id it already knows. It has not written the value a second time.
    RequestRepeated { request: RequestId },
    /// `node` has not replied to several requests. Other nodes replace it.
    Suspected { node: NodeId },
    /// A message from `node` has arrived, so it is no longer suspected.
    Alive { node: NodeId },
    /// The 99th percentile of the foreground latencies has exceeded the target. This node throttles background work from
    /// now on, at first to `rate` records per second.
    BackgroundThrottled { rate: u32, p99: Duration },
    /// Background work has returned to its full rate.
    BackgroundRecovered,
    /// The operations that used the store have failed with an error.
    StorageFailed,
    /// The store holds less than it once acknowledged, or the other members recognise another life of it: this is boot
    /// `number`, and they remember boot `seen`. This node no longer takes part in the cluster. It returns once it
    /// knows whether to keep its data, or to restart on an empty disk.
    OldCopy { seen: u64, number: u64 },
    /// This node also reports a member that it has not known before.
    MemberChanged { node: NodeId, status: MemberStatus },
    /// Another version of the ring is in force on this node. Without a `phase`, ownership does not change.
    RingChanged { version: RingVersion, phase: Option<Phase> },
    /// Two operators have committed changes independently. This node had followed one commit, and now follows the other
    /// one. The members complete joins and leaves of the lost commit afterwards. Other weights and zones must be committed
    /// again.
    RingSuperseded { lost: RingVersion, by: RingVersion },
    /// This node is a new home of a partition, and has durably received all its records.
    PartitionReceived { partition: Partition },
    /// All homes of a key durably hold this node's state of it. This node is not a home, and has deleted its copy.
    HandedOver { key: Key },
    /// This node had lost or outdated data of a partition. It now holds everything that the other homes hold.
    PartitionRecovered { partition: Partition },
    /// A message has come from a node whose cluster was founded differently. This node ignores it.
    Foreign { node: NodeId },
    /// From now on, the clock decides between concurrent writes of a bucket: **acknowledged writes will be lost**.
    LastWriteWins { bucket: Bucket },
    /// This node has reaped a tombstone. All homes had it, and no node had anything older.
    Reaped { key: Key },
    /// The stored record of a key fails its checksum. This node asks the other homes for their states.
    RecordDamaged { key: Key },
    /// This node has rebuilt a damaged record from the states of the other homes.
    RecordMended { key: Key },
    /// The metadata that all nodes store for their drivers has changed.
    MetadataChanged,
    /// A put has waited too long for the update with this ticket. If the store has not begun the update, the driver
    /// should cancel it, and complete it at once with [`StorageError::Failed`](crate::storage::StorageError). Only then can
    /// another node coordinate the put.
    StoreStalled { ticket: Ticket },
    /// This node keeps the data of an old copy or a damaged store, because other members lack data too. It fetches the
    /// rest. Keys that were deleted and reaped since may return.
    OldDataKept,
}
