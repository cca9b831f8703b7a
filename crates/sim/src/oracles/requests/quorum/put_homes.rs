//! Checks which homes have a write when its coordinator acknowledges it.
//!
//! A read asks either the old or the new homes of a ring change, so each of the two sets counts by itself:
//!
//! - It must meet PW, and without a sloppy quorum W.
//! - If fewer than W of its homes have the write, and no majority, the put must have [waited](super::patience) for
//!   the others as a get does, but only for two replica timeouts.

use std::time::Duration;

use cartwheel_core::Key;
use cartwheel_core::id::{NodeId, RequestId};
use cartwheel_core::ring::RingVersion;

use super::patience::may_seem_down;
use crate::oracles::evidence::excuses::Excuses;
use crate::oracles::evidence::running_requests::PendingPut;
use crate::util::lookup::Lookup;
use crate::util::words::join;
use crate::world::cluster_snapshot::ClusterSnapshot;

#[derive(Debug, Default)]
pub struct PutHomes {
    arrivals: Lookup<(NodeId, RequestId), Arrival>,
    /// When each coordinator last had a write of a key rejected by each replica.
    rejected_ns: Lookup<(NodeId, NodeId, Key), u64>,
}

/// The first attempt of a put that reached a node. Later ones may join it.
#[derive(Debug)]
struct Arrival {
    at_ns: u64,
    /// The earliest deadline of any attempt.
    expires_ns: u64,
    ring: RingVersion,
    n: u8,
}

impl PutHomes {
    /// Called when a client or a forwarder asks `node` to complete a write within `time_left`.
    pub fn on_request(
        &mut self,
        snapshot: &ClusterSnapshot<'_>,
        (node, request): (NodeId, RequestId),
        key: &Key,
        time_left: Duration,
    ) {
        let Some(ring) = snapshot.ring(node) else { return };
        let expires_ns = snapshot.at_ns.saturating_add(time_left.as_nanos() as u64);
        let arrival = self.arrivals.get_or_insert_with((node, request), || Arrival {
            at_ns: snapshot.at_ns,
            expires_ns,
            ring: ring.version(),
            n: snapshot.replicas(node, key),
        });
        arrival.expires_ns = arrival.expires_ns.min(expires_ns);
    }

    pub fn on_rejection(&mut self, at_ns: u64, node: NodeId, from: NodeId, key: &Key) {
        self.rejected_ns.insert((node, from, key.clone()), at_ns);
    }

    /// Describes the problem if `node` acknowledges `put` now, with the copies of the nodes in `by`.
    pub(super) fn find_problem(
        &self,
        snapshot: &ClusterSnapshot<'_>,
        excuses: &Excuses,
        node: NodeId,
        put: &PendingPut,
        by: &[NodeId],
    ) -> Option<String> {
        let PendingPut { key, needs, .. } = put;
        let ring = snapshot.ring(node)?;
        let arrival = self.arrivals.get(&(node, put.request))?;
        if ring.version() != arrival.ring || [arrival.n, snapshot.replicas(node, key)] != [needs.n; 2] {
            return None;
        }

        let required = if needs.sloppy {
            needs.homes
        } else {
            needs.homes.max(needs.total)
        };
        let may_store = |home: &&NodeId| {
            let has_rejected = self.rejected_ns.get(&(node, **home, key.clone())) >= Some(&arrival.at_ns);
            **home != node && !has_rejected && !may_seem_down(snapshot, excuses, node, **home)
        };

        for homes in ring.write_home_sets(ring.partition(key.token()), needs.n) {
            // While N is raised, the quorum of the smaller set follows from its own size.
            let copies = homes.iter().filter(|home| by.contains(home)).count();
            if copies < required && homes.len() == usize::from(needs.n) {
                let homes = join(homes, "+");
                return Some(format!("the request needs {required} of the homes {homes}"));
            }

            let missing = needs.total.min(homes.len() / 2 + 1).saturating_sub(copies);
            if missing > 0 && arrival.must_wait(snapshot, node) {
                let silent = homes.iter().filter(|home| !by.contains(home));
                if let Some(home) = silent.filter(may_store).nth(missing - 1) {
                    return Some(format!("it did not wait for its home {home}, which was not down"));
                }
            }
        }
        None
    }

    pub(super) fn forget(&mut self, is_old: impl Fn(RequestId) -> bool) {
        self.arrivals.retain(|(_, request), _| !is_old(*request));
    }

    pub(super) fn on_crash(&mut self, node: NodeId) {
        self.arrivals.retain(|(other, _), _| *other != node);
    }
}

impl Arrival {
    /// Returns whether `node` still has the time to wait for a home.
    fn must_wait(&self, snapshot: &ClusterSnapshot<'_>, node: NodeId) -> bool {
        let config = &snapshot.process(node).config;
        let timeout_ns = (self.expires_ns - self.at_ns).min(config.request_timeout.as_nanos() as u64);
        let two_tries_ns = 2 * config.replica_timeout.as_nanos() as u64;

        // A put responds at its last timer before the deadline, which it recognizes up to two tries ahead. Four
        // fifths of a time allow for a fast clock.
        let patience_ns = two_tries_ns
            .min(timeout_ns / 2)
            .min(timeout_ns.saturating_sub(two_tries_ns));
        snapshot.at_ns - self.at_ns < patience_ns / 5 * 4
    }
}
