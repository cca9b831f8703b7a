//! An estimate of how long a new request would wait for the store: the queue length times the recent time per
//! request.
//!
//! The age of the oldest request would be a worse signal. It rises only after too much has been admitted, and
//! it would reject work during a brief stall of a disk that is about to catch up.

use alloc::collections::VecDeque;
use core::time::Duration;

use super::Work;
use crate::model::time::Instant;

/// The limit for [`Work::New`] in a queue that was recently empty, in sixteenths of the longest wait.
const FRESH_SIXTEENTHS: u32 = 12;

#[derive(Debug, Default)]
pub(crate) struct StoreQueue {
    /// With `None`, the queue admits everything.
    wait_max: Option<Duration>,
    /// The arrival time of each waiting request. The estimate assumes that they complete in this order.
    arrivals: VecDeque<Instant>,
    last_completion: Instant,
    /// The last time at which the queue was empty.
    empty_at: Instant,
    /// The time that the store took for the last `completions` requests.
    busy_time: Duration,
    completions: u64,
    /// The moving average of the time from a request to its completion.
    mean_wait: Duration,
}

impl StoreQueue {
    /// Until it has measurements, the queue assumes that the store completes 512 requests within `wait_max`.
    pub fn new(wait_max: Option<Duration>) -> Self {
        Self {
            wait_max,
            // That speed counts as only eight measurements, so that real ones soon outweigh it.
            busy_time: wait_max.unwrap_or_default() / 64,
            completions: 8,
            ..Self::default()
        }
    }

    pub fn on_request(&mut self, now: Instant) {
        if self.arrivals.is_empty() {
            self.empty_at = now;
        }
        self.arrivals.push_back(now);
    }

    /// Failed and cancelled requests are not measured, because they say nothing about the store's speed.
    pub fn on_completion<T, E>(&mut self, now: Instant, result: &Result<T, E>) {
        let arrival = self.arrivals.pop_front();
        if result.is_err() {
            // A store that fails is as bad a choice as a slow one.
            self.mean_wait = self.wait_max.unwrap_or_default();
            return;
        }
        let (Some(arrival), Some(wait_max)) = (arrival, self.wait_max) else {
            return;
        };

        self.mean_wait = (self.mean_wait * 7 + now.since(arrival).min(wait_max)) / 8;

        // Cap a single step below the wait allowed for new work. That way a stall is soon forgotten, and a
        // store with a high fixed cost per batch is allowed larger batches.
        self.busy_time += now.since(arrival.max(self.last_completion)).min(wait_max / 8 * 3);
        self.last_completion = now;
        self.completions += 1;

        // Halving both keeps the time per request, and gives later measurements more weight.
        if self.busy_time / 4 > wait_max {
            self.busy_time /= 2;
            self.completions = self.completions.div_ceil(2);
        }
    }

    /// Returns how long requests have recently taken, or how long the oldest has waited if that is longer.
    pub fn usual_wait(&self, now: Instant) -> Duration {
        self.longest_wait(now).max(self.mean_wait)
    }

    /// Returns how long the oldest request has waited.
    pub fn longest_wait(&self, now: Instant) -> Duration {
        self.arrivals
            .front()
            .map_or(Duration::ZERO, |arrival| now.since(*arrival))
    }

    /// Returns how many requests background work may add in one go, while keeping clients' wait near the
    /// limit for extra work.
    pub fn room_for_background(&self) -> usize {
        self.capacity_for_background().saturating_sub(self.arrivals.len())
    }

    /// Returns the [room](Self::room_for_background) of an empty queue.
    pub fn capacity_for_background(&self) -> usize {
        let Some(wait_max) = self.wait_max else {
            return usize::MAX;
        };

        let limit = wait_max / 16 * Work::Extra.sixteenths();
        let length_max = limit.as_nanos() * u128::from(self.completions) / self.busy_time.as_nanos().max(1);
        usize::try_from(length_max).unwrap_or(usize::MAX)
    }

