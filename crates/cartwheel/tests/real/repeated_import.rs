//! Kills the node of an import at drawn moments, and repeats the import at another.

use std::collections::BTreeSet;
use std::fs;
use std::process::Stdio;
use std::thread::sleep;
use std::time::Instant;

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};
use serde_json::{Value, json};

use crate::cluster::{Cluster, Node, wait_until, wait_until_all_are_connected};
use crate::data_commands::{JSON, command_at, create_type, run};
use crate::export::path_in;
use crate::http::{get, send};

const KEYS: usize = 20;

fn cluster(lines: &[&str]) -> Cluster {
    let cluster = Cluster::of_three_with(lines);
    for kind in ["counter", "set", "gset", "map", "hll"] {
        create_type(&cluster, kind, &json!({ "datatype": kind }));
    }
    create_type(
        &cluster,
        "lww",
        &json!({ "allow_mult": false, "last_write_wins": true }),
    );
    cluster
}

/// Returns rows of every kind, whose values differ in each `edition`.
fn rows(bucket: &str, edition: u64) -> Vec<Value> {
    let word = format!("v{edition}");
    let mut kinds = vec![
        json!({ "bucket_type": "default", "value": word }),
        json!({ "bucket_type": "lww", "value": word }),
        json!({ "bucket_type": "counter", "value": 100 * edition }),
        json!({ "bucket_type": "set", "value": ["a", word] }),
        json!({ "bucket_type": "gset", "value": Vec::from_iter((1..=edition).map(|number| number.to_string())) }),
        json!({ "bucket_type": "map", "value": { "a_counter": edition, "b_register": word, "c_set": [word] } }),
        json!({ "bucket_type": "hll", "value": 1, "details": { "registers": "AQAAAAAAAAAAAAAAAAAAAA==" } }),
    ];
    kinds.extend(["x", "y"].map(
        |value| json!({ "bucket_type": "default", "value": format!("{value}{edition}"), "siblings": 2 }),
    ));

    let mut rows = Vec::new();
    for key in 0..KEYS {
        for mut row in kinds.clone() {
            row["bucket"] = json!(bucket);
            row["key"] = json!(format!("k{key}-{}", row["siblings"]));
            rows.push(row);
        }
    }
    rows
}

fn write_rows(file: &str, rows: &[Value]) {
    fs::write(file, String::from_iter(rows.iter().map(|row| format!("{row}\n")))).unwrap();
}

fn path_of(row: &Value) -> String {
    let [kind, bucket, key] = ["bucket_type", "bucket", "key"].map(|name| row[name].as_str().unwrap());
    let resource = if matches!(kind, "default" | "lww") {
        "keys"
    } else {
        "datatypes"
    };
    format!("/types/{kind}/buckets/{bucket}/{resource}/{key}")
}

/// Reads from all homes, so that a write which only one has shows too.
fn assert_has(node: &Node, rows: &[Value], when: &str) {
    for own in rows.chunk_by(|one, next| path_of(one) == path_of(next)) {
        let path = path_of(&own[0]);
        let is_data_type = path.contains("/datatypes/");
        let accept = if is_data_type {
            "application/json"
        } else {
            "multipart/mixed, */*;q=0.5"
        };
        let response = send(
            node.http,
            "GET",
            &format!("{path}?r=all"),
            &[("Accept", accept)],
            "",
        )
        .unwrap();
        let mut found = if is_data_type {
            vec![serde_json::from_str::<Value>(&response.body).unwrap()["value"].clone()]
        } else {
            response.values().into_iter().map(Value::from).collect()
        };
        found.sort_by_key(Value::to_string);
        assert_eq!(
            found,
            Vec::from_iter(own.iter().map(|row| row["value"].clone())),
            "{path}, {when}"
        );
    }
}

/// Imports `file` at the first node, while it is the only one that can store anything, and then kills it.
#[cfg(target_os = "linux")]
fn leave_writes_on_one_node(cluster: &mut Cluster, file: &str) {
    for node in &cluster.nodes[1..] {
        node.limit_files(Some(0));
    }
    run(&cluster.nodes[0], &["import", file], 1);
    cluster.nodes[0].kill();
    for node in &mut cluster.nodes[1..] {
        node.kill();
        node.start();
    }
}

