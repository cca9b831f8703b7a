//! A map with an entry per cluster member, optimized for lookups: they happen for every message, and members
//! rarely change.

use alloc::vec::Vec;

use crate::model::id::NodeId;

/// Entries sorted by node ID.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct NodeMap<V>(Vec<(NodeId, V)>);

impl<V> Default for NodeMap<V> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

impl<V> NodeMap<V> {
    pub fn entries(&self) -> &[(NodeId, V)] {
        &self.0
    }

    pub fn nodes(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.0.iter().map(|(node, _)| *node)
    }

    pub fn contains(&self, node: NodeId) -> bool {
        self.position(node).is_ok()
    }

    #[inline]
    pub fn get(&self, node: NodeId) -> Option<&V> {
        self.position(node).ok().map(|index| &self.0[index].1)
    }

    #[inline]
    pub fn get_mut(&mut self, node: NodeId) -> Option<&mut V> {
        self.position(node).ok().map(|index| &mut self.0[index].1)
    }

    /// Equivalent to a binary search, but takes constant time if the IDs are consecutive with at most one
    /// missing.
    #[inline]
    pub fn position(&self, node: NodeId) -> Result<usize, usize> {
        let is_at = |index: usize| self.0.get(index).is_some_and(|(other, _)| *other == node);
        let distance = self
            .0
            .first()
            .map_or(0, |(first, _)| node.0.wrapping_sub(first.0)) as usize;

        // If an earlier ID is missing, the node is one place closer to the first.
        let guess = distance.wrapping_sub(usize::from(!is_at(distance)));
        if is_at(guess) {
            Ok(guess)
        } else {
            self.0.binary_search_by_key(&node, |(other, _)| *other)
        }
    }
}

impl<V> FromIterator<(NodeId, V)> for NodeMap<V> {
    fn from_iter<I: IntoIterator<Item = (NodeId, V)>>(entries: I) -> Self {
        Self::from(Vec::from_iter(entries))
    }
}

impl<V> From<Vec<(NodeId, V)>> for NodeMap<V> {
    fn from(mut entries: Vec<(NodeId, V)>) -> Self {
        entries.sort_by_key(|(node, _)| *node);
        entries.dedup_by_key(|(node, _)| *node);
        Self(entries)
    }
}

#[cfg(test)]
mod tests {
    use alloc::collections::BTreeSet;

    use super::*;

    cartwheel_laws::laws! {
        fn a_position_is_that_of_a_binary_search(ids: Vec<u8>, first: u64) -> bool {
            let node = |id: u8| NodeId(first.wrapping_add(u64::from(id % 16)));
            let map: NodeMap<()> = ids.iter().map(|id| (node(*id), ())).collect();
            let model = Vec::from_iter(ids.iter().map(|id| node(*id)).collect::<BTreeSet<_>>());
            (0..16).map(node).all(|node| map.position(node) == model.binary_search(&node))
        }
    }
}
