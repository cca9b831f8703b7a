//! Limits the search for a smaller failure, and for its cause.
//!
//! The limit on simulated events gives every machine the same result. The limit on time is for a machine or an
//! application that is too slow for that.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use cartwheel_campaign::time_since_deadline;

use super::Campaign;

/// About a quarter of what one core simulates for a simple application in Python.
const EVENTS_PER_SECOND: f64 = 100_000.0;
/// A short limit on time does not lower the limit on events.
const SECONDS_OF_EVENTS_MIN: f64 = 60.0;

pub struct Budget<'a> {
    events: &'a AtomicU64,
    events_max: u64,
    /// `None` if there is no limit.
    end: Option<Instant>,
}

impl Campaign<'_> {
    /// Starts a budget. After the job's deadline, all its tests share `seconds`.
    pub(super) fn budget(&self, seconds: f64) -> Budget<'_> {
        let time = Duration::try_from_secs_f64(seconds).unwrap_or(Duration::MAX);
        let events = (seconds.max(SECONDS_OF_EVENTS_MIN) * EVENTS_PER_SECOND) as u64;
        Budget {
            events: &self.events,
            events_max: self.events.load(Ordering::Relaxed).saturating_add(events),
            end: Instant::now().checked_add(time.saturating_sub(time_since_deadline())),
        }
    }
}

impl Budget<'_> {
    pub fn has_time(&self) -> bool {
        self.end.is_none_or(|end| Instant::now() < end)
    }

    pub fn has_work(&self) -> bool {
        self.events.load(Ordering::Relaxed) < self.events_max
    }

    pub fn is_left(&self) -> bool {
        self.has_time() && self.has_work()
    }
}
