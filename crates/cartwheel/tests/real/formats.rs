//! Tests that this version can open the data, backups, exports and recordings of earlier releases.
//!
//! `formats/make.sh` wrote the folder `1` with the binary of 3bf0cfc, `2` with that of 91872ac, `a55af26b`
//! with the first binary that can export, `0.1.1` with the first one that uses format 3, and the others with the
//! releases that they are named after.

mod folders;

use std::path::Path;
use std::process::Command;

use serde_json::json;

use crate::cluster::{Cluster, Node, cartwheel, wait_until_ok};
use crate::data_commands::{props, run, run_json};
use crate::flight::events_of;
use crate::http::{get, put, put_as, send};

/// Configures n1, one of two members. In the data, the other member has an address where nothing listens.
fn node(dir: &tempfile::TempDir) -> Node {
    let node = Node::new(dir, "n1");
    node.configure("shop", &[("n1", node.peer), ("n2", ([127, 0, 0, 1], 2).into())]);
    node
}

pub fn unpack(archive: &str, to: &Path) {
    let archive = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("tests/real/formats")
        .join(archive);
    let unpacked = Command::new("tar")
        .arg("-xzf")
        .arg(archive)
        .arg("-C")
        .arg(to)
        .status()
        .expect("tar");
    assert!(unpacked.success());
}

fn assert_is_complete(node: &Node) {
    wait_until_ok("it serves", || {
        if node.status()["serves"] == true {
            Ok(())
        } else {
            Err(node.log())
        }
    });
    let read = |path: &str| get(node.http, path).expect("answered");
    let keys = "/buckets/carts/keys";
    let mut siblings = read(&format!("{keys}/siblings?r=1")).values();
    siblings.sort();
    assert_eq!(siblings, ["one", "two"]);
    assert_eq!(read(&format!("{keys}/owed?r=1")).values(), ["owed"]);
    let deleted = read(&format!("{keys}/deleted?r=1"));
    assert!(
        deleted.status == 404 && deleted.vclock().is_some(),
        "a tombstone: {deleted:?}"
    );
    let counter = read("/types/counters/buckets/b/datatypes/visits?r=1");
    assert!(counter.body.contains("\"value\":5"), "{counter:?}");
    wait_until_ok("the index can be queried", || {
        let found = read("/buckets/carts/index/town_bin/Ulm?pr=1");
        // The other of the two homes is down.
        if found.body == r#"{"keys":["indexed"],"partial":true}"# {
            Ok(())
        } else {
            Err(format!("{found:?}"))
        }
    });
    assert!(node.hint_count() >= 1, "the hint for n2 is kept");
    assert!(!node.has_quarantined_data());
}

#[test]
fn format_1_opens_completely() {
    open_data("1", assert_is_complete);
    restore_backup("1", assert_is_complete);
    show_recording("1", 152);
}

#[test]
fn format_2_opens_completely() {
    open_data("2", assert_is_complete);
    restore_backup("2", assert_is_complete);
    show_recording("2", 124);
}

#[test]
fn the_data_and_the_backup_of_a55af26b_open_completely() {
    let check = |node: &Node| {
        assert_is_complete(node);
        assert_has_data_types_and_expiry(node);
    };
    open_data("a55af26b", check);
    restore_backup("a55af26b", check);
}

#[test]
fn format_3_opens_completely() {
    open_data("0.1.1", assert_has_format_3);
    restore_backup("0.1.1", assert_has_format_3);
}

#[test]
fn the_data_the_backup_and_the_recording_of_803ff86f_open_completely() {
    let check = |node: &Node| {
        assert_has_format_3(node);
        assert_keeps_the_stamp(node);
        assert_remembers_the_retry(node);
    };
    open_data("803ff86f", check);
    restore_backup("803ff86f", check);
    show_recording("803ff86f", 561);
}

#[test]
fn the_data_the_backup_and_the_recording_of_682b61df_open_completely() {
    open_data("682b61df", assert_has_all_request_ids);
    restore_backup("682b61df", assert_has_all_request_ids);
    show_recording("682b61df", 5_368);
}

#[test]
fn the_data_the_backup_and_the_recording_of_1991d120_open_completely() {
    open_data("1991d120", assert_has_all_request_ids);
    restore_backup("1991d120", assert_has_all_request_ids);
    show_recording("1991d120", 6_347);
}

#[test]
fn the_data_the_backup_and_the_recording_of_be81804c_open_completely() {
    open_data("be81804c", assert_has_all_request_ids);
    restore_backup("be81804c", assert_has_all_request_ids);
    show_recording("be81804c", 6_087);
}

#[test]
fn the_data_the_backup_and_the_recording_of_e35d2f2a_open_completely() {
    open_data("e35d2f2a", assert_has_all_request_ids);
    restore_backup("e35d2f2a", assert_has_all_request_ids);
    show_recording("e35d2f2a", 6_532);
}

#[test]
fn the_data_the_backup_and_the_recording_of_8bc4a11c_open_completely() {
    open_data("8bc4a11c", assert_has_all_request_ids);
    restore_backup("8bc4a11c", assert_has_all_request_ids);
    show_recording("8bc4a11c", 1_655);
}

