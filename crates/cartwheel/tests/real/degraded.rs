//! Tests a node that can no longer write to its disk. It must report this, the other nodes must serve its
//! keys, and it must recover by itself.

use std::fs;
use std::os::unix::fs::symlink;

use rustix::process::{Resource, Rlimit, getrlimit, prlimit};

use crate::cluster::{Cluster, Node, wait_until};
use crate::health::page;
use crate::http::{connect, get, put};

const KEYS: usize = 40;

fn path(key: usize) -> String {
    format!("/buckets/carts/keys/cart-{key}")
}

fn write_all(cluster: &Cluster, nodes: &[usize], value: &str) {
    for key in 0..KEYS {
        let http = cluster.http(nodes[key % nodes.len()]);
        let current = get(http, &path(key)).expect("answered");
        let written = put(http, &path(key), current.vclock(), value).expect("answered");
        assert_eq!(written.status, 204, "{written:?}");
    }
}

#[test]
#[ignore = "second tier: slow"]
fn a_node_whose_store_fails_reports_it_and_recovers_by_itself() {
    let mut cluster = Cluster::of_three();
    write_all(&cluster, &[0, 1, 2], "before");

    // The log cannot grow either. The node must tolerate this.
    cluster.nodes[1].limit_files(Some(0));
    write_all(&cluster, &[0, 2], "meanwhile");
    let degraded = || get(cluster.http(1), "/ping").is_ok_and(|response| response.status == 503);
    wait_until("n2 reports that it is degraded", degraded);
    wait_until("n2 reports the reason", || {
        get(cluster.http(1), &path(0)).is_ok_and(|response| response.body.starts_with("degraded: "))
    });
    wait_until("it is alive, so that nobody kills it", || {
        get(cluster.http(1), "/health").is_ok_and(|response| response.status == 200)
    });
    let failures = || {
        let page = get(cluster.http(1), "/metrics")
            .ok()
            .filter(|page| page.status == 200)?;
        let value = page
            .body
            .lines()
            .find_map(|line| line.strip_prefix("cartwheel_storage_failures_total "));
        value.and_then(|value| value.parse::<u64>().ok())
    };
    wait_until("the alert for failing disks sees it", || {
        failures().is_some_and(|failures| failures > 1)
    });
    write_all(&cluster, &[0, 2], "and again");

    cluster.nodes[1].limit_files(None);
    wait_until("n2 responds again", || {
        get(cluster.http(1), "/ping").is_ok_and(|response| response.status == 200)
    });
    wait_until("n2 serves", || cluster.nodes[1].status()["serves"] == true);
    assert!(
        failures().is_some_and(|failures| failures > 1),
        "a restart would hide it from the alert"
    );
    cluster.wait_until_drained();
    cluster.nodes[0].kill();
    cluster.nodes[2].kill();
    for key in 0..KEYS {
        let own = get(cluster.http(1), &format!("{}?r=1", path(key))).expect("answered");
        assert_eq!(own.values(), ["and again"], "{}", path(key));
    }
}

/// The node's first file write fails with a full disk, because `/dev/full` rejects all writes with that
/// error.
#[test]
fn a_node_that_finds_its_disk_full_starts_when_there_is_free_space() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut node = Node::new(&dir, "n1");
    node.configure("shop", &[("n1", node.peer)]);
    fs::create_dir(node.data()).expect("created");
    let identity = node.data().join("identity.tmp");
    symlink("/dev/full", &identity).expect("linked");
    node.spawn();
    wait_until("the node reports why it cannot start", || {
        get(node.http, "/ready")
            .is_ok_and(|response| response.status == 503 && response.body.contains("No space left"))
    });
    wait_until("it is alive", || {
        get(node.http, "/health").is_ok_and(|response| response.status == 200)
    });
    fs::remove_file(&identity).expect("removed");
    node.wait_until_ready();
    wait_until("it serves", || node.status()["serves"] == true);
}

#[test]
fn a_degraded_node_answers_again_after_it_has_run_out_of_files() {
    let cluster = Cluster::of_size(1, |_| String::new());
    let node = &cluster.nodes[0];
    fs::rename(node.data(), node.dir().join("moved")).expect("moved");
    wait_until("it is degraded", || {
        page(node, "/ready").contains("was deleted, moved")
    });

    let none_left = Rlimit {
        current: Some(3),
        ..getrlimit(Resource::Nofile)
    };
    let usual = prlimit(Some(node.pid()), Resource::Nofile, none_left).expect("a limit");
    let _waiting = connect(node.http).expect("the kernel accepts it");
    node.wait_until_logged("cannot accept a connection");

    prlimit(Some(node.pid()), Resource::Nofile, usual).expect("a limit");
    assert_eq!(get(node.http, "/health").expect("answered").status, 200);
}

#[test]
fn a_node_that_has_run_outlasts_any_failure_of_its_restart() {
    let cluster = Cluster::of_size(1, |_| String::new());
    let node = &cluster.nodes[0];
    node.limit_files(Some(0));
    let mut intruder = None;
    wait_until("the failed node releases its port", || {
        _ = put(node.http, &path(0), None, "milk");
        intruder = std::net::TcpListener::bind(node.peer).ok();
        intruder.is_some()
    });

    node.limit_files(None);
    wait_until("it says why it cannot start", || {
        page(node, "/ready").contains("cannot listen")
    });
    drop(intruder);
    wait_until("it serves again", || page(node, "/ready").starts_with("ready"));
}
