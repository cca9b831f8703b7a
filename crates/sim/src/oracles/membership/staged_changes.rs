//! Part of `RingConverge`: a running node keeps a staged change until an operator commits or clears it, on any
//! node, or it becomes impossible.
//!
//! The end of a run cannot show this, because simulated operators stage a change again if it has vanished.

use std::collections::{BTreeMap, BTreeSet};

use cartwheel_check::ViolationKind;
use cartwheel_core::id::NodeId;
use cartwheel_core::membership::{Change, Cluster};
use cartwheel_core::{AdminOp, Input};

use crate::oracles::facts::{Scene, Subscriber};
use crate::oracles::findings::found;
use crate::scenario::invariant::Invariant;
use crate::util::index::NodeIndex;
use crate::util::words::seconds;

#[derive(Debug, Default)]
pub struct StagedChangeOracle {
    /// The staged changes of each running node before its last input.
    views: Vec<BTreeMap<NodeId, Change>>,
    /// The first change that an operator has requested for each member.
    requested: BTreeMap<NodeId, Change>,
    /// The members whose change an operator has committed, cleared or replaced.
    released: BTreeSet<NodeId>,
}

impl Subscriber for StagedChangeOracle {
    /// Checks the effect of the previous input of `node`, and notes what `input` releases.
    fn received(
        &mut self,
        Scene {
            snapshot,
            evidence,
            findings,
        }: Scene<'_>,
        node: NodeId,
        input: &Input,
    ) {
        if self.requested.is_empty() && !matches!(input, Input::Admin(_)) {
            return;
        }
        let Some(cluster) = snapshot.status(node).map(|status| status.cluster()) else {
            return;
        };

        let staged = &cluster.staged.value;
        let view = NodeIndex::from_id(node).entry_in(&mut self.views);
        if view != staged {
            let before = std::mem::replace(view, staged.clone());
            // A node on a stale disk exchanges its cluster state for that of the members.
            if let Some(member) = self
                .find_dropped(node, before, cluster)
                .filter(|_| !evidence.may_lack_data(node))
            {
                let facts = found(ViolationKind::Other, node, snapshot.at_ns);
                findings.add(Invariant::RingConverge, facts, || {
                    let at = seconds(snapshot.at_ns);
                    format!(
                        "by {at}, {node} had dropped the staged change of {member}, which no operator had committed \
                         or cleared"
                    )
                });
            }
        }

        if let Input::Admin(request) = input {
            self.on_request(cluster, &request.op);
        }
    }

    /// A crash may lose the changes that `node` has not saved.
    fn crashed(&mut self, _: Scene<'_>, node: NodeId) {
        NodeIndex::from_id(node).entry_in(&mut self.views).clear();
    }
}

impl StagedChangeOracle {
    fn find_dropped(&self, node: NodeId, before: BTreeMap<NodeId, Change>, now: &Cluster) -> Option<NodeId> {
        for (member, change) in before {
            let is_missing = !now.staged.value.contains_key(&member) && !self.released.contains(&member);
            if is_missing && now.clone().stage(node, member, change).is_ok() {
                return Some(member);
            }
        }
        None
    }

    fn on_request(&mut self, cluster: &Cluster, op: &AdminOp) {
        match op {
            AdminOp::Stage { node, change } => {
                let first = self.requested.entry(*node).or_insert_with(|| change.clone());
                if first != change {
                    self.released.insert(*node);
                }
            }
            AdminOp::Commit { .. } => {
                if let Ok(plan) = cluster.plan() {
                    self.released.extend(plan.changes.keys());
                }
            }
            AdminOp::Clear => self.released.extend(cluster.staged.value.keys()),
            _ => {}
        }
    }
}
