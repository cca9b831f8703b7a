//! How the members establish that all earlier writes have reached all their homes. They need to know that in two cases:
//!
//! - After a raise of `n_val`, a majority of today's homes may lack an older key.
//! - A home cannot tell a key that it has reaped from one that it never received. So before tombstones are reaped, a
//!   round *replicates* their fence: every home receives whatever was on a disk with a lower one. If a copy of such a
//!   disk turns up later, a single complete home can replace it.
//!
//! Each member reports the [stages](CopyStage) of a *round* in turn, and starts on one only when all have
//! reported the one before. After the last, the fence and the versions of the properties are recorded. Any later
//! change of these properties starts another round, because a concurrent change that lost may have lowered `n_val`.
//!
//! Each stage narrows down where an old key can be. Once all members have *adopted* the properties, no more old
//! keys are written. Once all have *drained* their hints, every old key is on a home. Once all have *compared*
//! their data, it is on all its homes, and a majority is enough for a listing.

use alloc::vec::Vec;

use super::Feature;
use super::cluster::Cluster;
use crate::model::canonical;
use crate::model::encodings::metadata::Watermark;
use crate::model::id::NodeId;

/// The hash of the ring's version, and of the properties and the fence that a round is about. Reports count only
/// for the same.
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
        let fence = self.watermark(Watermark::Replicating);
        let is_open = !changes.is_empty() || !self.has_replicated(fence);
        is_open.then(|| CopyRound(canonical::digest(&(self.ring.version(), changes, fence))))
    }

    /// Returns whether the members can replicate fences. A sole member has no need to.
    pub(crate) fn replicates_fences(&self) -> bool {
        self.are_fences_shared() && self.has_feature(Feature::ReplicatedFences)
    }

    pub(crate) fn replicated_fence(&self) -> u64 {
        self.watermark(Watermark::Replicated)
    }

    fn has_replicated(&self, fence: u64) -> bool {
        self.replicated_fence() >= fence
    }

    /// Returns whether each write on a disk with `fence` has reached all its homes, or was superseded first.
    pub(crate) fn has_replicated_disks_with(&self, fence: u64) -> bool {
        self.replicated_fence() > fence
    }

    /// Returns whether some retention timestamp has a fence that is not replicated yet.
    pub(crate) fn has_fence_to_replicate(&self) -> bool {
        !self.has_replicated(self.watermark(Watermark::Stamping))
    }

    /// Opens a round for the last fence that all members have saved. Any copy of a disk with a lower one
    /// is therefore older than the round.
    pub(crate) fn open_copy_round(&mut self) {
        self.raise_watermark(Watermark::Replicating, self.watermark(Watermark::Stamping));
    }

    /// Returns the first stage that some active member has yet to report.
    pub(crate) fn open_copy_stage(&self, round: CopyRound) -> Option<CopyStage> {
        let is_behind = |node: NodeId, stage| self.copy_stage(node, round) < Some(stage);
        CopyStage::ALL
            .into_iter()
            .find(|stage| self.active().any(|node| is_behind(node, *stage)))
    }

    pub(crate) fn close_copy_round(&mut self) {
        let fence = self.watermark(Watermark::Replicating);
        if !self.has_replicated(fence) {
            self.raise_watermark(Watermark::Replicated, fence);
        }

        let versions: Vec<_> = self
            .open_n_val_changes()
            .map(|(bucket_type, bucket, props)| (bucket_type.to_vec(), bucket.to_vec(), props.count))
            .collect();
        for (bucket_type, bucket, version) in versions {
            self.set_copied_until(&bucket_type, &bucket, version);
        }
    }
}
