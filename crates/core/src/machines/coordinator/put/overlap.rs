//! Holds back the response to a write that has met W, while a read of the homes could still miss it.
//!
//! Two quorums are certain to overlap only if they consist of homes. Suppose that the homes are A, B and C,
//! and R = W = 2. A write on A and a fallback has met W, but a read from B and C does not find it. So the put
//! [waits](crate::machines::coordinator::patience) for B or C, if one of them may still store the write.

use alloc::vec::Vec;

use super::Puts;
use super::running::Put;
use crate::env::cx::Cx;
use crate::env::reports::delete_delay;
use crate::machines::coordinator::patience::Patience;
use crate::model::id::{NodeId, OpId};
use crate::model::key::Key;
use crate::model::record::{Write, WriteContent};
use crate::model::version::Policy;

/// Returns whether `write` can remove counts, or elements of a grow-only type. An operation on a node that
/// missed it would bring them back.
pub(super) fn deletes_data_type(cx: &Cx, write: &Write, key: &Key, policy: Policy) -> bool {
    if policy != Policy::KeepSiblings {
        return false;
    }

    match &write.value {
        WriteContent::Value(_) => {
            // The counters of Riak 1.4 are in ordinary buckets.
            let seen = write.context.0.actor_entries();
            if seen.iter().any(|dot| dot.actor.is_change_lane()) {
                return true;
            }
            let props = cx.env.cluster.props_of_type(key.bucket_type());
            props.is_some_and(|props| props.datatype.is_some())
        }
        WriteContent::Changed(mutation) => mutation.op.removes_fields(),
    }
}

impl Put {
    /// Returns whether this put must not respond yet, although W is met.
    pub(super) fn awaits_homes(&self, cx: &Cx) -> bool {
        let first_deadline = self.callers.iter().map(|waiting| waiting.expires_at).min();
        let Some(expires_at) = first_deadline.filter(|_| self.lacks_overlap()) else {
            return false;
        };
        let patience = Patience {
            started_at: self.started_at,
            half_time: cx.half_time(self.started_at, expires_at),
            quorum: self.request.needs.total,
            met_at: self.met_at.unwrap_or(cx.time()),
            rejoined_at: cx.env.liveness.rejoined_at,
        };

        let is_last_chance = self.timer_at + cx.env.config.replica_timeout >= expires_at;
        if is_last_chance && patience.end_of_cut().is_none() {
            return false;
        }

        // The delete of a data type waits until the homes must have noticed that they may be behind.
        let waited = cx.time().since(patience.met_at);
        let awaits_unaware_home = self.deletes_data_type
            && waited < delete_delay(cx)
            && self
                .slots
                .homes_without_copy()
                .any(|home| self.may_be_unaware(cx, home));

        // A home whose disk hangs is never down, and must not cost every put half of its time.
        let is_in_time = |home| waited < 2 * cx.env.config.replica_timeout + cx.patience_with(home);
        let may_store = |home| {
            !self.slots.has_refused(home) && !cx.is_down(home) && (is_in_time(home) || cx.is_reconnecting())
        };
        awaits_unaware_home || (cx.time() < patience.ends_at() && self.can_gain_overlap(may_store))
    }

    /// Sends the write to the homes that were suspected when the put began, but no longer are.
    pub(super) fn ask_returned_homes(&mut self, cx: &mut Cx, op: OpId) {
        for home in Vec::from_iter(self.slots.homes_without_copy()) {
            if !self.slots.was_asked(home) && !cx.env.is_unavailable(home) {
                self.slots.ask_home(home);
                self.send(cx, op, home, None);
            }
        }
    }

    /// Returns whether `home` may be running without having [noticed](crate::env::reports) that it could be
    /// behind.
    fn may_be_unaware(&self, cx: &Cx, home: NodeId) -> bool {
        // After a long read, waiting for the failure detector too would use up the caller's time.
        let has_noticed = (cx.is_down(home) || self.is_urgent(cx)) && cx.silence_of(home) >= delete_delay(cx);
        !has_noticed && !cx.env.liveness.refuses_connections(home) && !cx.env.cluster.is_gone(home)
    }

    pub(super) fn homes_with_copy(&self) -> usize {
        self.tally
            .by()
            .iter()
            .filter(|node| self.slots.is_home(**node))
            .count()
    }

    /// Returns whether too few homes have the write for every read to find it.
    fn lacks_overlap(&self) -> bool {
        self.can_gain_overlap(|_| true)
    }

    /// Returns whether more homes should have the write, and enough of them `may_store` it. W homes are
    /// enough, and so is a majority. The delete of a data type needs a majority whatever its W.
    fn can_gain_overlap(&self, may_store: impl Fn(NodeId) -> bool) -> bool {
        let copies_max = if self.deletes_data_type {
            usize::MAX
        } else {
            usize::from(self.request.needs.total)
        };
        self.slots.can_gain_overlap(copies_max, may_store)
    }
}

impl Puts {
    /// Returns whether a delete has met W without `home`, and without a majority of the homes.
    pub fn has_open_delete(&self, home: NodeId) -> bool {
        self.running.values().any(|put| {
            put.deletes_data_type
                && put.met_at.is_some()
                && put.lacks_overlap()
                && put.slots.homes_without_copy().any(|other| other == home)
        })
    }
}
