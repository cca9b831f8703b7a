//! The differences between two assignments of partitions, which operators review before committing a ring
//! change.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use super::Partition;
use crate::model::id::NodeId;

/// A partition that changes its owner.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Move {
    pub partition: Partition,
    pub from: NodeId,
    pub to: NodeId,
}

/// The number of partitions that a node owns before and after a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Shares {
    pub node: NodeId,
    /// 0 for a joining node.
    pub before: u32,
    /// 0 for a leaving node.
    pub after: u32,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Moves {
    /// The partitions that change their owner, in order.
    pub moves: Vec<Move>,
    /// All nodes that own a partition before or after the change, in order.
    pub shares: Vec<Shares>,
}

impl Moves {
    /// Compares the owners of all partitions before and after a change.
    ///
    /// # Panics
    ///
    /// Panics if the lists differ in length. The number of partitions of a cluster never changes.
    pub fn between(before: &[NodeId], after: &[NodeId]) -> Self {
        assert_eq!(before.len(), after.len(), "the tables of homes differ in size");

        let mut counts: BTreeMap<NodeId, (u32, u32)> = BTreeMap::new();
        let mut moves = Vec::new();
        for (partition, (&from, &to)) in (0..).map(Partition).zip(before.iter().zip(after)) {
            counts.entry(from).or_default().0 += 1;
            counts.entry(to).or_default().1 += 1;
            if from != to {
                moves.push(Move { partition, from, to });
            }
        }

        let shares = counts
            .into_iter()
            .map(|(node, (before, after))| Shares { node, before, after })
            .collect();
        Self { moves, shares }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn owners(ids: &[u8]) -> Vec<NodeId> {
        ids.iter().map(|&id| NodeId(u64::from(id % 8))).collect()
    }

    #[test]
    fn a_plan_lists_moves_and_also_nodes_that_join_or_leave() {
        let plan = Moves::between(&owners(&[1, 2, 1, 2]), &owners(&[1, 3, 1, 1]));
        let moved = |partition, from, to| Move {
            partition: Partition(partition),
            from: NodeId(from),
            to: NodeId(to),
        };
        assert_eq!(plan.moves, [moved(1, 2, 3), moved(3, 2, 1)]);
        let shares: Vec<(u64, u32, u32)> = plan
            .shares
            .iter()
            .map(|share| (share.node.0, share.before, share.after))
            .collect();
        assert_eq!(shares, [(1, 2, 3), (2, 2, 0), (3, 0, 1)]);
    }

    cartwheel_laws::laws! {
        fn moves_lead_from_before_to_after(table: Vec<(u8, u8)>) -> bool {
            let (before, after): (Vec<u8>, Vec<u8>) = table.into_iter().unzip();
            let mut before = owners(&before);
            let after = owners(&after);
            let plan = Moves::between(&before, &after);
            for change in &plan.moves {
                assert_eq!(before[change.partition.index()], change.from);
                before[change.partition.index()] = change.to;
            }
            let gained: i64 =
                plan.shares.iter().map(|share| i64::from(share.after) - i64::from(share.before)).sum();
            before == after && gained == 0
        }
    }
}
