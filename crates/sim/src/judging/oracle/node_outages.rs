//! Records when nodes were down, paused or starting.

use cartwheel_check::{Outage, Part};

use super::ClusterSnapshot;
use crate::node_index::NodeIndex;

#[derive(Clone, Debug, Default)]
pub struct NodeOutages {
    ended: Vec<Outage>,
    nodes: Vec<NodeState>,
}

#[derive(Clone, Debug, Default)]
struct NodeState {
    down_since_ns: Option<u64>,
    /// Since when the node has been running but not yet serving.
    starting_since_ns: Option<u64>,
}

impl NodeOutages {
    pub fn new(nodes: u32) -> Self {
        let down = NodeState { down_since_ns: Some(0), ..NodeState::default() };
        Self { ended: Vec::new(), nodes: vec![down; nodes as usize] }
    }

    fn add(&mut self, node: NodeIndex, from_ns: Option<u64>, until_ns: u64, is_total: bool) {
        self.ended.extend(from_ns.map(|ns| Outage {
            part: Part::Node(node.number()),
            period: ns..=until_ns,
            is_total,
        }));
    }

    /// Ends all of `node`'s outages, and gives it a new state.
    fn replace(&mut self, at_ns: u64, node: NodeIndex, state: NodeState) {
        let before = std::mem::replace(&mut self.nodes[node.position()], state);
        self.add(node, before.down_since_ns, at_ns, true);
        self.add(node, before.starting_since_ns, at_ns, false);
    }

    pub fn on_stop(&mut self, at_ns: u64, node: NodeIndex) {
        self.replace(at_ns, node, NodeState { down_since_ns: Some(at_ns), ..NodeState::default() });
    }

    pub fn on_pause(&mut self, at_ns: u64, node: NodeIndex, until_ns: u64) {
        self.add(node, Some(at_ns), until_ns, true);
    }

    /// Called when the node detects that its disk is stale, and starts over as after a restart.
    pub fn on_old_copy(&mut self, at_ns: u64, node: NodeIndex) {
        self.nodes[node.position()].starting_since_ns.get_or_insert(at_ns);
    }

    /// Tracks startup, which a node's first input marks.
    pub fn on_input(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeIndex) {
        let at_ns = snapshot.at_ns;
        let state = &self.nodes[node.position()];
        let serves = || snapshot.processes[node.position()].status().is_some_and(|status| status.serves());
        if state.down_since_ns.is_some() {
            self.replace(at_ns, node, NodeState { starting_since_ns: Some(at_ns), ..NodeState::default() });
        } else if state.starting_since_ns.is_some() && serves() {
            self.replace(at_ns, node, NodeState::default());
        }
    }

    /// Returns all outages, treating ongoing ones as ending at `at_ns`.
    pub fn until(&self, at_ns: u64) -> Vec<Outage> {
        let mut all = self.clone();
        NodeIndex::all(self.nodes.len()).for_each(|node| all.replace(at_ns, node, NodeState::default()));
        all.ended
    }

    pub fn forget_before(&mut self, at_ns: u64) {
        self.ended.retain(|outage| *outage.period.end() >= at_ns);
    }
}
