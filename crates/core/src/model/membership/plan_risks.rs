//! Whether a valid commit or cancellation is also safe. Drivers check this before they submit it, because an
//! operator may accept the risk. This module has no side effects.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use super::{Change, Cluster, Plan};
use crate::model::id::NodeId;
use crate::model::ring::Partition;

/// The fewest founding members with which a cluster may grow. If all of them lose their disks while the other
/// members are down, they cannot know that their cluster exists.
pub const FOUNDERS_MIN: usize = 3;

/// The result of asking all members just before a change. What gossip says about them can be outdated.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RollCall {
    /// The nodes that have answered, including the one that asked.
    pub answered: BTreeSet<NodeId>,
    /// The nodes that any of those can reach.
    pub reached: BTreeSet<NodeId>,
}

/// What speaks against declaring members dead.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RemovalRisks {
    /// Those of them that are running.
    pub alive: Vec<NodeId>,
    /// Whether at most half of the members have answered, so that the others could declare these dead instead.
    pub lacks_majority: bool,
}

impl Cluster {
    /// Returns the `unreachable` nodes without which `plan` cannot finish. A removal may proceed despite the members
    /// among them, because more removals may have to follow.
    pub fn awaited_by_commit(&self, plan: &Plan, unreachable: &[NodeId]) -> Vec<NodeId> {
        let is_removal = plan.changes.values().any(Change::is_forced);
        let mut awaited = self.participants(plan);
        awaited.retain(|node| unreachable.contains(node) && !(is_removal && self.is_active(*node)));
        awaited
    }

    /// Returns the `unreachable` nodes without which a cancellation cannot finish. A joining node may have
    /// copies of acknowledged writes, so only an operator can declare it `dead`.
    pub fn awaited_by_cancel(&self, dead: &[NodeId], unreachable: &[NodeId]) -> Vec<NodeId> {
        let mut awaited = self.newcomers();
        awaited.retain(|node| unreachable.contains(node) && !dead.contains(node));
        awaited
    }

    /// Returns the risks of declaring the nodes `dead`. One that only waits to join has no data, and is no risk.
    pub fn risks_of_removal(&self, dead: &[NodeId], roll: &RollCall) -> RemovalRisks {
        let members = Vec::from_iter(dead.iter().copied().filter(|node| self.is_active(*node)));
        if members.is_empty() {
            return RemovalRisks::default();
        }

        let is_alive = |node: &NodeId| roll.answered.contains(node) || roll.reached.contains(node);
        let answered = self.active().filter(|node| roll.answered.contains(node)).count();
        RemovalRisks {
            alive: members.into_iter().filter(is_alive).collect(),
            lacks_majority: 2 * answered <= self.active().count(),
        }
    }

    /// Returns the nodes for which each step of `plan` waits.
    pub fn participants(&self, plan: &Plan) -> Vec<NodeId> {
        let newcomers = plan.changes.iter().filter_map(|(node, change)| match change {
            Change::Join(_) => Some(*node),
            Change::Replace { with, .. } => Some(*with),
            _ => None,
        });
        self.active()
            .chain(newcomers)
            .filter(|node| !plan.declares_dead(*node))
            .collect()
    }

    /// Counts the partitions whose homes, or whose complete copies, `plan` all declares dead. New homes that
    /// are still fetching their data do not count as homes, nor do those that a bucket's `n_val` leaves out.
    pub fn abandoned_partitions(&self, plan: &Plan) -> usize {
        let complete_homes = self.complete_homes();
        let loses_complete_copies = |partition| {
            let homes = complete_homes.get(&partition);
            homes.is_some_and(|homes| homes.iter().all(|home| plan.declares_dead(*home)))
        };
        let n = self.fewest_homes();
        (0..self.ring.partitions())
            .map(Partition)
            .filter(|&partition| self.is_abandoned(partition, n, plan) || loses_complete_copies(partition))
            .count()
    }

    /// Returns the fewest homes that any key may be on.
    fn fewest_homes(&self) -> u8 {
        if self.open_n_val_changes().next().is_some() {
            return 1;
        }
        let types = self.types.values().map(|of_type| &of_type.props);
        let n_vals = types
            .chain(self.props.values())
            .filter_map(|props| props.value.n_val);
        n_vals.fold(self.homes_per_get(), u8::min)
    }

    /// Returns whether `plan` declares the last living ones among the first `n` homes of `partition` dead.
    fn is_abandoned(&self, partition: Partition, n: u8, plan: &Plan) -> bool {
        let homes = self.ring.read_homes(partition, n);
        homes.iter().any(|&home| plan.declares_dead(home))
            && homes
                .iter()
                .all(|&home| plan.declares_dead(home) || self.is_gone(home))
    }
}

impl Plan {
    /// Returns the nodes that this plan declares dead.
    pub fn dead(&self) -> Vec<NodeId> {
        let nodes = self.changes.keys().copied();
        nodes.filter(|node| self.declares_dead(*node)).collect()
    }

