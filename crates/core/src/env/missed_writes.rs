//! Tells whether this node's copy of a key may lack a write that fallbacks hold for it.
//!
//! A home that refuses a write, because its disk is full or it is overloaded, goes on serving reads. If a
//! majority of the homes has refused, the write is acknowledged by fallbacks, and a quorum of homes replies
//! without it. So such a home says in its replies that it is *behind*, and the get looks further. The same
//! goes for a home that has just started, because it does not know what it has missed.
//!
//! A home stays behind until every member has [reported](super::reports) that it has no writes for it.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use crate::env::cx::Cx;
use crate::env::reports::Reports;
use crate::model::id::NodeId;
use crate::model::key::Key;
use crate::model::time::Instant;

/// Each time is the earliest at which to ask for the reports that rule out a missed write. By then its put has
/// stored a hint, or its coordinator reports it.
#[derive(Debug, Default)]
pub(crate) struct MissedWrites {
    /// The time for the writes that this node has refused, by [group of keys](group_of).
    refused: BTreeMap<u16, Instant>,
    /// The time for the writes from before this node was serving, which may concern any key.
    before_start: Option<Instant>,
    /// The latest of all these times, or `None` if there are none.
    latest: Option<Instant>,
    /// When each peer was asked for its last report without writes for this node.
    cleared_at: BTreeMap<NodeId, Instant>,
}

/// Groups bound the memory. They are small, so that a few refusals under load do not slow down all gets.
fn group_of(key: &Key) -> u16 {
    key.token().0 as u16
}

impl MissedWrites {
    pub fn on_start(cx: &mut Cx) {
        let time = Some(cx.time() + 2 * cx.env.config.replica_timeout);
        let missed = &mut cx.env.missed_writes;
        missed.before_start = time;
        missed.latest = missed.latest.max(time);
    }

    pub fn on_refusal(cx: &mut Cx, key: &Key) {
        if cx.is_home(key) {
            let time = cx.time() + cx.env.config.request_timeout;
            let missed = &mut cx.env.missed_writes;
            missed.refused.insert(group_of(key), time);
            missed.latest = missed.latest.max(Some(time));
        }
    }

    pub fn on_clean_report(&mut self, from: NodeId, asked_at: Instant) {
        self.cleared_at.insert(from, asked_at);
    }

    /// Forgets the writes that all members have ruled out, and asks about the others.
    pub fn poll(cx: &mut Cx) {
        let Some(latest) = cx.env.missed_writes.latest else {
            return;
        };

        let by_all = cx
            .active_peers()
            .map(|peer| cx.env.missed_writes.cleared_at(peer))
            .min();
        cx.env.missed_writes.forget_until(by_all.unwrap_or(latest));

        if cx.startup.is_serving() && cx.env.cluster.is_active(cx.me()) {
            for peer in Vec::from_iter(possible_holders(cx, latest)) {
                Reports::ask(cx, peer, 2 * cx.env.config.replica_timeout);
            }
        }
    }

    fn forget_until(&mut self, until: Instant) {
        self.refused.retain(|_, time| *time > until);
        self.before_start.take_if(|time| *time <= until);
        self.latest.take_if(|time| *time <= until);
    }

    fn cleared_at(&self, peer: NodeId) -> Instant {
        self.cleared_at.get(&peer).copied().unwrap_or_default()
    }

    pub fn is_behind(cx: &Cx, key: &Key) -> bool {
        let missed = &cx.env.missed_writes;
        let time = missed
            .refused
            .get(&group_of(key))
            .copied()
            .max(missed.before_start);
        time.is_some_and(|time| possible_holders(cx, time).next().is_some()) || is_store_late(cx, key)
    }
}

/// Returns the peers that have not ruled out the writes of `time`. One that is down does not count until it
/// returns, because no get could ask it.
fn possible_holders(cx: &Cx, time: Instant) -> impl Iterator<Item = NodeId> {
    cx.active_peers()
        .filter(move |peer| cx.env.missed_writes.cleared_at(*peer) < time && !cx.is_down(*peer))
}

/// Returns whether the store is so slow that a put of `key` may have turned to a fallback. If it hangs,
/// coordinators suspect this node, and may not even send it their writes.
fn is_store_late(cx: &Cx, key: &Key) -> bool {
    let storage = &cx.env.pending_storage;
    storage.updates.longest_wait(cx.time()) >= cx.env.config.replica_timeout
        && (cx.storage_is_stalled() || storage.keys_waiting().any(|waiting| waiting == key))
}
