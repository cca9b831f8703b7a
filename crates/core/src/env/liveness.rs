//! The local failure detector, which suspects peers that do not answer requests (section 4.8.3 of the Dynamo
//! paper).
//!
//! Each node decides this for itself: if A gets no answers from B, A uses other nodes, even if C can still
//! reach B. A wrong suspicion costs a hint, but never loses a write.
//!
//! | a peer is | once | so requests |
//! |---|---|---|
//! | suspected | it has missed a few requests | ask a fallback too |
//! | [down](Cx::is_down) | it also ignores pings, or refuses connections | count that fallback |
//! | [unreachable](Cx::is_unreachable) | that has lasted for a request timeout | fail at once if they need it |
//!
//! After a partition, connections return one by one. So for a while after this node has heard one of many
//! silent peers, silence makes no peer down or unreachable.

use alloc::vec::Vec;
use core::ops::Range;
use core::time::Duration;

use crate::env::cx::Cx;
use crate::env::deadlines::Timer;
use crate::io::config::Config;
use crate::io::message::LivenessMessage;
use crate::io::message::envelope::{LinkMessage, Message};
use crate::model::id::NodeId;
use crate::model::node_map::NodeMap;
use crate::model::time::Instant;

#[derive(Debug)]
pub(crate) struct Liveness {
    peers: NodeMap<Peer>,
    /// Whether the timer for the next pings is armed.
    pub is_probing: bool,
    /// When any peer was last heard.
    last_contact: Option<Instant>,
    /// When this node last heard a peer after it had heard none for a while.
    pub rejoined_at: Option<Instant>,
    /// The same, or when it last heard of one of many suspected peers while others had stayed in reach.
    reconnected_at: Option<Instant>,
}

#[derive(Clone, Copy, Debug, Default)]
struct Peer {
    /// The number of requests that the peer has not answered since its last message.
    missed_requests: u32,
    /// When the first of those requests was sent.
    first_missed_at: Instant,
    last_heard: Instant,
    /// The longest recent round trip that the link has reported.
    round_trip: Duration,
    /// Since when the link has been unable to connect. The peer's own connection may still work.
    unconnected_since: Option<Instant>,
    refuses_connections: bool,
    /// When the peer last said that it was not serving yet.
    starting_at: Option<Instant>,
    is_suspected: bool,
    /// How often the peer has been pinged since it became suspected.
    pings: u32,
}

impl Peer {
    fn ignores_pings(&self) -> bool {
        // The second ping is sent a whole probe interval after the first.
        self.pings >= 2
    }
}

impl Liveness {
    pub fn new(me: NodeId, members: impl Iterator<Item = NodeId>) -> Self {
        let peers = members
            .filter(|member| *member != me)
            .map(|member| (member, Peer::default()));
        Self {
            peers: peers.collect(),
            is_probing: false,
            last_contact: None,
            rejoined_at: None,
            reconnected_at: None,
        }
    }

    /// Sets the peers, and forgets the nodes that are not in `members`.
    pub fn set_peers(&mut self, me: NodeId, members: impl Iterator<Item = NodeId>) {
        let known = core::mem::take(&mut self.peers);
        let peer = |member: NodeId| (member, known.get(member).copied().unwrap_or_default());
        self.peers = members.filter(|member| *member != me).map(peer).collect();
    }

    pub fn is_suspected(&self, node: NodeId) -> bool {
        self.peers.get(node).is_some_and(|peer| peer.is_suspected)
    }

    pub fn suspected(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.peers
            .entries()
            .iter()
            .filter(|(_, peer)| peer.is_suspected)
            .map(|(node, _)| *node)
    }

    /// Returns the number of peers that have missed a request, but are not suspected yet.
    pub fn silent_peers(&self) -> u32 {
        self.peers
            .entries()
            .iter()
            .filter(|(_, peer)| peer.missed_requests > 0 && !peer.is_suspected)
            .count() as u32
    }

    pub fn note_starting(&mut self, node: NodeId, now: Instant) {
        if let Some(peer) = self.peers.get_mut(node) {
            peer.starting_at = Some(now);
        }
    }

    pub fn starting_at(&self, node: NodeId) -> Option<Instant> {
        self.peers.get(node)?.starting_at
    }

