//! Remembers which state machine waits for the replies to each request that this node has sent to replicas.

use crate::deque_map::DequeMap;
use crate::id::{NodeId, OpId};

/// A state machine that sends [`ReplicaMessage`](crate::message::ReplicaMessage)s.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Requester {
    Gets,
    Puts,
    Forwards,
    /// The delivery of hints to this home.
    Hints(NodeId),
    Exchanges,
    Handoff,
    Rebuilder,
    Rescue,
}

/// The reason for which a node reads from or writes to a replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Purpose {
    Get,
    Put,
    ReadRepair,
    HintDelivery,
    /// The node compares or fetches a partition, or rebuilds a damaged record.
    AntiEntropy,
    /// The node gives records to their homes.
    Handoff,
}

#[derive(Debug, Default)]
pub(crate) struct PeerRequests(DequeMap<OpId, Requester>);

impl PeerRequests {
    pub fn add(&mut self, op: OpId, requester: Requester) {
        self.0.insert(op, requester);
    }

    /// Returns the state machine that waits for a reply to the request `op`. `None`: the request is over, or nothing
    /// depends on the reply. Gets, puts, forwards and rescues send a request to several nodes, and [end](Self::end) it
    /// themselves. The others send each request to one node, so the first reply ends it.
    pub fn on_reply(&mut self, op: OpId) -> Option<Requester> {
        let requester = *self.0.get(&op)?;
        if !matches!(requester, Requester::Gets | Requester::Puts | Requester::Forwards | Requester::Rescue) {
            self.end(op);
        }
        Some(requester)
    }

    /// Only a read repair writes without waiting for the reply.
    pub fn purpose(&self, op: OpId) -> Purpose {
        match self.0.get(&op) {
            Some(Requester::Gets) => Purpose::Get,
            Some(Requester::Puts | Requester::Forwards) => Purpose::Put,
            Some(Requester::Hints(_)) => Purpose::HintDelivery,
            Some(Requester::Exchanges | Requester::Rebuilder) => Purpose::AntiEntropy,
            Some(Requester::Handoff | Requester::Rescue) => Purpose::Handoff,
            None => Purpose::ReadRepair,
        }
    }

    pub fn end(&mut self, op: OpId) {
        self.0.remove(&op);
    }

    /// Call this when `requester` no longer waits for any reply.
    pub fn end_all(&mut self, requester: Requester) {
        self.0.retain(|other| *other != requester);
    }

    pub fn requester(&self, op: OpId) -> Option<Requester> {
        self.0.get(&op).copied()
    }

    pub fn oldest(&self) -> Option<(OpId, Requester)> {
        self.0.iter().next().map(|(op, requester)| (*op, *requester))
    }
}
