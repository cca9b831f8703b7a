//! Tests what a cluster remembers after all its nodes were down at once.

use std::time::Duration;

use crate::cart_workload::CartWorkload;
use crate::cluster::{Cluster, Node, wait_until};
use crate::http::put;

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

#[test]
#[ignore = "second tier: slow"]
fn a_node_that_is_stopped_as_soon_as_its_cluster_is_founded_can_start_alone() {
    // The gossip timer triggers the first save, so a long interval lets the stop come first.
    let mut cluster = Cluster::configured(3, |_| String::new());
    for node in &cluster.nodes {
        node.reconfigure("gossip_interval_ms = 100", "gossip_interval_ms = 8000");
    }
    cluster.start();
    for node in cluster.nodes.iter_mut().rev() {
        assert!(node.terminate().success());
    }

    let node = &mut cluster.nodes[2];
    node.start();
    let response = put(node.http, "/buckets/b/keys/k?w=1", None, "milk").expect("answered");
    assert_eq!(response.status, 204, "{response:?}");
}
