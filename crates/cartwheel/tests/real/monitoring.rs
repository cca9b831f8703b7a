use std::collections::BTreeMap;

use crate::cluster::{Cluster, Node, cartwheel, wait_until};
use crate::http::{delete, get, put, send};

const DROPPED: &str = r#"cartwheel_peer_dropped_messages_total{peer="n2"}"#;

/// Returns the samples of `/metrics`, keyed by name with labels. Panics if the page is malformed.
fn metrics(cluster: &Cluster, node: usize) -> BTreeMap<String, f64> {
    let page = get(cluster.http(node), "/metrics").expect("answered");
    assert_eq!(page.status, 200);
    let content_type = page.header("content-type").expect("a type");
    assert!(
        content_type.starts_with("application/openmetrics-text; version=1.0.0"),
        "{content_type}"
    );
    assert!(
        page.body.ends_with("# EOF\n") && page.body.matches("# EOF").count() == 1,
        "{}",
        page.body
    );
    let samples = page.body.lines().filter(|line| !line.starts_with('#'));
    samples
        .map(|line| {
            let (name, value) = line.rsplit_once(' ').expect("a sample");
            assert!(name.starts_with("cartwheel_"), "{line}");
            (
                name.to_owned(),
                value.parse().unwrap_or_else(|_| panic!("{line}")),
            )
        })
        .collect()
}