fn assert_has_all_request_ids(node: &Node) {
    assert_has_format_3(node);
    assert_keeps_the_stamp(node);
    assert_remembers_the_retry(node);
    assert_has_retried_and_renewed_counters(node);
    assert_eq!(
        increment(node, "busy", 1_001),
        520,
        "the oldest of its request IDs is kept"
    );
}

fn assert_has_retried_and_renewed_counters(node: &Node) {
    assert_eq!(
        increment(node, "retried", 8),
        1,
        "the first attempt does not count after its retry"
    );
    assert_eq!(
        increment(node, "renewed", 9),
        5,
        "only the expired generation is gone"
    );
}

/// Adds 1 to a counter with the ID `request`, and returns the counter's value.
fn increment(node: &Node, key: &str, request: u32) -> serde_json::Value {
    let id = format!("{request:032}");
    let headers = [
        ("Content-Type", "application/json"),
        ("X-Cartwheel-Request-Id", id.as_str()),
    ];
    let path = format!("/types/counters/buckets/b/datatypes/{key}?w=1");
    let response = send(node.http, "POST", &path, &headers, "1").expect("answered");
    assert_eq!(response.status, 204, "{response:?}");
    run_json(node, &["get", "-r", "1", "-t", "counters", "b", key], 0)["value"].take()
}

fn assert_has_format_3(node: &Node) {
    assert_is_complete(node);
    assert_has_data_types_and_expiry(node);
    let large = run_json(node, &["get", "-r", "1", "-t", "sets", "b", "large"], 0);
    assert_eq!(large["value"].as_array().map(Vec::len), Some(204));
}

/// A put without a context replaces a tombstone that has a retention timestamp, but becomes a sibling of any
/// other.
fn assert_keeps_the_stamp(node: &Node) {
    for (key, versions) in [("stamped", 1), ("deleted", 2)] {
        let stored =
            put(node.http, &format!("/buckets/carts/keys/{key}?w=1"), None, "new").expect("answered");
        assert_eq!(stored.status, 204, "{stored:?}");
        let replicas = get(node.http, &format!("/replicas?bucket=carts&key={key}")).expect("answered");
        let replicas: serde_json::Value = serde_json::from_str(&replicas.body).expect("JSON");
        assert_eq!(
            replicas["versions"].as_array().map(Vec::len),
            Some(versions),
            "{replicas}"
        );
    }
}

/// The first attempt of a put arrives after its retry was replaced, and must not bring the value back.
fn assert_remembers_the_retry(node: &Node) {
    let path = "/buckets/carts/keys/retried";
    let name = format!("{:032}", 7);
    let late = put_as(node.http, &format!("{path}?w=1"), &name, None, "first").expect("answered");
    assert_eq!(late.status, 204, "{late:?}");
    assert_eq!(
        get(node.http, &format!("{path}?r=1")).expect("answered").values(),
        ["second"]
    );
}

#[test]
fn the_exports_of_all_releases_are_imported_completely() {
    import("a55af26b", 8);
    import("0.1.1", 8);
    assert_remembers_the_retry(&import("803ff86f", 9).nodes[0]);
    for release in ["682b61df", "1991d120", "be81804c", "e35d2f2a", "8bc4a11c"] {
        let cluster = import(release, 11);
        assert_remembers_the_retry(&cluster.nodes[0]);
        assert_has_retried_and_renewed_counters(&cluster.nodes[0]);
    }
}

#[test]
fn a_bad_deploy_is_rolled_back_from_the_backups_of_all_releases() {
    for release in [
        "1", "2", "a55af26b", "803ff86f", "682b61df", "1991d120", "be81804c", "e35d2f2a", "8bc4a11c",
    ] {
        let cluster = Cluster::of_size(1, |_| String::new());
        let node = &cluster.nodes[0];
        unpack(&format!("{release}/backup.tar.gz"), cluster.dir.path());
        let file = crate::export::path_in(&cluster, "good.jsonl");
        let backup = crate::export::path_in(&cluster, "old");
        let exported = run_json(node, &["export", &file, "--from-backup", &backup], 3);
        assert!(
            exported["warnings"][0]
                .as_str()
                .unwrap()
                .contains("lacks 1 member"),
            "{exported}"
        );
        run_json(node, &["import", &file], 0);
        let good = crate::plain_data::contents(node);
        assert!(good.iter().any(|line| line.contains("owed")), "{good:?}");
        assert!(!good.iter().any(|line| line.contains("deleted")), "{good:?}");

        run_json(node, &["put", "carts", "siblings", "bad"], 0);
        run_json(node, &["delete", "carts", "indexed"], 0);
        assert_eq!(increment(node, "visits", 99), 6);
        let counts = run_json(
            node,
            &["import", &file, "--rollback", "--since", "1h", "--until", "now"],
            0,
        );
        assert_eq!(
            [&counts["replaced"], &counts["undeleted"]],
            [2, 1],
            "{release}: {counts}"
        );
        assert_eq!(crate::plain_data::contents(node), good, "{release}");
        assert_eq!(
            get(node.http, "/buckets/carts/index/town_bin/Ulm").unwrap().body,
            r#"{"keys":["indexed"]}"#
        );
    }
}

