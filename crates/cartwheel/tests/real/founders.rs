//! Tests that nodes on empty disks do not found a cluster that exists.

use std::thread::sleep;
use std::time::Duration;

use crate::cluster::{Cluster, Node, cartwheel, wait_until};
use crate::growing::{refusal, wait_for_status};
use crate::http::{get, put};

const PATH: &str = "/buckets/b/keys/k";

fn wait_until_it_has_the_value(node: &Node) {
    wait_until(&format!("{} has the value", node.name), || {
        let response = get(node.http, PATH);
        assert!(!response.as_ref().is_ok_and(|response| response.status == 404));
        response.is_ok_and(|response| response.body == "milk")
    });
}

/// Runs a node that must refuse to start, and returns its reason.
fn failed_start(node: &Node, words: &[&str]) -> String {
    let output = cartwheel()
        .args(words)
        .arg(node.config())
        .output()
        .expect("the binary");
    assert_eq!(output.status.code(), Some(2), "{output:?}");
    String::from_utf8_lossy(&output.stderr).into_owned()
}

#[test]
fn two_founders_on_empty_disks_wait_for_the_third() {
    let mut cluster = Cluster::of_three();
    let stored = put(cluster.http(0), &format!("{PATH}?w=all"), None, "milk").expect("answered");
    assert_eq!(stored.status, 204);
    for node in &mut cluster.nodes {
        assert!(node.terminate().success());
    }

    for node in &mut cluster.nodes[..2] {
        node.lose_disk();
        node.start();
    }
    wait_until("n1 waits only for n3", || {
        refusal(&cluster.nodes[0], &["ready"]).contains("has not heard from n3 yet")
    });
    sleep(Duration::from_secs(1));
    assert_eq!(cluster.nodes[0].status()["serves"], false);

    cluster.nodes[2].start();
    wait_until_it_has_the_value(&cluster.nodes[0]);
}

#[test]
fn most_founders_start_a_cluster_that_is_declared_new() {
    let mut cluster = Cluster::configured(3, |_| String::new());
    for node in &mut cluster.nodes[..2] {
        node.spawn_with_options(cartwheel(), &["--new-cluster"]);
    }
    let node = &mut cluster.nodes[0];
    wait_until("n1 serves", || node.status()["serves"] == true);

    assert!(node.terminate().success());
    let why = failed_start(node, &["serve", "--new-cluster"]);
    assert!(why.contains("already belongs to a cluster"), "{why}");
}

#[test]
#[ignore = "second tier: slow"]
fn founders_that_have_all_lost_their_disks_return_to_the_later_members() {
    let mut cluster = Cluster::of_three();
    cluster.start_new_node("n4");
    cluster.commit_changes(0, &[&["join", "n4"]]);

    cluster.nodes[..3].iter_mut().for_each(Node::kill);
    for node in &mut cluster.nodes[..3] {
        node.lose_disk();
        node.reconfigure("founding_wait_ms = 0", "");
        node.spawn();
    }
    cluster.wait_until_drained();
    wait_for_status(&cluster, "n4", "member");
}

#[test]
#[ignore = "second tier: slow"]
fn a_cluster_that_was_founded_anew_is_unhealthy_when_the_old_one_calls() {
    let mut cluster = Cluster::of_three();
    cluster.start_new_node("n4");
    cluster.commit_changes(0, &[&["join", "n4"]]);

    cluster.nodes.iter_mut().for_each(Node::kill);
    for node in &mut cluster.nodes[..3] {
        node.lose_disk();
        node.spawn();
    }
    wait_until("n1 serves", || {
        get(cluster.http(0), PATH).is_ok_and(|response| response.status == 404)
    });
    sleep(Duration::from_secs(3));
    cluster.nodes[3].spawn();
    wait_until("n1 reports the other cluster", || {
        let status = cluster.nodes[0].cluster_command(&["status"]);
        String::from_utf8_lossy(&status.stdout).contains("n4 calls it as a member of another cluster")
    });
}

#[test]
fn a_sole_founder_must_list_the_nodes_that_join_it() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut nodes = Vec::from(["n1", "n2"].map(|name| Node::new(&dir, name)));
    let alone = [("n1", nodes[0].peer)];
    for node in &mut nodes {
        node.configure("test", &alone);
        node.start();
    }
    let mut cluster = Cluster { nodes, dir };
    assert_eq!(
        put(cluster.http(0), PATH, None, "milk").expect("answered").status,
        204
    );
    wait_for_status(&cluster, "n2", "joining");

    cluster.nodes[0].cluster_command_output(&["join", "n2"]);
    let why = refusal(&cluster.nodes[0], &["commit", "--force"]);
    assert!(why.contains("the configuration of n1 lists only n1"), "{why}");
    cluster.list_members_at(0);
    cluster.commit_changes(0, &[&["raise-n", "2"]]);

    cluster.nodes.iter_mut().for_each(Node::kill);
    cluster.nodes[0].configure("test", &alone);
    for words in [&["config", "check"][..], &["serve"]] {
        let why = failed_start(&cluster.nodes[0], words);
        assert!(why.contains("a second cluster without n2"), "{why}");
    }

    cluster.list_members_at(0);
    cluster.nodes[0].lose_disk();
    cluster.nodes[0].start();
    assert!(refusal(&cluster.nodes[0], &["ready"]).contains("has not heard from n2"));
    cluster.nodes[1].start();
    wait_until_it_has_the_value(&cluster.nodes[0]);
}
