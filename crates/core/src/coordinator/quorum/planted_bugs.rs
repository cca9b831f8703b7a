//! The [planted bugs](crate::flaw) in quorums.

use super::Tally;
use crate::id::NodeId;

impl Tally {
    pub fn add_vote_again(&mut self, node: NodeId) {
        self.first.by.push(node);
    }
}
