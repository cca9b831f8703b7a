use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use crate::cluster::{Cluster, Node, cartwheel, wait_until, wait_until_all_are_connected};
use crate::http::{get, put};

const KEYS: usize = 60;

type Damage = fn(&Path);

fn path(key: usize) -> String {
    format!("/buckets/carts/keys/cart-{key}")
}

fn write_all(cluster: &Cluster, value: &str) {
    for key in 0..KEYS {
        let http = cluster.http(key % 3);
        let current = get(http, &path(key)).expect("answered");
        assert_eq!(
            put(http, &format!("{}?w=all", path(key)), current.vclock(), value)
                .expect("answered")
                .status,
            204
        );
    }
}

/// Asserts that a file, or every file below a directory, is readable only by its owner.
pub fn assert_private(path: &Path) {
    match fs::read_dir(path) {
        Ok(entries) => entries.for_each(|entry| assert_private(&entry.expect("an entry").path())),
        Err(_) => {
            assert_eq!(
                fs::metadata(path).expect("the path exists").permissions().mode() & 0o777,
                0o600,
                "{path:?}"
            );
        }
    }
}

pub fn restore(cluster: &Cluster, node: usize, name: &str) -> std::process::Output {
    let node = &cluster.nodes[node];
    let mut restore = cartwheel();
    restore
        .arg("restore")
        .arg(node.backup(name))
        .arg("--config")
        .arg(node.config());
    restore.output().expect("the binary")
}

#[test]
#[ignore = "second tier: slow"]
fn a_whole_cluster_can_be_restored_from_its_backups() {
    let mut cluster = Cluster::of_three();
    write_all(&cluster, "kept");
    cluster.nodes[0].back_up("monday");
    assert_private(&cluster.nodes[0].backup("monday"));
    write_all(&cluster, "lost");

    let refused = restore(&cluster, 0, "monday");
    assert_eq!(refused.status.code(), Some(2));
    assert!(
        String::from_utf8_lossy(&refused.stderr).contains("it already contains data"),
        "{refused:?}"
    );
    for node in &mut cluster.nodes {
        node.kill();
        node.lose_disk();
    }
    for node in 0..3 {
        let restored = restore(&cluster, node, "monday");
        assert!(restored.status.success(), "{restored:?}");
    }
    cluster.nodes.iter_mut().for_each(Node::spawn);
    cluster.nodes.iter_mut().for_each(Node::wait_until_ready);
    cluster.wait_until_drained();
    for key in 0..KEYS {
        let kept = get(cluster.http(key % 3), &format!("{}?r=all", path(key))).expect("answered");
        assert_eq!(kept.values(), ["kept"], "{}", path(key));
    }
    write_all(&cluster, "after");
    assert!(
        !cluster.nodes.iter().any(Node::has_quarantined_data),
        "no restored node is mistaken for a stale copy"
    );
}

#[test]
#[ignore = "second tier: slow"]
fn a_backup_that_is_restored_on_one_node_only_is_merged() {
    let mut cluster = Cluster::of_three();
    write_all(&cluster, "before");
    // The copy has the same boot count as the original. The node can only detect that it is stale because the
    // other nodes remember later writes.
    cluster.nodes[1].back_up("old");
    write_all(&cluster, "after");
    cluster.nodes[1].kill();
    cluster.nodes[1].lose_disk();
    assert!(restore(&cluster, 1, "old").status.success());
    cluster.nodes[1].start();
    cluster.nodes[1].wait_until_logged("it is a stale copy");
    wait_until("n2 has caught up", || {
        let status = cluster.nodes[1].get_page::<serde_json::Value>("status");
        status["recovering"] == 0 && status["fetches"] == 0 && status["serves"] == true
    });
    assert!(!cluster.nodes[1].has_quarantined_data());
    cluster.wait_until_drained();
    for key in 0..KEYS {
        let kept = get(cluster.http(1), &format!("{}?r=all", path(key))).expect("answered");
        assert_eq!(kept.values(), ["after"], "{}", path(key));
    }
}

/// The copy is misconfigured: one of its nodes connects to a node of the original cluster.
#[test]
#[ignore = "second tier: slow"]
fn a_backup_can_become_a_new_cluster_that_the_original_rejects() {
    let original = Cluster::of_three();
    write_all(&original, "kept");
    original.nodes[0].back_up("monday");
    write_all(&original, "later");
    let dir = tempfile::tempdir().expect("a directory");
    let mut copies = ["n1", "n2", "n3"].map(|name| Node::new(&dir, name));
    let [n1, n2, n3] = [0, 1, 2].map(|node: usize| copies[node].peer);
    let wrong_peer = original.nodes[1].peer;
    for (copy, n2) in copies.iter().zip([wrong_peer, n2, n2]) {
        copy.configure("trial", &[("n1", n1), ("n2", n2), ("n3", n3)]);
    }
    for (copy, node) in copies.iter().zip(&original.nodes) {
        let restore = |options: &[&str]| {
            let mut restore = cartwheel();
            restore
                .arg("restore")
                .arg(node.backup("monday"))
                .arg("--config")
                .arg(copy.config())
                .args(options);
            restore.output().expect("the binary")
        };
        let refused = restore(&[]);
        assert_eq!(refused.status.code(), Some(2));
        assert!(
            String::from_utf8_lossy(&refused.stderr).contains("--as trial restores it as a new cluster"),
            "{refused:?}"
        );
        let restored = restore(&["--as", "trial"]);
        assert!(restored.status.success(), "{restored:?}");
    }
    // This node starts alone, because it would learn the right address if its own n2 connected to it.
    copies[0].spawn();
    let refused = r#"cluster "trial" called cluster "test""#;
    original.nodes[1].wait_until_logged(refused);
    copies[1..].iter_mut().for_each(Node::spawn);
    copies.iter_mut().for_each(Node::wait_until_ready);
    wait_until_all_are_connected(&copies);
    for key in 0..KEYS {
        let copied = get(copies[key % 3].http, &format!("{}?r=all", path(key))).expect("answered");
        assert_eq!(copied.values(), ["kept"], "{}", path(key));
        let present = get(original.http(key % 3), &format!("{}?r=all", path(key))).expect("answered");
        assert_eq!(present.values(), ["later"], "{}", path(key));
    }
    let identity = |node: &Node| node.get_page::<serde_json::Value>("cluster")["identity"].clone();
    wait_until("all have the identity of their cluster", || {
        let original = original.nodes.iter().map(identity);
        let copies = copies.iter().map(identity);
        let original: Vec<_> = original.collect();
        let copies: Vec<_> = copies.collect();
        let is_one = |all: &[serde_json::Value]| all[0].is_string() && all.iter().all(|id| *id == all[0]);
        is_one(&original) && is_one(&copies) && original[0] != copies[0]
    });
    assert!(
        !original
            .nodes
            .iter()
            .chain(&copies)
            .any(Node::has_quarantined_data),
        "no node of either cluster has quarantined its data"
    );
}

