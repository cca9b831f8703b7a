//! Tests `cartwheel backup create`, `list` and `prune`.

use std::fs;
use std::path::Path;
use std::process::{Child, Stdio};

use rustix::process::{Pid, Signal, kill_process};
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
    let mut command = command_at(
        &cluster.nodes[0],
        &["backup", "create", dir, "--rate-limit", "30kB"],
    );
    let child = command
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let tables = Path::new(dir).join("n2.partial/layers");
    wait_until("the backup is under way", || {
        fs::read_dir(&tables).is_ok_and(|tables| tables.count() > 3)
    });
    child
}

fn interrupt_backup(cluster: &Cluster, dir: &str) {
    let mut command = start_slow_backup(cluster, dir);
    command.kill().unwrap();
    command.wait().unwrap();
}

fn edit_manifest(dir: &str, edit: impl FnOnce(&mut Value)) {
    let path = format!("{dir}/backup.json");
    let mut manifest: Value = serde_json::from_slice(&fs::read(&path).unwrap()).unwrap();
    manifest.as_object_mut().unwrap().remove("checksum");
    edit(&mut manifest);
    fs::write(path, manifest.to_string()).unwrap();
}

fn assert_has(cluster: &Cluster, dir: &str, expected: &[String], export_status: i32) {
    run(&cluster.nodes[0], &["backup", "verify", dir], 0);
    let (lines, _) = run(
        &cluster.nodes[0],
        &["export", "-", "--format", "jsonl", "--from-backup", dir],
        export_status,
    );
    assert_eq!(sorted_lines(&lines), expected);
}

fn assert_is_incomplete(node: &Node, dir: &str) {
    assert!(
        run(node, &["backup", "verify", dir], 1)
            .1
            .contains("is incomplete")
    );
    assert!(
        run(node, &["export", "-", "--from-backup", dir], 1)
            .1
            .contains("is incomplete")
    );
    let config = node.config();
    assert!(
        run(node, &["restore", dir, "--config", config.to_str().unwrap()], 2)
            .1
            .contains("is incomplete")
    );
    assert_eq!(run_json(node, &["backup", "list", dir], 0)[0]["complete"], false);
    assert!(
        node.cluster_command_output(&["status"])
            .contains("last backup: none")
    );
}

fn restart(cluster: &mut Cluster, nodes: &[usize]) {
    nodes.iter().for_each(|index| cluster.nodes[*index].spawn());
    cluster.nodes.iter_mut().for_each(Node::wait_until_ready);
    wait_until_all_are_connected(&cluster.nodes);
    cluster.wait_until_drained();
}

#[test]
#[ignore = "second tier: slow"]
fn a_cluster_is_restored_from_a_backup_that_was_interrupted() {
    let mut cluster = filled(5);
    let before = contents(&cluster.nodes[0]);
    let dir = path_in(&cluster, "away/monday");
    let mut command = start_slow_backup(&cluster, &dir);
    assert!(
        run(&cluster.nodes[0], &["backup", "create", &dir], 1)
            .1
            .contains("in use")
    );
    command.kill().unwrap();
    command.wait().unwrap();
    assert_is_incomplete(&cluster.nodes[0], &dir);

    assert!(
        run(&cluster.nodes[0], &["backup", "create", &dir], 0)
            .1
            .contains("continuing the backup")
    );
    assert!(
        run(&cluster.nodes[0], &["backup", "create", &dir], 1)
            .1
            .contains("already a complete backup")
    );
    crate::backup::assert_private(dir.as_ref());
    assert_has(&cluster, &dir, &before, 0);
    assert!(
        cluster.nodes[3]
            .cluster_command_output(&["status"])
            .contains(" ago\n")
    );
    assert!(
        get(cluster.http(2), "/metrics")
            .unwrap()
            .body
            .contains("cartwheel_backup_timestamp_seconds 1")
    );

    cluster.nodes.iter_mut().for_each(Node::kill);
    for node in &cluster.nodes {
        node.lose_disk();
        run(
            node,
            &["restore", &dir, "--config", node.config().to_str().unwrap()],
            0,
        );
    }
    restart(&mut cluster, &[0, 1, 2, 3, 4]);
    assert_eq!(contents(&cluster.nodes[1]), before);
    assert_eq!(
        get(cluster.http(0), "/buckets/plain1/index/group_int/7")
            .unwrap()
            .body,
        r#"{"keys":["k7"]}"#
    );
    assert!(!cluster.nodes.iter().any(Node::has_quarantined_data));
}

