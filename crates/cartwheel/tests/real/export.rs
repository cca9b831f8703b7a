//! Tests exports and imports between two clusters.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::process::Stdio;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use crate::cluster::{Cluster, Node, wait_until};
use crate::data_commands::{JSON, command_at, create_type, props, run, run_json, set_props, wait_for_type};
use crate::http::{self, send};

pub const TYPES: [&str; 5] = ["counter", "set", "map", "gset", "hll"];
const THREADS: usize = 16;

pub fn path_in(cluster: &Cluster, name: &str) -> String {
    cluster.dir.path().join(name).to_str().expect("text").to_owned()
}

/// Of ten keys, five are data types, one has siblings, and one has a tombstone beside its value.
fn path_of(number: usize) -> String {
    match TYPES.get(number % 10) {
        Some(kind) => format!("/types/{kind}/buckets/shop/datatypes/k{number}"),
        None => format!("/buckets/plain{}/keys/k{number}", number % 2),
    }
}

pub fn write_key(cluster: &Cluster, number: usize) {
    let path = path_of(number) + "?w=all&timeout=15000";
    let group = (number % 97).to_string();
    let write = |node: usize, method, headers: &[(&str, &str)], body: &str| {
        let response =
            send(cluster.http((number + node) % 3), method, &path, headers, body).expect("answered");
        assert_eq!(response.status, 204, "{path}: {response:?}");
    };
    let plain = [
        ("Content-Type", "text/plain"),
        ("X-Riak-Index-group_int", &group),
        ("X-Riak-Meta-by", "ada"),
    ];
    match number % 10 {
        0 => (0..2).for_each(|node| write(node, "POST", &[JSON], &number.to_string())),
        2 => write(
            0,
            "POST",
            &[JSON],
            r#"{"update":{"name_register":"Jan","cart_set":{"add":"milk"}}}"#,
        ),
        1 | 3 | 4 => write(
            0,
            "POST",
            &[JSON],
            &json!({ "add_all": ["milk", group] }).to_string(),
        ),
        5 => (0..2).for_each(|node| write(node, "PUT", &plain, &format!("sibling {node} of {number}"))),
        6 => {
            write(0, "PUT", &plain, "deleted");
            let seen = http::get(cluster.http(0), &path_of(number)).expect("answered");
            write(1, "PUT", &plain, "concurrent");
            write(
                2,
                "DELETE",
                &[("X-Riak-Vclock", seen.vclock().expect("a vclock"))],
                "",
            );
        }
        _ => write(0, "PUT", &plain, &format!("{number:0100}")),
    }
}

pub fn in_parallel(count: usize, work: impl Fn(usize) + Sync) {
    std::thread::scope(|scope| {
        for first in 0..THREADS {
            let work = &work;
            scope.spawn(move || (first..count).step_by(THREADS).for_each(work));
        }
    });
}

/// Runs a command, and returns its JSON output and its peak resident memory in KiB.
#[expect(
    clippy::print_stderr,
    reason = "the measurements are the result of a run with many keys"
)]
fn measured(node: &Node, words: &[&str]) -> (Value, u64) {
    let began = Instant::now();
    let node_before = node.memory();
    let mut child = command_at(node, words)
        .arg("--json")
        .stdout(Stdio::piped())
        .spawn()
        .expect("the binary");
    let mut peak = 0;
    let mut node_peak = node_before;
    while child.try_wait().expect("a child").is_none() {
        let status = fs::read_to_string(format!("/proc/{}/status", child.id())).unwrap_or_default();
        let line = status
            .lines()
            .find_map(|line| line.strip_prefix("VmHWM:")?.trim().strip_suffix(" kB"));
        peak = line.map_or(peak, |kib| kib.parse().expect("a number"));
        node_peak = node_peak.max(node.memory());
        std::thread::sleep(Duration::from_millis(2));
    }
    let output = child.wait_with_output().expect("ended");
    assert!(output.status.success(), "{words:?}");
    let report: Value = serde_json::from_slice(&output.stdout).expect("JSON");
    let [before, after] = [node_before, node_peak].map(|bytes| bytes >> 20);
    eprintln!(
        "{}: {:.1?}, command {peak} KiB, node {before} to {after} MiB: {report}",
        words[0],
        began.elapsed()
    );
    (report, peak)
}

