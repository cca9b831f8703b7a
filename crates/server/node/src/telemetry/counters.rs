//! Counts of the core's events and storage requests.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use cartwheel_core::storage::StorageOp;
use cartwheel_core::time::Instant;
use cartwheel_core::{Event, Update};
use serde::{Deserialize, Serialize};

/// The number of events of each kind since the node started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Counters {
    /// Puts that met their quorum with the help of a fallback.
    pub sloppy_writes: u64,
    pub hints_stored: u64,
    /// Hints that were not stored because their home's limit was reached. Anti-entropy has to repair these
    /// keys.
    pub hints_refused: u64,
    pub hints_delivered: u64,
    /// Reads that found concurrent versions.
    pub sibling_reads: u64,
    /// Replicas updated by read repair.
    pub read_repairs: u64,
    /// Keys for which anti-entropy found different states on two homes.
    pub anti_entropy_repairs: u64,
    /// Puts forwarded to a coordinator.
    pub forwards: u64,
    /// Retries answered with the cached result of an earlier request with the same ID.
    pub requests_repeated: u64,
    pub suspicions: u64,
    /// Times a suspected peer responded again.
    pub revivals: u64,
    pub storage_failures: u64,
    pub hints_redirected: u64,
    pub member_changes: u64,
    /// Ring changes that this node has adopted.
    pub ring_changes: u64,
    /// Ring changes that this node adopted and then abandoned for one that another operator committed
    /// concurrently.
    pub rings_superseded: u64,
    /// Partitions that this node has fetched as a new home.
    pub partitions_received: u64,
    /// Partitions that this node has recovered after a disk loss.
    pub partitions_recovered: u64,
    /// Records that this node handed off to their homes and then deleted.
    pub records_handed_over: u64,
    pub foreign_states: u64,
    /// Tombstones reaped because every home had them.
    pub tombstones_reaped: u64,
    pub records_damaged: u64,
    /// Damaged records that were rebuilt from the other homes.
    pub records_mended: u64,
    /// Times background work was throttled because client requests became slow.
    pub background_throttles: u64,
    pub background_recoveries: u64,
    /// Times this node learned that a bucket uses `last_write_wins`, which loses acknowledged writes.
    pub last_write_wins_buckets: u64,
    /// Writes rejected because they would have added a sibling to a key that already has too many, or whose
    /// siblings have reached `siblings_bytes_max`.
    pub siblings_refused: u64,
    /// Keys read from the store, for clients, other nodes and background work.
    pub store_reads: u64,
    /// Writes to the store, both from clients and from other nodes.
    pub store_writes: u64,
    /// Puts that this node withdrew from its own store because the store had stalled.
    pub store_stalls: u64,
}

impl Counters {
    pub(crate) fn count(&mut self, event: &Event) {
        let counter = match event {
            Event::SloppyWrite { .. } => &mut self.sloppy_writes,
            Event::HintStored { .. } => &mut self.hints_stored,
            Event::HintRefused { .. } => &mut self.hints_refused,
            Event::HintDelivered { .. } => &mut self.hints_delivered,
            Event::SiblingsRead { .. } => &mut self.sibling_reads,
            Event::ReadRepair { .. } => &mut self.read_repairs,
            Event::AntiEntropyRepair { .. } => &mut self.anti_entropy_repairs,
            Event::Forwarded { .. } => &mut self.forwards,
            Event::RequestRepeated { .. } => &mut self.requests_repeated,
            Event::Suspected { .. } => &mut self.suspicions,
            Event::StorageFailed => &mut self.storage_failures,
            Event::Alive { .. } => &mut self.revivals,
            Event::HintRedirected { .. } => &mut self.hints_redirected,
            Event::MemberChanged { .. } => &mut self.member_changes,
            Event::RingChanged { .. } => &mut self.ring_changes,
            Event::RingSuperseded { .. } => &mut self.rings_superseded,
            Event::PartitionReceived { .. } => &mut self.partitions_received,
            Event::PartitionRecovered { .. } => &mut self.partitions_recovered,
            Event::HandedOver { .. } => &mut self.records_handed_over,
            Event::Foreign { .. } => &mut self.foreign_states,
            Event::Reaped { .. } => &mut self.tombstones_reaped,
            Event::RecordDamaged { .. } => &mut self.records_damaged,
            Event::RecordMended { .. } => &mut self.records_mended,
            Event::BackgroundThrottled { .. } => &mut self.background_throttles,
            Event::BackgroundRecovered => &mut self.background_recoveries,
            Event::LastWriteWins { .. } => &mut self.last_write_wins_buckets,
            Event::SiblingRefused { .. } => &mut self.siblings_refused,
            Event::StoreStalled { .. } => &mut self.store_stalls,
            Event::MetadataChanged
            | Event::OldCopy { .. }
            | Event::OldDataKept
            | Event::NotApplied { .. }
            | Event::ListingPartial { .. }
            | Event::SiblingsLarge { .. } => return,
        };
        *counter += 1;
    }
}

