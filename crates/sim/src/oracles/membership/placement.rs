//! The `Placement` invariant: each ring version distributes the partitions correctly, and at the end each
//! record is on one of its homes.
//!
//! When a ring version takes effect, the oracle checks that:
//!
//! - Each partition has N distinct homes, if there are at least N owners. No change leaves fewer, unless
//!   too few members remain, including those that are leaving.
//! - Partitions move only to active members. If a new owner is declared dead in the meantime, it is replaced
//!   after the move.
//! - The ring lists distinct homes for each partition.
//! - A partition's new homes span as many zones as possible.
//! - If all members have equal shares, their partition counts differ by at most [`IMBALANCE_MAX`], or by as
//!   much as in the first ring. The scenario defines that ring, and a joining node can take over another
//!   node's position in it.
//!
//! Nodes that have left are not checked at the end.

use std::collections::{BTreeMap, BTreeSet};

use cartwheel_check::ViolationKind;
use cartwheel_core::Key;
use cartwheel_core::id::NodeId;
use cartwheel_core::membership::Cluster;
use cartwheel_core::ring::{Partition, Phase, Ring, RingEpoch, RingVersion};

use crate::oracles::facts::{Scene, Subscriber};
use crate::oracles::findings::found;
use crate::scenario::invariant::Invariant;
use crate::util::index::NodeIndex;
use crate::util::words::seconds;

/// The maximum difference between the partition counts of two members with equal shares. Determined
/// empirically (see [`cartwheel_core::ring::claim_homes`]).
const IMBALANCE_MAX: usize = 2;

#[derive(Debug, Default)]
pub struct PlacementOracle {
    first_imbalance: usize,
    checked: BTreeSet<RingVersion>,
    /// The homes of all partitions, in each ring so far.
    layouts: BTreeSet<Vec<NodeId>>,
}

impl Subscriber for PlacementOracle {
    /// Checks the ring version of `node` if it is new.
    fn ring_changed(
        &mut self,
        Scene {
            snapshot, findings, ..
        }: Scene<'_>,
        node: NodeId,
    ) {
        let Some(cluster) = snapshot.status(node).map(|status| status.cluster()) else {
            return;
        };
        let version = cluster.ring.version();
        if version.epoch.0 == 0 || !self.checked.insert(version) {
            return;
        }

        // A node that starts with the first ring already saved does not report it as a change. The oracle
        // then first sees its homes in the next version, in which they are still the current ones.
        if version.epoch.0 <= RingEpoch::FIRST.0 + 1 {
            self.first_imbalance = imbalance(&cluster.ring.homes_of_all(snapshot.n));
        }

        if let Some(problem) = self.find_problem(cluster, snapshot.n) {
            let at = seconds(snapshot.at_ns);
            let facts = found(ViolationKind::WrongRing, node, snapshot.at_ns).detail(&problem);
            findings.add(Invariant::Placement, facts, || {
                format!("{node} uses the ring of {version} since {at}, in which {problem}")
            });
        }
    }

    /// Checks at the end of a run that each record is on one of its homes. `ring` is the final ring of all
    /// nodes.
    fn ended(
        &mut self,
        Scene {
            snapshot, findings, ..
        }: Scene<'_>,
        ring: &Ring,
    ) {
        findings.count(Invariant::Placement, 1);
        for (node, process) in NodeIndex::all(snapshot.processes.len())
            .map(NodeIndex::id)
            .zip(snapshot.processes)
        {
            let status = process.status().and_then(|status| status.cluster().status(node));
            if !process.exists || status.is_none_or(|status| status.is_gone()) {
                continue;
            }

            let stray = |key: &&Key| !ring.is_home(node, key.token(), snapshot.n);
            if let Some(key) = process.disk.keys().find(stray) {
                let facts = found(ViolationKind::Other, node, snapshot.at_ns).key(key);
                findings.add(Invariant::Placement, facts, || {
                    format!("at the end {node} holds {key} but is not one of its homes")
                });
            }
        }
    }
}

impl PlacementOracle {
    /// Records the layout of a new ring, and describes the first rule that it breaks.
    fn find_problem(&mut self, cluster: &Cluster, n: u8) -> Option<String> {
        let ring = &cluster.ring;
        let homes = ring.next_homes().unwrap_or(ring.homes());
        let is_new = self.layouts.insert(homes.to_vec());
        let is_copying = ring.phase() == Some(Phase::Copying);
        let possible_n = cluster.active().count().min(cluster.n.into());

        if !has_distinct_homes(ring, n) || (is_copying && drops_below_n(ring.homes(), homes, possible_n)) {
            return Some("a partition has fewer homes than N".into());
        }
        if is_copying && let Some(problem) = find_non_member(cluster, homes) {
            return Some(problem);
        }
        if is_copying && let Some(problem) = find_crowded_zone(cluster, homes) {
            return Some(problem);
        }
        if let Some(problem) = find_double_home(homes, ring.partitions() as usize) {
            return Some(problem);
        }

        // A cancel returns to homes that were chosen for earlier shares.
        if !is_new && !is_copying {
            return None;
        }
        let imbalance = imbalance(homes);
        let is_uneven =
            imbalance > self.first_imbalance.max(IMBALANCE_MAX) && has_equal_shares(cluster, homes);
        is_uneven.then(|| format!("one node holds {imbalance} more partitions than another"))
    }
}

