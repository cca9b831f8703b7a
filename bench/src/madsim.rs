//! The workload on madsim: one node with one `Endpoint` per host, and madsim's default latencies of 1 to 10
//! ms.
//!
//! Messages are sent as values rather than bytes, which is the cheapest way that an endpoint offers.

use std::net::SocketAddr;

use madsim::net::Endpoint;
use madsim::runtime::{Handle, Runtime};
use madsim::time::Instant;
use madsim::{Config, task};

use crate::measure::Run;
use crate::workload::{
    ClusterSize, MESSAGES_PER_OPERATION, Message, PORT, Socket, host_index, ip, run_clients, run_node,
};

const TAG: u64 = 0;

async fn bind(index: usize) -> Endpoint {
    Endpoint::bind((ip(index), PORT)).await.expect("the port is free")
}

impl Socket for Endpoint {
    async fn send(&self, to: usize, message: Message) {
        let to = SocketAddr::new(ip(to), PORT);
        self.send_to_raw(to, TAG, Box::new(message))
            .await
            .expect("the network is up");
    }

    async fn receive(&self) -> (usize, Message) {
        let (payload, from) = self.recv_from_raw(TAG).await.expect("the network is up");
        let message: Message = *payload.downcast().expect("only messages are sent");
        (host_index(from), message)
    }
}

/// A thread can run only one world, so the caller must use a new thread each time.
pub fn run(size: ClusterSize, operations: u64, seed: u64) -> Run {
    let simulated_ns = Runtime::with_seed_and_config(seed, Config::default()).block_on(async move {
        let began = Instant::now();
        let host = |index| Handle::current().create_node().ip(ip(index)).build();

        // Wait until each node has bound its port, before the clients send anything.
        for index in 0..size.nodes {
            let bound: task::JoinHandle<_> = host(index).spawn(async move {
                let endpoint = bind(index).await;
                task::spawn(async move { run_node(&endpoint, size, index).await });
            });
            bound.await.expect("the task is not cancelled");
        }

        let index = size.clients_index();
        let clients = async move { run_clients(&bind(index).await, size, operations).await };
        host(index)
            .spawn(clients)
            .await
            .expect("the task is not cancelled");
        began.elapsed().as_nanos() as u64
    });

    Run {
        messages: operations * MESSAGES_PER_OPERATION,
        events: None,
        simulated_ns,
    }
}
