//! When requests are due.
//!
//! In an open loop, each request has a fixed due time regardless of earlier responses, and its latency counts
//! from that time. This avoids coordinated omission: if a cluster stalls for a second, the results include
//! the wait of every request due in that second.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Loop {
    /// A client sends its next request as soon as it can.
    Closed,
    /// Requests are due at a fixed `rate` per second, across all clients.
    Open { rate: f64 },
}

/// Assigns a due time to each request of each client. All times are relative to the start of the run, and
/// callers pass the current time.
///
/// In an open loop, due times are assigned round-robin. Clients never take over each other's requests, so if
/// a node stalls, its clients' requests wait.
#[derive(Debug)]
pub struct Schedule {
    pace: Loop,
    clients: u64,
    pub warmup: Duration,
    /// No request is due after this time.
    pub end: Duration,
    /// The number of measured requests after which the run ends.
    pub operations_max: u64,
    /// The number of requests sent. Excludes the warm-up in a closed loop.
    sent: AtomicU64,
}

impl Schedule {
    /// Measurement starts after `warmup`, and lasts for `duration` or until `operations_max` requests have
    /// been sent.
    pub fn new(pace: Loop, clients: u64, warmup: Duration, duration: Duration, operations_max: u64) -> Self {
        Self {
            pace,
            clients,
            warmup,
            end: warmup + duration,
            operations_max,
            sent: AtomicU64::new(0),
        }
    }

    /// Returns the due time of the zero-based request `number` of a client that is ready to send at `now`, or
    /// `None` if the client has no more requests.
    pub fn due(&self, client: u64, number: u64, now: Duration) -> Option<Duration> {
        match self.pace {
            Loop::Closed => (now < self.end).then_some(now),
            Loop::Open { rate } => {
                let global_number = number * self.clients + client;
                (global_number < self.planned_requests())
                    .then(|| Duration::from_secs_f64(global_number as f64 / rate))
            }
        }
    }

    /// Records that a request is being sent. Returns the time from which its latency counts, or `None` if the
    /// request limit has been reached.
    pub fn take(&self, due: Duration, now: Duration) -> Option<Duration> {
        match self.pace {
            Loop::Closed if now < self.warmup => Some(now),
            Loop::Closed => {
                let sent_before = self.sent.fetch_add(1, Ordering::Relaxed);
                (sent_before < self.operations_max).then_some(now)
            }
            Loop::Open { .. } => {
                self.sent.fetch_add(1, Ordering::Relaxed);
                Some(due)
            }
        }
    }

    pub fn is_measured(&self, due: Duration) -> bool {
        due >= self.warmup
    }

    pub fn is_over(&self, now: Duration) -> bool {
        match self.pace {
            Loop::Closed => now >= self.end || self.sent.load(Ordering::Relaxed) >= self.operations_max,
            Loop::Open { .. } => self.unsent() == 0,
        }
    }

    /// Returns the number of requests in an open loop that were not sent, including those that are not due
    /// yet.
    pub fn unsent(&self) -> u64 {
        self.planned_requests()
            .saturating_sub(self.sent.load(Ordering::Relaxed))
    }

    fn planned_requests(&self) -> u64 {
        let Loop::Open { rate } = self.pace else { return 0 };
        let count_until = |end: Duration| (end.as_secs_f64() * rate).ceil() as u64;
        count_until(self.end).min(count_until(self.warmup).saturating_add(self.operations_max))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);
    const MS: Duration = Duration::from_millis(1);

    fn open(rate: f64, clients: u64, warmup: Duration, duration: Duration, operations_max: u64) -> Schedule {
        Schedule::new(Loop::Open { rate }, clients, warmup, duration, operations_max)
    }

    /// Simulates a client and a server that takes 1 ms per request, except for one request that takes
    /// `pause`. Returns the start time and latency of each request.
    fn simulate(schedule: &Schedule, client: u64, pause: Duration) -> Vec<(Duration, Duration)> {
        let mut now = Duration::ZERO;
        let mut served = Vec::new();
        while let Some(due) = schedule.due(client, served.len() as u64, now) {
            now = now.max(due);
            let Some(since) = schedule.take(due, now) else {
                break;
            };
            now += if served.len() == 100 { pause } else { MS };
            served.push((since, now - since));
        }
        served
    }

    fn count_delayed(served: &[(Duration, Duration)]) -> usize {
        served.iter().filter(|(_, took)| *took > MS).count()
    }

    #[test]
    fn an_open_loop_counts_a_pause_for_all_requests_that_were_due_in_it() {
        let served = simulate(&open(500.0, 1, Duration::ZERO, 4 * SECOND, u64::MAX), 0, SECOND);
        assert_eq!(served.len(), 2_000);
        assert_eq!(served.iter().map(|(_, took)| *took).max(), Some(SECOND));
        // After the one-second pause, the server drains one queued request per millisecond, while a new one
        // arrives every two.
        assert!(
            (990..=1_000).contains(&count_delayed(&served)),
            "{}",
            count_delayed(&served)
        );
    }

    #[test]
    fn a_closed_loop_hides_a_pause() {
        let schedule = Schedule::new(Loop::Closed, 1, Duration::ZERO, 4 * SECOND, u64::MAX);
        let served = simulate(&schedule, 0, SECOND);
        assert_eq!((served.len(), count_delayed(&served)), (3_001, 1));
    }

    #[test]
    fn a_waiting_client_keeps_its_requests() {
        let schedule = open(1_000.0, 2, Duration::ZERO, 4 * SECOND, u64::MAX);
        let [slow, quick] = [(0, SECOND), (1, MS)].map(|(client, pause)| simulate(&schedule, client, pause));
        assert_eq!((slow.len(), quick.len()), (2_000, 2_000));
        assert!(count_delayed(&slow) >= 990 && count_delayed(&quick) == 0);
        assert_eq!(schedule.unsent(), 0);
    }

    #[test]
    fn due_times_are_evenly_distributed_over_all_clients() {
        let schedule = open(4.0, 2, Duration::ZERO, 2 * SECOND, u64::MAX);
        let requests = |client| (0..5).map(move |number| (client, number));
        let ms = |(client, number)| {
            schedule
                .due(client, number, 7 * SECOND)
                .map(|due| due.as_millis())
        };
        assert_eq!(
            requests(0).map(ms).collect::<Vec<_>>(),
            [Some(0), Some(500), Some(1_000), Some(1_500), None]
        );
        assert_eq!(
            requests(1).map(ms).collect::<Vec<_>>(),
            [Some(250), Some(750), Some(1_250), Some(1_750), None]
        );
    }

    #[test]
    fn unsent_requests_are_counted() {
        let schedule = open(100.0, 1, SECOND, 2 * SECOND, u64::MAX);
        assert_eq!(schedule.unsent(), 300);
        schedule.take(Duration::ZERO, Duration::ZERO);
        assert_eq!(schedule.unsent(), 299);
        assert!(!schedule.is_over(9 * SECOND));
    }

    #[test]
    fn the_limit_for_requests_does_not_include_the_warm_up() {
        let closed = Schedule::new(Loop::Closed, 1, SECOND, 10 * SECOND, 3);
        for schedule in [open(10.0, 1, SECOND, 10 * SECOND, 3), closed] {
            let served = simulate(&schedule, 0, MS);
            assert_eq!(
                served
                    .iter()
                    .filter(|(since, _)| schedule.is_measured(*since))
                    .count(),
                3
            );
            assert!(schedule.is_over(SECOND));
        }
    }
}
