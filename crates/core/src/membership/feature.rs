//! Lets a new rule of the protocol begin when all members have it.
//!
//! A member announces a feature as a field of its address. Earlier releases store and pass on an address unchanged, whereas
//! they would lose a new field of the cluster's state.

use alloc::vec::Vec;

use super::{Cluster, Contact};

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

impl Feature {
    const ALL: [Self; 5] = [
        Self::NumberedAttempts,
        Self::PackedContexts,
        Self::RetainedTombstones,
        Self::Leases,
        Self::CancelledLeaves,
    ];

    fn field(self) -> &'static str {
        match self {
            Self::NumberedAttempts => "attempts=numbered",
            Self::PackedContexts => "context=packed",
            Self::RetainedTombstones => "tombstones=retained",
            Self::Leases => "leases=granted",
            Self::CancelledLeaves => "leaves=cancellable",
        }
    }
}

/// A set has one bit for each feature.
#[derive(Clone, Copy, Debug)]
pub(super) struct Features(u32);

impl Features {
    pub fn contains(self, feature: Feature) -> bool {
        self.0 & (1 << feature as u32) != 0
    }
}

impl Contact {
    pub(super) fn features(&self) -> Features {
        let named = |field| Feature::ALL.into_iter().find(|feature| feature.field() == field);
        Features(self.address.split(',').filter_map(named).fold(0, |all, feature| all | 1 << feature as u32))
    }

    pub(super) fn with_features(&self) -> Self {
        let address = Some(self.address.as_str()).filter(|address| !address.is_empty());
        let fields: Vec<&str> = address.into_iter().chain(Feature::ALL.map(Feature::field)).collect();
        Self { name: self.name.clone(), address: fields.join(",") }
    }
}

impl Cluster {
    /// Returns whether all active members have announced `feature`. The cost grows with their number.
    pub fn has_feature(&self, feature: Feature) -> bool {
        self.active().next().is_some() && self.members.all_active_announce(feature)
    }
}
