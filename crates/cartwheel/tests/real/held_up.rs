//! Tests that a mount that hangs delays neither a node's answers nor its stop.

use std::fs;
use std::path::Path;

use rustix::process::Signal;

use crate::cluster::{Cluster, command, wait_until};
use crate::health::{HeldSyncs, page};
use crate::http::put;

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
    assert!(node.terminate().success());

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
#[ignore = "second tier: needs strace"]
fn a_failed_store_whose_threads_hang_blocks_neither_the_health_nor_a_stop() {
    let mut cluster = Cluster::of_size(1, |_| String::new());
    let node = &mut cluster.nodes[0];
    // The disk probe must not hang, because it is what notices the move.
    let held = HeldSyncs::of_thread(node, "store-commit");
    wait_until("the committer hangs", || {
        put(node.http, "/buckets/b/keys/k?timeout=2000", None, "milk")
            .expect("answered")
            .status
            == 503
    });

    fs::rename(node.data(), node.dir().join("moved")).expect("moved");
    wait_until("the health says so", || {
        page(node, "/health").contains("waiting for the disk")
    });
    node.signal(Signal::TERM);
    node.wait_until_logged("the disk hangs");

    drop(held);
    assert_eq!(node.terminate().code(), Some(1));
}