#[test]
#[ignore = "second tier: slow"]
fn requests_are_counted_in_the_metrics_of_prometheus_and_of_riak() {
    let mut cluster = Cluster::of_three();
    // n1 may have served before n2 was listening.
    let dropped_at_start = metrics(&cluster, 0)[DROPPED];
    let path = "/buckets/b/keys/k";
    assert_eq!(get(cluster.http(0), path).expect("answered").status, 404);
    for value in ["milk", "bread"] {
        assert_eq!(
            put(cluster.http(0), path, None, value).expect("answered").status,
            204
        );
    }
    let current = get(cluster.http(0), path).expect("answered");
    assert_eq!(current.status, 300, "two versions");
    assert_eq!(
        delete(cluster.http(0), path, current.vclock())
            .expect("answered")
            .status,
        204
    );
    assert_eq!(
        get(cluster.http(0), "/buckets/b/keys?keys=true")
            .expect("answered")
            .status,
        200
    );
    assert_prometheus_metrics(&cluster, dropped_at_start);
    assert_riak_stats(&cluster);

    cluster.nodes[1].kill();
    cluster.nodes[2].kill();
    let unmet = put(
        cluster.http(0),
        &format!("{path}?pw=quorum&timeout=1500"),
        None,
        "eggs",
    )
    .expect("answered");
    assert_eq!(unmet.status, 503);
    wait_until("failures are counted by their reason", || {
        let measured = metrics(&cluster, 0);
        let failed = |name: &str| measured.get(name).copied().unwrap_or(0.0);
        failed(r#"cartwheel_requests_total{operation="put",outcome="quorum_unmet"}"#)
            + failed(r#"cartwheel_requests_total{operation="put",outcome="timeout"}"#)
            >= 1.0
    });
    wait_until("messages to a dead peer are counted", || {
        metrics(&cluster, 0)[DROPPED] > dropped_at_start
    });
}

fn assert_prometheus_metrics(cluster: &Cluster, dropped_at_start: f64) {
    let measured = metrics(cluster, 0);
    let printed = cartwheel().arg("--version").output().expect("the binary").stdout;
    let build = String::from_utf8_lossy(&printed).replace(['(', ')'], "");
    let commit = build.split_whitespace().nth(2).unwrap_or("unknown");
    let version = env!("CARGO_PKG_VERSION");
    assert!(measured.contains_key(&format!(
        "cartwheel_build_info{{version=\"{version}\",commit=\"{commit}\"}}"
    )));
    let sample = |name: &str| {
        *measured
            .get(name)
            .unwrap_or_else(|| panic!("no {name} in {measured:#?}"))
    };
    for (name, value) in [
        (
            r#"cartwheel_requests_total{operation="get",outcome="not_found"}"#,
            1.0,
        ),
        (r#"cartwheel_requests_total{operation="get",outcome="ok"}"#, 1.0),
        (r#"cartwheel_requests_total{operation="put",outcome="ok"}"#, 2.0),
        (
            r#"cartwheel_requests_total{operation="delete",outcome="ok"}"#,
            1.0,
        ),
        (r#"cartwheel_requests_total{operation="list",outcome="ok"}"#, 1.0),
        (
            r#"cartwheel_request_duration_seconds_count{operation="put"}"#,
            2.0,
        ),
        (
            r#"cartwheel_request_duration_seconds_count{operation="list"}"#,
            1.0,
        ),
        ("cartwheel_siblings_sum", 2.0),
        ("cartwheel_serves", 1.0),
        ("cartwheel_boot", 1.0),
        ("cartwheel_sibling_reads_total", 1.0),
        ("cartwheel_sloppy_writes_total", 0.0),
        (DROPPED, dropped_at_start),
        (r#"cartwheel_member_info{status="member",ring="#, 1.0),
    ] {
        let found = measured.iter().find(|(known, _)| known.starts_with(name));
        assert_eq!(
            found.map(|(_, value)| *value),
            Some(value),
            "{name} in {measured:#?}"
        );
    }
    assert!(sample(r#"cartwheel_request_duration_seconds_sum{operation="put"}"#) > 0.0);
}

fn assert_riak_stats(cluster: &Cluster) {
    let stats: serde_json::Value =
        serde_json::from_str(&get(cluster.http(0), "/stats").expect("answered").body).expect("JSON");
    assert_eq!(
        (&stats["node_gets_total"], &stats["node_puts_total"]),
        (&2.into(), &3.into())
    );
    assert_eq!(stats["ring_num_partitions"], 16);
    assert_eq!(stats["node_get_fsm_siblings_100"], 2);
    for name in [
        "vnode_gets",
        "vnode_gets_total",
        "vnode_puts",
        "vnode_puts_total",
        "memory_total",
        "mem_total",
    ] {
        assert!(
            stats[name].as_u64().is_some_and(|value| value >= 2),
            "{name} in {stats}"
        );
    }
    assert!(
        stats["node_put_fsm_time_95"].as_u64().is_some_and(|us| us > 0),
        "{stats}"
    );
    assert!(
        stats["riak_kv_version"]
            .as_str()
            .is_some_and(|version| version.starts_with(|c: char| c.is_ascii_digit()))
    );
}

#[test]
#[ignore = "second tier: slow"]
fn health_and_ready_distinguish_a_running_node_from_a_serving_one() {
    let cluster = Cluster::of_three();
    let probe = |page: &str| get(cluster.http(0), page).expect("answered");
    assert_eq!(probe("/health").status, 200);
    wait_until("no check fails, unless this machine is short of space", || {
        let body = probe("/health").body;
        body == "ok\n" || body.starts_with("disk_nearly_full: ")
    });
    wait_until("it serves", || probe("/ready").status == 200);
    let mut new_node = Node::new(&cluster.dir, "n4");
    let members = cluster.nodes.iter().map(|node| (node.name.as_str(), node.peer));
    new_node.configure("test", &members.collect::<Vec<_>>());
    new_node.start();
    let probe = |page: &str| get(new_node.http, page).expect("answered");
    assert_eq!(probe("/health").status, 200, "the health check succeeds");
    let not_ready = probe("/ready");
    assert_eq!(not_ready.status, 503);
    assert!(
        not_ready.body.starts_with("takes no requests: it is "),
        "{not_ready:?}"
    );
    wait_until("the node explains how to join it", || {
        probe("/ready")
            .body
            .contains("it is not a member yet; add it with `cartwheel cluster join n4`")
    });
    let refused = send(cluster.http(0), "POST", "/metrics", &[], "").expect("answered");
    assert_eq!(refused.status, 405);
}

#[test]
fn a_waiting_founding_member_reports_who_is_missing() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut nodes = ["n1", "n2", "n3"].map(|name| Node::new(&dir, name));
    let members = nodes.each_ref().map(|node| (node.name.clone(), node.peer));
    let members = members.each_ref().map(|(name, peer)| (name.as_str(), *peer));
    nodes.iter().for_each(|node| node.configure("shop", &members));
    nodes[0].start();
    let waits = get(nodes[0].http, "/ready").expect("answered");
    assert_eq!(waits.status, 503);
    assert!(
        waits.body.contains("is waiting for the other founding members")
            && waits.body.contains("has not heard from n2, n3 yet"),
        "{waits:?}"
    );
    let checked = nodes[0].cluster_command(&["ready"]);
    assert_eq!(checked.status.code(), Some(1));
    assert!(
        String::from_utf8_lossy(&checked.stderr).contains("n2, n3"),
        "{checked:?}"
    );
    assert!(!nodes[0].log().contains("ready"), "{}", nodes[0].log());
    nodes[1..].iter_mut().for_each(Node::start);
    wait_until("n1 is ready", || {
        nodes[0].cluster_command(&["ready"]).status.success()
    });
    nodes[0].wait_until_logged("ready: takes client requests");
}
