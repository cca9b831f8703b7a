//! Decides which records of a damaged store the complete homes are known to have received.
//!
//! Each record has the fence under which it was [written](crate::model::record::Provenance). A
//! [copy round](crate::model::membership::copy_round) has given the homes all records below the replicated fence,
//! including every value that was reaped. The exception are *late writes*: those on a stale disk, whose fence was
//! already out of date. So a node saves the lowest fence under which it may have made any.

use super::Startup;
use crate::env::cx::Env;
use crate::model::membership::boots::LateWrites;

impl Startup {
    /// Returns the fence below which every record on this disk has reached its homes, or was superseded first.
    pub(super) fn covered_fence(&self, env: &Env) -> u64 {
        let late = self.unreplicated.late_writes;
        let own = late
            .map_or(u64::MAX, |late| late.fence_min)
            .min(fence_at_start(env));
        own.min(self.latest_cluster(env).replicated_fence())
    }

    pub(super) fn expect_late_writes(&mut self, new: LateWrites) {
        let late = self.unreplicated.late_writes.get_or_insert(new);
        late.fence_min = late.fence_min.min(new.fence_min);
        late.covered_by = late.covered_by.max(new.covered_by);
    }

    /// Call this regularly while a majority knows this boot.
    pub(super) fn forget_covered_writes(&mut self, env: &Env) {
        let is_covered = |late: LateWrites| env.cluster.replicated_fence() >= late.covered_by;
        if self.unreplicated.late_writes.is_some_and(is_covered) && self.has_compared_with_all(env) {
            self.unreplicated.late_writes = None;
        }
    }
}

pub(super) fn fence_at_start(env: &Env) -> u64 {
    env.boot.cluster.as_ref().map_or(0, |saved| saved.fence)
}
