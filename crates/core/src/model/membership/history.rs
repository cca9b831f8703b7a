//! Facts about the cluster's history that must survive a restart of all nodes.

use super::cluster::Cluster;
use super::register::Register;
use crate::model::bucket::{Bucket, Props};
use crate::model::encodings::metadata::Watermark;
use crate::model::id::NodeId;
use crate::model::ring::RingEpoch;

impl Cluster {
    /// Returns the highest [fence](Self::fence) under which a tombstone has been reaped.
    pub(crate) fn reaping_fence(&self) -> u64 {
        self.watermark(Watermark::Reaping)
            .max(self.watermark(Watermark::UnsharedReaping))
    }

    /// Returns whether [`record_reaping`](Self::record_reaping) would change nothing.
    pub(crate) fn has_recorded_reaping(&self, fence: u64) -> bool {
        self.watermark(self.reaping_watermark()) >= fence
    }

    pub(crate) fn record_reaping(&mut self, fence: u64) {
        self.raise_watermark(self.reaping_watermark(), fence);
    }

    fn reaping_watermark(&self) -> Watermark {
        if self.are_fences_shared() {
            Watermark::Reaping
        } else {
            Watermark::UnsharedReaping
        }
    }

    /// Returns whether this node may record a fence as saved by all members, which takes at least two.
    ///
    /// A node that seems to be the only member may be running on a snapshot from before the others joined.
    /// They have not saved its fences, and would take their own disks for stale if it claimed that they had.
    pub(super) fn are_fences_shared(&self) -> bool {
        self.active().nth(1).is_some()
    }

    /// Returns a fence that every member has saved, so that a disk with a lower one is stale.
    pub(crate) fn fence_saved_by_all(&self) -> u64 {
        self.watermark(Watermark::Reaping)
            .max(self.watermark(Watermark::Stamping))
    }

    pub(crate) fn record_stamping(&mut self, fence: u64) {
        if self.are_fences_shared() {
            self.raise_watermark(Watermark::Stamping, fence);
        }
    }

    /// Returns whether a disk with `fence` may contain a value whose tombstone was reaped.
    pub(crate) fn has_reaped_since(&self, fence: u64) -> bool {
        // A reaping fence of 0 means that nothing has ever been reaped.
        self.reaping_fence() >= fence.max(1)
    }

    /// Returns the highest epoch of a ring that was restored from a backup, or 0 if that was only the first
    /// ring.
    pub(crate) fn restored_epoch(&self) -> u64 {
        self.watermark(Watermark::RestoredEpoch)
    }

    /// Records a restore from backups. Afterwards, no backup counts as stale because of its fence.
    pub(super) fn record_restore(&mut self) {
        if self.ring.epoch() > RingEpoch::FIRST {
            self.raise_watermark(Watermark::RestoredEpoch, self.ring.epoch().0);
        }

        if let Some(fence) = self.take_watermark(Watermark::Reaping) {
            self.raise_watermark(Watermark::UnsharedReaping, fence);
        }

        // A home's backup may be older than the round in which it received a write.
        self.take_watermark(Watermark::Replicating);
        self.take_watermark(Watermark::Replicated);

        // A sole member does not record its retention timestamps, but it raises the fence for them.
        let stamping = self.take_watermark(Watermark::Stamping);
        if stamping.is_some() || self.fence > 0 {
            self.void_stamps();
        }
    }

    /// Returns the lowest fence of a valid retention timestamp.
    pub(crate) fn stamps_valid_from(&self) -> u64 {
        self.watermark(Watermark::ValidStamps).max(1)
    }

    /// Restarts the retention of all tombstones. Call this when a member keeps a stale disk, which then has
    /// old values under the current fence and may be copied again.
    pub(crate) fn void_stamps(&mut self) {
        self.raise_watermark(Watermark::ValidStamps, self.fence.saturating_add(1));
    }

    /// Returns whether an earlier version of a bucket's properties may have had another `n_val` than `current`.
    /// An empty `bucket` means the bucket type.
    pub fn may_have_changed_homes(
        &self,
        bucket_type: &[u8],
        bucket: &[u8],
        current: &Register<Props>,
    ) -> bool {
        // Earlier releases record nothing when they change properties, which leaves a gap.
        current.count > self.steady_homes_until(bucket_type, bucket)
            || self.had_competing_homes(bucket_type, bucket)
    }

    /// Returns whether keys of `bucket` that were written under a lower `n_val` may not be on all their homes yet.
    pub fn awaits_copies(&self, bucket: &Bucket) -> bool {
        let bucket_type = &bucket.bucket_type;
        let of_type = self.types.get(bucket_type);
        let own = self.props.get(bucket);
        of_type.is_some_and(|of_type| self.is_n_val_change_open(bucket_type, b"", &of_type.props))
            || own.is_some_and(|own| self.is_n_val_change_open(bucket_type, &bucket.name, own))
    }

    fn is_n_val_change_open(&self, bucket_type: &[u8], bucket: &[u8], current: &Register<Props>) -> bool {
        self.may_have_changed_homes(bucket_type, bucket, current)
            && current.count > self.copied_until(bucket_type, bucket)
    }

    /// Returns the bucket types and buckets that may have had another `n_val`, and whose keys no
    /// [round](super::copy_round) has copied since, each with its properties.
    pub(crate) fn open_n_val_changes(&self) -> impl Iterator<Item = (&[u8], &[u8], &Register<Props>)> {
        let types = self
            .types
            .iter()
            .map(|(name, of_type)| (&name[..], &b""[..], &of_type.props));
        let buckets = self
            .props
            .iter()
            .map(|(bucket, props)| (&bucket.bucket_type[..], &bucket.name[..], props));
        types
            .chain(buckets)
            .filter(|(bucket_type, bucket, props)| self.is_n_val_change_open(bucket_type, bucket, props))
    }

    /// Returns the register with which `by` replaces the properties `before`, and records whether it keeps their
    /// `n_val`.
    pub(crate) fn next_props(
        &mut self,
        by: NodeId,
        bucket_type: &[u8],
        bucket: &[u8],
        before: &Register<Props>,
        props: Props,
    ) -> Register<Props> {
        let mut after = before.clone();
        after.set_in(self.turn_of(by), props);

        if before.count > 0 && before.value.n_val != after.value.n_val {
            self.set_competing_homes(bucket_type, bucket);
        } else if !self.may_have_changed_homes(bucket_type, bucket, before)
            && after.count > self.steady_homes_until(bucket_type, bucket)
        {
            self.set_steady_homes_until(bucket_type, bucket, after.count);
        }
        after
    }

    /// Records the buckets and bucket types whose properties have a different `n_val` in `other`. Call
    /// this before the two states are merged: the properties that win do not show that keys were written
    /// under those that lose.
    pub(super) fn record_competing_homes(&mut self, other: &Self) {
        for (bucket, theirs) in &other.props {
            if let Some(ours) = self.props.get(bucket)
                && have_competing_homes(ours, theirs)
            {
                self.set_competing_homes(&bucket.bucket_type, &bucket.name);
            }
        }

        for (name, theirs) in &other.types {
            if let Some(ours) = self.types.get(name)
                && have_competing_homes(&ours.props, &theirs.props)
            {
                self.set_competing_homes(name, &[]);
            }
        }
    }
}

/// Returns whether both registers have been written, with different values of `n_val`.
fn have_competing_homes(ours: &Register<Props>, theirs: &Register<Props>) -> bool {
    ours.count > 0 && theirs.count > 0 && ours.value.n_val != theirs.value.n_val
}
