//! Repeatedly updates and deletes the same keys on real nodes, with one node down for part of the time.
//!
//! `CARTWHEEL_ROUNDS` sets the number of rounds.

use serde_json::{Value, json};

use crate::cluster::{Cluster, cartwheel};
use crate::data_types::{create_types, json, update};
use crate::http::{delete, get, put};

/// The bucket type of each key, starting with the plain value's.
const TYPES: [&str; 5] = ["default", "sets", "counters", "maps", "gsets"];

fn path(bucket_type: &str, api: &str) -> String {
    format!("/types/{bucket_type}/buckets/reused/{api}/key")
}

/// Writes the content of `round` at the node `writer`, and checks that the key has nothing else.
fn write(cluster: &Cluster, bucket_type: &str, round: u64, writer: usize) {
    let text = round.to_string();
    let (change, expected) = match bucket_type {
        "sets" | "gsets" => (json!({ "add": text }), json!([text])),
        "counters" => (json!(round), json!(round)),
        "maps" => {
            let fields = json!({ "n_counter": round, "name_register": text });
            (json!({ "update": fields }), fields)
        }
        _ => {
            let path = path(bucket_type, "keys");
            let deleted = get(cluster.http(writer), &path).expect("answered");
            assert_eq!(deleted.status, 404, "round {round}: {deleted:?}");
            assert_eq!(
                put(cluster.http(writer), &path, deleted.vclock(), &text)
                    .expect("answered")
                    .status,
                204
            );
            return assert_eq!(get(cluster.http(0), &path).expect("answered").body, text);
        }
    };
    let path = path(bucket_type, "datatypes");
    assert_eq!(
        update(cluster, writer, &path, None, &change.to_string())
            .expect("answered")
            .status,
        204
    );
    let shown = json(&get(cluster.http(0), &path).expect("answered"));
    assert_eq!(shown["value"], expected, "{bucket_type} in round {round}");
}

/// Returns the length of the key's versions in an export.
fn stored_size(cluster: &Cluster, bucket_type: &str) -> usize {
    let dir = tempfile::tempdir().expect("a directory");
    let file = dir.path().join("export");
    let mut export = cartwheel();
    export
        .arg("export")
        .arg(&file)
        .args(["--type", bucket_type, "--bucket", "reused"]);
    let done = export
        .args(["--node", &format!("http://{}", cluster.http(0))])
        .output()
        .expect("the binary");
    assert!(done.status.success(), "{done:?}");
    let lines = std::fs::read_to_string(file).expect("written");
    let versions = |line| {
        Some(
            serde_json::from_str::<Value>(line).ok()?["versions"]
                .as_str()?
                .len(),
        )
    };
    lines.lines().find_map(versions).expect("the key is exported")
}

#[test]
#[ignore = "second tier: slow"]
#[expect(
    clippy::print_stderr,
    reason = "the sizes are a result of a run with many rounds"
)]
fn keys_that_are_changed_and_deleted_in_turn_neither_return_nor_grow() {
    let rounds = std::env::var("CARTWHEEL_ROUNDS").map_or(120, |text| text.parse().expect("a number"));
    let mut cluster = Cluster::of_three();
    create_types(&cluster, &["set", "counter", "map", "gset"]);
    let mut sizes = Vec::new();
    for round in 1..=rounds {
        let away = rounds / 3..2 * rounds / 3;
        let nodes = if away.contains(&round) { 2 } else { 3 };
        if round == away.end {
            cluster.nodes[2].start();
        }
        // The returning node coordinates the first updates, before its hints can arrive.
        let writer = (round + 2 * away.end + 2) as usize % nodes;
        TYPES
            .iter()
            .for_each(|bucket_type| write(&cluster, bucket_type, round, writer));
        if [10, rounds].contains(&round) {
            sizes.push(TYPES.map(|bucket_type| stored_size(&cluster, bucket_type)));
        }
        if round + 1 == away.start {
            cluster.nodes[2].kill();
        }
        for bucket_type in TYPES {
            let deleted = delete(cluster.http(round as usize % 2), &path(bucket_type, "keys"), None);
            assert_eq!(deleted.expect("answered").status, 204);
        }
    }
    for (index, bucket_type) in TYPES.iter().enumerate() {
        assert!(sizes[1][index] <= 2 * sizes[0][index], "{bucket_type}: {sizes:?}");
    }
    eprintln!("sizes of {TYPES:?} in an export, after 10 and {rounds} rounds: {sizes:?}");
}
