//! Tests what a node says while most homes are down.

use cartwheel_riak::pb::message::{RpbListKeysReq, RpbListKeysResp};
use serde_json::json;

use crate::cluster::{Cluster, Node, cartwheel, wait_until};
use crate::data_commands::{create_type, run, run_json};
use crate::http::{get, put};
use crate::listings::{json_at, list_keys, objects, read_stream};
use crate::pb::{Client, three_nodes};

const WHOLE: [&str; 3] = [
    "/buckets?buckets=true",
    "/buckets/b/keys?keys=true",
    "/buckets/b/index/$bucket/_?max_results=5",
];
const STREAMED: [&str; 3] = [
    "/buckets?buckets=stream",
    "/buckets/b/keys?keys=stream",
    "/buckets/b/index/$bucket/_?stream=true",
];

fn assert_marked_over_http(node: &Node, is_partial: bool) {
    for path in WHOLE {
        assert_eq!(
            json_at(node.http, &format!("{path}&pr=1")).get("partial"),
            is_partial.then_some(&json!(true)),
            "{path}"
        );
    }
    for path in STREAMED {
        let parts = objects(&get(node.http, &format!("{path}&pr=1")).expect("answered"));
        assert_eq!(
            parts.iter().any(|part| part["partial"] == true),
            is_partial,
            "{path}"
        );
        let has_list = |part: &serde_json::Value| part["keys"].is_array() || part["buckets"].is_array();
        assert!(
            parts.iter().all(has_list),
            "Riak's clients need a list in each part: {parts:?}"
        );
    }
    for path in WHOLE.into_iter().chain(STREAMED) {
        let response = get(node.http, &format!("{path}&pr=1")).expect("answered");
        assert_eq!(
            response.header("x-cartwheel-partial"),
            is_partial.then_some("true"),
            "{path}"
        );
    }
}

#[test]
fn a_listing_without_a_majority_fails_unless_it_asks_for_less() {
    let (mut cluster, pb) = three_nodes();
    assert_eq!(
        put(cluster.http(2), "/buckets/b/keys/k?w=all", None, "v")
            .expect("answered")
            .status,
        204
    );
    let mut client = Client::connect(pb[2]);
    let mut mark = |return_partial| {
        let request = RpbListKeysReq {
            return_partial,
            pr: Some(1),
            ..list_keys("b")
        };
        read_stream(&mut client, &request, RpbListKeysResp::done)
            .pop()
            .expect("a part")
            .partial
    };

    cluster.nodes[0].kill();
    assert_marked_over_http(&cluster.nodes[2], false);
    assert_eq!(mark(Some(true)), None);
    run(&cluster.nodes[2], &["keys", "b"], 0);

    cluster.nodes[1].kill();
    let node = &cluster.nodes[2];
    assert_marked_over_http(node, true);
    assert_eq!(mark(Some(true)), Some(true));
    assert_eq!(mark(None), None, "some Riak clients reject unknown fields");

    for path in WHOLE.into_iter().chain(STREAMED) {
        let response = get(node.http, path).expect("answered");
        assert!(
            response.status == 503 && response.body.contains("insufficient_vnodes_available"),
            "{path}: {response:?}"
        );
    }
    let error = client
        .ask::<RpbListKeysResp>(&list_keys("b"))
        .expect_err("too few homes");
    assert!(error.contains("insufficient_vnodes_available"), "{error}");
}

