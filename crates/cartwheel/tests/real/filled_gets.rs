//! Tests callers of sloppy reads, where only one primary replica is up and an empty fallback completes the
//! quorum.

use cartwheel_client::{Client, Error};
use serde_json::json;

use crate::cluster::{Cluster, Node, free_address};
use crate::data_commands::{create_type, run, run_json, set_props};
use crate::http;

#[test]
#[ignore = "second tier: slow"]
fn a_sloppy_read_is_reported_and_is_not_used_for_a_delete() {
    let pb = free_address();
    let lines = |index| {
        format!(
            "request_timeout_ms = 1500\npb = \"{}\"",
            if index == 0 { pb } else { free_address() }
        )
    };
    let mut cluster = Cluster::of_size(4, lines);
    set_props(&cluster.nodes[0], "single", &json!({ "allow_mult": false }));
    create_type(&cluster, "sets", &json!({ "datatype": "set" }));
    cluster.wait_until_drained();
    cluster.nodes[2].kill();
    cluster.nodes[3].kill();
    let node = &cluster.nodes[0];
    let [key, single, set] = [
        "/buckets/b/keys",
        "/buckets/single/keys",
        "/types/sets/buckets/b/datatypes",
    ]
    .map(|path| {
        let has_one_home = |key: &String| {
            http::get(node.http, &format!("{path}/{key}"))
                .expect("answered")
                .header("x-cartwheel-homes")
                == Some("1")
        };
        (0..50)
            .map(|number| format!("k{number}"))
            .find(has_one_home)
            .expect("a sloppy read")
    });

    assert_commands_and_http_refuse_writes(node, &key);

    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .expect("a runtime");
    runtime.block_on(async {
        let client = Client::builder()
            .attempts(1)
            .build([pb.to_string()])
            .expect("settings");
        let bucket = client.bucket("b");
        let mut set = client.bucket_type("sets").bucket("b").set(set);
        assert_eq!(
            bucket.get(key.clone()).await.expect("a sloppy read").homes,
            Some(1)
        );
        assert_eq!(set.fetch().await.expect("a sloppy read"), None);
        assert_eq!(set.homes(), Some(1));
        for result in [
            bucket.delete(key.clone()).await,
            client
                .bucket("single")
                .update_json(single.clone(), |_: Vec<u8>| 1)
                .await
                .map(drop),
            client.bucket("single").update(single, |_| "v").await.map(drop),
            set.remove("x").store().await.map(drop),
        ] {
            assert!(
                matches!(result, Err(Error::QuorumUnmet { .. } | Error::TimedOut { .. })),
                "{result:?}"
            );
        }
        bucket
            .update(key, |_| "v")
            .await
            .expect("a missed value would stay as a sibling");
    });
}

fn assert_commands_and_http_refuse_writes(node: &Node, key: &str) {
    assert_eq!(run_json(node, &["get", "b", key], 3)["homes"], 1);
    assert!(
        run(node, &["delete", "b", key], 1)
            .1
            .contains("nothing was deleted")
    );
    assert!(
        run(node, &["put", "b", key, "v"], 1)
            .1
            .contains("nothing was written. With --blind")
    );
    let path = format!("/buckets/b/keys/{key}");
    assert_eq!(
        http::delete(node.http, &path, None).expect("answered").status,
        503
    );
    let unless_tagged = [("Content-Type", "text/plain"), ("If-None-Match", "\"tag\"")];
    assert_eq!(
        http::send(node.http, "PUT", &path, &unless_tagged, "v")
            .expect("answered")
            .status,
        503
    );
}
