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
    ///
    /// The time granted is longer than the [patience](Self::patience_with) with a peer, so that a request whose
    /// transfer stops can still use a fallback.
    pub fn grant_time_for_transit(&mut self, caller: Caller, started_at: Instant) -> Option<Instant> {
        match caller {
            Caller::Client(call) if self.env.calls_with_timeout.contains(&call) => return None,
            Caller::Client(_) => {}
            Caller::Peer { node, op } => {
                self.send(node, Message::Link(LinkMessage::InTransit { ops: vec![op] }));
            }
        }

        let limit = started_at + self.longest_timeout();
        Some(limit.min(self.time() + self.env.config.request_timeout))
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
