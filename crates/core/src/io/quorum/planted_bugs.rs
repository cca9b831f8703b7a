//! The [planted bugs](crate::model::flaw) in quorums.

use super::Tally;
use crate::model::id::NodeId;

impl Tally {
    pub fn add_vote_again(&mut self, node: NodeId) {
        self.first.by.push(node);
    }
}
