//! Tests of the saved cluster state, and of directories with missing or foreign files.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use cartwheel_core::id::NodeId;
use cartwheel_core::membership::Cluster;
use cartwheel_core::ring::Ring;
use cartwheel_core::storage::{StorageCompletion, StorageError, StorageOp};
use cartwheel_store::{OpenError, Store};
use tempfile::TempDir;

use crate::support::{PARTITIONS, TestStore, identity, key, open, put, start};

pub fn cluster(members: u64) -> Cluster {
    let members: Vec<NodeId> = (1..=members).map(NodeId).collect();
    let ring = Ring::new(&members, PARTITIONS, 3).expect("a ring");
    Cluster::founded(&members, ring, 3, &[].into())
}

pub fn save(cluster: Cluster) -> StorageOp {
    StorageOp::SaveCluster {
        cluster: Arc::new(cluster),
    }
}

fn file(dir: &Path) -> PathBuf {
    dir.join("cluster")
}

#[test]
fn the_last_saved_state_is_there_at_the_next_start() {
    let dir = TempDir::new().expect("a directory");
    assert_eq!(open(dir.path()).cluster, None);
    let store = start(dir.path());
    store
        .save_cluster(save(cluster(3)))
        .expect("the cluster's state is saved");
    store
        .save_cluster(save(cluster(4)))
        .expect("the cluster's state is saved");
    drop(store);
    assert_eq!(open(dir.path()).cluster, Some(cluster(4)));
}

#[test]
#[ignore = "second tier: slow"]
fn a_damaged_state_is_replaced_by_its_copy() {
    let dir = TempDir::new().expect("a directory");
    start(dir.path())
        .save_cluster(save(cluster(3)))
        .expect("the cluster's state is saved");
    let good = fs::read(file(dir.path())).expect("a file");
    for bit in (0..good.len() * 8).step_by(7).filter(|bit| bit / 8 > 0) {
        let mut bad = good.clone();
        bad[bit / 8] ^= 1 << (bit % 8);
        fs::write(file(dir.path()), bad).expect("written");
        assert_eq!(open(dir.path()).cluster, Some(cluster(3)), "bit {bit}");
    }
    for len in [0, 1, 4, good.len() - 1] {
        fs::write(file(dir.path()), &good[..len]).expect("written");
        fs::write(dir.path().join("cluster.copy"), &good[..len]).expect("written");
        assert_eq!(open(dir.path()).cluster, None, "cut to {len} bytes");
    }
    let store = start(dir.path());
    store
        .save_cluster(save(cluster(5)))
        .expect("the cluster's state is saved");
    drop(store);
    assert_eq!(open(dir.path()).cluster, Some(cluster(5)));
}

#[test]
fn a_state_of_a_later_release_is_not_overwritten() {
    let dir = TempDir::new().expect("a directory");
    start(dir.path())
        .save_cluster(save(cluster(3)))
        .expect("the cluster's state is saved");
    fs::write(file(dir.path()), b"\x02whatever").expect("written");
    let refused = Store::open(dir.path(), &identity()).map(|_| ());
    assert!(
        matches!(
            refused,
            Err(OpenError::NewerFormat {
                found: 2,
                known: 1,
                ..
            })
        ),
        "{refused:?}"
    );
}

#[test]
fn a_failed_store_saves_no_state() {
    let dir = TempDir::new().expect("a directory");
    let opened = open(dir.path());
    let faults = opened.faults();
    let store = TestStore::start(opened);
    store
        .save_cluster(save(cluster(3)))
        .expect("the cluster's state is saved");
    faults.fail_syncs();
    store.submit(StorageOp::Apply {
        key: key("alice"),
        update: put(1, "milk"),
    });
    // The completions are `Applied`, and then the failure of the sync.
    store.receive();
    store.receive();
    assert_eq!(store.save_cluster(save(cluster(4))), Err(StorageError::Failed));
    drop(store);
    assert_eq!(open(dir.path()).cluster, Some(cluster(3)));
}

