//! The initial ring of a simulated cluster.
//!
//! Scripted scenarios refer to specific nodes and keys, so the homes of a key must be predictable. In every
//! release, partitions are therefore assigned to the founding members round-robin. Membership changes use the
//! core's claim algorithm, as do founding members with zones or weights. A scenario can also list the homes
//! explicitly.

use std::collections::{BTreeMap, BTreeSet};

use cartwheel_core::id::NodeId;
use cartwheel_core::membership::Share;
use cartwheel_core::ring::{HOMES_MAX, PREFERENCE_LIST_MAX, Partition, Ring, RingEpoch, RingError};

use super::ClusterSpec;
use super::key_error::{KeyError, beyond_limit, invalid};
use crate::scenario::file::ScenarioFile;
use crate::streams::Streams;
use crate::util::index::NodeIndex;

impl ScenarioFile {
    /// Returns the ring that the founding members start with. Each node's ID is its number.
    ///
    /// # Errors
    ///
    /// Fails if the number of partitions or homes is invalid, which cannot happen in a scenario parsed from a
    /// file.
    pub fn first_ring(&self) -> Result<Ring, RingError> {
        let ClusterSpec {
            nodes,
            partitions,
            n,
            ref homes,
            old_ring,
            ..
        } = self.cluster;
        if !homes.is_empty() {
            let homes = homes.iter().cycle().take(partitions as usize).flatten();
            let homes = homes.map(|home| NodeId((*home).into())).collect();
            return Ring::from_homes(RingEpoch::FIRST, partitions, homes, None);
        }

        let owners = owners(nodes.max(1), partitions);
        let ring = Ring::from_parts(RingEpoch::FIRST, owners, None)?;
        if old_ring {
            return Ok(ring);
        }

        let claimants: Vec<_> = self
            .founders_shares()
            .iter()
            .map(|(node, share)| share.claimant(*node))
            .collect();
        if !claimants.is_empty() {
            return Ok(Ring::founded(&claimants, partitions, n));
        }

        let lists = (0..partitions).map(|partition| ring.partition_preference_list(Partition(partition), n));
        let homes = lists.flat_map(|list| list.homes().to_vec()).collect();
        Ring::from_homes(RingEpoch::FIRST, partitions, homes, None)
    }

    /// Returns [`Self::first_ring`], with the founding members shuffled if the scenario sets `shuffle_homes`.
    pub(crate) fn first_ring_of_run(&self, streams: Streams) -> Ring {
        let ring = self.first_ring().expect("a checked scenario has a first ring");
        if self.cluster.shuffle_homes != Some(true) {
            return ring;
        }

        let ClusterSpec {
            nodes, partitions, n, ..
        } = self.cluster;
        let mut stream = streams.of_homes();
        let mut founders: Vec<NodeId> = (1..=u64::from(nodes)).map(NodeId).collect();
        // A Fisher-Yates shuffle.
        for last in (1..founders.len()).rev() {
            founders.swap(last, stream.index(last + 1));
        }

        let lists = (0..partitions).map(|partition| ring.partition_preference_list(Partition(partition), n));
        let homes = lists.flat_map(|list| list.homes().to_vec());
        let homes = homes
            .map(|home| founders[NodeIndex::from_id(home).position()])
            .collect();
        Ring::from_homes(RingEpoch::FIRST, partitions, homes, None)
            .expect("the same homes make a valid ring in any order")
    }

    pub(super) fn check_shuffle(&self) -> Result<(), KeyError> {
        let are_alike = self.founders_shares().is_empty() && !self.cluster.old_ring;
        if self.cluster.shuffle_homes == Some(true) && !are_alike {
            return invalid(
                "cluster.shuffle_homes",
                "allowed: only without zones, weights and `old_ring`",
            );
        }
        Ok(())
    }

    /// Returns each founding member's weight and zone, or an empty map if the cluster uses neither.
    pub(crate) fn founders_shares(&self) -> BTreeMap<NodeId, Share> {
        let cluster = &self.cluster;
        let is_plain = cluster.zones == 0 && cluster.weights.is_empty() && self.zone.is_empty();
        if is_plain {
            return BTreeMap::new();
        }

        let founders = (1..=u64::from(cluster.nodes)).map(NodeId);
        founders.zip(self.shares()).collect()
    }

    /// Returns the weight and zone that each founding member and spare node joins with.
    pub fn shares(&self) -> Vec<Share> {
        let cluster = &self.cluster;
        let nodes = self.cluster.nodes + self.cluster.spares;
        let listed = self.assign(nodes, |zone| &zone.nodes);
        let mut weights = cluster.weights.iter().cycle();

        let mut shares = Vec::with_capacity(nodes as usize);
        for node in 0..nodes {
            let weight = weights.next().copied().unwrap_or(Share::default().weight);
            let zone = match listed.get(node as usize) {
                Some(&index) => index as u32 + 1,
                None if cluster.zones > 0 => node % cluster.zones + 1,
                None => 0,
            };
            shares.push(share(weight, zone));
        }
        shares
    }
}

