//! The requests that the core sends to its store.

use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;

#[cfg(doc)]
use super::HINT_PAGE_BYTES_MAX;
use super::Ticket;
use crate::anti_entropy::{Leaf, TreeNode};
use crate::id::NodeId;
use crate::internal::Update;
use crate::key::Key;
use crate::listing::Scan;
use crate::membership::Cluster;
use crate::ring::Partition;
use crate::time::WallTime;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct StorageRequest {
    /// The completion contains the same ticket.
    pub ticket: Ticket,
    pub op: StorageOp,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum StorageOp {
    /// The store reads the versions of one key.
    Read { key: Key },
    /// The store runs [`Update::apply`] on the record of one key.
    Apply { key: Key, update: Update },
    /// The store lists the keys after `after` that have a hint for `home`, in key order. The store may end the list
    /// early, as soon as the values have [`HINT_PAGE_BYTES_MAX`] bytes.
    ScanHints { home: NodeId, after: Option<Key>, limit: u32 },
    /// The store returns the hashes of some nodes of a partition's [`MerkleTree`](crate::anti_entropy::MerkleTree). The
    /// tree must match the stored records at all times.
    TreeHashes { partition: Partition, nodes: Vec<TreeNode> },
    /// The store lists the stored keys in some leaves of a partition.
    LeafKeys { partition: Partition, leaves: Vec<Leaf> },
    /// The store reads a page of a partition's records after `after`, in key order. Records with hints are left out.
    ScanPartition { partition: Partition, after: Option<Key>, limit: u32 },
    /// The store reads a page of the [reapable](crate::internal::Record::is_reapable) records after `after`, in key order.
    ScanTombstones { after: Option<Key>, limit: u32 },
    /// The store returns the digest of each key's versions, and whether the key has hints.
    Names { keys: Vec<Key> },
    /// The store saves the cluster's state, and replaces the one saved before.
    SaveCluster { cluster: Arc<Cluster> },
    /// The store lists the partitions that have at least one record.
    Occupied,
    /// The store reads a page of the stored keys, buckets or index entries. Keys that have only tombstones are left out.
    Scan { scan: Box<Scan> },
    /// The store reads the first page of the records that are [due](crate::internal::Record::is_due): those with a value that has
    /// expired at `now`, and then those whose tombstones have waited since `stamped_by` or longer, each earliest first.
    ScanExpired { now: WallTime, stamped_by: WallTime, limit: u32 },
}
