//! An integer token bucket that limits the rate of background work.
//!
//! Work reserves its tokens when it asks for them, even if it then has to wait for them to accrue, so it is
//! served in request order. If it asked again after each wait, work that needs few tokens or polls more often
//! would get them first, and hints could starve.

use super::Admission;
use crate::model::time::Instant;

/// With a billion tokens per record, any rate per second is a whole number of tokens per nanosecond.
const TOKENS_PER_RECORD: i64 = 1_000_000_000;
/// A batch is one second's worth of work divided by this. Small batches limit the bursts that foreground
/// requests queue behind.
const BATCHES_PER_SECOND: u32 = 50;
const CAPACITY_BATCHES: u32 = 5;

#[derive(Debug)]
pub(super) struct TokenBucket {
    /// The number of tokens. Negative if work was done or admitted on credit, in which case new work has to
    /// wait.
    balance: i64,
    filled_at: Instant,
}

impl TokenBucket {
    pub fn full(rate: u32) -> Self {
        Self {
            balance: capacity(rate),
            filled_at: Instant::default(),
        }
    }

    pub fn refill(&mut self, now: Instant, rate: u32) {
        let elapsed = i64::try_from(now.0.saturating_sub(self.filled_at.0)).unwrap_or(i64::MAX);
        self.filled_at = self.filled_at.max(now);
        let earned = elapsed.saturating_mul(i64::from(rate));
        self.balance = self.balance.saturating_add(earned).min(capacity(rate));
    }

    /// Takes the tokens for `least` to `most` records, capped at one batch unless `least` is larger. If there
    /// are too few tokens, the work is scheduled for when there will be enough. Work larger than a batch
    /// needs only one batch of tokens to start, and later work waits for the rest to accrue.
    pub fn take(&mut self, now: Instant, rate: u32, least: u32, most: u32) -> Admission {
        let records = most.min(batch(rate)).max(least).max(1);
        let needed = tokens(records.min(batch(rate)));
        let missing = u64::try_from(needed.saturating_sub(self.balance)).unwrap_or(0);

        self.balance = self.balance.saturating_sub(tokens(records));
        Admission {
            records,
            at: Instant(now.0.saturating_add(missing.div_ceil(u64::from(rate)))),
        }
    }

    /// Takes the tokens for work that bypassed admission. The resulting debt is capped at the bucket's
    /// capacity, so that requests from peers cannot starve this node's own background work.
    pub fn charge(&mut self, rate: u32, cost: u32) {
        let floor = self.balance.min(-capacity(rate));
        self.balance = self.balance.saturating_sub(tokens(cost)).max(floor);
    }
}

fn tokens(records: u32) -> i64 {
    i64::from(records) * TOKENS_PER_RECORD
}

fn batch(rate: u32) -> u32 {
    (rate / BATCHES_PER_SECOND).max(1)
}

fn capacity(rate: u32) -> i64 {
    tokens(batch(rate).saturating_mul(CAPACITY_BATCHES))
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec::Vec;

    /// For any sequence of requests, work starts in request order, and only once all earlier work is covered
    /// by the rate or by the initially full bucket.
    #[test]
    fn work_starts_in_order_and_not_before_it_is_earned() {
        fn law(rate: u32, requests: Vec<(u32, u32)>) -> bool {
            let rate = 1 + rate % 20_000;
            let saved = u64::from(batch(rate) * CAPACITY_BATCHES);
            let mut bucket = TokenBucket::full(rate);
            let mut now = Instant(0);
            let mut granted = 0_u64;
            let mut last_start = Instant(0);
            requests.into_iter().all(|(pause, most)| {
                now = Instant(now.0 + u64::from(pause % 100_000_000));
                bucket.refill(now, rate);
                let Admission { records, at } = bucket.take(now, rate, 1, most % 500);
                granted += u64::from(records);
                let is_in_order = at >= last_start.max(now);
                last_start = at;
                is_in_order && granted <= at.0 * u64::from(rate) / 1_000_000_000 + saved
            })
        }
        cartwheel_laws::checker()
            .tests(500)
            .quickcheck(law as fn(u32, Vec<(u32, u32)>) -> bool);
    }

    #[test]
    fn batches_shrink_with_the_rate() {
        let batch = |rate| TokenBucket::full(rate).take(Instant(0), rate, 1, 64).records;
        assert_eq!([batch(10_000), batch(1_000), batch(20)], [64, 20, 1]);
    }

    #[test]
    fn large_work_starts_immediately_and_later_work_waits_for_it() {
        let mut bucket = TokenBucket::full(100);
        assert_eq!(
            bucket.take(Instant(0), 100, 64, 64),
            Admission {
                records: 64,
                at: Instant(0)
            }
        );
        // The bucket had 10 tokens. The other 54 and two more are earned within 560 ms.
        assert_eq!(
            bucket.take(Instant(0), 100, 1, 64),
            Admission {
                records: 2,
                at: Instant(560_000_000)
            }
        );
    }

    /// Peers may ask for more than this node can do. Its own work must still get its turn.
    #[test]
    fn unadmitted_work_delays_other_work_for_a_limited_time() {
        let mut bucket = TokenBucket::full(50);
        (0..1_000).for_each(|_| bucket.charge(50, 1_000));
        let start = bucket.take(Instant(0), 50, 1, 1).at;
        assert!(start <= Instant(200_000_000), "{start:?}");
    }
}
