//! Remembers the reads that a node makes from its own disk for its clients, because a completion contains
//! only their ticket.

use cartwheel_core::id::NodeId;
use cartwheel_core::message::{DotsMessage, Message, ReplicaMessage};
use cartwheel_core::storage::Ticket;
use cartwheel_core::{Input, Key};

use crate::util::lookup::Lookup;

#[derive(Debug, Default)]
pub struct LocalReads {
    in_flight: Lookup<(NodeId, Ticket), LocalRead>,
    is_serving_peer: bool,
}

#[derive(Debug)]
pub struct LocalRead {
    pub at_ns: u64,
    pub key: Key,
}

impl LocalReads {
    pub fn on_input(&mut self, input: &Input) {
        self.is_serving_peer = matches!(input, Input::Peer { message, .. } if reads_for_peer(message));
    }

    /// Returns whether the current input is a peer's request, whose reads are not for the node's own clients.
    pub fn is_serving_peer(&self) -> bool {
        self.is_serving_peer
    }

    pub fn on_submitted(&mut self, at_ns: u64, node: NodeId, ticket: Ticket, key: &Key) {
        let key = key.clone();
        self.in_flight.insert((node, ticket), LocalRead { at_ns, key });
    }

    pub fn take(&mut self, node: NodeId, ticket: Ticket) -> Option<LocalRead> {
        self.in_flight.remove(&(node, ticket))
    }

    pub fn on_crash(&mut self, node: NodeId) {
        self.in_flight.retain(|(reader, _), _| *reader != node);
    }
}

fn reads_for_peer(message: &Message) -> bool {
    match message {
        Message::Replica(ReplicaMessage::Read { .. } | ReplicaMessage::ReadDigest { .. }) => true,
        Message::Replica(_) => false,
        // After a cluster state change, a node may resume its own clients' requests.
        Message::Membership(_) => false,
        // The coordinator of a forwarded data type update may start with a get of its own.
        Message::Forward(_) | Message::Dots(DotsMessage::Reply { .. }) => false,
        _ => true,
    }
}
