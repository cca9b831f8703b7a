//! Simulates a disk as one device, which serves all requests one by one, in the order in which they came.
//!
//! A scan for hints therefore delays the reads behind it. Syncs wait in the same queue. A sync covers all updates that were
//! applied before its turn, because the committer of a real node also empties its queue before it syncs.

use std::collections::VecDeque;

use cartwheel_core::Key;
use cartwheel_core::replica::Update;
use cartwheel_core::storage::{StorageOp, StorageRequest};
use cartwheel_core::version::Siblings;

use super::listings::indexer;
use super::{Event, Simulator};
use crate::scenario::{DiskSpec, Latency};
use crate::simulator::disk::Disk;
use crate::simulator::event_seeds::{DiskWork, Subject};

#[derive(Debug, Default)]
pub(super) struct Device {
    queue: VecDeque<Job>,
    is_busy: bool,
    is_sync_queued: bool,
}

impl Device {
    pub fn waiting(&self) -> impl Iterator<Item = &StorageRequest> {
        self.queue
            .iter()
            .filter_map(|job| if let Job::Request(request) = job { Some(&**request) } else { None })
    }
}

#[derive(Debug)]
enum Job {
    Request(Box<StorageRequest>),
    Sync,
}

impl Simulator<'_> {
    pub(super) fn enqueue(&mut self, node: u32, request: StorageRequest) {
        self.processes[node as usize].device.queue.push_back(Job::Request(Box::new(request)));
        self.start_next_job(node);
    }

    /// Does nothing if a sync is waiting in the queue already.
    pub(super) fn enqueue_sync(&mut self, node: u32) {
        let device = &mut self.processes[node as usize].device;
        if !std::mem::replace(&mut device.is_sync_queued, true) {
            device.queue.push_back(Job::Sync);
        }
        self.start_next_job(node);
    }

    /// The device then starts its next job.
    pub(super) fn finish_job(&mut self, node: u32) {
        self.processes[node as usize].device.is_busy = false;
        self.start_next_job(node);
    }

    fn start_next_job(&mut self, node: u32) {
        let disk_spec = &self.scenario.disk;
        let Some(spec) = &disk_spec.device else { return };
        let start = self.processes[node as usize].starts;
        while !self.processes[node as usize].device.is_busy {
            let process = &mut self.processes[node as usize];
            let Some(job) = process.device.queue.pop_front() else { return };
            let (took, event) = match job {
                Job::Request(request) => {
                    let (accesses, records, bytes) = work(&process.disk, &request.op);
                    let mut draws = self.storage_draws(node, &request.op);
                    let latency = latency_of(disk_spec, &request.op);
                    let waits: u64 = (0..accesses).map(|_| latency.sample(&mut draws)).sum();
                    let took = waits + records as u64 * spec.scanned.ns() + bytes * spec.kib.ns() / 1_024;
                    (took, Event::Storage { node, start, request: *request })
                }
                Job::Sync => {
                    process.device.is_sync_queued = false;
                    if !self.write_batch(node) {
                        continue;
                    }
                    let mut draws = self.disk_draws(node, DiskWork::Sync, Subject::NONE);
                    (disk_spec.sync.sample(&mut draws), Event::Synced { node, start })
                }
            };
            self.processes[node as usize].device.is_busy = true;
            self.schedule(took, event);
        }
    }
}

/// Returns the time that each access to the disk takes for `op`.
pub(super) fn latency_of<'a>(spec: &'a DiskSpec, op: &StorageOp) -> &'a Latency {
    match op {
        StorageOp::SaveCluster { .. } => &spec.sync,
        StorageOp::Apply { .. } => &spec.write,
        _ => &spec.read,
    }
}

/// Returns the work of the device for `op`: the numbers of accesses, of scanned records, and of bytes of values.
fn work(disk: &Disk, op: &StorageOp) -> (usize, usize, u64) {
    let scan_of = |found: &[(Key, Siblings)]| {
        (1, found.len(), found.iter().map(|(_, state)| state.value_bytes()).sum())
    };
    match op {
        StorageOp::Read { key } => (1, 0, disk.read(key).value_bytes()),
        StorageOp::Apply { update: Update::Merge { siblings, .. }, .. } => (1, 0, siblings.value_bytes()),
        StorageOp::Apply { update, .. } => {
            (1, 0, update.write().map_or(0, |write| write.value.value_bytes()))
        }
        StorageOp::ScanHints { home, after, limit } => {
            scan_of(&disk.scan_hints(*home, after.as_ref(), *limit))
        }
        StorageOp::ScanPartition { partition, after, limit } => {
            scan_of(&disk.scan_partition(*partition, after.as_ref(), *limit).records)
        }
        StorageOp::ScanTombstones { after, limit } => {
            scan_of(&disk.scan_tombstones(after.as_ref(), *limit).records)
        }
        StorageOp::ScanExpired { now, limit } => scan_of(&disk.scan_expired(*now, *limit).records),
        StorageOp::Scan { scan } => (1, disk.scan(scan, indexer).entries.len(), 0),
        StorageOp::Names { keys } => (keys.len(), 0, 0),
        StorageOp::Occupied => (disk.occupied().len(), 0, 0),
        StorageOp::SaveCluster { .. } => (1, 0, 0),
        // Hash trees are in memory, so reading them does not use the disk.
        StorageOp::TreeHashes { .. } => (0, 1, 0),
        StorageOp::LeafKeys { partition, leaves } => {
            (leaves.len(), disk.leaf_keys(*partition, leaves).len(), 0)
        }
    }
}
