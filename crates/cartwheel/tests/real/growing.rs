//! Tests a cluster that starts with one node, and changes that are rejected or cancelled.

use std::time::Duration;

use crate::cart_workload::CartWorkload;
use crate::cluster::{Cluster, Node, wait_until, wait_until_ok};
use crate::http::{get, put};
use crate::membership::{check_placement, cluster_report, member_status};

const KEYS: usize = 100;

fn write_keys(node: &Node) {
    for key in 0..KEYS {
        assert_eq!(
            put(node.http, &format!("/buckets/b/keys/{key}"), None, "milk")
                .expect("answered")
                .status,
            204
        );
    }
}

pub fn refusal(node: &Node, words: &[&str]) -> String {
    let output = node.cluster_command(words);
    assert_eq!(output.status.code(), Some(1), "{output:?}");
    String::from_utf8_lossy(&output.stderr).into_owned()
}

pub fn wait_for_status(cluster: &Cluster, name: &str, status: &str) {
    wait_until(&format!("{name} is {status}"), || {
        member_status(&cluster_report(&cluster.nodes[0]), name) == status
    });
}

#[test]
#[ignore = "second tier: slow"]
fn one_node_becomes_three_with_three_copies_and_then_five_under_load() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut nodes = Vec::from(["n1", "n2", "n3", "n4", "n5"].map(|name| Node::new(&dir, name)));
    let founder = nodes[0].peer;
    nodes
        .iter()
        .for_each(|node| node.configure("test", &[("n1", founder)]));
    nodes.iter_mut().for_each(Node::start);
    let mut cluster = Cluster { nodes, dir };
    write_keys(&cluster.nodes[0]);
    ["n2", "n3", "n4", "n5"]
        .iter()
        .for_each(|name| wait_for_status(&cluster, name, "joining"));
    cluster.list_members_at(0);
    let workload = CartWorkload::new(
        cluster.nodes.iter().map(|node| node.http).collect(),
        10,
        Duration::from_millis(5),
    );
    std::thread::scope(|scope| {
        let _guard = workload.start();
        let workload = &workload;
        (0..2).for_each(|client| drop(scope.spawn(move || workload.run_client(client))));
        let wait_for_progress = || {
            let before = workload.acknowledged_count();
            wait_until("clients are served", || {
                workload.acknowledged_count() >= before + 30
            });
        };
        wait_for_progress();
        assert!(
            cluster.nodes[0]
                .cluster_command_output(&["raise-n", "3"])
                .contains("cannot be committed")
        );
        cluster.commit_changes(0, &[&["join", "n2"], &["join", "n3"]]);
        wait_for_progress();
        cluster.commit_changes(1, &[&["join", "n4"], &["join", "n5"]]);
        wait_for_progress();
    });
    assert_eq!(cluster_report(&cluster.nodes[0]).ring.n, 3);
    cluster.wait_until_quiet();
    wait_until_ok("each key has three copies", || {
        check_placement(&cluster, KEYS + 4)
    });
    assert!(refusal(&cluster.nodes[0], &["raise-n", "2"]).contains('3'));
    cluster.nodes[0].kill();
    cluster.nodes[0].configure("test", &[("n2", cluster.nodes[1].peer)]);
    cluster.nodes[0].lose_disk();
    cluster.nodes[0].start();
    wait_until("all three copies answer", || {
        get(cluster.http(0), "/buckets/b/keys/7?r=3&pr=3").is_ok_and(|response| response.status == 200)
    });
    wait_until_ok("n1 has its copies again", || check_placement(&cluster, KEYS + 4));
    assert!(workload.assert_no_write_lost(&Vec::from_iter(&cluster.nodes)) >= 90);
}

#[test]
#[ignore = "second tier: slow"]
fn a_join_that_cannot_finish_is_refused_or_cancelled_and_the_name_joins_again() {
    let mut cluster = Cluster::of_three();
    write_keys(&cluster.nodes[0]);
    cluster.start_new_node("n4");
    cluster.nodes[3].kill();
    let operator = |cluster: &Cluster, words: &[&str]| cluster.nodes[0].cluster_command_output(words);
    operator(&cluster, &["join", "n4"]);
    wait_until("n4 is unreachable", || {
        cluster.nodes[0]
            .log()
            .contains("no connection; trying again peer=\"n4\"")
    });
    assert!(refusal(&cluster.nodes[0], &["commit"]).contains("cannot finish without n4"));
    operator(&cluster, &["commit", "--force"]);
    wait_until("`transfers` reports what it waits for", || {
        operator(&cluster, &["transfers"]).contains("waiting: n4 does not answer")
    });
    assert!(refusal(&cluster.nodes[0], &["cancel"]).contains("--dead"));
    operator(&cluster, &["cancel", "--dead", "n4"]);
    operator(&cluster, &["transfers", "--watch"]);
    wait_for_status(&cluster, "n4", "removed");

    cluster.nodes[3].lose_disk();
    cluster.nodes[3].start();
    wait_for_status(&cluster, "n4~2", "joining");
    cluster.commit_changes(0, &[&["join", "n4"]]);
    cluster.commit_changes(0, &[&["leave", "n4"]]);
    wait_until("n4 knows that it has left", || {
        cluster.nodes[3].status()["member"] == "left"
    });
    cluster.nodes[3].terminate();
    cluster.nodes[3].spawn();
    wait_for_status(&cluster, "n4~3", "joining");
    cluster.commit_changes(0, &[&["join", "n4"]]);
    cluster.wait_until_quiet();
    for key in 0..KEYS {
        assert_eq!(
            get(cluster.http(3), &format!("/buckets/b/keys/{key}?r=3"))
                .expect("answered")
                .body,
            "milk"
        );
    }
}

