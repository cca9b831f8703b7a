//! Keeps tombstones for longer than backups are kept, so that an old copy of a disk is merely stale.
//!
//! When all members have agreed, the first home [stamps](Stamp) the tombstone instead of deleting it. That takes it out of the
//! reaper's scans until the [sweeper](crate::replica::Sweeper) ends its wait. When all have agreed again, the first home finds
//! its stamp, and the tombstone goes.

use alloc::vec::Vec;
use core::time::Duration;

use super::{Reaper, Stamp};
use crate::cx::Cx;
use crate::internal::{Change, Update};
use crate::key::Key;
use crate::membership::Feature;
use crate::pending_storage::Waiter;
use crate::ring::RingVersion;
use crate::version::{Siblings, Version};

/// The number of rounds before a stamp. No disk with a higher fence than those of the second round holds an older version of
/// the key. In the third, all members save such a fence, so each copy of a disk from the time of the wait has one.
pub(super) const AGREEMENTS: u8 = 3;

/// Returns the retention, or `None` if tombstones are not retained.
pub(super) fn in_force(cx: &Cx) -> Option<Duration> {
    cx.env.config.tombstone_retention.filter(|_| cx.env.cluster.has_feature(Feature::RetainedTombstones))
}

impl Reaper {
    pub(super) fn stamp(&mut self, cx: &Cx, key: Key, stamp: Stamp, valid_from: u64) {
        let waiter = Waiter::ReapStamp { ring: cx.env.cluster.ring.version() };
        self.updates.push_back((key, Update::Stamp { stamp, valid_from }, waiter));
    }

    /// Reaps the tombstone if it has waited with a valid stamp. `ring` is that of its last round.
    pub fn on_stamped(&mut self, cx: &Cx, key: &Key, ring: RingVersion, change: &Change) {
        let Some(Stamp { fence, due: None, .. }) = change.stamp else { return };
        if fence >= cx.env.cluster.stamps_valid_from() && ring == cx.env.cluster.ring.version() {
            self.drop_on_all_homes(cx, key, change.siblings.digest(), fence);
        }
    }

    /// Takes the tombstones that other nodes reap out of this node's scans, a little before those stamp them. They come back
    /// after each retention, because this node may have become their first home.
    pub(super) fn leave_to_first_homes(
        &mut self,
        cx: &Cx,
        records: Vec<(Key, Siblings)>,
        reap_after: Duration,
    ) {
        let Some(retention) = records.first().and_then(|_| in_force(cx)) else { return };
        let time = cx.cluster_time();
        let two_rounds_us = 2 * reap_after.as_micros() as u64;
        let is_old = |it: &Version| {
            it.expiry.time().unwrap_or(it.written_at).0.abs_diff(time.for_reads.0) >= two_rounds_us
        };
        for (key, siblings) in records {
            if siblings.versions().iter().all(is_old) {
                self.stamp(cx, key, Stamp::new(siblings.digest(), 0, time.for_writes, retention), u64::MAX);
            }
        }
    }
}
