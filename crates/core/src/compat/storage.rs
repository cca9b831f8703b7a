//! The released form of the requests to a store, and of their results.

use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;

use super::Frozen;
use super::record::{Change, Update};
use crate::internal::{self, frozen_enum};
use crate::io::storage::{Page, RecordSummary, StorageError, Ticket};
use crate::model::id::NodeId;
use crate::model::key::Key;
use crate::model::listing::{EntryPage, Scan};
use crate::model::membership::Cluster;
use crate::model::merkle_tree::{Leaf, TreeHash, TreeNode};
use crate::model::record::UpdateError;
use crate::model::ring::Partition;
use crate::model::time::WallTime;
use crate::model::version::{Digest, Siblings};

/// A request to the store.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct StorageRequest {
    /// Identifies the request. Its completion has the same ticket.
    pub ticket: Ticket,
    /// What the store must do.
    pub op: StorageOp,
}

impl Frozen for StorageRequest {
    type Open = internal::StorageRequest;

    fn into_open(self) -> Self::Open {
        Self::Open {
            ticket: self.ticket,
            op: self.op.into_open(),
        }
    }

    fn from_open(open: Self::Open) -> Option<Self> {
        Some(Self {
            ticket: open.ticket,
            op: StorageOp::from_open(open.op)?,
        })
    }
}

frozen_enum! {
    /// An operation of the store.
    ///
    /// A scan returns at most `limit` records. If it has the field `after`, it goes in key order and starts
    /// after that key.
    #[derive(Clone, Debug, PartialEq, Eq, Hash)]
    pub enum StorageOp for internal::StorageOp {
        /// Reads the versions of `key`.
        Read { key: Key },
        /// Runs [`Update::apply`] with `update` on the record of `key`.
        Apply { key: Key, update: Update as frozen },
        /// Reads a page of the records that have a hint for `home`, up to [a maximum
        /// size](crate::io::storage::HINT_PAGE_BYTES_MAX).
        ScanHints { home: NodeId, after: Option<Key>, limit: u32 },
        /// Returns the hashes of `nodes` in the Merkle tree of `partition`. The tree must match the stored
        /// records at all times.
        TreeHashes { partition: Partition, nodes: Vec<TreeNode> },
        /// Lists the keys under `leaves` in the Merkle tree of `partition`.
        LeafKeys { partition: Partition, leaves: Vec<Leaf> },
        /// Reads a page of the records in `partition` that have no hints.
        ScanPartition { partition: Partition, after: Option<Key>, limit: u32 },
        /// Reads a page of the [reapable](crate::compat::record::Record::is_reapable) records.
        ScanTombstones { after: Option<Key>, limit: u32 },
        /// Returns a summary of the record of each of `keys`.
        Names { keys: Vec<Key> },
        /// Replaces the saved cluster state with `cluster`.
        SaveCluster { cluster: Arc<Cluster> },
        /// Lists the partitions that have at least one record.
        Occupied,
        /// Reads the page of keys, buckets or index entries that `scan` describes. Keys that have only
        /// tombstones are left out.
        Scan { scan: Box<Scan> },
        /// Reads the records that are [due](crate::compat::record::Record::next_expiry) at `now`, earliest
        /// first.
        ScanExpired { now: WallTime, limit: u32; stamped_by = WallTime(0) },
    }
}

frozen_enum! {
    /// The result of a [`StorageOp`], or a report about the state of the store.
    ///
    /// A `result` belongs to the [`StorageRequest`] with the same `ticket`.
    #[derive(Clone, Debug, PartialEq, Eq, Hash)]
    pub enum StorageCompletion for internal::StorageCompletion {
        /// The result of [`StorageOp::Read`]. A key without a record has no versions.
        Read { ticket: Ticket, result: Result<Siblings, StorageError> },
        /// The result of [`StorageOp::Apply`]. Later reads see the update, but it is **not durable** until
        /// [`Synced`](Self::Synced).
        Applied { ticket: Ticket, result: Result<Result<Change, UpdateError>, StorageError> as frozen },
        /// The result of [`StorageOp::ScanHints`]. The last page has fewer records and fewer bytes than the
        /// limits.
        Hints { ticket: Ticket, result: Result<Vec<(Key, Siblings)>, StorageError> },
        /// The result of [`StorageOp::TreeHashes`]: one hash for each requested node, in order.
        TreeHashes { ticket: Ticket, result: Result<Vec<TreeHash>, StorageError> },
        /// The result of [`StorageOp::LeafKeys`]: the keys, each with the digest of its versions.
        LeafKeys { ticket: Ticket, result: Result<Vec<(Key, Digest)>, StorageError> },
        /// The result of [`StorageOp::ScanPartition`], [`StorageOp::ScanTombstones`] or
        /// [`StorageOp::ScanExpired`].
        Page { ticket: Ticket, result: Result<Page, StorageError> },
        /// The result of [`StorageOp::Names`]: one summary for each requested key, in order.
        Names { ticket: Ticket, result: Result<Vec<RecordSummary>, StorageError> },
        /// The result of [`StorageOp::SaveCluster`]. On success, the cluster state is durable.
        Saved { ticket: Ticket, result: Result<(), StorageError> },
        /// The result of [`StorageOp::Occupied`].
        Occupied { ticket: Ticket, result: Result<Vec<Partition>, StorageError> },
        /// Every applied update up to and including the ticket `through` is durable.
        Synced { through: Ticket },
        /// A sync failed. The store rejects all later requests.
        SyncFailed,
        /// The result of [`StorageOp::Scan`].
        Found { ticket: Ticket, result: Result<EntryPage, StorageError> },
        /// The number of `commits` in the store, counted over all boots. The driver sends this first after a
        /// start, and before each `Synced`.
        Holds { commits: u64 },
        /// The store found damage and has a new ID. It may lack records of `partitions`, and if
        /// `may_hold_reaped` is set, it may contain values whose tombstones were reaped. The driver sends
        /// this right after the first `Holds` of a start.
        Damaged { partitions: Vec<Partition>, may_hold_reaped: bool },
    }
}
