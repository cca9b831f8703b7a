//! Follows the advice that commands print.

use std::fs;

use cartwheel_node::ClusterReport;

use crate::cluster::{Cluster, cartwheel, free_address, wait_until};
use crate::data_commands::run;

#[test]
fn an_advised_command_goes_to_the_same_cluster() {
    let cluster = Cluster::of_three();
    let node = &cluster.nodes[0];
    node.cluster_command_output(&["set", "n2", "--weight", "2"]);

    let mut shown = node.cluster_command_output(&["status"]);
    for label in ["to see what would move: cartwheel ", "commit it: cartwheel "] {
        let advised = shown
            .lines()
            .find_map(|line| line.strip_prefix(label))
            .expect(label);
        let mut command = cartwheel();
        command
            .args(shlex::split(advised).unwrap())
            .env("CARTWHEEL_NODE", free_address().to_string());
        let output = command.output().unwrap();
        assert!(output.status.success(), "{output:?}");
        shown = String::from_utf8(output.stdout).unwrap();
    }
    assert!(shown.contains("committed"), "{shown}");
}

#[test]
fn a_mistyped_backup_command_is_not_taken_for_create() {
    for (word, meant) in [
        ("restore", "restore BACKUP"),
        ("check", "backup verify"),
        ("delete", "backup --help"),
    ] {
        let output = cartwheel().args(["backup", word, "monday"]).output().unwrap();
        let error = String::from_utf8(output.stderr).unwrap();
        assert!(error.contains(meant) && !error.contains("create"), "{error}");
    }
}

#[test]
fn the_advice_for_a_removed_member_keeps_the_last_copy_of_a_write() {
    let mut cluster = Cluster::of_size(4, |_| String::new());
    let (last, others) = cluster.nodes.split_last_mut().unwrap();
    last.cluster_command_output(&["ok-to-stop", "--wait"]);
    for node in others.iter_mut() {
        node.kill();
    }
    run(last, &["put", "b", "only", "milk", "--blind", "-w", "1"], 0);
    last.kill();
    for node in others.iter_mut() {
        node.start();
    }

    // A node answers pings before it has compared its disk with its peers, but takes commands only
    // afterwards.
    for node in others.iter() {
        wait_until("the node serves", || node.status()["serves"] == true);
    }

    let first = &others[0];
    wait_until("the loss is mentioned", || {
        first
            .cluster_command_output(&["transfers"])
            .contains("loses any writes that only it has")
    });
    let plan = first.cluster_command_output(&["remove", "n4"]);
    assert!(plan.contains("writes that only n4 has will be lost"), "{plan}");
    wait_until("the removal is committed", || {
        first.cluster_command(&["commit"]).status.success()
    });
    first.cluster_command_output(&["transfers", "--watch"]);

    last.spawn();
    last.wait_until_logged("cartwheel read-back");
    last.kill();
    let aside = last.dir().join("aside");
    fs::rename(last.data(), &aside).unwrap();
    last.spawn();
    wait_until("n4 asks to join", || {
        first
            .get_page::<ClusterReport>("cluster")
            .members
            .iter()
            .any(|member| member.status == cartwheel_node::MemberState::Joining)
    });
    first.cluster_command_output(&["join", "n4"]);
    wait_until("the join is committed", || {
        first.cluster_command(&["commit"]).status.success()
    });
    first.cluster_command_output(&["transfers", "--watch"]);
    run(first, &["get", "b", "only"], 3);

    last.terminate();
    run(
        first,
        &[
            "read-back",
            aside.to_str().unwrap(),
            "--config",
            last.config().to_str().unwrap(),
        ],
        0,
    );
    last.start();
    wait_until("the write is back", || {
        crate::http::get(first.http, "/buckets/b/keys/only").is_ok_and(|found| found.body == "milk")
    });
}
