//! Pacing of the simulator's own reads, so that they never overload the cluster under test.
//!
//! Reads are sent in consecutive rounds. The round size doubles while the reads are about as fast as in the
//! fastest round, and halves otherwise.

use std::collections::BTreeSet;

use cartwheel_core::id::CallId;

use crate::scenario::{ClusterSpec, DiskSpec};

const FIRST_ROUND: usize = 8;
const ROUND_MAX: usize = 256;

/// How much queueing may add to a round's median latency, unless that would come close to `replica_timeout`.
const QUEUE_NS_MAX: u64 = 25_000_000;

/// The state of the current round of reads.
#[derive(Debug)]
pub(crate) struct Pace {
    size: usize,
    began_ns: u64,
    running: BTreeSet<CallId>,
    /// The latencies of the successful reads.
    took_ns: Vec<u64>,
    has_failed: bool,
    /// The lowest median latency of all rounds so far.
    quickest_ns: u64,
}

impl Default for Pace {
    fn default() -> Self {
        Self {
            size: FIRST_ROUND,
            began_ns: 0,
            running: BTreeSet::new(),
            took_ns: Vec::new(),
            has_failed: false,
            quickest_ns: u64::MAX,
        }
    }
}

impl Pace {
    pub fn new(disk: &DiskSpec) -> Self {
        // A device serves one read at a time, so only a single read shows the latency without queueing.
        let size = if disk.device.is_some() { 1 } else { FIRST_ROUND };
        Self {
            size,
            ..Self::default()
        }
    }

    /// Returns the number of reads that may start now, which is 0 while a round is in progress.
    pub fn allowance(&mut self, now_ns: u64, cluster: &ClusterSpec) -> usize {
        // A stopped node never responds, so a round can time out.
        if !self.running.is_empty() && now_ns - self.began_ns <= cluster.request_timeout.ns() {
            return 0;
        }

        self.took_ns.sort_unstable();
        let median_ns = self
            .took_ns
            .get(self.took_ns.len() / 2)
            .copied()
            .unwrap_or(self.quickest_ns);
        self.quickest_ns = self.quickest_ns.min(median_ns);

        let has_queued = median_ns - self.quickest_ns > QUEUE_NS_MAX.min(cluster.replica_timeout.ns() / 4);
        if has_queued || self.has_failed || !self.running.is_empty() {
            self.size = self.size.div_ceil(2);
        } else if self.took_ns.len() == self.size {
            self.size = ROUND_MAX.min(2 * self.size);
        }

        *self = Self {
            size: self.size,
            began_ns: now_ns,
            quickest_ns: self.quickest_ns,
            ..Self::default()
        };
        self.size
    }

    pub fn begin(&mut self, call: CallId) {
        self.running.insert(call);
    }

    pub fn on_response(&mut self, now_ns: u64, call: CallId, has_succeeded: bool) {
        if !self.running.remove(&call) {
            return;
        }
        if has_succeeded {
            self.took_ns.push(now_ns - self.began_ns);
        } else {
            self.has_failed = true;
        }
    }
}
