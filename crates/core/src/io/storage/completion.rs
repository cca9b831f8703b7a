//! The results and notifications that a store sends to the core.

use alloc::vec::Vec;

use bytes::Bytes;

use super::{Page, RecordSummary, StorageError, Ticket};
use crate::model::key::Key;
use crate::model::listing::EntryPage;
use crate::model::merkle_tree::TreeHash;
use crate::model::record::{Change, UpdateError};
use crate::model::ring::Partition;
use crate::model::version::{Digest, Siblings};

#[cfg(doc)]
use super::{HINT_PAGE_BYTES_MAX, request::StorageOp};

/// A message from the store: the result of a request, or a notification about the store's state.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum StorageCompletion {
    /// The result of [`StorageOp::Read`]. A key without a record has no versions.
    Read {
        ticket: Ticket,
        result: Result<Siblings, StorageError>,
    },
    /// The result of [`StorageOp::Apply`]. Later reads see the update, but it is **not yet durable**. If it
    /// failed or was rejected, no `Synced` follows for it.
    Applied {
        ticket: Ticket,
        result: Result<Result<Change, UpdateError>, StorageError>,
    },
    /// The result of [`StorageOp::ScanHints`]. It is the last page if it has fewer keys than the limit, and
    /// fewer than [`HINT_PAGE_BYTES_MAX`] bytes of values.
    Hints {
        ticket: Ticket,
        result: Result<Vec<(Key, Siblings)>, StorageError>,
    },
    /// The result of [`StorageOp::TreeHashes`]: one hash for each requested node, in order.
    TreeHashes {
        ticket: Ticket,
        result: Result<Vec<TreeHash>, StorageError>,
    },
    /// The result of [`StorageOp::LeafKeys`]: the keys, each with the digest of its versions.
    LeafKeys {
        ticket: Ticket,
        result: Result<Vec<(Key, Digest)>, StorageError>,
    },
    /// The result of [`StorageOp::ScanPartition`], [`StorageOp::ScanTombstones`] and
    /// [`StorageOp::ScanExpired`].
    Page {
        ticket: Ticket,
        result: Result<Page, StorageError>,
    },
    /// The result of [`StorageOp::Names`]: one summary for each requested key, in order.
    Names {
        ticket: Ticket,
        result: Result<Vec<RecordSummary>, StorageError>,
    },
    /// The result of [`StorageOp::SaveCluster`]. Unlike an `Applied` update, the state is durable.
    Saved {
        ticket: Ticket,
        result: Result<(), StorageError>,
    },
    /// The result of [`StorageOp::Occupied`].
    Occupied {
        ticket: Ticket,
        result: Result<Vec<Partition>, StorageError>,
    },
    /// Every applied update with a ticket up to and including `through` is durable.
    Synced { through: Ticket },
    /// A sync failed. Updates that were applied but not synced may or may not survive. The store rejects all
    /// later requests.
    SyncFailed,
    /// The result of [`StorageOp::Scan`].
    Found {
        ticket: Ticket,
        result: Result<EntryPage, StorageError>,
    },
    /// The result of [`StorageOp::MatchIndex`].
    Terms { ticket: Ticket, terms: Vec<Bytes> },
    /// The number of commits that the store durably holds, counted over all boots. It decreases only if the
    /// store has lost data. Peers remember it, and so can detect such a loss after a restart. The driver
    /// sends this first after a start, and before the `Synced` of each sync. A driver that never sends it
    /// forgoes this protection.
    ///
    /// After a start, some of the commits found in the store may exist only in the page cache. In that case
    /// the driver first sends the number found, which shows whether anything is missing, and then the lower,
    /// durable number for the peers.
    Holds { commits: u64 },
    /// The store found damage, and continues under a new ID. It may lack records of `partitions`, or return
    /// older versions of them. If `may_hold_reaped` is set, it may also contain values whose tombstones were
    /// reaped.
    ///
    /// The driver sends this right after the first `Holds` of each start, until it has saved a cluster state
    /// that contains the new ID.
    Damaged {
        partitions: Vec<Partition>,
        may_hold_reaped: bool,
    },
}

impl StorageCompletion {
    /// Returns the ticket of the completed request, or `None` for a notification.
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
            | Self::Found { ticket, .. }
            | Self::Terms { ticket, .. } => Some(*ticket),
            Self::Synced { .. } | Self::SyncFailed | Self::Holds { .. } | Self::Damaged { .. } => None,
        }
    }
}
