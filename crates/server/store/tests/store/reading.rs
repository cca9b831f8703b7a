//! Tests of the functions that only read a directory.

use std::fs;

use cartwheel_core::version::Policy;
use cartwheel_store::{Novelty, OpenError, Store};
use tempfile::TempDir;

use crate::support::{files, identity, key, new_store, put, start};

fn store_with(names: &[&str]) -> TempDir {
    let (dir, store) = new_store();
    for name in names {
        store.write(&key(name), put(1, name));
    }
    store.close();
    dir
}

#[test]
fn a_check_and_a_comparison_change_no_file() {
    let dir = store_with(&["a", "b", "c"]);
    let old = store_with(&["b", "d"]);
    // A flush writes its table and its list before `current` points at them.
    for name in ["tables/77", "v77", "tables/notes"] {
        fs::write(dir.path().join("engine/records").join(name), "new").expect("written");
    }
    let before = [dir.path(), old.path()].map(files);
    assert_eq!(
        Store::verify(dir.path(), |_| ()).expect("intact").records,
        Some(3)
    );
    let mut missing = Vec::new();
    let compared = Store::compare(
        (dir.path(), &identity()),
        old.path(),
        |_| Policy::KeepSiblings,
        |key, novelty| {
            missing.extend((novelty == Novelty::NewKey).then(|| key.clone()));
        },
    );
    assert_eq!((compared.expect("readable"), missing), (0, vec![key("d")]));
    assert!([dir.path(), old.path()].map(files) == before);
}

#[test]
fn the_directory_of_a_running_store_is_not_checked() {
    let dir = TempDir::new().expect("a directory");
    let _store = start(dir.path());
    assert!(matches!(
        Store::verify(dir.path(), |_| ()),
        Err(OpenError::InUse { .. })
    ));
}
