//! The first step of a listing: finding out which nodes are [behind](crate::env::reports).

use alloc::vec::Vec;
use core::time::Duration;

use crate::env::cx::Cx;
use crate::env::reports::{Reports, raise_lag};
use crate::io::message::envelope::Lags;
use crate::model::id::{NodeId, OpId};
use crate::model::membership::Feature;
use crate::model::time::Instant;

#[derive(Clone, Copy, Debug)]
pub(super) struct Survey {
    pub op: OpId,
    pub began_at: Instant,
    pub timer_at: Instant,
    /// How long the listing waits for the reports that it cannot do without.
    pub patience: Duration,
    /// Whether the bucket asks for reads of a single replica, which even an isolated node serves.
    pub allows_minority: bool,
}

pub(super) enum Progress {
    Waiting,
    /// Most members are out of reach, and may have acknowledged any number of writes.
    NoQuorum,
    Done,
}

/// Returns the lag of a node about which a report is missing. It is more than a hint needs to reach a healthy
/// home, and less than a listing may be stale.
pub(super) fn assumed_lag(cx: &Cx) -> Duration {
    2 * cx.env.config.hint_interval
}

impl Survey {
    /// Adds the members' reports to `lags`, if there are enough.
    pub fn poll(&self, cx: &Cx, lags: &mut Lags) -> Progress {
        if !cx.env.config.healing.hints || !cx.env.cluster.has_feature(Feature::LagReports) {
            return Progress::Done;
        }
        let replica_timeout = cx.env.config.replica_timeout;
        let waited = cx.time().since(self.began_at);
        let report_of = |peer| Reports::lags_reported_by(cx, peer, waited + 4 * replica_timeout);
        let silent: Vec<NodeId> = cx
            .active_peers()
            .filter(|peer| report_of(*peer).is_none())
            .collect();
        // Members that are down acknowledge no writes, and the client could not ask them either.
        let unreachable = silent
            .iter()
            .filter(|peer| !cx.env.liveness.refuses_connections(**peer))
            .count();
        let has_quorum = self.allows_minority || 2 * unreachable <= cx.env.cluster.active().count();
        let is_awaited = |peer: &NodeId| {
            if has_quorum {
                waited < replica_timeout && !cx.env.is_unavailable(*peer)
            } else {
                !cx.env.liveness.ignores_pings(*peer)
            }
        };
        if waited < self.patience && silent.iter().any(|peer| cx.is_rejoining() || is_awaited(peer)) {
            return Progress::Waiting;
        }
        if !has_quorum || (!silent.is_empty() && cx.was_cut_off_since(self.began_at)) {
            return Progress::NoQuorum;
        }
        for (node, lag) in cx.active_peers().filter_map(report_of).flatten() {
            raise_lag(lags, *node, *lag);
        }
        // If only the link is at fault, each of its ends may have writes that the other lacks.
        for node in silent.into_iter().flat_map(|peer| [peer, cx.me()]) {
            raise_lag(lags, node, assumed_lag(cx));
        }
        Progress::Done
    }
}
