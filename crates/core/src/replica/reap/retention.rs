//! Keeps tombstones for longer than backups are kept, so that an old copy of a disk is merely stale.
//!
//! After two rounds, the first home [stamps](Stamp) the tombstone instead of deleting it. That takes it out of the reaper's scans
//! until the [sweeper](crate::replica::Sweeper) ends its wait. After two more rounds, the first home finds its stamp, and the tombstone goes.

use alloc::vec::Vec;
use core::time::Duration;

use super::{Reaper, Stamp, planted_bugs};
use crate::cx::Cx;
use crate::internal::{Change, Update};
use crate::key::Key;
use crate::membership::Feature;
use crate::pending_storage::Waiter;
use crate::ring::RingVersion;
use crate::time::WallTime;
use crate::version::{Siblings, Version};

/// Returns the end of a wait that begins now. `None`: tombstones are not retained.
pub(super) fn due_time(cx: &Cx) -> Option<WallTime> {
    let retention = cx.env.config.tombstone_retention?;
    let due = || WallTime(cx.cluster_time().for_writes.0.saturating_add(retention.as_micros() as u64));
    cx.env.cluster.has_feature(Feature::RetainedTombstones).then(due)
}

impl Reaper {
    pub(super) fn stamp(cx: &mut Cx, key: Key, stamp: Stamp, ring: RingVersion) {
        if cx.storage_has_room() {
            let valid_from = cx.env.cluster.stamps_valid_from();
            cx.apply(key, Update::Stamp { stamp, valid_from }, Waiter::ReapStamp { ring });
        }
    }

    /// Reaps the tombstone if it has waited with a valid stamp. `ring` is that of its last round.
    pub fn on_stamped(&mut self, cx: &Cx, key: &Key, ring: RingVersion, change: &Change) {
        let Some(Stamp { fence, due: None, .. }) = change.stamp else { return };
        if fence >= cx.env.cluster.stamps_valid_from() && ring == cx.env.cluster.ring.version() {
            self.fence_to_announce = Some(fence).filter(|_| !planted_bugs::skips_members(cx));
            for home in cx.read_homes(key, cx.n()) {
                self.queue_drop(cx, *home, [(key.clone(), change.siblings.digest())].into());
            }
        }
    }

    /// Takes the tombstones that other nodes reap out of this node's scans, at about the time when those stamp them. They come back
    /// after each retention, because this node may have become their first home.
    pub(super) fn leave_to_first_homes(cx: &mut Cx, records: Vec<(Key, Siblings)>, reap_after: Duration) {
        let Some(due) = records.first().and_then(|_| due_time(cx)) else { return };
        let (now, two_rounds_us) = (cx.cluster_time().for_reads, 2 * reap_after.as_micros() as u64);
        let is_old =
            |it: &Version| it.expiry.time().unwrap_or(it.written_at).0.abs_diff(now.0) >= two_rounds_us;
        for (key, siblings) in records {
            if siblings.versions().iter().all(is_old) && cx.storage_has_room() {
                let update =
                    Update::Stamp { stamp: Stamp::new(siblings.digest(), 0, due), valid_from: u64::MAX };
                cx.apply(key, update, Waiter::ReapStamp { ring: cx.env.cluster.ring.version() });
            }
        }
    }
}
