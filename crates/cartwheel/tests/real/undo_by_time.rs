//! Tests the scheduled backups: their retention, choosing one by a time, and what a ring change or an erasure costs.

use std::fs;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

use serde_json::{Value, json};

use crate::cluster::{Cluster, Node};
use crate::data_commands::{create_type, run, run_json};
use crate::export::{in_parallel, path_in};
use crate::http::{get, put};
use crate::plain_data::{contents, sorted_lines};
use crate::rollback::now;

/// Runs the job with the options of the shipped service.
fn run_job(node: &Node, dir: &str) -> Value {
    let service = include_str!("../../../../deploy/systemd/cartwheel-backup.service");
    let command = service
        .lines()
        .find_map(|line| line.strip_prefix("ExecStart=cartwheel "))
        .unwrap();
    let command = command
        .replace("/var/lib/cartwheel-backup", dir)
        .replace(" $BACKUP_OPTIONS", "");
    run_json(node, &Vec::from_iter(command.split(' ')), 0)
}

fn write(cluster: &Cluster, key: &str, value: &str) {
    let path = format!("/buckets/orders/keys/{key}");
    assert_eq!(put(cluster.http(0), &path, None, value).unwrap().status, 204);
}

#[test]
fn after_a_deleted_bucket_only_the_writes_since_the_last_backup_are_missing() {
    let cluster = Cluster::of_three();
    let node = &cluster.nodes[0];
    let dir = path_in(&cluster, "backups");
    let is_over = AtomicBool::new(false);

    let (written, last_backup, deleted) = thread::scope(|scope| {
        let traffic = scope.spawn(|| {
            let keys = (0..2_000).take_while(|_| !is_over.load(Ordering::Relaxed));
            Vec::from_iter(keys.map(|key| {
                let began = now();
                write(&cluster, &key.to_string(), "paid");
                (key, began, now())
            }))
        });
        run_job(node, &dir);
        let last_backup = now();
        run_job(node, &dir);

        let since = now();
        run(node, &["bucket", "delete", "orders", "--yes"], 0);
        let deleted = now();
        run_job(node, &dir);
        let window = ["--since", &since, "--until", "now"];
        run(
            node,
            &[
                &["import", &dir, "--bucket", "orders", "--rollback", "--keep-both"],
                &window[..],
            ]
            .concat(),
            0,
        );
        is_over.store(true, Ordering::Relaxed);
        (traffic.join().unwrap(), last_backup, deleted)
    });

    let mut restored = 0;
    for (key, began, ended) in written {
        let values = get(node.http, &format!("/buckets/orders/keys/{key}"))
            .unwrap()
            .values();
        restored += usize::from(ended < last_backup);
        let may_be_missing = ended >= last_backup && began <= deleted;
        assert!(
            values == ["paid"] || (may_be_missing && values.is_empty()),
            "{key}: {values:?}"
        );
    }
    assert!(restored > 0);
}

#[test]
fn a_time_chooses_the_backup_to_read() {
    let cluster = Cluster::of_size(1, |_| String::new());
    let node = &cluster.nodes[0];
    let dir = path_in(&cluster, "backups");
    create_type(&cluster, "counters", &json!({ "datatype": "counter" }));
    let path = "/types/counters/buckets/likes/datatypes/k";
    crate::http::send(node.http, "POST", path, &[crate::data_commands::JSON], "7").unwrap();

    let mut times = vec![now()];
    for value in ["first", "second"] {
        run(node, &["put", "orders", "k", value], 0);
        run_job(node, &dir);
        times.push(now());
    }
    let read = |bucket, key, time: &str, status| {
        run(
            node,
            &["get", bucket, key, "--from-backup", &dir, "--before", time],
            status,
        )
    };
    assert!(
        read("orders", "k", &times[0], 2)
            .1
            .contains("has no backup that had ended by")
    );
    assert_eq!(read("orders", "k", &times[1], 0).0, "first");
    assert_eq!(read("orders", "k", &times[2], 0).0, "second");
    assert_eq!(read("counters/likes", "k", "now", 0).0, "7\n");
    read("orders", "other", "now", 3);

    let other = Cluster::of_size(1, |_| String::new());
    assert!(
        run(&other.nodes[0], &["import", &dir], 2)
            .1
            .contains("--before now")
    );
    run(&other.nodes[0], &["import", &dir, "--before", &times[1]], 0);
    assert_eq!(run(&other.nodes[0], &["get", "orders", "k"], 0).0, "first");
}

