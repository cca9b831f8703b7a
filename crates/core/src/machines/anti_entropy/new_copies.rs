//! Tracks whether the keys that were written under a lower `n_val` have reached all their homes.
//!
//! Only the routine exchanges copy them, so that is certain once every pair of homes has completed an exchange
//! that began after the change. Nothing records when that was, so a restart or a new ring also starts a round.

use alloc::collections::BTreeSet;

use crate::model::id::NodeId;
use crate::model::ring::Partition;

#[derive(Debug, Default)]
pub(crate) struct NewCopies {
    /// Tells the exchanges of this round from those that were already running.
    pub round: u64,
    /// The partitions that this node has yet to compare, each with the other home.
    unchecked: BTreeSet<(Partition, NodeId)>,
}

impl NewCopies {
    pub fn start_round(&mut self, pairs: impl Iterator<Item = (Partition, NodeId)>) {
        self.round += 1;
        self.unchecked = pairs.collect();
    }

    /// Records that an exchange, which began in `round`, has repaired every key on both sides.
    pub fn on_compared(&mut self, round: u64, partition: Partition, peer: NodeId) {
        if round == self.round {
            self.unchecked.remove(&(partition, peer));
        }
    }

    pub fn exchanges_left(&self) -> usize {
        self.unchecked.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_exchange_that_began_before_the_change_does_not_count() {
        let partition = Partition(0);
        let peer = NodeId(2);
        let mut copies = NewCopies::default();
        let earlier = copies.round;
        copies.start_round([(partition, peer)].into_iter());

        copies.on_compared(earlier, partition, peer);
        assert_eq!(copies.exchanges_left(), 1);
        copies.on_compared(copies.round, partition, peer);
        assert_eq!(copies.exchanges_left(), 0);
    }
}
