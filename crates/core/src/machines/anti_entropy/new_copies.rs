//! Tracks whether earlier writes, such as those under a lower `n_val`, have reached all their homes.
//!
//! Only the routine exchanges copy every key, so that is certain once every pair of homes has completed an exchange
//! that began after the last such write. The members agree on that moment in a
//! [copy round](crate::model::membership::copy_round).

use alloc::collections::{BTreeSet, VecDeque};

use crate::model::id::NodeId;
use crate::model::membership::Cluster;
use crate::model::membership::copy_round::{CopyRound, CopyStage};
use crate::model::ring::Partition;

/// What the exchanges are counted for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Goal {
    /// Some member has yet to report that no more old keys can arrive. A member of an earlier release never does,
    /// so `ok-to-stop` needs a count that ends without the reports.
    Provisional(CopyRound),
    Final(CopyRound),
}

impl Goal {
    pub fn of(cluster: &Cluster) -> Option<Self> {
        let round = cluster.copy_round()?;
        Some(match cluster.open_copy_stage(round) {
            Some(CopyStage::Adopted | CopyStage::Drained) => Self::Provisional(round),
            Some(CopyStage::Compared) | None => Self::Final(round),
        })
    }
}

#[derive(Debug, Default)]
pub(crate) struct NewCopies {
    goal: Option<Goal>,
    /// Tells the exchanges for this goal from those that were already running.
    pub round: u64,
    /// The partitions that this node has yet to compare, each with the other home.
    unchecked: BTreeSet<(Partition, NodeId)>,
}

impl NewCopies {
    /// Starts to count the comparisons of `pairs` anew, if `goal` is a new one.
    pub fn follow(&mut self, goal: Option<Goal>, pairs: &VecDeque<(Partition, NodeId)>) {
        if goal == self.goal {
            return;
        }

        self.goal = goal;
        self.round += 1;
        self.unchecked.clear();
        if goal.is_some() {
            self.unchecked.extend(pairs);
        }
    }

    /// Records that an exchange, which began in `round`, has repaired every key on both sides. Returns whether that
    /// has brought the round closer to its end, and more exchanges have to follow.
    pub fn on_compared(&mut self, round: u64, partition: Partition, peer: NodeId) -> bool {
        let is_progress = round == self.round && self.unchecked.remove(&(partition, peer));
        is_progress && self.is_final() && !self.unchecked.is_empty()
    }

    pub fn has_compared(&self, round: CopyRound) -> bool {
        self.goal == Some(Goal::Final(round)) && self.unchecked.is_empty()
    }

    /// Counts the wait for the other members' last reports as one exchange.
    pub fn exchanges_left(&self) -> usize {
        self.unchecked.len().max(self.is_final().into())
    }

    fn is_final(&self) -> bool {
        matches!(self.goal, Some(Goal::Final(_)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_exchange_that_began_before_the_last_report_does_not_count() {
        let round = CopyRound(1);
        let pairs = [(Partition(0), NodeId(2))].into();
        let mut copies = NewCopies::default();
        copies.follow(Some(Goal::Provisional(round)), &pairs);
        let earlier = copies.round;
        copies.follow(Some(Goal::Final(round)), &pairs);

        copies.on_compared(earlier, Partition(0), NodeId(2));
        assert!(!copies.has_compared(round));
        copies.on_compared(copies.round, Partition(0), NodeId(2));
        assert!(copies.has_compared(round));
    }
}