    /// Returns whether the expected wait is short enough for `work`. Always admits a few requests, and also a
    /// burst that a single batch might absorb.
    #[inline]
    pub fn admits(&self, now: Instant, work: Work) -> bool {
        let Some(wait_max) = self.wait_max else {
            return true;
        };
        let length = self.arrivals.len();
        // The number of sixteenths also serves as the queue length that is always admitted, however slow the
        // store is.
        if length <= work.sixteenths() as usize {
            return true;
        }

        // A queue that was empty a moment ago may hold just one batch of background work, which must not get
        // a client's request rejected.
        let is_fresh = work == Work::New && now.since(self.empty_at) < wait_max;
        let sixteenths = if is_fresh {
            FRESH_SIXTEENTHS
        } else {
            work.sixteenths()
        };
        let limit = wait_max / 16 * sixteenths;

        let is_burst = now.since(self.arrivals[0]) < limit / 2;
        if is_burst {
            return true;
        }

        // The expected wait is `length * busy_time / completions`.
        self.busy_time.as_nanos() * (length as u128) < limit.as_nanos() * u128::from(self.completions)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const WAIT_MAX: Duration = Duration::from_secs(1);

    fn at(ms: u64) -> Instant {
        Instant(ms * 1_000_000)
    }

    /// For a minute, offers a request every `gap_ms` to a store that completes up to `batch` requests every
    /// `step_ms`. Returns the number of completions and the longest wait in the last 30 seconds.
    fn offer(gap_ms: u64, batch: usize, step_ms: u64) -> (u64, Duration) {
        let mut queue = StoreQueue::new(Some(WAIT_MAX));
        let mut served = 0;
        let mut longest = Duration::ZERO;
        for ms in 0..60_000 {
            for _ in 0..if ms % step_ms == 0 {
                batch.min(queue.arrivals.len())
            } else {
                0
            } {
                if ms >= 30_000 {
                    served += 1;
                    longest = longest.max(at(ms).since(queue.arrivals[0]));
                }
                queue.on_completion(at(ms), &Ok::<_, ()>(()));
            }
            if ms % gap_ms == 0 && queue.admits(at(ms), Work::New) {
                queue.on_request(at(ms));
            }
        }
        (served, longest)
    }

    cartwheel_laws::laws! {
        fn the_store_serves_what_it_can_and_no_request_waits_long(gap_ms: u8, step_ms: u8) -> bool {
            let gap_ms = u64::from(gap_ms % 40) + 5;
            let step_ms = u64::from(step_ms % 20) + 1;
            let (served, longest) = offer(gap_ms, 1, step_ms);
            served + 2 >= 30_000 / gap_ms.max(step_ms) && longest <= WAIT_MAX
        }
    }

    #[test]
    fn a_slow_sync_is_no_overload_if_each_batch_empties_the_queue() {
        assert_eq!(offer(10, usize::MAX, 1_000).0, 3_000);
    }

    #[test]
    fn a_slow_store_has_room_for_little_background_work() {
        let mut queue = StoreQueue::new(Some(WAIT_MAX));
        for step in 0..1_000 {
            queue.on_request(at(step * 10));
            queue.on_completion(at(step * 10 + 10), &Ok::<_, ()>(()));
        }
        assert_eq!(queue.room_for_background(), 6);
        (0..4).for_each(|_| queue.on_request(at(10_000)));
        assert_eq!(queue.room_for_background(), 2);
    }

    #[test]
    fn a_stalled_store_admits_as_much_as_it_can_soon_catch_up_with() {
        let mut queue = StoreQueue::new(Some(WAIT_MAX));
        (0..200).for_each(|_| queue.on_request(at(0)));
        let kinds = [Work::Extra, Work::Fallback, Work::New, Work::Replica];
        assert_eq!(kinds.map(|work| queue.admits(at(1), work)), [true; 4]);
        assert_eq!(
            kinds.map(|work| queue.admits(at(3_000), work)),
            [false, false, true, true]
        );
    }
}
