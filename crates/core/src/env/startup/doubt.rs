//! Remembers which versions a node may have accepted on a stale disk, at any W.
//!
//! Several stale disks can confirm each other. So a node saves a [`Doubt`] until it has compared cluster states with
//! every member. It finds its own writes by their boot. Those of other coordinators, which may lose their copies, it
//! finds by a threshold on their timestamps.
//!
//! No write depends on a clock for that. The node's clock only suggests the threshold. A write with an earlier timestamp
//! lowers it, and is acknowledged once that is saved.

use alloc::vec::Vec;

use super::Startup;
use super::late_writes::fence_at_start;
use crate::env::cx::Env;
use crate::model::id::{NodeId, OpId};
use crate::model::membership::boots::{Doubt, LateWrites};
use crate::model::time::WallTime;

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

    pub fn has_doubt(&self) -> bool {
        self.unreplicated.doubt.is_some()
    }

    /// Extends the doubt to a version whose other copies may be lost, and has it saved.
    pub fn record_replica_write(&mut self, written_at: WallTime) {
        if let Some(doubt) = &mut self.unreplicated.doubt {
            doubt.written_since = doubt.written_since.min(written_at);
            self.unreplicated.save_doubt();
        }
    }

    /// Holds back the acknowledgement of a replica write while the doubt is being saved. Returns `true` if so.
    pub fn hold_ack(&mut self, to: NodeId, op: OpId) -> bool {
        let must_wait = self.unreplicated.is_saving_doubt();
        if must_wait && self.held_acks.len() < HELD_ACKS_MAX {
            self.held_acks.push((to, op));
        }
        must_wait
    }

    pub fn take_held_acks(&mut self) -> Vec<(NodeId, OpId)> {
        core::mem::take(&mut self.held_acks)
    }
}
