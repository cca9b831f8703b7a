//! The store must detect a damaged record, and must not overwrite it.

use std::path::Path;

use cartwheel_core::Update;
use cartwheel_core::storage::StorageError;
use cartwheel_core::version::Policy;
use cartwheel_wire::encode_key;
use tempfile::TempDir;

use crate::support::{HOME, key, new_store, open, put, put_with_hint, start, values};

/// Calls `change` with the stored records of alice and bob, so that it can modify alice's.
fn tamper(dir: &Path, change: impl FnOnce(&mut Vec<u8>, &Vec<u8>)) {
    open(dir).tamper("records", |records| {
        let bobs = records[&encode_key(&key("bob"))[..]].clone();
        change(
            records.get_mut(&encode_key(&key("alice"))[..]).expect("stored"),
            &bobs,
        );
    });
}

/// Creates a directory with two records, which both have a hint for [`HOME`].
fn create_two_records() -> TempDir {
    let (dir, store) = new_store();
    store.write(&key("alice"), put_with_hint(1, "milk", Some(HOME)));
    store.write(&key("bob"), put_with_hint(2, "bread", Some(HOME)));
    store.close();
    dir
}

#[test]
fn a_corrupt_record_is_reported_and_not_overwritten() {
    let dir = create_two_records();
    let mut garbage = Vec::new();
    tamper(dir.path(), |alices, _| {
        let last = alices.len() - 1;
        alices[last] ^= 0x10;
        garbage.clone_from(alices);
    });
    let store = start(dir.path());
    assert_eq!(store.read(&key("alice")), Err(StorageError::Corrupt));
    let siblings = store.read(&key("bob")).expect("untouched");
    let merge = Update::Merge {
        siblings,
        hint_home: None,
        policy: Policy::KeepSiblings,
        writer: None,
    };
    assert_eq!(store.apply(&key("alice"), merge), Err(StorageError::Corrupt));
    assert_eq!(
        store.apply(&key("alice"), put(3, "eggs")),
        Err(StorageError::Corrupt)
    );
    assert_eq!(
        store.keys_with_hint_for(HOME),
        [key("bob")],
        "the other hint is still delivered"
    );
    store.close();
    tamper(dir.path(), |alices, _| assert_eq!(*alices, garbage));
}

#[test]
fn a_corrupt_record_is_replaced_only_by_the_state_of_the_other_homes() {
    for found in [None, Some("eggs")] {
        let dir = create_two_records();
        tamper(dir.path(), |alices, _| alices[20] ^= 0x01);
        let store = start(dir.path());
        let siblings = found.map(|value| {
            let (_dir, elsewhere) = new_store();
            elsewhere.write(&key("alice"), put(7, value)).siblings
        });
        let update = Update::Rebuild {
            siblings: siblings.unwrap_or_default(),
            policy: Policy::KeepSiblings,
            writer: None,
        };
        store.write(&key("alice"), update);
        let held = store.read(&key("alice")).expect("readable again");
        assert_eq!(values(&held), found.into_iter().collect::<Vec<_>>());
        assert_eq!(
            store.keys_with_hint_for(HOME),
            [key("bob")],
            "the damaged record's hint is removed with it"
        );
        let roots = store.roots();
        store.close();
        assert_eq!(
            start(dir.path()).roots(),
            roots,
            "the tree matches the stored records"
        );
    }
}

#[test]
fn a_record_under_the_wrong_key_is_corrupt() {
    let dir = create_two_records();
    tamper(dir.path(), |alices, bobs| alices.clone_from(bobs));
    let store = start(dir.path());
    assert_eq!(store.read(&key("alice")), Err(StorageError::Corrupt));
    assert_eq!(values(&store.read(&key("bob")).expect("untouched")), ["bread"]);
}
