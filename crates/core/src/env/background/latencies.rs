//! A log-linear histogram of latencies over a trailing window, using only integers and bounded memory.

use alloc::boxed::Box;
use alloc::collections::VecDeque;
use core::time::Duration;

use crate::model::time::Instant;

/// The number of sub-windows in the window. Latencies expire one sub-window at a time.
const SUB_WINDOWS: u64 = 12;
/// The number of buckets per power of two, which gives a resolution of one eighth.
const LINEAR: u64 = 1 << LINEAR_BITS;
const LINEAR_BITS: u32 = 3;
/// The highest power of two with its own buckets. The last bucket also counts all latencies of 2^31 us (36
/// minutes) or more.
const EXPONENT_MAX: u32 = 30;
/// One group of buckets for each exponent in `LINEAR_BITS..=EXPONENT_MAX`, and one for smaller latencies.
const BUCKETS: usize = ((EXPONENT_MAX - LINEAR_BITS + 2) as usize) * LINEAR as usize;

type Counts = Box<[u32; BUCKETS]>;

/// The latencies of the last window, in microseconds. There are at most thirteen sub-windows, with 232
/// counters each.
#[derive(Debug)]
pub(super) struct Latencies {
    sub_window_ns: u64,
    /// The sequence number and counters of each non-empty sub-window, oldest first.
    recent: VecDeque<(u64, Counts)>,
    total: Counts,
    count: u64,
}

impl Latencies {
    pub fn new(window: Duration) -> Self {
        let window_ns = u64::try_from(window.as_nanos()).unwrap_or(u64::MAX);
        Self {
            sub_window_ns: (window_ns / SUB_WINDOWS).max(1),
            recent: VecDeque::new(),
            total: Box::new([0; BUCKETS]),
            count: 0,
        }
    }

    pub fn record(&mut self, now: Instant, latency: Duration) {
        self.remove_expired(now);

        let current = now.0 / self.sub_window_ns;
        if self.recent.back().is_none_or(|(number, _)| *number < current) {
            self.recent.push_back((current, Box::new([0; BUCKETS])));
        }

        let bucket = bucket(u64::try_from(latency.as_micros()).unwrap_or(u64::MAX));
        if let Some((_, counts)) = self.recent.back_mut() {
            counts[bucket] += 1;
            self.total[bucket] += 1;
            self.count += 1;
        }
    }

    pub fn remove_expired(&mut self, now: Instant) {
        let current = now.0 / self.sub_window_ns;
        while let Some((_, counts)) = self
            .recent
            .pop_front_if(|(number, _)| *number + SUB_WINDOWS < current)
        {
            for (total, expired) in self.total.iter_mut().zip(counts.iter()) {
                *total -= expired;
                self.count -= u64::from(*expired);
            }
        }
    }

    pub fn clear(&mut self) {
        self.recent.clear();
        self.total.fill(0);
        self.count = 0;
    }

    pub fn count(&self) -> u64 {
        self.count
    }

    /// Returns the quantile `part / whole` of the recorded latencies, rounded up by at most an eighth, or
    /// zero if there are none.
    pub fn quantile(&self, part: u64, whole: u64) -> Duration {
        if self.count == 0 {
            return Duration::ZERO;
        }

        // Callers usually want high quantiles, so search from the longest latencies down.
        let above_max = self
            .count
            .saturating_sub((self.count * part).div_ceil(whole).max(1));
        let mut above = 0;
        let (powers, _) = self.total.as_chunks::<{ LINEAR as usize }>();
        for (power, counts) in powers.iter().enumerate().rev() {
            let is_empty = counts.iter().fold(0, |all, count| all | count) == 0;
            if is_empty {
                continue;
            }
            for (within, count) in counts.iter().enumerate().rev() {
                above += u64::from(*count);
                if above > above_max {
                    return Duration::from_micros(largest_latency(power * LINEAR as usize + within));
                }
            }
        }
        Duration::ZERO
    }
}