#[test]
#[ignore = "second tier: slow"]
fn the_only_home_is_not_removed_by_mistake_while_n_is_raised() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut nodes = Vec::from(["n1", "n2", "n3"].map(|name| Node::new(&dir, name)));
    let founder = nodes[0].peer;
    nodes
        .iter()
        .for_each(|node| node.configure("test", &[("n1", founder)]));
    nodes.iter_mut().for_each(Node::start);
    let mut cluster = Cluster { nodes, dir };
    ["n2", "n3"]
        .iter()
        .for_each(|name| wait_for_status(&cluster, name, "joining"));
    cluster.list_members_at(0);
    // Without n3, the change cannot get past its first step.
    cluster.nodes[2].kill();
    for words in [
        ["join", "n2"],
        ["join", "n3"],
        ["raise-n", "3"],
        ["commit", "--force"],
    ] {
        cluster.nodes[0].cluster_command_output(&words);
    }
    wait_until("n2 knows of the commit", || {
        cluster.nodes[1].status()["member"] == "member"
    });
    cluster.nodes[0].kill();
    let plan = cluster.nodes[1].cluster_command_output(&["remove", "n1"]);
    assert!(plan.contains("warning: every home of"), "{plan}");
    assert!(refusal(&cluster.nodes[1], &["commit"]).contains("only copies"));
}

#[test]
#[ignore = "second tier: slow"]
fn a_founding_member_that_has_left_joins_again() {
    let mut cluster = Cluster::of_three();
    write_keys(&cluster.nodes[0]);
    cluster.start_new_node("n4");
    cluster.commit_changes(0, &[&["replace", "n3", "n4"]]);
    wait_for_status(&cluster, "n3", "left");
    cluster.nodes[2].terminate();
    cluster.nodes[2].lose_disk();
    cluster.nodes[2].spawn();
    wait_for_status(&cluster, "n3~2", "joining");
    cluster.commit_changes(0, &[&["join", "n3"]]);
    assert_eq!(
        get(cluster.http(2), "/buckets/b/keys/1?r=3")
            .expect("answered")
            .body,
        "milk"
    );
}

#[test]
#[ignore = "second tier: slow"]
fn configurations_and_commands_keep_the_name_of_a_sole_founding_member_that_has_rejoined() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut nodes = Vec::from(["n2", "n1", "n3"].map(|name| Node::new(&dir, name)));
    let founder = nodes[1].peer;
    nodes
        .iter()
        .for_each(|node| node.configure("test", &[("n1", founder)]));
    nodes[..2].iter_mut().for_each(Node::start);
    let mut cluster = Cluster { nodes, dir };
    let path = "/buckets/b/keys/k";
    assert_eq!(
        put(cluster.http(1), path, None, "milk").expect("answered").status,
        204
    );
    wait_until("n2 is known", || {
        member_status(&cluster_report(&cluster.nodes[1]), "n2") == "joining"
    });
    cluster.list_members_at(1);
    cluster.nodes[1].cluster_command_output(&["replace", "n1", "n2"]);
    cluster.nodes[1].cluster_command_output(&["commit", "--force"]);
    wait_for_status(&cluster, "n1", "left");
    cluster.wait_until_quiet();
    cluster.nodes[1].terminate();
    cluster.nodes[1].spawn();
    wait_for_status(&cluster, "n1~2", "joining");
    cluster.commit_changes(0, &[&["join", "n1"], &["raise-n", "2"]]);

    cluster.nodes.iter_mut().for_each(Node::kill);
    cluster.nodes[1].lose_disk();
    cluster.nodes[1].start();
    assert!(refusal(&cluster.nodes[1], &["ready"]).contains("waiting for the other founding members"));
    cluster.nodes[0].start();
    wait_until("n1 is back", || {
        get(cluster.http(1), path).is_ok_and(|response| response.body == "milk")
    });

    cluster.nodes[2].start();
    wait_for_status(&cluster, "n3", "joining");
    cluster.nodes[0].kill();
    let verdict = cluster.nodes[1].cluster_command(&["ok-to-stop", "n1", "--allow-few-homes"]);
    assert!(
        String::from_utf8_lossy(&verdict.stdout).contains("n2 does not answer"),
        "{verdict:?}"
    );
}
