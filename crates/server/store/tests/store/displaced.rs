//! A store whose files are no longer at their paths must not report anything as durable.

use std::fs;
use std::path::Path;

use cartwheel_core::storage::{StorageCompletion, StorageError, StorageOp};

use crate::kept::{cluster, save};
use crate::support::{TestStore, copy, files, key, open, put, start, temporary_directory};

fn delete(data: &Path) {
    fs::remove_dir_all(data).expect("removed");
}

fn empty(data: &Path) {
    for entry in fs::read_dir(data).expect("listed") {
        let path = entry.expect("listed").path();
        if path.is_dir() {
            fs::remove_dir_all(path)
        } else {
            fs::remove_file(path)
        }
        .expect("removed");
    }
}

fn rename(data: &Path) {
    fs::rename(data, data.with_extension("moved")).expect("renamed");
}

fn replace_by_copy(data: &Path) {
    rename(data);
    copy(&data.with_extension("moved"), data);
}

fn delete_journal(data: &Path) {
    for file in files(data)
        .keys()
        .filter(|file| file.extension().is_some_and(|extension| extension == "wal"))
    {
        fs::remove_file(data.join(file)).expect("removed");
    }
}

/// Runs `check` on a store with one write after each kind of displacement, and then restarts the store.
fn after_each_displacement(check: impl Fn(TestStore)) {
    for displace in [delete, empty, rename, replace_by_copy, delete_journal] {
        let dir = temporary_directory();
        let data = dir.path().join("data");
        let store = start(&data);
        store.write(&key("alice"), put(1, "milk"));
        displace(&data);
        check(store);
        start(&data).write(&key("bob"), put(3, "tea"));
    }
}

fn assert_is_not_synced(store: &TestStore, request: u64) {
    store.submit(StorageOp::Apply {
        key: key("alice"),
        update: put(request, "milk"),
    });
    assert!(matches!(store.receive()[..], [StorageCompletion::Applied { .. }]));
    assert_eq!(store.receive(), [StorageCompletion::SyncFailed]);
    assert_eq!(store.read(&key("alice")), Err(StorageError::Failed));
}

#[test]
fn the_first_write_is_not_reported_as_durable() {
    after_each_displacement(|store| assert_is_not_synced(&store, 2));
}

#[test]
fn a_retry_that_changes_nothing_is_not_reported_as_durable() {
    after_each_displacement(|store| assert_is_not_synced(&store, 1));
}

#[test]
fn the_cluster_state_is_not_saved() {
    after_each_displacement(|store| {
        assert_eq!(store.save_cluster(save(cluster(3))), Err(StorageError::Failed));
    });
}

#[test]
fn an_idle_store_notices_when_it_is_checked() {
    after_each_displacement(|store| {
        let handle = store.into_handle();
        handle.inspector().check_in_place();
        assert!(handle.displaced_path().is_some());
    });
}

#[test]
fn the_stop_is_not_clean() {
    after_each_displacement(|store| assert!(store.into_handle().close().is_err()));
}

#[test]
fn the_journal_does_not_continue_in_a_copy() {
    let dir = temporary_directory();
    let data = dir.path().join("data");
    let opened = open(&data);
    // Every batch is followed by a new segment.
    opened.set_memory_max(1);
    let store = TestStore::start(opened);
    replace_by_copy(&data);
    let before = files(&data);
    assert_is_not_synced(&store, 1);
    drop(store);
    assert!(files(&data) == before, "the copy has changed");
}
