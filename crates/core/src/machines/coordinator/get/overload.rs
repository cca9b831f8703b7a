//! Load shedding: a get fails early if too many of its homes reject reads.

use super::{Get, Gets};
use crate::env::cx::Cx;
use crate::io::boundary::reply::{ClientError, Overload};
use crate::io::message::ReplicaError;
use crate::io::quorum::{Needs, Role};
use crate::model::id::NodeId;
use crate::model::key::Key;

/// The number of rejecting homes that fallbacks stand in for, so that one slow disk fails no get. This cannot
/// prolong an overload, because busy nodes reject work as a fallback first.
const REPLACED_HOMES_MAX: usize = 1;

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
        if are_too_many(rejections, needs) && rejections > REPLACED_HOMES_MAX {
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
    pub(super) fn must_shed_load(&self, cx: &Cx) -> bool {
        // If the local disk hangs, its backlog is no sign of load.
        let is_sign_of_load = |home: &NodeId| *home != cx.me() || !cx.storage_is_stalled();
        self.is_overloaded(cx)
            && self.rejecting_homes(cx).filter(is_sign_of_load).count() > REPLACED_HOMES_MAX
    }

    /// Returns whether this node has a backlog, and too many homes have rejected the read to meet the quorum.
    pub(super) fn is_overloaded(&self, cx: &Cx) -> bool {
        let rejections = self.rejecting_homes(cx).count();
        !self.tally.is_met() && are_too_many(rejections, self.tally.needs()) && cx.has_backlog()
    }

    fn rejecting_homes(&self, cx: &Cx) -> impl Iterator<Item = NodeId> {
        self.reads
            .iter()
            .filter(|read| read.role == Role::Home && read.reply == Some(Err(ReplicaError::Overloaded)))
            .map(|read| read.node)
            .filter(|home| !cx.is_starting(*home))
    }
}

/// Returns whether the homes cannot meet `needs` if this many of them reject the read.
fn are_too_many(rejections: usize, needs: Needs) -> bool {
    rejections > usize::from(needs.n.saturating_sub(needs.total.max(needs.homes)))
}
