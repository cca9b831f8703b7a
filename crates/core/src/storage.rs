//! Defines the interface to the store. The core sends requests, and the store returns completions in any order, or never.
//!
//! Every store must keep this contract:
//!
//! 1. Updates of one key take effect in the order of their tickets. A read sees every update of its key whose
//!    completion the core had received before it requested the read.
//! 2. Each request completes exactly once, unless the node crashes.
//! 3. The store sends `Synced { through }` only after a sync that covers every update with a ticket up to and including
//!    `through`.
//! 4. After a failed sync, the store refuses all requests until it is reopened.
//! 5. The core limits the number of requests in flight ([`Config::storage_inflight_max`](crate::Config)).

use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::anti_entropy::{Leaf, TreeHash, TreeNode};
#[expect(deprecated, reason = "programs for earlier releases use the old name")]
#[doc(hidden)]
pub use crate::former_names::Name;
use crate::id::NodeId;
use crate::key::Key;
use crate::listing::{EntryPage, Scan};
use crate::membership::Cluster;
use crate::replica::{Change, Update, UpdateError};
use crate::ring::Partition;
use crate::time::WallTime;
use crate::version::{Digest, Siblings};

/// A page of hints takes no further records once their values have this many bytes.
pub const HINT_PAGE_BYTES_MAX: u64 = 4 << 20;

/// Identifies one storage request. Each new request gets the next number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Ticket(pub u64);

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
    /// The store reads a page of the records without hints after `after` that contain only tombstones, in key order.
    ScanTombstones { after: Option<Key>, limit: u32 },
    /// The store returns the digest of each key's versions, and whether the key has hints.
    Names { keys: Vec<Key> },
    /// The store saves the cluster's state, and replaces the one saved before.
    SaveCluster { cluster: Arc<Cluster> },
    /// The store lists the partitions that have at least one record.
    Occupied,
    /// The store reads a page of the stored keys, buckets or index entries. Keys that have only tombstones are left out.
    Scan { scan: Box<Scan> },
    /// The store reads the first page of the records with a value that has expired at `now`, beginning with the earliest.
    ScanExpired { now: WallTime, limit: u32 },
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Page {
    /// The records' keys and versions. The page is limited in bytes as well as in number. It is never empty while there
    /// are more records.
    pub records: Vec<(Key, Siblings)>,
    /// The next page starts after this key. `None`: this is the last page.
    pub next: Option<Key>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct RecordSummary {
    /// The digest of its versions. `None`: the store has no record of the key.
    pub digest: Option<Digest>,
    /// This is true if the record has a hint for any home.
    pub is_owed: bool,
}

/// A message from the store: the result of a request, or news about durability.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum StorageCompletion {
    /// The result of [`StorageOp::Read`]. A key without a record has no versions.
    Read { ticket: Ticket, result: Result<Siblings, StorageError> },
    /// The result of [`StorageOp::Apply`]. Later reads see the update, but it is **not yet durable**. After an error or a
    /// refusal, no `Synced` follows for this update.
    Applied { ticket: Ticket, result: Result<Result<Change, UpdateError>, StorageError> },
    /// The result of [`StorageOp::ScanHints`]. There are no more keys if it has fewer than the limit, and fewer than
    /// [`HINT_PAGE_BYTES_MAX`] bytes of values.
    Hints { ticket: Ticket, result: Result<Vec<(Key, Siblings)>, StorageError> },
    /// The result of [`StorageOp::TreeHashes`]: one hash for each requested node, in order.
    TreeHashes { ticket: Ticket, result: Result<Vec<TreeHash>, StorageError> },
    /// The result of [`StorageOp::LeafKeys`]: the keys, each with the digest of its versions.
    LeafKeys { ticket: Ticket, result: Result<Vec<(Key, Digest)>, StorageError> },
    /// The result of [`StorageOp::ScanPartition`], [`StorageOp::ScanTombstones`] and [`StorageOp::ScanExpired`].
    Page { ticket: Ticket, result: Result<Page, StorageError> },
    /// The result of [`StorageOp::Names`]: one summary for each requested key, in order.
    Names { ticket: Ticket, result: Result<Vec<RecordSummary>, StorageError> },
    /// The result of [`StorageOp::SaveCluster`]. Unlike an `Applied` update, the state is durable.
    Saved { ticket: Ticket, result: Result<(), StorageError> },
    /// The result of [`StorageOp::Occupied`].
    Occupied { ticket: Ticket, result: Result<Vec<Partition>, StorageError> },
    /// Every applied update with a ticket up to and including `through` is durable.
    Synced { through: Ticket },
    /// A sync failed. Updates that were applied but not synced may or may not survive. The store refuses all further
    /// requests.
    SyncFailed,
    /// The result of [`StorageOp::Scan`].
    Found { ticket: Ticket, result: Result<EntryPage, StorageError> },
    /// The store durably holds this many commits, counted over all boots. The number falls only if the store has lost
    /// data. Peers remember it, and can thus tell after a restart whether that has happened. The driver sends this before
    /// anything else after the start, and before the `Synced` of each sync. If a driver never sends it, the node does not
    /// have this protection.
    ///
    /// After a start, some of the commits that the store has found may be only in the page cache. The driver then sends
    /// first the number that it has found, because that shows whether something is missing. After that, it sends the
    /// lower number that is durable, for the peers.
    Holds { commits: u64 },
    /// The store has found damage, and goes on under a new id. It may lack records of `partitions`, or show older versions of
    /// them. `may_hold_reaped`: it cannot rule out values whose tombstones were reaped.
    ///
    /// The driver sends this right after the first `Holds` of each start, until it has saved a state of the cluster that names the
    /// new id.
    Damaged { partitions: Vec<Partition>, may_hold_reaped: bool },
}

impl StorageCompletion {
    /// Returns the ticket of the request that has completed. `None`: this is news about durability.
    pub(crate) fn ticket(&self) -> Option<Ticket> {
        match self {
            Self::Read { ticket, .. }
            | Self::Applied { ticket, .. }
            | Self::Hints { ticket, .. }
            | Self::TreeHashes { ticket, .. }
            | Self::LeafKeys { ticket, .. }
            | Self::Page { ticket, .. }
            | Self::Names { ticket, .. }
            | Self::Saved { ticket, .. }
            | Self::Occupied { ticket, .. }
            | Self::Found { ticket, .. } => Some(*ticket),
            Self::Synced { .. } | Self::SyncFailed | Self::Holds { .. } | Self::Damaged { .. } => None,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum StorageError {
    /// An I/O error occurred, or the store refused the request after an earlier failed sync. Nothing was changed.
    Failed,
    /// The record of this key fails its checksum. It was not changed.
    Corrupt,
}
