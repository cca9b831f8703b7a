//! The events that a node reports.

use core::time::Duration;

use crate::io::storage::Ticket;
use crate::model::bucket::Bucket;
use crate::model::id::{CallId, NodeId, RequestId};
use crate::model::key::Key;
use crate::model::membership::MemberStatus;
use crate::model::ring::{Partition, Phase, RingVersion};

#[cfg(doc)]
use crate::model::version::SIBLINGS_MAX;

/// Something that happened on a node. The core does not log, so drivers turn events into log lines and
/// metrics.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Event {
    /// A put met its quorum with the help of a fallback.
    SloppyWrite { key: Key },
    /// This node durably stored a hint for `home`.
    HintStored { home: NodeId, key: Key },
    /// This node could not store another hint for `home`, which has to get `key` through anti-entropy.
    HintRefused { home: NodeId, key: Key },
    /// `home` has durably stored the state that it missed, and this node has deleted the hint.
    HintDelivered { home: NodeId, key: Key },
    /// This node replaced a hint for `home` with hints for the key's new homes.
    HintRedirected { home: NodeId, key: Key },
    /// A get coordinated by this node found more than one version.
    SiblingsRead { key: Key, count: u32 },
    /// A put coordinated by this node left siblings that exceed a quarter of `siblings_bytes_max` or of
    /// [`SIBLINGS_MAX`].
    SiblingsLarge { key: Key, bytes: u64 },
    /// This node rejected a put that would have added a sibling beyond `siblings_bytes_max` or
    /// [`SIBLINGS_MAX`].
    SiblingRefused { key: Key, bytes: u64 },
    /// A get found a stale replica and sent it the missing data.
    ReadRepair { key: Key, node: NodeId },
    /// Two homes had different states of a key. Each is sent the data that it lacks.
    AntiEntropyRepair { key: Key, peer: NodeId },
    /// This node forwarded a put to a coordinator in the key's preference list.
    Forwarded { key: Key, to: NodeId },
    /// This node recognized a put as a retry by its request ID, and did not write the value again.
    RequestRepeated { request: RequestId },
    /// `node` has not replied to several requests, so other nodes stand in for it.
    Suspected { node: NodeId },
    /// A message from `node` arrived, so it is no longer suspected.
    Alive { node: NodeId },
    /// The 99th percentile of foreground latencies exceeded the target. This node has started to throttle
    /// background work, initially to `rate` records per second.
    BackgroundThrottled { rate: u32, p99: Duration },
    /// Background work is back at its full rate.
    BackgroundRecovered,
    /// A storage operation failed.
    StorageFailed,
    /// The store is stale: it holds less than it once acknowledged, or the other members remember a different
    /// run on it. This is boot `number`, and they have seen boot `seen`. The node stops serving until it has
    /// determined whether to keep its data or to restart on an empty disk.
    OldCopy { seen: u64, number: u64 },
    /// A member's status changed, or this node learned of a new member.
    MemberChanged { node: NodeId, status: MemberStatus },
    /// This node switched to another version of the ring. `phase` is `None` if no ownership change is in
    /// progress.
    RingChanged {
        version: RingVersion,
        phase: Option<Phase>,
    },
    /// Two operators committed changes independently, and this node has switched from one commit to the
    /// other. The members carry out the losing commit's joins and leaves afterwards. Its other changes to
    /// weights and zones must be committed again.
    RingSuperseded { lost: RingVersion, by: RingVersion },
    /// This node is a new home of the partition, and has durably received all its records.
    PartitionReceived { partition: Partition },
    /// All homes of the key have durably stored this node's state of it, so this node, which is not a home,
    /// deleted its copy.
    HandedOver { key: Key },
    /// This node's data for the partition was lost or stale, and has caught up with the other homes.
    PartitionRecovered { partition: Partition },
    /// This node ignored a message from a node whose cluster was bootstrapped differently.
    Foreign { node: NodeId },
    /// The bucket has switched to resolving concurrent writes by timestamp: **acknowledged writes will be
    /// lost**.
    LastWriteWins { bucket: Bucket },
    /// This node reaped a tombstone. All homes had it, and no node had anything older.
    Reaped { key: Key },
    /// The key's stored record failed its checksum. This node asks the other homes for their states.
    RecordDamaged { key: Key },
    /// This node rebuilt a damaged record from the states of the other homes.
    RecordMended { key: Key },
    /// The metadata that every node stores on behalf of its driver has changed.
    MetadataChanged,
    /// A put has waited too long for the update with this ticket. If the store has not started the update,
    /// the driver should cancel it and immediately complete it with
    /// [`StorageError::Failed`](crate::io::storage::StorageError). Only then can another node coordinate the
    /// put.
    StoreStalled { ticket: Ticket },
    /// This node keeps the data of a stale or damaged store, because no complete copy can replace it, and fetches
    /// the rest. Keys that were deleted and reaped in the meantime may reappear.
    OldDataKept,
    /// The write of this call has had no effect, even if the kind of its error leaves that open. The reply is
    /// the next output.
    NotApplied { call: CallId },
    /// This listing has had to do without a majority of some partition's homes, or of those from before a raise
    /// of `n_val`. Its next part is the next output.
    ListingPartial { call: CallId },
}
