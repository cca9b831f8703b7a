//! Decides which replica writes are too old to be accepted.
//!
//! A write can be delayed until its value has been deleted, and the tombstone reaped (removed). Storing it
//! then would bring the value back. So the cluster has a counter, the *fence*, which is raised before
//! tombstones are reaped, and each replica write carries the fence that its sender knew. For example, after a
//! round has reaped a key under fence 8, a write of that key with fence 7 is rejected.

use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::time::Duration;

use crate::model::key::Key;
use crate::model::membership::Cluster;
use crate::model::ring::Token;
use crate::model::time::Instant;

/// The number of reaping rounds that a node remembers per member. A round's fence applies to all keys once
/// the round is forgotten, but with this many, that affects only writes delayed by eight round trips or more.
const ROUNDS_PER_MEMBER: usize = 8 * crate::model::limits::ROUNDS_MAX;

/// The lowest fence with which this node accepts a write of each key.
///
/// A write with a lower fence than a reaping round may be older than that round's tombstones, but is no
/// danger to any other key. So recent rounds block only their own keys, and clients' writes are not affected
/// when the fence is raised.
#[derive(Debug)]
pub(crate) struct WriteBarrier {
    /// The recent rounds, oldest first.
    rounds: VecDeque<Round>,
    /// A fence at least as high as that of every earlier round. `None` if the node has not been in a round
    /// since it started, so that only the cluster's fence is certain to be high enough.
    floor: Option<u64>,
    /// The time since which `rounds` is complete.
    complete_since: Instant,
}

#[derive(Debug)]
struct Round {
    fence: u64,
    tokens: Vec<Token>,
    asked_at: Instant,
}

impl WriteBarrier {
    pub fn new(now: Instant) -> Self {
        Self {
            rounds: VecDeque::new(),
            floor: None,
            complete_since: now,
        }
    }

    /// Blocks writes of `keys` with a fence below `fence`.
    pub fn raise(&mut self, cluster: &Cluster, keys: &[Key], fence: u64, now: Instant) {
        let floor = self.floor.get_or_insert(cluster.fence);
        self.rounds.push_back(Round {
            fence,
            tokens: keys.iter().map(Key::token).collect(),
            asked_at: now,
        });

        // Once the keys of a round are forgotten, its fence has to apply to all keys.
        let rounds_max = ROUNDS_PER_MEMBER * cluster.active().count();
        let excess = self.rounds.len().saturating_sub(rounds_max);
        for round in self.rounds.drain(..excess) {
            *floor = round.fence.max(*floor);
            self.complete_since = round.asked_at;
        }
    }

    /// Returns whether a remembered round included `key`, or a forgotten one in the last `period` may have.
    pub fn may_have_reaped(&self, key: &Key, period: Duration, now: Instant) -> bool {
        let token = key.token();
        now.since(self.complete_since) < period
            || self.rounds.iter().any(|round| round.tokens.contains(&token))
    }

    /// Returns whether a write of `key` that was sent with `fence` may be older than a reaped tombstone.
    pub fn bars(&self, cluster: &Cluster, key: &Key, fence: u64) -> bool {
        if fence >= cluster.fence {
            return false;
        }

        let token = key.token();
        self.floor.is_none_or(|floor| fence < floor)
            || self
                .rounds
                .iter()
                .any(|round| fence < round.fence && round.tokens.contains(&token))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::machines::test_node::TestNode;

    #[test]
    fn a_round_bars_only_its_keys_until_it_is_forgotten() {
        let node = TestNode::new();
        let keys = node.keys([1, 2, 3], 2);
        let mut cluster = Cluster::clone(&node.env.cluster);
        let mut barrier = WriteBarrier::new(Instant(0));
        let barred = |barrier: &WriteBarrier, cluster: &Cluster, fence| {
            [&keys[0], &keys[1]].map(|key| barrier.bars(cluster, key, fence))
        };
        cluster.fence = 3;
        assert_eq!(
            barred(&barrier, &cluster, 2),
            [true, true],
            "an earlier boot may have reaped any key"
        );
        barrier.raise(&cluster, &[], 1, Instant(0));
        cluster.fence = 9;
        barrier.raise(&cluster, &keys[..1], 5, Instant(0));
        assert_eq!(barred(&barrier, &cluster, 2), [true, true]);
        assert_eq!(barred(&barrier, &cluster, 4), [true, false]);
        assert_eq!(barred(&barrier, &cluster, 5), [false, false]);
        for _ in 0..ROUNDS_PER_MEMBER * cluster.active().count() {
            barrier.raise(&cluster, &[], 9, Instant(0));
        }
        assert_eq!(barred(&barrier, &cluster, 4), [true, true]);
        assert_eq!(barred(&barrier, &cluster, 5), [false, false]);
    }

    #[test]
    fn any_key_may_have_been_reaped_soon_after_a_start_or_a_forgotten_round() {
        let node = TestNode::new();
        let keys = node.keys([1, 2, 3], 2);
        let cluster = &node.env.cluster;
        let at = |seconds| Instant(0) + Duration::from_secs(seconds);
        let reaped = |barrier: &WriteBarrier, seconds| {
            [&keys[0], &keys[1]].map(|key| barrier.may_have_reaped(key, Duration::from_secs(10), at(seconds)))
        };
        let mut barrier = WriteBarrier::new(at(0));
        assert_eq!(reaped(&barrier, 9), [true, true]);
        assert_eq!(reaped(&barrier, 10), [false, false]);
        barrier.raise(cluster, &keys[..1], 1, at(20));
        assert_eq!(reaped(&barrier, 100), [true, false]);
        for _ in 0..ROUNDS_PER_MEMBER * cluster.active().count() {
            barrier.raise(cluster, &[], 2, at(21));
        }
        assert_eq!(reaped(&barrier, 29), [true, true]);
        assert_eq!(reaped(&barrier, 30), [false, false]);
    }
}
