//! Tests that a mount that hangs delays neither a node's answers nor its stop.

use std::fs;
use std::io::Write;
use std::path::Path;

use crate::cluster::{Cluster, command, wait_until};
use crate::health::page;
use crate::http::{connect, put};

/// Replaces `path` with a pipe that has no other end. Opening it blocks, as on a hung mount.
fn hang(path: &Path) {
    let pipe = path.with_extension("pipe");
    assert!(command("mkfifo").arg(&pipe).status().expect("mkfifo").success());
    fs::rename(pipe, path).expect("moved");
}

#[test]
#[ignore = "second tier: slow"]
fn a_users_file_that_hangs_is_reported_and_delays_no_stop() {
    let mut cluster = Cluster::of_size(1, |_| String::new());
    let node = &mut cluster.nodes[0];
    let users = node.dir().join("security.toml");
    node.kill();
    fs::write(&users, "enabled = false").expect("written");
    node.configure_also("security = 'security.toml'", "");
    node.start();

    hang(&users);
    wait_until("the reload fails", || {
        page(node, "/health").contains("security.toml hangs")
    });
    // The first read still hangs.
    fs::remove_file(&users).expect("removed");
    fs::write(&users, "enabled = true").expect("written");
    node.wait_until_logged("their new content is used");
    assert!(node.terminate().success());

    hang(&users);
    node.spawn();
    wait_until("the start says what it waits for", || {
        page(node, "/health") == "not_serving: it is reading its certificates and users\n"
    });
    assert!(node.terminate().success());
}

#[test]
#[ignore = "second tier: slow"]
fn a_data_directory_that_hangs_delays_no_stop() {
    let mut cluster = Cluster::of_size(1, |_| String::new());
    let node = &mut cluster.nodes[0];
    let path = "/buckets/b/keys/k";
    assert_eq!(put(node.http, path, None, "milk").expect("answered").status, 204);

    // A stop and a start both write this file.
    hang(&node.data().join("boot.tmp"));
    assert_eq!(node.terminate().code(), Some(1));
    node.wait_until_logged("the disk hangs");

    node.spawn();
    wait_until("the start says what it waits for", || {
        page(node, "/ready").contains("opens its store")
    });
    assert!(node.terminate().success());

    fs::remove_file(node.data().join("boot.tmp")).expect("removed");
    node.start();
    wait_until("the value is back", || page(node, path) == "milk");
}

#[test]
#[ignore = "second tier: slow"]
fn a_failed_store_whose_threads_hang_blocks_neither_the_health_nor_a_stop() {
    let mut cluster = Cluster::of_size(1, |_| String::new());
    let node = &mut cluster.nodes[0];

    // A change of properties makes a thread of the store write this file, and so is never answered.
    hang(&node.data().join("cluster.tmp"));
    let props = r#"{"props":{"rw":"all"}}"#;
    let head = "PUT /buckets/b/props HTTP/1.0\r\nContent-Type: application/json";
    let mut change = connect(node.http).expect("connected");
    write!(change, "{head}\r\nContent-Length: {}\r\n\r\n{props}", props.len()).expect("sent");
    wait_until("the thread hangs", || {
        let threads = fs::read_dir(format!("/proc/{}/task", node.pid().as_raw_nonzero())).expect("Linux");
        let mut waits = threads
            .flatten()
            .flat_map(|thread| fs::read_to_string(thread.path().join("wchan")));
        waits.any(|function| function == "wait_for_partner" || function == "fifo_open")
    });

    fs::rename(node.data(), node.dir().join("moved")).expect("moved");
    wait_until("the health says so", || {
        page(node, "/health").contains("waiting for the disk")
    });
    assert_eq!(node.terminate().code(), Some(1));
    node.wait_until_logged("the disk hangs");
}
