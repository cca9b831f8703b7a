//! The health facts that come from the server task.

use std::collections::BTreeMap;

use cartwheel_core::id::NodeId;
use cartwheel_core::message::{LivenessMessage, Message};
use cartwheel_core::{Key, Quorum};
use cartwheel_link::Priority;

use super::Server;
use crate::health::links::{Blocked, LinkState, Sample};
use crate::health::verdict::{NodeFacts, PeerFacts};
use crate::peers::common_settings::CommonSettings;

impl Server {
    pub(super) fn health_facts(&mut self, settings: &CommonSettings) -> NodeFacts {
        let store_failures = self.counters.take_new_storage_failures();
        self.ping_all_if_alone();
        let broken_links = self.check_links();
        self.log_hints();

        let status = self.node.status();
        let silent = [status.suspected(), status.unheard(), status.down()].concat();
        let peer_facts = |node: NodeId| PeerFacts {
            name: self.peers.name(node),
            is_reachable: !silent.contains(&node) && !self.peers.has_failed(node),
            blocked: broken_links.get(&node).copied(),
            clock: self.peers.get(node).and_then(|peer| peer.clock()),
            differences: self.compare_settings(node, settings),
        };
        let others = status.cluster().active().filter(|node| *node != status.node());
        let mut peers: Vec<PeerFacts> = others.map(peer_facts).collect();
        peers.sort_by(|one, other| one.name.cmp(&other.name));

        let props = status.effective_props_of_type(Key::DEFAULT_TYPE);
        let count = |quorum: Quorum| quorum.resolve(Quorum::Majority, props.n).unwrap_or(props.n);
        let store_wait = status
            .storage_busy_since()
            .map(|since| self.now.monotonic.since(since));
        NodeFacts {
            not_serving: (!status.serves()).then(|| self.report().why_not_serving()),
            is_departing: status.cluster().is_relieved(status.node())
                || status.cluster().is_gone(status.node()),
            quorum: count(props.r).max(count(props.w)).into(),
            peers,
            store_wait: store_wait.unwrap_or_default(),
            store_failures,
            partitions_recovering: status.recovering(),
            fetches: status.fetches(),
            partitions: status.cluster().ring.partitions() as usize,
            partitions_lost: status.cluster().lost_partitions().len(),
            namesake_caller: self.peers.credentials().namesakes.recent_caller(),
        }
    }

    pub(super) fn has_lost_data(&self) -> bool {
        !self.node.status().cluster().lost_partitions().is_empty()
    }

    fn log_hints(&mut self) {
        let hints = self.node.status().hints();
        let pending = hints.into_iter().map(|(home, total)| (home, total.keys));
        for (home, change) in self.hint_log.update(pending.collect(), self.now.monotonic) {
            change.log(&self.peers.name(home));
        }
    }

    /// Samples the links to all members, and returns those that are broken.
    fn check_links(&mut self) -> BTreeMap<NodeId, Blocked> {
        let status = self.node.status();
        let mut broken = BTreeMap::new();
        if !status.serves() {
            return broken;
        }

        let down = status.down();
        let others: Vec<_> = status
            .cluster()
            .active()
            .filter(|node| *node != status.node())
            .collect();
        for &node in &others {
            let Some(peer) = self.peers.get(node) else {
                continue;
            };
            let sample = Sample {
                has_received: self.peers.roster.take_heard(node),
                has_delivered: peer.take_acknowledged(),
                has_stalled: peer.take_stalled(),
                is_up_but_unreachable: peer.has_failed() && !down.contains(&node),
            };

            let state = self.links.update(node, others.len(), sample);
            if state != LinkState::Normal {
                peer.send(Message::Liveness(LivenessMessage::Ping), Priority::Foreground);
            }
            if let LinkState::Broken(blocked) = state {
                broken.insert(node, blocked);
            }
        }
        broken
    }

    /// Returns how a peer's settings differ from `ours`, or `None` if they cannot be compared yet.
    fn compare_settings(&self, node: NodeId, ours: &CommonSettings) -> Option<Vec<String>> {
        // Until it serves, a node may not know whether the cluster has security on.
        if !self.node.status().serves() {
            return None;
        }

        let peer = self.peers.get(node)?;
        let differences = ours.differences(&peer.name, &peer.settings()?);
        if !differences.is_empty() {
            // The peer may have changed too. Its settings arrive with its clock, before the check fails.
            peer.doubt_clock();
        }
        Some(differences)
    }

    /// Pings all members if no message has arrived since the last health check.
    ///
    /// The failure detector probes one member at a time, so an idle node in a large cluster would otherwise
    /// be slow to notice that it is cut off.
    fn ping_all_if_alone(&mut self) {
        let has_heard_peer = std::mem::take(&mut self.has_heard_peer);
        let status = self.node.status();
        if has_heard_peer || !status.serves() {
            return;
        }

        for member in status.cluster().active() {
            let ping = Message::Liveness(LivenessMessage::Ping);
            self.peers.send(member, Box::new(ping), Priority::Foreground);
        }
    }
}
