//! Tests `cartwheel backup create`, `list` and `prune`.

use std::fs;
use std::path::Path;
use std::process::{Child, Stdio};

use serde_json::{Value, json};

use crate::cluster::{Cluster, Node, wait_until, wait_until_all_are_connected};
use crate::data_commands::{command_at, create_type, run, run_json};
use crate::export::{TYPES, in_parallel, path_in, write_key};
use crate::http::get;
use crate::plain_data::{contents, sorted_lines};

fn filled(size: usize) -> Cluster {
    let cluster = Cluster::of_size(size, |_| String::new());
    for kind in TYPES {
        create_type(&cluster, kind, &json!({ "datatype": kind }));
    }
    in_parallel(200, |number| write_key(&cluster, number));
    cluster
}

/// Returns once the backup has copied some records, but not all.
fn start_slow_backup(cluster: &Cluster, dir: &str) -> Child {
    let mut command = command_at(&cluster.nodes[0], &["backup", "create", dir, "--rate-limit", "30kB"]);
    let child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let tables = Path::new(dir).join("n2.partial/engine/records/tables");
    wait_until("the backup is under way", || fs::read_dir(&tables).is_ok_and(|tables| tables.count() > 1));
    child
}

fn assert_has(cluster: &Cluster, dir: &str, expected: &[String]) {
    run(&cluster.nodes[0], &["backup", "verify", dir], 0);
    let (lines, _) = run(&cluster.nodes[0], &["export", "-", "--format", "jsonl", "--from-backup", dir], 0);
    assert_eq!(sorted_lines(&lines), expected);
}

fn assert_is_incomplete(node: &Node, dir: &str) {
    assert!(run(node, &["backup", "verify", dir], 1).1.contains("is incomplete"));
    assert!(run(node, &["export", "-", "--from-backup", dir], 1).1.contains("is incomplete"));
    let config = node.config();
    assert!(
        run(node, &["restore", dir, "--config", config.to_str().unwrap()], 2).1.contains("is incomplete")
    );
    assert_eq!(run_json(node, &["backup", "list", dir], 0)[0]["complete"], false);
    assert!(node.cluster_command_output(&["status"]).contains("last backup: none"));
}

fn restart(cluster: &mut Cluster, nodes: &[usize]) {
    nodes.iter().for_each(|index| cluster.nodes[*index].spawn());
    cluster.nodes.iter_mut().for_each(Node::wait_until_ready);
    wait_until_all_are_connected(&cluster.nodes);
    cluster.wait_until_drained();
}

