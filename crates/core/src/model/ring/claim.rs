//! The claim algorithm, which chooses the homes of each partition.
//!
//! A membership change starts from the current homes:
//!
//! 1. *Keep and fill.* Homes that are still eligible stay. Each empty slot goes to the node that lacks the
//!    largest fraction of its share.
//! 2. *Level.* Nodes with too few partitions take slots from nodes with too many, one at a time.
//! 3. *Order.* Each node becomes the first home of roughly its share of the partitions. The first home
//!    coordinates requests, and buckets with a smaller N use only the first homes. A partition that keeps its
//!    homes keeps their order.
//!
//! The homes of a partition are distinct nodes in as many zones as possible, and so is every prefix of them.
//! Nothing moves if it is already balanced. The tests check this on random histories. They also show how far
//! nodes deviate from their shares and how many replicas move, which is measured rather than proved.
//!
//! The result is part of the ring, and no other node recomputes it, so a later release may choose different
//! homes. If nodes of two releases both plan the change after a member has gone, they create two rings with
//! the same epoch. All nodes then settle on one of them, as after two concurrent commits.

#[cfg(test)]
mod tests;

use alloc::vec::Vec;
use core::cmp::Reverse;

use super::{HOMES_MAX, PREFERENCE_LIST_MAX};
use crate::model::flaw::Flaw;
use crate::model::id::NodeId;

/// A node that can store partitions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Claimant {
    pub node: NodeId,
    /// The node's share relative to the others. A weight of 0 counts as 1.
    pub weight: u16,
    /// An opaque ID of the node's failure domain.
    pub zone: u64,
}

/// Returns the homes of all partitions, concatenated in partition order. Each partition gets `n` homes, but
/// at least one, and no more than there are claimants. In very large rings it gets fewer (see [`HOMES_MAX`]).
///
/// `before` has the current homes in the same form, possibly with a different number per partition, and is
/// empty for a new ring. The order of `claimants` does not matter.
///
/// # Panics
///
/// Panics if there are no claimants, if one is listed twice, if `partitions` is not a power of two, or if
/// `before` is from a ring with a different number of partitions.
pub fn claim_homes(before: &[NodeId], claimants: &[Claimant], partitions: u32, n: u8) -> Vec<NodeId> {
    claim_with(before, claimants, partitions, n, None)
}

/// Like [`claim_homes`], with an optional planted bug.
pub(crate) fn claim_with(
    before: &[NodeId],
    claimants: &[Claimant],
    partitions: u32,
    n: u8,
    flaw: Option<Flaw>,
) -> Vec<NodeId> {
    assert!(!claimants.is_empty(), "partitions need a home");
    assert!(partitions.is_power_of_two(), "{partitions} partitions");
    let partitions = partitions as usize;
    assert!(
        before.len().is_multiple_of(partitions),
        "the table of homes does not fit the ring"
    );

    let mut claimants = claimants.to_vec();
    claimants.sort_unstable_by_key(|claimant| claimant.node);
    assert!(
        claimants.windows(2).all(|pair| pair[0].node != pair[1].node),
        "a claimant is listed twice"
    );

    // From here on, a node is its index in `claimants`. A former home that is not a claimant is `None`.
    let index = |node: &NodeId| {
        claimants
            .binary_search_by_key(node, |claimant| claimant.node)
            .ok()
    };
    let indices_before: Vec<Option<usize>> = before.iter().map(index).collect();
    let homes_before = split_by_partition(&indices_before, partitions);

    let n = usize::from(n.max(1))
        .min(PREFERENCE_LIST_MAX)
        .min(claimants.len())
        .min(HOMES_MAX / partitions);
    let mut assignment = Assignment {
        flaw,
        ..Assignment::new(&claimants, partitions, n)
    };
    let is_complete = assignment.keep_and_fill(&homes_before);
    // Shares are rounded, so a claimant may be entitled to one more partition than before. That is not worth
    // a move.
    if !is_complete || assignment.missing.iter().any(|missing| missing.abs() > 1) {
        assignment.level();
    }
    assignment.order_homes(&homes_before);

    assignment
        .homes
        .into_iter()
        .flatten()
        .map(|home| claimants[home].node)
        .collect()
}

/// Returns one row for each partition, even if `table` is empty.
fn split_by_partition<T>(table: &[T], partitions: usize) -> Vec<&[T]> {
    let width = table.len() / partitions;
    (0..partitions)
        .map(|row| &table[row * width..(row + 1) * width])
        .collect()
}

