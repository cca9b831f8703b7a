//! A simulation of `cartwheel cluster ok-to-stop`, which careful operators run before restarting a node.

use cartwheel_core::Status;
use cartwheel_core::membership::{MemberCondition, StopCheck, base_name};

use crate::report::Feature;
use crate::run::Simulator;
use crate::run::faults::fault_log::Strike;
use crate::util::node_index::NodeIndex;
use crate::world::nodes::Nodes;

impl Simulator<'_> {
    /// Checks whether `node` may stop. The operator asks the node itself, and accepts keys that have few
    /// replicas.
    pub fn check_stop(&mut self, node: NodeIndex) -> Strike {
        let is_asked = |status: &Status<'_>| self.operator.is_careful && status.serves();
        let Some(asked) = self.nodes[node].status().filter(is_asked) else {
            return Ok(());
        };
        let mut check = StopCheck::default();
        let names = &self.nodes.names;
        check.is_ring_changing = asked.cluster().ring.phase().is_some();
        for member in asked.cluster().active().map(NodeIndex::from_id) {
            let status = self.nodes[member]
                .up_since(self.queue.now())
                .and(self.nodes[member].status());
            check.members.insert(
                names.of(member),
                status
                    .map(|status| condition(&self.nodes, asked, status))
                    .ok_or_else(String::new),
            );
        }
        self.meter.features.note(Feature::OkToStop);
        if !check
            .obstacles(&names.latest(base_name(&names.of(node))))
            .is_empty()
        {
            return Err("ok-to-stop did not agree");
        }
        self.inform(|oracle, snapshot| oracle.on_stop_allowed(snapshot, node));
        Ok(())
    }
}

fn condition(nodes: &Nodes, asked: Status<'_>, member: Status<'_>) -> MemberCondition {
    let mut condition = MemberCondition::default();
    condition.held_back = (!member.serves()).then(String::new);
    let is_lost = asked
        .cluster()
        .members
        .get(&member.node())
        .is_some_and(|entry| entry.lost.value);
    condition.is_fetching = is_lost || member.recovering() + member.fetches() > 0;
    condition.hints = member
        .hints()
        .iter()
        .map(|(home, total)| (nodes.names.of(NodeIndex::from_id(*home)), total.keys))
        .collect();
    condition.has_open_handoff = member.handoff_open() > 0;
    condition
}