fn assert_clients_see_the_same(source: &Cluster, target: &Cluster, count: usize) {
    let assert_same = |path: &str| {
        let [ours, theirs] = [source, target].map(|cluster| {
            let mut response = http::get(cluster.http(1), path).expect("answered");
            response.headers.remove("date");
            (response.status, response.headers, response.body)
        });
        assert!(matches!(ours.0, 200 | 300), "{path}: {ours:?}");
        assert_eq!(ours, theirs, "{path}");
    };
    in_parallel(count, |number| assert_same(&path_of(number)));
    assert_same("/buckets/plain0/index/group_int/0/96?return_terms=true");
    assert_same("/buckets/plain1/index/group_int/0/96?return_terms=true");
    assert_same("/buckets/plain1/props");
}

/// A listing does not query every replica, and an import does not wait for the last replica.
fn wait_until_homes_agree(cluster: &Cluster) {
    let roots = |node: &Node| -> Vec<Value> {
        node.get_page::<Vec<Value>>("partitions")
            .iter()
            .map(|partition| partition["root"].clone())
            .collect()
    };
    wait_until("all homes have the same keys", || {
        let first = roots(&cluster.nodes[0]);
        cluster.nodes[1..].iter().all(|node| roots(node) == first)
    });
}

/// `CARTWHEEL_EXPORT_KEYS` sets the number of keys.
#[test]
#[ignore = "second tier: slow"]
fn an_exported_cluster_is_imported_into_another_and_equal() {
    const GROWTH_KIB_MAX: u64 = 16 << 10;
    let count = std::env::var("CARTWHEEL_EXPORT_KEYS").map_or(600, |count| count.parse().expect("a number"));
    let source = Cluster::of_three();
    for kind in TYPES {
        create_type(&source, kind, &json!({ "datatype": kind, "hll_precision": 6 }));
    }
    set_props(
        &source.nodes[0],
        "plain1",
        &json!({ "pw": 2, "allow_mult": true, "team": "shop" }),
    );
    let [few, all, again] = ["few", "all", "again"].map(|name| path_in(&source, name));
    in_parallel(100, |number| write_key(&source, number));
    let (_, small_export) = measured(&source.nodes[0], &["export", &few]);
    in_parallel(count - 100, |number| write_key(&source, number + 100));
    let (exported, large_export) = measured(&source.nodes[0], &["export", &all]);
    assert_eq!(
        [&exported["keys"], &exported["buckets"], &exported["types"]],
        [count, 7, 5]
    );
    assert_eq!(
        fs::metadata(&all).expect("written").permissions().mode() & 0o777,
        0o600
    );

    let target = Cluster::of_three();
    let (_, small_import) = measured(&target.nodes[0], &["import", &few]);
    let (imported, large_import) = measured(&target.nodes[0], &["import", &all]);
    assert_eq!(
        [&imported["imported"], &imported["unchanged"]],
        [count - 100, 100]
    );
    assert!(large_export < small_export + GROWTH_KIB_MAX && large_import < small_import + GROWTH_KIB_MAX);
    TYPES.iter().for_each(|kind| wait_for_type(&target, kind));
    wait_until("the properties have spread", || {
        target.nodes.iter().all(|node| props(node, "plain1")["pw"] == 2)
    });
    assert_eq!(
        measured(&target.nodes[1], &["import", &all]).0["unchanged"],
        count
    );
    wait_until_homes_agree(&target);
    measured(&target.nodes[2], &["export", &again]);
    let [ours, theirs] = [all, again].map(|path| fs::read_to_string(path).expect("text"));
    // The header and the trailer have the time of the export.
    let [ours, theirs] = [&ours, &theirs].map(|text| text.lines().collect::<Vec<_>>());
    assert!(
        ours[1..ours.len() - 1] == theirs[1..theirs.len() - 1],
        "the second cluster exports the same"
    );
    assert_clients_see_the_same(&source, &target, count);
}

#[test]
#[ignore = "second tier: slow"]
fn an_imported_value_keeps_its_time_to_live() {
    let source = Cluster::of_three();
    let target = Cluster::of_three();
    let file = path_in(&source, "sessions.jsonl");
    run(
        &source.nodes[0],
        &["put", "sessions", "alice", "here", "--ttl", "3600", "-w", "all"],
        0,
    );
    run(&source.nodes[0], &["export", &file], 0);
    run(&target.nodes[0], &["import", &file], 0);
    let [exported, imported] = [source, target].map(|cluster| {
        run_json(&cluster.nodes[0], &["get", "sessions", "alice"], 0)["values"][0]["expires"].take()
    });
    assert!(exported.is_string());
    assert_eq!(imported, exported);
}

