//! Holds back the response to a write that has met W, while a read of the homes could still miss it.

use super::Puts;
use super::running::Put;
use crate::coordinator::Leases;
use crate::cx::Cx;
use crate::id::{NodeId, OpId};
use crate::key::Key;
use crate::replica::{Write, WriteContent};
use crate::time::Instant;
use crate::version::{Policy, Value};
use alloc::vec::Vec;

/// A write that can remove counts, or elements of a grow-only type. An operation on a node that missed it
/// would bring them back.
#[derive(Debug)]
pub(super) struct Delete {
    /// The expiry of the last lease that a home without the delete held when W was met.
    leases_end_at: Option<Instant>,
    /// The number of homes that a read of the key has.
    homes: u8,
}

impl Delete {
    pub fn of(cx: &Cx, write: &Write, key: &Key, policy: Policy) -> Option<Self> {
        let is_delete = match &write.value {
            _ if policy != Policy::KeepSiblings => false,
            WriteContent::Value(Value::Tombstone) => true,
            WriteContent::Value(_) => {
                cx.env.cluster.props_of_type(key.bucket_type()).is_some_and(|props| props.datatype.is_some())
            }
            WriteContent::Changed(mutation) => mutation.op.removes_fields(),
        };
        is_delete.then(|| Self { leases_end_at: None, homes: cx.effective_props(key).n })
    }
}

impl Put {
    /// Returns whether this put must not respond yet, although W is met. It lets a caller time out only
    /// if a cut has kept this node from meeting W, so that the homes have had no chance to reply.
    pub(super) fn awaits_homes(&mut self, cx: &mut Cx, op: OpId) -> bool {
        let latest_response = self.timer_at + cx.env.config.replica_timeout;
        (self.awaits_lease_holder(cx) || self.awaits_majority(cx, op))
            && (self.was_delayed_by_cut(cx)
                || self.callers.iter().all(|waiting| latest_response < waiting.expires_at))
    }

    /// Returns whether fallbacks have completed W, although enough homes may still store the write.
    ///
    /// A fallback may simply be nearer than a home. And if several homes seem to fail at once, the cause is
    /// more likely this node's own network, so they get some time after it has proved to work.
    fn awaits_majority(&mut self, cx: &mut Cx, op: OpId) -> bool {
        let needs = self.request.needs;
        let missing = usize::from(needs.total.min(needs.n / 2 + 1)).saturating_sub(self.homes_with_copy());
        if missing == 0 {
            return false;
        }
        let waited = cx.time().since(*self.met_sloppily_at.get_or_insert(cx.time()));
        let may_store = |home: &NodeId| {
            let has_time = waited < 2 * cx.env.config.replica_timeout + cx.patience_with(*home)
                && !cx.env.liveness.ignores_pings(*home);
            (has_time || cx.is_rejoining()) && !self.slots.has_refused(*home) && !cx.is_unreachable(*home)
        };
        let homes: Vec<NodeId> = self.slots.homes_without_copy().filter(may_store).collect();
        if homes.len() < missing {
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

    fn was_delayed_by_cut(&self, cx: &Cx) -> bool {
        cx.was_cut_off_since(self.started_at)
            && self.met_sloppily_at >= cx.env.liveness.rejoined_at
            && self.request.needs.total > 1
    }

    pub(super) fn homes_with_copy(&self) -> usize {
        self.tally.by().iter().filter(|node| self.slots.is_home(**node)).count()
    }

    /// Returns the other homes that have not stored this put, if it is a delete that no majority has stored.
    fn homes_without_delete(&self, me: NodeId) -> impl Iterator<Item = NodeId> {
        let can_be_missed = self.delete.as_ref().is_some_and(|delete| {
            self.tally.is_joint()
                || self.request.needs.n != delete.homes
                || 2 * self.homes_with_copy() <= usize::from(delete.homes)
        });
        self.slots.homes_without_copy().filter(move |home| can_be_missed && *home != me)
    }

    /// Returns whether one of those homes has a [lease](crate::coordinator::leases) from this node.
    fn awaits_lease_holder(&mut self, cx: &Cx) -> bool {
        let ends = self.homes_without_delete(cx.me()).map(|home| cx.env.leases.granted_until(home));
        let Some(end) = ends.max() else { return false };
        let Some(delete) = &mut self.delete else { return false };
        // No more leases are granted from now on, although `granted_until` keeps moving.
        cx.time() < end.min(*delete.leases_end_at.get_or_insert(end))
    }

    /// Denies leases for a while to the homes that lack this delete.
    pub(super) fn report_missed_delete(&self, cx: &mut Cx) {
        for home in self.homes_without_delete(cx.me()) {
            Leases::on_missed_delete(cx, home);
        }
    }
}

impl Puts {
    /// Returns whether a delete has met W without `home`.
    pub fn has_open_delete(&self, me: NodeId, home: NodeId) -> bool {
        self.running.values().any(|put| {
            put.delete.as_ref().is_some_and(|delete| delete.leases_end_at.is_some())
                && put.homes_without_delete(me).any(|other| other == home)
        })
    }
}
