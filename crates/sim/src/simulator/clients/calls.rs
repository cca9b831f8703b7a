//! Keeps the calls to nodes that wait for a response.
//!
//! Only a paused node or a lost message can exceed the time limit of a client: otherwise the node responds in time, or the
//! connection breaks.

use std::collections::BTreeMap;

use cartwheel_core::id::CallId;
use cartwheel_core::ring::Ring;
use cartwheel_core::{Key, Needs};

use super::listings::Listings;
use crate::internal::Scenario;
use crate::node_index::NodeIndex;
use crate::scenario::Span;
use crate::simulator::agenda::event_seeds::EventSeed;
use crate::simulator::agenda::{Agenda, Event};

/// The time that a client waits in addition to the timeout of its request, so that a node can report a timeout itself.
const RESPONSE_TIME_NS: u64 = 100_000_000;

#[derive(Clone, Debug)]
pub(crate) struct Call {
    pub client: usize,
    pub node: NodeIndex,
    pub key: Key,
    /// The request needs this quorum, according to the properties that its node knew when it arrived.
    pub needs: Option<Needs>,
    /// The ring that the node knew when the request arrived.
    pub ring: Option<Ring>,
    pub is_get: bool,
    pub sent_ns: u64,
    /// The number of other calls that were under way then.
    pub concurrent: usize,
    pub has_reached_node: bool,
    /// The client gives up at this time if the node is paused.
    pub expires_ns: u64,
    /// The random numbers of the response are derived from this seed of the request.
    pub seed: EventSeed,
}

#[derive(Debug, Default)]
pub(crate) struct Calls {
    running: BTreeMap<CallId, Call>,
    pub listings: Listings,
    begun: u64,
}

impl Calls {
    /// Clients, operators and the final reads share one sequence of ids.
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
        let received = self.running.iter().filter(|(_, call)| call.node == node && call.has_reached_node);
        received.map(|(id, _)| *id).collect()
    }

    /// Lets clients give up their pending calls to `node`, which has just been paused, when these expire.
    pub fn schedule_timeouts(&mut self, agenda: &mut Agenda, node: NodeIndex) {
        for (call, Call { expires_ns, .. }) in self.running.iter().filter(|(_, call)| call.node == node) {
            agenda.schedule_at((*expires_ns).max(agenda.now()), Event::ClientTimeout { call: *call });
        }
    }
}

/// Returns when a client gives up an attempt that reaches its node at `arrives_ns`.
pub fn call_expires_ns(scenario: &Scenario, arrives_ns: u64, timeout: Option<Span>) -> u64 {
    let timeout = timeout.unwrap_or(scenario.cluster.request_timeout);
    arrives_ns.saturating_add(timeout.ns()).saturating_add(RESPONSE_TIME_NS)
}
