//! Tests undoing a bad deploy from a backup.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener};
use std::ops::Range;
use std::time::SystemTime;

use serde_json::{Value, json};

use crate::cluster::Cluster;
use crate::data_commands::{JSON, create_type, run, run_json, set_props};
use crate::export::{TYPES, in_parallel, path_in};
use crate::http::{get, put, send};
use crate::plain_data::contents;

pub fn now() -> String {
    humantime::format_rfc3339_micros(SystemTime::now()).to_string()
}

fn path(key: usize) -> String {
    format!("/buckets/{}/keys/{key}", ["siblings", "one", "lww"][key % 3])
}

/// Deletes the keys if there is no `value`.
fn write(cluster: &Cluster, keys: Range<usize>, value: Option<&str>) {
    in_parallel(keys.len(), |index| {
        let node = cluster.http(index % 3);
        let path = path(keys.start + index);
        let response = match value {
            Some(value) => put(
                node,
                &format!("{path}?w=all"),
                get(node, &path).unwrap().vclock(),
                value,
            ),
            None => send(node, "DELETE", &format!("{path}?w=all"), &[], ""),
        };
        assert_eq!(response.unwrap().status, 204);
    });
}

fn export_from_new_backup(cluster: &Cluster, name: &str) -> String {
    let backup = path_in(cluster, name);
    let file = format!("{backup}.jsonl");
    run(&cluster.nodes[0], &["backup", "create", &backup], 0);
    run(&cluster.nodes[0], &["export", &file, "--from-backup", &backup], 0);
    file
}

fn roll_back(cluster: &Cluster, file: &str, [since, until]: [&str; 2], status: i32) -> Value {
    run_json(
        &cluster.nodes[0],
        &["import", file, "--rollback", "--since", since, "--until", until],
        status,
    )
}

#[test]
#[ignore = "second tier: slow"]
fn a_bad_deploy_is_undone_and_good_writes_stay() {
    let cluster = Cluster::of_three();
    let node = &cluster.nodes[0];
    set_props(node, "one", &json!({ "allow_mult": false }));
    set_props(
        node,
        "lww",
        &json!({ "allow_mult": false, "last_write_wins": true }),
    );
    write(&cluster, 0..720, Some("old"));
    let file = export_from_new_backup(&cluster, "monday");
    write(&cluster, 700..705, Some("good"));
    write(&cluster, 705..710, None);
    let since = now();
    write(&cluster, 0..200, None);
    write(&cluster, 200..650, Some("bad"));
    run(node, &["put", "junk", "new", "bad", "-w", "all"], 0);
    let until = now();
    write(&cluster, 600..700, Some("good"));

    let rollback = [
        "import",
        &file,
        "--rollback",
        "--since",
        &since,
        "--until",
        &until,
    ];
    let (preview, _) = run(node, &[&rollback[..], &["--dry-run"]].concat(), 0);
    assert!(
        preview.contains("would roll back 600 keys") && preview.contains("not_in_file  junk new"),
        "{preview}"
    );
    let names = [
        "replaced",
        "undeleted",
        "later",
        "earlier",
        "unchanged",
        "not_in_file",
    ];
    for expected in [[400, 200, 100, 10, 10, 1], [0, 0, 100, 10, 610, 1]] {
        let counts = run_json(node, &rollback, 0);
        let found = names.map(|name| counts[name].as_u64().unwrap());
        if counts["warnings"].to_string().contains("sent again") {
            // On a busy machine, the first attempt of a batch can time out after some of its writes.
            let merged = |[replaced, undeleted, later, earlier, unchanged, not_in_file]: [u64; 6]| {
                [replaced + undeleted + unchanged, later, earlier, not_in_file]
            };
            assert_eq!(merged(found), merged(expected));
        } else {
            assert_eq!(found, expected);
        }
    }
    in_parallel(720, |key| {
        let found = get(cluster.http(1), &path(key)).unwrap();
        match key {
            600..705 => assert_eq!((found.status, &*found.body), (200, "good"), "{key}"),
            705..710 => assert_eq!(found.status, 404),
            _ => assert_eq!((found.status, &*found.body), (200, "old"), "{key}"),
        }
    });
}

