//! Decides which replica writes are too old to be accepted.

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use crate::key::Key;
use crate::membership::Cluster;
use crate::ring::Token;

/// The number of rounds that a node remembers for each member. A round takes a round trip, so only a write that is delayed by
/// about this many round trips meets the floor.
const ROUNDS_PER_MEMBER: usize = 32;

/// The lowest fence with which this node accepts a write of each key.
///
/// A write with a lower fence than a round of reaping may be older than the tombstones of that round, but is no danger to
/// any other key. So recent rounds bar only their own keys, and the writes of clients do not notice that the fence rises.
#[derive(Debug, Default)]
pub(crate) struct WriteBarrier {
    /// The fence and the keys of each recent round, oldest first.
    rounds: VecDeque<(u64, Vec<Token>)>,
    /// A fence at least as high as that of each earlier round. `None`: the node has not taken part in a round since it
    /// started, so only the cluster's fence is certain to be high enough.
    floor: Option<u64>,
}

impl WriteBarrier {
    /// Bars writes of `keys` with a lower fence than `fence`.
    pub fn raise(&mut self, cluster: &Cluster, keys: &[Key], fence: u64) {
        let floor = self.floor.get_or_insert(cluster.fence);
        self.rounds.push_back((fence, keys.iter().map(Key::token).collect()));
        let excess = self.rounds.len().saturating_sub(ROUNDS_PER_MEMBER * cluster.active().count());
        *floor = self.rounds.drain(..excess).map(|(fence, _)| fence).fold(*floor, u64::max);
    }

    /// Returns whether a write of `key` that was sent with `fence` may be older than a reaped tombstone.
    pub fn bars(&self, cluster: &Cluster, key: &Key, fence: u64) -> bool {
        if fence >= cluster.fence {
            return false;
        }
        let token = key.token();
        self.floor.is_none_or(|floor| fence < floor)
            || self.rounds.iter().any(|(asked, tokens)| fence < *asked && tokens.contains(&token))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::replica::test_node::TestNode;

    #[test]
    fn a_round_bars_only_its_keys_until_it_is_forgotten() {
        let node = TestNode::new();
        let keys = node.keys([1, 2, 3], 2);
        let mut cluster = Cluster::clone(&node.env.cluster);
        let mut barrier = WriteBarrier::default();
        let barred = |barrier: &WriteBarrier, cluster: &Cluster, fence| {
            [&keys[0], &keys[1]].map(|key| barrier.bars(cluster, key, fence))
        };
        cluster.fence = 3;
        assert_eq!(barred(&barrier, &cluster, 2), [true, true], "an earlier boot may have reaped any key");
        barrier.raise(&cluster, &[], 1);
        cluster.fence = 9;
        barrier.raise(&cluster, &keys[..1], 5);
        assert_eq!(barred(&barrier, &cluster, 2), [true, true]);
        assert_eq!(barred(&barrier, &cluster, 4), [true, false]);
        assert_eq!(barred(&barrier, &cluster, 5), [false, false]);
        for _ in 0..ROUNDS_PER_MEMBER * cluster.active().count() {
            barrier.raise(&cluster, &[], 9);
        }
        assert_eq!(barred(&barrier, &cluster, 4), [true, true]);
        assert_eq!(barred(&barrier, &cluster, 5), [false, false]);
    }
}
