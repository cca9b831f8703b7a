//! Kills all nodes simultaneously under load, several times. No acknowledged write may be lost.

use std::time::Duration;

use crate::cart_workload::CartWorkload;
use crate::cluster::{Cluster, Node, wait_until};

const CLIENTS: u32 = 6;
const ROUNDS: usize = 3;
/// In each round, the nodes are killed only after this many writes have been acknowledged.
const ACKED_PER_ROUND: usize = 150;

#[test]
#[ignore = "second tier: slow"]
fn no_acknowledged_write_is_lost_when_all_nodes_are_killed_under_load() {
    let mut cluster = Cluster::of_three();
    let nodes = cluster.nodes.iter().map(|node| node.http).collect();
    let workload = CartWorkload::new(nodes, 1, Duration::ZERO);
    for round in 1..=ROUNDS {
        std::thread::scope(|scope| {
            let _guard = workload.start();
            for client in 0..CLIENTS {
                let workload = &workload;
                scope.spawn(move || workload.run_client(client));
            }
            wait_until("enough was written", || {
                workload.acknowledged_count() >= round * ACKED_PER_ROUND
            });
            cluster.nodes.iter_mut().for_each(Node::kill);
        });
        cluster.nodes.iter_mut().for_each(Node::spawn);
        cluster.nodes.iter_mut().for_each(Node::wait_until_ready);
    }
    cluster.wait_until_drained();
    let nodes: Vec<&Node> = cluster.nodes.iter().collect();
    assert!(workload.assert_no_write_lost(&nodes) >= (ROUNDS * ACKED_PER_ROUND) as u64);
}
