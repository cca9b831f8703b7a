//! Gets that need more than R replies, because those R may all have missed a write.

use super::replica_read::ReplicaRead;
use super::{Get, GetCaller};
use crate::env::cx::Cx;
use crate::env::reports::Reports;
use crate::io::quorum::Role;
use crate::machines::coordinator::ReadPurpose;

impl Get {
    /// Returns whether this is the read before an update of a data type.
    pub(super) fn is_read_before_update(&self) -> bool {
        matches!(&self.caller, Some(GetCaller::Put(put)) if matches!(put.purpose, ReadPurpose::CatchUp { .. }))
    }

    pub(super) fn awaits_missed_delete(&self, cx: &Cx) -> bool {
        let is_expected = |read: &ReplicaRead| read.may_reply(cx) && cx.replies_in_time(read.node);
        self.may_miss_delete(cx) && self.reads.iter().any(is_expected)
    }

    /// Returns whether the read before an update may have missed an acknowledged delete. In doubt, any
    /// homes can have missed one under a sloppy quorum, so it needs all of them and the first fallback.
    fn may_miss_delete(&self, cx: &Cx) -> bool {
        if !self.is_read_before_update() {
            return false;
        }
        if !self.majority_suffices(cx) {
            return true;
        }

        let has_own_copy = self
            .reads
            .iter()
            .any(|read| read.node == cx.me() && read.state().is_some());
        let majority = usize::from(cx.props_of_get(&self.key).n / 2 + 1);
        !has_own_copy || self.intact_homes(cx) < majority
    }

    pub(super) fn majority_suffices(&self, cx: &Cx) -> bool {
        self.has_asked_as_home(cx.me()) && Reports::majority_suffices(cx)
    }

    /// Returns whether the quorum is met, but only with fallbacks or homes that have lost their disks. Their
    /// copies can be arbitrarily old.
    pub(super) fn lacks_intact_homes(&self, cx: &Cx) -> bool {
        let needs = self.tally.needs();
        self.tally.is_met() && self.intact_homes(cx) < usize::from(needs.total.min(needs.n / 2 + 1))
    }

    /// Returns the number of homes that have replied, and have not lost their disks.
    pub(super) fn intact_homes(&self, cx: &Cx) -> usize {
        let is_intact = |read: &&ReplicaRead| {
            read.role == Role::Home && read.state().is_some() && !cx.env.cluster.is_lost(read.node)
        };
        self.reads.iter().filter(is_intact).count()
    }
}
