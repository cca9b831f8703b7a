//! Holds back the response to a delete while a home with a [lease](crate::coordinator::leases) has not stored
//! it. A lease is this node's short-lived promise to acknowledge no delete that the home has missed.

use super::Puts;
use super::running::Put;
use crate::coordinator::Leases;
use crate::cx::Cx;
use crate::id::NodeId;
use crate::key::Key;
use crate::replica::{Write, WriteContent};
use crate::time::Instant;
use crate::version::{Policy, Value};

/// A write that can remove counts, or elements of a grow-only type. An operation on a node that missed it
/// would bring them back.
#[derive(Debug, Default)]
pub(super) struct Delete {
    /// The expiry of the last lease that a home without the delete held when W was met.
    leases_end_at: Option<Instant>,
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
        is_delete.then(Self::default)
    }
}

impl Put {
    /// Returns the other homes that have not stored this put, if it is a delete.
    fn homes_without_delete(&self, me: NodeId) -> impl Iterator<Item = NodeId> {
        self.slots.homes_without_copy().filter(move |home| self.delete.is_some() && *home != me)
    }

    /// Returns whether this put must not respond yet, although W is met. It never waits beyond a caller's
    /// deadline.
    pub(super) fn awaits_lease_holder(&mut self, cx: &Cx) -> bool {
        let ends = self.homes_without_delete(cx.me()).map(|home| cx.env.leases.granted_until(home));
        let Some(end) = ends.max() else { return false };
        let Some(delete) = &mut self.delete else { return false };
        // No more leases are granted from now on, although `granted_until` keeps moving.
        let end = end.min(*delete.leases_end_at.get_or_insert(end));
        let latest_response = self.timer_at + cx.env.config.replica_timeout;
        cx.time() < end && self.callers.iter().all(|waiting| latest_response < waiting.expires_at)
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