#[test]
#[ignore = "second tier: slow"]
fn commands_without_a_majority_fail_unless_they_allow_a_partial_result() {
    let mut cluster = Cluster::of_three();
    let file = cluster.nodes[2].dir().join("export.jsonl").display().to_string();
    run(&cluster.nodes[2], &["put", "b", "k", "v", "-w", "all"], 0);
    cluster.nodes[..2].iter_mut().for_each(Node::kill);
    let node = &cluster.nodes[2];

    let commands = [
        (&["keys", "b"][..], "k"),
        (&["bucket", "list"], "b"),
        (&["bucket", "size", "b"], "b has 1 key"),
        (&["bucket", "delete", "other", "--yes"], "kept its properties"),
        (&["export", &file], "exported 1 key"),
    ];
    // Each retries for some seconds.
    std::thread::scope(|scope| {
        for (words, _) in commands {
            scope.spawn(move || {
                let (printed, error) = run(node, words, 1);
                assert!(
                    printed.is_empty() && error.contains("add --allow-partial"),
                    "{words:?}: {error}"
                );
            });
        }

        let all = format!("{},{},{}", cluster.http(2), cluster.http(0), cluster.http(1));
        let output = cartwheel().args(["keys", "b", "--node", &all]).output();
        let error = String::from_utf8(output.expect("the binary").stderr).expect("text");
        assert!(error.contains("add --allow-partial"), "{error}");
    });
    assert!(!std::path::Path::new(&file).exists());

    for (words, expected) in commands {
        let (printed, warning) = run(node, &[words, &["--allow-partial"]].concat(), 3);
        assert!(printed.contains(expected), "{words:?}: {printed}");
        assert!(warning.contains("the listing is partial"), "{words:?}: {warning}");
        assert!(!warning.contains("there is no bucket"), "{words:?}: {warning}");
    }
    assert_eq!(
        run_json(node, &["bucket", "size", "b", "--allow-partial"], 3)["partial"],
        true
    );
}

#[test]
fn a_bucket_is_not_deleted_while_a_silent_member_may_hold_keys_for_others() {
    let delete = ["bucket", "delete", "b", "--yes"];
    for (members, status) in [(3, 0), (4, 1)] {
        let mut cluster = Cluster::of_size(members, |_| String::new());
        run(&cluster.nodes[0], &["put", "b", "k", "v", "-w", "all"], 0);
        cluster.nodes[2].kill();
        let node = &cluster.nodes[0];

        let (_, error) = run(node, &delete, status);
        if status == 1 {
            assert!(
                error.contains("n3 did not report") && error.contains("--allow-partial"),
                "{error}"
            );
            assert_eq!(run(node, &["keys", "b"], 0).0, "k\n");
            run(node, &[&delete[..], &["--allow-partial"]].concat(), 3);
        }
        assert_eq!(run(node, &["keys", "b"], 0).0, "");
    }
}

#[test]
fn a_name_that_cannot_be_looked_up_is_not_reported_as_an_empty_bucket() {
    let mut cluster = Cluster::of_three();
    create_type(&cluster, "lone", &json!({ "n_val": 1 }));
    run(&cluster.nodes[0], &["put", "b", "k", "v", "--type", "lone"], 0);
    cluster.nodes[2].kill();

    for words in [&["keys", "lone/b"][..], &["bucket", "size", "lone/b"]] {
        let (printed, error) = run(&cluster.nodes[0], words, 1);
        assert!(
            printed.is_empty() && error.contains("the lookup failed"),
            "{error}"
        );
    }
}

#[test]
fn a_member_on_a_new_disk_says_that_it_waits_and_invents_no_properties() {
    let mut cluster = Cluster::of_three_with(&["request_timeout_ms = 1000"]);
    cluster.nodes.iter_mut().for_each(Node::kill);
    let node = &mut cluster.nodes[0];
    node.lose_disk();
    node.spawn();
    wait_until("the store is open", || {
        get(node.http, "/cartwheel/status").is_ok_and(|page| page.status == 200)
    });

    for path in [
        "/buckets/b/keys/k",
        "/buckets/b/keys?keys=true",
        "/buckets/b/props",
        "/cartwheel/types",
    ] {
        let response = get(node.http, path).expect("answered");
        assert!(
            response.status == 503 && response.body.contains("waiting for its peers"),
            "{path}: {response:?}"
        );
    }
}
