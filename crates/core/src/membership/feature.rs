//! Turns a new rule of the protocol on once all members support it.

use super::Cluster;

/// A rule that nodes of earlier releases do not know.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Feature {
    /// A numbered repetition of a write replaces its earlier attempts.
    NumberedAttempts,
    /// The driver reads contexts that are packed by store.
    PackedContexts,
    /// Tombstones can be retained, and an old copy of a disk is merged if it is younger than all that were reaped.
    RetainedTombstones,
    /// Members grant leases, data types have attempt entries, and a counter can remember more names for a while.
    Leases,
    /// A member whose leave was cancelled stays.
    CancelledLeaves,
}

impl Cluster {
    /// Returns whether all active members have announced `feature`. The cost grows with their number.
    pub fn has_feature(&self, feature: Feature) -> bool {
        self.active().next().is_some() && self.members.all_active_announce(feature)
    }
}
