//! Records when nodes were down, paused or starting.

use cartwheel_check::{Outage, Part, ViolationKind};
use cartwheel_core::membership::MemberStatus;

use crate::oracles::Findings;
use crate::oracles::findings::found;
use crate::scenario::faults::Fault;
use crate::scenario::file::Scenario;
use crate::scenario::promise::Promise;
use crate::util::node_index::NodeIndex;
use crate::util::words::seconds;
use crate::world::cluster_snapshot::ClusterSnapshot;

#[derive(Clone, Debug, Default)]
pub struct NodeOutages {
    ended: Vec<Outage>,
    nodes: Vec<NodeState>,
    /// Whether a fault may start a second process, which can keep the first from serving.
    has_clones: bool,
}

#[derive(Clone, Debug, Default)]
struct NodeState {
    down_since_ns: Option<u64>,
    /// Since when the node has been running but not yet serving.
    starting_since_ns: Option<u64>,
}

impl NodeOutages {
    pub fn new(scenario: &Scenario) -> Self {
        let nodes = scenario.cluster.nodes + scenario.cluster.spares;
        let has_clones = scenario.nemesis.is_some_and(|nemesis| nemesis.copy_beside > 0)
            || scenario
                .all_faults()
                .any(|fault| matches!(fault, Fault::CopyBeside { .. }));
        let down = NodeState {
            down_since_ns: Some(0),
            ..NodeState::default()
        };
        Self {
            ended: Vec::new(),
            nodes: vec![down; nodes as usize],
            has_clones,
        }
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
        self.replace(
            at_ns,
            node,
            NodeState {
                down_since_ns: Some(at_ns),
                ..NodeState::default()
            },
        );
    }

    pub fn on_pause(&mut self, at_ns: u64, node: NodeIndex, until_ns: u64) {
        self.add(node, Some(at_ns), until_ns, true);
    }

    /// Called when the node detects that its disk is stale, and starts over as after a restart.
    pub fn on_old_copy(&mut self, at_ns: u64, node: NodeIndex) {
        self.nodes[node.position()].starting_since_ns.get_or_insert(at_ns);
    }

    pub fn is_starting(&self, node: NodeIndex) -> bool {
        self.nodes[node.position()].starting_since_ns.is_some()
    }

    /// Tracks startup, which a node's first input marks.
    pub fn on_input(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeIndex) {
        let at_ns = snapshot.at_ns;
        let state = &self.nodes[node.position()];
        let serves = || {
            snapshot.processes[node.position()]
                .status()
                .is_some_and(|status| status.serves())
        };
        if state.down_since_ns.is_some() {
            self.replace(
                at_ns,
                node,
                NodeState {
                    starting_since_ns: Some(at_ns),
                    ..NodeState::default()
                },
            );
        } else if state.starting_since_ns.is_some() && serves() {
            self.replace(at_ns, node, NodeState::default());
        }
    }

    /// Checks that a member with an intact disk serves soon after a restart. The checkers skip the requests
    /// of a node that does not.
    pub fn check_serving(&self, snapshot: &ClusterSnapshot<'_>, node: NodeIndex, findings: &mut Findings) {
        let process = &snapshot.processes[node.position()];
        let Some((status, up_ns)) = process.status().zip(process.up_since(snapshot.at_ns)) else {
            return;
        };
        // A first start waits for other nodes, however long they take.
        let is_new = process.starts == 1 && self.is_starting(node);
        if status.serves() || is_new || self.has_clones {
            return;
        }
        let waited = snapshot
            .monotonic_time(node.id())
            .since(process.clock.read(up_ns).monotonic);
        if waited > process.config.start_wait + process.config.gossip_interval
            && status
                .cluster()
                .members
                .get(&node.id())
                .is_some_and(|own| own.status == MemberStatus::Member)
        {
            findings.add(
                Promise::RingConverge,
                found(ViolationKind::Other, node.id(), snapshot.at_ns),
                || {
                    let [at, up] = [snapshot.at_ns, up_ns].map(seconds);
                    format!("{node} does not serve at {at}, although it has run on an intact disk since {up}")
                },
            );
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
