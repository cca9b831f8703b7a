//! Cooperative yielding, so that long background work gives way to the threads that serve clients.
//!
//! When all CPUs are busy, a thread that wakes up has to wait several milliseconds for the running thread's
//! time slice to end. A request wakes several threads on each node, and these waits add up, so flushes,
//! merges and scans yield much more often than that. A lower priority would not shorten a time slice, and
//! could starve this work.

use std::thread;
use std::time::{Duration, Instant};

/// How long background work runs before it yields.
const TURN: Duration = Duration::from_micros(100);

/// Wraps an iterator so that it periodically yields the CPU between items.
pub fn yielding<I: IntoIterator>(items: I) -> impl Iterator<Item = I::Item> {
    let mut turns = Turns::default();
    items.into_iter().inspect(move |_| turns.yield_if_due())
}

/// Decides when a piece of work yields. After waiting for other threads, it runs for at least as long before
/// yielding again, so even on a machine that is always busy it takes at most twice as long as it otherwise
/// would.
#[derive(Clone, Default)]
pub struct Turns {
    /// The end of the current turn, or `None` if the work has not started.
    ends_at: Option<Instant>,
}

impl Turns {
    pub fn yield_if_due(&mut self) {
        self.step(Instant::now(), || {
            thread::yield_now();
            Instant::now()
        });
    }

    /// Calls `give_way` if the turn is over. `give_way` returns the time at which the work resumes.
    fn step(&mut self, now: Instant, give_way: impl FnOnce() -> Instant) {
        if now >= *self.ends_at.get_or_insert(now + TURN) {
            let continues_at = give_way();
            self.ends_at = Some(continues_at + TURN.max(continues_at - now));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Simulates 100 ms of work in steps of 10 µs, where each yield takes `wait`. Returns the number of
    /// yields.
    fn offers(wait: Duration) -> u32 {
        let mut turns = Turns::default();
        let mut now = Instant::now();
        let mut offers = 0;
        for _ in 0..=10_000 {
            turns.step(now, || {
                now += wait;
                offers += 1;
                now
            });
            now += Duration::from_micros(10);
        }
        offers
    }

    #[test]
    fn work_gives_way_after_each_turn() {
        assert_eq!(offers(Duration::ZERO), 1_000);
        assert_eq!(offers(TURN / 2), 1_000);
    }

    #[test]
    fn work_waits_no_longer_than_it_runs() {
        assert_eq!(offers(Duration::from_millis(5)), 20);
    }
}
