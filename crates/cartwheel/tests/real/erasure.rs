//! Follows docs/operate/erasure.md, and searches every file of every node, including its log.

use std::fs;
use std::path::{Path, PathBuf};

use rand_chacha::ChaCha8Rng;
use rand_core::{Rng, SeedableRng};
use serde_json::json;

use crate::cluster::{Cluster, command, wait_until};
use crate::data_commands::{run, run_json};
use crate::data_types::{create_types, update};
use crate::http::{get, put, send};
use crate::membership::{cluster_report, member_status};

/// Random text, which no compression can hide: its first occurrence in a block is stored as it is.
struct Marker(String);

impl Marker {
    fn several<const N: usize>() -> [Self; N] {
        let mut random = ChaCha8Rng::seed_from_u64(137);
        let mut letter = || char::from(b'a' + (random.next_u32() % 26) as u8);
        [(); N].map(|()| Self((0..48).map(|_| letter()).collect()))
    }

    /// Returns the files below `dir` that have any quarter of the marker, since a chance match with earlier
    /// bytes can split it.
    fn files(&self, dir: &Path) -> Vec<PathBuf> {
        let quarters = (0..4).flat_map(|quarter| ["-e", &self.0[quarter * 12..][..12]]);
        let mut grep = command("grep");
        grep.arg("-rlaF").args(quarters).arg(dir);

        let mut found = Vec::new();
        // A running node can delete a file that grep has listed.
        wait_until("grep has read every file", || {
            let output = grep.output().expect("grep");
            found = String::from_utf8_lossy(&output.stdout)
                .lines()
                .map(PathBuf::from)
                .collect();
            output.stderr.is_empty()
        });
        found
    }

    #[track_caller]
    fn assert_in(&self, dir: &Path) {
        assert!(
            !self.files(dir).is_empty(),
            "{} is not in {}",
            self.0,
            dir.display()
        );
    }

    #[track_caller]
    fn assert_gone(&self, dir: &Path) {
        assert_eq!(self.files(dir), [] as [PathBuf; 0], "{}", self.0);
    }
}

fn write(cluster: &Cluster, key: &str, headers: &[(&str, &str)], value: &str) {
    let path = format!("/buckets/people/keys/{key}?w=3");
    let headers = [&[("Content-Type", "text/plain")], headers].concat();
    let response = send(cluster.http(0), "PUT", &path, &headers, value).expect("answered");
    assert_eq!(response.status, 204, "{response:?}");
}

/// The first node records whole values, and the others only summaries.
fn recording(index: usize) -> String {
    let values = if index == 0 { "whole" } else { "none" };
    format!("flight_values = '{values}'")
}

#[test]
fn an_erased_value_is_in_no_file_of_any_node() {
    let markers = Marker::several();
    let [replaced, value, sibling, term, metadata, element, field, register] = &markers;
    // A slow scrub keeps the table that it is reading, even once a compaction has replaced it.
    let scrubbing = "scrub_interval_ms = 1000\nscrub_bytes_per_second = 65536";
    let cluster = Cluster::of_size(4, |index| format!("{}\n{scrubbing}", recording(index)));
    let node = &cluster.nodes[0];
    create_types(&cluster, &["set", "map"]);
    write(&cluster, "bob", &[], "stays");

    write(&cluster, "alice", &[], &replaced.0.repeat(2_000));
    let many = Vec::from_iter((0..3_000).map(|number| format!("element {number}")));
    let fields = json!({ format!("{}_register", field.0): register.0 });
    let change = |bucket_type: &str, body: serde_json::Value| {
        let path = format!("/types/{bucket_type}/buckets/people/datatypes/alice?w=3");
        let response = update(&cluster, 0, &path, None, &body.to_string()).expect("answered");
        assert_eq!(response.status, 204, "{response:?}");
    };
    change("sets", json!({ "add_all": many }));
    change("maps", json!({ "update": fields }));

    // What was written so far goes to tables, and the rest stays in journals.
    let compacted = node.cluster_command_output(&["compact", "--all"]);
    assert_eq!(compacted.matches("compacted the store of n").count(), 4);
    change("sets", json!({ "add": element.0 }));
    let read = get(node.http, "/buckets/people/keys/alice").expect("answered");
    let headers = [
        ("X-Riak-Vclock", read.vclock().expect("a context")),
        ("X-Riak-Index-email_bin", &term.0),
        ("X-Riak-Meta-Note", &metadata.0),
    ];
    write(&cluster, "alice", &headers, &value.0);
    write(&cluster, "alice", &[], &sibling.0);

    for marker in &markers {
        let files = marker.files(cluster.dir.path());
        let stores = cluster.nodes.iter().map(|node| node.data().join("engine"));
        let holders = stores.filter(|store| files.iter().any(|file| file.starts_with(store)));
        assert!(holders.count() >= 3, "{files:?}");
    }
    value.assert_in(&node.data().join("flight"));

    for bucket in ["sets/people", "maps/people", "people"] {
        let (printed, _) = run(node, &["erase", bucket, "alice"], 0);
        assert!(printed.contains("alice: no store has a value; its tombstone keeps the name"));
    }
    for marker in &markers {
        marker.assert_gone(cluster.dir.path());
    }
    assert_eq!(run(node, &["get", "people", "bob"], 0).0.trim(), "stays");
}

