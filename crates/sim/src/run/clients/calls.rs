//! Calls to nodes that are awaiting a response.
//!
//! A client times out only if its node is paused or a message is lost. Otherwise the node responds in time,
//! or the connection breaks.

use std::collections::BTreeMap;

use cartwheel_core::id::CallId;
use cartwheel_core::membership::MetadataDigest;
use cartwheel_core::ring::Ring;
use cartwheel_core::{Key, Needs};

use super::listings::Listings;
use crate::scenario::Span;
use crate::scenario::file::ScenarioFile;
use crate::util::index::{ClientIndex, NodeIndex};
use crate::world::event_queue::event_seeds::EventSeed;
use crate::world::event_queue::{Event, EventQueue};

/// How long a client waits beyond its request's timeout, so that the node can report the timeout itself.
const RESPONSE_TIME_NS: u64 = 100_000_000;

/// One attempt of a client's request.
#[derive(Clone, Debug)]
pub(crate) struct Call {
    pub client: ClientIndex,
    pub node: NodeIndex,
    pub key: Key,
    /// The required quorum, according to the node's bucket properties when the request arrived.
    pub needs: Option<Needs>,
    /// The node's ring when the request arrived.
    pub ring: Option<Ring>,
    /// The users and grants of the node when the request arrived.
    pub metadata: Option<MetadataDigest>,
    pub is_get: bool,
    pub is_delete: bool,
    pub sent_ns: u64,
    /// The number of other calls in flight when this one was sent.
    pub concurrent: usize,
    pub has_reached_node: bool,
    /// Whether the response says that the request has had no effect.
    pub is_not_applied: bool,
    /// When the client times out if the node is paused.
    pub expires_ns: u64,
    /// The request's seed, from which the response's random numbers are derived.
    pub seed: EventSeed,
}

#[derive(Debug, Default)]
pub(crate) struct Calls {
    running: BTreeMap<CallId, Call>,
    pub listings: Listings,
    begun: u64,
}

impl Calls {
    /// Returns a new call ID. Clients, operators and the final reads share one sequence.
    pub fn next_id(&mut self) -> CallId {
        self.begun += 1;
        CallId(self.begun)
    }

    pub fn insert(&mut self, id: CallId, call: Call) {
        self.running.insert(id, call);
    }

    pub fn count(&self) -> usize {
        self.running.len()
    }

    pub fn get(&self, id: CallId) -> Option<&Call> {
        self.running.get(&id)
    }

    pub fn get_mut(&mut self, id: CallId) -> Option<&mut Call> {
        self.running.get_mut(&id)
    }

    pub fn remove(&mut self, id: CallId) -> Option<Call> {
        self.running.remove(&id)
    }

    pub fn received_by(&self, node: NodeIndex) -> Vec<CallId> {
        let received = self
            .running
            .iter()
            .filter(|(_, call)| call.node == node && call.has_reached_node);
        received.map(|(id, _)| *id).collect()
    }

    /// Schedules the timeouts of pending calls to `node`, which has just been paused.
    pub fn schedule_timeouts(&mut self, queue: &mut EventQueue, node: NodeIndex) {
        for (&id, call) in &self.running {
            if call.node == node {
                let at_ns = call.expires_ns.max(queue.now());
                queue.schedule_at(at_ns, Event::ClientTimeout { call: id });
            }
        }
    }
}

/// Returns when a client times out an attempt that reaches its node at `arrives_ns`.
pub fn call_expires_ns(scenario: &ScenarioFile, arrives_ns: u64, timeout: Option<Span>) -> u64 {
    let timeout = timeout.unwrap_or(scenario.cluster.request_timeout);
    arrives_ns
        .saturating_add(timeout.ns())
        .saturating_add(RESPONSE_TIME_NS)
}