#[test]
#[ignore = "second tier: slow"]
fn a_backup_that_lacks_a_member_is_usable_and_never_changes() {
    let mut cluster = filled(3);
    create_type(&cluster, "cache", &json!({ "w": 1 }));
    let before = contents(&cluster.nodes[0]);
    let dir = path_in(&cluster, "monday");

    // The command was given only the address of the member that dies.
    let command = start_slow_backup(&cluster, &dir);
    cluster.nodes[0].kill();
    let output = command.wait_with_output().unwrap();
    assert!(output.status.success(), "{output:?}");

    let caveat = "lacks n1, so writes with w = 1 may be missing (the default of bucket type cache)";
    for command in ["list", "verify"] {
        let (text, _) = run(&cluster.nodes[1], &["backup", command, &dir], 0);
        assert!(text.contains(caveat), "{text}");
    }

    restart(&mut cluster, &[0]);
    assert!(
        !cluster.nodes[0]
            .cluster_command_output(&["status"])
            .contains("none of n1")
    );
    run(&cluster.nodes[0], &["put", "carts", "bad", "deploy"], 0);
    assert!(
        run(&cluster.nodes[0], &["backup", "create", &dir], 1)
            .1
            .contains("already a usable backup")
    );
    assert_has(&cluster, &dir, &before, 3);

    cluster.nodes.iter_mut().for_each(Node::kill);
    for node in &cluster.nodes {
        let config = node.config();
        let restore = ["restore", &dir, "--config", config.to_str().unwrap()];
        assert!(run(node, &restore, 2).1.contains("already contains data"));
        node.lose_disk();
        run(node, &restore, 0);
    }
    restart(&mut cluster, &[0, 1, 2]);
    assert_eq!(contents(&cluster.nodes[1]), before);
}

#[test]
#[ignore = "second tier: slow"]
fn a_member_that_restarts_is_copied_late_and_two_restart_the_backup() {
    let mut cluster = filled(3);
    let before = contents(&cluster.nodes[0]);
    for (restarted, expected, export_status) in [
        (&[1][..], "got n2 only after an outage", 3),
        (&[1, 2], "it has missed n2, n3", 0),
    ] {
        let dir = path_in(&cluster, &restarted.len().to_string());
        interrupt_backup(&cluster, &dir);
        for index in restarted {
            cluster.nodes[*index].kill();
        }
        restart(&mut cluster, restarted);

        let (_, log) = run(&cluster.nodes[0], &["backup", "create", &dir], 0);
        assert!(log.contains(expected), "{log}");
        assert_has(&cluster, &dir, &before, export_status);
    }
}

#[test]
#[ignore = "second tier: slow"]
fn a_ring_change_that_begins_during_a_backup_restarts_it() {
    let cluster = filled(4);
    let before = contents(&cluster.nodes[0]);
    let dir = path_in(&cluster, "monday");

    let command = start_slow_backup(&cluster, &dir);
    let pid = Pid::from_child(&command);
    kill_process(pid, Signal::STOP).unwrap();
    cluster.nodes[0].cluster_command_output(&["leave", "n4"]);
    cluster.nodes[0].cluster_command_output(&["commit"]);
    kill_process(pid, Signal::CONT).unwrap();

    let output = command.wait_with_output().unwrap();
    assert!(output.status.success(), "{output:?}");
    assert!(
        String::from_utf8_lossy(&output.stderr).contains("the ring has changed"),
        "{output:?}"
    );
    assert_has(&cluster, &dir, &before, 0);
}

/// The restored nodes reach the boot numbers from which the attempt was copied.
#[test]
fn an_attempt_is_not_resumed_across_a_restore() {
    let mut cluster = filled(3);
    let [monday, tuesday] = ["monday", "tuesday"].map(|name| path_in(&cluster, name));
    run(&cluster.nodes[0], &["backup", "create", &monday], 0);
    let nested = format!("{monday}/n1/inner");
    assert!(
        run(&cluster.nodes[0], &["backup", "create", &nested], 2)
            .1
            .contains("is inside the backup")
    );

    cluster.nodes.iter_mut().for_each(Node::kill);
    restart(&mut cluster, &[0, 1, 2]);
    interrupt_backup(&cluster, &tuesday);

    for node in &mut cluster.nodes {
        node.kill();
        node.lose_disk();
        run(
            node,
            &["restore", &monday, "--config", node.config().to_str().unwrap()],
            0,
        );
    }
    restart(&mut cluster, &[0, 1, 2]);
    let (_, log) = run(&cluster.nodes[0], &["backup", "create", &tuesday], 0);
    assert!(log.contains("copying all members again"), "{log}");
}