#[test]
#[ignore = "second tier: slow"]
fn an_import_names_a_bad_line_and_can_be_repeated() {
    let source = Cluster::of_three();
    let target = Cluster::of_three();
    let file = path_in(&source, "export");
    let node = &target.nodes[0];
    for key in ["a", "b", "c"] {
        let path = format!("/buckets/shop/counters/{key}?w=all");
        assert_eq!(
            send(source.http(0), "POST", &path, &[], "5")
                .expect("answered")
                .status,
            204
        );
    }
    run(&source.nodes[0], &["export", &file, "--bucket", "shop"], 0);
    let good = fs::read_to_string(&file).expect("text");
    let lines: Vec<&str> = good.lines().collect();
    let with_third = |line: &str| good.replace(lines[2], line).into_bytes();
    let mut changed: Value = serde_json::from_str(lines[2]).expect("JSON");
    changed["versions"] = changed["versions"]
        .as_str()
        .expect("text")
        .replacen('A', "B", 1)
        .into();
    for (bytes, why) in [
        (with_third("oops"), "line 3: invalid JSON"),
        (
            with_third(&changed.to_string()),
            "line 3: the versions of shop/b do not match their checksum",
        ),
        (with_third(&lines[2][..20]), "line 3: incomplete JSON"),
        (
            with_third(&lines[2].replace("default", "none")),
            "line 3: there is no active bucket type none",
        ),
        (
            with_third(&lines[2].replace("\"key\"", "\"kye\"")),
            "line 3: unknown field `kye`",
        ),
        (
            lines[..2].join("\n").into_bytes(),
            "line 2: the file is truncated",
        ),
        (
            lines[1..].join("\n").into_bytes(),
            "line 1: expected an export header",
        ),
        (Vec::new(), "is empty"),
    ] {
        fs::write(&file, bytes).expect("written");
        let error = run(node, &["import", &file], 2).1;
        assert!(error.contains(why), "{why}: {error}");
        assert_eq!(
            run(node, &["get", "shop", "a"], 0).0,
            "5\n",
            "the lines before it are imported"
        );
        run(node, &["get", "shop", "c"], 3);
    }
    fs::write(&file, format!("\u{feff}{}", lines.join("\r\n"))).expect("written");
    let imported = run_json(node, &["import", &file], 0);
    assert_eq!([&imported["imported"], &imported["unchanged"]], [2, 1]);
    for key in ["a", "b", "c"] {
        assert_eq!(run(node, &["get", "shop", key], 0).0, "5\n");
    }
}

#[test]
fn an_undelete_warns_of_a_member_that_is_down() {
    let mut cluster = Cluster::of_three();
    let file = path_in(&cluster, "export");
    run(&cluster.nodes[0], &["put", "b", "k", "v", "-w", "all"], 0);
    run(&cluster.nodes[0], &["export", &file], 0);
    let warns = |cluster: &Cluster| {
        let (_, errors) = run(&cluster.nodes[0], &["import", &file, "--undelete"], 0);
        errors.contains("n3 does not respond")
    };
    assert!(!warns(&cluster));

    cluster.nodes[2].kill();
    assert!(warns(&cluster));
}

#[test]
fn an_import_keeps_later_writes_and_deletes_unless_it_is_told_to_undelete() {
    let cluster = Cluster::of_three_with(&["reap_after_ms = 0"]);
    let node = &cluster.nodes[0];
    let file = path_in(&cluster, "export");
    create_type(&cluster, "sets", &json!({ "datatype": "set" }));
    let change = |body: Value| {
        let path = "/types/sets/buckets/b/datatypes/set?w=all&returnbody=true";
        let response = send(node.http, "POST", path, &[JSON], &body.to_string()).expect("answered");
        serde_json::from_str::<Value>(&response.body).expect("JSON")
    };
    change(json!({ "add_all": ["eggs", "milk"] }));
    for (key, value) in [("changed", "old"), ("deleted", "one"), ("deleted", "two")] {
        run(node, &["put", "b", key, value, "--blind", "-w", "all"], 0);
    }
    run(node, &["export", &file], 0);
    run(node, &["put", "b", "changed", "new"], 0);
    run(node, &["delete", "b", "deleted"], 0);
    run(node, &["delete", "b", "set", "-t", "sets"], 0);
    let kept = run_json(node, &["import", &file], 0);
    assert_eq!(
        [&kept["imported"], &kept["outdated"], &kept["deleted"]],
        [0, 1, 2]
    );
    run(node, &["get", "b", "deleted"], 3);
    for undeleted in [2, 0] {
        assert_eq!(
            run_json(node, &["import", &file, "--undelete"], 0)["undeleted"],
            undeleted
        );
        assert_eq!(
            run_json(node, &["get", "b", "deleted"], 4)["values"]
                .as_array()
                .map(Vec::len),
            Some(2)
        );
        assert_eq!(run(node, &["get", "b", "changed"], 0).0, "new");
    }
    let context = change(json!({ "add": "rice" }))["context"].take();
    assert_eq!(
        change(json!({ "remove": "eggs", "context": context }))["value"],
        json!(["milk", "rice"])
    );

    set_props(node, "b", &json!({ "last_write_wins": true }));
    assert!(
        run(node, &["import", &file], 2)
            .1
            .contains("b/deleted has 2 siblings")
    );
}

