//! Corrupts bytes on disk. A node must detect and report the damage, keep everything else, and fetch only
//! what it lost.

use std::fs;
use std::ops::Range;
use std::path::PathBuf;

use crate::cluster::{Cluster, Node, cartwheel, wait_until};
use crate::http::{self, delete, get, put};

const KEYS: Range<usize> = 0..400;

fn path(key: usize) -> String {
    format!("/buckets/carts/keys/cart-{key}")
}

fn value(key: usize) -> String {
    format!("{key:06}").repeat(700)
}

fn write(cluster: &Cluster, keys: Range<usize>, w: usize) {
    for key in keys {
        let written = put(
            cluster.http(key % w),
            &format!("{}?w={w}", path(key)),
            None,
            &value(key),
        );
        assert_eq!(written.expect("answered").status, 204);
    }
}

/// Flushes the journal of `node` into a table, and flips a bit at `percent` of the table's length.
fn flip_bit(node: &Node, percent: usize) {
    assert!(
        node.cluster_command_output(&["scrub"])
            .contains("found no damage")
    );
    let tables = fs::read_dir(node.data().join("engine/records/tables"))
        .expect("listed")
        .flatten();
    let table: PathBuf = tables
        .max_by_key(|entry| entry.metadata().expect("a file").len())
        .expect("a table")
        .path();
    let file = fs::File::options()
        .read(true)
        .write(true)
        .open(&table)
        .expect("opened");
    let bytes = fs::read(&table).expect("readable");
    let at = bytes.len() * percent / 100;
    std::os::unix::fs::FileExt::write_all_at(&file, &[bytes[at] ^ 1], at as u64).expect("written");
}

pub fn wait_until_caught_up(node: &Node) {
    wait_until(&format!("{} holds all its data", node.name), || {
        let status = get(node.http, "/cartwheel/status")
            .map(|page| page.body)
            .unwrap_or_default();
        let status: serde_json::Value = serde_json::from_str(&status).unwrap_or_default();
        status["serves"] == true
            && ["recovering", "fetches", "trees_missing"]
                .iter()
                .all(|left| status[left] == 0)
    });
}

#[test]
#[ignore = "second tier: slow"]
fn the_scrub_finds_a_flipped_bit_and_the_node_fetches_only_that_block() {
    let mut cluster = Cluster::of_three_with(&["scrub_interval_ms = 200"]);
    write(&cluster, KEYS, 3);
    let node = &cluster.nodes[1];
    flip_bit(node, 50);
    node.wait_until_logged("399 records could be read, with 1 gaps");
    wait_until_caught_up(node);
    assert!(
        get(node.http, "/metrics")
            .expect("answered")
            .body
            .contains("\ncartwheel_files_damaged_total 1\n")
    );
    let repaired: u64 = cluster
        .nodes
        .iter()
        .map(|node| node.status()["keys_repaired"].as_u64().expect("a number"))
        .sum();
    assert!(
        !node.has_quarantined_data() && node.status()["keys_repaired"].as_u64() <= Some(4),
        "{repaired} keys"
    );
    cluster.nodes[0].kill();
    cluster.nodes[2].kill();
    for key in KEYS {
        let own = get(cluster.http(1), &format!("{}?r=1", path(key))).expect("answered");
        assert_eq!(own.values(), [value(key)], "{}", path(key));
    }
}

#[test]
#[ignore = "second tier: slow"]
fn two_nodes_with_the_only_copies_fill_each_others_gaps_and_serve_their_other_keys() {
    let mut cluster = Cluster::of_three_with(&["scrub_interval_ms = 0"]);
    cluster.nodes[2].kill();
    write(&cluster, KEYS, 2);
    for (node, percent) in cluster.nodes.iter().zip([20, 70]) {
        flip_bit(node, percent);
        let scrub = node.cluster_command(&["scrub"]);
        assert!(
            String::from_utf8_lossy(&scrub.stdout).contains("found 1 damaged file"),
            "{scrub:?}"
        );
        assert_eq!(scrub.status.code(), Some(1));
        assert!((1..=2).contains(&node.status()["recovering"].as_u64().expect("a number")));
    }
    let json = [crate::data_commands::JSON];
    let header = crate::http::send(
        cluster.http(0),
        "POST",
        "/cartwheel/data/backup-header",
        &json,
        "null",
    );
    assert!(header.expect("answered").body.contains("cannot back up yet"));
    let read = |key: usize| get(cluster.http(0), &path(key)).expect("answered");
    wait_until("all keys are read without n3", || {
        KEYS.map(read).all(|response| response.status == 200)
    });
    cluster.nodes[2].start();
    cluster.nodes.iter().for_each(wait_until_caught_up);
    assert!(
        KEYS.into_iter()
            .all(|key| get(cluster.http(2), &path(key)).expect("answered").values() == [value(key)])
    );
}