#[test]
fn one_erasure_covers_several_buckets_and_an_index() {
    let cluster = Cluster::of_size(1, |_| String::new());
    let node = &cluster.nodes[0];
    let dir = path_in(&cluster, "backups");
    create_type(&cluster, "people", &json!({}));
    run(
        node,
        &["put", "people/users", "ann", "Mill-Lane", "--names", "printed"],
        0,
    );
    for (order, customer) in [("1", "ann"), ("2", "ann"), ("3", "bob")] {
        let headers = [
            ("Content-Type", "text/plain"),
            ("X-Riak-Index-customer_bin", customer),
        ];
        crate::http::send(
            node.http,
            "PUT",
            &format!("/buckets/orders/keys/{order}"),
            &headers,
            "tea",
        )
        .unwrap();
    }
    run_job(node, &dir);

    assert!(
        run(node, &["erase", "users", "ann"], 1)
            .1
            .contains("people/users/ann does")
    );
    let erased = run_json(
        node,
        &[
            "erase",
            "--also",
            "people/users",
            "ann",
            "--index",
            "orders",
            "customer_bin",
            "ann",
        ],
        0,
    );
    assert_eq!(erased["keys"].as_array().unwrap().len(), 3);
    assert_eq!(run(node, &["keys", "orders"], 0).0, "3\n");

    let backup = run_job(node, &dir);
    for layer in fs::read_dir(format!("{}/n1/layers", backup["path"].as_str().unwrap())).unwrap() {
        assert!(!String::from_utf8_lossy(&fs::read(layer.unwrap().path()).unwrap()).contains("Mill-Lane"));
    }
}

#[test]
#[ignore = "second tier: slow"]
fn after_a_ring_change_new_homes_share_the_files_of_former_ones() {
    let mut cluster = Cluster::of_size(4, |_| String::new());
    let dir = path_in(&cluster, "backups");
    in_parallel(400, |key| write(&cluster, &key.to_string(), &"x".repeat(5_000)));
    let first = run_job(&cluster.nodes[0], &dir);

    cluster.commit_changes(0, &[&["leave", "n4"]]);
    cluster.nodes[0].cluster_command_output(&["transfers", "--watch"]);
    write(&cluster, "later", "y");
    let second = run_job(&cluster.nodes[0], &dir);
    let [full, changes] = [&first, &second].map(|backup| backup["transferred_bytes"].as_u64().unwrap());
    assert!(changes < full / 20, "{changes} of {full}");

    let expected = contents(&cluster.nodes[0]);
    let path = second["path"].as_str().unwrap();
    let words = ["export", "-", "--format", "jsonl", "--from-backup", path];
    assert_eq!(sorted_lines(&run(&cluster.nodes[0], &words, 0).0), expected);

    cluster.nodes.iter_mut().for_each(Node::kill);
    cluster.nodes.pop();
    for node in &cluster.nodes {
        node.lose_disk();
        run(
            node,
            &["restore", path, "--config", node.config().to_str().unwrap()],
            0,
        );
    }
    cluster.nodes.iter_mut().for_each(Node::start);
    cluster.nodes.iter_mut().for_each(Node::wait_until_ready);
    assert_eq!(contents(&cluster.nodes[1]), expected);
}

#[test]
fn a_changed_or_lost_manifest_is_damage() {
    let cluster = Cluster::of_size(1, |_| String::new());
    let node = &cluster.nodes[0];
    let dir = path_in(&cluster, "backups");
    write(&cluster, "k", "v");
    run_job(node, &dir);
    let newest = run_job(node, &dir)["path"].as_str().unwrap().to_owned();
    let manifest = format!("{newest}/backup.json");

    let assert_is_skipped = |why: &str| {
        assert!(run(node, &["backup", "verify", &newest], 1).1.contains(why));
        let (value, said) = run(
            node,
            &["get", "orders", "k", "--from-backup", &dir, "--before", "now"],
            0,
        );
        assert!(value.trim() == "v" && said.contains(why), "{said}");
    };
    let text = fs::read_to_string(&manifest).unwrap();
    fs::write(&manifest, text.replace("\"began_ms\": 1", "\"began_ms\": 3")).unwrap();
    assert_is_skipped("is damaged");
    fs::remove_file(&manifest).unwrap();
    assert_is_skipped("has lost its backup.json");
}
