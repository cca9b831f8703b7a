//! Holds back the response to a delete while a home that has a [lease](crate::coordinator::leases) lacks it.

use super::Puts;
use super::running::Put;
use crate::coordinator::Leases;
use crate::cx::Cx;
use crate::id::NodeId;
use crate::key::Key;
use crate::replica::{Write, WriteContent};
use crate::version::{Policy, Value};

/// Returns whether `write` can remove counts or elements that only grow. A change at a node that lacks it would bring them back.
pub(super) fn can_be_undone(cx: &Cx, write: &Write, key: &Key, policy: Policy) -> bool {
    match &write.value {
        _ if policy != Policy::KeepSiblings => false,
        WriteContent::Value(Value::Tombstone) => true,
        WriteContent::Value(_) => {
            cx.env.cluster.props_of_type(key.bucket_type()).is_some_and(|props| props.datatype.is_some())
        }
        WriteContent::Changed(mutation) => mutation.op.removes_fields(),
    }
}

impl Put {
    /// Returns the other homes that have not stored this put, if it is a delete.
    fn homes_without_delete(&self, me: NodeId) -> impl Iterator<Item = NodeId> {
        self.slots.homes_without_copy().filter(move |home| self.is_delete && *home != me)
    }

    /// Returns whether this put, whose quorum is met, must not respond yet. It never waits beyond the time limit of a caller.
    pub(super) fn awaits_lease_holder(&mut self, cx: &Cx) -> bool {
        let ends = self.homes_without_delete(cx.me()).map(|home| cx.env.leases.granted_until(home));
        let Some(end) = ends.max() else { return false };
        // No lease is granted from now on, although its end moves.
        let end = end.min(*self.leases_end_at.get_or_insert(end));
        let latest_response = self.timer_at + cx.env.config.replica_timeout;
        cx.time() < end && self.callers.iter().all(|waiting| latest_response < waiting.expires_at)
    }

    pub(super) fn report_missed_delete(&self, cx: &mut Cx) {
        for home in self.homes_without_delete(cx.me()) {
            Leases::on_missed_delete(cx, home);
        }
    }
}

impl Puts {
    /// Returns whether a delete has met its quorum without `home`.
    pub fn has_open_delete(&self, me: NodeId, home: NodeId) -> bool {
        let is_open = |put: &Put| put.homes_without_delete(me).any(|it| it == home);
        self.running.values().any(|put| put.leases_end_at.is_some() && is_open(put))
    }
}
