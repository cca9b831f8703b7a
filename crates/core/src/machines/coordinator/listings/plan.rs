//! Spreads the partitions of a listing over few nodes.
//!
//! Finding the fewest nodes is the set cover problem, which is NP-hard, but a greedy choice is within a small
//! factor of the optimum. Riak's coverage plans work the same way.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::cmp::Reverse;

use crate::model::id::NodeId;
use crate::model::ring::Partition;

/// The partitions that a listing reads from one node, in order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Assignment {
    pub node: NodeId,
    pub partitions: Vec<Partition>,
}

/// The `count` homes to read for one partition: all that are `preferred`, and any of the `others`.
#[derive(Clone, Debug, Default)]
pub(super) struct Choice {
    pub count: usize,
    /// Whether a majority of some key's homes can have a write that none of these has.
    pub is_partial: bool,
    /// Whether the same holds for the homes that a key may have had before its `n_val` was raised.
    pub lacks_former_homes: bool,
    pub preferred: Vec<NodeId>,
    pub others: Vec<NodeId>,
}

/// Assigns the partitions, whose `choices` are in order, starting with the node that can take most of them.
///
/// Ties go to `me`, which needs no messages, and then to the nodes that follow `me` in ID order, so that
/// different coordinators use different nodes.
pub(super) fn plan(choices: Vec<Choice>, me: NodeId) -> Vec<Assignment> {
    let mut assigned: BTreeMap<NodeId, Vec<Partition>> = BTreeMap::new();
    let mut offered: BTreeMap<NodeId, Vec<Partition>> = BTreeMap::new();
    let mut lacking = Vec::with_capacity(choices.len());
    for (partition, choice) in (0..).map(Partition).zip(choices) {
        lacking.push(choice.count - choice.preferred.len());
        for home in choice.preferred {
            assigned.entry(home).or_default().push(partition);
        }
        for home in choice.others {
            offered.entry(home).or_default().push(partition);
        }
    }

    while let Some(node) = best_node(&mut offered, &lacking, me) {
        let partitions = offered.remove(&node).unwrap_or_default();
        for partition in &partitions {
            lacking[partition.0 as usize] -= 1;
        }
        assigned.entry(node).or_default().extend(partitions);
    }

    let mut plan = Vec::new();
    for (node, mut partitions) in assigned {
        partitions.sort_unstable();
        plan.push(Assignment { node, partitions });
    }
    plan
}

/// Drops the offers for partitions that lack no home, and returns the node with most of the others.
fn best_node(
    offered: &mut BTreeMap<NodeId, Vec<Partition>>,
    lacking: &[usize],
    me: NodeId,
) -> Option<NodeId> {
    offered.retain(|_, partitions| {
        partitions.retain(|partition| lacking[partition.0 as usize] > 0);
        !partitions.is_empty()
    });
    offered
        .iter()
        .max_by_key(|(node, partitions)| (partitions.len(), Reverse(node.0.wrapping_sub(me.0))))
        .map(|(node, _)| *node)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::ring::Ring;

    fn choices(nodes: u64, count: usize, preferred: usize) -> Vec<Choice> {
        let nodes: Vec<NodeId> = (1..=nodes).map(NodeId).collect();
        let ring = Ring::new(&nodes, 64, 3).unwrap();
        let choice = |partition| {
            let (preferred, others) = ring.read_homes(partition, 3).split_at(preferred);
            Choice {
                count,
                preferred: preferred.to_vec(),
                others: others.to_vec(),
                ..Choice::default()
            }
        };
        (0..64).map(Partition).map(choice).collect()
    }

    cartwheel_laws::laws! {
        fn every_partition_gets_the_homes_of_its_choice(nodes: u64, count: usize, preferred: usize) -> bool {
            let count = 1 + count % 3;
            let choices = choices(3 + nodes % 10, count, preferred % count);
            let plan = plan(choices.clone(), NodeId(1));
            (0..).map(Partition).zip(choices).all(|(partition, choice)| {
                let readers = plan.iter().filter(|one| one.partitions.binary_search(&partition).is_ok());
                let homes: Vec<NodeId> = readers.map(|one| one.node).collect();
                homes.len() == count
                    && choice.preferred.iter().all(|home| homes.contains(home))
                    && homes.iter().all(|home| choice.preferred.contains(home) || choice.others.contains(home))
            })
        }
    }

    #[test]
    fn the_plan_uses_few_nodes_and_prefers_the_coordinator() {
        let of_three = plan(choices(3, 2, 0), NodeId(3));
        assert_eq!(Vec::from_iter(of_three.iter().map(|one| one.node.0)), [1, 3]);

        let asked = plan(choices(12, 1, 0), NodeId(1)).len();
        assert!(
            (4..=6).contains(&asked),
            "{asked} of 12 nodes, which hold a quarter each"
        );
    }
}
