//! Injected disk errors and stalls.

use cartwheel_core::storage::StorageOp;

use crate::scenario::counter::Counter;
use crate::scenario::faults::Stall;
use crate::world::event_queue::Origin;

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct DiskErrors {
    pub reads: ErrorRate,
    pub writes: ErrorRate,
    pub syncs: ErrorRate,
    reads_stall_until_ns: u64,
    writes_stall_until_ns: u64,
    /// Every kind of stall affects syncs.
    syncs_stall_until_ns: u64,
}

/// An error rate of one in `one_in` operations, which applies until `until_ns`.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ErrorRate {
    pub until_ns: u64,
    pub one_in: u32,
    pub origin: Option<Origin>,
}

impl DiskErrors {
    /// Returns the time since which reads and writes have been free of errors and stalls, or `None` if they
    /// are not now.
    pub fn none_since(&self, now_ns: u64) -> Option<u64> {
        let until_ns = self
            .reads
            .until_ns
            .max(self.writes.until_ns)
            .max(self.syncs_stall_until_ns);
        (until_ns <= now_ns).then_some(until_ns)
    }

    /// Ends all errors now. Stalls run their course.
    pub fn end(&mut self, now_ns: u64) {
        for rate in [&mut self.reads, &mut self.writes, &mut self.syncs] {
            rate.until_ns = rate.until_ns.min(now_ns);
        }
    }

    pub fn stall(&mut self, what: Stall, until_ns: u64) {
        self.syncs_stall_until_ns = self.syncs_stall_until_ns.max(until_ns);
        if what != Stall::Syncs {
            self.writes_stall_until_ns = self.writes_stall_until_ns.max(until_ns);
        }
        if what == Stall::Everything {
            self.reads_stall_until_ns = self.reads_stall_until_ns.max(until_ns);
        }
    }

    pub fn reads_stalled_until(&self) -> u64 {
        self.reads_stall_until_ns
    }

    /// Returns the end of the last stall that affects `op`, where `None` means a sync.
    pub fn stalled_until(&self, op: Option<&StorageOp>) -> u64 {
        match op {
            None | Some(StorageOp::SaveCluster { .. }) => self.syncs_stall_until_ns,
            Some(StorageOp::Apply { .. }) => self.writes_stall_until_ns,
            // Merkle trees are in memory, so reading them does not touch the disk.
            Some(StorageOp::TreeHashes { .. }) => 0,
            Some(_) => self.reads_stall_until_ns,
        }
    }

    /// Returns the error rate for `op`, and the counter for its errors.
    pub fn rate_of(&self, op: &StorageOp) -> (ErrorRate, Counter) {
        match op {
            StorageOp::Apply { .. } | StorageOp::SaveCluster { .. } => (self.writes, Counter::WriteErrors),
            StorageOp::TreeHashes { .. } => (ErrorRate::default(), Counter::ReadErrors),
            _ => (self.reads, Counter::ReadErrors),
        }
    }
}
