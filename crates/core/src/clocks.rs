//! Finds the time by which values expire: that of the majority of the members' clocks.
//!
//! A node keeps the last reading of each peer's clock, and advances it by its own monotonic clock. So a reading stays good
//! while its peer is down, and it outvotes a jump of the node's own wall clock.
//!
//! Where the readings leave a doubt, the value lives longer: reads take the earlier time, and writes the later one. One
//! such doubt is a wall clock that has gained on the monotonic one. Either it has jumped, or the machine has slept and all
//! readings are behind. Only new readings can tell.

#[cfg(test)]
mod laws;

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::time::Duration;

use crate::cx::Env;
use crate::id::NodeId;
use crate::time::{Instant, Now, WallTime};

/// Clocks agree if they differ by at most this much, which is the unit of a time to live.
const TOLERANCE_US: u64 = 1_000_000;
/// A reading can arrive before the news that its peer is a member, so a node keeps this many readings of other nodes.
const STRANGERS_MAX: usize = 1_024;

/// The answer of a peer to the question what time it is.
///
/// A driver that [compares clocks](crate::NodeConfig::compares_clocks) asks each peer when it connects to it, again
/// [after a while](Self::repeat_after), and when its own clock [has jumped](crate::Status::clock_jumps).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct ClockReading {
    /// The node that has answered.
    pub peer: NodeId,
    /// The clocks of this node when it asked.
    pub asked: Now,
    /// The peer's wall clock showed this between the question and the arrival of the answer.
    pub shown: WallTime,
}

impl ClockReading {
    /// Creates a reading from its fields.
    pub fn new(peer: NodeId, asked: Now, shown: WallTime) -> Self {
        Self { peer, asked, shown }
    }

    /// Returns the time until the driver asks again. It is short while the clocks disagree. Otherwise, a clock that has
    /// been put right could form a majority with the next one that goes wrong.
    pub fn repeat_after(&self) -> Duration {
        Duration::from_secs(if self.shown.0.abs_diff(self.asked.wall.0) > TOLERANCE_US { 1 } else { 30 })
    }

    /// Returns the peer's time at `now`, if this machine has slept for `slept_us`. Of the times that the round trip allows,
    /// it is the nearest to this node's. So a slow answer changes nothing between right clocks.
    fn advanced(&self, arrived: Instant, now: Now, slept_us: u64) -> WallTime {
        let since = |then| self.shown.0.saturating_add(micros(then, now.monotonic)).saturating_add(slept_us);
        WallTime(now.wall.0.max(since(arrived)).min(since(self.asked.monotonic)))
    }
}

/// The present time, as far as a node knows the clocks of the members.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ClusterTime {
    /// More than half of the clocks have reached this time.
    pub for_reads: WallTime,
    /// More than half of the clocks have not passed this time.
    pub for_writes: WallTime,
    /// This is false if too few clocks are known. The two times then count only the known ones.
    pub has_majority: bool,
}

impl ClusterTime {
    /// Returns the time up to which stored values may become tombstones. Without a majority, none may.
    pub fn for_deletes(self) -> WallTime {
        if self.has_majority { self.for_reads } else { WallTime(0) }
    }

    fn is_certain(self) -> bool {
        self.has_majority && self.for_writes.0.abs_diff(self.for_reads.0) <= TOLERANCE_US
    }
}

#[derive(Debug, Default)]
pub(crate) struct Clocks {
    /// Each reading comes with the time of its arrival.
    readings: BTreeMap<NodeId, (ClockReading, Instant)>,
    last_input: Option<Now>,
    pub jumps: u64,
    /// Requests wait for readings until this time at most.
    pub wait_ends_at: Instant,
}

impl Clocks {
    fn add(&mut self, reading: ClockReading, arrived: Instant) {
        self.readings.insert(reading.peer, (reading, arrived));
    }

    /// `peers` are all members but this node.
    fn time(&self, now: Now, peers: impl Iterator<Item = NodeId>) -> ClusterTime {
        let mut members = 1;
        let mut times = Vec::with_capacity(self.readings.len() + 1);
        times.push((now.wall, now.wall));
        for peer in peers {
            members += 1;
            if let Some((reading, arrived)) = self.readings.get(&peer) {
                let gained_us = now.wall.0.saturating_sub(steady_wall(reading.asked, now.monotonic));
                times.push((reading.advanced(*arrived, now, 0), reading.advanced(*arrived, now, gained_us)));
            }
        }
        let known = times.len();
        let has_majority = known > members / 2;
        let half = if has_majority { members / 2 } else { known / 2 };
        ClusterTime {
            for_reads: times.select_nth_unstable_by_key(known - 1 - half, |(earlier, _)| *earlier).1.0,
            for_writes: times.select_nth_unstable_by_key(half, |(_, later)| *later).1.1,
            has_majority,
        }
    }
}

impl Env {
    /// The cost grows with the number of members.
    pub fn cluster_time(&self, now: Now) -> ClusterTime {
        if !self.config.compares_clocks {
            return ClusterTime { for_reads: now.wall, for_writes: now.wall, has_majority: true };
        }
        self.clocks.time(now, self.cluster.active().filter(|node| *node != self.config.node))
    }

    pub fn add_clock_reading(&mut self, reading: ClockReading, now: Instant) {
        if self.clocks.readings.len() >= self.cluster.members.len() + STRANGERS_MAX {
            self.clocks.readings.retain(|node, _| self.cluster.is_active(*node));
        }
        self.clocks.add(reading, now);
    }

    /// Call this before each input. It notices a jump of the wall clock against the monotonic one.
    pub fn watch_own_clock(&mut self, now: Now) {
        let expected = self.clocks.last_input.replace(now).map(|last| steady_wall(last, now.monotonic));
        if expected.is_some_and(|expected| expected.abs_diff(now.wall.0) > TOLERANCE_US) {
            self.clocks.jumps += 1;
            self.expect_clock_readings(now.monotonic);
        }
    }

    /// Gives the peers as long to tell their time as a replica has for a reply.
    pub fn expect_clock_readings(&mut self, now: Instant) {
        self.clocks.wait_ends_at = now + self.config.replica_timeout;
    }

    /// Returns whether requests have to wait, because the time is in doubt and readings should be on their way.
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
