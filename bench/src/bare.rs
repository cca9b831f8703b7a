//! The bare event loop: a heap, a ChaCha8 stream, and messages. This is a lower bound for the cost of any
//! simulator.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use rand_chacha::ChaCha8Rng;
use rand_core::{Rng, SeedableRng};

use crate::measure::Run;
use crate::workload::{Clients, ClusterSize, MESSAGES_PER_OPERATION, Message, Node};

const LATENCY_NS_MIN: u64 = 1_000_000;
const LATENCY_NS_MAX: u64 = 10_000_000;

/// A message in flight, ordered by arrival time and then by send order.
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
    /// Sends a message with a uniformly random latency.
    fn send(&mut self, from: usize, to: usize, message: Message) {
        // Multiplying and shifting scales the random number to the range without a division.
        let range_ns = u128::from(LATENCY_NS_MAX - LATENCY_NS_MIN);
        let latency_ns = LATENCY_NS_MIN + ((u128::from(self.random.next_u64()) * range_ns) >> 64) as u64;

        self.seq += 1;
        self.heap.push(Reverse(Arrival {
            at_ns: self.now_ns + latency_ns,
            seq: self.seq,
            from: from as u32,
            to: to as u32,
            message,
        }));
    }
}

pub fn run(size: ClusterSize, operations: u64, seed: u64) -> Run {
    let mut network = Network {
        heap: BinaryHeap::new(),
        random: ChaCha8Rng::seed_from_u64(seed),
        now_ns: 0,
        seq: 0,
    };
    let mut nodes: Vec<Node> = (0..size.nodes).map(|index| Node::new(size, index)).collect();
    let mut clients = Clients::new(size, operations);
    let clients_index = size.clients_index();
    for (to, message) in clients.begin() {
        network.send(clients_index, to, message);
    }

    let mut events = 0;
    while let Some(Reverse(arrival)) = network.heap.pop() {
        network.now_ns = arrival.at_ns;
        events += 1;

        let index = arrival.to as usize;
        if index == clients_index {
            if let Some((to, message)) = clients.on_response(arrival.message) {
                network.send(clients_index, to, message);
            }
        } else {
            let sends = nodes[index].on_message(arrival.from as usize, arrival.message);
            for (to, message) in sends.into_iter().flatten() {
                network.send(index, to, message);
            }
        }
    }

    assert!(clients.are_done());
    Run {
        messages: operations * MESSAGES_PER_OPERATION,
        events: Some(events),
        simulated_ns: network.now_ns,
    }
}