/// The nodes between which a slot may move.
#[derive(Clone, Copy)]
enum Leveling {
    /// From a node with too many partitions to one with too few.
    Direct,
    /// From any node to one whose deficit is at least two larger.
    Indirect,
}

/// The homes of all partitions while they are being chosen. Nodes are represented by their index in `nodes`.
struct Assignment<'a> {
    nodes: &'a [Claimant],
    /// The number of homes of each partition.
    n: usize,
    /// The number of zones that each partition's homes must span.
    zones_min: usize,
    homes: Vec<Vec<usize>>,
    /// The number of partitions that each node should store.
    shares: Vec<i64>,
    /// The number of partitions that each node still lacks. Negative if it has too many.
    missing: Vec<i64>,
    flaw: Option<Flaw>,
}

impl<'a> Assignment<'a> {
    fn new(nodes: &'a [Claimant], partitions: usize, n: usize) -> Self {
        let mut zones: Vec<u64> = nodes.iter().map(|node| node.zone).collect();
        zones.sort_unstable();
        zones.dedup();
        let zones_min = zones.len().min(n);

        let shares = shares(nodes, &zones, partitions, n);
        let missing = shares.clone();
        Self {
            nodes,
            n,
            zones_min,
            homes: alloc::vec![Vec::new(); partitions],
            shares,
            missing,
            flaw: None,
        }
    }

    /// Returns whether `node` can become a home of `partition` in place of `leaving`. It must not be one
    /// already, and enough slots must remain empty for the zones that are still needed.
    fn can_join(&self, partition: usize, leaving: Option<usize>, node: usize) -> bool {
        let homes = &self.homes[partition];
        if self.flaw == Some(Flaw::ClaimIgnoresWrap) && partition + self.n > self.homes.len() {
            return true;
        }

        // Count the distinct zones of `node` and the homes that stay.
        let zone = |home: usize| self.nodes[home].zone;
        let staying = || homes.iter().copied().filter(|&home| Some(home) != leaving);
        let mut zones = 1;
        for (slot, home) in staying().enumerate() {
            let is_new =
                zone(home) != zone(node) && staying().take(slot).all(|other| zone(other) != zone(home));
            zones += usize::from(is_new);
        }

        let empty = self.n - (staying().count() + 1);
        !homes.contains(&node) && zones + empty >= self.zones_min
    }

    /// Keeps the homes of `before` in their slots, and fills the empty slots. Returns `true` if none were
    /// empty.
    fn keep_and_fill(&mut self, before: &[&[Option<usize>]]) -> bool {
        let mut empty = Vec::new();
        for (partition, before) in before.iter().enumerate() {
            for slot in 0..self.n {
                if let Some(&Some(home)) = before.get(slot)
                    && self.can_join(partition, None, home)
                {
                    self.homes[partition].push(home);
                    self.missing[home] -= 1;
                } else {
                    empty.push((partition, slot));
                }
            }
        }

        let is_complete = empty.is_empty();
        for (partition, slot) in empty {
            let candidates = (0..self.nodes.len()).filter(|&node| self.can_join(partition, None, node));
            let node = candidates
                .max_by_key(|&node| self.need(node))
                .expect("there are at least n nodes, and enough zones");
            self.homes[partition].insert(slot, node);
            self.missing[node] -= 1;
        }
        is_complete
    }

    /// Returns the priority of `node` for an empty slot: the fraction of its share that it lacks. Ties go to
    /// the lower node.
    fn need(&self, node: usize) -> impl Ord {
        let missing = self.missing[node];
        let fraction = missing * 1024 / self.shares[node].max(1);
        // The sign comes first, because a small fraction rounds to zero.
        (missing.signum(), fraction, Reverse(node))
    }

    /// Moves slots from nodes with too many partitions to nodes with too few.
    ///
    /// Zone constraints can block that, so a second round also lets a node take a slot from any node whose
    /// deficit is at least two smaller. That node can then take a slot elsewhere.
    fn level(&mut self) {
        while self.level_once(Leveling::Direct) {}
        while self.level_once(Leveling::Indirect) {}
    }

