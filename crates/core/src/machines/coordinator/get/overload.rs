//! Load shedding: a get fails early if too many of its homes reject reads.

use super::{Get, Gets};
use crate::env::cx::Cx;
use crate::io::boundary::reply::{ClientError, Overload};
use crate::io::message::ReplicaError;
use crate::io::quorum::{Needs, Role};
use crate::model::id::NodeId;
use crate::model::key::Key;

impl Gets {
    /// Rejects a get if this node has a backlog and too many homes are rejecting reads. Reading from the
    /// others would be wasted work.
    pub fn admit(&self, cx: &Cx, key: &Key, needs: Needs) -> Result<(), ClientError> {
        if !cx.has_backlog() || cx.storage_is_stalled() {
            return Ok(());
        }

        let rejections = cx
            .read_homes(key, needs.n)
            .iter()
            .filter(|home| self.is_rejecting(cx, key, **home))
            .count();
        if are_too_many(rejections, needs) && !may_be_replaced(rejections, needs) {
            Err(cx.overloaded_error(Overload::Storage))
        } else {
            Ok(())
        }
    }

    /// Returns whether `home` is expected to reject a read of `key`. A peer is, for a short time after it has
    /// rejected any read.
    fn is_rejecting(&self, cx: &Cx, key: &Key, home: NodeId) -> bool {
        if home == cx.me() {
            return !cx.admits_read(key);
        }

        if cx.is_starting(home) {
            return false;
        }

        let hold_time = cx.env.config.storage_wait_max.unwrap_or_default() / 8;
        self.rejected_at
            .get(&home)
            .is_some_and(|at| cx.time().since(*at) < hold_time)
    }
}

impl Get {
    /// Returns whether the get should fail, instead of passing the load of overloaded homes on to fallbacks.
    pub(super) fn must_shed_load(&self, cx: &mut Cx) -> bool {
        let rejecting = self
            .reads
            .iter()
            .filter(|read| read.role == Role::Home && read.reply == Some(Err(ReplicaError::Overloaded)))
            .filter(|read| !cx.is_starting(read.node));
        let rejections = rejecting.clone().count();
        if self.tally.is_met() || !are_too_many(rejections, self.tally.needs()) || !cx.has_backlog() {
            return false;
        }

        // If the local disk hangs, its backlog is no sign of load.
        let may_use_fallback = if cx.storage_is_stalled() {
            rejecting.filter(|read| read.node != cx.me()).count() <= 1
        } else {
            may_be_replaced(rejections, self.tally.needs()) && cx.try_spend_retry_budget()
        };
        !may_use_fallback
    }
}

/// Returns whether the homes cannot meet `needs` if this many of them reject the read.
fn are_too_many(rejections: usize, needs: Needs) -> bool {
    rejections > usize::from(needs.n.saturating_sub(needs.total.max(needs.homes)))
}

/// Returns whether a fallback may stand in if this many homes reject the read. One of several may only have yet
/// to compare states, or a disk that has just begun to hang. A key's only home has the data that fallbacks lack.
fn may_be_replaced(rejections: usize, needs: Needs) -> bool {
    rejections == 1 && needs.n > 1
}
