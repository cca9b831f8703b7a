//! Tests what a node reports about keys: their replicas, their count, and slow requests.

use rustix::process::Signal;
use serde_json::{Value, json};

use crate::cluster::{Cluster, Node, cartwheel, wait_until};
use crate::http::{delete, get, put};

const PATH: &str = "/buckets/carts/keys/alice";

/// Returns the exit status and the output.
fn object(node: &Node, words: &[&str]) -> (Option<i32>, String) {
    let output = cartwheel()
        .arg("object")
        .args(words)
        .args(["--node", &node.http.to_string()])
        .output();
    let output = output.expect("the binary");
    (
        output.status.code(),
        String::from_utf8([output.stdout, output.stderr].concat()).expect("text"),
    )
}

/// Returns a field of the replicas on n1, n2 and n3.
fn of_replicas(node: &Node, field: &str) -> Value {
    let report: Value = serde_json::from_str(&object(node, &["carts", "alice", "--json"]).1).expect("JSON");
    let mut replicas = report["replicas"].as_array().expect("a list").clone();
    replicas.sort_by_key(|replica| replica["node"].to_string());
    replicas.iter().map(|replica| replica[field].clone()).collect()
}

/// Starts a cluster in which anti-entropy is idle and each node has room for only one hint.
fn cluster_without_repairs() -> Cluster {
    let mut cluster = Cluster::of_three_with(&["hint_bytes_max = 1"]);
    for node in &mut cluster.nodes {
        let config = std::fs::read_to_string(node.config()).expect("configured");
        let config = config.replace(
            "anti_entropy_interval_ms = 50",
            "anti_entropy_interval_ms = 3600000",
        );
        std::fs::write(node.config(), config).expect("written");
        assert!(node.terminate().success());
        node.start();
    }
    cluster.wait_until_drained();
    cluster
}

#[test]
#[ignore = "second tier: slow"]
fn a_replica_that_is_behind_is_reported_and_stays_behind() {
    let mut cluster = cluster_without_repairs();
    assert_eq!(
        of_replicas(&cluster.nodes[0], "state"),
        json!(["empty", "empty", "empty"])
    );
    assert_eq!(
        put(cluster.http(0), &format!("{PATH}?w=all"), None, "milk\x1b")
            .expect("answered")
            .status,
        204
    );
    let (status, text) = object(&cluster.nodes[1], &["carts", "alice"]);
    assert!(
        status == Some(0) && text.contains(r#""milk\u{1b}""#) && text.contains("All homes agree."),
        "{text}"
    );

    let read = get(cluster.http(0), PATH).expect("answered");
    assert!(cluster.nodes[2].terminate().success());
    assert_eq!(
        put(cluster.http(0), "/buckets/carts/keys/bob", None, "tea")
            .expect("answered")
            .status,
        204
    );
    wait_until("another key has taken the room", || {
        cluster.nodes[0].hint_count() == 1
    });
    assert_eq!(
        put(cluster.http(0), PATH, read.vclock(), "eggs")
            .expect("answered")
            .status,
        204
    );
    let (status, text) = object(&cluster.nodes[0], &["carts", "alice"]);
    assert!(status == Some(1) && text.contains("No answer: n3."), "{text}");
    wait_until("the key gets no hint", || {
        cluster.nodes[0].count("hints_refused") > 0
    });

    cluster.nodes[2].start();
    cluster.wait_until_drained();
    for node in &cluster.nodes {
        assert_eq!(
            of_replicas(node, "state"),
            json!(["current", "current", "behind"])
        );
    }
    let (status, text) = object(&cluster.nodes[0], &["carts", "alice"]);
    assert!(
        status == Some(1) && text.contains("replaced") && text.contains("Not up to date: n3."),
        "{text}"
    );
    get(cluster.http(0), &format!("{PATH}?r=all")).expect("answered");
    wait_until("the get repairs it", || {
        object(&cluster.nodes[0], &["carts", "alice"]).0 == Some(0)
    });

    let (status, text) = object(&cluster.nodes[0], &["carts", "alice", "--type", "nothing"]);
    assert!(
        status == Some(1) && text.contains("no active bucket type \"nothing\""),
        "{text}"
    );
    assert_eq!(object(&cluster.nodes[0], &["carts", ""]).0, Some(2));
}

#[test]
#[ignore = "second tier: slow"]
fn a_slow_request_is_logged_with_the_node_that_it_waited_for() {
    let cluster = Cluster::of_three_with(&["slow_request_ms = 50"]);
    cluster.nodes[2].signal(Signal::STOP);
    let response = put(
        cluster.http(0),
        &format!("{PATH}?w=all&timeout=1000"),
        None,
        "milk",
    );
    assert_eq!(response.expect("answered").status, 503);
    let is_logged = |line: &str| {
        [
            "slow request",
            "key=\"carts/alice\"",
            "write to own disk",
            "write to n3",
            "(no answer)",
        ]
        .iter()
        .all(|words| line.contains(words))
    };
    wait_until("it is logged", || cluster.nodes[0].log().lines().any(is_logged));
    wait_until("a hint for n3 is shown", || {
        of_replicas(&cluster.nodes[0], "hints")[0] == json!(["n3"])
    });
    cluster.nodes[2].signal(Signal::CONT);
}

#[test]
fn keys_are_counted_also_after_a_restart_and_clocks_are_compared() {
    let mut cluster = Cluster::of_three_with(&["reap_after_ms = 0"]);
    for key in ["alice", "alice", "bob", "carol"] {
        let response = put(
            cluster.http(0),
            &format!("/buckets/carts/keys/{key}?w=all"),
            None,
            "milk",
        );
        assert_eq!(response.expect("answered").status, 204);
    }
    let read = get(cluster.http(0), PATH).expect("answered");
    assert_eq!(
        delete(cluster.http(0), PATH, read.vclock())
            .expect("answered")
            .status,
        204
    );
    let is_measured = |node: &Node| {
        let page = get(node.http, "/metrics").expect("answered").body;
        [
            "_keys 2.0\n",
            "_tombstones 1.0\n",
            "_clock_offset_seconds{peer=\"n2\"} ",
        ]
        .iter()
        .all(|sample| page.contains(&format!("\ncartwheel{sample}")))
    };
    wait_until("the commits are counted", || is_measured(&cluster.nodes[0]));
    cluster.nodes[0].kill();
    cluster.nodes[0].start();
    wait_until("the stored keys are counted", || is_measured(&cluster.nodes[0]));
}
