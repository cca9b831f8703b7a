//! Runs the bare event loop: a heap, a ChaCha8 stream, and messages. A simulator cannot do less than this.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use rand_chacha::ChaCha8Rng;
use rand_core::{Rng, SeedableRng};

use crate::measure::Run;
use crate::workload::{Clients, ClusterSize, MESSAGES_PER_OPERATION, Message, Node};

/// Messages are ordered by their time of arrival, and then by the order of sending.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Arrival {
    at_ns: u64,
    seq: u64,
    from: u32,
    to: u32,
    message: Message,
}

struct Network {
    heap: BinaryHeap<Reverse<Arrival>>,
    random: ChaCha8Rng,
    now_ns: u64,
    seq: u64,
}

impl Network {
    /// The message takes 1 to 10 ms.
    fn send(&mut self, from: usize, to: usize, message: Message) {
        let latency_ns = 1_000_000 + ((u128::from(self.random.next_u64()) * 9_000_000) >> 64) as u64;
        self.seq += 1;
        let from = from as u32;
        let to = to as u32;
        self.heap.push(Reverse(Arrival {
            at_ns: self.now_ns + latency_ns,
            seq: self.seq,
            from,
            to,
            message,
        }));
    }
}

pub fn run(size: ClusterSize, operations: u64, seed: u64) -> Run {
    let mut network =
        Network { heap: BinaryHeap::new(), random: ChaCha8Rng::seed_from_u64(seed), now_ns: 0, seq: 0 };
    let mut nodes: Vec<Node> = (0..size.nodes).map(|place| Node::new(size, place)).collect();
    let mut clients = Clients::new(size, operations);
    let clients_place = size.clients_place();
    for (to, message) in clients.begin() {
        network.send(clients_place, to, message);
    }
    let mut events = 0;
    while let Some(Reverse(Arrival { at_ns, from, to, message, .. })) = network.heap.pop() {
        network.now_ns = at_ns;
        events += 1;
        let place = to as usize;
        if place == clients_place {
            if let Some((to, message)) = clients.on_response(message) {
                network.send(clients_place, to, message);
            }
        } else {
            for (to, message) in nodes[place].on_message(from as usize, message).into_iter().flatten() {
                network.send(place, to, message);
            }
        }
    }
    assert!(clients.are_done());
    Run { messages: operations * MESSAGES_PER_OPERATION, events: Some(events), simulated_ns: network.now_ns }
}
