//! The hint index must always match the hints in the records.

use cartwheel_core::Update;
use cartwheel_core::id::NodeId;
use cartwheel_core::replica::{LastHintAction, UpdateError};
use cartwheel_core::storage::HINT_PAGE_BYTES_MAX;
use cartwheel_core::version::{Policy, Siblings};
use tempfile::TempDir;

use crate::support::{key, new_store, put, put_with_hint, start, values};

const HOME: NodeId = NodeId(0x0aff_ffff_ffff_ffff);
const OTHER: NodeId = NodeId(0x0b00_0000_0000_0000);

fn delete_hint(home: NodeId, siblings: &Siblings, settled: LastHintAction) -> Update {
    Update::DeleteHint {
        home,
        delivered: siblings.digest(),
        settled,
    }
}

#[test]
fn a_hint_survives_restarts_until_it_is_deleted() {
    let dir = TempDir::new().expect("a directory");
    let cart = key("alice");
    let store = start(dir.path());
    store.write(&cart, put_with_hint(1, "milk", Some(HOME)));
    drop(store);

    let store = start(dir.path());
    let hints = store.hints_for(HOME, None, 10);
    assert_eq!(hints.len(), 1);
    let (hinted_key, siblings) = &hints[0];
    assert_eq!((hinted_key, values(siblings)), (&cart, vec!["milk".to_string()]));

    // After another write, the record is no longer in the delivered state, so the hint stays.
    store.write(&cart, put(2, "bread"));
    store.write(&cart, delete_hint(HOME, siblings, LastHintAction::DropRecord));
    assert_eq!(store.keys_with_hint_for(HOME), std::slice::from_ref(&cart));

    let now = store.read(&cart).expect("readable");
    store.write(&cart, delete_hint(HOME, &now, LastHintAction::DropRecord));
    assert!(store.keys_with_hint_for(HOME).is_empty());
    assert!(
        store.read(&cart).expect("readable").is_empty(),
        "this node was only a fallback"
    );
    store.close();
    assert!(start(dir.path()).keys_with_hint_for(HOME).is_empty());
}

#[test]
fn a_record_with_two_hints_stays_until_both_are_deleted() {
    let dir = TempDir::new().expect("a directory");
    let cart = key("alice");
    let store = start(dir.path());
    let written = store.write(&cart, put_with_hint(1, "milk", Some(HOME))).siblings;
    store
        .apply(&cart, Update::AddHint { home: OTHER })
        .expect("stored")
        .expect("applied");
    store.write(&cart, delete_hint(HOME, &written, LastHintAction::DropRecord));
    assert!(store.keys_with_hint_for(HOME).is_empty());
    assert_eq!(store.keys_with_hint_for(OTHER), std::slice::from_ref(&cart));
    assert!(store.read(&cart).expect("readable").is_found());
    store.write(&cart, delete_hint(OTHER, &written, LastHintAction::KeepRecord));
    assert!(store.keys_with_hint_for(OTHER).is_empty());
    assert!(
        store.read(&cart).expect("readable").is_found(),
        "this node is itself a primary replica"
    );
}

#[test]
fn a_merge_can_add_a_hint() {
    let (_dir, store) = new_store();
    let siblings = store.write(&key("alice"), put(1, "milk")).siblings;
    let merge = Update::Merge {
        siblings,
        hint_home: Some(HOME),
        policy: Policy::KeepSiblings,
        writer: None,
    };
    store.write(&key("bob"), merge);
    assert_eq!(store.keys_with_hint_for(HOME), [key("bob")]);
}

#[test]
fn a_scan_returns_the_hints_of_one_home_in_key_order() {
    let (_dir, store) = new_store();
    let mut keys: Vec<_> = (0..25).map(|n| key(&n.to_string())).collect();
    for (n, key) in (1..).zip(&keys) {
        store.write(key, put_with_hint(n, "milk", Some(HOME)));
        store
            .apply(key, Update::AddHint { home: OTHER })
            .expect("stored")
            .expect("applied");
    }
    keys.sort();
    let mut scanned = Vec::new();
    loop {
        let page = store.hints_for(HOME, scanned.last(), 10);
        scanned.extend(page.iter().map(|(key, _)| key.clone()));
        if page.len() < 10 {
            break;
        }
    }
    assert_eq!(scanned, keys);
    assert!(store.hints_for(HOME, None, 0).is_empty());
    assert!(store.keys_with_hint_for(NodeId(u64::MAX)).is_empty());
}

/// Hint delivery sends at most `HINT_PAGE_BYTES_MAX` bytes at a time, and would have to reread the rest.
#[test]
fn a_scan_ends_when_it_has_read_enough_bytes() {
    let (_dir, store) = new_store();
    let value = "m".repeat(usize::try_from(HINT_PAGE_BYTES_MAX / 2).expect("the number fits"));
    for n in 1..=5 {
        store.write(&key(&n.to_string()), put_with_hint(n, &value, Some(HOME)));
    }
    let mut last = None;
    let mut pages = Vec::new();
    loop {
        let page = store.hints_for(HOME, last.as_ref(), 64);
        let Some((key, _)) = page.last() else { break };
        last = Some(key.clone());
        pages.push(page.len());
    }
    assert_eq!(pages, [2, 2, 1]);
}

#[test]
fn a_missing_record_gets_no_hint() {
    let (_dir, store) = new_store();
    let nothing = store.read(&key("alice")).expect("readable");
    assert_eq!(
        store.apply(&key("alice"), Update::AddHint { home: HOME }),
        Ok(Err(UpdateError::NotFound))
    );
    let deletion = delete_hint(HOME, &nothing, LastHintAction::DropRecord);
    assert_eq!(
        store.apply(&key("alice"), deletion),
        Ok(Err(UpdateError::NotFound))
    );
    assert!(store.keys_with_hint_for(HOME).is_empty());
}
