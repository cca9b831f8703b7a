//! Tells a node who is *behind*: who may lack writes that have been acknowledged.
//!
//! Only the coordinator of a write, or the node with its hint, knows who has missed it. So a node that lists
//! keys or changes data types asks all members. Each reports its *lags*: for how long it has had writes that
//! another node lacks. A listing then reads from the homes with the least lag.
//!
//! A member that has nothing for the asking node also grants it a *lease*. Until that expires, the member
//! acknowledges a delete only if this node or a majority of the homes has stored it. With leases from all
//! members, a read of such a majority therefore finds every acknowledged delete.
//!
//! Restarts, pauses and partitions need no special handling, because reports and leases age. They do so by
//! whichever clock is faster, because the monotonic one stops while a machine is suspended.

use alloc::collections::{BTreeMap, VecDeque};
use alloc::vec::Vec;
use core::time::Duration;

use crate::cx::Cx;
use crate::id::{NodeId, OpId};
use crate::internal::Message;
use crate::membership::Feature;
use crate::time::{Instant, Now};

/// The question who is behind, and its answers.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum LeaseMessage {
    Ask {
        op: OpId,
    },
    /// The lease of release 0.1.2, which promises every delete to the holder itself. Later releases do not
    /// send it.
    Grant {
        op: OpId,
    },
    Report {
        op: OpId,
        grants_lease: bool,
        lags: Lags,
    },
}

/// For how long each node has lacked some write. Nodes that lack none have no entry.
pub(crate) type Lags = BTreeMap<NodeId, Duration>;

#[derive(Debug, Default)]
pub(crate) struct Leases {
    /// The recent questions to all members, oldest first.
    rounds: VecDeque<(OpId, Now)>,
    reports: BTreeMap<NodeId, Report>,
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
struct Report {
    asked_at: Now,
    grants_lease: bool,
    lags: Lags,
}

/// Returns how long the granting node honors a lease. The holder renews it after half of that time.
fn term(cx: &Cx) -> Duration {
    2 * cx.env.config.replica_timeout
}

fn age(cx: &Cx, time: Now) -> Duration {
    cx.time().since(time.monotonic).max(Duration::from_micros(cx.now.wall.0.saturating_sub(time.wall.0)))
}

pub(crate) fn raise_lag(lags: &mut Lags, node: NodeId, lag: Duration) {
    let known = lags.entry(node).or_default();
    *known = lag.max(*known);
}

impl Leases {
    /// Asks all members for a new report, unless this node has just done so.
    pub fn renew(cx: &mut Cx) {
        let last = cx.env.leases.rounds.back().map(|(_, asked_at)| *asked_at);
        // Without hints, no member knows what another one has missed.
        if last.is_some_and(|asked_at| age(cx, asked_at) < term(cx) / 2)
            || !cx.env.config.healing.hints
            || !cx.env.cluster.has_feature(Feature::Leases)
        {
            return;
        }
        let op = cx.next_op();
        for peer in cx.active_peers().collect::<Vec<_>>() {
            cx.send(peer, Message::Lease(LeaseMessage::Ask { op }));
        }
        cx.env.leases.has_failed = !Self::have_all_granted(cx, |asked_at| Some(asked_at) == last);
        let now = cx.time();
        let leases = &mut cx.env.leases;
        leases.reports.retain(|peer, _| cx.env.cluster.is_active(*peer));
        leases.rounds.retain(|(_, asked_at)| now.since(asked_at.monotonic) < cx.env.config.request_timeout);
        leases.rounds.push_back((op, cx.now));
    }

    pub fn on_report(cx: &mut Cx, from: NodeId, op: OpId, grants_lease: bool, lags: Lags) {
        let leases = &mut cx.env.leases;
        let Some(&(_, asked_at)) = leases.rounds.iter().rfind(|(round, _)| *round == op) else { return };
        if leases.reports.get(&from).is_none_or(|known| known.asked_at.monotonic <= asked_at.monotonic) {
            leases.reports.insert(from, Report { asked_at, grants_lease, lags });
        }
        if cx.env.leases.has_failed && Self::are_held(cx) {
            cx.env.leases.has_failed = false;
        }
    }

    /// Returns whether this node has a lease from every other member.
    pub fn are_held(cx: &Cx) -> bool {
        // The holder gives up a quarter of the term, because the clocks of two nodes run at different rates.
        Self::have_all_granted(cx, |asked_at| age(cx, asked_at) < term(cx) * 3 / 4)
    }

    fn have_all_granted(cx: &Cx, is_recent: impl Fn(Now) -> bool) -> bool {
        let mut reports = cx.active_peers().map(|peer| cx.env.leases.reports.get(&peer));
        reports.all(|report| report.is_some_and(|report| report.grants_lease && is_recent(report.asked_at)))
    }

    /// Returns what `peer` has reported, if it was asked at most `age_max` ago.
    pub fn lags_reported_by<'a>(cx: &'a Cx, peer: NodeId, age_max: Duration) -> Option<&'a Lags> {
        let report = cx.env.leases.reports.get(&peer)?;
        (age(cx, report.asked_at) <= age_max).then_some(&report.lags)
    }

    pub fn has_reports(&self) -> bool {
        !self.reports.is_empty()
    }

    /// Returns whether a member may have writes that this node will not get soon.
    pub fn is_out_of_touch(&self) -> bool {
        self.has_failed
    }

    /// `has_open_delete` is whether this node has acknowledged a delete, or is about to, that neither `from`
    /// nor a majority of the homes has stored yet.
    pub fn on_ask(cx: &mut Cx, from: NodeId, op: OpId, has_open_delete: bool, lags: Lags) {
        if !cx.env.cluster.has_feature(Feature::LagReports) {
            return;
        }
        let now = cx.time();
        let end = now + term(cx);
        let leases = &mut cx.env.leases;
        leases.granted_until.retain(|_, until| now < *until);
        leases.refused_until.retain(|_, until| now < *until);
        let is_behind = cx.env.hint_totals.has_hints(from) || leases.refused_until.contains_key(&from);
        if !is_behind {
            // Later deletes wait even if an open one prevents this grant. Otherwise a steady stream of deletes
            // would prevent every grant.
            leases.granted_until.insert(from, end);
        }
        let grants_lease = !is_behind && !has_open_delete;
        cx.send(from, Message::Lease(LeaseMessage::Report { op, grants_lease, lags }));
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
