//! Tells which protocol rules the members' releases have. A new rule must wait until all members have it.

use super::Cluster;
use crate::model::id::NodeId;

/// A protocol rule that a member announces in its contact. The cluster state on an old disk may lack it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Feature {
    /// Tombstones can be retained, and reapings are recorded.
    RetainedTombstones,
    /// Members replicate a fence before they reap under it.
    ReplicatedFences,
    /// The member gives [receipts](crate::io::message::Receipt).
    Receipts,
    /// The member checks the conditions of forwarded writes, recalls requests, and keeps renewed expiries.
    CheckedWrites,
}

impl Cluster {
    /// Returns whether all active members have announced `feature`. This reads all their addresses.
    pub(crate) fn has_feature(&self, feature: Feature) -> bool {
        self.active().next().is_some() && self.active().all(|node| self.announces(node, feature))
    }

    pub(crate) fn announces(&self, node: NodeId, feature: Feature) -> bool {
        let member = self.members.get(&node);
        member.is_some_and(|member| member.contact.value.announces(feature))
    }
}
