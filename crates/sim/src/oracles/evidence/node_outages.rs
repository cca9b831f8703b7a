//! Records when nodes were down, paused or starting.

use cartwheel_check::{Outage, Part, ViolationKind};
use cartwheel_core::membership::MemberStatus;

use crate::oracles::Findings;
use crate::oracles::findings::found;
use crate::scenario::faults::FaultKind;
use crate::scenario::file::ScenarioFile;
use crate::scenario::invariant::Invariant;
use crate::util::index::NodeIndex;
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

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Cause {
    Down,
    Paused,
    Starting,
}

impl NodeOutages {
    pub fn new(scenario: &ScenarioFile) -> Self {
        let nodes = scenario.cluster.nodes + scenario.cluster.spares;
        let has_clones = scenario.nemesis.is_some_and(|nemesis| nemesis.copy_beside > 0)
            || scenario
                .all_faults()
                .any(|fault| matches!(fault.kind, FaultKind::CopyBeside { .. }));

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

    fn add(&mut self, node: NodeIndex, from_ns: u64, until_ns: u64, cause: Cause) {
        self.ended.push(Outage {
            part: Part::Node(node.number()),
            period: from_ns..=until_ns,
            is_total: cause != Cause::Starting,
        });
    }

    /// Ends all of `node`'s outages, and gives it a new state.
    fn replace(&mut self, at_ns: u64, node: NodeIndex, state: NodeState) {
        let before = std::mem::replace(&mut self.nodes[node.position()], state);
        if let Some(since_ns) = before.down_since_ns {
            self.add(node, since_ns, at_ns, Cause::Down);
        }
        if let Some(since_ns) = before.starting_since_ns {
            self.add(node, since_ns, at_ns, Cause::Starting);
        }
    }

    pub fn on_stop(&mut self, at_ns: u64, node: NodeIndex) {
        let down = NodeState {
            down_since_ns: Some(at_ns),
            ..NodeState::default()
        };
        self.replace(at_ns, node, down);
    }

    pub fn on_pause(&mut self, at_ns: u64, node: NodeIndex, until_ns: u64) {
        self.add(node, at_ns, until_ns, Cause::Paused);
    }

    /// Called when the node detects that its disk is stale, and starts over as after a restart.
    pub fn on_old_copy(&mut self, at_ns: u64, node: NodeIndex) {
        self.nodes[node.position()].starting_since_ns.get_or_insert(at_ns);
    }

    fn is_starting(&self, node: NodeIndex) -> bool {
        self.nodes[node.position()].starting_since_ns.is_some()
    }

    /// Tracks startup, which a node's first input marks.
    pub fn on_input(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeIndex) {
        let at_ns = snapshot.at_ns;
        let state = &self.nodes[node.position()];
        let process = &snapshot.processes[node.position()];

        if state.down_since_ns.is_some() {
            let starting = NodeState {
                starting_since_ns: Some(at_ns),
                ..NodeState::default()
            };
            self.replace(at_ns, node, starting);
        } else if state.starting_since_ns.is_some() && process.status().is_some_and(|status| status.serves())
        {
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
        // So does one on a disk that may be too old. The end of the run shows whether that wait ends.
        let may_wait = process.may_outlive_lease(snapshot.at_ns);
        // A cluster that stops right after its founding has given no disk a lease.
        let is_founding = status.cluster().id().is_none();
        if status.serves() || is_new || is_founding || may_wait || self.has_clones {
            return;
        }

        let waited = snapshot
            .monotonic_time(node.id())
            .since(process.clock.read(up_ns).monotonic);
        let own = status.cluster().members.get(&node.id());
        // A leaving member stops serving once it has handed over its partitions.
        let is_home = status.cluster().ring.members().contains(&node.id());
        let is_member = own.is_some_and(|own| {
            own.status == MemberStatus::Member || (own.status == MemberStatus::Leaving && is_home)
        });
        if is_member && waited > process.config.start_wait + process.config.gossip_interval {
            let facts = found(ViolationKind::Other, node.id(), snapshot.at_ns);
            findings.add(Invariant::RingConverge, facts, || {
                let [at, up] = [snapshot.at_ns, up_ns].map(seconds);
                format!("{node} does not serve at {at}, although it has run on an intact disk since {up}")
            });
        }
    }

    /// Returns all outages, treating ongoing ones as ending at `at_ns`.
    pub fn until(&self, at_ns: u64) -> Vec<Outage> {
        let mut all = self.clone();
        for node in NodeIndex::all(self.nodes.len()) {
            all.replace(at_ns, node, NodeState::default());
        }
        all.ended
    }

    pub fn forget_before(&mut self, at_ns: u64) {
        self.ended.retain(|outage| *outage.period.end() >= at_ns);
    }
}
