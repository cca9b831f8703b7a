//! Points in time. The core has no clock: the driver passes the time with each input.

use core::ops::{Add, Sub};
use core::time::Duration;

/// Monotonic time, in nanoseconds since an epoch of the driver's choosing. It never decreases within one run
/// of a node, and is meaningless on other nodes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Instant(pub u64);

impl Instant {
    /// Returns the time from `earlier` to `self`, or zero if `self` is not later.
    pub fn since(self, earlier: Self) -> Duration {
        Duration::from_nanos(self.0.saturating_sub(earlier.0))
    }
}

impl Add<Duration> for Instant {
    type Output = Self;
    fn add(self, by: Duration) -> Self {
        Self(
            self.0
                .saturating_add(u64::try_from(by.as_nanos()).unwrap_or(u64::MAX)),
        )
    }
}

impl Sub for Instant {
    type Output = Duration;
    fn sub(self, earlier: Self) -> Duration {
        self.since(earlier)
    }
}

/// Wall-clock time, in microseconds since the Unix epoch according to this node's clock.
///
/// Clocks differ between nodes, jump, and go backwards, so no safety property may depend on this time. Each
/// version stores it for people to read. It orders versions only under last-write-wins and in buckets that
/// return a single value. Expiry is decided by the majority's clocks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct WallTime(pub u64);

/// The readings of the driver's two clocks when it passes an input to the core.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Now {
    /// The time used for all timeouts.
    pub monotonic: Instant,
    /// The time used to timestamp writes.
    pub wall: WallTime,
}