#[test]
fn a_store_that_lost_data_keeps_the_cluster_state_and_reports_the_loss_until_the_state_lists_its_new_id() {
    for lost in ["engine", "boot"] {
        let dir = TempDir::new().expect("a directory");
        start(dir.path())
            .save_cluster(save(cluster(3)))
            .expect("the cluster's state is saved");
        let path = dir.path().join(lost);
        if path.is_dir() {
            fs::remove_dir_all(path)
        } else {
            fs::remove_file(path)
        }
        .expect("removed");
        let reports_loss = || {
            let (sender, done) = std::sync::mpsc::channel();
            drop(open(dir.path()).start_stepped(8, move |completions| drop(sender.send(completions)), || ()));
            let partitions = (0..8).map(cartwheel_core::ring::Partition).collect();
            done.recv()
                .expect("the store sends a completion")
                .contains(&StorageCompletion::Damaged {
                    partitions,
                    may_hold_reaped: false,
                })
        };
        assert!(reports_loss() && reports_loss(), "{lost}");
        if lost == "boot" {
            fs::remove_file(dir.path().join("engine/gaps")).expect("removed");
            drop(open(dir.path()));
            assert!(
                dir.path().join("engine/gaps").exists(),
                "the loss is not forgotten with its file"
            );
        }
        let mut opened = open(dir.path());
        let mut state = opened.cluster.take().expect("the state outlives the data");
        let node = *state.members.keys().next().expect("a member");
        state
            .members
            .update(node, |member| _ = member.boots.entry(opened.store).or_default());
        TestStore::start(opened)
            .save_cluster(save(state))
            .expect("the cluster's state is saved");
        assert!(!reports_loss(), "{lost}");
    }
}

/// This can result from a crash while a store is getting a new ID, or from mixing up files.
#[test]
fn a_directory_with_files_of_two_stores_gets_a_new_id() {
    for name in ["identity", "boot"] {
        let one = TempDir::new().expect("a directory");
        let other = TempDir::new().expect("a directory");
        let known = [&one, &other].map(|dir| {
            start(dir.path()).close();
            let opened = open(dir.path());
            opened.store
        });
        fs::copy(other.path().join(name), one.path().join(name)).expect("copied");
        let new_store = open(one.path()).store;
        assert!(!known.contains(&new_store), "{name}");
        assert_eq!(open(one.path()).store, new_store, "the store keeps its new id");
    }
}

#[test]
fn a_renamed_directory_keeps_its_data_and_the_next_start_is_a_first_one() {
    let parent = TempDir::new().expect("a directory");
    let dir = parent.path().join("data");
    let mut stores = Vec::new();
    for number in 1..=2 {
        let store = start(&dir);
        assert!(!store.read(&key("alice")).expect("readable").is_found());
        store.write(&key("alice"), put(1, "milk"));
        store.close();
        let aside = Store::set_aside(&dir).expect("renamed");
        assert_eq!(aside, parent.path().join(format!("data.old-{number}")));
        let old = open(&aside);
        stores.push(old.store);
        assert_eq!(old.number, 2);
        drop(old);
        assert!(start(&aside).read(&key("alice")).expect("readable").is_found());
    }
    stores.dedup();
    assert_eq!(stores.len(), 2, "each is a separate store");
}

#[test]
fn a_crashed_first_start_is_not_reported_as_a_loss_later() {
    let dir = tempfile::tempdir().unwrap();
    drop(open(dir.path()));
    fs::remove_file(dir.path().join("boot")).expect("removed");
    let opened = open(dir.path());
    let id = opened.store;
    let store = TestStore::start(opened);
    store
        .save_cluster(save(cluster(3)))
        .expect("the cluster's state is saved");
    store.close();
    assert_eq!(open(dir.path()).store, id);
}