/// Returns the bucket of a latency. Each latency below [`LINEAR`] has its own bucket. Above that, there are
/// [`LINEAR`] buckets per power of two.
fn bucket(us: u64) -> usize {
    if us < LINEAR {
        return us as usize;
    }

    let exponent = us.ilog2();
    if exponent > EXPONENT_MAX {
        return BUCKETS - 1;
    }
    let within = (us >> (exponent - LINEAR_BITS)) - LINEAR;
    (u64::from(exponent - LINEAR_BITS + 1) * LINEAR + within) as usize
}

fn largest_latency(bucket: usize) -> u64 {
    let power = bucket as u64 / LINEAR;
    let within = bucket as u64 % LINEAR;
    if power == 0 {
        within
    } else {
        ((LINEAR + within + 1) << (power - 1)) - 1
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec::Vec;

    const WINDOW: Duration = Duration::from_secs(12);

    fn latencies_of(at_ms: u64, all: &[u64]) -> Latencies {
        let mut latencies = Latencies::new(WINDOW);
        for us in all {
            latencies.record(Instant(at_ms * 1_000_000), Duration::from_micros(*us));
        }
        latencies
    }

    #[test]
    fn buckets_are_in_order_without_gaps() {
        for us in (0..100_000).chain([1 << 30, (1 << 31) - 1]) {
            let bucket = bucket(us);
            assert!(
                us <= largest_latency(bucket) && (bucket == 0 || us > largest_latency(bucket - 1)),
                "{us}: {bucket}"
            );
        }
        assert_eq!(bucket(u64::MAX), BUCKETS - 1);
    }

    #[test]
    fn a_quantile_is_the_exact_one_rounded_up_by_at_most_an_eighth() {
        fn law(all: Vec<u32>, part: u8) -> bool {
            let mut all: Vec<u64> = all.into_iter().map(|us| u64::from(us % (1 << 30))).collect();
            let part = 1 + u64::from(part) % 100;
            let found = latencies_of(0, &all).quantile(part, 100).as_micros() as u64;
            all.sort_unstable();
            let rank = (all.len() as u64 * part).div_ceil(100);
            let exact = if all.is_empty() { 0 } else { all[rank as usize - 1] };
            found >= exact && found <= exact + exact / 8
        }
        cartwheel_laws::checker()
            .tests(500)
            .quickcheck(law as fn(Vec<u32>, u8) -> bool);
    }

    #[test]
    fn latencies_older_than_the_window_expire_and_memory_is_bounded() {
        let mut latencies = Latencies::new(WINDOW);
        for second in 0..1_000_u64 {
            let slow = if second < 500 { 1_000 } else { 1 };
            latencies.record(Instant(second * 1_000_000_000), Duration::from_millis(slow));
        }
        assert!(latencies.recent.len() <= 13);
        assert_eq!(latencies.count(), 13);
        assert!(latencies.quantile(1, 1) < Duration::from_millis(2));
        latencies.remove_expired(Instant(2_000_000_000_000));
        assert_eq!(
            (latencies.count(), latencies.quantile(99, 100)),
            (0, Duration::ZERO)
        );
    }

    cartwheel_laws::laws! {
        fn a_quantile_is_the_end_of_the_bucket_of_its_latency(
            all_us: alloc::vec::Vec<u32>,
            part: u8,
        ) -> bool {
            let mut all_us: alloc::vec::Vec<u64> =
                all_us.iter().map(|us| u64::from(us >> (us % 32))).collect();
            let mut latencies = Latencies::new(Duration::from_secs(1));
            let part = u64::from(part % 101);
            all_us.iter().for_each(|us| latencies.record(Instant(0), Duration::from_micros(*us)));
            all_us.sort_unstable();
            let rank = (all_us.len() as u64 * part).div_ceil(100).max(1) as usize;
            let expected = all_us.get(rank - 1).map_or(0, |us| largest_latency(bucket(*us)));
            latencies.quantile(part, 100) == Duration::from_micros(expected)
        }
    }
}
