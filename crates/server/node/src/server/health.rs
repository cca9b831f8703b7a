//! The health facts that come from the server task.

use std::collections::BTreeMap;

use cartwheel_core::id::NodeId;
use cartwheel_core::membership::NotReadyReason;
use cartwheel_core::message::{LivenessMessage, Message};
use cartwheel_core::{Key, Quorum};
use cartwheel_driver::State;
use cartwheel_link::Priority;

use super::Observers;
use crate::health::links::{Blocked, LinkState, Sample};
use crate::health::verdict::{NodeFacts, PeerFacts};
use cartwheel_driver::peers::common_settings::CommonSettings;

impl Observers {
    pub fn health_facts(&mut self, state: &State, settings: &CommonSettings) -> NodeFacts {
        let store_failures = self.counters.take_new_storage_failures();
        self.ping_all_if_alone(state);
        let broken_links = self.check_links(state);
        self.log_hints(state);
        self.log_wait(state);

        let status = state.node.status();
        let silent = [status.suspected(), status.unheard(), status.down()].concat();
        let peer_facts = |node: NodeId| PeerFacts {
            name: state.peers.name(node),
            is_reachable: !silent.contains(&node) && !state.peers.has_failed(node),
            blocked: broken_links.get(&node).copied(),
            clock: state.peers.get(node).and_then(|peer| peer.clock()),
            differences: compare_settings(state, node, settings),
        };
        let others = status.cluster().active().filter(|node| *node != status.node());
        let mut peers: Vec<PeerFacts> = others.map(peer_facts).collect();
        peers.sort_by(|one, other| one.name.cmp(&other.name));

        let props = status.effective_props_of_type(Key::DEFAULT_TYPE);
        let count = |quorum: Quorum| quorum.resolve(Quorum::Majority, props.n).unwrap_or(props.n);
        let store_wait = status
            .storage_busy_since()
            .map(|since| state.now.monotonic.since(since));
        NodeFacts {
            not_serving: (!status.serves()).then(|| self.report(state).why_not_serving()),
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
            namesake_caller: state.peers.credentials().namesakes.recent_caller(),
        }
    }

    fn log_wait(&mut self, state: &State) {
        let reason = state.node.status().held_back(state.now.monotonic);
        let wait = reason.filter(NotReadyReason::can_be_forced);
        if wait != self.logged_wait
            && let Some(wait) = wait.clone()
        {
            tracing::warn!("this node takes no requests: {}", self.explain(state, wait));
        }
        self.logged_wait = wait;
    }

    fn log_hints(&mut self, state: &State) {
        let hints = state.node.status().hints();
        let pending = hints.into_iter().map(|(home, total)| (home, total.keys));
        for (home, change) in self.hint_log.update(pending.collect(), state.now.monotonic) {
            change.log(&state.peers.name(home));
        }
    }

    /// Samples the links to all members, and returns those that are broken.
    fn check_links(&mut self, state: &State) -> BTreeMap<NodeId, Blocked> {
        let status = state.node.status();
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
            let Some(peer) = state.peers.get(node) else {
                continue;
            };
            let sample = Sample {
                has_received: state.peers.roster.take_heard(node),
                has_delivered: peer.take_acknowledged(),
                has_stalled: peer.take_stalled(),
                is_up_but_unreachable: peer.has_failed() && !down.contains(&node),
            };

            let link = self.links.update(node, others.len(), sample);
            if link != LinkState::Normal {
                peer.send(Message::Liveness(LivenessMessage::Ping), Priority::Foreground);
            }
            if let LinkState::Broken(blocked) = link {
                broken.insert(node, blocked);
            }
        }
        broken
    }

    /// Pings all members if no message has arrived since the last health check.
    ///
    /// The failure detector probes one member at a time, so an idle node in a large cluster would otherwise
    /// be slow to notice that it is cut off.
    fn ping_all_if_alone(&mut self, state: &State) {
        let has_heard_peer = std::mem::take(&mut self.has_heard_peer);
        let status = state.node.status();
        if has_heard_peer || !status.serves() {
            return;
        }

        for member in status.cluster().active() {
            let ping = Message::Liveness(LivenessMessage::Ping);
            state.peers.send(member, Box::new(ping), Priority::Foreground);
        }
    }
}

pub(crate) fn has_lost_data(state: &State) -> bool {
    !state.node.status().cluster().lost_partitions().is_empty()
}

/// Returns how a peer's settings differ from `ours`, or `None` if they cannot be compared yet.
fn compare_settings(state: &State, node: NodeId, ours: &CommonSettings) -> Option<Vec<String>> {
    // Until it serves, a node may not know whether the cluster has security on.
    if !state.node.status().serves() {
        return None;
    }

    let peer = state.peers.get(node)?;
    let differences = ours.differences(&peer.name, &peer.settings()?);
    if !differences.is_empty() {
        // The peer may have changed too. Its settings arrive with its clock, before the check fails.
        peer.doubt_clock();
    }
    Some(differences)
}