fn repeat_elsewhere(cluster: &Cluster, file: &str) {
    wait_until("the import succeeds", || {
        command_at(&cluster.nodes[1], &["import", file])
            .output()
            .unwrap()
            .status
            .success()
    });
}

fn bring_back(cluster: &mut Cluster) {
    cluster.nodes[0].start();
    wait_until_all_are_connected(&cluster.nodes);
}

#[test]
#[ignore = "second tier: slow"]
#[cfg(target_os = "linux")]
fn writes_that_only_a_dead_node_has_count_once() {
    let mut cluster = cluster(&["request_timeout_ms = 1500"]);
    let file = path_in(&cluster, "rows.jsonl");
    for edition in [1, 2] {
        let mut rows = rows("b", edition);
        write_rows(&file, &rows);
        leave_writes_on_one_node(&mut cluster, &file);
        repeat_elsewhere(&cluster, &file);

        // The hidden write must not undo what a client does meanwhile.
        let set = rows.iter_mut().find(|row| row["bucket_type"] == "set").unwrap();
        let node = &cluster.nodes[1];
        let read: Value = serde_json::from_str(&get(node.http, &path_of(set)).unwrap().body).unwrap();
        let remove = json!({ "remove": format!("v{edition}"), "context": read["context"] }).to_string();
        assert_eq!(
            send(node.http, "POST", &path_of(set), &[JSON], &remove)
                .unwrap()
                .status,
            204
        );
        set["value"] = json!(["a"]);

        bring_back(&mut cluster);
        assert_has(&cluster.nodes[1], &rows, &format!("edition {edition}"));
    }
}

#[test]
#[ignore = "second tier: slow"]
fn the_same_file_is_imported_again_after_its_keys_were_reaped() {
    let cluster = cluster(&[
        "request_timeout_ms = 2000",
        "reap_after_ms = 2000",
        "tombstone_retention_ms = 0",
    ]);
    let node = &cluster.nodes[0];
    let file = path_in(&cluster, "rows.jsonl");
    let rows = &rows("b", 1)[..9];
    write_rows(&file, rows);
    for round in 0..3 {
        run(node, &["import", &file], 0);
        assert_has(node, rows, &format!("round {round}"));
        let paths = BTreeSet::from_iter(rows.iter().map(|row| path_of(row).replace("datatypes", "keys")));
        for path in &paths {
            assert_eq!(crate::http::delete(node.http, path, None).unwrap().status, 204);
        }
        for path in &paths {
            wait_until("the tombstone is reaped", || {
                get(node.http, &format!("{path}?r=all"))
                    .unwrap()
                    .vclock()
                    .is_none()
            });
        }
    }
}

#[test]
#[ignore = "second tier: slow"]
fn an_import_that_is_killed_at_a_drawn_moment_can_be_repeated() {
    let mut random = ChaCha8Rng::seed_from_u64(135);
    let mut cluster = cluster(&[]);
    let [plain, export] = ["rows.jsonl", "export.jsonl"].map(|name| path_in(&cluster, name));
    let source = self::cluster(&[]);

    for round in 0..12 {
        let bucket = format!("b{}", round / 2);
        let is_export = round / 2 % 3 == 2;
        let rows = rows(&bucket, 1 + round % 2);
        write_rows(&plain, &rows);
        let began = Instant::now();
        run(&source.nodes[0], &["import", &plain], 0);
        let moment = began.elapsed() * (random.next_u32() % 100) / 100;
        let file = if is_export {
            run(&source.nodes[0], &["export", &export, "--force"], 0);
            &export
        } else {
            &plain
        };

        let mut first = command_at(&cluster.nodes[0], &["import", file]);
        let mut first = first.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
        sleep(moment);
        cluster.nodes[0].kill();
        _ = first.kill();
        first.wait().unwrap();

        repeat_elsewhere(&cluster, file);
        bring_back(&mut cluster);
        assert_has(
            &cluster.nodes[1],
            &rows,
            &format!("round {round}, killed after {moment:?}"),
        );
    }
}
