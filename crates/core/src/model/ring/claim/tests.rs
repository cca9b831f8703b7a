//! Tests of the guarantees of [`claim_homes`] on random membership histories.

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use quickcheck::{Arbitrary, Gen};

use super::{Claimant, claim_homes};
use crate::model::id::NodeId;
use crate::model::ring::{Ring, RingError};

/// A ring and a sequence of membership changes. The claim is rerun after each.
#[derive(Clone, Debug)]
struct History {
    partitions: u32,
    n: u8,
    changes: Vec<Change>,
}

#[derive(Clone, Copy, Debug)]
enum Change {
    Join { weight: u16, zone: u64 },
    Leave(usize),
    Reshare { node: usize, weight: u16, zone: u64 },
}

impl Arbitrary for History {
    fn arbitrary(g: &mut Gen) -> Self {
        let mut below = |bound: u64| u64::arbitrary(g) % bound;
        let partitions = 8 << below(4);
        let n = 1 + below(5) as u8;
        let zones = 1 + below(6);
        let change = |_| {
            let node = below(100) as usize;
            let weight = below(5) as u16;
            let zone = below(zones);
            match below(5) {
                0 => Change::Leave(node),
                1 => Change::Reshare { node, weight, zone },
                _ => Change::Join { weight, zone },
            }
        };
        Self {
            partitions,
            n,
            changes: (0..20).map(change).collect(),
        }
    }

    fn shrink(&self) -> Box<dyn Iterator<Item = Self>> {
        let history = self.clone();
        let shorter = (0..self.changes.len()).rev().map(move |len| {
            let changes = history.changes[..len].to_vec();
            Self {
                changes,
                ..history.clone()
            }
        });
        Box::new(shorter)
    }
}

impl History {
    /// Calls `check` after each change with the nodes and the homes before and after it.
    fn all(&self, check: impl Fn(&[Claimant], &[NodeId], &[NodeId]) -> bool) -> bool {
        let mut nodes = Vec::new();
        let mut before = Vec::new();
        (0..).zip(&self.changes).all(|(id, change)| {
            match *change {
                Change::Leave(node) if nodes.len() > 1 => _ = nodes.remove(node % nodes.len()),
                Change::Reshare { node, weight, zone } if !nodes.is_empty() => {
                    let index = node % nodes.len();
                    nodes[index] = Claimant {
                        weight,
                        zone,
                        ..nodes[index]
                    };
                }
                Change::Join { weight, zone } => nodes.push(Claimant {
                    node: NodeId(id ^ 5),
                    weight,
                    zone,
                }),
                _ => return true,
            }
            let after = claim_homes(&before, &nodes, self.partitions, self.n);
            let holds = check(&nodes, &before, &after);
            before = after;
            holds
        })
    }

    /// Returns the same history with nodes that all have the same share.
    fn with_equal_shares(&self) -> Self {
        let mut history = self.clone();
        for change in &mut history.changes {
            if let Change::Join { weight, zone } | Change::Reshare { weight, zone, .. } = change {
                *weight = 1;
                *zone = 0;
            }
        }
        history
    }
}

fn kept(homes: &[NodeId]) -> BTreeMap<NodeId, usize> {
    let mut kept = BTreeMap::new();
    homes.iter().for_each(|home| *kept.entry(*home).or_default() += 1);
    kept
}

/// Returns how often each of `nodes` appears in `homes`, including zero counts.
fn counts(nodes: &[Claimant], homes: &[NodeId]) -> Vec<usize> {
    nodes
        .iter()
        .map(|node| homes.iter().filter(|home| **home == node.node).count())
        .collect()
}

fn spread(counts: &[usize]) -> usize {
    counts.iter().max().unwrap() - counts.iter().min().unwrap()
}

fn first_homes(homes: &[NodeId], partitions: u32) -> Vec<NodeId> {
    homes
        .iter()
        .copied()
        .step_by(homes.len() / partitions as usize)
        .collect()
}

fn nodes_in_zones(zones: &[u64]) -> Vec<Claimant> {
    (0..)
        .zip(zones)
        .map(|(id, &zone)| Claimant {
            node: NodeId(id),
            weight: 1,
            zone,
        })
        .collect()
}

fn equal_nodes(ids: impl IntoIterator<Item = u64>) -> Vec<Claimant> {
    ids.into_iter()
        .map(|id| Claimant {
            node: NodeId(id),
            weight: 1,
            zone: 0,
        })
        .collect()
}

