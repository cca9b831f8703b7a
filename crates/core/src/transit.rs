//! Tells a slow peer from a dead one, by what the links between the nodes report.
//!
//! A timeout is meant for a peer that does not answer. It must not end a request whose bytes are still moving, because a second
//! attempt would be no faster. So each report about a request gives it more time. Without reports, all timeouts are fixed.

use alloc::vec;
use alloc::vec::Vec;
use core::time::Duration;

use crate::coordinator::Caller;
use crate::cx::Cx;
use crate::id::{NodeId, OpId};
use crate::internal::Message;
use crate::time::Instant;

/// A report about the link between two nodes. It comes from the peer, or from the node's own driver on behalf of the peer.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum LinkMessage {
    /// Large messages are moving between the two nodes.
    InTransit {
        /// The receiver's requests that wait for these messages.
        ops: Vec<OpId>,
    },
    /// The longest recent round trip to the peer. Zero stands for any time that is short beside the timeouts.
    RoundTrip(Duration),
    /// An attempt to connect to the peer has failed, or has succeeded after such a failure.
    Connected(bool),
}

impl Cx<'_> {
    /// Returns the time that a request of `caller` has at least, now that its bytes have moved. The result is `None` if the client has
    /// set a timeout itself.
    ///
    /// Only the node with the client knows that, so a forwarder gets a report and decides for itself.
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

    /// Returns how long `node` may be silent because it, its link or this node has recently been slow.
    pub fn patience_with(&self, node: NodeId) -> Duration {
        self.env.liveness.round_trip(node).saturating_mul(2).min(self.env.config.request_timeout / 2)
    }

    /// Returns whether `node` has left the cluster, or has been out of reach for as long as a request waits: it has ignored pings and
    /// been silent, or the link could not connect to it. A suspicion is not enough, because a distant node is suspected between its
    /// messages.
    pub fn is_unreachable(&self, node: NodeId) -> bool {
        let liveness = &self.env.liveness;
        let has_lasted = |since: Instant| self.time().since(since) >= self.env.config.request_timeout;
        (liveness.ignores_pings(node) && has_lasted(liveness.last_heard(node)))
            || liveness.unconnected_since(node).is_some_and(has_lasted)
            || self.env.cluster.is_gone(node)
    }

    /// Records whether the link to `node` could connect. A link tries only when it has a message, so the node is pinged meanwhile.
    pub fn on_connected(&mut self, node: NodeId, is_connected: bool) {
        let since = (!is_connected).then(|| self.time());
        self.env.liveness.set_unconnected_since(node, since);
        if !is_connected {
            self.begin_probing();
        }
    }
}