/// Counters of events and storage requests, with enough history to report their values a minute ago.
#[derive(Debug, Default)]
pub(crate) struct CounterHistory {
    pub total: Counters,
    /// A copy of `total.storage_failures` that outlives this value, because a node stops when its store
    /// fails.
    storage_failures: Arc<AtomicU64>,
    /// The storage failures since the last call to [`Self::take_new_storage_failures`].
    new_storage_failures: u64,
    /// The start time of each step in the last minute and the counters at that time, oldest first. A step
    /// only starts when something is counted.
    steps: VecDeque<(Instant, Counters)>,
}

impl CounterHistory {
    const STEP: Duration = Duration::from_secs(10);
    const MINUTE: Duration = Duration::from_mins(1);

    /// Carries over the count of storage failures, and starts all others at zero.
    pub fn new(storage_failures: Arc<AtomicU64>) -> Self {
        let total = Counters {
            storage_failures: storage_failures.load(Ordering::Relaxed),
            ..Counters::default()
        };
        Self {
            total,
            storage_failures,
            ..Self::default()
        }
    }

    pub fn count_event(&mut self, event: &Event, now: Instant) {
        self.begin_step_if_due(now);
        self.total.count(event);
        if matches!(event, Event::StorageFailed) {
            self.storage_failures
                .store(self.total.storage_failures, Ordering::Relaxed);
            self.new_storage_failures += 1;
        }
    }

    /// Returns the number of storage failures since the previous call.
    pub fn take_new_storage_failures(&mut self) -> u64 {
        std::mem::take(&mut self.new_storage_failures)
    }

    pub fn count_storage(&mut self, op: &StorageOp, now: Instant) {
        self.begin_step_if_due(now);
        match op {
            StorageOp::Read { .. } => self.total.store_reads += 1,
            StorageOp::Apply {
                update: Update::Coordinate { .. } | Update::Merge { .. } | Update::Stamp { .. },
                ..
            } => self.total.store_writes += 1,
            _ => {}
        }
    }

    fn begin_step_if_due(&mut self, now: Instant) {
        if let Some((began, _)) = self.steps.back()
            && now.since(*began) < Self::STEP
        {
            return;
        }
        self.steps.retain(|(began, _)| now.since(*began) < Self::MINUTE);
        self.steps.push_back((now, self.total));
    }

    pub fn minute_ago(&self, now: Instant) -> Counters {
        let first = self
            .steps
            .iter()
            .find(|(began, _)| now.since(*began) < Self::MINUTE);
        first.map_or(self.total, |(_, counters)| *counters)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn events_expire_after_a_minute() {
        let at = |seconds| Instant::default() + Duration::from_secs(seconds);
        let mut counters = CounterHistory::default();
        for seconds in [0, 9, 35] {
            counters.count_event(&Event::StorageFailed, at(seconds));
        }
        let in_last_minute = |counters: &CounterHistory, seconds| {
            counters.total.storage_failures - counters.minute_ago(at(seconds)).storage_failures
        };
        assert_eq!(
            [59, 61, 94, 95].map(|seconds| in_last_minute(&counters, seconds)),
            [3, 1, 1, 0]
        );
        counters.count_event(&Event::StorageFailed, at(200));
        assert_eq!((in_last_minute(&counters, 200), counters.steps.len()), (1, 1));
    }
}
