//! Tests of the values that the core gets on each start: the store ID, the boot count, and the earliest boot
//! since which every stop was clean.

use std::fs;
use std::path::Path;

use cartwheel_store::CloseError;
use tempfile::TempDir;

use crate::support::{TestStore, copy, identity, key, new_store, open, put, start};

/// Opens the store and drops it, simulating a crash. Returns the store ID, the boot count, and
/// `continuous_since`.
fn boot(dir: &Path) -> (u64, u64, u64) {
    let opened = open(dir);
    (opened.store.0, opened.number, opened.continuous_since)
}

fn boot_and_close(dir: &Path) -> (u64, u64, u64) {
    let opened = open(dir);
    let seen = (opened.store.0, opened.number, opened.continuous_since);
    TestStore::start(opened).close();
    seen
}

#[test]
fn clean_stops_are_continuous_and_a_crash_is_not() {
    let dir = TempDir::new().expect("a directory");
    let (store, number, since) = boot_and_close(dir.path());
    assert_eq!((number, since), (1, 1));
    assert_eq!(boot_and_close(dir.path()), (store, 2, 1));
    assert_eq!(boot(dir.path()), (store, 3, 1), "the stop before it was clean");
    assert_eq!(
        boot_and_close(dir.path()),
        (store, 4, 4),
        "its marker had been consumed"
    );
    assert_eq!(boot(dir.path()), (store, 5, 4));
}

#[test]
fn a_running_store_that_is_dropped_has_crashed() {
    let (dir, store) = new_store();
    store.write(&key("alice"), put(1, "milk"));
    drop(store);
    let (_, number, since) = boot(dir.path());
    assert_eq!((number, since), (2, 2));
}

#[test]
fn a_store_that_failed_leaves_no_marker() {
    let dir = TempDir::new().expect("a directory");
    let opened = open(dir.path());
    let faults = opened.faults();
    let store = TestStore::start(opened);
    faults.fail_syncs();
    assert!(matches!(store.into_handle().close(), Err(CloseError::Failed)));
    let (_, number, since) = boot(dir.path());
    assert_eq!((number, since), (2, 2));
}

#[test]
fn two_stores_have_two_ids() {
    let one = TempDir::new().expect("a directory");
    let two = TempDir::new().expect("a directory");
    assert_ne!(boot(one.path()).0, boot(two.path()).0);
}

#[test]
fn a_store_whose_engine_was_deleted_gets_a_new_id() {
    let dir = TempDir::new().expect("a directory");
    let (store, ..) = boot_and_close(dir.path());
    fs::remove_dir_all(dir.path().join("engine")).expect("removed");
    let (new_store, number, since) = boot_and_close(dir.path());
    assert_ne!(new_store, store);
    assert_eq!((number, since), (2, 2), "although the stop was clean");
    assert_eq!(boot(dir.path()).0, new_store, "the store keeps its new id");
}

#[test]
fn a_store_whose_boot_file_was_deleted_gets_a_new_id() {
    let dir = TempDir::new().expect("a directory");
    let (store, ..) = boot_and_close(dir.path());
    fs::remove_file(dir.path().join("boot")).expect("removed");
    let (new_store, ..) = boot(dir.path());
    assert_ne!(new_store, store);
}

/// A young store's tables are empty, so all its data is in the journal.
#[test]
fn a_young_store_that_lost_its_journal_starts_as_a_new_one_from_then_on() {
    let dir = TempDir::new().expect("a directory");
    let (store, ..) = boot_and_close(dir.path());
    for entry in fs::read_dir(dir.path().join("engine")).expect("listed") {
        let path = entry.expect("listed").path();
        if path.extension().is_some_and(|extension| extension == "wal") {
            fs::remove_file(path).expect("removed");
        }
    }
    let (new_store, ..) = boot(dir.path());
    assert_ne!(new_store, store);
    assert_eq!([boot(dir.path()).0, boot(dir.path()).0], [new_store; 2]);
}

/// The engine is a stale copy, as after a restore or a truncation of the journal.
#[test]
fn a_store_whose_engine_lost_durable_commits_gets_a_new_id() {
    let dir = TempDir::new().expect("a directory");
    let (store, ..) = boot_and_close(dir.path());
    let old = TempDir::new().expect("a directory");
    copy(&dir.path().join("engine"), old.path());
    let running = start(dir.path());
    running.write(&key("alice"), put(1, "milk"));
    running.close();
    assert_eq!(boot(dir.path()).0, store, "the undamaged store keeps its id");

    fs::remove_dir_all(dir.path().join("engine")).expect("removed");
    copy(old.path(), &dir.path().join("engine"));
    let (new_store, number, since) = boot(dir.path());
    assert_ne!(new_store, store);
    assert_eq!(number, since);
    assert_eq!(boot(dir.path()).0, new_store);
}

#[test]
fn the_identity_file_is_readable_text() {
    let dir = TempDir::new().expect("a directory");
    let (store, ..) = boot(dir.path());
    let text = fs::read_to_string(dir.path().join("identity")).expect("text");
    let identity = identity();
    for line in [
        "format = 3".to_string(),
        format!("cluster = {}", identity.cluster),
        format!("node = {}", identity.node),
        format!("store = {store:016x}"),
    ] {
        assert!(text.lines().any(|found| found == line), "{line:?} in {text}");
    }
}
