//! Distinguishing a slow peer from a dead one, using reports from the links between nodes.
//!
//! Timeouts are meant for unresponsive peers. They must not abort a request whose bytes are still being
//! transferred, because a retry would be no faster. Each progress report therefore extends the request's
//! deadline. Without reports, all timeouts are fixed.

use alloc::vec;
use core::time::Duration;

use crate::env::cx::{Caller, Cx};
use crate::io::message::envelope::{LinkMessage, Message};
use crate::model::id::NodeId;
use crate::model::time::Instant;

impl Cx<'_> {
    /// Returns the minimum deadline for a request of `caller` whose transfer has made progress, or `None` if
    /// the client set its own timeout.
    ///
    /// Only the node that the client is connected to knows whether it did, so a forwarder is sent a report
    /// and decides for itself.
    pub fn grant_time_for_transit(&mut self, caller: Caller, started_at: Instant) -> Option<Instant> {
        match caller {
            Caller::Client(call) if self.env.calls_with_timeout.contains(&call) => return None,
            Caller::Client(_) => {}
            Caller::Peer { node, op } => {
                self.send(node, Message::Link(LinkMessage::InTransit { ops: vec![op] }));
            }
        }

        let limit = started_at + self.longest_timeout();
        Some(limit.min(self.time() + self.env.config.request_timeout / 2))
    }

    /// Returns how long to tolerate silence from `node`, given that it, its link or this node has recently
    /// been slow.
    pub fn patience_with(&self, node: NodeId) -> Duration {
        self.env
            .liveness
            .round_trip(node)
            .saturating_mul(2)
            .min(self.env.config.request_timeout / 2)
    }

    /// Returns whether `node` has left the cluster, or has been unreachable for a full request timeout: it
    /// has ignored pings and sent nothing, or the link could not connect. Suspicion is not enough, because a
    /// distant node is suspected between its messages.
    pub fn is_unreachable(&self, node: NodeId) -> bool {
        let liveness = &self.env.liveness;
        let has_lasted = |since: Instant| self.time().since(since) >= self.env.config.request_timeout;
        let is_silent = (liveness.ignores_pings(node) && has_lasted(liveness.last_heard(node)))
            || liveness.unconnected_since(node).is_some_and(has_lasted);
        (is_silent && !self.is_rejoining()) || self.env.cluster.is_gone(node)
    }

    /// Returns whether this node was cut off from all peers until a moment ago. Its connections return one by
    /// one, so the silence of a peer means nothing yet.
    pub fn is_rejoining(&self) -> bool {
        self.is_recent(self.env.liveness.rejoined_at)
    }

    /// Returns whether a partition may have ended a moment ago, also one that had other nodes on this side.
    ///
    /// Unlike after [rejoining](Self::is_rejoining), W nodes may have been reachable all along. So this
    /// justifies a wait only in the first half of a request's time.
    pub fn is_healing(&self) -> bool {
        self.is_recent(self.env.liveness.healed_at)
    }

    fn is_recent(&self, at: Option<Instant>) -> bool {
        at.is_some_and(|at| self.time().since(at) < self.env.config.request_timeout / 2)
    }

    /// Returns whether a time in which this node was cut off has ended after `started_at`. A request that has
    /// spent its time in that cut must not settle for the first nodes to reconnect.
    pub fn was_cut_off_since(&self, started_at: Instant) -> bool {
        self.env.liveness.rejoined_at > Some(started_at)
    }

    /// Records the outcome of an attempt to connect to `node`. A link reconnects only when it has a message
    /// to send, so the node is pinged while it is disconnected.
    pub fn on_connection_attempt(&mut self, node: NodeId, outcome: &LinkMessage) {
        self.env
            .liveness
            .on_connection_attempt(node, self.now.monotonic, outcome);
        if *outcome != LinkMessage::Connected(true) {
            self.begin_probing();
        }
    }
}
