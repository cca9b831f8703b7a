//! Tells which protocol rules the members' releases have. A new rule must wait until all members have it.

use super::Cluster;

/// A protocol rule that a member announces in its contact.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Feature {
    /// Tombstones can be retained, and reapings are recorded. The cluster state on an old disk may lack this.
    RetainedTombstones,
    /// Members replicate a fence before they reap under it, and save since when they doubt their disks.
    ReplicatedFences,
    /// Members record which staged changes they have committed or cleared. A release without this is too old
    /// to work with.
    PendingChanges,
    /// Deletes and removes keep the totals of the counters that they remove, and can be refused.
    ExactDeletes,
    /// Members report a step of a ring change again after each start.
    RenewedSteps,
}

impl Cluster {
    /// Returns whether an active member is known to run a release that drops receipts.
    pub(crate) fn drops_receipts(&self) -> bool {
        self.active().any(|node| {
            let contact = &self.members[&node].contact.value;
            contact.announces(Feature::PendingChanges) && !contact.announces(Feature::ExactDeletes)
        })
    }

    /// Returns whether all active members have announced `feature`. This reads all their addresses.
    pub(crate) fn has_feature(&self, feature: Feature) -> bool {
        let announces = |node| self.members[&node].contact.value.announces(feature);
        self.active().next().is_some() && self.active().all(announces)
    }
}
