//! Chooses the nodes that a listing reads from, and the partitions for each node.
//!
//! Finding the fewest nodes is the set cover problem, which is NP-hard, but a greedy choice is within a small
//! factor of the optimum. On a ring where each node holds N consecutive partitions, it picks about one Nth of
//! the nodes, like Riak's coverage plans.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use crate::model::id::NodeId;
use crate::model::ring::Partition;

/// The partitions that a listing reads from one node, in order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Assignment {
    pub node: NodeId,
    pub partitions: Vec<Partition>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct UncoveredPartition(pub Partition);

/// Assigns each partition of `wanted` to one of its `homes`, starting with the node that holds most of the
/// remaining partitions.
///
/// Ties go to `me`, which needs no messages, and then to the nodes that follow `me` in ID order, so that
/// different coordinators use different nodes.
pub(super) fn plan<Homes: IntoIterator<Item = NodeId>>(
    wanted: &[Partition],
    me: NodeId,
    homes: impl Fn(Partition) -> Homes,
) -> Result<Vec<Assignment>, UncoveredPartition> {
    // The partitions of each node, as indexes into `wanted`.
    let mut held: BTreeMap<NodeId, Vec<usize>> = BTreeMap::new();
    for (index, partition) in wanted.iter().enumerate() {
        let mut homes = homes(*partition).into_iter().peekable();
        if homes.peek().is_none() {
            return Err(UncoveredPartition(*partition));
        }
        for home in homes {
            held.entry(home).or_default().push(index);
        }
    }

    // How many partitions of each node are not covered yet.
    let mut left: BTreeMap<NodeId, usize> = held
        .iter()
        .map(|(node, indexes)| (*node, indexes.len()))
        .collect();
    let mut is_covered = alloc::vec![false; wanted.len()];
    let mut plan = Vec::new();
    while let Some(node) = best_node(&left, me) {
        let here = held.remove(&node).unwrap_or_default();
        let new: Vec<usize> = here.into_iter().filter(|index| !is_covered[*index]).collect();
        for index in &new {
            is_covered[*index] = true;
            for home in homes(wanted[*index]) {
                left.entry(home).and_modify(|count| *count -= 1);
            }
        }

        left.remove(&node);
        plan.push(Assignment {
            node,
            partitions: new.into_iter().map(|index| wanted[index]).collect(),
        });
    }
    Ok(plan)
}

fn best_node(left: &BTreeMap<NodeId, usize>, me: NodeId) -> Option<NodeId> {
    let turn = |node: NodeId| node.0.wrapping_sub(me.0);
    left.iter()
        .filter(|(_, count)| **count > 0)
        .max_by_key(|(node, count)| (**count, core::cmp::Reverse(turn(**node))))
        .map(|(node, _)| *node)
}

#[cfg(test)]
mod tests {
    use alloc::collections::BTreeSet;

    use super::*;
    use crate::model::ring::Ring;

    fn nodes(count: u64) -> Vec<NodeId> {
        (1..=count).map(NodeId).collect()
    }

    fn cover(
        count: u64,
        n: u8,
        me: u64,
        down: &BTreeSet<NodeId>,
    ) -> Result<Vec<Assignment>, UncoveredPartition> {
        let ring = Ring::new(&nodes(count), 64, n).unwrap();
        let all: Vec<Partition> = (0..64).map(Partition).collect();
        let homes = |partition| {
            let list = ring.partition_preference_list(partition, n);
            list.homes()
                .iter()
                .copied()
                .filter(|home| !down.contains(home))
                .collect::<Vec<_>>()
        };
        plan(&all, NodeId(me), homes)
    }

    cartwheel_laws::laws! {
        /// If a partition has no available home, the plan fails with that partition.
        fn every_partition_is_assigned_to_one_home(count: u64, n: u8, me: u64, down: Vec<u64>) -> bool {
            let count = 1 + count % 12;
            let n = 1 + n % 5;
            let down: BTreeSet<NodeId> = down.into_iter().map(|node| NodeId(1 + node % count)).collect();
            let ring = Ring::new(&nodes(count), 64, n).unwrap();
            let homes = |partition| ring.partition_preference_list(partition, n).homes().to_vec();
            let is_down = |partition| homes(partition).iter().all(|home| down.contains(home));
            match cover(count, n, 1 + me % count, &down) {
                Err(UncoveredPartition(partition)) => is_down(partition),
                Ok(plan) => {
                    let mut asked: Vec<Partition> =
                        plan.iter().flat_map(|one| one.partitions.clone()).collect();
                    asked.sort_unstable();
                    let of_homes = plan.iter().all(|Assignment { node, partitions }| {
                        !partitions.is_empty()
                            && !down.contains(node)
                            && partitions.is_sorted()
                            && partitions.iter().all(|partition| homes(*partition).contains(node))
                    });
                    let distinct: BTreeSet<NodeId> = plan.iter().map(|one| one.node).collect();
                    of_homes
                        && distinct.len() == plan.len()
                        && asked == (0..64).map(Partition).collect::<Vec<_>>()
                }
            }
        }

        /// Each node gets at least one partition that no earlier node holds. So there are never more
        /// nodes than partitions.
        fn every_node_gets_at_least_one_partition(wanted: Vec<u32>, holds: Vec<(u64, u32)>) -> bool {
            let wanted: BTreeSet<Partition> = wanted.into_iter().map(|index| Partition(index % 32)).collect();
            let wanted: Vec<Partition> = wanted.into_iter().collect();
            let homes = |partition: Partition| {
                let of = holds.iter().filter(|(_, index)| index % 32 == partition.0);
                let of: BTreeSet<NodeId> = of.map(|(node, _)| NodeId(node % 9)).collect();
                of
            };
            match plan(&wanted, NodeId(0), homes) {
                Err(UncoveredPartition(partition)) => {
                    wanted.contains(&partition) && homes(partition).is_empty()
                }
                Ok(plan) => {
                    plan.len() <= wanted.len().min(9) && plan.iter().all(|one| !one.partitions.is_empty())
                }
            }
        }
    }

    #[test]
    fn the_plan_uses_few_nodes() {
        let none_down = BTreeSet::new();
        assert_eq!(
            cover(3, 3, 2, &none_down).unwrap().len(),
            1,
            "each node is a home of all partitions"
        );
        assert_eq!(
            cover(3, 3, 2, &none_down).unwrap()[0].node,
            NodeId(2),
            "the coordinator prefers its own records"
        );
        let asked = cover(12, 3, 1, &none_down).unwrap().len();
        assert!(
            (4..=6).contains(&asked),
            "{asked} of 12 nodes, which hold a quarter each"
        );
        let asked = cover(6, 1, 1, &none_down).unwrap().len();
        assert_eq!(asked, 6, "with N = 1, a listing reads from all nodes");
    }

    #[test]
    fn reports_a_partition_without_an_available_home() {
        let down = [NodeId(1), NodeId(2), NodeId(3)].into();
        assert_eq!(cover(3, 3, 1, &down), Err(UncoveredPartition(Partition(0))));
        let down = [NodeId(1), NodeId(2)].into();
        assert_eq!(cover(3, 3, 1, &down).unwrap()[0].node, NodeId(3));
    }
}
