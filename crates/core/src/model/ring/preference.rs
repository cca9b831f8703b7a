//! Preference lists, and how they follow from the homes of the partitions.

use alloc::sync::Arc;
use alloc::vec::Vec;

use super::PREFERENCE_LIST_MAX;
use crate::model::id::NodeId;

/// The distinct nodes to contact for a key (section 4.3 of the Dynamo paper).
///
/// The list starts with the homes, which store the key. They are followed by the fallbacks, in the order in
/// which these stand in for unresponsive homes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PreferenceList {
    nodes: Arc<[NodeId]>,
    homes: usize,
}

impl PreferenceList {
    pub(super) fn new(nodes: Arc<[NodeId]>, n: u8) -> Self {
        let homes = nodes.len().min(usize::from(n));
        Self { nodes, homes }
    }

    /// Returns the same nodes, of which the first `n` count as homes.
    pub(crate) fn with_homes(&self, n: u8) -> Self {
        Self::new(Arc::clone(&self.nodes), n)
    }

    /// Adds the nodes of `other` that are not in this list, as the last fallbacks.
    pub(super) fn with_fallbacks_of(self, other: &Self) -> Self {
        let missing = other.nodes.iter().filter(|node| !self.nodes.contains(node));
        let added: Vec<NodeId> = missing
            .copied()
            .take(PREFERENCE_LIST_MAX.saturating_sub(self.nodes.len()))
            .collect();
        self.with_fallbacks(&added)
    }

    /// Adds nodes that are not in this list, as the last fallbacks.
    pub(crate) fn with_fallbacks(self, added: &[NodeId]) -> Self {
        if added.is_empty() {
            return self;
        }
        Self {
            nodes: self.nodes.iter().chain(added).copied().collect(),
            homes: self.homes,
        }
    }

    /// Returns the N homes of the key, or all nodes if there are fewer than N.
    pub fn homes(&self) -> &[NodeId] {
        &self.nodes[..self.homes]
    }

    /// Returns the nodes after the homes, in the order in which they stand in for unresponsive homes.
    pub fn fallbacks(&self) -> &[NodeId] {
        &self.nodes[self.homes..]
    }

    /// Returns the homes, followed by the fallbacks.
    pub fn nodes(&self) -> &[NodeId] {
        &self.nodes
    }
}

/// Returns, for each partition, the distinct homes of that partition and the following ones, in ring order.
/// `homes` has `homes_each` homes per partition.
///
/// Walks the ring backwards, so that each partition's list is the next one's with its own homes prepended.
/// The time is therefore linear in the number of homes, whatever ring another node sends.
pub(super) fn distinct_homes(homes: &[NodeId], homes_each: usize) -> Vec<Arc<[NodeId]>> {
    let mut following: Vec<NodeId> = Vec::new();
    let mut lists = Vec::with_capacity(homes.len() / homes_each);

    // The first lap only collects the homes that the last partitions wrap around to.
    for lap in 0..2 {
        for (index, home) in homes.iter().enumerate().rev() {
            following.retain(|other| other != home);
            following.insert(0, *home);
            following.truncate(PREFERENCE_LIST_MAX);
            if lap == 1 && index.is_multiple_of(homes_each) {
                lists.push(Arc::from(&following[..]));
            }
        }
    }

    lists.reverse();
    lists
}

#[cfg(test)]
mod tests {
    use super::*;

    fn expected_list(homes: &[NodeId], from: usize) -> Vec<NodeId> {
        let mut nodes = Vec::new();
        for home in homes[from..].iter().chain(&homes[..from]) {
            if nodes.len() < PREFERENCE_LIST_MAX && !nodes.contains(home) {
                nodes.push(*home);
            }
        }
        nodes
    }

    cartwheel_laws::laws! {
        fn every_list_has_the_homes_in_the_order_of_the_ring(homes: Vec<u64>, few: u64, each: u8) -> bool {
            let each = usize::from(each % 4 + 1);
            let partitions = homes.len() / each;
            let homes: Vec<NodeId> = homes
                .into_iter()
                .take(partitions * each)
                .map(|home| NodeId(home % few.clamp(1, 60)))
                .collect();
            let lists = distinct_homes(&homes, each);
            let expected = (0..partitions).map(|index| expected_list(&homes, index * each));
            lists.len() == partitions && lists.iter().map(|list| list.to_vec()).eq(expected)
        }
    }
}
