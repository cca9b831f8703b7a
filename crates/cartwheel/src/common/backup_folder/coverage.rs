//! How many members a backup can do without.
//!
//! A write that a majority of its N replicas have acknowledged survives the loss of fewer members than that.
//! So with N = 3, a backup that lacks one member still has every write with `w = 2`, which is the default. It
//! may lack a write with `w = 1` that had not been replicated yet.

use std::collections::BTreeMap;

use cartwheel_core::bucket::EffectiveProps;
use cartwheel_core::id::NodeId;
use cartwheel_core::membership::Cluster;
use cartwheel_core::ring::Partition;
use cartwheel_core::{Config, Key, Quorum};
use cartwheel_node::data::UserBytes;
use serde::{Deserialize, Serialize};

/// The redundancy of a cluster's writes when its backup began.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Redundancy {
    /// The number of copies of a write that a majority has acknowledged.
    pub majority: usize,
    /// The number of members that were removed as dead, and whose copies have not been replaced yet.
    pub dead_homes: usize,
    /// The default `w` of buckets and bucket types, where it is below `majority`.
    pub low_quorums: BTreeMap<String, usize>,
}

impl Redundancy {
    /// Derives the redundancy from the state of a cluster whose nodes have the setting `w`.
    pub fn of(cluster: &Cluster, w: Quorum) -> Self {
        let ring = &cluster.ring;

        // While N is being raised, earlier writes have only a quorum of the smaller set of homes.
        let home_sets = ring.write_home_sets(Partition(0), cluster.homes_per_key());
        let n = home_sets.map(<[NodeId]>::len).min().unwrap_or(1);
        let majority = n / 2 + 1;

        let defaults = EffectiveProps {
            n: cluster.n,
            w,
            ..Config::new(NodeId(0), ring.clone()).effective_props()
        };
        let mut low_quorums = write_quorums(cluster, &defaults);
        low_quorums.retain(|_, w| *w < majority);

        let dead_homes = ring
            .members()
            .iter()
            .filter(|home| cluster.is_gone(**home))
            .count();
        Self {
            majority,
            dead_homes,
            low_quorums,
        }
    }

    /// Returns whether a backup without `absent` members has every write that a majority has acknowledged.
    pub fn tolerates(&self, absent: usize) -> bool {
        // At worst, each absent or dead member had one of a write's `majority` copies. One copy must remain.
        absent == 0 || absent + self.dead_homes < self.majority
    }

    /// Describes the writes that a backup without `absent` members may lack.
    pub fn writes_at_risk(&self, absent: usize) -> String {
        let w = absent + self.dead_homes;
        let relation = if w == 1 { "=" } else { "<=" };
        let mut text = format!("writes with w {relation} {w} may be missing");

        let affected = self.low_quorums.iter().filter(|(_, quorum)| **quorum <= w);
        let affected: Vec<&str> = affected.map(|(name, _)| name.as_str()).collect();
        if !affected.is_empty() {
            text += &format!(" (the default of {})", affected.join(", "));
        }
        text
    }
}

/// Returns the default write quorum of each bucket type, and of each bucket that has its own properties.
fn write_quorums(cluster: &Cluster, defaults: &EffectiveProps) -> BTreeMap<String, usize> {
    let mut quorums = BTreeMap::new();
    for name in cluster.types.keys().map(Vec::as_slice).chain([Key::DEFAULT_TYPE]) {
        let props = cluster.effective_props_of_type(name, defaults);
        quorums.insert(
            format!("bucket type {}", UserBytes::from(name)),
            write_quorum(&props),
        );
    }

    for bucket in cluster.props.keys() {
        let bucket_type = UserBytes::from(&bucket.bucket_type[..]);
        let name = UserBytes::from(&bucket.name[..]);
        let props = cluster.effective_props_of(bucket, defaults);
        quorums.insert(format!("bucket {bucket_type}/{name}"), write_quorum(&props));
    }
    quorums
}

fn write_quorum(props: &EffectiveProps) -> usize {
    usize::from(props.w.resolve(Quorum::Majority, props.n).unwrap_or(props.n))
}

#[cfg(test)]
mod tests {
    use cartwheel_core::ring::Ring;

    use super::*;

    fn redundancy(members: u64, n: u8, w: Quorum) -> Redundancy {
        let nodes: Vec<NodeId> = (1..=members).map(NodeId).collect();
        let ring = Ring::new(&nodes, 8, n).unwrap();
        Redundancy::of(&Cluster::founded(&nodes, ring, n, &BTreeMap::new()), w)
    }

    #[test]
    fn a_backup_can_lack_fewer_members_than_a_majority_of_n() {
        for (members, n, spare) in [(1, 1, 0), (5, 1, 0), (2, 2, 1), (3, 3, 1), (9, 3, 1), (7, 5, 2)] {
            let redundancy = redundancy(members, n, Quorum::Majority);
            assert!(redundancy.tolerates(spare), "{members} members, N = {n}");
            assert!(!redundancy.tolerates(spare + 1), "{members} members, N = {n}");
        }
    }

    #[test]
    fn a_dead_home_uses_up_the_spare_copy() {
        let redundancy = Redundancy {
            dead_homes: 1,
            ..redundancy(5, 3, Quorum::Majority)
        };
        assert!(redundancy.tolerates(0));
        assert!(!redundancy.tolerates(1));
    }

    #[test]
    fn a_low_default_is_named_where_it_matters() {
        let redundancy = redundancy(7, 5, Quorum::Count(2));
        assert_eq!(redundancy.writes_at_risk(1), "writes with w = 1 may be missing");
        assert_eq!(
            redundancy.writes_at_risk(2),
            "writes with w <= 2 may be missing (the default of bucket type default)"
        );
    }
}
