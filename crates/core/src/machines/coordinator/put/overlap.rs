//! Holds back the response to a write that has met W, while a read of the homes could still miss it.
//!
//! Two quorums are certain to overlap only if they consist of homes. Suppose that the homes are A, B and C,
//! and R = W = 2. A write on A and a fallback has met W, but a read from B and C does not find it. So the put
//! waits a little for B or C, if one of them may still store the write.

use alloc::vec::Vec;
use core::time::Duration;

use super::Puts;
use super::running::Put;
use crate::env::cx::Cx;
use crate::env::reports::delete_delay;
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
    ///
    /// The wait normally ends before any caller would time out. The exception is a put that met W late
    /// because this node was cut off: the homes have had no chance to reply, so it waits even then.
    pub(super) fn awaits_homes(&mut self, cx: &mut Cx, op: OpId) -> bool {
        if !self.awaits_majority(cx, op) {
            return false;
        }

        let latest_response = self.timer_at + cx.env.config.replica_timeout;
        self.was_delayed_by_cut(cx)
            || self
                .callers
                .iter()
                .all(|waiting| latest_response < waiting.expires_at)
    }

    /// Returns whether too few homes have the write for every read to find it, although enough may still
    /// store it. If so, sends it to those that are available and have not been asked.
    ///
    /// A fallback may simply be nearer than a home. And if several homes seem to fail at once, the cause is
    /// more likely this node's own network, so they get some time after it has proved to work. The delete of a
    /// data type waits until they must have [noticed](crate::env::reports) that they may be behind.
    fn awaits_majority(&mut self, cx: &mut Cx, op: OpId) -> bool {
        if !self.lacks_overlap() {
            return false;
        }

        let met_at = *self.met_sloppily_at.get_or_insert(cx.time());
        let waited = cx.time().since(met_at);
        let awaits_unaware_home = self.deletes_data_type
            && waited < delete_delay(cx)
            && self
                .slots
                .homes_without_copy()
                .any(|home| self.may_be_unaware(cx, home));
        let homes: Vec<NodeId> = self
            .slots
            .homes_without_copy()
            .filter(|home| self.may_still_store(cx, *home, waited))
            .collect();
        if !self.can_gain_overlap(|home| homes.contains(&home)) && !awaits_unaware_home {
            return false;
        }

        for home in homes {
            if !self.slots.was_asked(home) && !cx.env.is_unavailable(home) {
                self.slots.ask_home(home);
                self.send(cx, op, home, None);
            }
        }
        true
    }

    /// Returns whether `home` may be running without having noticed that it could be behind.
    fn may_be_unaware(&self, cx: &Cx, home: NodeId) -> bool {
        let liveness = &cx.env.liveness;
        // After a long read, waiting for the failure detector too would use up the caller's time.
        let is_down = liveness.ignores_pings(home) || self.is_urgent(cx);
        let has_noticed = is_down && cx.silence_of(home) >= delete_delay(cx);
        !has_noticed && !liveness.refuses_connections(home) && !cx.env.cluster.is_gone(home)
    }

    /// Returns whether `home` is still worth waiting for. `waited` is the time since W was met.
    fn may_still_store(&self, cx: &Cx, home: NodeId, waited: Duration) -> bool {
        if self.slots.has_refused(home) || cx.env.cluster.is_gone(home) {
            return false;
        }
        if cx.is_healing() && !self.is_urgent(cx) {
            return true;
        }

        let liveness = &cx.env.liveness;
        let has_time = waited < 2 * cx.env.config.replica_timeout + cx.patience_with(home)
            && !liveness.ignores_pings(home)
            && !liveness.refuses_connections(home);
        (has_time || cx.is_rejoining()) && !cx.is_unreachable(home)
    }

    fn was_delayed_by_cut(&self, cx: &Cx) -> bool {
        let is_met_since_rejoining = match cx.env.liveness.rejoined_at {
            Some(rejoined_at) => self.met_sloppily_at.is_some_and(|at| at >= rejoined_at),
            None => true,
        };
        cx.was_cut_off_since(self.started_at) && is_met_since_rejoining && self.request.needs.total > 1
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
                && put.met_sloppily_at.is_some()
                && put.lacks_overlap()
                && put.slots.homes_without_copy().any(|other| other == home)
        })
    }
}
