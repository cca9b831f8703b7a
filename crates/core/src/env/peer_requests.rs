//! Routing of replicas' replies to the state machine that sent the request.

use crate::model::deque_map::DequeMap;
use crate::model::id::{NodeId, OpId};

/// A state machine that sends [`ReplicaMessage`](crate::io::message::ReplicaMessage)s.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Requester {
    Gets,
    Puts,
    Forwards,
    /// The delivery of hints to this home.
    Hints(NodeId),
    Exchange(OpId),
    Handoff,
    Rebuilder,
    Rescue,
}

/// Why a node reads from or writes to a replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Purpose {
    /// A client's get.
    Get,
    /// A client's put.
    Put,
    /// The repair of a stale replica that a get found.
    ReadRepair,
    /// The delivery of a hint to its home.
    HintDelivery,
    /// The comparison or fetch of a partition, or the rebuild of a damaged record.
    AntiEntropy,
    /// The transfer of records to their homes.
    Handoff,
}

#[derive(Debug, Default)]
pub(crate) struct PeerRequests(DequeMap<OpId, Requester>);

impl PeerRequests {
    pub fn add(&mut self, op: OpId, requester: Requester) {
        self.0.insert(op, requester);
    }

    /// Returns the state machine that is waiting for a reply to `op`, or `None` if the request has ended or
    /// nothing depends on the reply. Gets, puts, forwards and rescues send a request to several nodes, and
    /// [end](Self::end) it themselves. The others send each request to one node, so the first reply ends it.
    pub fn on_reply(&mut self, op: OpId) -> Option<Requester> {
        let requester = *self.0.get(&op)?;
        if !matches!(
            requester,
            Requester::Gets | Requester::Puts | Requester::Forwards | Requester::Rescue
        ) {
            self.end(op);
        }
        Some(requester)
    }

    /// An unknown `op` is a read repair, the only kind of write that does not wait for a reply.
    pub fn purpose(&self, op: OpId) -> Purpose {
        match self.0.get(&op) {
            Some(Requester::Gets) => Purpose::Get,
            Some(Requester::Puts | Requester::Forwards) => Purpose::Put,
            Some(Requester::Hints(_)) => Purpose::HintDelivery,
            Some(Requester::Exchange(_) | Requester::Rebuilder) => Purpose::AntiEntropy,
            Some(Requester::Handoff | Requester::Rescue) => Purpose::Handoff,
            None => Purpose::ReadRepair,
        }
    }

    pub fn end(&mut self, op: OpId) {
        self.0.remove(&op);
    }

    /// Ends all requests of `requester`, which has stopped waiting for replies.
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