/// Starts a proxy for `node` that turns the response to the first batch into a 503. Returns its URL.
fn proxy_that_fails_the_first_batch(node: SocketAddr) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    std::thread::spawn(move || {
        let mut has_failed = false;
        for stream in listener.incoming() {
            let mut stream = BufReader::new(stream.unwrap());
            let lines = stream.by_ref().lines().map(Result::unwrap);
            let head: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
            let length = head.iter().find_map(|line| line.strip_prefix("content-length: "));
            let mut body = vec![0; length.map_or(0, |length| length.parse().unwrap())];
            stream.read_exact(&mut body).unwrap();

            let words: Vec<&str> = head[0].split(' ').collect();
            let body = String::from_utf8(body).unwrap();
            let mut response = send(node, words[0], words[1], &[JSON], &body).unwrap();
            if words[1].ends_with("/replace") && !has_failed {
                has_failed = true;
                response.status = 503;
            }

            let text = format!(
                "HTTP/1.1 {} -\r\nContent-Length: {}\r\nConnection: close\r\n\r\n{}",
                response.status,
                response.body.len(),
                response.body
            );
            stream.get_mut().write_all(text.as_bytes()).unwrap();
        }
    });
    url
}

#[test]
fn a_rollback_says_that_it_may_have_written_the_unchanged_keys_of_a_repeated_batch() {
    let cluster = Cluster::of_size(1, |_| String::new());
    let node = &cluster.nodes[0];
    run(node, &["put", "carts", "alice", "good"], 0);
    let file = export_from_new_backup(&cluster, "monday");
    let since = now();
    run(node, &["delete", "carts", "alice"], 0);

    let proxy = proxy_that_fails_the_first_batch(node.http);
    let rollback = ["import", &file, "--rollback", "--since", &since, "--until", "now"];
    let counts = run_json(node, &[&rollback[..], &["--node", &proxy]].concat(), 0);
    assert_eq!(counts["unchanged"], 1, "{counts}");
    assert!(
        counts["warnings"].to_string().contains("may have written 1 key"),
        "{counts}"
    );

    let counts = run_json(node, &rollback, 0);
    assert_eq!(counts["unchanged"], 1, "{counts}");
    assert!(!counts["warnings"].to_string().contains("sent again"), "{counts}");
}

#[test]
fn data_types_are_rolled_back_unless_they_can_only_grow() {
    let cluster = Cluster::of_size(1, |_| String::new());
    let node = &cluster.nodes[0];
    let change = |kind: &str, key: &str, word: &str| {
        let op = match kind {
            "counter" => json!(word.len()),
            "map" => json!({ "update": {
                "a_register": word, "b_counter": 2, format!("{word}_flag"): "enable",
                "c_map": { "update": { "d_set": { "add": word } } },
            } }),
            _ => json!({ "add": word }),
        };
        let path = format!("/types/{kind}/buckets/b/datatypes/{key}");
        assert_eq!(
            send(node.http, "POST", &path, &[JSON], &op.to_string())
                .unwrap()
                .status,
            204
        );
    };
    for kind in TYPES {
        create_type(&cluster, kind, &json!({ "datatype": kind }));
        change(kind, "changed", "good");
        change(kind, "deleted", "good");
    }
    let good = contents(node);
    let file = export_from_new_backup(&cluster, "monday");
    let since = now();
    for kind in TYPES {
        change(kind, "changed", "bad");
        run(node, &["delete", "-t", kind, "b", "deleted"], 0);
    }
    let during = export_from_new_backup(&cluster, "during");
    assert_eq!(
        roll_back(&cluster, &during, [&since, "now"], 1)["failed"],
        TYPES.len()
    );

    for expected in [[3, 5, 2], [0, 0, 2]] {
        let counts = run_json(
            node,
            &["import", &file, "--rollback", "--since", &since, "--until", "now"],
            1,
        );
        assert_eq!(
            ["replaced", "undeleted", "failed"].map(|name| &counts[name]),
            expected,
            "{counts}"
        );
    }
    let mut wrong = contents(node);
    assert_eq!(wrong.len(), good.len());
    wrong.retain(|line| !good.contains(line));
    assert!(
        wrong.len() == 2 && wrong[0].contains("gset") && wrong[1].contains("hll"),
        "{wrong:?}"
    );
}