#[test]
fn a_second_run_destroys_no_value_that_can_be_read() {
    let cluster = Cluster::of_three();
    let node = &cluster.nodes[0];
    let parent = path_in(&cluster, "backups");
    let [damaged, insufficient] = ["damaged", "insufficient"].map(|name| format!("{parent}/{name}"));
    run(node, &["put", "carts", "alice", "GOOD", "-w", "all"], 0);
    run(node, &["backup", "create", &damaged], 0);
    run(node, &["backup", "create", &insufficient], 0);
    run(node, &["put", "carts", "alice", "BAD", "-w", "all"], 0);

    fs::remove_dir_all(format!("{damaged}/n3/layers")).unwrap();
    assert!(
        run(node, &["backup", "verify", &damaged], 1)
            .1
            .contains("n3 cannot be restored")
    );
    assert!(
        run(node, &["backup", "create", &damaged], 1)
            .1
            .contains("name a new folder")
    );

    edit_manifest(&insufficient, |manifest| {
        manifest["members"]["n2"]["copied"].take();
        manifest["members"]["n3"]["copied"].take();
    });
    assert!(
        !run(node, &["backup", "verify", &insufficient], 1)
            .1
            .contains("backup create")
    );
    run(node, &["backup", "create", &insufficient], 0);

    let listed = run_json(node, &["backup", "list", &parent], 0);
    for (index, value) in ["BAD", "GOOD", "GOOD"].into_iter().enumerate() {
        let n1 = format!("{}/n1", listed[index]["name"].as_str().unwrap());
        assert!(
            run(
                node,
                &["export", "-", "--format", "jsonl", "--from-backup", &n1],
                3
            )
            .0
            .contains(value)
        );
    }
}

#[test]
fn the_nightly_job_resumes_tonights_attempt_and_clears_earlier_ones() {
    let cluster = filled(3);
    let node = &cluster.nodes[0];
    let parent = path_in(&cluster, "backups");
    let job = ["backup", "create", &parent, "--keep", "2"];

    let yesterday = format!("{parent}/yesterday");
    interrupt_backup(&cluster, &yesterday);
    edit_manifest(&yesterday, |manifest| {
        manifest["began_ms"] = json!(manifest["began_ms"].as_u64().unwrap() - 86_400_000);
    });
    fs::create_dir(format!("{parent}/2026-11-28T020000Z")).unwrap();
    fs::create_dir(format!("{parent}/photos")).unwrap();
    let first = run_json(node, &job, 0);
    assert_eq!(first["deleted"], json!([yesterday]));

    let tonight = format!("{parent}/tonight");
    interrupt_backup(&cluster, &tonight);
    assert_eq!(run_json(node, &job, 0)["path"], tonight);

    assert_eq!(run_json(node, &job, 0)["deleted"], json!([first["path"]]));
    assert_eq!(
        fs::read_dir(&parent).unwrap().count(),
        3,
        "two backups, and the photos"
    );
    assert!(
        run(node, &["backup", "create", &tonight, "--keep", "2"], 2)
            .1
            .contains("is a backup")
    );
}

#[test]
fn a_backup_of_a_cluster_that_had_no_identity_yet_can_be_completed() {
    let cluster = Cluster::of_size(1, |_| String::new());
    let dir = path_in(&cluster, "monday");
    let mut manifest = run_json(&cluster.nodes[0], &["backup", "create", &dir], 0)["backup"].take();
    let identity = manifest["identity"].take();
    assert!(
        identity.is_string(),
        "the command waits for a cluster that has just started"
    );
    manifest["members"]["n1"]["copied"].take();
    fs::write(format!("{dir}/backup.json"), manifest.to_string()).unwrap();
    assert_eq!(
        run_json(&cluster.nodes[0], &["backup", "create", &dir], 0)["backup"]["identity"],
        identity
    );
}

/// Two members have the only copies of some writes, miss the first run, and hand them off before the second.
#[test]
#[ignore = "second tier: slow"]
fn hints_do_not_slip_between_two_runs() {
    let mut cluster = Cluster::of_size(5, |_| String::new());
    cluster.nodes[..3]
        .iter_mut()
        .for_each(|node| assert!(node.terminate().success()));
    for key in 0..40 {
        run(
            &cluster.nodes[3],
            &["put", "carts", &key.to_string(), "milk", "--blind"],
            0,
        );
    }
    cluster.nodes[3..].iter_mut().for_each(Node::kill);
    cluster.nodes[..3].iter_mut().for_each(Node::spawn);
    for node in &cluster.nodes[..3] {
        wait_until("it serves", || {
            get(node.http, "/ready").is_ok_and(|ready| ready.status == 200)
        });
    }
    let dir = path_in(&cluster, "monday");
    assert!(
        run(&cluster.nodes[0], &["backup", "create", &dir], 1)
            .1
            .contains("missing n4, n5")
    );
    restart(&mut cluster, &[3, 4]);
    assert!(
        run(&cluster.nodes[0], &["backup", "create", &dir], 0)
            .1
            .contains("copying all members again")
    );
    let file = path_in(&cluster, "all.jsonl");
    assert_eq!(
        run_json(&cluster.nodes[0], &["export", &file, "--from-backup", &dir], 0)["keys"],
        40
    );
}

