//! Tests of large sets, which the journal stores as deltas.

use std::fs;
use std::path::{Path, PathBuf};

use cartwheel_core::Update;
use cartwheel_core::version::Siblings;
use cartwheel_store::Store;

use crate::support::{HOME, TestStore, add, delete, elements, key, open, start, temporary_directory};

const ELEMENTS: usize = 5_000;
const LATER: usize = 120;

fn fill(store: &TestStore) -> Siblings {
    let fill = add(1, (0..ELEMENTS).map(|number| format!("first {number}")));
    store.write(&key("set"), fill).siblings
}

fn add_later(store: &TestStore, number: u64) -> Siblings {
    store
        .apply(&key("set"), add(2 + number, [format!("later {number:04}")]))
        .unwrap()
        .unwrap()
        .siblings
}

/// Returns the journal segment and offset of each occurrence of `text`, in order.
fn find_in_journal(dir: &Path, text: &str) -> Vec<(PathBuf, usize)> {
    let files = fs::read_dir(dir.join("engine"))
        .expect("listed")
        .map(|entry| entry.expect("listed").path());
    let mut found = Vec::new();
    for file in files.filter(|file| file.extension().is_some_and(|extension| extension == "wal")) {
        let bytes = fs::read(&file).expect("readable");
        let positions = bytes
            .windows(text.len())
            .enumerate()
            .filter(|(_, window)| *window == text.as_bytes());
        found.extend(positions.map(|(at, _)| (file.clone(), at)));
    }
    found.sort();
    found
}

#[test]
fn the_journal_has_only_the_deltas_of_a_large_set_after_its_first_writes() {
    let dir = temporary_directory();
    let store = start(dir.path());
    fill(&store);
    let mut last = (100..120)
        .map(|number| add_later(&store, number))
        .last()
        .expect("a state");
    drop(store);
    assert_eq!(find_in_journal(dir.path(), "first 4999").len(), 2);
    for boot in 0..3 {
        let store = start(dir.path());
        assert!(store.read(&key("set")) == Ok(last.clone()));
        for number in 0..10 {
            last = add_later(&store, 10 * boot + number);
        }
    }
    assert_eq!(elements(&last).len(), ELEMENTS + 50);
    assert_eq!(
        find_in_journal(dir.path(), "first 4999").len(),
        2 + 3,
        "each start writes it once"
    );
    assert_eq!(
        Store::verify(dir.path(), |_| {}).expect("intact").damaged_records,
        0
    );
}

#[test]
fn a_long_chain_restarts_with_the_full_set() {
    let dir = temporary_directory();
    let store = start(dir.path());
    fill(&store);
    (0..200).for_each(|number| _ = add_later(&store, number));
    let copies = find_in_journal(dir.path(), "first 4999").len();
    assert!((3..=5).contains(&copies), "{copies}");
}

#[test]
fn scans_and_tables_have_the_full_set() {
    let dir = temporary_directory();
    let store = start(dir.path());
    fill(&store);
    let last = add_later(&store, 0);
    store
        .apply(&key("set"), Update::AddHint { home: HOME })
        .unwrap()
        .unwrap();
    assert!(store.hints_for(HOME, None, 10) == [(key("set"), last)]);
    drop(store);
    let opened = open(dir.path());
    opened.set_memory_max(1);
    let store = TestStore::start(opened);
    let last = (1..5)
        .map(|number| add_later(&store, number))
        .last()
        .expect("a state");
    store.close();
    let store = start(dir.path());
    assert!(store.hints_for(HOME, None, 10) == [(key("set"), last.clone())]);
    store.write(&key("set"), delete(99, &last, None));
    assert!(!store.read(&key("set")).expect("readable").is_found());
}

/// Creates a set with enough later elements for two chains, and flips a bit at each position that `choose`
/// returns. Returns how many elements survive.
fn elements_after_damage(choose: impl Fn(&Path) -> Vec<(PathBuf, usize)>) -> usize {
    let dir = temporary_directory();
    let opened = open(dir.path());
    let id = opened.store;
    let store = TestStore::start(opened);
    fill(&store);
    (0..LATER).for_each(|number| _ = add_later(&store, number as u64));
    drop(store);
    for (file, at) in choose(dir.path()) {
        let mut bytes = fs::read(&file).expect("readable");
        bytes[at] ^= 1;
        fs::write(&file, bytes).expect("written");
    }
    let repaired = open(dir.path());
    let new_id = repaired.store;
    assert_ne!(
        new_id, id,
        "the node must compare its data with that of the others"
    );
    let store = TestStore::start(repaired);
    let left = elements(&store.read(&key("set")).expect("readable")).len();
    add_later(&store, 1_000);
    drop(store);
    let again = open(dir.path());
    assert_eq!(again.store, new_id, "the loss is reported once");
    assert_eq!(
        elements(&TestStore::start(again).read(&key("set")).expect("readable")).len(),
        left + 1
    );
    left
}

#[test]
#[ignore = "second tier: slow"]
fn one_damaged_batch_loses_no_later_change() {
    for copy in 0..3 {
        let left = elements_after_damage(|dir| vec![find_in_journal(dir, "first 2500").remove(copy)]);
        assert_eq!(left, ELEMENTS + LATER, "full record {copy}");
    }
    for number in [1, 2, 50, LATER - 2] {
        let left =
            elements_after_damage(|dir| vec![find_in_journal(dir, &format!("later {number:04}")).remove(0)]);
        assert_eq!(left, ELEMENTS + LATER, "change {number}");
    }
}

#[test]
fn changes_are_dropped_if_all_copies_of_their_base_are_damaged() {
    assert_eq!(elements_after_damage(|dir| find_in_journal(dir, "first 2500")), 0);
    let last_chain = elements_after_damage(|dir| find_in_journal(dir, &format!("later {:04}", LATER - 20)));
    assert_eq!(last_chain, ELEMENTS + LATER - 20);
}
