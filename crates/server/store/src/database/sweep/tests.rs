use std::ops::Range;

use super::vacancies::{BYTES_MAX, memory_of};
use super::*;
use crate::database::Batch;
use crate::testing::{memory_directory, new_database, with_steps};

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

/// Returns the first keys, and the number of other entries that the sweep has read.
fn page(database: &Database, range: KeyRange, limit: usize) -> (Vec<u32>, u64) {
    let (found, steps) = with_steps(|| keys(database.sweep(Keyspace::Hints, range).1.take(limit)));
    let others = steps - found.len() as u64;
    (found, others)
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
        assert!(steps < 2 * u64::from(count), "{steps} steps for {count} entries");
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
fn a_sweep_makes_progress_and_hides_nothing_when_more_is_added_than_it_can_note() {
    let (_dir, database) = new_database(memory_directory());
    let many = u32::try_from(BYTES_MAX / memory_of(&[0; 4])).expect("the number fits") + 100;
    let last = 1_000 + many;
    remove(&database, (0..1_000).chain(last..last + 100));
    let (_, sweep) = database.sweep(Keyspace::Hints, ALL);
    set(&database, (1_000..last).chain([last + 50]));
    assert_eq!(keys(sweep), [0; 0]);
    assert_eq!(page(&database, ALL, 1), (vec![1_000], RUN_MIN));
    let behind = (Bound::Included(last.to_be_bytes().to_vec()), Bound::Unbounded);
    assert_eq!(page(&database, behind, 2).0, [last + 50]);
}

#[test]
fn writes_elsewhere_do_not_evict_a_vacancy() {
    let (_dir, database) = new_database(memory_directory());
    remove(&database, 0..1_000);
    page(&database, ALL, 1);
    set(&database, 1_000..200_000);
    assert_eq!(page(&database, ALL, 1), (vec![1_000], RUN_MIN));
}

/// The two ends of a range, in any order.
type Ends = (u8, u8);

fn range((one, other): Ends) -> Range<u32> {
    u32::from(one.min(other))..u32::from(one.max(other))
}

/// Returns a filter that treats a value's single byte as its expiry. In the strict layer, values expire in
/// half the time.
fn filter(is_strict: bool, now: u8) -> Filter {
    let now = WallTime(now.into());
    if is_strict {
        Filter {
            layer: Layer::Strict,
            expiry: |value| Expiry(WallTime((value[0] / 2).into())),
            now,
        }
    } else {
        Filter {
            layer: Layer::Base,
            expiry: |value| Expiry(WallTime(value[0].into())),
            now,
        }
    }
}

/// A step removes or sets a range of keys, then sweeps a range at a given time, and sets one key while the
/// sweep runs.
type Step = (Ends, Option<u8>, Ends, (bool, u8), u8);

cartwheel_laws::laws! {
    fn a_sweep_finds_the_entries_of_its_range(steps: Vec<Step>) -> bool {
        let (_dir, database) = new_database(memory_directory());
        let mut model = BTreeMap::new();
        let bytes = |key: u32| key.to_be_bytes().to_vec();
        steps.into_iter().all(|(changed, expiry, swept, (is_strict, now), added)| {
            write(&database, range(changed), expiry.map(|expiry| Slice::from([expiry])).as_ref());
            model.extend(range(changed).map(|key| (key, expiry.unwrap_or(0))));
            if added % 32 == 7 {
                database.flush();
            }
            let filter = filter(is_strict, now);
            let swept = range(swept);
            let bounds = (Bound::Included(bytes(swept.start)), Bound::Excluded(bytes(swept.end)));
            let sweep = database.sweep_with(Keyspace::Hints, bounds, filter);
            let visible =
                model.range(swept).filter(|(_, expiry)| !(filter.expiry)(&[**expiry]).is_due(filter.now));
            let expected: Vec<u32> = visible.map(|(key, _)| *key).collect();
            write(&database, [added.into()], Some(&Slice::from([u8::MAX])));
            model.insert(added.into(), u8::MAX);
            keys(sweep) == expected
        })
    }
}
