//! A disk modelled as a single device that serves requests one at a time, in arrival order.
//!
//! A hint scan therefore delays the reads behind it. Syncs wait in the same queue. A sync covers all updates
//! applied before its turn, because the committer of a real node also drains its queue before syncing.

use std::collections::VecDeque;

use cartwheel_core::Key;
use cartwheel_core::internal::{StorageOp, StorageRequest, Update};
use cartwheel_core::version::Siblings;

use super::Disk;
use crate::scenario::{DiskSpec, Latency};
use crate::world::disk::indexer;

#[derive(Debug, Default)]
pub(crate) struct Device {
    queue: VecDeque<Job>,
    pub(crate) is_busy: bool,
    is_sync_queued: bool,
}

impl Device {
    pub fn enqueue(&mut self, request: StorageRequest) {
        self.queue.push_back(Job::Request(Box::new(request)));
    }

    /// Queues a sync, unless one is already queued.
    pub fn enqueue_sync(&mut self) {
        if !self.is_sync_queued {
            self.is_sync_queued = true;
            self.queue.push_back(Job::Sync);
        }
    }

    /// Takes the next job. Returns `None` while the device is busy.
    pub(crate) fn next_job(&mut self) -> Option<Job> {
        if self.is_busy {
            return None;
        }

        let job = self.queue.pop_front()?;
        if matches!(job, Job::Sync) {
            self.is_sync_queued = false;
        }
        Some(job)
    }

    pub fn waiting(&self) -> impl Iterator<Item = &StorageRequest> {
        self.queue.iter().filter_map(|job| match job {
            Job::Request(request) => Some(&**request),
            Job::Sync => None,
        })
    }
}

#[derive(Debug)]
pub(crate) enum Job {
    Request(Box<StorageRequest>),
    Sync,
}

/// Returns the latency of each disk access for `op`.
pub(crate) fn latency_of<'a>(spec: &'a DiskSpec, op: &StorageOp) -> &'a Latency {
    match op {
        StorageOp::SaveCluster { .. } => &spec.sync,
        StorageOp::Apply { .. } => &spec.write,
        _ => &spec.read,
    }
}

/// Returns the work that `op` causes: the number of accesses, of records scanned, and of value bytes.
pub(crate) fn work(disk: &Disk, op: &StorageOp) -> (usize, usize, u64) {
    let scan_of = |found: &[(Key, Siblings)]| {
        let bytes = found.iter().map(|(_, state)| state.value_bytes()).sum();
        (1, found.len(), bytes)
    };

    match op {
        StorageOp::Read { key } => (1, 0, disk.read(key).value_bytes()),
        StorageOp::Apply {
            update: Update::Merge { siblings, .. },
            ..
        } => (1, 0, siblings.value_bytes()),
        StorageOp::Apply { update, .. } => {
            (1, 0, update.write().map_or(0, |write| write.value.value_bytes()))
        }
        StorageOp::ScanHints { home, after, limit } => {
            scan_of(&disk.scan_hints(*home, after.as_ref(), *limit))
        }
        StorageOp::ScanPartition {
            partition,
            after,
            limit,
        } => scan_of(&disk.scan_partition(*partition, after.as_ref(), *limit).records),
        StorageOp::ScanTombstones { after, limit } => {
            scan_of(&disk.scan_tombstones(after.as_ref(), *limit).records)
        }
        StorageOp::ScanExpired {
            now,
            stamped_by,
            limit,
        } => scan_of(&disk.scan_expired(*now, *stamped_by, *limit).records),
        StorageOp::Scan { scan } => (1, disk.scan(scan, indexer).entries.len(), 0),
        StorageOp::Names { keys } => (keys.len(), 0, 0),
        StorageOp::Occupied => (disk.occupied().len(), 0, 0),
        StorageOp::SaveCluster { .. } => (1, 0, 0),
        // Merkle trees are in memory, so reading them does not touch the disk.
        StorageOp::TreeHashes { .. } => (0, 1, 0),
        StorageOp::LeafKeys { partition, leaves } => {
            (leaves.len(), disk.leaf_keys(*partition, leaves).len(), 0)
        }
    }
}
