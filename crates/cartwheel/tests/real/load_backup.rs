//! Tests importing a backup into another cluster.

use std::fs;

use serde_json::json;

use crate::cluster::{Cluster, Node};
use crate::data_commands::{create_type, run, run_json};
use crate::export::{TYPES, in_parallel, path_in, write_key};
use crate::plain_data::contents;

fn security(node: &Node, words: &str) -> String {
    let words = Vec::from_iter(["security"].into_iter().chain(words.split(' ')));
    let (is_done, output) = node.admin(&words);
    assert!(is_done, "{words:?}: {output}");
    output
}

#[test]
#[ignore = "second tier: slow"]
fn one_command_loads_a_backup_with_its_types_and_users() {
    let old = Cluster::of_size(5, |_| String::new());
    for kind in TYPES {
        create_type(&old, kind, &json!({ "datatype": kind }));
    }
    in_parallel(200, |number| write_key(&old, number));
    for words in [
        "add-group staff",
        "add-group cashiers groups=staff",
        "add-user shop password=anchovy groups=cashiers",
        "add-source shop 10.0.0.0/8 password",
        "grant riak_kv.get,riak_kv.put on counter shop to cashiers",
    ] {
        security(&old.nodes[0], words);
    }
    let backup = path_in(&old, "monday");
    run(&old.nodes[0], &["backup", "create", &backup], 0);

    let new = Cluster::of_three();
    let node = &new.nodes[0];
    let one_bucket = run_json(node, &["import", &backup, "--bucket", "plain1"], 0);
    assert_eq!(one_bucket["imported"], 60);
    assert!(!security(node, "print-users").contains("shop"));

    for added in [3, 0] {
        let loaded = run_json(node, &["import", &backup, "--users"], 0);
        assert_eq!(loaded["users"]["added"], added);
        assert_eq!(contents(node), contents(&old.nodes[0]));
        for listing in [
            "print-users",
            "print-groups",
            "print-sources",
            "print-grants shop",
        ] {
            assert_eq!(security(node, listing), security(&old.nodes[0], listing));
        }
    }

    let log = node.log();
    let line = log
        .lines()
        .find(|line| line.contains("add-user"))
        .expect("an audit line");
    assert!(
        line.contains("from=127.0.0.1") && line.contains(r#""name":"shop""#),
        "{line}"
    );
    assert!(line.contains(r#""password_hash":"hidden""#), "{line}");

    assert!(
        run(node, &["import", &backup, "--bucket", "cats"], 2)
            .1
            .contains("no keys in")
    );
    let layers = fs::read_dir(format!("{backup}/n2/layers")).unwrap();
    let layer = layers
        .map(|entry| entry.unwrap().path())
        .find(|path| !path.ends_with("index"))
        .unwrap();
    let size = layer.metadata().unwrap().len();
    fs::write(&layer, vec![0; size as usize]).unwrap();
    assert!(run(node, &["import", &backup], 0).1.contains("is damaged"));
}

#[test]
fn a_smaller_cluster_lowers_the_number_of_replicas() {
    let old = Cluster::of_three();
    create_type(&old, "safe", &json!({ "n_val": 3, "w": 3 }));
    run(&old.nodes[0], &["put", "b", "k", "v", "--type", "safe"], 0);
    let backup = path_in(&old, "monday");
    run(&old.nodes[0], &["backup", "create", &backup], 0);

    let new = Cluster::of_size(1, |_| String::new());
    let (_, warnings) = run(&new.nodes[0], &["import", &backup], 0);
    assert!(warnings.contains("n_val is lowered to 1"), "{warnings}");
    assert_eq!(contents(&new.nodes[0]), contents(&old.nodes[0]));
}

#[test]
fn a_literal_bucket_name_wins_if_it_has_keys() {
    let cluster = Cluster::of_three();
    let node = &cluster.nodes[0];
    create_type(&cluster, "eu", &json!({}));
    run(node, &["put", "carts", "k", "typed", "--type", "eu"], 0);
    for (night, expected) in [("monday", "typed"), ("tuesday", "literal")] {
        let backup = path_in(&cluster, night);
        run(node, &["backup", "create", &backup], 0);
        let export = [
            "export",
            "-",
            "--format",
            "jsonl",
            "--bucket",
            "eu/carts",
            "--from-backup",
            &backup,
        ];
        assert!(run(node, &export, 0).0.contains(expected));
        run(
            node,
            &["put", "eu/carts", "k", "literal", "--names", "literal"],
            0,
        );
    }
}
