//! Remembers which versions a node may have accepted on a stale disk, at any W.
//!
//! Several stale disks can confirm each other. So a node saves a [`Doubt`] until it has compared cluster states with
//! every member. It finds the versions by a threshold on their timestamps. Their dots would not do: a boot on the copy has
//! the same number as one on the original, whose versions can arrive from another stale disk.
//!
//! No write depends on a clock for that. The node's clock only suggests the threshold. A write with an earlier timestamp
//! lowers it, and is acknowledged once that is saved.

use alloc::vec::Vec;

use super::Startup;
use super::late_writes::fence_at_start;
use crate::env::cx::Env;
use crate::model::id::{NodeId, OpId};
use crate::model::key::Key;
use crate::model::membership::boots::{Doubt, LateWrites};
use crate::model::time::WallTime;
use crate::model::version::Siblings;

/// Bounds the memory if a save hangs. The coordinators of further writes time out.
const HELD_ACKS_MAX: usize = 1 << 14;

impl Startup {
    /// Call this when the node starts to serve on a disk that has, or replaces one that had, a cluster state.
    pub fn doubt_unless_compared(&mut self, env: &Env, now: WallTime) {
        if self.has_compared_with_all(env) {
            return;
        }

        // A reaped value is a whole retention older than the start on the copy. Half of that leaves the same margin
        // for clocks that are ahead as for those that are behind.
        let margin_us = env
            .config
            .tombstone_retention
            .map_or(u64::MAX, |retention| retention.as_micros() as u64 / 2);
        self.start_doubt(env, WallTime(now.0.saturating_sub(margin_us)));
    }

    /// Call this when the disk turns out to be stale. A node that was serving without a doubt, as on a snapshot that
    /// includes its memory, may have accepted any version since.
    pub fn doubt_everything_if_surprised(&mut self, env: &Env) {
        if self.is_serving() {
            self.start_doubt(env, WallTime(0));
        }
    }

    fn start_doubt(&mut self, env: &Env, written_since: WallTime) {
        self.unreplicated.doubt.get_or_insert(Doubt {
            first_boot: env.boot.number,
            written_since,
        });
        self.expect_late_writes(LateWrites {
            fence_min: fence_at_start(env),
            covered_by: 0,
        });
    }

    /// Extends the doubt to the version that a put waits for, and to all that a fallback hands off. The others may come
    /// from another stale disk, and have been deleted since.
    pub fn note_replica_write(
        &mut self,
        env: &Env,
        from: NodeId,
        key: &Key,
        siblings: &Siblings,
        put_at: Option<WallTime>,
    ) {
        if self.unreplicated.doubt.is_none() {
            return;
        }

        let will_drop_copy = !env
            .cluster
            .ring
            .is_home(from, key.token(), env.cluster.homes_per_key());
        let all = siblings.versions().iter().filter(|_| will_drop_copy);
        if let Some(earliest) = all.map(|version| version.written_at).chain(put_at).min() {
            self.extend_doubt_to(earliest);
        }
    }

    /// Extends the doubt to a version whose other copies may be lost, and has it saved.
    pub fn extend_doubt_to(&mut self, written_at: WallTime) {
        if let Some(doubt) = &mut self.unreplicated.doubt {
            doubt.written_since = doubt.written_since.min(written_at);
            self.unreplicated.save_doubt();
        }
    }

    pub fn is_saving_doubt(&self) -> bool {
        self.unreplicated.is_saving_doubt()
    }

    /// Holds back the acknowledgement of a replica write while the doubt is being saved. Returns `true` if so.
    pub fn hold_ack(&mut self, to: NodeId, op: OpId) -> bool {
        let must_wait = self.is_saving_doubt();
        if must_wait && self.held_acks.len() < HELD_ACKS_MAX {
            self.held_acks.push((to, op));
        }
        must_wait
    }

    pub fn take_held_acks(&mut self) -> Vec<(NodeId, OpId)> {
        core::mem::take(&mut self.held_acks)
    }
}
