//! Sends the same messages on madsim. Each place has a node with one `Endpoint`, and the latencies of 1 to 10 ms are madsim's
//! own.
//!
//! Messages are sent as values, not as bytes. This is the cheapest way that an endpoint offers.

use std::net::SocketAddr;

use madsim::net::Endpoint;
use madsim::runtime::{Handle, Runtime};
use madsim::time::Instant;
use madsim::{Config, task};

use crate::measure::Run;
use crate::workload::{
    ClusterSize, MESSAGES_PER_OPERATION, Message, PORT, Socket, ip, place, run_clients, run_node,
};

const TAG: u64 = 0;

async fn bind(place: usize) -> Endpoint {
    Endpoint::bind((ip(place), PORT)).await.expect("the port is free")
}

impl Socket for Endpoint {
    async fn send(&self, to: usize, message: Message) {
        let to = SocketAddr::new(ip(to), PORT);
        self.send_to_raw(to, TAG, Box::new(message)).await.expect("the network is up");
    }

    async fn receive(&self) -> (usize, Message) {
        let (payload, from) = self.recv_from_raw(TAG).await.expect("the network is up");
        (place(from), *payload.downcast().expect("nothing but messages is sent"))
    }
}

/// A thread can run only one world, so the caller must use a new thread each time.
pub fn run(size: ClusterSize, operations: u64, seed: u64) -> Run {
    let simulated_ns = Runtime::with_seed_and_config(seed, Config::default()).block_on(async move {
        let began = Instant::now();
        let host = |place| Handle::current().create_node().ip(ip(place)).build();
        for place in 0..size.nodes {
            let bound: task::JoinHandle<_> = host(place).spawn(async move {
                let endpoint = bind(place).await;
                task::spawn(async move { run_node(&endpoint, size, place).await });
            });
            bound.await.expect("the task is not cancelled");
        }
        let place = size.clients_place();
        let clients = async move { run_clients(&bind(place).await, size, operations).await };
        host(place).spawn(clients).await.expect("the task is not cancelled");
        began.elapsed().as_nanos() as u64
    });
    Run { messages: operations * MESSAGES_PER_OPERATION, events: None, simulated_ns }
}
