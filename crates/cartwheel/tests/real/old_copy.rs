use std::time::Duration;

use crate::cluster::{Cluster, Node, wait_until};
use crate::http::{delete, get, put};

const DELETED: &str = "/buckets/carts/keys/deleted";
const KEPT: &str = "/buckets/carts/keys/kept";
const BRIEF_RETENTION: &[&str] = &[
    "request_timeout_ms = 2000",
    "reap_after_ms = 2000",
    "tombstone_retention_ms = 1000",
];

/// A stale copy can contain keys that have since been deleted, and whose tombstones all nodes have reaped.
#[test]
#[ignore = "second tier: slow"]
fn a_stale_disk_is_quarantined_and_deleted_keys_do_not_return() {
    let mut cluster = Cluster::of_three_with(BRIEF_RETENTION);
    for path in [DELETED, KEPT] {
        assert_eq!(
            put(cluster.http(0), &format!("{path}?w=all"), None, "milk")
                .expect("answered")
                .status,
            204
        );
    }
    assert!(cluster.nodes[2].terminate().success());
    cluster.nodes[2].copy_data();
    cluster.nodes[2].start();
    cluster.wait_until_drained();

    let current = get(cluster.http(0), DELETED).expect("answered");
    assert_eq!(
        delete(cluster.http(0), DELETED, current.vclock())
            .expect("answered")
            .status,
        204
    );
    let written = put(cluster.http(0), &format!("{KEPT}?w=all"), None, "eggs").expect("answered");
    assert_eq!(written.status, 204);
    wait_until("the tombstone is reaped by all", || {
        cluster.nodes.iter().all(|node| node.status()["reaped"] == 1)
    });

    cluster.nodes[2].kill();
    cluster.nodes[2].restore_copy();
    cluster.nodes[2].spawn();
    wait_until("n3 has quarantined the copy", || {
        cluster.nodes[2].has_quarantined_data()
    });
    cluster.nodes[2].wait_until_ready();
    wait_until("n3 has caught up", || {
        let status = cluster.nodes[2].status();
        status["boot"] == 1 && status["recovering"] == 0 && status["serves"] == true
    });
    std::thread::sleep(Duration::from_millis(500));

    for node in 0..3 {
        assert_eq!(
            get(cluster.http(node), &format!("{DELETED}?r=all"))
                .expect("answered")
                .status,
            404
        );
    }
    cluster.nodes[0].kill();
    cluster.nodes[1].kill();
    let mut own = get(cluster.http(2), &format!("{KEPT}?r=1"))
        .expect("answered")
        .values();
    own.sort_unstable();
    assert_eq!(own, ["eggs", "milk"]);
    cluster.nodes[2].wait_until_logged("lacks writes that, according to its peers, it had at start 2");
}

#[test]
#[ignore = "second tier: slow"]
fn an_old_copy_waits_until_it_is_forced_and_then_keeps_the_writes_that_it_accepts() {
    let mut cluster = Cluster::of_three_with(BRIEF_RETENTION);
    assert!(cluster.nodes[2].terminate().success());
    cluster.nodes[2].copy_data();
    cluster.nodes[2].start();
    let put_status =
        |cluster: &Cluster, path: &str| put(cluster.http(2), path, None, "milk").expect("answered").status;
    assert_eq!(put_status(&cluster, &format!("{DELETED}?w=all")), 204);
    let current = get(cluster.http(2), DELETED).expect("answered");
    assert_eq!(
        delete(cluster.http(2), DELETED, current.vclock())
            .expect("answered")
            .status,
        204
    );
    wait_until("the tombstone is reaped by all", || {
        cluster.nodes.iter().all(|node| node.status()["reaped"] == 1)
    });

    cluster.nodes.iter_mut().for_each(Node::kill);
    cluster.nodes[2].restore_copy();
    cluster.nodes[2].spawn();

    let node = &mut cluster.nodes[2];
    node.wait_until_logged("cluster force-start");
    assert_eq!(get(node.http, DELETED).expect("answered").status, 503);
    let status = node.cluster_command(&["status"]);
    let status = String::from_utf8_lossy(&status.stdout);
    for page in [&node.get("/ready").expect("answered").body, &*status] {
        assert!(
            page.contains("it waits for n") && page.contains("force-start"),
            "{page}"
        );
    }
    let forced = node.cluster_command_output(&["force-start"]);
    assert!(forced.contains("n3 goes on without n"), "{forced}");
    node.wait_until_ready();
    assert!(!node.cluster_command(&["force-start"]).status.success());

    assert_eq!(put_status(&cluster, &format!("{KEPT}?w=1")), 204);
    cluster.nodes[2].kill();
    cluster.nodes.iter_mut().for_each(Node::spawn);
    wait_until("n3 has quarantined the copy", || {
        cluster.nodes[2].has_quarantined_data()
    });
    assert_eq!(get(cluster.http(0), KEPT).expect("answered").values(), ["milk"]);
}

#[test]
#[ignore = "second tier: slow"]
fn recent_copies_keep_their_new_writes_and_bring_no_deleted_key_back() {
    let mut cluster = Cluster::of_three();
    assert_eq!(
        put(cluster.http(0), &format!("{DELETED}?w=all"), None, "milk")
            .expect("answered")
            .status,
        204
    );
    for node in &mut cluster.nodes[1..] {
        assert!(node.terminate().success());
        node.copy_data();
        node.start();
    }
    let current = get(cluster.http(0), DELETED).expect("answered");
    assert_eq!(
        delete(cluster.http(0), DELETED, current.vclock())
            .expect("answered")
            .status,
        204
    );
    assert!(cluster.nodes[0].terminate().success());
    cluster.nodes[1..].iter_mut().for_each(Node::kill);
    for node in &mut cluster.nodes[1..] {
        node.restore_copy();
        node.start();
    }
    wait_until("the copies accept a write", || {
        put(cluster.http(1), KEPT, None, "eggs").is_ok_and(|response| response.status == 204)
    });
    cluster.nodes[0].start();
    let read = |path| get(cluster.http(0), &format!("{path}?r=all")).expect("answered");
    wait_until("all homes answer", || {
        read(DELETED).status == 404 && [200, 300].contains(&read(KEPT).status)
    });
    assert!(!cluster.nodes.iter().any(Node::has_quarantined_data));
}
