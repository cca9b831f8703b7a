//! A disk modelled as a single device that serves requests one at a time, in arrival order.
//!
//! A hint scan therefore delays the reads behind it. Syncs wait in the same queue. A sync covers all updates
//! applied before its turn, because the committer of a real node also drains its queue before syncing.

use std::collections::VecDeque;

use cartwheel_core::storage::{StorageOp, StorageRequest};
use cartwheel_core::version::Siblings;
use cartwheel_core::{Key, Update};

use super::Disk;
use crate::scenario::{DeviceSpec, DiskSpec, Latency};
use crate::streams::Draws;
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

/// What a request costs a device. `contract/costs.rs` compares it with the reads of the real store.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Work {
    pub(super) accesses: usize,
    pub(super) records_scanned: usize,
    value_bytes: u64,
}

impl Work {
    pub fn of(disk: &Disk, op: &StorageOp) -> Self {
        match op {
            // This holds even for a key without a record, which the real store usually rules out in memory. A
            // workload of gets thus loads the disks without preloading its keys.
            StorageOp::Read { key } => Self::transfer(disk.read(key).value_bytes()),
            StorageOp::Names { keys } => {
                Self::accesses(keys.iter().filter(|key| disk.record(key).is_some()).count())
            }
            StorageOp::Apply {
                update: Update::Merge { siblings, .. },
                ..
            } => Self::transfer(siblings.value_bytes()),
            StorageOp::Apply { update, .. } => {
                Self::transfer(update.write().map_or(0, |write| write.value.value_bytes()))
            }
            StorageOp::ScanHints { home, after, limit } => {
                Self::scan(&disk.scan_hints(*home, after.as_ref(), *limit))
            }
            StorageOp::ScanPartition {
                partition,
                after,
                limit,
            } => Self::scan(&disk.scan_partition(*partition, after.as_ref(), *limit).records),
            StorageOp::ScanTombstones { after, limit } => {
                Self::scan(&disk.scan_tombstones(after.as_ref(), *limit).records)
            }
            StorageOp::ScanExpired {
                now,
                stamped_by,
                limit,
            } => Self::scan(&disk.scan_expired(*now, *stamped_by, *limit).records),
            StorageOp::Scan { scan } => Self::accesses(1).scanning(disk.scan(scan, indexer).entries.len()),
            StorageOp::SaveCluster { .. } => Self::accesses(1),
            // Merkle trees are in memory, and their roots say which partitions have records.
            StorageOp::TreeHashes { .. } | StorageOp::Occupied | StorageOp::MatchIndex(_) => Self::default(),
            StorageOp::LeafKeys { partition, leaves } => {
                Self::accesses(disk.seeks_for_leaves(*partition, leaves))
                    .scanning(disk.leaf_keys(*partition, leaves).len())
            }
        }
    }

    pub fn draw_duration_ns(self, spec: &DeviceSpec, access: &Latency, draws: &mut Draws) -> u64 {
        let accesses_ns: u64 = (0..self.accesses).map(|_| access.sample(draws)).sum();
        let scan_ns = self.records_scanned as u64 * spec.scanned.ns();
        let transfer_ns = self.value_bytes * spec.kib.ns() / 1_024;
        accesses_ns + scan_ns + transfer_ns
    }

    fn accesses(accesses: usize) -> Self {
        Self {
            accesses,
            ..Self::default()
        }
    }

    fn transfer(value_bytes: u64) -> Self {
        Self {
            value_bytes,
            ..Self::accesses(1)
        }
    }

    fn scan(found: &[(Key, Siblings)]) -> Self {
        // Nodes poll for hints, tombstones and expired values. The key ranges of the tables, or a cached block,
        // show that there are none.
        if found.is_empty() {
            return Self::default();
        }

        let bytes = found.iter().map(|(_, state)| state.value_bytes()).sum();
        Self::transfer(bytes).scanning(found.len())
    }

    fn scanning(self, records_scanned: usize) -> Self {
        Self {
            records_scanned,
            ..self
        }
    }
}
