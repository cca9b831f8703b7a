use std::collections::BTreeSet;

use super::*;
use crate::database::Batch;
use crate::testing::{memory_directory, new_database};

const ALL: KeyRange = (Bound::Unbounded, Bound::Unbounded);

fn write(database: &Database, keys: impl IntoIterator<Item = u32>, value: Option<&Slice>) {
    let mut batch = Batch::default();
    for key in keys {
        batch.push(Change {
            keyspace: Keyspace::Hints,
            key: key.to_be_bytes().into(),
            value: value.cloned(),
        });
    }
    database.write(batch).expect("written");
}

fn set(database: &Database, keys: impl IntoIterator<Item = u32>) {
    write(database, keys, Some(&Slice::default()));
}

fn remove(database: &Database, keys: impl IntoIterator<Item = u32>) {
    write(database, keys, None);
}

fn keys(entries: impl Iterator<Item = Result<(Slice, Slice), EngineError>>) -> Vec<u32> {
    let number = |key: Slice| u32::from_be_bytes(*key.first_chunk().expect("four bytes"));
    entries.map(|entry| number(entry.expect("readable").0)).collect()
}

/// Returns the first keys, and the number of removed entries that the sweep has read.
fn page(database: &Database, range: KeyRange, limit: usize) -> (Vec<u32>, usize) {
    let (_, mut sweep) = database.sweep(Keyspace::Hints, range);
    (keys(sweep.by_ref().take(limit)), sweep.steps)
}

#[test]
fn an_entry_costs_the_same_steps_however_many_were_removed_before_it() {
    for count in [2_000, 20_000] {
        let (_dir, database) = new_database(memory_directory());
        set(&database, 0..count);
        database.flush();
        let mut steps = 0;
        for round in 0..count / 50 {
            // The first entry is never removed.
            let (found, taken) = page(&database, ALL, 51);
            steps += taken;
            remove(&database, found.into_iter().skip(1));
            if round % 150 == 20 {
                database.flush();
            }
        }
        assert!(steps < 2 * count as usize, "{steps} steps for {count} entries");
    }
}

#[test]
fn an_idle_database_reads_its_removed_entries_once_after_a_start() {
    let (dir, database) = new_database(memory_directory());
    set(&database, 0..5_000);
    database.flush();
    remove(&database, 0..4_000);
    database.flush();
    remove(&database, 4_000..5_000);
    drop(database);
    let (database, _) = Database::open(dir.path()).expect("opened");
    assert_eq!(page(&database, ALL, 1), (vec![], 5_000));
    let (_, steps) = page(&database, ALL, 1);
    assert!(steps < 2 * RUN_MIN, "{steps} steps");

    set(&database, [2_500]);
    let (found, steps) = page(&database, ALL, 2);
    assert_eq!(found, [2_500]);
    assert!(steps < 4 * RUN_MIN, "{steps} steps around a new entry");
}

#[test]
fn an_entry_that_is_added_during_a_sweep_is_found_by_the_next_one() {
    let (_dir, database) = new_database(memory_directory());
    remove(&database, 0..100);
    let (_, sweep) = database.sweep(Keyspace::Hints, ALL);
    set(&database, [50]);
    assert_eq!(keys(sweep), [0; 0]);
    assert_eq!(page(&database, ALL, 2).0, [50]);
}

#[test]
fn no_entry_is_missed_when_more_are_added_than_the_memory_holds() {
    let (_dir, database) = new_database(memory_directory());
    remove(&database, 0..100);
    page(&database, ALL, 1);
    let many = u32::try_from(BYTES_MAX / memory_of(&[0; 4])).expect("the number fits");
    set(&database, (100..100 + many).chain([50]));
    assert!(lock(&database.shared.sweeps.additions)[Keyspace::Hints as usize].is_none());
    assert_eq!(page(&database, ALL, 2).0, [50, 100]);
}

/// The two ends of a range, in any order.
type Ends = (u8, u8);

cartwheel_laws::laws! {
    /// Each step removes a range of keys, sets one key, and sweeps a range.
    fn a_sweep_finds_the_entries_of_its_range(steps: Vec<(Ends, u8, Ends)>) -> bool {
        let (_dir, database) = new_database(memory_directory());
        let mut model = BTreeSet::new();
        let range = |(one, other): Ends| u32::from(one.min(other))..u32::from(one.max(other));
        let bytes = |key: u32| key.to_be_bytes().to_vec();
        steps.into_iter().all(|(removed, added, swept)| {
            remove(&database, range(removed));
            model.retain(|key| !range(removed).contains(key));
            set(&database, [added.into()]);
            model.insert(u32::from(added));
            if added % 32 == 7 {
                database.flush();
            }
            let swept = range(swept);
            let bounds = (Bound::Included(bytes(swept.start)), Bound::Excluded(bytes(swept.end)));
            page(&database, bounds, usize::MAX).0.iter().eq(model.range(swept))
        })
    }
}
