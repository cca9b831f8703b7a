//! Tests large sets, of which the journal has only the changes.

use std::fs;
use std::path::{Path, PathBuf};

use cartwheel_core::id::NodeId;
use cartwheel_core::replica::Update;
use cartwheel_core::version::Siblings;
use cartwheel_store::Store;

use crate::damage::temporary_directory;
use crate::support::{TestStore, add, delete, elements, key, open, start};

const HOME: NodeId = NodeId(9);
const ELEMENTS: usize = 5_000;

fn fill(store: &TestStore) -> Siblings {
    let fill = add(1, (0..ELEMENTS).map(|number| format!("first {number}")));
    store.apply(&key("set"), fill).unwrap().unwrap().siblings
}

fn add_later(store: &TestStore, number: u64) -> Siblings {
    store.apply(&key("set"), add(2 + number, [format!("later {number:04}")])).unwrap().unwrap().siblings
}

/// Returns the segment of the journal that contains `text` first, the position there, and how often all segments contain it.
fn find_in_journal(dir: &Path, text: &str) -> Option<(PathBuf, usize, usize)> {
    let files = fs::read_dir(dir.join("engine")).expect("listed").map(|entry| entry.expect("listed").path());
    let mut found = Vec::new();
    for file in files.filter(|file| file.extension().is_some_and(|it| it == "wal")) {
        let bytes = fs::read(&file).expect("readable");
        let positions = bytes.windows(text.len()).enumerate().filter(|(_, it)| *it == text.as_bytes());
        found.extend(positions.map(|(at, _)| (file.clone(), at)));
    }
    found.iter().min().map(|(file, at)| (file.clone(), *at, found.len()))
}

#[test]
fn the_journal_has_a_large_set_once_and_then_its_changes() {
    let dir = temporary_directory();
    let store = start(dir.path());
    fill(&store);
    // A start after a crash writes the last batch again, so that must not be the whole set.
    let mut last = add_later(&store, 100);
    drop(store);
    for boot in 0..3 {
        let store = start(dir.path());
        assert!(store.read(&key("set")) == Ok(last.clone()));
        for number in 0..10 {
            last = add_later(&store, 10 * boot + number);
        }
    }
    assert_eq!(elements(&last).len(), ELEMENTS + 31);
    assert_eq!(find_in_journal(dir.path(), "first 4999").expect("written").2, 1);
    assert_eq!(Store::verify(dir.path(), |_| {}).expect("whole").damaged_records, 0);
}

#[test]
fn a_long_chain_begins_anew_with_the_whole_set() {
    let dir = temporary_directory();
    let store = start(dir.path());
    fill(&store);
    (0..200).for_each(|number| _ = add_later(&store, number));
    let (.., copies) = find_in_journal(dir.path(), "first 4999").expect("written");
    assert!((2..=4).contains(&copies), "{copies}");
}

#[test]
fn scans_and_tables_have_the_whole_set() {
    let dir = temporary_directory();
    let store = start(dir.path());
    fill(&store);
    let last = add_later(&store, 0);
    store.apply(&key("set"), Update::Owe { home: HOME }).unwrap().unwrap();
    assert!(store.hints_for(HOME, None, 10) == [(key("set"), last)]);
    drop(store);
    let opened = open(dir.path());
    opened.set_memory_max(1);
    let store = TestStore::start(opened);
    let last = (1..5).map(|number| add_later(&store, number)).last().expect("a state");
    store.close();
    let store = start(dir.path());
    assert!(store.hints_for(HOME, None, 10) == [(key("set"), last.clone())]);
    store.apply(&key("set"), delete(99, &last, None)).unwrap().unwrap();
    assert!(!store.read(&key("set")).expect("readable").is_found());
}

#[test]
fn changes_after_a_damaged_base_are_dropped_and_reported_once() {
    for (damaged, left) in [("first 2500", 0), ("later 0003", ELEMENTS + 3)] {
        let dir = temporary_directory();
        let opened = open(dir.path());
        let id = opened.store;
        let store = TestStore::start(opened);
        fill(&store);
        (0..8).for_each(|number| _ = add_later(&store, number));
        drop(store);
        let (file, at, _) = find_in_journal(dir.path(), damaged).expect("written");
        let mut bytes = fs::read(&file).expect("readable");
        bytes[at] ^= 1;
        fs::write(&file, bytes).expect("written");

        let repaired = open(dir.path());
        let new_id = repaired.store;
        assert_ne!(new_id, id, "the node must fetch what it has lost");
        let store = TestStore::start(repaired);
        assert_eq!(elements(&store.read(&key("set")).expect("readable")).len(), left);
        add_later(&store, 100);
        drop(store);
        let again = open(dir.path());
        assert_eq!(again.store, new_id);
        assert_eq!(elements(&TestStore::start(again).read(&key("set")).expect("readable")).len(), left + 1);
    }
}
