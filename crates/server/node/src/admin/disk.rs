//! The size and health of a node's disk.

use std::time::UNIX_EPOCH;

use cartwheel_store::{DiskUsage, KeyCounts, ScrubProgress};
use serde::{Deserialize, Serialize};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiskReport {
    pub disk_bytes: u64,
    /// The size of all files on the disk, as `df` reports it. `None` if the node does not report it.
    pub(crate) used_bytes: Option<u64>,
    pub free_bytes: u64,
    /// The free space below which the node rejects writes.
    pub needed_bytes: u64,
    /// The size of the tables and the journal.
    pub store_bytes: u64,
    /// The data size, excluding the journal.
    pub data_bytes: u64,
    /// The approximate data size at which the node rejects writes.
    pub capacity_bytes: u64,
    /// The size of the values that were deleted since the last compaction.
    pub(crate) deleted_bytes: u64,
    /// The number of flushes whose tables have not been merged yet. Writes slow down above ten.
    pub(crate) unmerged_flushes: u64,
    pub(crate) merges: u64,
    /// The number of damaged files that this process has found.
    pub damaged_files: u64,
    pub scrubs: Rounds,
    /// The bytes that the last scrub has read, out of `scrub_bytes`.
    pub scrub_bytes_read: u64,
    pub scrub_bytes: u64,
    /// When the last scrub finished, in seconds since the Unix epoch.
    pub(crate) scrubbed_at: Option<u64>,
    pub compactions: Rounds,
    /// The number of the last compaction to finish without an error.
    pub last_successful_compaction: u64,
    /// The number of keys with a value; `tombstones` counts those with only tombstones. Both are `None` until
    /// the node has scanned all its partitions after startup.
    pub keys: Option<u64>,
    pub tombstones: Option<u64>,
    /// When the last complete backup began, in seconds since the Unix epoch, or 0 if there was none.
    pub backed_up_at: u64,
    /// Likewise, for the last backup of the whole cluster that includes this node.
    pub(crate) cluster_backed_up_at: u64,
}

/// The sequence numbers of the last scrub or compaction to start and to finish. They restart at 1 whenever
/// the store is opened.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rounds {
    pub begun: u64,
    pub ended: u64,
}

/// The response to a scrub or compaction request. The operation is complete once [`Rounds::ended`] reaches
/// `number`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RoundReport {
    pub number: u64,
}

impl DiskReport {
    pub(crate) fn of(
        (usage, scrub): (DiskUsage, ScrubProgress),
        counts: Option<KeyCounts>,
        damaged_files: u64,
    ) -> Self {
        Self {
            disk_bytes: usage.disk_bytes,
            used_bytes: usage.used_bytes,
            free_bytes: usage.free_bytes,
            needed_bytes: usage.needed_bytes,
            store_bytes: usage.store_bytes,
            data_bytes: usage.data_bytes,
            capacity_bytes: usage.capacity_bytes,
            deleted_bytes: usage.deleted_bytes,
            unmerged_flushes: usage.unmerged_flushes,
            merges: usage.merges,
            damaged_files,
            scrubs: Rounds {
                begun: scrub.begun,
                ended: scrub.ended,
            },
            scrub_bytes_read: scrub.bytes_read,
            scrub_bytes: scrub.bytes,
            scrubbed_at: scrub
                .ended_at
                .and_then(|time| time.duration_since(UNIX_EPOCH).ok())
                .map(|since| since.as_secs()),
            compactions: Rounds {
                begun: usage.compaction_begun,
                ended: usage.compaction_ended,
            },
            last_successful_compaction: usage.compaction_succeeded,
            keys: counts.map(|counts| counts.keys),
            tombstones: counts.map(|counts| counts.tombstones),
            backed_up_at: 0,
            cluster_backed_up_at: 0,
        }
    }
}