    /// Returns the time of the last message from `node`, or 0 if there was none.
    pub fn last_heard(&self, node: NodeId) -> Instant {
        self.peers.get(node).map_or(Instant(0), |peer| peer.last_heard)
    }

    /// Returns the peers that this node has not heard from since it started.
    pub fn unheard(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.peers
            .entries()
            .iter()
            .filter(|(_, peer)| peer.last_heard == Instant(0))
            .map(|(node, _)| *node)
    }

    /// Records that `node` is up, by its own message or that of another member. Returns `true` if it was suspected.
    pub fn heard(&mut self, node: NodeId, now: Instant) -> bool {
        if self.ends_partition(node) {
            self.reconnected_at = Some(now);
        }
        let Some(peer) = self.peers.get_mut(node) else {
            return false;
        };

        peer.last_heard = now;
        peer.missed_requests = 0;
        peer.pings = 0;
        core::mem::take(&mut peer.is_suspected)
    }

    /// Records a message from any peer, and notes if it ends a time in which this node was cut off or paused.
    pub fn on_contact(&mut self, from: NodeId, now: Instant, config: &Config) {
        let silence = now.since(self.last_contact.unwrap_or(now));
        self.last_contact = Some(now);

        // The failure detector gets an answer from some peer in almost every interval.
        if silence >= 2 * config.swim_interval
            || (silence >= config.replica_timeout && self.ends_partition(from))
        {
            self.rejoined_at = Some(now);
            self.reconnected_at = Some(now);
        }
    }

    /// Returns whether `node` is suspected along with all other peers, or with at least two.
    fn ends_partition(&self, node: NodeId) -> bool {
        self.is_suspected(node) && self.suspected().count() >= self.peers.entries().len().min(3)
    }

    pub fn round_trip(&self, node: NodeId) -> Duration {
        self.peers
            .get(node)
            .map_or(Duration::ZERO, |peer| peer.round_trip)
    }

    pub fn set_round_trip(&mut self, node: NodeId, round_trip: Duration) {
        if let Some(peer) = self.peers.get_mut(node) {
            peer.round_trip = round_trip;
        }
    }

    /// Returns whether the link's last attempt found that nothing listens at the address of `node`.
    pub fn refuses_connections(&self, node: NodeId) -> bool {
        self.peers.get(node).is_some_and(|peer| peer.refuses_connections)
    }

    pub fn on_connection_attempt(&mut self, node: NodeId, now: Instant, outcome: &LinkMessage) {
        let Some(peer) = self.peers.get_mut(node) else {
            return;
        };

        peer.refuses_connections = *outcome == LinkMessage::Refused;
        if *outcome == LinkMessage::Connected(true) {
            peer.unconnected_since = None;
            // The earlier pings had no connection, so the peer has not ignored them.
            peer.pings = 0;
        } else if peer.unconnected_since.is_none() {
            peer.unconnected_since = Some(now);
        }
    }

    /// Records that `node` has not answered a request during `wait`. Returns `true` if that makes it
    /// suspected.
    ///
    /// The request does not count if a message from the node has arrived in the meantime, and a silence
    /// shorter than `patience` is never suspicious.
    pub fn missed(
        &mut self,
        node: NodeId,
        wait: Range<Instant>,
        suspect_after: u32,
        patience: Duration,
    ) -> bool {
        let Some(peer) = self.peers.get_mut(node) else {
            return false;
        };
        let was_heard_since = peer.last_heard >= wait.start && peer.last_heard > Instant(0);
        if peer.is_suspected || was_heard_since {
            return false;
        }

        if peer.missed_requests == 0 {
            peer.first_missed_at = wait.start;
        }
        peer.missed_requests = peer.missed_requests.saturating_add(1);
        peer.is_suspected =
            peer.missed_requests >= suspect_after && wait.end.since(peer.first_missed_at) >= patience;
        peer.is_suspected
    }

    /// Suspects `node`, because other members do. Returns `true` if it was not already suspected.
    pub fn declared_down(&mut self, node: NodeId) -> bool {
        let Some(peer) = self.peers.get_mut(node) else {
            return false;
        };
        let was_suspected = core::mem::replace(&mut peer.is_suspected, true);
        !was_suspected
    }
}