#[test]
#[ignore = "second tier: slow"]
fn security_stays_on_whichever_files_with_the_clusters_state_are_lost() {
    let mut cluster = Cluster::of_three();
    let url = format!("http://{}", cluster.http(0));
    for words in [
        "add-user oscar password=secret",
        "add-source all 127.0.0.1/32 password",
        "grant cartwheel.admin on any to oscar",
        "enable --force",
    ] {
        let done = cartwheel()
            .args(["admin", "security"])
            .args(words.split(' '))
            .args(["--node", &url])
            .output();
        assert!(done.expect("run").status.success(), "{words}");
    }
    let status = |node: &Node| get(node.http, &path(0)).map(|response| response.status).ok();
    let is_saved = |node: &Node| {
        fs::read(node.data().join("cluster"))
            .is_ok_and(|bytes| bytes.windows(7).any(|word| word == b"enabled"))
    };
    cluster
        .nodes
        .iter()
        .for_each(|node| wait_until("security is on", || status(node) == Some(426) && is_saved(node)));
    for (lost, has_users) in [
        (&["cluster", "secured"][..], true),
        (&["cluster", "cluster.copy"], false),
    ] {
        cluster.nodes.iter_mut().for_each(Node::kill);
        for node in &mut cluster.nodes {
            lost.iter()
                .for_each(|file| fs::remove_file(node.data().join(file)).expect("removed"));
            node.spawn();
        }
        for node in &cluster.nodes {
            wait_until("the node is ready", || {
                get(node.http, "/ready").is_ok_and(|ready| ready.status == 200)
            });
            assert_eq!(status(node), Some(426));
            let warning = "has lost the cluster's users";
            if has_users {
                assert!(!node.log().contains(warning));
            } else {
                node.wait_until_logged(warning);
            }
        }
    }
}

#[test]
fn a_manual_compaction_leaves_no_deleted_value_in_the_engine() {
    let cluster = Cluster::of_three();
    write(&cluster, 0..20, 3);
    let node = &cluster.nodes[0];
    node.cluster_command_output(&["scrub"]);
    assert_eq!(
        delete(node.http, &format!("{}?w=3", path(7)), None)
            .expect("answered")
            .status,
        204
    );
    let is_on_disk = |key: usize| {
        let grep = std::process::Command::new("grep")
            .args(["-rq", &value(key)[..600]])
            .arg(node.data().join("engine"))
            .status();
        grep.expect("grep").success()
    };
    assert!(is_on_disk(7));
    assert!(
        node.cluster_command_output(&["compact"])
            .starts_with("compacted the store of n1 ")
    );
    assert!(!is_on_disk(7));
    assert_eq!(
        http::get(node.http, &format!("{}?r=3", path(8)))
            .expect("answered")
            .values(),
        [value(8)]
    );
}

#[test]
#[ignore = "second tier: slow"]
fn writes_are_read_back_from_a_quarantined_directory() {
    let mut cluster = Cluster::of_three();
    write(&cluster, 0..20, 3);
    cluster.nodes.iter_mut().for_each(Node::kill);
    let old = cluster.nodes[0].data().with_extension("old-1");
    let config = cluster.nodes[0].config();
    fs::rename(cluster.nodes[0].data(), &old).expect("renamed");
    cluster.nodes[1..].iter().for_each(Node::lose_disk);
    cluster.nodes.iter_mut().for_each(Node::spawn);
    cluster.nodes.iter().for_each(wait_until_caught_up);
    let read_back = |options: &[&str]| {
        let output = cartwheel()
            .arg("read-back")
            .arg(&old)
            .arg("--config")
            .arg(&config)
            .args(options)
            .output()
            .expect("run");
        String::from_utf8([output.stdout, output.stderr].concat()).expect("text")
    };
    wait_until("n1 has saved the cluster's state", || {
        cluster.nodes[0].data().join("cluster").exists()
    });
    assert!(read_back(&[]).contains("stop the node first"));
    cluster.nodes[0].terminate();
    let unknown = read_back(&["--bucket", "other"]);
    assert!(
        unknown.contains("has no bucket other, so nothing was merged"),
        "{unknown}"
    );
    assert!(read_back(&["--dry-run", "--bucket", r"c\x61rts"]).contains("has no bucket"));
    assert!(read_back(&["--dry-run", "--bucket", "carts"]).contains("lacks 20 keys"));
    let listed = read_back(&["--dry-run"]);
    assert!(
        listed.contains("missing carts/cart-7\n") && listed.contains("lacks 20 keys"),
        "{listed}"
    );
    assert!(read_back(&[]).contains("received 20 keys"));
    assert!(read_back(&[]).contains("received 0 keys"));
    cluster.nodes[0].start();
    let is_on_n2 = |key| {
        get(cluster.http(1), &format!("{}?r=3", path(key)))
            .is_ok_and(|response| response.status == 200 && response.values() == [value(key)])
    };
    wait_until("the cluster has the keys", || (0..20).all(is_on_n2));
}
