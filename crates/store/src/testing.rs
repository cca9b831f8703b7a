//! Creates the directories, databases and stores of unit tests.

use std::path::Path;

use tempfile::TempDir;

use crate::database::{Builder, Database};
use crate::{Identity, OpenedStore, Store};

pub fn directory() -> TempDir {
    TempDir::new().expect("a directory")
}

/// Syncs take no time in memory, but there may be little space.
pub fn memory_directory() -> TempDir {
    TempDir::new_in("/dev/shm").unwrap_or_else(|_| directory())
}

pub fn identity() -> Identity {
    Identity { cluster: "shop".into(), node: "alpha".into() }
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
    let database = Builder::new(dir.path()).and_then(Builder::finish).expect("a database");
    (dir, database)
}
