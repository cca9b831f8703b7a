//! The results and the news that a store sends to the core.

use alloc::vec::Vec;

#[cfg(doc)]
use super::{HINT_PAGE_BYTES_MAX, request::StorageOp};
use super::{Page, RecordSummary, StorageError, Ticket};
use crate::anti_entropy::TreeHash;
use crate::internal::Change;
use crate::key::Key;
use crate::listing::EntryPage;
use crate::replica::UpdateError;
use crate::ring::Partition;
use crate::version::{Digest, Siblings};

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
