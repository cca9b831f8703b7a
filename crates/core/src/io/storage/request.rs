//! The requests that the core sends to its store.

use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;

use bytes::Bytes;

use super::Ticket;
use crate::model::id::NodeId;
use crate::model::key::Key;
use crate::model::listing::{Indexer, Scan, Span, all_index_entries};
use crate::model::membership::Cluster;
use crate::model::merkle_tree::{Leaf, TreeNode};
use crate::model::record::Update;
use crate::model::ring::Partition;
use crate::model::time::WallTime;
use crate::model::version::Siblings;

#[cfg(doc)]
use super::HINT_PAGE_BYTES_MAX;

/// A request to the store.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct StorageRequest {
    /// Echoed in the completion.
    pub ticket: Ticket,
    pub op: StorageOp,
}

/// An operation of the store.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum StorageOp {
    /// Reads the versions of one key.
    Read { key: Key },
    /// Runs [`Update::apply`] on the record of one key.
    Apply { key: Key, update: Update },
    /// Lists the keys after `after` that have a hint for `home`, in key order. The store may stop early once
    /// the values reach [`HINT_PAGE_BYTES_MAX`] bytes.
    ScanHints {
        home: NodeId,
        after: Option<Key>,
        limit: u32,
    },
    /// Returns the hashes of some nodes of a partition's
    /// [`MerkleTree`](crate::model::merkle_tree::MerkleTree). The tree must match the stored records at all
    /// times.
    TreeHashes {
        partition: Partition,
        nodes: Vec<TreeNode>,
    },
    /// Lists the stored keys in some leaves of a partition.
    LeafKeys { partition: Partition, leaves: Vec<Leaf> },
    /// Reads a page of a partition's records after `after`, in key order, skipping those with hints.
    ScanPartition {
        partition: Partition,
        after: Option<Key>,
        limit: u32,
    },
    /// Reads a page of the [reapable](crate::Record::is_reapable) records after `after`, in key
    /// order: those that have only tombstones and no hints. Records that are still waiting under a [retention
    /// timestamp](crate::Stamp) are skipped. [`ScanExpired`](Self::ScanExpired) returns them when
    /// the wait is over.
    ScanTombstones { after: Option<Key>, limit: u32 },
    /// Returns the digest of each key's versions, and whether the key has hints.
    Names { keys: Vec<Key> },
    /// Saves the cluster state, replacing the previous one.
    SaveCluster { cluster: Arc<Cluster> },
    /// Lists the partitions that have at least one record.
    Occupied,
    /// Reads a page of the stored keys, buckets or index entries, skipping keys that have only tombstones.
    Scan { scan: Box<Scan> },
    /// Reads the first page of the records that are [due](crate::Record::is_due): first those with
    /// a value that has expired by `now`, then those whose tombstones are waiting under a [retention
    /// timestamp](crate::Stamp) of `stamped_by` or earlier. Each group is ordered earliest first.
    ScanExpired {
        now: WallTime,
        stamped_by: WallTime,
        limit: u32,
    },
    /// Runs [`IndexMatch::terms`], which needs no disk and cannot fail.
    MatchIndex(Box<IndexMatch>),
}

/// The question which terms within `span` a state has in the index `field`. Only the store can parse values.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct IndexMatch {
    pub siblings: Siblings,
    pub field: Bytes,
    pub span: Span,
}

impl IndexMatch {
    /// Returns the terms in order, without duplicates.
    pub fn terms(&self, indexer: Indexer) -> Vec<Bytes> {
        let mut terms: Vec<Bytes> = all_index_entries(&self.siblings, indexer)
            .filter(|(field, term)| *field == self.field && self.span.contains(term))
            .map(|(_, term)| term)
            .collect();
        terms.sort_unstable();
        terms.dedup();
        terms
    }
}
