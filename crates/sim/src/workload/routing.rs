//! The choice of node for each attempt of a request. Clients use the current members, as behind a load balancer.

use cartwheel_core::Key;
use cartwheel_core::ring::Ring;

use crate::scenario::file::ScenarioFile;
use crate::scenario::{Routing, Sites};
use crate::util::index::{ClientIndex, NodeIndex};

/// How often ring-aware clients fetch the ring, as in section 6.4 of the Dynamo paper.
const RING_AGE_NS_MAX: u64 = 10_000_000_000;

/// How often clients learn the members. A node that has just left can still get a request.
const MEMBERS_AGE_NS_MAX: u64 = 250_000_000;

/// What the clients know about the cluster.
#[derive(Debug)]
pub(crate) struct Router {
    routing: Routing,
    avoided: Vec<NodeIndex>,
    sites: Sites,
    /// Sorted, and never empty.
    members: Vec<NodeIndex>,
    members_due_ns: u64,
    n: u8,
    ring: Option<Ring>,
    ring_due_ns: u64,
}

impl Router {
    pub fn new(scenario: &ScenarioFile) -> Self {
        let settings = &scenario.workload;
        let avoided = settings.avoided_nodes.iter().flatten();
        Self {
            routing: settings.routing.unwrap_or_default(),
            avoided: avoided.map(|node| NodeIndex::from_number(*node)).collect(),
            sites: scenario.sites(),
            members: NodeIndex::all(scenario.cluster.nodes as usize).collect(),
            members_due_ns: MEMBERS_AGE_NS_MAX,
            n: scenario.cluster.n,
            ring: None,
            ring_due_ns: 0,
        }
    }

    pub fn members(&self) -> &[NodeIndex] {
        &self.members
    }

    pub fn zone_of(&self, client: ClientIndex) -> Option<&str> {
        self.sites.zone_of_client(client)
    }

    /// Returns whether the clients are due to learn the members, and if so schedules the next time.
    pub fn are_members_due(&mut self, now_ns: u64) -> bool {
        is_due(&mut self.members_due_ns, now_ns, MEMBERS_AGE_NS_MAX)
    }

    /// Returns whether the clients are due to fetch the ring, and if so schedules the next time.
    pub fn is_ring_due(&mut self, now_ns: u64) -> bool {
        self.routing == Routing::Ring && is_due(&mut self.ring_due_ns, now_ns, RING_AGE_NS_MAX)
    }

    /// Replaces the members, unless there are none.
    pub fn set_members(&mut self, mut members: Vec<NodeIndex>) {
        if !members.is_empty() {
            members.sort_unstable();
            self.members = members;
        }
    }

    pub fn set_ring(&mut self, ring: &Ring) {
        self.ring = Some(ring.clone());
    }

    /// Picks the node for a first attempt from the random `bits`. Every routing policy uses exactly one
    /// random number, so that runs that differ only in routing have the same visits.
    pub fn first_node(
        &self,
        client: ClientIndex,
        key: &Key,
        last_node: Option<NodeIndex>,
        bits: u64,
    ) -> NodeIndex {
        let homes = self.known_homes(key);
        let candidates = if homes.is_empty() { &self.members } else { &homes };
        let near: Vec<NodeIndex> = candidates
            .iter()
            .copied()
            .filter(|node| self.sites.is_near(client, *node))
            .collect();
        let candidates = if near.is_empty() { candidates } else { &near };

        let first = if self.routing == Routing::Sticky {
            let own = last_node.or_else(|| self.sites.neighbour(client));
            own.filter(|node| self.members.contains(node))
                .unwrap_or(candidates[client.position() % candidates.len()])
        } else {
            candidates[pick(bits, candidates.len())]
        };
        if !self.avoided.contains(&first) {
            return first;
        }

        let mut others = self.attempts(client, key, first).into_iter();
        others.find(|node| !self.avoided.contains(node)).unwrap_or(first)
    }

    /// Returns the node for a retry of a request that `client` first sent to `first`.
    pub fn node_of_retry(&self, client: ClientIndex, key: &Key, first: NodeIndex, retry: usize) -> NodeIndex {
        let nodes = self.attempts(client, key, first);
        nodes[retry % nodes.len()]
    }

    /// Returns `first` and the members after it, preferring known homes, and then the client's own zone.
    fn attempts(&self, client: ClientIndex, key: &Key, first: NodeIndex) -> Vec<NodeIndex> {
        let homes = self.known_homes(key);
        let mut nodes = vec![first];
        nodes.extend(self.members.iter().filter(|node| **node != first));
        nodes[1..].sort_by_key(|node| {
            (
                !homes.contains(node),
                !self.sites.is_near(client, *node),
                *node < first,
            )
        });
        nodes
    }

    /// Returns the members that are homes of `key` in the clients' ring.
    fn known_homes(&self, key: &Key) -> Vec<NodeIndex> {
        let (Routing::Ring, Some(ring)) = (self.routing, &self.ring) else {
            return Vec::new();
        };

        ring.read_homes(ring.partition(key.token()), self.n)
            .iter()
            .map(|home| NodeIndex::from_id(*home))
            .filter(|home| self.members.binary_search(home).is_ok())
            .collect()
    }
}

fn is_due(due_ns: &mut u64, now_ns: u64, interval_ns: u64) -> bool {
    let is_due = now_ns >= *due_ns;
    if is_due {
        *due_ns = now_ns + interval_ns;
    }
    is_due
}

/// Scales 64 random bits to an index below `count`.
fn pick(bits: u64, count: usize) -> usize {
    ((u128::from(bits) * count as u128) >> 64) as usize
}