cartwheel_laws::laws! {
    /// The rule also applies to the first few homes, which buckets with a smaller N use.
    fn homes_are_distinct_nodes_in_as_many_zones_as_possible(history: History) -> bool {
        history.all(|nodes, _, homes| {
            let zones: BTreeMap<NodeId, u64> = nodes.iter().map(|node| (node.node, node.zone)).collect();
            let zones_of =
                |homes: &[NodeId]| homes.iter().map(|home| zones[home]).collect::<BTreeSet<_>>().len();
            let all: Vec<NodeId> = zones.keys().copied().collect();
            let n = usize::from(history.n).min(nodes.len());
            homes.len() == history.partitions as usize * n
                && homes.chunks(n).all(|homes| {
                    kept(homes).len() == n
                        && (1..=n).all(|few| zones_of(&homes[..few]) == few.min(zones_of(&all)))
                })
        })
    }

    fn settled_homes_do_not_move_and_the_order_of_nodes_does_not_matter(history: History) -> bool {
        history.all(|nodes, before, homes| {
            let reversed: Vec<Claimant> = nodes.iter().rev().copied().collect();
            claim_homes(homes, nodes, history.partitions, history.n) == homes
                && claim_homes(before, &reversed, history.partitions, history.n) == homes
        })
    }

    /// The simulator checks the same bound (`IMBALANCE_MAX`).
    fn nodes_with_equal_shares_keep_about_the_same_number_of_partitions(history: History) -> bool {
        history.with_equal_shares().all(|nodes, _, homes| spread(&counts(nodes, homes)) <= 2)
    }

    fn a_partition_that_keeps_its_homes_keeps_their_order(history: History) -> bool {
        history.with_equal_shares().all(|_, before, after| {
            let n = after.len() / history.partitions as usize;
            let mut homes = before.chunks(n).zip(after.chunks(n));
            before.len() != after.len()
                || homes.all(|(before, after)| before == after || kept(before) != kept(after))
        })
    }

    fn a_node_that_joins_equal_nodes_takes_its_share_and_nothing_else_moves(
        nodes: u8,
        bits: u8,
        n: u8,
    ) -> bool {
        let nodes = u64::from(nodes % 12) + 1;
        let partitions = 8 << (bits % 5);
        let n = n % 4 + 1;
        let before = claim_homes(&[], &equal_nodes(0..nodes), partitions, n);
        let after = claim_homes(&before, &equal_nodes(0..=nodes), partitions, n);
        let has_share =
            counts(&equal_nodes([nodes]), &after)[0].abs_diff(after.len() / (nodes as usize + 1)) <= 1;
        let homes_each = |homes: &[NodeId]| homes.len() / partitions as usize;
        let before = before.chunks(homes_each(&before));
        let after = after.chunks(homes_each(&after));
        let mut homes = before.zip(after);
        has_share
            && homes.all(|(before, after)| {
                after.iter().all(|home| *home == NodeId(nodes) || before.contains(home))
            })
    }
}

#[test]
fn a_node_of_double_weight_keeps_twice_as_much() {
    let mut five = equal_nodes(1..=5);
    five[2].weight = 2;
    let kept = kept(&claim_homes(&[], &five, 64, 3));
    assert_eq!([1, 2, 3, 4, 5].map(|id| kept[&NodeId(id)]), [32, 32, 64, 32, 32]);
}

#[test]
fn equal_nodes_are_the_first_homes_of_about_the_same_number_of_partitions() {
    let mut homes = Vec::new();
    for count in 1..=12 {
        let nodes = equal_nodes(0..count);
        homes = claim_homes(&homes, &nodes, 256, 3);
        for homes in [&homes, &claim_homes(&[], &nodes, 256, 3)] {
            let firsts = counts(&nodes, &first_homes(homes, 256));
            assert!(spread(&firsts) <= 2, "{firsts:?}");
        }
    }
}

/// With as many zones as homes, each zone stores every partition. With fewer zones, each stores every
/// partition at least once. With more zones, none stores a partition twice.
#[test]
fn zones_limit_the_shares_of_their_nodes() {
    for (zones, shares) in [
        (&[0, 1, 1, 2, 2, 2, 2][..], &[64, 32, 32, 16, 16, 16, 16][..]),
        (&[0, 1, 1, 1, 1], &[64, 32, 32, 32, 32]),
        (&[0, 0, 1, 1], &[48, 48, 48, 48]),
        (&[0, 0, 0, 0, 1, 2, 3, 4], &[16, 16, 16, 16, 32, 32, 32, 32]),
    ] {
        let nodes = nodes_in_zones(zones);
        assert_eq!(
            counts(&nodes, &claim_homes(&[], &nodes, 64, 3)),
            shares,
            "zones {zones:?}"
        );
    }
}

#[test]
fn homes_move_only_if_a_node_is_more_than_one_partition_off_its_share() {
    let nodes = equal_nodes(0..2);
    let ring_with = |first: usize| [[NodeId(0)].repeat(first), [NodeId(1)].repeat(8 - first)].concat();
    assert_eq!(claim_homes(&ring_with(5), &nodes, 8, 1), ring_with(5));
    assert_eq!(counts(&nodes, &claim_homes(&ring_with(6), &nodes, 8, 1)), [4, 4]);
}

#[test]
fn the_order_of_members_does_not_matter() {
    let members: Vec<NodeId> = (1..=7).map(NodeId).collect();
    let reversed: Vec<NodeId> = members.iter().rev().copied().collect();
    assert_eq!(Ring::new(&members, 64, 3), Ring::new(&reversed, 64, 3));
}

#[test]
fn impossible_rings_are_refused() {
    let members = [1, 2, 3].map(NodeId);
    assert_eq!(Ring::new(&members, 7, 3), Err(RingError::Partitions { asked: 7 }));
    assert_eq!(Ring::new(&members, 4, 3), Err(RingError::Partitions { asked: 4 }));
    assert_eq!(Ring::new(&[], 8, 3), Err(RingError::NoMembers));
    assert_eq!(
        Ring::new(&[NodeId(1), NodeId(1)], 8, 3),
        Err(RingError::DuplicateMember(NodeId(1)))
    );
}

/// A very large ring with many homes per partition lists only some of them. The others follow from the next
/// partitions.
#[test]
#[ignore = "second tier: slow"]
fn all_keys_have_n_homes_in_the_largest_ring() {
    let members: Vec<NodeId> = (1..=12).map(NodeId).collect();
    let ring = Ring::new(&members, Ring::PARTITIONS_MAX, 10).unwrap();
    assert_eq!(ring.homes().len(), crate::model::ring::HOMES_MAX);
    let list = ring.preference_list(crate::model::ring::Token(0), 10);
    assert_eq!((list.homes().len(), list.fallbacks().len()), (10, 2));
}
