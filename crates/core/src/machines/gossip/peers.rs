//! The cached list of gossip peers, which keeps the cost of a round independent of the size of the cluster.

use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::io::config::Config;
use crate::model::id::NodeId;
use crate::model::membership::members::{Members, Roster};

#[derive(Debug, Default)]
pub(super) struct Peers {
    /// The roster from which the list was built.
    roster: Option<Arc<Roster>>,
    nodes: Vec<NodeId>,
}

impl Peers {
    /// Returns the other nodes that are not gone, followed by the founding members that `members` lacks.
    pub fn update(&mut self, members: &Members, config: &Config) -> &[NodeId] {
        let roster = members.roster();
        if self.roster.as_ref() != Some(roster) {
            let named = config.founders.iter().filter(|node| !members.contains_key(node));
            self.nodes = roster
                .remaining
                .iter()
                .chain(named)
                .copied()
                .filter(|node| *node != config.node)
                .collect();
        }
        self.roster = Some(Arc::clone(roster));
        &self.nodes
    }

    /// Picks up to `count` random peers with a partial Fisher-Yates shuffle, which it then undoes.
    pub fn choose(&mut self, count: usize, mut random: impl FnMut() -> u64) -> Vec<NodeId> {
        let mut swaps = Vec::with_capacity(count.min(self.nodes.len()));
        for last in (0..self.nodes.len()).rev().take(count) {
            let drawn = (random() % (last as u64 + 1)) as usize;
            self.nodes.swap(drawn, last);
            swaps.push((drawn, last));
        }
        let chosen = swaps.iter().map(|&(_, last)| self.nodes[last]).collect();

        for &(drawn, last) in swaps.iter().rev() {
            self.nodes.swap(drawn, last);
        }
        chosen
    }
}

#[cfg(test)]
mod tests {
    use alloc::collections::BTreeSet;

    use super::*;

    cartwheel_laws::laws! {
        fn a_choice_has_distinct_peers_and_leaves_the_list_as_it_was(
            peers: u8,
            count: u8,
            draws: Vec<u64>,
        ) -> bool {
            let nodes: Vec<NodeId> = (0..u64::from(peers % 8)).map(NodeId).collect();
            let count = usize::from(count % 8);
            let mut draws = draws.into_iter();
            let mut peers = Peers { roster: None, nodes: nodes.clone() };
            let chosen = BTreeSet::from_iter(peers.choose(count, || draws.next().unwrap_or(0)));
            chosen.len() == count.min(nodes.len()) && peers.nodes == nodes
        }
    }
}
