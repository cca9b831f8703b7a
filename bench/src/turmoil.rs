//! The workload on turmoil: one UDP socket per host, and latencies of 1 to 10 ms.

use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use turmoil::net::UdpSocket;

use crate::measure::Run;
use crate::workload::{
    ClusterSize, MESSAGES_PER_OPERATION, Message, PORT, Socket, host_index, ip, run_clients, run_node,
};

async fn bind() -> std::io::Result<UdpSocket> {
    UdpSocket::bind((Ipv4Addr::UNSPECIFIED, PORT)).await
}

impl Socket for UdpSocket {
    async fn send(&self, to: usize, message: Message) {
        let to = SocketAddr::new(ip(to), PORT);
        self.send_to(&message.to_bytes(), to)
            .await
            .expect("the network is up");
    }

    async fn receive(&self) -> (usize, Message) {
        let mut bytes = [0; 8];
        let (_, from) = self.recv_from(&mut bytes).await.expect("the network is up");
        (host_index(from), Message::from_bytes(bytes))
    }
}

pub fn run(size: ClusterSize, operations: u64, seed: u64) -> Run {
    let mut world = turmoil::Builder::new()
        .rng_seed(seed)
        .simulation_duration(Duration::MAX)
        .min_message_latency(Duration::from_millis(1))
        .max_message_latency(Duration::from_millis(10))
        .udp_capacity(size.clients * 2)
        .build();

    for index in 0..size.nodes {
        world.host(ip(index), move || async move {
            run_node(&bind().await?, size, index).await;
            Ok(())
        });
    }
    world.client(ip(size.clients_index()), async move {
        run_clients(&bind().await?, size, operations).await;
        Ok(())
    });

    world.run().expect("no message is lost");
    let simulated_ns = world.elapsed().as_nanos() as u64;
    Run {
        messages: operations * MESSAGES_PER_OPERATION,
        events: None,
        simulated_ns,
    }
}
