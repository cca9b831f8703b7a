//! A restore that leaves data behind does not go unnoticed.

use std::fs;

use serde_json::Value;

use crate::backup::restore;
use crate::cluster::{Cluster, Node, wait_until, wait_until_all_are_connected};
use crate::http::{get, put};

fn wait_until_all_report(cluster: &Cluster, state: &str) {
    wait_until(&format!("data_lost has {state} on all nodes"), || {
        cluster
            .nodes
            .iter()
            .all(|node| data_lost(node).is_some_and(|check| check["state"] == state))
    });
}

/// Returns the check, if the node takes traffic.
fn data_lost(node: &Node) -> Option<Value> {
    let response = get(node.http, "/health/checks")
        .ok()
        .filter(|response| response.status == 200)?;
    let health: Value = serde_json::from_str(&response.body).ok()?;
    health["checks"]
        .as_array()?
        .iter()
        .find(|check| check["name"] == "data_lost")
        .cloned()
}

#[test]
#[ignore = "second tier: slow"]
fn a_partial_restore_shows_on_every_node_until_it_is_accepted() {
    let mut cluster = Cluster::of_size(4, |_| String::new());
    wait_until("n1 knows all stores", || {
        let output = cluster.nodes[0].cluster_command_output(&["status", "--json"]);
        output.contains("\"identity\"")
    });
    // The node answers once its cluster state is on disk.
    assert!(
        cluster.nodes[0]
            .cluster_command_output(&["accept-loss"])
            .contains("nothing to accept")
    );
    cluster.nodes[0].back_up("monday");

    for node in &mut cluster.nodes {
        node.kill();
        node.lose_disk();
    }
    assert!(restore(&cluster, 0, "monday").status.success());
    cluster.nodes.iter_mut().for_each(Node::spawn);
    wait_until_all_report(&cluster, "failed");
    wait_until_all_are_connected(&cluster.nodes);

    let node = &cluster.nodes[0];
    let status: Value =
        serde_json::from_str(&node.cluster_command_output(&["status", "--json"])).expect("JSON");
    let lost = status["lost_partitions"].as_array().expect("a list");
    for (partition, homes) in status["ring"]["homes"]
        .as_array()
        .expect("a list")
        .iter()
        .enumerate()
    {
        let is_restored = homes.as_array().expect("a list").contains(&"n1".into());
        assert_eq!(lost.contains(&partition.into()), !is_restored, "{partition}");
    }
    assert_eq!(
        node.cluster_command_output(&["status"])
            .matches("accept-loss")
            .count(),
        1
    );
    assert_eq!(
        put(node.http, "/buckets/carts/keys/alice", None, "milk")
            .expect("answered")
            .status,
        204
    );

    let accepted = node.cluster_command_output(&["accept-loss"]);
    assert!(
        accepted.contains(&format!("{} partitions", lost.len())),
        "{accepted}"
    );
    wait_until_all_report(&cluster, "passed");
}

#[test]
fn a_node_does_not_start_beside_an_interrupted_restore() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut node = Node::new(&dir, "n1");
    node.configure("shop", &[("n1", node.peer)]);
    fs::create_dir_all(node.data().with_extension("partial")).expect("created");

    node.spawn();
    node.wait_until_logged("run `cartwheel restore` again");
    assert!(!node.data().exists());
}