#[test]
fn values_from_the_window_fail_and_are_not_written() {
    let cluster = Cluster::of_three();
    let node = &cluster.nodes[0];
    set_props(node, "one", &json!({ "allow_mult": false }));
    set_props(
        node,
        "lww",
        &json!({ "allow_mult": false, "last_write_wins": true }),
    );
    write(&cluster, 0..10, Some("old"));
    let good = contents(node);
    let before = export_from_new_backup(&cluster, "before");

    let since = now();
    write(&cluster, 0..6, Some("bad"));
    run(node, &["put", "siblings", "9", "bad", "--blind", "-w", "all"], 0);
    let during = export_from_new_backup(&cluster, "during");
    write(&cluster, 3..9, Some("worse"));
    let until = now();

    let (_, error) = run(
        node,
        &[
            "import",
            &during,
            "--rollback",
            "--since",
            &since,
            "--until",
            &until,
            "--dry-run",
        ],
        1,
    );
    assert!(error.contains("has 7 keys written in the window"), "{error}");
    let counts = roll_back(&cluster, &during, [&since, &until], 1);
    assert_eq!([&counts["failed"], &counts["replaced"]], [7, 3]);
    assert_eq!(get(node.http, &path(3)).unwrap().body, "worse");

    // The error advises an earlier backup.
    assert_eq!(
        roll_back(&cluster, &before, [&since, &until], 0)["warnings"],
        json!([])
    );
    assert_eq!(contents(node), good);
}

#[test]
fn a_file_that_lacks_keys_deleted_in_the_window_is_too_recent() {
    let cluster = Cluster::of_size(1, |_| String::new());
    let node = &cluster.nodes[0];
    run(node, &["put", "carts", "alice", "milk"], 0);
    run(node, &["put", "orders", "1", "tea"], 0);
    let since = now();
    run(node, &["delete", "carts", "alice"], 0);
    let until = now();
    run(node, &["put", "orders", "1", "coffee"], 0);

    let file = export_from_new_backup(&cluster, "after");
    let counts = roll_back(&cluster, &file, [&since, &until], 1);
    assert!(
        counts["too_recent"]
            .as_str()
            .unwrap()
            .contains("lacks keys that were deleted"),
        "{counts}"
    );
    assert_eq!([&counts["later"], &counts["unchanged"]], [1, 0]);

    // None of these files knows of the delete.
    let backup = path_in(&cluster, "after");
    for options in [
        &["--from-backup", &backup, "--bucket", "orders"][..],
        &[],
        &["--format", "jsonl"],
    ] {
        let exported = run_json(node, &[&["export", &file], options].concat(), 0);
        assert_eq!(
            exported["backup"]["ended_ms"].is_u64(),
            options.contains(&"--from-backup")
        );
        let rollback = [
            "import",
            &file,
            "--rollback",
            "--since",
            &since,
            "--until",
            &until,
        ];
        let status = if options.contains(&"jsonl") { 2 } else { 1 };
        assert!(run(node, &rollback, status).1.contains("--assume-older"));
        run(node, &[&rollback[..], &["--assume-older"]].concat(), 0);
    }
}

#[test]
fn keys_that_the_file_lacks_are_dated_and_counted_by_bucket() {
    let cluster = Cluster::of_size(1, |_| String::new());
    let add = |bucket, key| run(&cluster.nodes[0], &["put", bucket, key, &now(), "--blind"], 0);
    add("carts", "alice");
    let file = export_from_new_backup(&cluster, "monday");
    add("orders", "earlier");
    add("orders", "partly_in_window");
    let since = now();
    add("carts", "alice");
    add("orders", "in_window");
    add("orders", "partly_in_window");
    let until = now();
    add("orders", "later");

    let counts = roll_back(&cluster, &file, [&since, &until], 0);
    let keys = counts["keys"].as_array().unwrap();
    assert_eq!(keys.len(), 4);
    for key in keys {
        assert_eq!(key["outcome"], "not_in_file");
        assert_eq!(key["written"], key["key"]);
    }
    assert_eq!(counts["not_in_file_in_window"], 2);

    let buckets = counts["buckets"].as_array().unwrap().iter();
    let rows: Value = buckets
        .map(|row| json!([row["bucket"], row["replaced"], row["not_in_file"]]))
        .collect();
    assert_eq!(rows, json!([["carts", 1, 0], ["orders", 0, 4]]));
}
