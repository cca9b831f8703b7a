//! Tests that a removal which can lose data or split the cluster needs `--force`.

use serde_json::json;

use crate::cluster::{Cluster, wait_until};
use crate::data_commands::set_props;
use crate::growing::{refusal, wait_for_status};
use crate::membership::{cluster_report, member_status};

fn five_nodes() -> Cluster {
    Cluster::of_size(5, |_| String::new())
}

#[test]
fn a_member_is_removed_only_if_it_is_dead_at_the_commit() {
    let mut cluster = five_nodes();
    cluster.nodes[4].kill();
    cluster.nodes[0].cluster_command_output(&["remove", "n5"]);
    cluster.nodes[4].start();

    let why = refusal(&cluster.nodes[0], &["commit"]);
    assert!(
        why.contains("would be declared dead: n5") && why.contains("--force"),
        "{why}"
    );
    assert_eq!(member_status(&cluster_report(&cluster.nodes[0]), "n5"), "member");

    cluster.nodes[4].kill();
    wait_until("the removal is accepted", || {
        cluster.nodes[0].cluster_command(&["commit"]).status.success()
    });
    wait_for_status(&cluster, "n5", "removed");
}

#[test]
fn a_minority_removes_a_member_only_by_force() {
    let mut cluster = five_nodes();
    cluster.nodes[2..].iter_mut().for_each(crate::cluster::Node::kill);
    cluster.nodes[0].cluster_command_output(&["remove", "n5"]);

    let why = refusal(&cluster.nodes[0], &["commit"]);
    assert!(why.contains("only 2 of 5 members answer"), "{why}");
    cluster.nodes[0].cluster_command_output(&["commit", "--force"]);
    wait_for_status(&cluster, "n5", "removed");
}

#[test]
fn the_only_home_of_a_partition_is_removed_only_by_force() {
    let mut cluster = Cluster::configured(3, |_| String::new());
    for node in &cluster.nodes {
        node.reconfigure("n = 3", "n = 1");
    }
    cluster.start();
    cluster.nodes[2].kill();
    cluster.nodes[0].cluster_command_output(&["remove", "n3"]);

    let why = refusal(&cluster.nodes[0], &["commit"]);
    assert!(why.contains("the only copies of"), "{why}");
    cluster.nodes[0].cluster_command_output(&["commit", "--force"]);
    wait_for_status(&cluster, "n3", "removed");
}

#[test]
fn the_only_home_in_a_bucket_is_removed_only_by_force() {
    let mut cluster = five_nodes();
    set_props(&cluster.nodes[0], "one", &json!({ "n_val": 1 }));
    cluster.nodes[4].kill();
    cluster.nodes[0].cluster_command_output(&["remove", "n5"]);

    for n_val in [1, 3] {
        set_props(&cluster.nodes[0], "one", &json!({ "n_val": n_val }));
        let why = refusal(&cluster.nodes[0], &["commit"]);
        assert!(why.contains("the only copies of"), "{why}");
    }
}

#[test]
fn a_cancellation_does_not_declare_a_running_node_dead() {
    let mut cluster = Cluster::of_three();
    cluster.start_new_node("n4");
    // Without n3, the change stays in its first step.
    cluster.nodes[2].kill();
    cluster.nodes[0].cluster_command_output(&["join", "n4"]);
    cluster.nodes[0].cluster_command_output(&["commit", "--force"]);

    let why = refusal(&cluster.nodes[0], &["cancel", "--dead", "n4"]);
    assert!(why.contains("would be declared dead: n4"), "{why}");
    cluster.nodes[0].cluster_command_output(&["cancel", "--dead", "n4", "--force"]);
    wait_for_status(&cluster, "n4", "removed");
}
