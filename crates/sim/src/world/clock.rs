//! The simulated clocks of a node, which differ from the simulator's true time by an offset and a drift.

use std::collections::BTreeMap;

use cartwheel_core::ClockReading;
use cartwheel_core::time::{Instant, Now, WallTime};

use crate::util::index::NodeIndex;

/// The denominator of a drift in parts per billion.
const PPB: i64 = 1_000_000_000;

/// The reading of every monotonic clock at the start of a run.
const MONOTONIC_START_NS: u64 = 1_000_000_000;

/// The wall-clock time at which every simulation starts: 2026-01-01T00:00:00Z.
pub const EPOCH_US: i64 = 1_767_225_600_000_000;

/// The wall clock and the monotonic clock of one machine.
#[derive(Clone, Copy, Debug)]
pub struct Clock {
    /// How far the wall clock is ahead of true time.
    pub offset_us: i64,
    /// How much faster than true time both clocks run, in parts per billion.
    pub drift_ppb: i64,
    /// The total time spent suspended, during which the monotonic clock was stopped.
    pub suspended_ns: u64,
    /// The resolution of the wall clock.
    pub tick_us: i64,
    /// The total magnitude of all wall-clock jumps.
    pub jumped_us: u64,
}

impl Clock {
    /// Reads both clocks at `true_ns`. The monotonic clock starts at one second.
    pub fn read(&self, true_ns: u64) -> Now {
        let local = self.local_ns(true_ns.saturating_sub(self.suspended_ns));

        // The wall clock keeps running while the machine is suspended.
        let unsuspended = if self.suspended_ns == 0 {
            local
        } else {
            self.local_ns(true_ns)
        };
        let wall = EPOCH_US + self.offset_us + (unsuspended / 1_000) as i64;
        let wall = if self.tick_us == 1 {
            wall
        } else {
            wall - wall.rem_euclid(self.tick_us)
        };

        Now {
            monotonic: Instant(local + MONOTONIC_START_NS),
            wall: WallTime(u64::try_from(wall).unwrap_or(0)),
        }
    }

    /// Returns the wall clock minus the true time of the run, in microseconds.
    pub fn lead_us(&self, true_ns: u64) -> i64 {
        self.read(true_ns).wall.0 as i64 - (true_ns / 1_000) as i64
    }

    pub fn jump(&mut self, by_us: i64) {
        self.offset_us += by_us;
        self.jumped_us += by_us.unsigned_abs();
    }

    /// Returns an upper bound on the wall clock's error at any time up to `true_ns`.
    pub fn error_max_ns(&self, true_ns: u64) -> u64 {
        let error_us = self.offset_us.unsigned_abs() + self.jumped_us + self.tick_us.unsigned_abs();
        1_000 * error_us + self.local_ns(true_ns).abs_diff(true_ns)
    }

    /// Returns the first true time at which the monotonic clock reads at least `instant`.
    pub fn true_time_of(&self, instant: Instant) -> u64 {
        let local = instant.0.saturating_sub(MONOTONIC_START_NS);
        // This inverts `local_ns`. If `local = t * (1 + d)`, the clock has gained `local * d / (1 + d)`.
        let ahead = scale(local, self.drift_ppb, PPB + self.drift_ppb);
        local
            .saturating_add_signed(-ahead)
            .saturating_add(self.suspended_ns)
    }

    fn local_ns(&self, true_ns: u64) -> u64 {
        true_ns.saturating_add_signed(scale(true_ns, self.drift_ppb, PPB))
    }
}

/// Returns `ns * part / whole`, rounded down.
///
/// Years times parts per million overflow 64 bits, so this falls back to the slower 128-bit division when
/// needed.
fn scale(ns: u64, part: i64, whole: i64) -> i64 {
    if part == 0 {
        return 0;
    }
    match i64::try_from(ns).ok().and_then(|ns| ns.checked_mul(part)) {
        Some(product) => product.div_euclid(whole),
        None => (i128::from(ns) * i128::from(part)).div_euclid(i128::from(whole)) as i64,
    }
}

/// Formats a wall-clock time as seconds since the simulation began, such as `-0.170 s`.
pub fn since_epoch(wall: WallTime) -> String {
    // Preloaded keys have the first timestamps that there are.
    if wall.0 < EPOCH_US as u64 / 1_000 {
        return "a time before the run".into();
    }

    let us = wall.0 as i64 - EPOCH_US;
    let sign = if us < 0 { "-" } else { "" };
    let seconds = us.unsigned_abs() / 1_000_000;
    let micros = us.unsigned_abs() % 1_000_000;
    format!("{sign}{seconds}.{micros:06} s")
}

/// A step in a node's measurement of its peers' clocks.
#[derive(Debug)]
pub(crate) enum ClockEvent {
    /// The node queries each peer that is due.
    Round,
    /// The peer has started and connected to the node.
    Call(NodeIndex),
    /// A peer's reply arrives.
    Answer(Box<ClockReading>, Box<Measurement>),
}

/// The ground truth behind a reading.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Measurement {
    pub asked_ns: u64,
    pub arrived_ns: u64,
    /// The node's clock when it sent the query. The next two fields describe the peer's clock at that time.
    pub own: Clock,
    pub peer_lead_us: i64,
    pub peer_drift_ppb: i64,
}

/// A process's measurements, kept until it stops.
#[derive(Debug, Default)]
pub(crate) struct PeerClocks {
    pub last: BTreeMap<NodeIndex, Measurement>,
    /// When each peer is next due. A peer without an entry is queried in the next round.
    pub due_ns: BTreeMap<NodeIndex, u64>,
    pub jumps: u64,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_true_time_of_an_instant_is_the_first_at_which_the_clock_shows_it() {
        for drift_ppb in [-200_000, 0, 1, 200_000] {
            let clock = Clock {
                offset_us: -5,
                drift_ppb,
                suspended_ns: 77,
                tick_us: 1,
                jumped_us: 0,
            };
            for local in [1_000_000_001, 1_000_000_007, 61_123_456_789] {
                let at = clock.true_time_of(Instant(local));
                assert!(clock.read(at).monotonic >= Instant(local));
                assert!(at <= 77 || clock.read(at - 1).monotonic < Instant(local));
            }
        }
    }

    cartwheel_laws::laws! {
        fn scaling_is_exact(ns: u64, part: i32) -> bool {
            let exact = |ns| (i128::from(ns) * i128::from(part)).div_euclid(i128::from(PPB)) as i64;
            [ns, ns >> 20].into_iter().all(|ns| scale(ns, part.into(), PPB) == exact(ns))
        }
    }

    #[test]
    fn a_coarse_wall_clock_shows_the_same_time_until_its_next_tick() {
        let clock = Clock {
            offset_us: 0,
            drift_ppb: 0,
            suspended_ns: 0,
            tick_us: 1_000,
            jumped_us: 0,
        };
        let walls = [0, 999_999, 1_000_000, 2_500_000].map(|ns| clock.read(ns).wall.0 - EPOCH_US as u64);
        assert_eq!(walls, [0, 0, 1_000, 2_000]);
        assert_eq!(
            clock.read(999_999).monotonic,
            Instant(1_000_999_999),
            "timers use the monotonic clock"
        );
    }
}
