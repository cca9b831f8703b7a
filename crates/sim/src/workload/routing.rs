//! The choice of node for each attempt of a request, and the backoff before a retry.

use cartwheel_core::ring::Ring;

use super::clients::Clients;
use crate::scenario::{Routing, Span};
use crate::streams::{Draws, mix};
use crate::util::node_index::NodeIndex;

/// How often ring-aware clients fetch the ring, as in section 6.4 of the Dynamo paper.
const RING_AGE_NS_MAX: u64 = 10_000_000_000;

/// Without `backoff_max`, the backoff limit grows to this multiple of its first value: five doublings.
const BACKOFF_GROWTH_MAX: u64 = 32;

impl Clients {
    /// Sets the ring for clients with `routing = "ring"`. Until the first call, they use any node.
    pub fn learn_ring(&mut self, ring: &Ring) {
        self.ring = Some(ring.clone());
    }

    /// Returns whether the clients are due to fetch the ring, and if so schedules the next fetch.
    pub(crate) fn is_ring_due(&mut self, now_ns: u64) -> bool {
        let is_due = self.settings.routing == Some(Routing::Ring) && now_ns >= self.ring_due_ns;
        if is_due {
            self.ring_due_ns = now_ns + RING_AGE_NS_MAX;
        }
        is_due
    }

    /// Returns the homes of `key` among the founding members, according to the clients' ring.
    fn known_homes(&self, key: usize) -> Vec<usize> {
        let (Some(Routing::Ring), Some(ring)) = (self.settings.routing, &self.ring) else {
            return Vec::new();
        };

        let partition = ring.partition(self.keys()[key].token());
        ring.read_homes(partition, self.n)
            .iter()
            .map(|home| NodeIndex::from_id(*home).position())
            .filter(|home| *home < self.nodes)
            .collect()
    }

    /// Picks the node for a first attempt from the random `bits`. Every routing policy uses exactly one
    /// random number, so that runs that differ only in routing have the same visits.
    pub(super) fn first_node(&self, client: usize, key: usize, bits: u64) -> usize {
        let near = self.sites.near_nodes(client);
        let mut homes = self.known_homes(key);
        if homes.iter().any(|home| near.contains(home)) {
            homes.retain(|home| near.contains(home));
        }

        let first = match (self.settings.routing, near) {
            (Some(Routing::Sticky), _) => {
                let own = || self.sites.neighbour(client).unwrap_or(client % self.nodes);
                self.clients[client].last_node.unwrap_or_else(own)
            }
            _ if !homes.is_empty() => homes[pick(bits, homes.len())],
            (_, []) => pick(bits, self.nodes),
            (_, near) => near[pick(bits, near.len())],
        };

        let Some(avoided) = &self.settings.avoided_nodes else {
            return first;
        };
        let mut nodes = (0..self.nodes).map(|retry| self.node_of_retry(client, key, first, retry));
        nodes
            .find(|node| !avoided.contains(&(*node as u32 + 1)))
            .unwrap_or(first)
    }

    /// Returns the node for a retry of a request that `client` first sent to `first`. The client tries the
    /// nodes in order, preferring known homes, and then nodes in its own zone.
    pub(super) fn node_of_retry(&self, client: usize, key: usize, first: usize, retry: usize) -> usize {
        let near = self.sites.near_nodes(client);
        let homes = self.known_homes(key);
        let mut nodes: Vec<usize> = (first..self.nodes).chain(0..first).collect();
        nodes[1..].sort_by_key(|node| (!homes.contains(node), !near.contains(node)));
        nodes[retry % self.nodes]
    }

    /// Samples the delay before retry number `retry` (from 1), using exponential backoff with full jitter.
    pub(super) fn draw_backoff_ns(&self, client: usize, retry: u32) -> u64 {
        let Some(first_ns) = self.settings.backoff.map(Span::ns) else {
            return 0;
        };

        let max_ns = self
            .settings
            .backoff_max
            .map_or(first_ns.saturating_mul(BACKOFF_GROWTH_MAX), Span::ns);
        let limit_ns = first_ns
            .saturating_mul(2_u64.saturating_pow(retry - 1))
            .min(max_ns);
        self.draws_of_visit(client, retry.into()).between(0, limit_ns)
    }

    /// Returns how many nanoseconds `client` waits before sending the request that [`Self::on_response`] has
    /// just returned.
    pub fn take_backoff_ns(&mut self, client: usize) -> u64 {
        std::mem::take(&mut self.clients[client].backoff_ns)
    }

    /// Returns random numbers that depend only on the current visit, so that a scenario that lists it gets
    /// the same ones.
    pub(super) fn draws_of_visit(&self, client: usize, purpose: u64) -> Draws {
        let at_ns = self.clients[client]
            .plan
            .as_ref()
            .map_or(0, |visit| visit.at.ns());
        Draws::from([client as u64, at_ns, purpose].into_iter().fold(self.seed, mix))
    }
}

/// Scales 64 random bits to an index below `count`.
fn pick(bits: u64, count: usize) -> usize {
    ((u128::from(bits) * count as u128) >> 64) as usize
}
