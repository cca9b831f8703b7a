//! The released form of the requests to a store, and of their results.

use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;

use super::Frozen;
use super::record::{Change, Update};
use crate::anti_entropy::{Leaf, TreeHash, TreeNode};
use crate::id::NodeId;
use crate::internal::{self, frozen_enum};
use crate::key::Key;
use crate::listing::{EntryPage, Scan};
use crate::membership::Cluster;
use crate::replica::UpdateError;
use crate::ring::Partition;
use crate::storage::{Page, RecordSummary, StorageError, Ticket};
use crate::time::WallTime;
use crate::version::{Digest, Siblings};

/// A request to the store. Its completion has the same ticket.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct StorageRequest {
    pub ticket: Ticket,
    pub op: StorageOp,
}

impl Frozen for StorageRequest {
    type Open = internal::StorageRequest;

    fn into_open(self) -> Self::Open {
        Self::Open { ticket: self.ticket, op: self.op.into_open() }
    }

    fn from_open(open: Self::Open) -> Option<Self> {
        Some(Self { ticket: open.ticket, op: StorageOp::from_open(open.op)? })
    }
}

frozen_enum! {
    /// An operation of the store. Scans go in key order, and begin after the key `after`.
    #[derive(Clone, Debug, PartialEq, Eq, Hash)]
    pub enum StorageOp for internal::StorageOp {
        /// Reads the versions of one key.
        Read { key: Key },
        /// Runs [`Update::apply`] on the record of one key.
        Apply { key: Key, update: Update as frozen },
        /// Lists the records with a hint for `home`, up to [a size](crate::storage::HINT_PAGE_BYTES_MAX).
        ScanHints { home: NodeId, after: Option<Key>, limit: u32 },
        /// Returns hashes of a partition's [`MerkleTree`](crate::anti_entropy::MerkleTree), which must match the records.
        TreeHashes { partition: Partition, nodes: Vec<TreeNode> },
        /// Lists the keys in some leaves of a partition.
        LeafKeys { partition: Partition, leaves: Vec<Leaf> },
        /// Reads a page of a partition's records without hints.
        ScanPartition { partition: Partition, after: Option<Key>, limit: u32 },
        /// Reads a page of the [reapable](crate::replica::Record::is_reapable) records.
        ScanTombstones { after: Option<Key>, limit: u32 },
        /// Returns a summary of the record of each key.
        Names { keys: Vec<Key> },
        /// Replaces the saved state of the cluster.
        SaveCluster { cluster: Arc<Cluster> },
        /// Lists the partitions that have a record.
        Occupied,
        /// Reads a page of keys, buckets or index entries, without keys that have only tombstones.
        Scan { scan: Box<Scan> },
        /// Reads the records that are [due](crate::replica::Record::next_expiry) at `now`, earliest first.
        ScanExpired { now: WallTime, limit: u32; stamped_by = WallTime(0) },
    }
}

frozen_enum! {
    /// The result of a [`StorageOp`], or news about durability.
    #[derive(Clone, Debug, PartialEq, Eq, Hash)]
    pub enum StorageCompletion for internal::StorageCompletion {
        Read { ticket: Ticket, result: Result<Siblings, StorageError> },
        /// Later reads see the update, but it is not durable before `Synced`.
        Applied { ticket: Ticket, result: Result<Result<Change, UpdateError>, StorageError> as frozen },
        /// The last page has fewer records and fewer bytes than the limits.
        Hints { ticket: Ticket, result: Result<Vec<(Key, Siblings)>, StorageError> },
        TreeHashes { ticket: Ticket, result: Result<Vec<TreeHash>, StorageError> },
        LeafKeys { ticket: Ticket, result: Result<Vec<(Key, Digest)>, StorageError> },
        /// The result of `ScanPartition`, `ScanTombstones` and `ScanExpired`.
        Page { ticket: Ticket, result: Result<Page, StorageError> },
        Names { ticket: Ticket, result: Result<Vec<RecordSummary>, StorageError> },
        /// The state of the cluster is durable.
        Saved { ticket: Ticket, result: Result<(), StorageError> },
        Occupied { ticket: Ticket, result: Result<Vec<Partition>, StorageError> },
        /// Every applied update up to and including `through` is durable.
        Synced { through: Ticket },
        /// A sync failed. The store refuses all further requests.
        SyncFailed,
        /// The result of `Scan`.
        Found { ticket: Ticket, result: Result<EntryPage, StorageError> },
        /// The commits that the store holds, over all boots. It comes first after a start, and before each `Synced`.
        Holds { commits: u64 },
        /// The store may lack records of `partitions`, and has a new id. It follows the first `Holds` of a start.
        Damaged { partitions: Vec<Partition>, may_hold_reaped: bool },
    }
}
