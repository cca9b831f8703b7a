//! Leases, by which a node knows that it has every delete, so that it can update a data type without reading
//! the key first.
//!
//! An operation is applied to the coordinator's copy. If that copy has missed a delete, the deleted counts
//! and grow-only elements come back. A read before each operation would prevent this, at the cost of a round
//! trip. So a node that updates data types asks all members for a *lease*. A member grants it if it has no
//! hints for the node, and until the lease expires, it acknowledges no delete that the node has not stored. A
//! node with leases from all members has therefore stored every acknowledged delete.
//!
//! Restarts, pauses and partitions need no special handling, because the leases expire. A lease expires by
//! whichever clock gets there first, because the monotonic one stops while a machine is suspended.

use alloc::collections::{BTreeMap, BTreeSet};
use core::time::Duration;

use crate::cx::Cx;
use crate::id::{NodeId, OpId};
use crate::internal::Message;
use crate::membership::Feature;
use crate::time::{Instant, Now, WallTime};

/// The request for a lease, and the grant. A member that denies the lease does not reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum LeaseMessage {
    Ask { op: OpId },
    Grant { op: OpId },
}

#[derive(Debug, Default)]
pub(crate) struct Leases {
    round: Option<Round>,
    /// This node is caught up until this time.
    held_until: (Instant, WallTime),
    /// Whether the last finished round lacked a grant. This is assumed until the first round after a start
    /// succeeds, because a member may have been unreachable since before the restart.
    has_failed: bool,
    /// When the last lease expires that each peer may have from this node.
    granted_until: BTreeMap<NodeId, Instant>,
    /// The peers that missed a delete from this node, each with the time by which the node with its hint will
    /// have stopped granting leases.
    refused_until: BTreeMap<NodeId, Instant>,
}

#[derive(Debug)]
struct Round {
    op: OpId,
    began_at: Now,
    unanswered: BTreeSet<NodeId>,
}

/// Returns how long the granting node honors a lease. The holder renews it after half of that time.
fn term(cx: &Cx) -> Duration {
    2 * cx.env.config.replica_timeout
}

impl Leases {
    /// Asks all members for a new lease, unless this node has just done so.
    pub fn renew(cx: &mut Cx) {
        let is_due = |round: &Round| cx.time().since(round.began_at.monotonic) >= term(cx) / 2;
        // Without hints, no member knows what another one has missed.
        if !cx.env.leases.round.as_ref().is_none_or(is_due)
            || !cx.env.config.healing.hints
            || !cx.env.cluster.has_feature(Feature::Leases)
        {
            return;
        }
        let op = cx.next_op();
        let me = cx.me();
        let peers: BTreeSet<NodeId> = cx.env.cluster.active().filter(|member| *member != me).collect();
        for &peer in &peers {
            cx.send(peer, Message::Lease(LeaseMessage::Ask { op }));
        }
        let round = Round { op, began_at: cx.now, unanswered: peers };
        let last = cx.env.leases.round.replace(round);
        cx.env.leases.has_failed = last.is_none_or(|round| !round.unanswered.is_empty());
        Self::on_grant(cx, me, op);
    }

    pub fn on_grant(cx: &mut Cx, from: NodeId, op: OpId) {
        // The holder gives up a quarter of the term, because the clocks of two nodes run at different rates.
        let usable = term(cx) * 3 / 4;
        let leases = &mut cx.env.leases;
        let Some(round) = leases.round.as_mut().filter(|round| round.op == op) else { return };
        round.unanswered.remove(&from);
        if round.unanswered.is_empty() {
            let Now { monotonic, wall } = round.began_at;
            leases.held_until =
                (monotonic + usable, WallTime(wall.0.saturating_add(usable.as_micros() as u64)));
            leases.has_failed = false;
        }
    }

    pub fn is_caught_up(&self, now: Now) -> bool {
        let (monotonic, wall) = self.held_until;
        now.monotonic < monotonic && now.wall < wall
    }

    /// Returns whether a member may have writes that this node will not get soon.
    pub fn is_out_of_touch(&self) -> bool {
        self.has_failed
    }

    /// `has_open_delete` is whether this node has acknowledged a delete, or is about to, that `from` has not
    /// stored yet.
    pub fn on_ask(cx: &mut Cx, from: NodeId, op: OpId, has_open_delete: bool) {
        let now = cx.time();
        let end = now + term(cx);
        let leases = &mut cx.env.leases;
        leases.granted_until.retain(|_, until| now < *until);
        leases.refused_until.retain(|_, until| now < *until);
        if cx.env.hint_totals.has_hints(from) || leases.refused_until.contains_key(&from) {
            return;
        }
        // Later deletes wait even if this request is denied. Otherwise a steady stream of deletes would
        // prevent every grant.
        leases.granted_until.insert(from, end);
        if !has_open_delete {
            cx.send(from, Message::Lease(LeaseMessage::Grant { op }));
        }
    }

    /// Returns the time until which `peer` may rely on this node.
    pub fn granted_until(&self, peer: NodeId) -> Instant {
        self.granted_until.get(&peer).copied().unwrap_or_default()
    }

    /// Records that a delete finished without `peer`. The node with the hint may have granted a lease just
    /// before it got the hint.
    pub fn on_missed_delete(cx: &mut Cx, peer: NodeId) {
        let until = cx.time() + term(cx);
        cx.env.leases.refused_until.insert(peer, until);
    }
}
