//! Enables a new protocol rule once all members support it.

use super::Cluster;

/// A protocol rule that earlier releases do not support.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Feature {
    /// A numbered retry of a write replaces its earlier attempts.
    NumberedAttempts,
    /// The driver reads contexts that are packed by store.
    PackedContexts,
    /// Tombstones can be retained, and a stale disk is merged if it is more recent than all tombstones that
    /// were reaped.
    RetainedTombstones,
    /// Members can be asked who is behind, data types have attempt entries, and a counter can remember more
    /// request IDs.
    Leases,
    /// A member whose leave was cancelled stays.
    CancelledLeaves,
    /// Members report which nodes lack their writes, and which versions of a key they have.
    LagReports,
    /// Sets and maps keep a log of their recent requests.
    RequestLogs,
    /// Members record which staged changes they have committed or cleared.
    PendingChanges,
}

impl Cluster {
    /// Returns whether all active members have announced `feature`. This takes time linear in their number.
    pub fn has_feature(&self, feature: Feature) -> bool {
        self.active().next().is_some() && self.members.all_active_announce(feature)
    }
}
