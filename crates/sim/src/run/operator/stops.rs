//! A simulation of `cartwheel cluster ok-to-stop`, which careful operators run before restarting a node.

use cartwheel_core::Status;
use cartwheel_core::membership::{MemberCondition, StopCheck, base_name};

use crate::report::Feature;
use crate::run::Simulator;
use crate::run::faults::fault_log::Strike;
use crate::util::index::NodeIndex;
use crate::world::nodes::Nodes;

impl Simulator<'_> {
    /// Checks whether `node` may stop. The operator asks the node itself, and accepts keys that have few
    /// replicas.
    pub fn check_stop(&mut self, node: NodeIndex) -> Strike {
        if !self.operator.is_careful {
            return Ok(());
        }
        let Some(asked) = self.nodes[node].status().filter(Status::serves) else {
            return Ok(());
        };

        let mut check = StopCheck::default();
        let names = &self.nodes.names;
        check.is_ring_changing = asked.cluster().ring.phase().is_some();
        for member in asked.cluster().active().map(NodeIndex::from_id) {
            let process = &self.nodes[member];
            let is_reachable = process.up_since(self.queue.now()).is_some();
            let reply = match process.status() {
                Some(status) if is_reachable => Ok(condition(&self.nodes, asked, status)),
                _ => Err(String::new()),
            };
            check.members.insert(names.of(member), reply);
        }

        self.meter.features.note(Feature::OkToStop);
        let name = names.latest(base_name(&names.of(node)));
        if !check.obstacles(&name).is_empty() {
            return Err("ok-to-stop did not agree");
        }
        self.inform(|oracle, snapshot| oracle.on_stop_allowed(snapshot, node));
        Ok(())
    }
}

fn condition(nodes: &Nodes, asked: Status<'_>, member: Status<'_>) -> MemberCondition {
    let is_lost = asked
        .cluster()
        .members
        .get(&member.node())
        .is_some_and(|entry| entry.lost.value);

    let mut condition = MemberCondition::default();
    condition.held_back = (!member.serves()).then(String::new);
    condition.is_fetching = is_lost || member.recovering() + member.fetches() > 0;
    condition.hints = member
        .hints()
        .iter()
        .map(|(home, total)| (nodes.names.of(NodeIndex::from_id(*home)), total.keys))
        .collect();
    condition.has_open_handoff = member.handoff_open() > 0;
    condition
}