    /// Makes one pass over all partitions. Returns `true` if a home changed.
    fn level_once(&mut self, leveling: Leveling) -> bool {
        let mut has_changed = false;
        let partitions = self.homes.len();
        for step in 0..partitions {
            // Jump around the ring. If neighbouring partitions changed in the same way, the same node would
            // replace all of their homes. The factor is odd and the number of partitions a power of two, so
            // this visits each partition once.
            let partition = step * 40_503 % partitions;
            for turn in partition..partition + self.n {
                let slot = turn % self.n;
                let from = self.homes[partition][slot];
                let missing_min = match leveling {
                    Leveling::Direct if self.missing[from] >= 0 => continue,
                    Leveling::Direct => 1,
                    Leveling::Indirect => self.missing[from] + 2,
                };

                let candidates = (0..self.nodes.len())
                    .filter(|&to| self.missing[to] >= missing_min)
                    .filter(|&to| self.can_join(partition, Some(from), to));
                if let Some(to) = candidates.max_by_key(|&to| (self.missing[to], Reverse(to))) {
                    self.homes[partition][slot] = to;
                    self.missing[to] -= 1;
                    self.missing[from] += 1;
                    has_changed = true;
                }
            }
        }
        has_changed
    }

    /// Orders the homes of the partitions that gained a new one.
    fn order_homes(&mut self, before: &[&[Option<usize>]]) {
        self.balance_first_homes(before);

        // The first homes must be in different zones, because buckets with a smaller N use only those.
        for homes in &mut self.homes {
            for slot in 1..self.zones_min {
                let (chosen, others) = homes.split_at(slot);
                let zone = |home: usize| self.nodes[home].zone;
                let is_new = |&other: &usize| chosen.iter().all(|&home| zone(home) != zone(other));
                if let Some(step) = others.iter().position(is_new) {
                    homes.swap(slot, slot + step);
                }
            }
        }
    }

    /// Swaps first homes with other homes, until each node is the first home of about 1 / N of its
    /// partitions.
    fn balance_first_homes(&mut self, before: &[&[Option<usize>]]) {
        let n = self.n as i64;
        // `wanted` is N times the number of partitions of which each node should still become the first home.
        let mut wanted: Vec<i64> = self
            .shares
            .iter()
            .zip(&self.missing)
            .map(|(share, missing)| share - missing)
            .collect();
        for homes in &self.homes {
            wanted[homes[0]] -= n;
        }

        let mut has_changed = true;
        while has_changed {
            has_changed = false;
            for (homes, before) in self.homes.iter_mut().zip(before) {
                let has_new_home = homes.iter().any(|&home| !before.contains(&Some(home)));
                if !has_new_home {
                    continue;
                }

                let best = (0..homes.len()).max_by_key(|&slot| (wanted[homes[slot]], Reverse(slot)));
                let best = best.expect("a partition has a home");
                // A swap changes this difference by 2 * N, so it only narrows one that exceeds N.
                if wanted[homes[best]] - wanted[homes[0]] > n {
                    wanted[homes[best]] -= n;
                    wanted[homes[0]] += n;
                    homes.swap(0, best);
                    has_changed = true;
                }
            }
        }
    }
}

/// Returns the number of partitions that each node should store.
///
/// Slots are handed out one by one, each to the node that has the fewest relative to its weight (the
/// Sainte-Laguë method). A node cannot store a partition twice, and a zone must leave enough slots for the
/// other zones. If there are at most N zones, each of them must store every partition. Whatever a node or
/// zone cannot take goes to the others.
fn shares(nodes: &[Claimant], zones: &[u64], partitions: usize, n: usize) -> Vec<i64> {
    let zone_of: Vec<usize> = nodes
        .iter()
        .map(|node| zones.partition_point(|&zone| zone < node.zone))
        .collect();
    let zone_max = partitions * (n - zones.len().min(n) + 1);
    let zone_min = if zones.len() <= n { partitions } else { 0 };

    let mut shares = alloc::vec![0; nodes.len()];
    let mut zone_shares = alloc::vec![0; zones.len()];
    let mut loads: Vec<u64> = nodes.iter().map(|node| load(node, 0)).collect();

    for _ in 0..partitions * n {
        let candidates = (0..nodes.len())
            .filter(|&node| shares[node] < partitions && zone_shares[zone_of[node]] < zone_max);
        // Zones below their minimum go first, because `false` sorts before `true`.
        let least = candidates.min_by_key(|&node| (zone_shares[zone_of[node]] >= zone_min, loads[node]));
        let Some(node) = least else { break };

        shares[node] += 1;
        zone_shares[zone_of[node]] += 1;
        loads[node] = load(&nodes[node], shares[node]);
    }

    shares.into_iter().map(|share| share as i64).collect()
}

/// Returns the inverse of the Sainte-Laguë quotient of a node with `share` slots, in fixed point.
fn load(node: &Claimant, share: usize) -> u64 {
    ((2 * share as u64 + 1) << 32) / u64::from(node.weight.max(1))
}
