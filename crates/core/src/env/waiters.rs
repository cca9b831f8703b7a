//! The operations that wait for the store.

use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::model::id::{NodeId, OpId};
use crate::model::key::Key;
use crate::model::merkle_tree::{Leaf, TreeHash, TreeNode};
use crate::model::ring::{Partition, RingVersion};
use crate::model::version::{Digest, Siblings, VersionVector};

/// What waits for a storage request. `node/storage.rs` gives each its result.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Waiter {
    Update(UpdateWaiter),
    /// A get reads this node's copy.
    Get {
        op: OpId,
        began: CopyStatus,
    },
    /// A peer reads this node's copy.
    Read {
        from: NodeId,
        op: OpId,
        key: Key,
        digest_reply_bytes_min: Option<u64>,
        began: CopyStatus,
    },
    /// A data type operation checks this node's copy.
    CopyCheck(OpId),
    /// A peer asks which versions this node's copy has.
    Dots {
        from: NodeId,
        op: OpId,
    },
    /// Hint delivery reads a page of keys that have a hint for `home`.
    HintScan {
        home: NodeId,
    },
    /// An exchange loads hashes to compare.
    ExchangeHashes {
        op: OpId,
    },
    /// An exchange lists the keys of some leaves.
    ExchangeKeys {
        op: OpId,
        leaves: Vec<Leaf>,
    },
    /// An exchange reads a key that differs.
    ExchangeRead {
        op: OpId,
        key: Key,
    },
    /// A peer that leads an exchange has sent its hashes to compare.
    AnswerHashes {
        from: NodeId,
        op: OpId,
        theirs: Vec<(TreeNode, TreeHash)>,
    },
    /// A peer that leads an exchange has sent its keys to compare.
    AnswerKeys {
        from: NodeId,
        op: OpId,
        theirs: Vec<(Key, Digest)>,
    },
    /// Handoff lists the non-empty partitions, to find those that belong to other nodes.
    HandoffSurvey,
    /// Handoff reads a page of a partition, to find keys that belong to other nodes.
    HandoffScan {
        partition: Partition,
    },
    /// A rescue reads a page of records or hints.
    RescueScan,
    /// Reaping reads a page of tombstones.
    ReapScan,
    /// The reaper `from`, which may be this node, asks whether it may reap these keys.
    ReapAnswer {
        from: NodeId,
        op: OpId,
        keys: Vec<(Key, Digest)>,
    },
    /// Membership saves the cluster state.
    ClusterSaved,
    /// A listing, coordinated by this node or by a peer, scans this node's records.
    Listing(LocalScan),
    /// The check of a key with disputed index entries.
    IndexMatch(OpId),
    /// The sweeper reads a page of records with expired values.
    ExpiryScan,
}

/// What waits for an update. `node/updates.rs` takes each through the stages of its update.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum UpdateWaiter {
    /// A put applies its write to this node's copy.
    Put(OpId),
    /// A put stores a hint for `home` on its coordinator.
    PutHint { op: OpId, home: NodeId },
    /// A data type operation checks this node's copy, after the updates that precede it.
    CopyCheck(OpId),
    /// A peer asks which versions this node's copy has, once they are durable. `dots` is set once the store has reported the versions.
    DurableDots {
        from: NodeId,
        op: OpId,
        dots: Option<VersionVector>,
    },
    /// A peer writes to this node's copy. `conditional` is the state that it has sent for a conditional write.
    Write {
        from: NodeId,
        op: OpId,
        conditional: Option<Siblings>,
    },
    /// Hint delivery deletes one hint.
    HintDelete { home: NodeId, delivered: Digest },
    /// An exchange merges the peer's state into this node's copy.
    ExchangeMerge { op: OpId },
    /// A peer asks whether this node holds a state durably.
    Confirm { from: NodeId, op: OpId, digest: Digest },
    /// Handoff deletes a record that all homes hold.
    HandoffDrop,
    /// Hint delivery replaces a hint for `home` with hints for the new homes of the key.
    HintRedirect { home: NodeId },
    /// The deletion of a delivered hint whose record has changed.
    HintRelease { home: NodeId },
    /// A rescue checks whether it must send a whole record.
    RescueCheck(OpId),
    /// Reaping deletes a tombstone.
    ReapDrop,
    /// The reaper gives a tombstone its retention timestamp, and may reap it only while the premises of its last
    /// round hold.
    ReapStamp(ReapPremises),
    /// A damaged record is replaced with the state of the other homes.
    Rebuild,
    /// Nothing is waiting, as with a read repair of this node's own copy.
    Ignored,
    /// The sweeper replaces the expired values of a record.
    Expiry,
}

/// Whether this node may have lost a key, or missed a write to it. A read can return the record from any moment between its start and
/// its completion, so both matter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CopyStatus {
    Intact,
    /// See [`missed_writes`](crate::env::missed_writes).
    Behind,
    Recovering,
}

/// A scan of this node's records. `from` is the coordinator of the listing, and may be this node itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LocalScan {
    pub from: NodeId,
    pub op: OpId,
    pub n: u8,
    pub partitions: Arc<[Partition]>,
}

/// What must stay the same for the replies in a round of reaping to count. Otherwise keys have different homes, or a
/// member may have reverted to a stale disk since it replied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ReapPremises {
    pub ring: RingVersion,
    pub stamps_valid_from: u64,
    /// The number of times that members have asked about their disks. Each is told what has been reaped so far.
    pub questions: u64,
}