impl ClusterSpec {
    pub(crate) fn check_homes(&self) -> Result<(), KeyError> {
        let wrong = |message: String| invalid("cluster.homes", message);
        let Self {
            nodes,
            partitions,
            n,
            ref homes,
            ..
        } = *self;
        if homes.is_empty() {
            return Ok(());
        }

        for list in homes {
            let founders: BTreeSet<&u32> = list.iter().filter(|home| (1..=nodes).contains(home)).collect();
            if founders.len() != list.len() || list.len() != usize::from(n) {
                let message = format!("{list:?}; allowed: {n} (cluster.n) different nodes of 1 to {nodes}");
                return Err(KeyError::new("cluster.homes", message).limited_by("cluster.n"));
            }
        }

        // The cluster would immediately rebalance to give such a member its share.
        let listed: BTreeSet<&u32> = homes.iter().flatten().collect();
        if let Some(node) = (1..=nodes).find(|node| !listed.contains(node)) {
            return wrong(format!(
                "node {node} is in no list; allowed: each founding member in at least one"
            ));
        }

        if homes.len() > partitions as usize {
            let message = format!("{} lists; allowed: at most {partitions}", homes.len());
            return beyond_limit("cluster.homes", message, "cluster.partitions");
        }
        let n_max = PREFERENCE_LIST_MAX.min(HOMES_MAX / partitions as usize);
        if self.old_ring || usize::from(n) > n_max {
            return wrong(format!(
                "allowed only without `old_ring`, and with at most {n_max} homes in each list"
            ));
        }
        Ok(())
    }
}

/// Creates a share. Zone 0 means no zone.
pub(crate) fn share(weight: u16, zone: u32) -> Share {
    Share {
        weight,
        zone: if zone == 0 {
            String::new()
        } else {
            format!("z{zone}")
        },
    }
}

/// Returns the owner of each partition. Each round lists every node once, in the same order. If there are too
/// few partitions for full rounds, evenly spaced rounds skip one or more nodes.
///
/// For example, three nodes and eight partitions take three rounds, with one place too many. The first round
/// skips n1, so the owners are 2 3, 1 2 3, 1 2 3.
fn owners(nodes: u32, partitions: u32) -> Vec<NodeId> {
    // Each of the first `surplus` nodes is skipped once. A round skips at most one group of them.
    let rounds = partitions.div_ceil(nodes);
    let surplus = rounds * nodes - partitions;
    let group_size = surplus.div_ceil(rounds.max(1)).max(1);
    let groups = surplus.div_ceil(group_size);

    let mut owners = Vec::new();
    for round in 0..rounds {
        let skipped = match (0..groups).find(|group| group * rounds / groups == round) {
            Some(group) => group * group_size..((group + 1) * group_size).min(surplus),
            None => 0..0,
        };
        let listed = (0..nodes).filter(|node| !skipped.contains(node));
        owners.extend(listed.map(|node| NodeIndex::new(node).id()));
    }
    owners
}

#[cfg(test)]
mod tests {
    use super::*;

    fn first_ring(cluster: ClusterSpec) -> Ring {
        ScenarioFile {
            cluster,
            zone: Vec::new(),
            ..crate::search::swarm::scenario(0)
        }
        .first_ring()
        .unwrap()
    }

    #[test]
    fn a_scenario_can_list_the_homes() {
        let with = |homes| ClusterSpec {
            partitions: 8,
            n: 2,
            homes,
            ..ClusterSpec::of(4)
        };
        let ring = first_ring(with(vec![vec![4, 1], vec![2, 3], vec![1, 2]]));
        assert_eq!(ring.read_homes(Partition(7), 2), [NodeId(2), NodeId(3)]);
        for wrong in [vec![1, 1], vec![1, 5], vec![1]] {
            assert!(
                with(vec![wrong])
                    .check_homes()
                    .is_err_and(|error| error.message.ends_with("nodes of 1 to 4"))
            );
        }
        assert!(with(vec![vec![1, 2]; 9]).check_homes().is_err());
    }

    #[test]
    fn partitions_are_assigned_round_robin() {
        let names = |nodes, partitions| {
            owners(nodes, partitions)
                .iter()
                .map(|node| node.0)
                .collect::<Vec<_>>()
        };
        assert_eq!(names(3, 8), [2, 3, 1, 2, 3, 1, 2, 3]);
        assert_eq!(names(5, 8), [2, 3, 4, 5, 1, 3, 4, 5]);
        assert_eq!(names(4, 8), [1, 2, 3, 4, 1, 2, 3, 4]);
    }

    #[test]
    fn the_kind_of_ring_does_not_change_preference_lists() {
        for nodes in 1..12 {
            let cluster = ClusterSpec {
                partitions: 32,
                ..ClusterSpec::of(nodes)
            };
            let old = first_ring(ClusterSpec {
                old_ring: true,
                ..cluster.clone()
            });
            let new = first_ring(cluster.clone());
            for partition in (0..32).map(Partition) {
                let list = |ring: &Ring| {
                    ring.partition_preference_list(partition, cluster.n)
                        .nodes()
                        .to_vec()
                };
                assert_eq!(list(&new), list(&old));
            }
        }
    }
}
