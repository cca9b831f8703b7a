//! Tests backups that share their files with earlier ones.

use std::fs;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::PathBuf;

use serde_json::Value;

use crate::cluster::{Cluster, Node};
use crate::data_commands::{run, run_json};
use crate::export::{in_parallel, path_in};
use crate::http::{delete, get, put};
use crate::plain_data::{contents, sorted_lines};

fn write(cluster: &Cluster, key: usize, value: Option<&str>) {
    let node = cluster.http(0);
    let path = format!("/buckets/b/keys/{key}");
    let seen = get(node, &path).unwrap();
    let path = path + "?w=all";
    match value {
        Some(value) => assert_eq!(put(node, &path, seen.vclock(), value).unwrap().status, 204),
        None => assert!(matches!(
            delete(node, &path, seen.vclock()).unwrap().status,
            204 | 404
        )),
    }
}

fn filled() -> (Cluster, String) {
    let cluster = Cluster::of_three();
    in_parallel(300, |key| write(&cluster, key, Some("first")));
    let dir = path_in(&cluster, "nightly");
    (cluster, dir)
}

fn back_up(node: &Node, dir: &str, options: &[&str]) -> String {
    let words = [&["backup", "create", dir, "--keep", "3"], options].concat();
    let made: Value = run_json(node, &words, 0);
    made["path"].as_str().unwrap().to_owned()
}

fn contents_of(node: &Node, backup: &str) -> Vec<String> {
    let words = ["export", "-", "--format", "jsonl", "--from-backup", backup];
    sorted_lines(&run(node, &words, 0).0)
}

/// Returns the layers of n1 that another backup has too.
fn shared_layers(backup: &str) -> Vec<PathBuf> {
    let entries = fs::read_dir(format!("{backup}/n1/layers")).unwrap();
    let paths = entries.map(|entry| entry.unwrap().path());
    paths
        .filter(|path| path.metadata().unwrap().nlink() > 1)
        .collect()
}

#[test]
#[ignore = "second tier: slow"]
fn each_backup_is_whole_whichever_others_are_gone() {
    let (mut cluster, dir) = filled();
    let mut backups = Vec::new();
    for night in 0..6 {
        for key in night * 7..night * 7 + 20 {
            let value = format!("night {night}");
            write(&cluster, key, (key % 3 != night % 3).then_some(&value));
        }
        backups.push((back_up(&cluster.nodes[0], &dir, &[]), contents(&cluster.nodes[0])));
    }

    let [.., (first, _), (middle, expected), (last, _)] = &backups[..] else {
        unreachable!()
    };
    assert!(!shared_layers(middle).is_empty());
    assert!(shared_layers(&back_up(&cluster.nodes[0], &dir, &["--full"])).is_empty());
    assert!(!fs::exists(first).unwrap());
    assert_eq!(contents_of(&cluster.nodes[0], last), backups[5].1);
    fs::remove_dir_all(last).unwrap();

    cluster.nodes.iter_mut().for_each(Node::kill);
    for node in &cluster.nodes {
        node.lose_disk();
        run(
            node,
            &["restore", middle, "--config", node.config().to_str().unwrap()],
            0,
        );
    }
    cluster.start();
    assert_eq!(contents(&cluster.nodes[1]), *expected);
}

#[test]
#[ignore = "second tier: slow"]
fn damage_to_a_shared_file_is_found_and_does_not_spread() {
    let (cluster, dir) = filled();
    let node = &cluster.nodes[0];
    let expected = contents(node);
    let damages: [fn(&PathBuf); 3] = [
        |path| {
            fs::File::options()
                .write(true)
                .open(path)
                .unwrap()
                .write_all_at(b"rot", 20)
                .unwrap();
        },
        |path| fs::write(path, "").unwrap(),
        |path| fs::remove_file(path).unwrap(),
    ];

    back_up(node, &dir, &[]);
    for damage in damages {
        let earlier = back_up(node, &dir, &[]);
        damage(&shared_layers(&earlier)[0]);
        run(node, &["backup", "verify", &earlier], 1);

        let (_, warnings) = run(node, &["backup", "create", &dir, "--keep", "3"], 0);
        assert!(warnings.contains("this backup has a fresh copy"), "{warnings}");
        let latest = &run_json(node, &["backup", "list", &dir], 0)[0];
        assert_eq!(contents_of(node, latest["name"].as_str().unwrap()), expected);
    }
}

#[test]
fn a_node_reads_back_from_a_backup_but_does_not_run_on_one() {
    let (mut cluster, dir) = filled();
    let member = back_up(&cluster.nodes[0], &dir, &[]) + "/n1";
    cluster.nodes[0].kill();
    let node = &cluster.nodes[0];
    let config = node.config();
    let config = config.to_str().unwrap();

    let (report, _) = run(node, &["read-back", &member, "--config", config], 0);
    assert!(report.contains("300"), "{report}");

    node.lose_disk();
    _ = fs::remove_dir(node.data());
    fs::rename(&member, node.data()).unwrap();
    let (_, why) = run(node, &["serve", "--config", config], 2);
    assert!(why.contains("`cartwheel restore`"), "{why}");
}
