//! How the members establish that the keys of an earlier, lower `n_val` have reached all their homes. Until then,
//! a majority of today's homes may lack such a key.
//!
//! Each member reports the [stages](CopyStage) of a *round* in turn, and starts on one only when all have
//! reported the one before. After the last, the versions of the properties are recorded as copied. Any later
//! change of these properties starts another round, because a concurrent change that lost may have lowered `n_val`.

use alloc::vec::Vec;

use super::cluster::Cluster;
use crate::model::canonical;
use crate::model::id::NodeId;

/// The hash of the ring's version and of the properties that a round is about. Reports count only for the same.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct CopyRound(pub u128);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum CopyStage {
    /// The member has saved the properties, and has answered all puts that used fewer homes.
    Adopted = 1,
    /// It has passed on the records that it held for other nodes.
    Drained = 2,
    /// It has completed an exchange with every home for which it leads them.
    Compared = 3,
}

impl CopyStage {
    pub const ALL: [Self; 3] = [Self::Adopted, Self::Drained, Self::Compared];
}

impl Cluster {
    /// Returns `None` if no keys may be waiting for copies.
    pub(crate) fn copy_round(&self) -> Option<CopyRound> {
        let changes = Vec::from_iter(self.open_n_val_changes());
        (!changes.is_empty()).then(|| CopyRound(canonical::digest(&(self.ring.version(), changes))))
    }

    /// Returns the first stage that some active member has yet to report.
    pub(crate) fn open_copy_stage(&self, round: CopyRound) -> Option<CopyStage> {
        let is_behind = |node: NodeId, stage| self.copy_stage(node, round) < Some(stage);
        CopyStage::ALL
            .into_iter()
            .find(|stage| self.active().any(|node| is_behind(node, *stage)))
    }

    pub(crate) fn close_copy_round(&mut self) {
        let versions: Vec<_> = self
            .open_n_val_changes()
            .map(|(bucket_type, bucket, props)| (bucket_type.to_vec(), bucket.to_vec(), props.count))
            .collect();
        for (bucket_type, bucket, version) in versions {
            self.set_copied_until(&bucket_type, &bucket, version);
        }
    }
}
