//! Tests that an export which reads ranges has what gets return, whatever happens to the cluster meanwhile.

use std::fs;
use std::io::{BufRead, BufReader};
use std::process::Stdio;

use serde_json::{Value, json};

use crate::cluster::Cluster;
use crate::data_commands::{command_at, run, run_json, set_props};
use crate::export::{in_parallel, path_in};
use crate::http::send;
use crate::plain_data::{contents, sorted_lines};

/// Enough for several chunks.
const LARGE_KEYS: usize = 100;
const LARGE_BYTES: usize = 300_000;

fn listed(cluster: &Cluster) -> Vec<String> {
    sorted_lines(
        &run(
            &cluster.nodes[0],
            &["export", "-", "--format", "jsonl", "--sorted"],
            0,
        )
        .0,
    )
}

fn put(cluster: &Cluster, path: &str, value: &str) {
    let response = send(
        cluster.http(0),
        "PUT",
        path,
        &[("Content-Type", "text/plain")],
        value,
    );
    assert_eq!(response.expect("answered").status, 204);
}

/// Starts an export, calls `disturb` after its first line, and checks that each key arrives once.
fn assert_complete_despite(disturb: impl FnOnce(&mut Cluster)) {
    let mut cluster = Cluster::of_three();
    let value = "v".repeat(LARGE_BYTES);
    in_parallel(LARGE_KEYS, |number| {
        put(
            &cluster,
            &format!("/buckets/b{}/keys/{number}?w=all&timeout=30000", number % 7),
            &value,
        );
    });

    let mut export = command_at(&cluster.nodes[0], &["export", "-", "--format", "jsonl"]);
    let mut export = export.stdout(Stdio::piped()).spawn().expect("the binary");
    let mut lines = BufReader::new(export.stdout.take().expect("a pipe")).lines();
    let first = lines.next();
    disturb(&mut cluster);

    let mut keys = Vec::new();
    for line in first.into_iter().chain(lines) {
        let row: Value = serde_json::from_str(&line.expect("a line")).expect("JSON");
        keys.push(
            row["key"]
                .as_str()
                .expect("a key")
                .parse::<usize>()
                .expect("a number"),
        );
    }
    keys.sort_unstable();
    assert_eq!(keys, Vec::from_iter(0..LARGE_KEYS));
    assert!(export.wait().expect("ended").success());
}

#[test]
fn ranges_have_what_listings_and_gets_find() {
    let cluster = Cluster::of_three();
    let node = &cluster.nodes[0];
    set_props(node, "latest", &json!({ "allow_mult": false }));
    for bucket in ["latest", "siblings"] {
        put(&cluster, &format!("/buckets/{bucket}/keys/k"), "one");
        put(&cluster, &format!("/buckets/{bucket}/keys/k"), "two");
    }
    put(&cluster, "/buckets/b/keys/deleted", "gone");
    run(node, &["delete", "b", "deleted"], 0);
    assert_eq!(contents(node).len(), 3);
    assert_eq!(contents(node), listed(&cluster));

    // A majority of three homes would miss some of these keys.
    set_props(node, "single", &json!({ "n_val": 1 }));
    in_parallel(30, |number| {
        put(&cluster, &format!("/buckets/single/keys/{number}"), "v");
    });
    assert_eq!(contents(node).len(), 33);
    assert_eq!(contents(node), listed(&cluster));
}

#[test]
#[ignore = "second tier: slow"]
fn an_export_outlasts_the_crash_of_a_member() {
    assert_complete_despite(|cluster| cluster.nodes[1].kill());
}

#[test]
#[ignore = "second tier: slow"]
fn an_export_outlasts_a_join_that_moves_its_records() {
    assert_complete_despite(|cluster| {
        cluster.start_new_node("n4");
        cluster.commit_changes(0, &[&["join", "n4"]]);
        cluster.wait_until_quiet();
    });
}

#[test]
fn a_doubtful_export_keeps_the_good_file_that_it_replaces() {
    let mut cluster = Cluster::of_three();
    let file = path_in(&cluster, "shop.jsonl");
    put(&cluster, "/buckets/b/keys/k?w=all", "v");
    run(&cluster.nodes[0], &["export", &file], 0);
    let good = fs::read(&file).expect("written");

    cluster.nodes[2].kill();
    let node = &cluster.nodes[0];
    let report = run_json(node, &["export", &file], 3);
    assert_eq!(
        fs::read(report["previous"].as_str().expect("a path")).expect("kept"),
        good
    );
    assert_eq!(run_json(node, &["export", &file], 3)["previous"], Value::Null);
    assert!(
        run(node, &["import", &file], 0)
            .1
            .contains("the file may lack keys: n3 did not report")
    );
}