#[test]
fn a_cluster_is_restored_from_a_backup_that_was_interrupted() {
    let mut cluster = filled(5);
    let before = contents(&cluster.nodes[0]);
    let dir = path_in(&cluster, "away/monday");
    let mut command = start_slow_backup(&cluster, &dir);
    assert!(run(&cluster.nodes[0], &["backup", "create", &dir], 1).1.contains("in use"));
    command.kill().unwrap();
    command.wait().unwrap();
    assert_is_incomplete(&cluster.nodes[0], &dir);

    assert!(run(&cluster.nodes[0], &["backup", "create", &dir], 0).1.contains("continuing the backup"));
    assert!(run(&cluster.nodes[0], &["backup", "create", &dir], 1).1.contains("already a complete backup"));
    crate::backup::assert_private(dir.as_ref());
    assert_has(&cluster, &dir, &before);
    assert!(cluster.nodes[3].cluster_command_output(&["status"]).contains(" ago\n"));
    assert!(get(cluster.http(2), "/metrics").unwrap().body.contains("cartwheel_backup_timestamp_seconds 1"));

    cluster.nodes.iter_mut().for_each(Node::kill);
    for node in &cluster.nodes {
        node.lose_disk();
        run(node, &["restore", &dir, "--config", node.config().to_str().unwrap()], 0);
    }
    restart(&mut cluster, &[0, 1, 2, 3, 4]);
    assert_eq!(contents(&cluster.nodes[1]), before);
    assert_eq!(get(cluster.http(0), "/buckets/plain1/index/group_int/7").unwrap().body, r#"{"keys":["k7"]}"#);
    assert!(!cluster.nodes.iter().any(Node::has_quarantined_data));
}

#[test]
fn a_second_run_adds_the_member_that_died() {
    let mut cluster = filled(3);
    let before = contents(&cluster.nodes[0]);
    let dir = path_in(&cluster, "monday");
    let command = start_slow_backup(&cluster, &dir);
    cluster.nodes[1].kill();
    let output = command.wait_with_output().unwrap();
    assert!(String::from_utf8_lossy(&output.stderr).contains("incomplete: missing n2;"), "{output:?}");
    assert_is_incomplete(&cluster.nodes[0], &dir);

    let written = || fs::metadata(format!("{dir}/n1/identity")).unwrap().modified().unwrap();
    let first = written();
    restart(&mut cluster, &[1]);
    run(&cluster.nodes[0], &["backup", "create", &dir], 0);
    assert_eq!(written(), first, "n1 is not copied again");
    assert_has(&cluster, &dir, &before);
}

#[test]
fn a_backup_of_a_cluster_that_had_no_identity_yet_can_be_completed() {
    let cluster = Cluster::of_size(1, |_| String::new());
    let dir = path_in(&cluster, "monday");
    let mut manifest = run_json(&cluster.nodes[0], &["backup", "create", &dir], 0)["backup"].take();
    let identity = manifest["identity"].take();
    assert!(identity.is_string(), "the command waits for a cluster that has just started");
    manifest["members"]["n1"]["copied"].take();
    fs::write(format!("{dir}/backup.json"), manifest.to_string()).unwrap();
    assert_eq!(run_json(&cluster.nodes[0], &["backup", "create", &dir], 0)["backup"]["identity"], identity);
}

/// Two members have the only copies of some writes, miss the first run, and hand them off before the second.
#[test]
#[ignore = "second tier: slow"]
fn hints_do_not_slip_between_two_runs() {
    let mut cluster = Cluster::of_size(5, |_| String::new());
    cluster.nodes[..3].iter_mut().for_each(|node| assert!(node.terminate().success()));
    for key in 0..40 {
        run(&cluster.nodes[3], &["put", "carts", &key.to_string(), "milk", "--blind"], 0);
    }
    cluster.nodes[3..].iter_mut().for_each(Node::kill);
    cluster.nodes[..3].iter_mut().for_each(Node::spawn);
    for node in &cluster.nodes[..3] {
        wait_until("it serves", || get(node.http, "/ready").is_ok_and(|ready| ready.status == 200));
    }
    let dir = path_in(&cluster, "monday");
    assert!(run(&cluster.nodes[0], &["backup", "create", &dir], 1).1.contains("missing n4, n5"));
    restart(&mut cluster, &[3, 4]);
    assert!(run(&cluster.nodes[0], &["backup", "create", &dir], 0).1.contains("copying all members again"));
    let file = path_in(&cluster, "all.jsonl");
    assert_eq!(run_json(&cluster.nodes[0], &["export", &file, "--from-backup", &dir], 0)["keys"], 40);
}

fn names(backups: &Value) -> Vec<&str> {
    let backups = backups.as_array().unwrap().iter();
    backups.map(|backup| backup["name"].as_str().unwrap().rsplit('/').next().unwrap()).collect()
}

/// Damages a backup, or undoes that.
fn flip_a_bit(backup: &Path) {
    let mut bytes = fs::read(backup.join("cluster")).unwrap();
    bytes[9] ^= 1;
    fs::write(backup.join("cluster"), bytes).unwrap();
}

#[test]
fn pruning_a_folder_keeps_other_files_and_the_last_good_backup() {
    let cluster = Cluster::of_size(1, |_| String::new());
    let node = &cluster.nodes[0];
    let root = cluster.dir.path().join("away");
    let dir = root.to_str().unwrap();
    for name in ["d", "c", "b", "a"] {
        run(node, &["backup", "create", &format!("{dir}/{name}")], 0);
    }
    assert!(run(node, &["backup", "create", dir], 2).1.contains("is not empty"));
    fs::remove_dir_all(root.join("a/n1/engine")).unwrap();
    fs::create_dir(root.join("photos")).unwrap();
    fs::write(root.join("d/notes"), "mine").unwrap();
    let prune = ["backup", "prune", dir, "--keep", "1"];

    flip_a_bit(&root.join("b/n1"));
    assert!(run(node, &prune, 1).1.contains("nothing was deleted"));
    flip_a_bit(&root.join("b/n1"));
    run(node, &["backup", "prune", dir, "--keep", "0"], 2);
    run(node, &[&prune[..], &["--dry-run"]].concat(), 0);
    assert_eq!(names(&run_json(node, &prune, 0)["deleted"]), ["c", "d"]);
    assert_eq!(names(&run_json(node, &["backup", "list", dir], 0)), ["a", "b"]);
    assert!(root.join("photos").exists() && root.join("d/notes").exists() && !root.join("c").exists());
}

#[test]
fn pruning_on_the_nodes_keeps_the_last_backup_of_all_members() {
    let mut cluster = Cluster::of_three();
    let node = &cluster.nodes[0];
    node.cluster_command_output(&["backup", "old", "--all"]);
    node.cluster_command_output(&["backup", "good", "--all"]);
    node.cluster_command_output(&["backup", "single"]);
    std::os::unix::fs::symlink(node.data(), node.backup("link")).unwrap();
    let prune = ["backup", "prune", "--keep", "1"];

    flip_a_bit(&cluster.nodes[2].backup("good"));
    run(node, &prune, 1);
    assert!(node.backup("old").exists());
    flip_a_bit(&cluster.nodes[2].backup("good"));
    assert_eq!(names(&run_json(node, &prune, 0)["deleted"]), ["old"]);
    let left = run_json(node, &["backup", "list"], 0);
    assert_eq!(names(&left), ["single", "good"]);
    assert_eq!(left[0]["missing"], json!(["n2", "n3"]));

    cluster.nodes[1].kill();
    assert!(run(&cluster.nodes[0], &prune, 1).1.contains("the backups of n2 are unknown"));
}