    fn declares_dead(&self, node: NodeId) -> bool {
        self.changes.get(&node).is_some_and(Change::is_forced)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::membership::{Contact, Share};
    use crate::model::ring::Ring;

    const FOUNDER: NodeId = NodeId(0);

    /// Nodes 1 and 2 are staged to join the only member, with N = 3. Node 3 has only announced itself.
    fn staged() -> Cluster {
        let mut cluster = Cluster::founded(&[FOUNDER], Ring::new(&[FOUNDER], 8, 1).unwrap(), 1, &[].into());
        (0..4).for_each(|node| {
            cluster.set_contact(NodeId(node), &Contact::default().with_features());
        });
        (1..3).for_each(|node| {
            cluster
                .stage(FOUNDER, NodeId(node), Change::Join(Share::default()))
                .unwrap();
        });
        cluster.stage_n(FOUNDER, 3).unwrap();
        cluster
    }

    fn copying() -> Cluster {
        let mut cluster = staged();
        cluster.commit(FOUNDER, None, None).unwrap();
        cluster
    }

    fn nodes(bits: u8) -> Vec<NodeId> {
        (0..4)
            .filter(|node| (bits >> node) & 1 == 1)
            .map(NodeId)
            .collect()
    }

    fn ends_without(mut cluster: Cluster, silent: &[NodeId]) -> bool {
        for _ in 0..2 {
            let seen = cluster.ring.version();
            for node in (0..4).map(NodeId).filter(|node| !silent.contains(node)) {
                cluster.members.update(node, |member| {
                    member.progress.seen = seen;
                    member.progress.received = (0..8).map(Partition).collect();
                });
                cluster.report_step(node);
            }
            cluster.take_steps();
        }
        cluster.ring.phase().is_none()
    }

    cartwheel_laws::laws! {
        fn a_commit_awaits_nobody_exactly_if_it_can_end(silent: u8) -> bool {
            let awaited = staged().awaited_by_commit(&staged().plan().unwrap(), &nodes(silent));
            awaited.is_empty() == ends_without(copying(), &nodes(silent))
        }

        fn a_cancel_awaits_no_newcomer_exactly_if_it_can_end(silent: u8, dead: u8) -> bool {
            let mut cluster = copying();
            let silent = nodes(silent & 0b1110);
            let dead = nodes(dead & 0b110);
            let awaited = cluster.awaited_by_cancel(&dead, &silent);
            cluster.cancel(&dead).unwrap();
            awaited.is_empty() == ends_without(cluster, &silent)
        }

        fn a_removal_awaits_nobody_and_risks_only_the_copies_of_old_homes(dead: u64, silent: u8) -> bool {
            let mut cluster = copying();
            let dead = NodeId(dead % 3);
            cluster.stage(FOUNDER, dead, Change::Remove).unwrap();
            let plan = cluster.plan().unwrap();
            cluster.awaited_by_commit(&plan, &nodes(silent)).is_empty()
                && cluster.abandoned_partitions(&plan) == if dead == FOUNDER { 8 } else { 0 }
        }

        fn two_sides_never_both_remove_the_other_without_a_risk(members: u64, left: u8) -> bool {
            let members = Vec::from_iter((0..members % 7 + 2).map(NodeId));
            let cluster = Cluster::founded(&members, Ring::new(&members, 8, 1).unwrap(), 1, &[].into());
            let (left, right): (Vec<NodeId>, Vec<NodeId>) = members.iter().partition(|node| (left >> node.0) & 1 == 1);
            let may_remove = |side: &[NodeId], others: &[NodeId]| {
                let roll = RollCall { answered: side.iter().copied().collect(), ..RollCall::default() };
                cluster.risks_of_removal(others, &roll) == RemovalRisks::default()
            };
            may_remove(&left, &right) == (left.len() > right.len())
                && may_remove(&right, &left) == (right.len() > left.len())
        }
    }

    #[test]
    fn a_removal_awaits_a_node_that_is_to_join_with_it() {
        let mut cluster = copying();
        cluster
            .stage(FOUNDER, NodeId(3), Change::Join(Share::default()))
            .unwrap();
        cluster.stage(FOUNDER, NodeId(1), Change::Remove).unwrap();
        assert_eq!(
            cluster.awaited_by_commit(&cluster.plan().unwrap(), &nodes(0b1110)),
            [NodeId(3)]
        );
    }

    #[test]
    fn a_member_is_alive_if_any_other_reaches_it() {
        let roll = RollCall {
            answered: nodes(0b1011).into_iter().collect(),
            reached: [NodeId(2)].into(),
        };
        let risks = copying().risks_of_removal(&nodes(0b1110), &roll);
        assert_eq!(risks.alive, nodes(0b0110), "node 3 is no member");
    }
}
