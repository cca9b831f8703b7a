//! The time against which values expire, taken from a majority of the members' clocks.
//!
//! A node keeps the last reading of each peer's clock, and advances it with its own monotonic clock. A
//! reading therefore stays valid while its peer is down, and can outvote a jump of the node's own wall clock.
//!
//! When the readings are ambiguous, values live longer: reads use the earlier time, and writes the later one.
//! One such case is a wall clock that has gained on the monotonic clock. Either it has jumped, or the machine
//! was suspended and all readings are behind. Only fresh readings can distinguish the two.

#[cfg(test)]
mod laws;

use alloc::collections::BTreeMap;
use core::time::Duration;

use smallvec::SmallVec;

use crate::env::cx::Env;
use crate::io::boundary::input::ClockReading;
use crate::model::id::NodeId;
use crate::model::time::{Instant, Now, WallTime};

/// Clocks agree if they differ by at most one second, the resolution of a time to live.
const TOLERANCE_US: u64 = 1_000_000;
/// The number of readings kept for non-members, since a reading can arrive before this node learns that its
/// peer has joined.
const STRANGERS_MAX: usize = 1_024;

/// The current time, according to this node's readings of the members' clocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ClusterTime {
    /// More than half of the clocks have reached this time.
    pub for_reads: WallTime,
    /// More than half of the clocks have not passed this time.
    pub for_writes: WallTime,
    /// Whether a majority of the clocks are known. If not, the two times consider only the known ones.
    pub has_majority: bool,
}

impl ClusterTime {
    /// Returns the time up to which stored values may become tombstones. Without a majority, none may.
    pub fn for_deletes(self) -> WallTime {
        if self.has_majority {
            self.for_reads
        } else {
            WallTime(0)
        }
    }

    fn is_certain(self) -> bool {
        self.has_majority && self.for_writes.0.abs_diff(self.for_reads.0) <= TOLERANCE_US
    }
}

#[derive(Debug, Default)]
pub(crate) struct Clocks {
    /// The last reading of each peer, and when it arrived.
    readings: BTreeMap<NodeId, (ClockReading, Instant)>,
    last_input: Option<Now>,
    pub jumps: u64,
    /// The deadline until which requests may wait for readings.
    pub wait_ends_at: Instant,
}

/// The current time according to one member's clock.
struct Estimate {
    earlier: WallTime,
    /// Assumes that this machine was suspended for as long as its wall clock has gained on the monotonic one.
    later: WallTime,
}

impl Clocks {
    fn add(&mut self, reading: ClockReading, arrived: Instant) {
        self.readings.insert(reading.peer, (reading, arrived));
    }

    /// `peers` must be all members other than this node.
    fn time(&self, now: Now, peers: impl Iterator<Item = NodeId>) -> ClusterTime {
        let mut members = 1;
        let mut times = SmallVec::<[Estimate; 8]>::new();
        times.push(Estimate {
            earlier: now.wall,
            later: now.wall,
        });
        for peer in peers {
            members += 1;
            if let Some((reading, arrived)) = self.readings.get(&peer) {
                let gained_us = now
                    .wall
                    .0
                    .saturating_sub(steady_wall(reading.asked, now.monotonic));
                times.push(Estimate {
                    earlier: reading.advanced(*arrived, now, 0),
                    later: reading.advanced(*arrived, now, gained_us),
                });
            }
        }

        let known = times.len();
        let has_majority = known > members / 2;
        let half = if has_majority { members / 2 } else { known / 2 };

        // A majority is `half + 1` clocks. Reads use the latest time that so many have reached, and writes
        // the earliest that so many have not passed. With four clocks at 1, 2, 3 and 4, these are 2 and 3.
        let (_, low, _) = times.select_nth_unstable_by_key(known - 1 - half, |time| time.earlier);
        let for_reads = low.earlier;
        let (_, high, _) = times.select_nth_unstable_by_key(half, |time| time.later);
        let for_writes = high.later;
        ClusterTime {
            for_reads,
            for_writes,
            has_majority,
        }
    }
}

impl Env {
    /// Returns the time according to the members' clocks. The cost is linear in the number of members.
    pub fn cluster_time(&self, now: Now) -> ClusterTime {
        if !self.config.compares_clocks {
            return ClusterTime {
                for_reads: now.wall,
                for_writes: now.wall,
                has_majority: true,
            };
        }

        self.clocks.time(
            now,
            self.cluster.active().filter(|node| *node != self.config.node),
        )
    }

    pub fn add_clock_reading(&mut self, reading: ClockReading, now: Instant) {
        if self.clocks.readings.len() >= self.cluster.members.len() + STRANGERS_MAX {
            self.clocks
                .readings
                .retain(|node, _| self.cluster.is_active(*node));
        }
        self.clocks.add(reading, now);
    }

    /// Detects a jump of the wall clock relative to the monotonic clock. Must be called before each input.
    pub fn watch_own_clock(&mut self, now: Now) {
        let Some(last) = self.clocks.last_input.replace(now) else {
            return;
        };

        let expected = steady_wall(last, now.monotonic);
        if expected.abs_diff(now.wall.0) > TOLERANCE_US {
            self.clocks.jumps += 1;
            self.expect_clock_readings(now.monotonic);
        }
    }

    /// Gives the peers one replica timeout to report their time.
    pub fn expect_clock_readings(&mut self, now: Instant) {
        self.clocks.wait_ends_at = now + self.config.replica_timeout;
    }

    /// Returns whether requests have to wait, because the time is uncertain and readings are expected.
    pub fn awaits_clocks(&self, now: Now) -> bool {
        now.monotonic < self.clocks.wait_ends_at && !self.cluster_time(now).is_certain()
    }
}

/// Returns what the wall clock would show at `now` if it had kept pace with the monotonic one since `then`.
fn steady_wall(then: Now, now: Instant) -> u64 {
    then.wall.0.saturating_add(micros(then.monotonic, now))
}

fn micros(from: Instant, to: Instant) -> u64 {
    (to.0 / 1_000).saturating_sub(from.0 / 1_000)
}

impl ClockReading {
    /// Returns how long the driver should wait before querying the peer again. The delay is short while the
    /// clocks disagree, or else the stale reading of a since corrected clock could form a majority with the
    /// next clock that goes wrong.
    pub fn repeat_after(&self) -> Duration {
        let clocks_disagree = self.shown.0.abs_diff(self.asked.wall.0) > TOLERANCE_US;
        Duration::from_secs(if clocks_disagree { 1 } else { 30 })
    }

    /// Returns the peer's time at `now`, assuming that this machine was suspended for `slept_us`. Of the
    /// times consistent with the round trip, picks the one nearest to this node's, so that a slow reply has
    /// no effect between correct clocks.
    fn advanced(&self, arrived: Instant, now: Now, slept_us: u64) -> WallTime {
        let since = |then| {
            self.shown
                .0
                .saturating_add(micros(then, now.monotonic))
                .saturating_add(slept_us)
        };

        // The peer read its clock at some point between the question and the arrival of the answer.
        let earliest = since(arrived);
        let latest = since(self.asked.monotonic);
        WallTime(now.wall.0.max(earliest).min(latest))
    }
}
