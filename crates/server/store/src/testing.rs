//! Directories, databases and stores for unit tests.

use std::cell::Cell;
use std::path::Path;

use tempfile::TempDir;

use crate::database::{Builder, Database};
use crate::directory::identity::Identity;
use crate::lifecycle::open::{OpenedStore, Store};

thread_local! {
    static ENTRIES_READ: Cell<u64> = const { Cell::new(0) };
}

pub fn count_entry() {
    ENTRIES_READ.set(ENTRIES_READ.get() + 1);
}

/// Returns the result of `work`, and the number of entries that its scans read, including removed ones.
pub fn with_steps<T>(work: impl FnOnce() -> T) -> (T, u64) {
    let before = ENTRIES_READ.get();
    let result = work();
    (result, ENTRIES_READ.get() - before)
}

pub fn directory() -> TempDir {
    TempDir::new().expect("a directory")
}

/// Returns a directory on a RAM disk if possible, where syncs are instant but space may be limited.
pub fn memory_directory() -> TempDir {
    TempDir::new_in("/dev/shm").unwrap_or_else(|_| directory())
}

pub fn identity() -> Identity {
    Identity {
        cluster: "shop".into(),
        node: "alpha".into(),
    }
}

#[track_caller]
pub fn open(dir: &Path) -> OpenedStore {
    Store::open(dir, &identity()).expect("the store opens")
}

pub fn new_store(dir: TempDir) -> (TempDir, OpenedStore) {
    let opened = open(dir.path());
    (dir, opened)
}

pub fn new_database(dir: TempDir) -> (TempDir, Database) {
    let database = Builder::new(dir.path())
        .and_then(Builder::finish)
        .expect("a database");
    (dir, database)
}
