//! Shrinking of the cluster.
//!
//! A smaller cluster has a different ring, so a fault that keeps its node number may no longer hit a replica
//! of the failing key. [`with_nodes`] therefore renumbers nodes by their position in that key's preference
//! list. For example, if the homes change from n7, n2 and n5 to n3, n1 and n2, a crash of n7 becomes a crash
//! of n3.

use super::steps::named_key;
use super::{Search, Size};
use crate::scenario::file::ScenarioFile;
use crate::scenario::{RequestSpec, VisitSpec};
use crate::streams::Streams;
use crate::workload::Keyspace;

/// Reduces the number of nodes in one step. Some failures depend on the exact number: they may appear with
/// four or eight nodes, but not with six. This therefore tries every number from N up. If the cluster is
/// still too large afterwards, it retries the small numbers with many seeds.
pub(super) fn reduce_nodes_at_once(search: &mut Search<'_>) {
    let first_key = search.best.visit.first().map(|visit| visit.cart);
    let Some(key) = named_key(search).or(first_key) else {
        return;
    };
    let n = u32::from(search.best.cluster.n);
    let current = search.best.cluster.nodes;

    for nodes in n..current {
        if try_node_count(search, nodes, key, Search::try_two_seeds) {
            return;
        }
    }
    if !search.has_too_many(|size| size.nodes) {
        return;
    }

    let small = (Size::SMALL.nodes as u32)
        .saturating_sub(search.best.cluster.spares)
        .max(n);
    for nodes in (n..=small).rev().filter(|nodes| *nodes < current) {
        if try_node_count(search, nodes, key, Search::try_many_seeds) {
            return;
        }
    }
}

/// Passes several clusters of `nodes` members to `attempt`. Returns `true` at the first that still fails.
fn try_node_count<'a>(
    search: &mut Search<'a>,
    nodes: u32,
    key: u32,
    attempt: fn(&mut Search<'a>, &ScenarioFile) -> bool,
) -> bool {
    for partitions in [search.best.cluster.partitions, 8, 16] {
        for surplus in [SurplusNodes::Dropped, SurplusNodes::Merged] {
            let Some(candidate) = with_nodes(&search.best, nodes, partitions, key, surplus) else {
                continue;
            };
            if attempt(search, &candidate) {
                return true;
            }
        }
    }
    false
}

/// What happens to the faults of removed nodes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum SurplusNodes {
    /// Their faults are removed with them.
    Dropped,
    /// The remaining nodes take over their faults.
    Merged,
}

/// Reduces the cluster to `nodes_left` nodes. Each remaining node takes over a role in the preference list of
/// `key`: homes replace homes, and the first fallback replaces the first fallback. Spare nodes are numbered
/// after the last member.
pub(super) fn with_nodes(
    scenario: &ScenarioFile,
    nodes_left: u32,
    partitions: u32,
    key: u32,
    surplus: SurplusNodes,
) -> Option<ScenarioFile> {
    let mut candidate = scenario.clone();
    candidate.cluster.nodes = nodes_left;
    candidate.cluster.partitions = partitions;

    let renumbering = Renumbering {
        before: preference_list(scenario, key)?,
        after: preference_list(&candidate, key)?,
        members_before: scenario.cluster.nodes,
        members_after: nodes_left,
    };
    let in_fault = |node| match surplus {
        SurplusNodes::Dropped if renumbering.is_surplus(node) => None,
        _ => renumbering.successor(node),
    };
    let in_request = |node| renumbering.successor(node).unwrap_or(1);
    Some(rename_nodes(candidate, in_fault, in_request))
}

/// The preference lists of one key in a cluster and in its smaller version.
struct Renumbering {
    before: Vec<u32>,
    after: Vec<u32>,
    members_before: u32,
    members_after: u32,
}

impl Renumbering {
    /// Returns the node of the smaller cluster that takes over the role of `node`. Positions past the end of
    /// the shorter list wrap around, so several nodes can have the same successor.
    fn successor(&self, node: u32) -> Option<u32> {
        let is_spare = node > self.members_before;
        if is_spare {
            return Some(node - self.members_before + self.members_after);
        }
        match self.position(node) {
            Some(position) => self.after.get(position % self.after.len()).copied(),
            None => Some(1 + (node - 1) % self.members_after),
        }
    }

