//! Creates the ring of a new simulated cluster.
//!
//! Scripted scenarios name nodes and keys, so they need to know the homes of a key. Therefore the founders take turns as
//! the owners of the partitions, in every release. Changes of the members use the claim of the protocol core, and so do
//! founders with zones or weights.

use std::collections::BTreeMap;

use cartwheel_core::id::NodeId;
use cartwheel_core::membership::Share;
use cartwheel_core::ring::{Partition, Ring, RingEpoch, RingError};

use super::ClusterSpec;

impl ClusterSpec {
    pub(crate) fn first_ring(&self) -> Result<Ring, RingError> {
        let Self { nodes, partitions, n, .. } = *self;
        let owners = owners(nodes.max(1), partitions);
        let ring = Ring::from_parts(RingEpoch::FIRST, owners, None)?;
        if self.old_ring {
            return Ok(ring);
        }
        let claimants: Vec<_> =
            self.founders_shares().iter().map(|(node, share)| share.claimant(*node)).collect();
        if !claimants.is_empty() {
            return Ok(Ring::founded(&claimants, partitions, n));
        }
        let lists = (0..partitions).map(|partition| ring.partition_preference_list(Partition(partition), n));
        let homes = lists.flat_map(|list| list.homes().to_vec()).collect();
        Ring::from_homes(RingEpoch::FIRST, partitions, homes, None)
    }

    /// The result is empty in a cluster without zones and weights.
    pub(crate) fn founders_shares(&self) -> BTreeMap<NodeId, Share> {
        let founders = (1..=self.nodes).filter(|_| self.zones > 0 || !self.weights.is_empty());
        founders.map(|node| (NodeId(node.into()), self.share_of(node))).collect()
    }

    /// Returns the share with which a founder or a spare node becomes a member. `node` is counted from 1.
    pub(crate) fn share_of(&self, node: u32) -> Share {
        let weight = self.weights.iter().cycle().nth(node as usize - 1).copied();
        let zone = (node - 1).checked_rem(self.zones).map_or(0, |zone| zone + 1);
        share(weight.unwrap_or(Share::default().weight), zone)
    }
}

/// The zone 0 is no particular zone.
pub(crate) fn share(weight: u16, zone: u32) -> Share {
    Share { weight, zone: if zone == 0 { String::new() } else { format!("z{zone}") } }
}

/// Returns the owner of each partition. Each round names every node once, in the same order. If the partitions do not
/// suffice for full rounds, some rounds leave out one or more nodes. These rounds are evenly distributed.
fn owners(nodes: u32, partitions: u32) -> Vec<NodeId> {
    let rounds = partitions.div_ceil(nodes);
    let surplus = rounds * nodes - partitions;
    let group_size = surplus.div_ceil(rounds.max(1)).max(1);
    let groups = surplus.div_ceil(group_size);
    let nodes_of = |round| {
        let group = (0..groups).find(|group| group * rounds / groups == round);
        let left_out =
            group.map_or(0..0, |group| group * group_size..((group + 1) * group_size).min(surplus));
        (0..nodes).filter(move |node| !left_out.contains(node)).map(|node| NodeId(u64::from(node) + 1))
    };
    (0..rounds).flat_map(nodes_of).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn founders_take_turns() {
        let names =
            |nodes, partitions| owners(nodes, partitions).iter().map(|node| node.0).collect::<Vec<_>>();
        assert_eq!(names(3, 8), [2, 3, 1, 2, 3, 1, 2, 3]);
        assert_eq!(names(5, 8), [2, 3, 4, 5, 1, 3, 4, 5]);
        assert_eq!(names(4, 8), [1, 2, 3, 4, 1, 2, 3, 4]);
    }

    #[test]
    fn the_kind_of_ring_does_not_change_preference_lists() {
        for nodes in 1..12 {
            let cluster = ClusterSpec { partitions: 32, ..ClusterSpec::of(nodes) };
            let old = ClusterSpec { old_ring: true, ..cluster.clone() }.first_ring().unwrap();
            let new = cluster.first_ring().unwrap();
            for partition in (0..32).map(Partition) {
                let list =
                    |ring: &Ring| ring.partition_preference_list(partition, cluster.n).nodes().to_vec();
                assert_eq!(list(&new), list(&old));
            }
        }
    }
}
