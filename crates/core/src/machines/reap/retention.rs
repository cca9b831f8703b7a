//! Retains tombstones for longer than backups are kept, so that a restored disk is merely behind, and cannot
//! bring deleted values back.
//!
//! When all members have agreed, the first home gives the tombstone a [retention timestamp](Stamp) instead of
//! deleting it. That hides it from the reaper's scans until the [sweeper](crate::machines::expire::Sweeper) releases
//! it. When all have agreed again, the first home finds the timestamp, and the tombstone is deleted.
//!
//! Meanwhile, a [copy round](crate::model::membership::copy_round) replicates the timestamp's fence. The deletion waits
//! for that too, so any disk that it makes too old to keep has no write that a complete home lacks.

use alloc::vec::Vec;
use core::time::Duration;

use super::{QueuedUpdate, Reaper, is_old, planted_bugs, premises};
use crate::env::cx::{Cx, Env};
use crate::env::waiters::{ReapPremises, UpdateWaiter};
use crate::model::key::Key;
use crate::model::record::{Change, Stamp, Update};
use crate::model::version::Siblings;

/// The number of rounds before a retention timestamp is set. No disk with a higher fence than those of the
/// second round has an older version of the key. In the third, all members save such a fence, so every copy
/// of a disk that is made during the retention has one.
pub(super) const AGREEMENTS: u8 = 3;

/// Lower than every valid fence, so its timestamp hides a tombstone but never allows its deletion.
const VOID_FENCE: u64 = 0;
/// A `valid_from` above every fence in use.
const REPLACE_ANY_STAMP: u64 = u64::MAX;

/// Returns whether reaping waits until its fence is replicated. Only anti-entropy can do that, and it needs the
/// time of the retention.
pub(crate) fn replicates_before_reaping(env: &Env) -> bool {
    env.config.tombstone_retention.is_some()
        && env.config.repair.anti_entropy
        && env.cluster.replicates_fences()
}

impl Reaper {
    /// Queues a retention timestamp for `key`. An existing one stays if its fence is at least `valid_from`.
    pub(super) fn stamp(&mut self, cx: &Cx, key: Key, stamp: Stamp, valid_from: u64) {
        let waiter = UpdateWaiter::ReapStamp(premises(cx));
        let update = Update::Stamp { stamp, valid_from };
        self.updates.push_back(QueuedUpdate { key, update, waiter });
    }

    /// Reaps the tombstone if it has a valid timestamp whose retention is over. `agreed` are the premises
    /// of its last round.
    pub fn on_stamped(&mut self, cx: &Cx, key: &Key, agreed: ReapPremises, change: &Change) {
        let Some(Stamp { fence, due: None, .. }) = change.stamp else {
            return;
        };
        let cluster = &cx.env.cluster;
        let awaits_copies = !cluster.has_replicated_disks_with(fence)
            && replicates_before_reaping(cx.env)
            && !planted_bugs::skips_members(cx);
        if fence >= cluster.stamps_valid_from() && agreed == premises(cx) && !awaits_copies {
            self.drop_on_all_homes(cx, key, change.siblings.digest(), fence);
        }
    }

    /// Hides the tombstones that other nodes reap from this node's scans, shortly before those nodes
    /// timestamp them. They reappear after each retention period, because this node may have become their
    /// first home.
    pub(super) fn leave_to_first_homes(
        &mut self,
        cx: &Cx,
        records: Vec<(Key, Siblings)>,
        reap_after: Duration,
    ) {
        if records.is_empty() {
            return;
        }
        let Some(retention) = cx.env.config.tombstone_retention else {
            return;
        };
        // A short retention would cost two updates to save one scan.
        if retention <= reap_after && cx.time() < self.backlog_until {
            return;
        }

        let time = cx.cluster_time();
        for (key, siblings) in records {
            if is_old(&siblings, time.for_reads, reap_after) {
                let stamp = Stamp::new(siblings.digest(), VOID_FENCE, time.for_writes, retention);
                self.stamp(cx, key, stamp, REPLACE_ANY_STAMP);
            }
        }
    }
}
