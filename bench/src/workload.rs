//! The workload for the bare loop, madsim and turmoil: just the six messages of a write to three replicas.
//!
//! A client sends a request to a node, which sends the write to the next two nodes. Both reply, the node
//! responds, and the client immediately sends its next request to the next node. No node decides, stores or
//! checks anything, so only the simulator's cost is measured.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

pub const MESSAGES_PER_OPERATION: u64 = 6;

/// The number of nodes and of clients. Each client has one operation in flight.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClusterSize {
    pub nodes: usize,
    pub clients: usize,
}

impl ClusterSize {
    /// Returns the index of the host that all clients share, which comes after the nodes.
    pub const fn clients_index(self) -> usize {
        self.nodes
    }
}

/// A message for the current operation of `client`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Message {
    pub kind: MessageKind,
    pub client: u32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum MessageKind {
    Request,
    Write,
    WriteReply,
    Response,
}

impl Message {
    pub fn to_bytes(self) -> [u8; 8] {
        let [a, b, c, d] = self.client.to_le_bytes();
        [self.kind as u8, 0, 0, 0, a, b, c, d]
    }

    pub fn from_bytes([kind, _, _, _, a, b, c, d]: [u8; 8]) -> Self {
        let kind = match kind {
            0 => MessageKind::Request,
            1 => MessageKind::Write,
            2 => MessageKind::WriteReply,
            _ => MessageKind::Response,
        };
        Self {
            kind,
            client: u32::from_le_bytes([a, b, c, d]),
        }
    }
}

/// Up to two messages to send, each with the index of its receiver.
pub type Sends = [Option<(usize, Message)>; 2];

#[derive(Debug)]
pub struct Node {
    size: ClusterSize,
    index: usize,
    /// For each client, whether one of the two other nodes has already replied.
    has_one_reply: Vec<bool>,
}

impl Node {
    pub fn new(size: ClusterSize, index: usize) -> Self {
        Self {
            size,
            index,
            has_one_reply: vec![false; size.clients],
        }
    }

    pub fn on_message(&mut self, from: usize, Message { kind, client }: Message) -> Sends {
        let send = |index, kind| Some((index, Message { kind, client }));
        match kind {
            MessageKind::Request => {
                [1, 2].map(|next| send((self.index + next) % self.size.nodes, MessageKind::Write))
            }
            MessageKind::Write => [send(from, MessageKind::WriteReply), None],
            MessageKind::WriteReply => {
                let has_one_reply = &mut self.has_one_reply[client as usize];
                *has_one_reply = !*has_one_reply;
                if *has_one_reply {
                    [None, None]
                } else {
                    [send(self.size.clients_index(), MessageKind::Response), None]
                }
            }
            MessageKind::Response => unreachable!("only clients get responses"),
        }
    }
}

#[derive(Debug)]
pub struct Clients {
    size: ClusterSize,
    operations_left: u64,
    in_progress: u64,
    next_node: usize,
}

impl Clients {
    pub const fn new(size: ClusterSize, operations: u64) -> Self {
        Self {
            size,
            operations_left: operations,
            in_progress: 0,
            next_node: 0,
        }
    }

    /// Starts the first operation of each client.
    pub fn begin(&mut self) -> Vec<(usize, Message)> {
        let mut requests = Vec::new();
        for client in 0..self.size.clients as u32 {
            if let Some(request) = self.next_request(client) {
                requests.push(request);
            }
        }
        requests
    }

    /// Starts the client's next operation.
    pub fn on_response(&mut self, message: Message) -> Option<(usize, Message)> {
        assert_eq!(message.kind, MessageKind::Response);
        self.in_progress -= 1;
        self.next_request(message.client)
    }

    pub const fn are_done(&self) -> bool {
        self.operations_left == 0 && self.in_progress == 0
    }

    /// Starts an operation, unless none is left. Returns the node to ask, and the request.
    fn next_request(&mut self, client: u32) -> Option<(usize, Message)> {
        self.operations_left = self.operations_left.checked_sub(1)?;
        self.in_progress += 1;
        self.next_node = (self.next_node + 1) % self.size.nodes;

        let kind = MessageKind::Request;
        Some((self.next_node, Message { kind, client }))
    }
}

pub const PORT: u16 = 1;

pub fn ip(index: usize) -> IpAddr {
    let [_, _, high, low] = (index as u32 + 1).to_be_bytes();
    Ipv4Addr::new(10, 0, high, low).into()
}

pub fn host_index(address: SocketAddr) -> usize {
    let IpAddr::V4(ip) = address.ip() else {
        unreachable!("all addresses are IPv4")
    };
    let [_, _, high, low] = ip.octets();
    usize::from(high) * 256 + usize::from(low) - 1
}

pub trait Socket {
    async fn send(&self, to: usize, message: Message);
    async fn receive(&self) -> (usize, Message);
}

pub async fn run_node(socket: &impl Socket, size: ClusterSize, index: usize) {
    let mut node = Node::new(size, index);
    loop {
        let (from, message) = socket.receive().await;
        for (to, message) in node.on_message(from, message).into_iter().flatten() {
            socket.send(to, message).await;
        }
    }
}

pub async fn run_clients(socket: &impl Socket, size: ClusterSize, operations: u64) {
    let mut clients = Clients::new(size, operations);
    for (to, message) in clients.begin() {
        socket.send(to, message).await;
    }

    while !clients.are_done() {
        let (_, message) = socket.receive().await;
        if let Some((to, message)) = clients.on_response(message) {
            socket.send(to, message).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_round_trip_through_bytes() {
        for kind in [
            MessageKind::Request,
            MessageKind::Write,
            MessageKind::WriteReply,
            MessageKind::Response,
        ] {
            let message = Message { kind, client: 70_000 };
            assert_eq!(Message::from_bytes(message.to_bytes()), message);
        }
    }
}
