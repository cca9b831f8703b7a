//! Tests the folders that `backup create` of earlier releases wrote, of three members with N = 3.

use std::path::Path;

use tempfile::TempDir;

use super::unpack;
use crate::cluster::{Cluster, Node, wait_until, wait_until_all_are_connected};
use crate::data_commands::{run, run_json};
use crate::http::get;

const RELEASES: [&str; 5] = ["1991d120", "be81804c", "e35d2f2a", "8bc4a11c", "0.3.0"];
/// The number of keys named `key-1`, `key-2` and so on.
const NUMBERED_KEYS: usize = 40;

#[test]
fn a_complete_folder_is_verified_exported_and_restored() {
    for release in RELEASES {
        assert_is_usable(release, "complete", 0, assert_has_the_common_keys);
    }
}

#[test]
fn a_folder_that_lacks_one_member_of_three_is_verified_exported_and_restored() {
    for release in RELEASES {
        assert_is_usable(release, "member-down", 3, |node| {
            assert_has_the_common_keys(node);
            assert_eq!(values(node, "owed"), ["owed"], "written while n3 was down");
        });
    }
}

#[test]
fn incremental_backups_are_verified_exported_restored_and_continued() {
    for release in ["8bc4a11c", "0.3.0"] {
        assert_is_continued(release);
    }
}

fn assert_is_continued(release: &str) {
    let [first, second] = &nights(&unpacked_folders(release))[..] else {
        panic!("the folder has two backups");
    };
    assert_is_usable(release, first, 0, |node| {
        assert_has_nights(node, [&["first"], &["first"], &[]]);
    });
    let check = |node: &Node| assert_has_nights(node, [&[], &["second"], &["second"]]);
    let Cluster { nodes, dir } = &assert_is_usable(release, second, 0, check);

    // The third backup must stand by itself when the old ones are gone.
    let nightly = dir.path().join("nightly");
    let created = run(&nodes[0], &["backup", "create", text(&nightly), "--keep", "1"], 0);
    let [third] = &nights(dir)[..] else {
        panic!("{created:?}");
    };
    assert!(third > second);
    let other_cluster = Cluster::of_size(1, |_| String::new());
    run(
        &other_cluster.nodes[0],
        &["import", text(&dir.path().join(third))],
        0,
    );
    check(&other_cluster.nodes[0]);
}

/// Returns the paths of the backups in `nightly`, oldest first.
fn nights(dir: &TempDir) -> Vec<String> {
    let mut paths = Vec::new();
    for entry in std::fs::read_dir(dir.path().join("nightly"))
        .expect("a folder")
        .flatten()
    {
        if entry.path().is_dir() {
            paths.push(format!("nightly/{}", entry.file_name().display()));
        }
    }
    paths.sort();
    paths
}

fn assert_has_nights(node: &Node, expected: [&[&str]; 3]) {
    assert_has_the_common_keys(node);
    for (key, expected) in ["first-night", "every-night", "second-night"]
        .iter()
        .zip(expected)
    {
        assert_eq!(values(node, key), expected, "{key}");
    }
}

#[test]
fn the_folder_of_a_killed_command_is_refused() {
    for release in RELEASES {
        assert_is_refused(release);
    }
}

fn assert_is_refused(release: &str) {
    let dir = unpacked_folders(release);
    let backup = dir.path().join("killed");
    let file = dir.path().join("export.jsonl");
    let [node, ..] = members(&dir);

    run(&node, &["backup", "verify", text(&backup)], 1);

    run(&node, &["export", text(&file), "--from-backup", text(&backup)], 1);
    assert!(!file.exists());

    run(
        &node,
        &["restore", text(&backup), "--config", text(&node.config())],
        2,
    );
    assert!(!node.data().exists());
}

/// Verifies a folder, and applies `check` to an import of its export and to each restored member. Returns the
/// restored cluster.
fn assert_is_usable(release: &str, folder: &str, export_status: i32, check: fn(&Node)) -> Cluster {
    let dir = unpacked_folders(release);
    let backup = dir.path().join(folder);
    let file = dir.path().join("export.jsonl");

    let other_cluster = Cluster::of_size(1, |_| String::new());
    let importer = &other_cluster.nodes[0];
    run(importer, &["backup", "verify", text(&backup)], 0);
    run(
        importer,
        &["export", text(&file), "--from-backup", text(&backup)],
        export_status,
    );
    run(importer, &["import", text(&file)], 0);
    check(importer);

    let mut nodes = members(&dir);
    for node in &nodes {
        run(
            node,
            &["restore", text(&backup), "--config", text(&node.config())],
            0,
        );
    }

    // The old addresses may be those of the original cluster, which a restored node must not call.
    nodes[0].start();
    nodes[0].wait_until_logged(&format!("trying again peer=\"n2\" address={}", nodes[1].peer));
    for node in &mut nodes[1..] {
        node.start();
    }
    wait_until_all_are_connected(&nodes);

    // This comes before any read, whose repair would fill a member that has started empty.
    wait_until("all members have the same keys", || {
        let [n1, n2, n3] = nodes.each_ref().map(merkle_roots);
        n1 == n2 && n2 == n3
    });
    for node in &nodes {
        check(node);
        assert!(!node.has_quarantined_data());
    }
    Cluster {
        nodes: nodes.into(),
        dir,
    }
}

fn assert_has_the_common_keys(node: &Node) {
    for number in 1..=NUMBERED_KEYS {
        assert_eq!(
            values(node, &format!("key-{number}")),
            [format!("value-{number}")]
        );
    }
    assert_eq!(values(node, "siblings"), ["one", "two"]);
    assert_eq!(
        get(node.http, "/buckets/carts/keys/deleted")
            .expect("answered")
            .status,
        404
    );
    assert_eq!(
        run_json(node, &["get", "-t", "counters", "b", "visits"], 0)["value"],
        5
    );
}

fn values(node: &Node, key: &str) -> Vec<String> {
    let mut values = get(node.http, &format!("/buckets/carts/keys/{key}"))
        .expect("answered")
        .values();
    values.sort();
    values
}

fn merkle_roots(node: &Node) -> Vec<serde_json::Value> {
    let partitions: Vec<serde_json::Value> = node.get_page("partitions");
    partitions
        .iter()
        .map(|partition| partition["root"].clone())
        .collect()
}

fn unpacked_folders(release: &str) -> TempDir {
    let dir = tempfile::tempdir().expect("a directory");
    unpack(&format!("{release}/folders.tar.gz"), dir.path());
    dir
}

/// Configures the members at new addresses, without starting them.
fn members(dir: &TempDir) -> [Node; 3] {
    let nodes = ["n1", "n2", "n3"].map(|name| Node::new(dir, name));
    let addresses = nodes.each_ref().map(|node| (node.name.as_str(), node.peer));
    for node in &nodes {
        node.configure("shop", &addresses);
    }
    nodes
}

fn text(path: &Path) -> &str {
    path.to_str().expect("UTF-8")
}
