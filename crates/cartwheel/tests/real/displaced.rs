//! Tests a node whose data directory disappears while it runs.

use std::fs;
use std::io::{Read, Write};

use rustix::process::Signal;

use crate::cluster::{Cluster, Node, cartwheel, command, wait_until};
use crate::http::{connect, get, put};

const REASON: &str = "was deleted, moved, replaced or unmounted while the node was running; stop the node";

fn is_stored(node: &Node, key_and_query: &str) -> bool {
    let response = put(
        node.http,
        &format!("/buckets/b/keys/{key_and_query}"),
        None,
        "milk",
    );
    response.is_ok_and(|response| response.status == 204)
}

fn wait_until_reported(node: &Node) {
    node.wait_until_logged(REASON);
    wait_until("the health says what has happened", || {
        let health = get(node.http, "/health")
            .map(|response| response.body)
            .unwrap_or_default();
        assert!(!health.contains("disk_full"), "{health}");
        health.contains("disk_failing") && health.contains(REASON)
    });
}

#[test]
fn an_idle_node_reports_its_deleted_directory_and_recovers_after_a_restart() {
    let mut cluster = Cluster::of_three();
    assert!(is_stored(&cluster.nodes[0], "before?w=all"));
    // This fails if the node creates a file meanwhile.
    wait_until("the directory is deleted", || {
        fs::remove_dir_all(cluster.nodes[2].data()).is_ok()
    });
    wait_until_reported(&cluster.nodes[2]);
    assert!(is_stored(&cluster.nodes[0], "meanwhile"));
    assert!(
        !cluster.nodes[2].data().exists(),
        "the node must wait for the operator"
    );

    assert_eq!(cluster.nodes[2].terminate().code(), Some(1));
    cluster.nodes[2].start();
    wait_until("n3 has both keys", || {
        cluster.nodes[2].status()["disk"]["keys"] == 2
    });
}

#[test]
fn a_directory_that_is_moved_during_a_stop_is_reported() {
    let mut cluster = Cluster::of_size(1, |_| String::new());
    let node = &mut cluster.nodes[0];
    // An unfinished upload keeps the node stopping.
    let mut upload = connect(node.http).expect("connected");
    let head = "PUT /buckets/b/keys/k HTTP/1.1\r\nHost: n1\r\nContent-Type: text/plain\r\n\
                Content-Length: 4\r\nExpect: 100-continue\r\n\r\n";
    upload.write_all(head.as_bytes()).expect("sent");
    upload
        .read_exact(&mut [0; 12])
        .expect("the node asks for the body");

    node.signal(Signal::TERM);
    node.wait_until_logged("stopping");
    fs::rename(node.data(), node.dir().join("moved")).expect("moved");
    upload.write_all(b"milk").expect("sent");

    assert_eq!(node.terminate().code(), Some(1));
    node.wait_until_logged(REASON);
}

#[test]
#[ignore = "second tier: needs user namespaces"]
fn no_write_is_acknowledged_after_the_mount_has_changed() {
    for change in ["umount --lazy", "mount -t tmpfs tmpfs"] {
        let dir = tempfile::tempdir().expect("a directory");
        let mut node = Node::new(&dir, "n1");
        node.configure("shop", &[("n1", node.peer)]);
        fs::create_dir(node.data()).expect("a directory");
        let mut program = command("unshare");
        program.args([
            "--map-root-user",
            "--mount",
            "sh",
            "-c",
            r#"mount -t tmpfs tmpfs "$0" && exec "$@""#,
        ]);
        program.arg(node.data()).arg(cartwheel().get_program());
        node.spawn_with(program);
        wait_until("the node stores a value", || is_stored(&node, "before"));

        let mut enter = command("nsenter");
        enter.args(["--user", "--mount", "--preserve-credentials", "--target"]);
        enter
            .arg(node.pid().as_raw_nonzero().to_string())
            .args(change.split(' '))
            .arg(node.data());
        assert!(enter.status().expect("nsenter").success(), "{change}");
        assert!(!is_stored(&node, "after"), "{change}");
        wait_until_reported(&node);
        let entries = fs::read_dir(node.path_in_its_namespace(&node.data())).expect("listed");
        assert_eq!(entries.count(), 0, "{change}");
    }
}
