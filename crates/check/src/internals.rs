//! What a simulator can tell the checkers beyond the clients' view. These are facts about links and disks,
//! never the reason a node gives for an error.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use crate::observations::{Attempt, Outage};

/// Facts about links and disks that only a simulator has. With them, every exemption must be proven; without
/// them, exemptions rely on [`Delays`](crate::Delays) alone.
///
/// If they are supplied, [`Failure::offered_to`](crate::Failure::offered_to) must list exactly the nodes that
/// were told to coordinate.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Internals {
    /// Periods in which a fault made a node's disk stall or fail while the node kept running. Only a stall is
    /// total.
    pub disk_faults: Vec<Outage>,
    /// Periods in which requests queued a long time for a node's disk, for any reason.
    pub long_queues: Vec<Outage>,
    /// Periods in which long queues had an external cause: more load than a disk can handle, or a fault and
    /// its backlog.
    pub strains: Vec<RangeInclusive<u64>>,
    /// Periods in which a link delayed or dropped messages because clients sent more than it can carry.
    pub congestions: Vec<Outage>,
    /// Periods in which the first node of a link suspected the second. Each ends when a message arrives.
    pub suspicions: Vec<Outage>,
    /// Message latencies, excluding those that count as an outage.
    pub message_times: Peaks,
    /// Disk operation latencies, excluding long queues.
    pub disk_times: Peaks,
    /// How much faster than true time a node's clock may run, in parts per million.
    pub drift_max_ppm: u32,
    /// Writes that no disk knew of after a fault, and that had been reaped or replaced unread before.
    pub reaped: BTreeSet<crate::WriteId>,
    /// Deletes of unknown outcome that no node has applied, and that therefore explain no missing value.
    pub unapplied: BTreeSet<crate::WriteId>,
    /// Retried increments that may be counted again, because the counter had no room for their request IDs.
    pub recounted: Vec<crate::WriteId>,
    /// Retried writes that were applied twice under one attempt number, as when a client counts no attempts.
    pub duplicated: BTreeSet<crate::WriteId>,
    /// Retried writes that were applied more than once, and whose key may have forgotten them.
    pub repeated: BTreeSet<crate::WriteId>,
}

/// The longest duration observed in each time slice of a run. A slice is about 17 ms.
#[derive(Clone, Debug, Default)]
pub struct Peaks(
    /// Pairs of a slice's number and its longest duration, in ascending order of slices.
    Vec<(u64, u64)>,
);

impl Peaks {
    const SLICE_NS: u64 = 1 << 24;

    /// Records a duration in every slice that it overlaps.
    pub fn note(&mut self, began_ns: u64, takes_ns: u64) {
        let slices = began_ns / Self::SLICE_NS..=began_ns.saturating_add(takes_ns) / Self::SLICE_NS;

        // Slices are sorted, and a duration is recorded when it starts or ends, so its slices are near the
        // end.
        let first = self
            .0
            .iter()
            .rposition(|(slice, _)| slice < slices.start())
            .map_or(0, |index| index + 1);

        for (index, slice) in (first..).zip(slices) {
            match self.0.get_mut(index) {
                Some((known, peak)) if *known == slice => *peak = takes_ns.max(*peak),
                _ => self.0.insert(index, (slice, takes_ns)),
            }
        }
    }

    /// Discards the slices before `at_ns`, to bound memory in long runs.
    pub fn forget_before(&mut self, at_ns: u64) {
        self.0.drain(..self.position(at_ns));
    }

    /// Returns the longest duration in the slices from `at_ns` on, or 0 if none was recorded.
    pub fn since(&self, at_ns: u64) -> u64 {
        let slices = &self.0[self.position(at_ns)..];
        slices.iter().map(|(_, peak)| *peak).max().unwrap_or(0)
    }

    /// Returns the longest duration in the slices that `attempt` overlaps, or 0 if none was recorded.
    pub(crate) fn during(&self, attempt: &Attempt) -> u64 {
        let last_slice = attempt.ended_ns / Self::SLICE_NS;
        self.0[self.position(attempt.began_ns)..]
            .iter()
            .take_while(|(slice, _)| *slice <= last_slice)
            .map(|(_, peak)| *peak)
            .max()
            .unwrap_or(0)
    }

    /// Returns the index of the first slice that ends after `at_ns`.
    fn position(&self, at_ns: u64) -> usize {
        self.0
            .partition_point(|(slice, _)| *slice < at_ns / Self::SLICE_NS)
    }
}

/// The input of [`judge_service`](crate::judge_service).
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct ServiceLog {
    /// The number of get attempts that succeeded.
    pub gets_succeeded: u64,
    /// The get attempts to which the node returned an error.
    pub failed_gets: Vec<FailedGet>,
    /// The load before the first fault and after the last one, or `None` if the cluster or its settings
    /// changed in between.
    pub loads: Option<[Load; 2]>,
    /// Details of the last attempt that counts as failed in `loads`.
    pub last_failure: Option<crate::Violation>,
}

/// A failed get attempt. In its [`Failure`](crate::Failure), `w` holds R and `pw` holds PR.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct FailedGet {
    /// The key, spelled as in reports.
    pub key: String,
    /// The attempt. Its `failure` must be set.
    pub attempt: Attempt,
    /// The nodes whose reply is authoritative: caught-up primary replicas, and nodes that have a copy. The
    /// get needs at least one.
    pub witnesses: Vec<u32>,
    /// Additional nodes whose reply may count towards the quorum.
    pub fillers: Vec<u32>,
}

impl FailedGet {
    /// Creates a failed get with no witnesses and no fillers.
    pub fn new(key: impl Into<String>, attempt: Attempt) -> Self {
        Self {
            key: key.into(),
            attempt,
            witnesses: Vec::new(),
            fillers: Vec::new(),
        }
    }
}

/// The attempts of all clients during a fault-free period.
#[derive(Clone, Copy, Debug, Default)]
#[non_exhaustive]
pub struct Load {
    /// The start of the period.
    pub from_ns: u64,
    /// The end of the period.
    pub until_ns: u64,
    /// The total number of attempts, including failed ones.
    pub attempts: u64,
    /// The number of attempts that failed.
    pub failed: u64,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_are_recorded_in_every_slice_regardless_of_order() {
        const STEP: u64 = Peaks::SLICE_NS;
        let mut peaks = Peaks::default();
        for (began_ns, takes_ns) in [
            (9 * STEP, 5),
            (2 * STEP, 3 * STEP - 1),
            (3 * STEP, 7),
            (0, 1),
            (STEP, STEP),
        ] {
            peaks.note(began_ns, takes_ns);
        }
        peaks.forget_before(STEP + 1);
        let long = 3 * STEP - 1;
        assert_eq!(peaks.0, [(1, STEP), (2, long), (3, long), (4, long), (9, 5)]);
    }
}
