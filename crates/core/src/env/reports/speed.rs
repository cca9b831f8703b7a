//! How slow each peer is, so that requests can avoid it, and the throttle can tell distance from load.
//!
//! A peer counts as instant until one of its replies is slow. From then on it is asked for reports, as long
//! as it stays slow and this node deals with it. So a healthy cluster in one site measures nothing.

use alloc::vec::Vec;
use core::time::Duration;

use super::{Reports, interval};
use crate::env::cx::Cx;
use crate::model::id::NodeId;

/// The shortest delay that is worth avoiding.
pub(crate) const NOTABLE_DELAY: Duration = Duration::from_millis(10);
/// How many times larger the messages of a small forwarded put are than a question and its report.
const QUESTIONS_PER_FORWARD: u32 = 4;

impl Cx<'_> {
    /// Measures `node` if a reply that `took` this long, or an earlier measurement, shows that it is slow.
    pub fn watch(&mut self, node: NodeId, took: Duration) {
        if node != self.me() && took.max(self.put_time_at(node)) >= NOTABLE_DELAY {
            Reports::ask(self, node, interval(self));
        }
    }

    /// Measures a peer that has asked for a report, if any link of this node is slow.
    ///
    /// A node without clients sees few replies. It would take the peers that it has not measured for instant,
    /// and report that its puts are fast.
    pub(super) fn measure_in_return(&mut self, node: NodeId) {
        if self.longest_distance() >= NOTABLE_DELAY {
            // The peer may ask back in turn. Its question arrives within a round trip, and must end the exchange.
            let pause = interval(self) + 2 * self.round_trip_to(node);
            Reports::ask(self, node, pause);
        }
    }

    /// Returns whether the first question to `node` is in flight.
    pub fn is_being_measured(&self, node: NodeId) -> bool {
        self.env
            .reports
            .peers
            .get(&node)
            .is_some_and(|peer| peer.report.is_none() && peer.questions.len() == 1)
    }

    /// Returns the shortest of the last round trips to `node`, which involve no disk.
    pub fn distance_to(&self, node: NodeId) -> Duration {
        self.env
            .reports
            .peers
            .get(&node)
            .and_then(|peer| peer.round_trips.into_iter().min())
            .unwrap_or_default()
    }

    pub fn longest_distance(&self) -> Duration {
        self.env
            .reports
            .peers
            .keys()
            .map(|peer| self.distance_to(*peer))
            .max()
            .unwrap_or_default()
    }

    /// Returns whether `node` can be expected to reply within the replica timeout.
    pub fn replies_in_time(&self, node: NodeId) -> bool {
        let peer = self.env.reports.peers.get(&node);
        // One or two late answers can come from the start and the end of a partition.
        let is_often_late = peer.is_some_and(|peer| peer.late_answers > 2);
        !is_often_late
            && !self.env.is_unavailable(node)
            && self.distance_to(node) < self.env.config.replica_timeout
    }

    /// Returns the longest of the last round trips to `node`, including one that has not ended yet.
    pub fn round_trip_to(&self, node: NodeId) -> Duration {
        let Some(peer) = self.env.reports.peers.get(&node) else {
            return Duration::ZERO;
        };

        let open = peer
            .questions
            .front()
            .map(|(_, asked_at)| self.time().since(asked_at.monotonic));
        peer.round_trips.into_iter().chain(open).max().unwrap_or_default()
    }

    /// Returns how long a put of this node should take if `node` coordinates it.
    pub fn put_time_at(&self, node: NodeId) -> Duration {
        if node != self.me() {
            let reported = self.env.reports.report_of(node).map(|report| report.put_time);
            return reported
                .unwrap_or_default()
                .saturating_add(self.forwarding_time_to(node));
        }

        // This node's own put waits for its store and for other replicas, for which the median peer stands
        // in.
        let mut round_trips: Vec<Duration> =
            self.active_peers().map(|peer| self.round_trip_to(peer)).collect();
        round_trips.sort_unstable();
        let median = round_trips
            .get(round_trips.len().saturating_sub(1) / 2)
            .copied()
            .unwrap_or_default();
        median + self.env.pending_storage.updates.usual_wait(self.time())
    }

    /// Returns how long the two round trips of a forwarded put should take.
    fn forwarding_time_to(&self, node: NodeId) -> Duration {
        let mut round_trip = self.round_trip_to(node);

        // Within a zone, a delay is not distance, so it may grow with the size of a message. A narrow link
        // would otherwise look usable whenever it is idle, and the forwards would congest it again.
        if round_trip > NOTABLE_DELAY && self.is_in_own_zone(node) {
            round_trip += (QUESTIONS_PER_FORWARD - 1) * (round_trip - NOTABLE_DELAY);
        }
        2 * round_trip
    }

    pub fn is_in_own_zone(&self, node: NodeId) -> bool {
        let members = &self.env.cluster.members;
        // Most clusters have no zones, and glibc's `memcmp` is very slow on the dangling pointer of an empty string.
        let zone_of = |node: NodeId| {
            let zone = &members.get(&node)?.share.value.zone;
            Some((!zone.is_empty()).then_some(zone))
        };
        zone_of(node) == zone_of(self.me())
    }

    /// Moves the nodes that are clearly slower than the fastest available one to the end. The others keep
    /// their order, so that all requests for a key prefer the same node.
    pub fn sort_by_speed(&self, nodes: &mut [NodeId]) {
        if self.env.reports.peers.is_empty() {
            return;
        }

        let available = nodes.iter().filter(|node| !self.env.is_unavailable(**node));
        let fastest = available
            .map(|node| self.put_time_at(*node))
            .min()
            .unwrap_or_default();
        let limit = fastest + NOTABLE_DELAY.max(fastest / 4);
        // All nodes within the limit get the same key, so the stable sort keeps their order.
        nodes.sort_by_key(|node| self.put_time_at(*node).max(limit));
    }
}