impl Cx<'_> {
    /// Returns whether a request need not wait for `node`. A suspicion alone can be due to a few slow replies.
    pub fn is_down(&self, node: NodeId) -> bool {
        let is_down = |peer: &Peer| {
            let has_missed = peer.is_suspected || peer.missed_requests > 0;
            (has_missed && peer.refuses_connections) || (peer.ignores_pings() && !self.is_reconnecting())
        };
        self.env.liveness.peers.get(node).is_some_and(is_down) || self.env.cluster.is_gone(node)
    }

    /// Returns whether a request that needs `node` is certain to time out.
    pub fn is_unreachable(&self, node: NodeId) -> bool {
        let has_lasted = |since: Instant| self.time().since(since) >= self.env.config.request_timeout;
        let is_silent = self.env.liveness.peers.get(node).is_some_and(|peer| {
            (peer.ignores_pings() && has_lasted(peer.last_heard))
                || peer.unconnected_since.is_some_and(has_lasted)
        });
        (is_silent && !self.is_reconnecting()) || self.env.cluster.is_gone(node)
    }

    pub fn is_reconnecting(&self) -> bool {
        self.has_reconnected_within(self.env.config.request_timeout / 2)
    }

    pub fn has_reconnected_within(&self, time: Duration) -> bool {
        let reconnected_at = self.env.liveness.reconnected_at;
        reconnected_at.is_some_and(|at| self.time().since(at) < time)
    }
}

/// Pings every peer that is suspected or has no connection, and repeats this as long as there are any.
pub(crate) fn on_probe_timer(cx: &mut Cx) {
    let peers = cx.env.liveness.peers.entries().iter();
    let doubtful: Vec<NodeId> = peers
        .filter(|(_, peer)| peer.is_suspected || peer.unconnected_since.is_some())
        .map(|(node, _)| *node)
        .collect();

    cx.env.liveness.is_probing = !doubtful.is_empty();
    if cx.env.liveness.is_probing {
        cx.arm(cx.time() + cx.env.config.probe_interval, Timer::Probe);
    }

    for node in doubtful {
        if let Some(peer) = cx.env.liveness.peers.get_mut(node)
            && peer.is_suspected
        {
            peer.pings = peer.pings.saturating_add(1);
        }
        cx.send(node, Message::Liveness(LivenessMessage::Ping));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PEER: NodeId = NodeId(2);

    fn liveness() -> Liveness {
        Liveness::new(NodeId(1), [NodeId(1), PEER].into_iter())
    }

    #[test]
    fn unanswered_requests_in_a_row_make_a_peer_suspected_until_its_next_message() {
        let mut liveness = liveness();
        assert!(!liveness.missed(PEER, Instant(1)..Instant(9), 2, Duration::ZERO));
        assert!(liveness.missed(PEER, Instant(2)..Instant(9), 2, Duration::ZERO));
        assert!(liveness.is_suspected(PEER));
        assert!(liveness.unheard().eq([PEER]));
        assert!(liveness.heard(PEER, Instant(3)));
        assert!(!liveness.is_suspected(PEER));
        assert!(liveness.unheard().eq([]));
    }

    #[test]
    fn a_peer_that_has_been_slow_may_be_silent_for_longer() {
        let mut liveness = liveness();
        let patience = Duration::from_nanos(10);
        assert!(!liveness.missed(PEER, Instant(1)..Instant(3), 1, patience));
        assert!(!liveness.missed(PEER, Instant(8)..Instant(10), 1, patience));
        assert!(liveness.missed(PEER, Instant(9)..Instant(11), 1, patience));
    }

    #[test]
    fn news_of_one_of_many_suspected_peers_begins_a_reconnection() {
        for (suspected, reconnected_at) in [(2, None), (3, Some(Instant(7)))] {
            let mut liveness = Liveness::new(NodeId(1), (1..=6).map(NodeId));
            for node in 2..2 + suspected {
                liveness.declared_down(NodeId(node));
            }
            liveness.heard(PEER, Instant(7));
            assert_eq!(liveness.reconnected_at, reconnected_at);
        }
    }

    #[test]
    fn a_request_older_than_the_last_message_does_not_count() {
        let mut liveness = liveness();
        liveness.heard(PEER, Instant(5));
        assert!(!liveness.missed(PEER, Instant(4)..Instant(9), 1, Duration::ZERO));
        assert!(liveness.missed(PEER, Instant(6)..Instant(9), 1, Duration::ZERO));
    }
}
