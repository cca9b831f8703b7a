//! The tombstone index must contain exactly the records that have only tombstones and no hints.

use cartwheel_core::id::NodeId;
use cartwheel_core::replica::LastHintAction;
use cartwheel_core::{Key, Update};

use crate::support::{HOME, TestStore, delete, key, new_store, open, put, start};

fn write_and_delete(store: &TestStore, key: &Key, request: u64, hint_home: Option<NodeId>) {
    let seen = store.write(key, put(request, "milk")).siblings;
    store.write(key, delete(request + 1, &seen, hint_home));
}

#[test]
fn the_scan_finds_exactly_the_tombstones() {
    let (dir, store) = new_store();
    let mut deleted: Vec<Key> = (0..10).map(|n| key(&n.to_string())).collect();
    for (n, key_to_delete) in (0..).zip(&deleted) {
        write_and_delete(&store, key_to_delete, 1 + 2 * n, None);
    }
    deleted.sort();
    store.write(&key("alive"), put(100, "milk"));
    assert_eq!(store.tombstones(), deleted);

    // This client had not seen the delete.
    store.write(&deleted[0], put(101, "bread"));
    assert_eq!(store.tombstones(), deleted[1..]);
    let held = store.read(&deleted[1]).expect("readable").digest();
    store.apply(&deleted[1], Update::Drop { held }).unwrap().unwrap();
    assert_eq!(store.tombstones(), deleted[2..]);
    drop(store);
    assert_eq!(
        start(dir.path()).tombstones(),
        deleted[2..],
        "exact after a crash"
    );
}

#[test]
fn a_tombstone_with_a_hint_is_left_out_until_the_hint_is_settled() {
    let (_dir, store) = new_store();
    write_and_delete(&store, &key("alice"), 1, Some(HOME));
    assert_eq!(store.tombstones(), []);
    let delivered = store.read(&key("alice")).expect("readable").digest();
    let deletion = Update::DeleteHint {
        home: HOME,
        delivered,
        settled: LastHintAction::KeepRecord,
    };
    store.write(&key("alice"), deletion);
    assert_eq!(store.tombstones(), [key("alice")]);
    store
        .apply(&key("alice"), Update::AddHint { home: HOME })
        .unwrap()
        .unwrap();
    assert_eq!(store.tombstones(), []);
}

#[test]
fn a_directory_of_a_release_without_the_index_gets_one() {
    let (dir, store) = new_store();
    write_and_delete(&store, &key("alice"), 1, None);
    write_and_delete(&store, &key("bob"), 3, Some(HOME));
    store.write(&key("carol"), put(5, "milk"));
    store.close();

    let opened = open(dir.path());
    opened.tamper("meta", |meta| {
        drop(meta.remove(&b"tombstones_indexed"[..]).expect("the key exists"));
    });
    opened.tamper("tombstones", |index| index.clear());
    drop(opened);

    assert_eq!(start(dir.path()).tombstones(), [key("alice")]);
    assert_eq!(
        start(dir.path()).tombstones(),
        [key("alice")],
        "built once, maintained since"
    );
}
