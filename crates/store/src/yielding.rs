//! Lets long background work give way to the threads that serve clients.
//!
//! When all cores are busy, the operating system lets a thread that wakes up wait for some milliseconds, until the running
//! one has had its turn. A request wakes several threads on each node, and these waits add up. So flushes, merges and scans
//! offer their core to other threads much more often. A lower priority would not shorten a turn, and could starve this work.

use std::thread;
use std::time::{Duration, Instant};

/// Background work offers its core after it has run for this long.
const TURN: Duration = Duration::from_micros(100);

/// Returns the same items, and offers the core to other threads in between.
pub fn yielding<I: IntoIterator>(items: I) -> impl Iterator<Item = I::Item> {
    let mut turns = Turns::default();
    items.into_iter().inspect(move |_| turns.yield_if_due())
}

/// Decides when one piece of work gives way. After it has waited for other threads, it runs at least as long before it
/// gives way again. On a machine that is always busy, it therefore takes at most twice as long as it would otherwise.
#[derive(Clone, Default)]
pub struct Turns {
    /// The end of the present turn. `None`: the work has not begun.
    ends_at: Option<Instant>,
}

impl Turns {
    pub fn yield_if_due(&mut self) {
        self.step(Instant::now(), || {
            thread::yield_now();
            Instant::now()
        });
    }

    /// Calls `give_way` if the turn is over. That function returns the time at which the work continues.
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

    /// Works for 100 ms in steps of 10 µs, while each offer of the core takes `wait`. It returns the number of offers.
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
