//! Client latency and background work over the course of a run.

use serde::{Deserialize, Serialize};

/// The measurements for one interval of 250 ms of simulated time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TimelineEntry {
    /// The start of the interval, in milliseconds of simulated time.
    pub from_ms: u64,
    /// The number of client requests that succeeded in the interval.
    pub requests: u64,
    /// The 99th percentile of their latencies in microseconds, including retries, or `None` if no request
    /// succeeded.
    pub p99_us: Option<u64>,
    /// The number of records that background work moved: delivered hints and keys repaired by anti-entropy.
    pub background_records: u64,
}

#[derive(Debug, Default)]
pub(crate) struct Timeline {
    entries: Vec<TimelineEntry>,
    current: TimelineEntry,
    latencies_us: Vec<u64>,
}

impl Timeline {
    pub const ENTRY_MS: u64 = 250;

    pub fn record_request(&mut self, now_ns: u64, latency_ns: u64) {
        self.advance(now_ns);
        self.latencies_us.push(latency_ns / 1_000);
    }

    pub fn record_background(&mut self, now_ns: u64) {
        self.advance(now_ns);
        self.current.background_records += 1;
    }

    pub fn finish(mut self, now_ns: u64) -> Vec<TimelineEntry> {
        self.advance(now_ns);
        self.close();
        self.entries
    }

    fn advance(&mut self, now_ns: u64) {
        while now_ns / 1_000_000 >= self.current.from_ms + Self::ENTRY_MS {
            self.close();
        }
    }

    fn close(&mut self) {
        self.latencies_us.sort_unstable();
        let rank = (self.latencies_us.len() * 99).div_ceil(100);
        let p99_us = rank.checked_sub(1).map(|index| self.latencies_us[index]);
        self.entries.push(TimelineEntry {
            requests: self.latencies_us.len() as u64,
            p99_us,
            ..self.current
        });

        self.latencies_us.clear();
        self.current = TimelineEntry {
            from_ms: self.current.from_ms + Self::ENTRY_MS,
            ..TimelineEntry::default()
        };
    }
}

/// When a fault was in effect.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct FaultPeriod {
    pub from_ns: u64,
    /// Equals `from_ns` for an event without a duration, such as a join.
    pub until_ns: u64,
    /// A short clause, such as `n2 crashes`.
    pub name: String,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_interval_counts_what_happened_in_it() {
        let mut timeline = Timeline::default();
        (1..=100).for_each(|ms| timeline.record_request(ms * 1_000_000, ms * 1_000_000));
        timeline.record_background(600_000_000);
        let entries = timeline.finish(800_000_000);
        let froms: Vec<u64> = entries.iter().map(|entry| entry.from_ms).collect();
        assert_eq!(froms, [0, 250, 500, 750]);
        assert_eq!((entries[0].requests, entries[0].p99_us), (100, Some(99_000)));
        assert_eq!((entries[1].p99_us, entries[2].background_records), (None, 1));
    }
}
