//! Tests that a node fails the checks of load balancers before it refuses clients.

use rustix::process::Signal;

use crate::cluster::{Cluster, Node, wait_until};
use crate::http::put;

/// Longer than any test, so that a slow machine cannot miss the window.
const HOUR_MS: u32 = 3_600_000;

fn statuses_of_checks(node: &Node) -> [u16; 3] {
    ["/health/checks", "/ready", "/ping"].map(|path| node.get(path).expect("answered").status)
}

fn assert_drains(node: &Node) {
    wait_until("all checks fail", || statuses_of_checks(node) == [503; 3]);
    assert_eq!(node.get("/health").expect("answered").status, 200);

    let response = put(node.http, "/buckets/b/keys/k", None, "milk").expect("answered");
    assert_eq!(response.status, 204, "{response:?}");
}

#[test]
fn a_node_that_is_told_to_stop_fails_its_checks_and_keeps_serving() {
    let cluster = Cluster::of_three_each(|_| format!("stop_wait_ms = {HOUR_MS}"));
    let node = &cluster.nodes[0];
    wait_until("all checks pass", || statuses_of_checks(node) == [200; 3]);

    node.signal(Signal::TERM);
    assert_drains(node);

    let verdict = cluster.nodes[1].cluster_command(&["ok-to-stop", "n2"]);
    let text = String::from_utf8_lossy(&verdict.stdout);
    assert!(text.contains("about to stop"), "{verdict:?}");
}

#[test]
#[ignore = "second tier: slow"]
fn a_leaving_node_fails_its_checks_before_it_leaves_and_afterwards() {
    let mut cluster = Cluster::of_size(4, |_| String::new());
    let restart_with = |node: &mut Node, old: u32, new: u32| {
        node.terminate();
        node.reconfigure(
            &format!("leave_wait_ms = {old}"),
            &format!("leave_wait_ms = {new}"),
        );
        node.spawn();
    };
    restart_with(&mut cluster.nodes[3], 0, HOUR_MS);
    cluster.nodes[3].wait_until_ready();

    cluster.nodes[3].cluster_command_output(&["leave", "n4"]);
    wait_until("the leave is committed", || {
        cluster.nodes[3].cluster_command(&["commit"]).status.success()
    });
    assert_drains(&cluster.nodes[3]);

    let node = &mut cluster.nodes[3];
    restart_with(node, HOUR_MS, 0);
    wait_until("it has left", || node.status()["member"] == "left");
    wait_until("all checks fail", || statuses_of_checks(node) == [503; 3]);
}
