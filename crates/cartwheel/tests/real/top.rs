//! Tests `cartwheel top` on clusters that are small enough for exact results.

use std::process::Stdio;

use serde_json::{Value, json};

use crate::cluster::Cluster;
use crate::data_commands::{command_at, run, run_json};
use crate::http::{delete, get, put};

fn write(cluster: &Cluster, bucket: &str, key: &str, bytes: usize) {
    let path = format!("/buckets/{bucket}/keys/{key}?w=3");
    let response = put(cluster.http(0), &path, None, &"x".repeat(bytes));
    assert_eq!(response.expect("answered").status, 204);
}

fn assert_exact(sizes: &Value) {
    assert_eq!(
        (&sizes["is_sample"], &sizes["keys_read"]),
        (&json!(false), &json!(42))
    );
    let buckets = json!([
        { "type": "default", "bucket": "photos", "bytes": 14_000, "keys": 2 },
        { "type": "default", "bucket": "carts", "bytes": 4_000, "keys": 40 },
    ]);
    assert_eq!(sizes["buckets"], buckets);
    let keys = json!([
        { "type": "default", "bucket": "photos", "key": "twice", "bytes": 9_000, "has_siblings": true },
        { "type": "default", "bucket": "photos", "key": "once", "bytes": 5_000, "has_siblings": false },
    ]);
    assert_eq!(sizes["keys"], keys);
}

#[test]
#[ignore = "second tier: slow"]
fn sizes_are_exact_also_with_a_member_down_and_a_sample_says_so() {
    let mut cluster = Cluster::of_size(4, |_| String::new());
    for number in 0..40 {
        write(&cluster, "carts", &format!("cart-{number}"), 100);
    }
    for (key, bytes) in [
        ("once", 5_000),
        ("twice", 4_000),
        ("twice", 5_000),
        ("deleted", 99_000),
    ] {
        write(&cluster, "photos", key, bytes);
    }
    let deleted = delete(cluster.http(0), "/buckets/photos/keys/deleted?w=3", None);
    assert_eq!(deleted.expect("answered").status, 204);
    cluster.wait_until_drained();

    let top = ["top", "--rows", "2"];
    assert_exact(&run_json(&cluster.nodes[0], &top, 0)["sizes"]);

    cluster.nodes[3].kill();
    let report = run_json(&cluster.nodes[0], &top, 3);
    assert_exact(&report["sizes"]);
    assert_eq!(report["traffic"]["members"], json!(["n1", "n2", "n3"]));
    assert!(report["missing"]["n4"].is_string());

    cluster.nodes[1..3]
        .iter_mut()
        .for_each(crate::cluster::Node::kill);
    let (printed, _) = run(&cluster.nodes[0], &["top", "--seconds", "1"], 3);
    assert!(
        printed.starts_with("sizes: a SAMPLE of 75% of the ring"),
        "{printed}"
    );
    assert!(printed.contains("n2 is not included"), "{printed}");
}

#[test]
fn the_hottest_key_is_found_at_any_member_and_printed_safely() {
    let cluster = Cluster::of_three();
    let hostile = "a%1B%5B2J%0A%FF";
    write(&cluster, "carts", hostile, 1);

    let mut command = command_at(&cluster.nodes[0], &["top"]);
    let mut top = command.stdout(Stdio::piped()).spawn().expect("the binary");
    while top.try_wait().expect("a child").is_none() {
        for (node, key) in [(1, hostile), (2, hostile), (1, hostile), (0, "warm")] {
            get(cluster.http(node), &format!("/buckets/carts/keys/{key}")).expect("answered");
        }
    }

    let output = top.wait_with_output().expect("its output");
    let printed = String::from_utf8(output.stdout).expect("UTF-8");
    let (_, hot) = printed.split_once("hottest keys\n").expect("a table");
    let rows = Vec::from_iter(hot.lines());
    assert!(rows[0].ends_with(r" 0  carts a\x1b[2J\n\xff"), "{printed}");
    assert!(rows[1].ends_with(" 0  carts warm"), "{printed}");
    assert!(!printed.contains('\x1b'));

    let later = run_json(&cluster.nodes[0], &["top", "--seconds", "1"], 0);
    assert_eq!(later["traffic"]["requests"], 0);
    for query in ["seconds=0", "seconds=301", "rows=x", "other=1"] {
        let response = get(cluster.http(0), &format!("/top?{query}")).expect("answered");
        assert_eq!(response.status, 400, "{query}");
    }
}