    /// Returns whether `node` is a member for which the shorter list has no position.
    fn is_surplus(&self, node: u32) -> bool {
        node <= self.members_before
            && self
                .position(node)
                .is_none_or(|position| position >= self.after.len())
    }

    fn position(&self, node: u32) -> Option<usize> {
        self.before.iter().position(|other| *other == node)
    }
}

/// Renumbers the nodes in all faults and requests, and removes faults that are left without effect.
fn rename_nodes(
    mut scenario: ScenarioFile,
    in_fault: impl Fn(u32) -> Option<u32>,
    in_request: impl Fn(u32) -> u32,
) -> ScenarioFile {
    scenario.fault.retain_mut(|fault| fault.retain_nodes(&in_fault));
    let requests = scenario.visit.iter_mut().flat_map(VisitSpec::requests_mut);
    for node in requests.flat_map(RequestSpec::nodes_mut) {
        *node = in_request(*node);
    }
    scenario
}

/// Returns the founding members in the order of the preference list of `key`, homes first.
fn preference_list(scenario: &ScenarioFile, key: u32) -> Option<Vec<u32>> {
    scenario.check_zones().ok()?;
    scenario.cluster.check_homes().ok()?;
    let ring = scenario.first_ring().ok()?;

    let keyspace = Keyspace::new(&scenario.workload, Streams::new(0));
    let token = keyspace.keys().get(key as usize)?.token();
    let list = ring.preference_list(token, scenario.cluster.n);
    Some(list.nodes().iter().map(|node| node.0 as u32).collect())
}

/// Tries to remove each node, including spares.
pub(super) fn remove_nodes(search: &mut Search<'_>) {
    for node in (1..=search.best.cluster.nodes + search.best.cluster.spares).rev() {
        if let Some(candidate) = without_node(&search.best, node) {
            search.try_to_reduce(&candidate, |size| size.nodes);
        }
    }
}

/// Removes one node. Later nodes are renumbered, and its clients use another node.
fn without_node(scenario: &ScenarioFile, removed: u32) -> Option<ScenarioFile> {
    let mut candidate = scenario.clone();
    let cluster = &mut candidate.cluster;
    if removed > cluster.nodes {
        cluster.spares = cluster.spares.checked_sub(1)?;
    } else {
        cluster.nodes -= 1;
    }
    let nodes = cluster.nodes;
    let n = u32::from(cluster.n);
    if nodes < n {
        return None;
    }

    let in_fault = |node: u32| (node != removed).then_some(if node > removed { node - 1 } else { node });
    // Unlike a fault, a request is never dropped, so it must go to one of the remaining members.
    let substitute = 1 + removed % nodes;
    let in_request = |node| in_fault(node).unwrap_or(substitute).min(nodes);
    Some(rename_nodes(candidate, in_fault, in_request))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scenario::faults::{Fault, FaultKind};
    use crate::scenario::{ClusterSpec, Span};

    #[test]
    fn on_a_smaller_ring_nodes_keep_their_roles_for_the_key() {
        let mut scenario = crate::search::swarm::scenario(1);
        scenario.cluster = ClusterSpec {
            n: 3,
            ..ClusterSpec::of(8)
        };
        let at = Span::default();
        let lasts = Span::from_ms(1);
        for key in 0..scenario.workload.keys {
            let before = preference_list(&scenario, key).unwrap();
            scenario.fault = before
                .iter()
                .map(|node| Fault::new(at, lasts, *node, FaultKind::Crash))
                .collect();
            let smaller = |surplus| with_nodes(&scenario, 5, 8, key, surplus).unwrap();
            let after = preference_list(&smaller(SurplusNodes::Dropped), key).unwrap();
            let named = |small: ScenarioFile| small.fault.iter().flat_map(Fault::nodes).collect::<Vec<_>>();
            assert_eq!(
                named(smaller(SurplusNodes::Dropped)),
                after,
                "the first five nodes keep their faults"
            );
            assert_eq!(
                named(smaller(SurplusNodes::Merged))[5..],
                after[..3],
                "these nodes take over the faults of the others"
            );
        }
    }
}