/// Returns whether each partition has `n` distinct homes, or as many as the ring has owners.
fn has_distinct_homes(ring: &Ring, n: u8) -> bool {
    let count = |homes: &[NodeId]| homes.iter().collect::<BTreeSet<_>>().len().min(usize::from(n));
    let homes_min = count(ring.homes()).min(count(ring.next_homes().unwrap_or(ring.homes())));
    let homes_min = ring
        .n_of_sets()
        .into_iter()
        .map(usize::from)
        .fold(homes_min, usize::min);

    let fits = |homes: &[NodeId]| count(homes) == homes.len() && homes.len() >= homes_min;
    (0..ring.partitions()).map(Partition).all(|partition| {
        let placement = ring.partition_placement(partition, n);
        fits(placement.list.homes()) && placement.joint.is_none_or(|joint| fits(joint.homes()))
    })
}

/// Returns whether a change from the homes `before` to those `after` leaves fewer than `n` nodes.
fn drops_below_n(before: &[NodeId], after: &[NodeId], n: usize) -> bool {
    let count = |homes| BTreeSet::from_iter(homes).len();
    count(after) < count(before).min(n)
}

/// Finds a partition whose `homes` span fewer zones than they could.
fn find_crowded_zone(cluster: &Cluster, homes: &[NodeId]) -> Option<String> {
    let zone_of = |node: &NodeId| cluster.members.get(node).map(|member| &member.share.value.zone);
    let zones: Vec<_> = homes.iter().map(zone_of).collect();
    let n = homes.len() / cluster.ring.partitions() as usize;

    // A replacement takes over one node's positions unchanged, even in a ring from an earlier release.
    let old_homes = cluster.ring.homes_of_all(n as u8);
    if old_homes.iter().map(zone_of).eq(zones.iter().copied()) {
        return None;
    }

    let wanted = BTreeSet::from_iter(&zones).len().min(n);
    let partition = zones
        .chunks(n)
        .position(|zones| BTreeSet::from_iter(zones).len() < wanted)?;
    Some(format!(
        "the homes of partition {partition} lie in fewer than {wanted} zones"
    ))
}

fn find_non_member(cluster: &Cluster, homes: &[NodeId]) -> Option<String> {
    let is_member = |home: &&NodeId| cluster.status(**home).is_some_and(|status| status.is_active());
    let home = homes.iter().find(|home| !is_member(home))?;
    Some(format!("{home} is a home of a partition but is not a member"))
}

/// Returns whether all members have equal shares. `homes` count too, because one of them may have started
/// leaving since the ring was created.
fn has_equal_shares(cluster: &Cluster, homes: &[NodeId]) -> bool {
    let nodes = cluster.claimants().chain(homes.iter().copied());
    let mut shares = nodes.filter_map(|node| Some(&cluster.members.get(&node)?.share.value));
    let first = shares.next();
    shares.all(|share| Some(share) == first)
}

/// Finds a partition that lists a home twice. `homes` is the concatenation of each partition's homes.
fn find_double_home(homes: &[NodeId], partitions: usize) -> Option<String> {
    for (partition, homes) in homes.chunks(homes.len() / partitions).enumerate() {
        for (index, home) in homes.iter().enumerate() {
            if homes[index + 1..].contains(home) {
                return Some(format!("partition {partition} has {home} as a home twice"));
            }
        }
    }
    None
}

/// Returns the largest difference between two nodes' partition counts.
fn imbalance(homes: &[NodeId]) -> usize {
    let mut counts: BTreeMap<NodeId, usize> = BTreeMap::new();
    for home in homes {
        *counts.entry(*home).or_default() += 1;
    }

    let most = counts.values().max().unwrap_or(&0);
    let least = counts.values().min().unwrap_or(&0);
    most - least
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn homes_are_distinct() {
        let find = |nodes: [u64; 8]| find_double_home(&nodes.map(NodeId), 4);
        assert_eq!(find([1, 2, 3, 4, 1, 2, 3, 4]), None);
        assert_eq!(
            find([1, 2, 3, 4, 1, 2, 3, 3]),
            Some("partition 3 has n3 as a home twice".into())
        );
    }

    #[test]
    fn the_imbalance_is_the_difference_between_two_nodes() {
        assert_eq!(imbalance(&[1, 2, 3, 4, 1, 2, 3, 4].map(NodeId)), 0);
        assert_eq!(imbalance(&[1, 2, 1, 3, 1, 4, 1, 2].map(NodeId)), 3);
    }

    #[test]
    fn homes_must_use_all_zones() {
        let mut cluster = Cluster::new_node(&Ring::new(&[1, 2].map(NodeId), 8, 2).unwrap(), 2);
        for (node, zone) in [(1, 1), (2, 1), (3, 2)] {
            cluster.members.update(NodeId(node), |member| {
                member.share.value = crate::scenario::share(1, zone);
            });
        }
        let find = |homes: [u64; 4]| find_crowded_zone(&cluster, &homes.map(NodeId).repeat(4));
        assert_eq!(find([1, 3, 3, 2]), None);
        assert_eq!(
            find([1, 3, 1, 2]).unwrap(),
            "the homes of partition 1 lie in fewer than 2 zones"
        );
    }

    #[test]
    fn a_change_may_not_leave_fewer_than_n_homes() {
        let [before, after] = [[1, 2, 3], [1, 2, 1]].map(|homes| homes.map(NodeId));
        assert!(drops_below_n(&before, &after, 3));
        assert!(!drops_below_n(&before, &after, 2));
    }

    #[test]
    fn only_members_may_be_homes() {
        let members = [NodeId(1), NodeId(2)];
        let ring = Ring::new(&members, 8, 2).unwrap();
        let cluster = Cluster::founded(&members, ring, 2, &BTreeMap::new());
        assert_eq!(find_non_member(&cluster, &members), None);
        assert_eq!(
            find_non_member(&cluster, &[NodeId(1), NodeId(3)]),
            Some("n3 is a home of a partition but is not a member".into())
        );
    }
}
