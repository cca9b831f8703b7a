//! Latencies and failures, in total and for each slice of time.

use std::collections::BTreeMap;
use std::time::Duration;

use hdrhistogram::Histogram;

use crate::workload::Kind;

/// The limit on distinct error messages, since some servers put numbers in them. The rest count as
/// [`OTHER_ERRORS`].
const ERRORS_MAX: usize = 50;
const OTHER_ERRORS: &str = "other errors";
/// The error for open-loop requests that were due but never got a free connection.
pub(crate) const NEVER_SENT: &str = "due, but never sent";
/// Longer latencies are clamped to this.
const LATENCY_MAX: Duration = Duration::from_secs(600);
/// The significant digits of the latencies of a whole run, and of one slice.
const TOTAL_DIGITS: u8 = 3;
const SLICE_DIGITS: u8 = 2;

/// A histogram of latencies in nanoseconds. Its precision is the number of digits given to [`new_latencies`].
pub(crate) type Latencies = Histogram<u64>;

pub(crate) fn new_latencies(digits: u8) -> Latencies {
    let max = LATENCY_MAX.as_nanos() as u64;
    Histogram::new_with_bounds(1, max, digits).expect("the bounds are in order, and there are up to 5 digits")
}

pub(crate) fn add_latencies(all: &mut Latencies, more: &Latencies) {
    all.add(more).expect("all histograms have the same bounds");
}

#[derive(Clone, Debug)]
pub(crate) struct Slice {
    pub latencies: Latencies,
    pub failed: u64,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Tally {
    pub kinds: BTreeMap<Kind, Latencies>,
    pub failed: u64,
    /// The count of each error message. Includes failed connection attempts, which are not failed operations.
    pub errors: BTreeMap<String, u64>,
    pub missing: u64,
    pub siblings: u64,
    pub slices: Vec<Slice>,
    /// The length of each slice.
    pub slice: Duration,
    /// Operations that end after the last slice are counted in that slice.
    slices_max: usize,
    /// The time from the end of the warm-up to the end of the last operation.
    pub last: Duration,
}

impl Tally {
    pub fn new(slice: Duration, slices_max: usize) -> Self {
        Self {
            slice,
            slices_max,
            ..Self::default()
        }
    }

    pub fn succeed(&mut self, kind: Kind, at: Duration, took: Duration) {
        let ns = took.as_nanos() as u64;
        self.kinds
            .entry(kind)
            .or_insert_with(|| new_latencies(TOTAL_DIGITS))
            .saturating_record(ns);
        self.slice_at(at).latencies.saturating_record(ns);
        self.last = self.last.max(at);
    }

    pub fn fail(&mut self, at: Duration, why: &str) {
        self.failed += 1;
        self.slice_at(at).failed += 1;
        self.last = self.last.max(at);
        self.count_error(why, 1);
    }

    pub fn count_error(&mut self, why: &str, times: u64) {
        let has_room = self.errors.contains_key(why) || self.errors.len() < ERRORS_MAX;
        let message = if has_room { why } else { OTHER_ERRORS };
        *self.errors.entry(message.to_owned()).or_default() += times;
    }

    fn slice_at(&mut self, at: Duration) -> &mut Slice {
        let index = ((at.as_nanos() / self.slice.as_nanos()) as usize).min(self.slices_max.saturating_sub(1));
        if self.slices.len() <= index {
            self.slices.resize_with(index + 1, || Slice {
                latencies: new_latencies(SLICE_DIGITS),
                failed: 0,
            });
        }
        &mut self.slices[index]
    }

    /// Adds the results of another thread for the same period.
    pub fn add(&mut self, other: &Self) {
        self.add_counts(other);
        for (index, slice) in other.slices.iter().enumerate() {
            let own = self.slice_at(self.slice * index as u32);
            add_latencies(&mut own.latencies, &slice.latencies);
            own.failed += slice.failed;
        }
        self.last = self.last.max(other.last);
    }

    /// Adds the results of a later period, whose slices follow these.
    pub fn append(&mut self, later: &Self) {
        self.add_counts(later);
        self.slices.extend(later.slices.iter().cloned());
        self.last += later.last;
    }

    fn add_counts(&mut self, other: &Self) {
        for (kind, latencies) in &other.kinds {
            let own = self
                .kinds
                .entry(*kind)
                .or_insert_with(|| new_latencies(TOTAL_DIGITS));
            add_latencies(own, latencies);
        }

        self.failed += other.failed;
        self.missing += other.missing;
        self.siblings += other.siblings;
        for (why, times) in &other.errors {
            self.count_error(why, *times);
        }
    }

    pub fn all_latencies(&self) -> Latencies {
        let mut all = new_latencies(TOTAL_DIGITS);
        for latencies in self.kinds.values() {
            add_latencies(&mut all, latencies);
        }
        all
    }

    pub fn succeeded(&self) -> u64 {
        self.kinds.values().map(Histogram::len).sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: Duration = Duration::from_millis(1);

    #[test]
    fn results_of_threads_are_merged_and_those_of_bursts_are_appended() {
        let mut one = Tally::new(100 * MS, 10);
        one.succeed(Kind::Read, 10 * MS, MS);
        one.fail(250 * MS, "overload");
        let mut both = one.clone();
        both.add(&one);
        assert_eq!((both.succeeded(), both.failed, both.slices.len()), (2, 2, 3));
        assert_eq!(both.errors, BTreeMap::from([("overload".to_owned(), 2)]));
        assert_eq!(both.last, 250 * MS);
        both.append(&one);
        assert_eq!((both.succeeded(), both.slices.len(), both.last), (3, 6, 500 * MS));
    }

    #[test]
    fn errors_beyond_the_limit_are_counted_together() {
        let mut tally = Tally::new(MS, 10);
        (0..1_000).for_each(|number| tally.fail(MS, &format!("no key {number}")));
        assert_eq!(tally.errors.len(), ERRORS_MAX + 1);
        assert_eq!(tally.errors.values().sum::<u64>(), 1_000);
        assert_eq!(tally.errors[OTHER_ERRORS], 1_000 - ERRORS_MAX as u64);
    }
}
