//! Runs a node of release 0.1.4 beside nodes of this one. `ci/real/upgrade.sh` provides the binaries.

use std::process::Command;

use crate::cluster::{Cluster, Node, command, wait_until_ok};

const REFUSAL: &str = "n3 is too old: it runs a release before 0.1.5, and must be upgraded through 0.1.5";

fn binary(variable: &str) -> Command {
    command(std::env::var_os(variable).unwrap_or_else(|| panic!("{variable} is not set")))
}

fn wait_until_status(node: &Node, what: &str, is_expected: impl Fn(&str) -> bool) {
    wait_until_ok(what, || {
        let output = node.cluster_command(&["status"]);
        let is_expected = is_expected(&String::from_utf8_lossy(&output.stdout));
        is_expected.then_some(()).ok_or(format!("{output:?}"))
    });
}

#[test]
#[ignore = "it needs the binaries of ci/real/upgrade.sh"]
fn a_node_before_0_1_5_is_refused_until_it_is_upgraded() {
    let mut cluster = Cluster::configured(3, |_| String::new());
    for node in &mut cluster.nodes {
        node.reconfigure("leave_wait_ms = 0\n", "");
        node.spawn_with(binary("TOO_OLD_BINARY"));
    }
    cluster.wait_until_drained();

    // The saved entries of these two are as old as that of n3.
    let (upgraded, old) = cluster.nodes.split_at_mut(2);
    for node in &mut *upgraded {
        assert!(node.terminate().success());
    }
    upgraded.iter_mut().for_each(Node::spawn);
    for node in &mut *upgraded {
        node.wait_until_ready();
        node.wait_until_logged(REFUSAL);
        wait_until_status(node, "the status names n3", |status| status.contains(REFUSAL));
    }
    old[0].wait_until_logged(REFUSAL);

    assert!(old[0].terminate().success());
    old[0].spawn_with(binary("OLD_BINARY"));
    cluster.wait_until_drained();
    for node in &cluster.nodes[..2] {
        wait_until_status(node, "n3 is accepted", |status| status.contains("0.1.5 on n3"));
        let log = node.log();
        assert!(
            !log.contains("n1 is too old") && !log.contains("n2 is too old"),
            "{log}"
        );
    }
}
