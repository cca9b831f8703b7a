//! Creates the application's bucket types, and waits for the nodes to learn of them.

use cartwheel_core::{AdminOp, Status};
use cartwheel_sim::application::Cluster;
use cartwheel_sim::index::ClientIndex;

use super::{PREPARATION, Run, SECOND_NS, VISIT_NS_MAX};

const POLL_NS: u64 = 10_000_000;
/// Faults can keep nodes from learning about the bucket types. After this time, the visits start as soon as
/// the types exist.
const PREPARATION_NS_MAX: u64 = 3 * SECOND_NS;

/// A wait for the nodes to agree on bucket types and properties, before the setup or the first visits.
#[derive(Clone, Copy)]
pub(super) struct Waiting {
    pub since_ns: u64,
    pub needs_setup: bool,
}

impl Run<'_> {
    /// Takes the next step in preparing for the first visits. Returns `true` if the setup should start now.
    pub(super) fn prepare(&mut self, cluster: &mut Cluster<'_, '_>) -> bool {
        let Some(Waiting {
            since_ns,
            needs_setup,
        }) = self.waiting
        else {
            return false;
        };

        let serving =
            (0..self.founders).find(|node| cluster.status(*node).is_some_and(|status| status.serves()));
        let types_exist_somewhere = self
            .types
            .iter()
            .all(|(name, _)| cluster.has_type(name.as_bytes()));
        let wait_ns_max = if types_exist_somewhere {
            PREPARATION_NS_MAX
        } else {
            VISIT_NS_MAX
        };
        let is_late = cluster.now_ns() >= since_ns + wait_ns_max;

        let next = serving.and_then(|node| Some((node, self.next_change(&cluster.status(node)?)?)));
        let serving_node_has_types = serving.is_some() && next.is_none();
        if let Some((node, op)) = next {
            cluster.change(PREPARATION, node, op);
        }

        let may_start = is_late || (serving_node_has_types && cluster.is_ready());
        if !may_start {
            cluster.wake(PREPARATION, POLL_NS);
            return false;
        }

        self.waiting = None;
        if !needs_setup {
            for client in 0..self.clocks.len() {
                cluster.resume(ClientIndex::from_position(client));
            }
        }
        needs_setup
    }

    /// Returns the next step in creating the bucket types, or `None` if the node has them all.
    fn next_change(&self, status: &Status<'_>) -> Option<AdminOp> {
        let (name, props) = self
            .types
            .iter()
            .find(|(name, _)| !status.cluster().has_type(name.as_bytes()))?;
        let name = name.as_bytes().to_vec();
        let props = props.clone();
        let exists = status.cluster().types.contains_key(&name);
        Some(if exists {
            AdminOp::ActivateType { name }
        } else {
            AdminOp::CreateType { name, props }
        })
    }
}
