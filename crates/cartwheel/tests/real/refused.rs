//! Tests nodes that must refuse to start, and peers that must be rejected.

use std::net::TcpListener;
use std::process::{Command, Output};

use tempfile::TempDir;

use crate::cluster::{Node, cartwheel, free_address, wait_until};

fn start_error(node: &Node) -> String {
    error_line(cartwheel().arg("serve").arg("--config").arg(node.config()))
}

fn error_line(command: &mut Command) -> String {
    let Output { status, stderr, .. } = command.output().expect("the binary");
    let stderr = String::from_utf8(stderr).expect("text");
    assert_eq!(status.code(), Some(2), "{stderr}");
    // The node may have logged other lines before the error.
    let lines: Vec<&str> = stderr
        .lines()
        .filter(|line| line.starts_with("cartwheel: "))
        .collect();
    let [error_line] = lines.as_slice() else {
        panic!("{stderr}")
    };
    (*error_line).to_owned()
}

fn assert_contains_all(line: &str, words: &[&str]) {
    for word in words {
        assert!(line.contains(word), "{line:?} should say {word:?}");
    }
}

/// Returns a stopped node that has run once, and so has a data directory.
fn single_node(dir: &TempDir) -> Node {
    let mut node = Node::new(dir, "n1");
    node.configure("shop", &[("n1", node.peer)]);
    node.start();
    assert!(node.terminate().success());
    node
}

#[test]
fn data_of_another_cluster_is_refused() {
    let dir = tempfile::tempdir().expect("a directory");
    let node = single_node(&dir);
    node.configure("bank", &[("n1", node.peer)]);
    assert_contains_all(&start_error(&node), &["data", "shop", "bank"]);
}

#[test]
fn data_of_another_node_is_refused() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut node = single_node(&dir);
    node.name = "n2".to_owned();
    node.configure("shop", &[("n2", node.peer)]);
    assert_contains_all(&start_error(&node), &["data", "n1", "n2"]);
}

#[test]
fn the_number_of_partitions_cannot_be_changed() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut node = single_node(&dir);
    // The node stores the state of the cluster a moment after the start.
    node.start();
    wait_until("the state of the cluster is stored", || {
        node.config().with_file_name("data").join("cluster").exists()
    });
    assert!(node.terminate().success());
    let good = std::fs::read_to_string(node.config()).expect("written");
    std::fs::write(node.config(), good.replace("partitions = 16", "partitions = 32")).expect("written");
    assert_contains_all(
        &start_error(&node),
        &[
            "partitions = 32",
            "bootstrapped with partitions = 16, which cannot change",
        ],
    );
}

#[test]
fn an_address_in_use_is_reported() {
    let dir = tempfile::tempdir().expect("a directory");
    let node = Node::new(&dir, "n1");
    node.configure("shop", &[("n1", node.peer)]);
    let taken = TcpListener::bind(node.http).expect("the port is free");
    assert_contains_all(&start_error(&node), &["http", &node.http.to_string(), "in use"]);
    drop(taken);
    let taken = TcpListener::bind(node.peer).expect("the port is free");
    assert_contains_all(&start_error(&node), &["peer", &node.peer.to_string(), "in use"]);
    drop(taken);
}

#[test]
#[ignore = "second tier: slow"]
fn data_in_use_is_not_opened_twice() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut node = single_node(&dir);
    node.start();
    let http = node.http;
    let peer = node.peer;
    node.http = free_address();
    node.peer = free_address();
    node.configure("shop", &[("n1", node.peer)]);
    assert_contains_all(&start_error(&node), &["data"]);
    node.http = http;
    node.peer = peer;
}

#[test]
fn an_invalid_configuration_is_reported_in_one_line_with_file_setting_and_allowed_values() {
    let dir = tempfile::tempdir().expect("a directory");
    let node = Node::new(&dir, "n1");
    node.configure("shop", &[("n1", node.peer)]);
    let good = std::fs::read_to_string(node.config()).expect("written");
    let file = node.config().display().to_string();
    std::fs::write(node.config(), good.replace("partitions", "partition")).expect("written");
    assert_contains_all(
        &start_error(&node),
        &[&file, "partition", "unknown field", "`partitions`"],
    );
    std::fs::write(node.config(), good.replace("n = 1", "n = 2")).expect("written");
    assert_contains_all(&start_error(&node), &[&file, "n = 2", "must be in 1..=1"]);
    std::fs::remove_file(node.config()).expect("removed");
    assert_contains_all(&start_error(&node), &[&file, "cannot be read"]);
}

#[test]
fn a_node_of_another_cluster_is_refused_and_both_nodes_log_the_reason() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut ours = Node::new(&dir, "n1");
    let mut theirs = Node::new(&dir, "n2");
    let members = [("n1", ours.peer), ("n2", theirs.peer)];
    ours.configure("shop", &members);
    theirs.configure("bank", &members);
    ours.start();
    theirs.start();
    wait_until("both have logged it", || {
        let why = r#"cluster \"shop\" called cluster \"bank\""#;
        let has_logged = |log: String| log.contains(why) || log.contains(&why.replace('\\', ""));
        has_logged(ours.log()) && has_logged(theirs.log())
    });
}