fn names(backups: &Value) -> Vec<&str> {
    let backups = backups.as_array().unwrap().iter();
    backups
        .map(|backup| backup["name"].as_str().unwrap().rsplit('/').next().unwrap())
        .collect()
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
    assert!(
        run(node, &["backup", "create", dir], 2)
            .1
            .contains("is not empty")
    );
    fs::remove_dir_all(root.join("a/n1/layers")).unwrap();
    fs::create_dir(root.join("photos")).unwrap();
    fs::write(root.join("d/notes"), "mine").unwrap();
    let prune = ["backup", "prune", dir, "--keep", "1"];

    let preview = [&prune[..], &["--dry-run"]].concat();
    flip_a_bit(&root.join("b/n1"));
    assert_eq!(names(&run_json(node, &preview, 0)["deleted"]), ["d"]);
    flip_a_bit(&root.join("b/n1"));
    run(node, &["backup", "prune", dir, "--keep", "0"], 2);
    run(node, &["backup", "prune", dir], 2);
    assert_eq!(names(&run_json(node, &prune, 0)["deleted"]), ["c", "d"]);
    assert_eq!(names(&run_json(node, &["backup", "list", dir], 0)), ["a", "b"]);
    assert!(root.join("photos").exists() && root.join("d/notes").exists() && !root.join("c").exists());
}

#[test]
fn retention_spares_protected_backups_and_keeps_no_corrupt_one_in_place_of_a_good_one() {
    let cluster = Cluster::of_size(1, |_| String::new());
    let node = &cluster.nodes[0];
    run(node, &["put", "b", "k", "milk"], 0);
    let dir = path_in(&cluster, "nightly");
    let [protected, oldest, corrupt] =
        ["pre-upgrade", "monday", "tuesday"].map(|name| format!("{dir}/{name}"));
    for backup in [&protected, &oldest, &corrupt] {
        run(node, &["backup", "create", backup], 0);
    }
    run(node, &["backup", "protect", &protected], 0);
    flip_a_bit(&Path::new(&corrupt).join("n1"));

    let (_, warning) = run(node, &["backup", "create", &dir, "--keep", "2"], 0);
    assert!(warning.contains("tuesday is damaged"), "{warning}");
    let exists = || [&protected, &oldest, &corrupt].map(|backup| Path::new(backup).exists());
    assert_eq!(exists(), [true, true, false]);

    run(node, &["backup", "prune", &dir, "--keep", "1"], 0);
    assert_eq!(exists(), [true, false, false]);
    run(node, &["backup", "protect", &protected, "--undo"], 0);
    run(node, &["backup", "prune", &dir, "--keep", "1"], 0);
    assert_eq!(exists(), [false; 3]);
}

#[test]
fn a_backup_with_a_loss_neither_displaces_a_good_one_nor_is_restored_unasked() {
    let mut cluster = Cluster::of_size(1, |_| String::new());
    let dir = path_in(&cluster, "nightly");
    let [good, damaged, lossy] = ["good", "damaged", "lossy"].map(|name| format!("{dir}/{name}"));
    for backup in [&good, &damaged, &lossy] {
        run(&cluster.nodes[0], &["backup", "create", backup], 0);
    }
    edit_manifest(&damaged, |manifest| {
        manifest["members"]["n1"]["damaged_records"] = 1.into();
    });
    edit_manifest(&lossy, |manifest| manifest["lost_partitions"] = 1.into());

    cluster.nodes[0].kill();
    cluster.nodes[0].lose_disk();
    let node = &cluster.nodes[0];
    let config = format!("--config={}", node.config().display());
    for backup in [&damaged, &lossy] {
        assert!(
            run(node, &["restore", backup, &config], 2)
                .1
                .contains("--accept-loss")
        );
    }
    run(node, &["restore", &lossy, &config, "--accept-loss"], 0);

    let pruned = run_json(node, &["backup", "prune", &dir, "--keep", "1"], 0);
    assert_eq!(names(&pruned["deleted"]), ["damaged"]);
}

#[test]
fn a_job_that_is_half_done_does_not_exit_with_0() {
    let cluster = Cluster::of_size(1, |_| String::new());
    let node = &cluster.nodes[0];
    let dir = path_in(&cluster, "nightly");
    let old = format!("{dir}/old");
    run(node, &["backup", "create", &old], 0);

    // No user can delete a directory as a file.
    fs::create_dir(format!("{old}/backup.json.tmp")).unwrap();
    assert_eq!(
        run_json(node, &["backup", "create", &dir, "--keep", "1"], 3)["usable"],
        true
    );

    fs::write(format!("{old}/backup.json"), "{").unwrap();
    let (listed, error) = run(node, &["backup", "list", &dir], 1);
    assert!(
        listed.contains("complete") && error.contains("lacks 1 folder"),
        "{listed}{error}"
    );
}