#[test]
#[ignore = "second tier: slow"]
fn an_import_gives_new_dots_while_an_absent_home_may_have_a_tombstone() {
    let source = Cluster::of_size(1, |_| String::new());
    let mut target = Cluster::of_three_with(&[
        "reap_after_ms = 2000",
        "tombstone_retention_ms = 0",
        "request_timeout_ms = 2000",
    ]);
    let file = path_in(&source, "export");
    run(&source.nodes[0], &["put", "b", "k", "v"], 0);
    run(&source.nodes[0], &["export", &file], 0);
    run(&target.nodes[0], &["put", "b", "other", "v"], 0);
    run(&target.nodes[0], &["delete", "b", "other"], 0);
    wait_until("the tombstone is reaped", || {
        target.nodes[0].status()["reaped"] != 0
    });
    target.nodes[2].kill();
    for outcome in ["imported", "unchanged"] {
        assert_eq!(run_json(&target.nodes[0], &["import", &file], 0)[outcome], 1);
    }
    let [old, new] = [source, target]
        .map(|cluster| run_json(&cluster.nodes[0], &["get", "b", "k"], 0)["values"][0].take());
    assert_eq!(new["value"], "v");
    assert_ne!(new["vtag"], old["vtag"]);
}

#[test]
fn an_import_stops_at_other_properties_unless_it_is_told_to_keep_them() {
    let source = Cluster::of_size(1, |_| String::new());
    let target = Cluster::of_size(1, |_| String::new());
    let node = &target.nodes[0];
    let file = path_in(&source, "export");
    set_props(&source.nodes[0], "b", &json!({ "w": "all", "team": 60 }));
    run(&source.nodes[0], &["put", "b", "k", "v"], 0);
    run(&source.nodes[0], &["export", &file], 0);

    // Release 0.1.5 stores and exports misspelt properties.
    let text = std::fs::read_to_string(&file).expect("exported");
    std::fs::write(&file, text.replace("\"team\"", "\"tll\"")).expect("written");
    assert!(run(node, &["import", &file], 0).1.contains("is left out"));
    run(node, &["import", &file], 0);

    set_props(node, "b", &json!({ "ttl": 60 }));
    assert!(run(node, &["import", &file], 2).1.contains("--keep-props"));
    assert_eq!(
        run_json(node, &["import", &file, "--keep-props"], 0)["unchanged"],
        1
    );
}

#[test]
fn an_export_that_may_be_incomplete_is_written_and_exits_with_3() {
    let mut cluster = Cluster::of_three();
    let file = path_in(&cluster, "export");
    run(
        &cluster.nodes[0],
        &["put", "carts", "alice", "milk", "-w", "all"],
        0,
    );
    run(&cluster.nodes[0], &["export", "-"], 0);

    cluster.nodes[2].kill();
    let (_, warning) = run(&cluster.nodes[0], &["export", &file], 3);
    assert!(warning.contains("n3 did not report"), "{warning}");
    assert!(fs::read_to_string(file).expect("written").contains("alice"));
}

#[test]
fn an_export_keeps_the_file_of_a_cluster_whose_disks_are_gone() {
    let [old, new] = [(); 2].map(|()| Cluster::of_size(1, |_| String::new()));
    for (cluster, value) in [(&old, "milk"), (&new, "bread")] {
        run(&cluster.nodes[0], &["put", "carts", "alice", value], 0);
        wait_until("the cluster has an identity", || {
            cluster.nodes[0].get_page::<Value>("cluster")["identity"].is_string()
        });
    }

    let file = path_in(&old, "shop.jsonl");
    for _ in 0..2 {
        assert_eq!(
            run_json(&old.nodes[0], &["export", &file], 0)["previous"],
            Value::Null
        );
    }
    let good = fs::read(&file).unwrap();
    let report = run_json(&new.nodes[0], &["export", &file], 0);
    assert_eq!(fs::read(report["previous"].as_str().unwrap()).unwrap(), good);
}