/// Each copy has the same configuration as its original except for its own address, so it connects to the
/// original's peers.
#[test]
#[ignore = "second tier: slow"]
fn a_copy_of_a_running_cluster_does_not_affect_it() {
    let original = Cluster::of_three();
    write_all(&original, "before");
    original.nodes[0].back_up("nightly");
    write_all(&original, "after");
    let dir = tempfile::tempdir().expect("a directory");
    let names = ["n1", "n2", "n3"];
    let mut copies = names.map(|name| Node::new(&dir, name));
    for (copy, node) in copies.iter().zip(&original.nodes) {
        let peer = |of: &Node| if of.peer == node.peer { copy.peer } else { of.peer };
        let members: Vec<_> = names.into_iter().zip(original.nodes.iter().map(peer)).collect();
        copy.configure("test", &members);
        let mut restore = cartwheel();
        let restored = restore
            .arg("restore")
            .arg(node.backup("nightly"))
            .arg("--config")
            .arg(copy.config());
        assert!(restored.output().expect("the binary").status.success());
    }
    copies.iter_mut().for_each(Node::spawn);
    wait_until("the copies learn that their originals are running", || {
        copies
            .iter()
            .all(|copy| copy.log().contains("a copy of its data must not run beside it"))
    });
    for key in 0..KEYS {
        let present = get(original.http(key % 3), &format!("{}?r=all", path(key))).expect("answered");
        assert_eq!(present.values(), ["after"], "{}", path(key));
    }
    write_all(&original, "later");
    assert!(
        !original.nodes.iter().any(Node::has_quarantined_data),
        "production keeps its data"
    );
}

#[test]
#[ignore = "second tier: slow"]
fn a_corrupted_backup_is_rejected_with_the_damaged_path() {
    let mut cluster = Cluster::of_three();
    write_all(&cluster, "kept");
    let damages: [(&str, Damage); 7] = [
        ("layers", |dir| change(&first_layer(dir), |bytes| bytes[30] ^= 1)),
        ("layers", |dir| {
            change(&first_layer(dir), |bytes| bytes.truncate(30));
        }),
        ("layers", |dir| {
            fs::remove_file(first_layer(dir)).expect("removed");
        }),
        ("layers/index", |file| change(file, |bytes| bytes[60] ^= 1)),
        ("identity", |file| change(file, |bytes| bytes[60] ^= 1)),
        ("boot", |file| fs::remove_file(file).expect("removed")),
        ("cluster", |file| change(file, |bytes| bytes[20] ^= 1)),
    ];
    for name in 0..damages.len() {
        cluster.nodes[0].back_up(&name.to_string());
    }
    cluster.nodes[0].kill();
    cluster.nodes[0].lose_disk();
    let verify = |backup: &Path| {
        cartwheel()
            .args(["backup", "verify"])
            .arg(backup)
            .output()
            .expect("the binary")
    };
    for (name, (part, damage)) in damages.into_iter().enumerate() {
        let backup = cluster.nodes[0].backup(&name.to_string());
        let intact = verify(&backup);
        assert!(
            String::from_utf8_lossy(&intact.stdout).contains("contain 60 records"),
            "{intact:?}"
        );
        damage(&backup.join(part));
        let named = backup.join(part).display().to_string();
        for (refused, status) in [(verify(&backup), 1), (restore(&cluster, 0, &name.to_string()), 2)] {
            assert_eq!(refused.status.code(), Some(status), "{part}: {refused:?}");
            assert!(
                String::from_utf8_lossy(&refused.stderr).contains(&named),
                "{part}: {refused:?}"
            );
        }
        assert!(
            fs::read_dir(cluster.nodes[0].data())
                .into_iter()
                .flatten()
                .next()
                .is_none()
        );
    }
}

fn first_layer(dir: &Path) -> std::path::PathBuf {
    let paths = fs::read_dir(dir)
        .expect("a folder")
        .map(|entry| entry.expect("an entry").path());
    paths.min().expect("a layer")
}

fn change(file: &Path, change: fn(&mut Vec<u8>)) {
    let mut bytes = fs::read(file).expect("readable");
    change(&mut bytes);
    fs::write(file, bytes).expect("written");
}
