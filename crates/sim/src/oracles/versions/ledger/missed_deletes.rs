//! Decides whether a coordinator whose copy has missed a delete had to learn of it before an update.
//!
//! Counts and grow-only elements have no dots, so an update of such a copy brings them back for good. That is
//! allowed only if the coordinator could not ask a majority that includes a home with the delete, or had no reason to.

use cartwheel_core::Key;
use cartwheel_core::id::NodeId;
use cartwheel_core::version::{Policy, Siblings};

use crate::util::node_index::NodeIndex;
use crate::workload::entries::{self, Entries};
use crate::world::cluster_snapshot::ClusterSnapshot;

/// An update in flight, and what has happened since it was sent.
#[derive(Debug, Default)]
pub(super) struct SentUpdate {
    at_ns: u64,
    /// The copies that the homes had then.
    copies: Vec<(NodeId, Siblings)>,
    /// The nodes that a replica has since refused to answer.
    pub refused: Vec<NodeId>,
}

impl SentUpdate {
    pub fn new(snapshot: &ClusterSnapshot<'_>, key: &Key) -> Self {
        let homes = snapshot.homes(key).iter();
        Self {
            at_ns: snapshot.at_ns,
            copies: homes
                .map(|&home| (home, snapshot.disk(home).read(key).clone()))
                .collect(),
            refused: Vec::new(),
        }
    }

    /// Returns whether a node with the copy `own`, which could ask `homes`, must find the delete of `deleted`.
    ///
    /// Those homes must be a majority, and one of them must have had the delete. The node has a reason to ask that
    /// one if a majority had it, or if the node has a hint.
    pub fn must_find(&self, own: &Siblings, deleted: Entries, has_hint: bool, homes: &[NodeId]) -> bool {
        let mut holders = Vec::new();
        for (home, copy) in &self.copies {
            if entries::of(&own.merge(copy, Policy::KeepSiblings)) & deleted == 0 {
                holders.push(*home);
            }
        }

        let is_majority = |nodes: &[NodeId]| 2 * nodes.len() > self.copies.len();
        let could_find = is_majority(homes) && homes.iter().any(|home| holders.contains(home));
        could_find && (has_hint || is_majority(&holders))
    }

    /// Returns the homes of `key` from which `node` could get an answer, or none if it has run out of time.
    pub fn homes_in_reach(&self, snapshot: &ClusterSnapshot<'_>, node: NodeId, key: &Key) -> Vec<NodeId> {
        let Some(status) = snapshot.status(node) else {
            return Vec::new();
        };
        let config = &snapshot.process(node).config;
        let wait_ns = config.replica_timeout.min(config.request_timeout / 8).as_nanos() as u64 / 5 * 4;
        let has_waited = snapshot.at_ns - self.at_ns >= wait_ns;
        if has_waited || self.refused.contains(&node) {
            return Vec::new();
        }

        // A node does not wait for a peer that has recently been slow.
        let since_ns = self
            .at_ns
            .saturating_sub(config.request_timeout.as_nanos() as u64);
        let outages = &snapshot.network.outages;
        if outages.last_disruption_ns >= Some(since_ns) || 2 * outages.times.since(since_ns) >= wait_ns {
            return Vec::new();
        }

        let homes = snapshot.homes(key);
        if homes.len() != snapshot.read_homes(node, key).len() {
            return Vec::new();
        }

        let suspected = status.suspected();
        let is_in_reach =
            |home: &NodeId| !suspected.contains(home) && is_usable(snapshot, node, *home, since_ns);
        homes.iter().copied().filter(is_in_reach).collect()
    }
}

/// Returns whether no fault has hit `home`, or its links to `node`, since `since_ns`.
fn is_usable(snapshot: &ClusterSnapshot<'_>, node: NodeId, home: NodeId, since_ns: u64) -> bool {
    let process = snapshot.process(home);
    let [node, home] = [node, home].map(NodeIndex::from_id);
    let working_since = [
        process.well_since(snapshot.at_ns),
        snapshot.network.clear_since(node, home),
        snapshot.network.clear_since(home, node),
    ];

    working_since.iter().all(|ns| ns.is_some_and(|ns| ns <= since_ns))
        && process.status().is_some_and(|status| status.recovering() == 0)
}