fn import(release: &str, keys: u64) -> Cluster {
    let cluster = Cluster::of_size(1, |_| String::new());
    let node = &cluster.nodes[0];
    let file = format!(
        "{}/tests/real/formats/{release}/export.jsonl",
        env!("CARGO_MANIFEST_DIR")
    );
    let counts = run_json(node, &["import", &file], 0);
    assert_eq!(
        [&counts["imported"], &counts["expired"], &counts["props_set"]],
        [keys, 2, 6],
        "{counts}"
    );
    assert_has_data_types_and_expiry(node);
    let read = |path| get(node.http, path).expect("answered");
    let mut siblings = read("/buckets/carts/keys/siblings").values();
    siblings.sort();
    assert_eq!(siblings, ["one", "two"]);
    assert_eq!(
        read("/buckets/carts/index/town_bin/Ulm").body,
        r#"{"keys":["indexed"]}"#
    );
    cluster
}

fn assert_has_data_types_and_expiry(node: &Node) {
    let read = |bucket_type, bucket, key, status| {
        run_json(node, &["get", "-r", "1", "-t", bucket_type, bucket, key], status)
    };
    for (bucket_type, key, value) in [
        ("counters", "visits", json!(5)),
        ("sets", "k", json!(["milk"])),
        ("maps", "k", json!({ "name_register": "Ann", "paid_flag": true })),
        ("gsets", "k", json!(["rice"])),
        ("hlls", "k", json!(2)),
    ] {
        assert_eq!(read(bucket_type, "b", key, 0)["value"], value);
    }
    let lasting = read("default", "sessions", "lasting", 0)["values"][0].take();
    assert_eq!([&lasting["value"], &lasting["meta"]["shop"]], ["lasting", "7"]);
    assert!(
        lasting["expires"]
            .as_str()
            .is_some_and(|date| date.contains(" 212")),
        "{lasting}"
    );
    assert_eq!(props(node, "sessions")["ttl"], 3_155_760_000_u32);
    read("default", "carts", "expired-before", 3);
    read("default", "carts", "expired-since", 3);
    read("counters", "b", "expired", 3);
}

/// Data of this age waits for the other member.
fn start_alone(node: &mut Node) {
    node.start();
    node.wait_until_logged("it waits for n2");
    node.cluster_command_output(&["force-start"]);
}

fn open_data(format: &str, check: fn(&Node)) {
    let dir = tempfile::tempdir().expect("a directory");
    let mut node = node(&dir);
    unpack(&format!("{format}/data.tar.gz"), node.dir());
    start_alone(&mut node);
    check(&node);
}

fn restore_backup(format: &str, check: fn(&Node)) {
    let dir = tempfile::tempdir().expect("a directory");
    let mut node = node(&dir);
    unpack(&format!("{format}/backup.tar.gz"), dir.path());
    let backup = dir.path().join("old");
    run(&node, &["backup", "verify", backup.to_str().expect("text")], 0);
    let restored = cartwheel()
        .arg("restore")
        .arg(backup)
        .arg("--config")
        .arg(node.config())
        .output();
    let restored = restored.expect("the binary");
    assert!(restored.status.success(), "{restored:?}");
    start_alone(&mut node);
    check(&node);
}

fn show_recording(format: &str, inputs: u64) {
    let dir = tempfile::tempdir().expect("a directory");
    unpack(&format!("{format}/data.tar.gz"), dir.path());
    let [page, trace] = ["page.html", "trace.jsonl"].map(|name| dir.path().join(name));
    let mut replay = cartwheel();
    replay
        .args(["replay", "--json", "--since", "0s", "--flight"])
        .arg(dir.path().join("data/flight"));
    let replayed = replay
        .arg("--report")
        .arg(&page)
        .arg("--trace")
        .arg(&trace)
        .output()
        .expect("the binary");
    let flight: serde_json::Value = serde_json::from_slice(&replayed.stdout).expect("JSON");
    let differs = flight["boots"]
        .as_array()
        .expect("boots")
        .iter()
        .any(|boot| boot["outputs_equal"] == false);
    assert_eq!(replayed.status.code(), Some(differs.into()), "{replayed:?}");
    assert_eq!(flight["boots"][0]["inputs_read"], inputs, "{flight}");
    let [page, trace] = [page, trace].map(|path| std::fs::read_to_string(path).expect("written"));
    for key in ["siblings", "indexed", "deleted", "owed"] {
        assert!(events_of(&page).contains(&format!("\"carts/{key}\"")), "{key}");
        // Where this release executes the inputs differently, the trace has the recorded summary of a put.
        let is_put = |line: &&str| line.contains("\"says\":\"put\"") || line.contains("\"text\":\"put in ");
        let mut puts = trace.lines().filter(is_put);
        assert!(
            puts.any(|line| line.contains(&format!("\"carts/{key}\""))),
            "{key}: {trace}"
        );
    }
}