#[test]
#[ignore = "second tier: slow"]
fn names_and_counts_are_erased_once_their_tombstones_are_reaped() {
    let [name, counter] = Marker::several();
    let reaping = "request_timeout_ms = 2000\nreap_after_ms = 2000\ntombstone_retention_ms = 1000";
    let cluster = Cluster::of_three_each(|index| format!("{}\n{reaping}", recording(index)));
    let node = &cluster.nodes[0];
    write(&cluster, &name.0, &[("X-Riak-Index-age_int", "7")], "value");
    write(&cluster, "bob", &[], "stays");
    create_types(&cluster, &["map"]);
    let body = json!({ "update": { format!("{}_counter", counter.0): 1 } }).to_string();
    let path = "/types/maps/buckets/people/datatypes/alice?w=3";
    assert_eq!(
        update(&cluster, 0, path, None, &body).expect("answered").status,
        204
    );

    let erase_map = ["erase", "--type", "maps", "people", "alice"];
    assert_eq!(run_json(node, &erase_map, 3)["keys"][0]["remains"], "counts");
    // The bucket has no key left, but its printed name still finds the tombstone.
    assert_eq!(
        run_json(node, &["erase", "maps/people", "alice"], 3)["keys"][0]["type"],
        "maps"
    );
    counter.assert_in(&node.data());
    run(node, &["delete", "people", &name.0], 0);

    wait_until("the tombstone is reaped", || {
        cluster
            .nodes
            .iter()
            .all(|node| node.status()["disk"]["tombstones"] == 0 && node.status()["disk"]["keys"] == 1)
    });
    name.assert_in(&node.data().join("flight"));
    for node in &cluster.nodes {
        name.assert_in(&node.data().join("engine"));
    }

    let erased = run_json(node, &["erase", "people", &name.0], 0);
    assert_eq!(erased["keys"][0]["remains"], "nothing");
    assert_eq!(run_json(node, &erase_map, 0)["keys"][0]["remains"], "nothing");
    for node in &cluster.nodes {
        counter.assert_gone(&node.data());
        name.assert_gone(&node.data());
    }
}

#[test]
fn an_erasure_fails_while_a_member_is_down_and_then_covers_its_hints() {
    let [early, hinted] = Marker::several();
    let mut cluster = Cluster::of_size(4, recording);
    let keys = Vec::from_iter((0..8).map(|number| format!("key-{number}")));
    for key in &keys {
        write(&cluster, key, &[], &early.0);
    }
    cluster.nodes[3].kill();
    for key in &keys {
        write(&cluster, key, &[], &hinted.0);
    }
    wait_until("there are hints", || {
        cluster.nodes[..3].iter().any(|node| node.hint_count() > 0)
    });

    let words = Vec::from_iter(
        ["erase", "people"]
            .into_iter()
            .chain(keys.iter().map(String::as_str)),
    );
    let (_, error) = run(&cluster.nodes[0], &words, 1);
    assert!(error.contains("NOT ERASED: n4"), "{error}");
    let (printed, _) = run(&cluster.nodes[0], &["cluster", "compact", "--all"], 1);
    assert!(printed.contains("n4 was not compacted"), "{printed}");
    early.assert_in(&cluster.nodes[3].data());
    hinted.assert_in(cluster.dir.path());

    cluster.nodes[3].start();
    run(&cluster.nodes[0], &words, 0);
    early.assert_gone(cluster.dir.path());
    hinted.assert_gone(cluster.dir.path());
}

#[test]
fn an_erasure_names_every_directory_that_still_has_the_value() {
    let [value] = Marker::several();
    let mut cluster = Cluster::of_three_each(recording);
    write(&cluster, "alice", &[], &value.0);
    // Earlier releases made backups there.
    let node = &cluster.nodes[1];
    node.back_up("monday");
    fs::rename(node.backups(), node.dir().join("backups")).expect("moved");

    // The node comes back without a recorder, which leaves its recordings behind.
    let node = &mut cluster.nodes[0];
    assert!(node.terminate().success());
    node.configure_also("flight_bytes_max = 0", "");
    for aside in ["data.old-1", "data/engine.damaged-1"] {
        let copied = command("cp")
            .arg("-a")
            .arg(node.data().join("engine"))
            .arg(node.dir().join(aside))
            .status();
        assert!(copied.expect("cp").success());
    }
    node.start();
    value.assert_in(&node.data().join("flight"));

    let erased = run_json(&cluster.nodes[1], &["erase", "people", "alice"], 3);
    let listed = ["n1", "n2"]
        .iter()
        .flat_map(|name| erased["copies"][name].as_array().expect("paths"));
    let listed = Vec::from_iter(listed.map(|path| Path::new(path.as_str().expect("a path"))));
    assert_eq!(listed.len(), 3, "{erased}");
    for copy in listed {
        value.assert_in(copy);
        fs::remove_dir_all(copy).expect("removed");
    }
    value.assert_gone(cluster.dir.path());
    run(&cluster.nodes[1], &["erase", "people", "alice"], 0);
}

#[test]
fn a_retired_node_has_values_only_in_its_data() {
    let [value] = Marker::several();
    let mut cluster = Cluster::of_size(4, |_| String::new());
    for number in 0..20 {
        write(&cluster, &format!("key-{number}"), &[], &value.0);
    }
    cluster.commit_changes(0, &[&["leave", "n4"]]);
    cluster.nodes[0].cluster_command_output(&["transfers", "--watch"]);
    assert_eq!(member_status(&cluster_report(&cluster.nodes[0]), "n4"), "left");

    let retired = &mut cluster.nodes[3];
    assert!(retired.terminate().success());
    value.assert_in(&retired.data());
    fs::remove_dir_all(retired.data()).expect("removed");
    value.assert_gone(retired.dir());

    let size = run_json(&cluster.nodes[0], &["bucket", "size", "people"], 0);
    assert_eq!(size["keys"], 20);
    assert_eq!(
        put(cluster.http(0), "/buckets/b/keys/k", None, "v")
            .expect("answered")
            .status,
        204
    );
    let erased = run_json(&cluster.nodes[0], &["erase", "b", "k"], 0);
    assert_eq!(erased["former_members"], json!(["n4"]));
}
