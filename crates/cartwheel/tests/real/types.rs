//! Tests bucket types that `cartwheel admin` creates and activates.

use std::process::Output;

use serde_json::Value;

use crate::cluster::{Cluster, Node, cartwheel, wait_until};
use crate::http::{get, put, send};

impl Node {
    /// Returns whether the command succeeded, and its output.
    pub fn admin(&self, words: &[&str]) -> (bool, String) {
        let url = format!("http://{}", self.http);
        let Output {
            status,
            stdout,
            stderr,
        } = cartwheel()
            .arg("admin")
            .args(words)
            .args(["--node", &url])
            .output()
            .expect("the binary");
        let output = [stdout, stderr].concat();
        (status.success(), String::from_utf8(output).expect("text"))
    }

    fn props(&self, path: &str) -> Value {
        let response = get(self.http, path).expect("the node is running");
        serde_json::from_str::<Value>(&response.body)
            .map(|body| body["props"].clone())
            .unwrap_or_default()
    }
}

const KEY: &str = "/types/carts/buckets/b/keys/k";

#[test]
#[ignore = "second tier: slow"]
fn bucket_types_survive_restarts_and_reach_all_nodes_including_new_ones() {
    let mut cluster = Cluster::of_three();
    let [n1, n2, n3] = cluster.nodes.as_slice() else {
        panic!("the cluster has three nodes")
    };
    assert_eq!(
        get(n1.http, KEY).expect("answered").body,
        "Unknown bucket type: carts"
    );
    let (created, output) = n1.admin(&[
        "bucket-type",
        "create",
        "carts",
        r#"{"props":{"n_val":2,"shop":{"open":true}}}"#,
    ]);
    assert!(created, "{output}");
    wait_until("n2 knows the type", || {
        n2.admin(&["bucket-type", "status", "carts"])
            .1
            .contains("may be activated")
    });
    assert_eq!(
        put(n2.http, KEY, None, "bread").expect("answered").status,
        404,
        "created only"
    );
    assert!(n2.admin(&["bucket-type", "activate", "carts"]).0);
    assert_eq!(put(n2.http, KEY, None, "bread").expect("answered").status, 204);
    for node in [n1, n3] {
        wait_until("the node serves the type", || {
            get(node.http, KEY).is_ok_and(|response| response.body == "bread")
        });
        let props = node.props("/types/carts/props");
        assert_eq!(
            (&props["n_val"], &props["active"]),
            (&2.into(), &true.into()),
            "{props}"
        );
        assert_eq!(props["shop"]["open"], true);
    }
    let own = send(
        n3.http,
        "PUT",
        "/types/carts/buckets/b/props",
        &[("Content-Type", "application/json")],
        r#"{"props":{"r":"one"}}"#,
    );
    assert_eq!(own.expect("answered").status, 204);
    assert!(
        n3.admin(&["bucket-type", "update", "carts", r#"{"props":{"w":"all"}}"#])
            .0
    );
    for node in [n1, n2] {
        wait_until("the node has the new properties", || {
            let props = node.props("/types/carts/buckets/b/props");
            (&props["r"], &props["w"], &props["n_val"]) == (&"one".into(), &"all".into(), &2.into())
        });
    }

    assert_type_survives_restarts(&mut cluster);

    cluster.start_new_node("n4");
    cluster.commit_changes(0, &[&["join", "n4"]]);
    let n4 = &cluster.nodes[3];
    assert_eq!(
        n4.admin(&["bucket-type", "list"]),
        (true, "default (active)\ncarts (active)\n".to_owned())
    );
    assert_eq!(get(n4.http, KEY).expect("answered").body, "bread");
}

fn assert_type_survives_restarts(cluster: &mut Cluster) {
    // One node is killed, and two are stopped cleanly. After the restart, all three nodes must know the type.
    // The last command returned when the disk of n3 had stored the update. The killed node may not have
    // stored it yet, and then receives it again.
    cluster.nodes[0].kill();
    cluster.nodes[1].terminate();
    cluster.nodes[2].terminate();
    cluster.nodes.iter_mut().for_each(Node::spawn);
    cluster.nodes.iter_mut().for_each(Node::wait_until_ready);
    for node in &cluster.nodes {
        wait_until("the value is there", || {
            get(node.http, KEY).is_ok_and(|response| response.body == "bread")
        });
        wait_until("the properties are there", || {
            node.props("/types/carts/buckets/b/props")["w"] == "all"
        });
    }
}

#[test]
#[ignore = "second tier: slow"]
fn with_riaks_defaults_only_buckets_with_a_type_return_siblings() {
    let cluster = Cluster::of_three_with(&["riak_defaults = true"]);
    let n1 = &cluster.nodes[0];
    n1.wait_until_logged("riak_defaults: an untyped bucket shows only one of several concurrent writes");
    assert!(n1.admin(&["bucket-type", "create", "plain"]).0);
    assert!(n1.admin(&["bucket-type", "activate", "plain"]).0);
    for (path, status) in [("/buckets/b/keys/k", 200), ("/types/plain/buckets/b/keys/k", 300)] {
        for value in ["bread", "eggs"] {
            assert_eq!(
                put(n1.http, path, None, value).expect("answered").status,
                204,
                "{path}"
            );
        }
        assert_eq!(get(n1.http, path).expect("answered").status, status, "{path}");
    }
    let untyped = n1.props("/buckets/b/props");
    assert_eq!(
        (&untyped["allow_mult"], &untyped["dvv_enabled"]),
        (&false.into(), &false.into())
    );
    let typed = n1.props("/types/plain/buckets/b/props");
    assert_eq!(
        (&typed["allow_mult"], &typed["dvv_enabled"]),
        (&true.into(), &true.into())
    );
}

#[test]
#[ignore = "second tier: slow"]
fn commands_print_the_same_output_as_in_riak() {
    let cluster = Cluster::of_three();
    let n1 = &cluster.nodes[0];
    for (words, expected_success, expected_output) in [
        (
            &["create", "maps", r#"{"props":{"datatype":"map"}}"#][..],
            true,
            "maps created\n",
        ),
        (
            &["status", "maps"],
            true,
            "maps has been created and may be activated\n",
        ),
        (&["activate", "maps"], true, "maps has been activated\n"),
        (&["status", "maps"], true, "datatype: map\n"),
        (
            &["status", "maps"],
            true,
            "chash_keyfun: {riak_core_util,chash_std_keyfun}\n",
        ),
        (
            &["create", "maps", r#"{"props":{}}"#],
            false,
            "Error creating bucket type maps:\nalready_active",
        ),
        (
            &["update", "maps", r#"{"props":{"datatype":"set"}}"#],
            false,
            "[{datatype,\"set not supported for bucket datatype property\"}]",
        ),
        (
            &["update", "maps", r#"{"n_val":3}"#],
            false,
            "Cannot update bucket type maps: no props field found in json",
        ),
        (
            &[
                "update",
                "maps",
                r#"{"props":{"precommit":[{"mod":"m","fun":"f"}]}}"#,
            ],
            false,
            "Erlang functions",
        ),
        (
            &["create", "sets", "datatype=set"],
            false,
            "Cannot create bucket type sets: invalid json",
        ),
        (
            &["activate", "sets"],
            false,
            "Error activating bucket type sets:\nundefined",
        ),
        (&["status", "sets"], false, "sets is not an existing bucket type"),
        (&["create", "default"], false, "default_type"),
        (&["list"], true, "default (active)\nmaps (active)\n"),
    ] {
        let (succeeded, output) = n1.admin(&[&["bucket-type"], words].concat());
        assert_eq!(succeeded, expected_success, "{words:?}: {output}");
        assert!(
            output.contains(expected_output),
            "{words:?}: {output:?} should say {expected_output:?}"
        );
    }
    assert_status_and_cluster_commands(n1);
}

fn assert_status_and_cluster_commands(n1: &Node) {
    let (succeeded, status) = n1.admin(&["status"]);
    assert!(succeeded && status.contains("riak_kv_version : "), "{status}");
    let (succeeded, members) = n1.admin(&["member-status"]);
    assert!(
        succeeded && ["n1", "n2", "n3"].iter().all(|name| members.contains(name)),
        "{members}"
    );
    assert!(n1.admin(&["cluster", "leave", "n3"]).0);
    assert!(
        n1.admin(&["cluster", "plan"])
            .1
            .contains("2 members would be left")
    );
    assert!(n1.admin(&["cluster", "clear"]).0);
}

/// A client would accept a 404 as final instead of trying another node.
#[test]
fn a_node_that_has_not_heard_from_its_cluster_does_not_deny_a_type() {
    let mut cluster = Cluster::of_three();
    cluster.nodes.iter_mut().for_each(Node::kill);
    cluster.nodes[0].lose_disk();
    cluster.nodes[0].spawn();
    let http = cluster.http(0);
    wait_until("n1 waits", || {
        get(http, "/ready").is_ok_and(|ready| !ready.body.contains("degraded"))
    });
    for path in ["/types/counters/buckets/b/datatypes/k", "/types/counters/props"] {
        assert_eq!(get(http, path).expect("answered").status, 503, "{path}");
    }
}
