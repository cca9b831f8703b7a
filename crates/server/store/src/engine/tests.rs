use std::fs;
use std::path::{Path, PathBuf};
use std::sync::mpsc;

use cartwheel_core::Update;
use cartwheel_core::id::RequestId;
use cartwheel_core::storage::{StorageCompletion, StorageOp, StorageRequest, Ticket};
use cartwheel_core::time::WallTime;
use cartwheel_core::version::{Actor, Dot, Expiry, Policy, Siblings, Value, Version, VersionVector};
use cartwheel_wire::encode_key;
use tempfile::TempDir;

use super::*;
use crate::database::contains;
use crate::database::record::encode_with_checksum;
use crate::lifecycle::open::Store;
use crate::lifecycle::rebuild::{self, RebuildReport};
use crate::testing::{self, identity, new_store};

const PARTITIONS: u32 = 8;
const KEYS: u64 = 1_000;

/// The target of the hints in the odd records of [`hint_or_tombstone`].
const HOME: NodeId = NodeId(9);

pub(super) fn key(n: u64) -> Key {
    Key::new(b"carts", n.to_string().as_bytes())
}

pub(super) fn record(n: u64) -> Record {
    // The bytes are incompressible, so that the records span many blocks.
    let value =
        (0..64_u64).flat_map(|word| (n * 64 + word).wrapping_mul(0x9e37_79b9_7f4a_7c15).to_le_bytes());
    record_with(n, &value.collect())
}

pub(super) fn record_with(n: u64, value: &Bytes) -> Record {
    let actor = Actor {
        node: NodeId(1),
        store: StoreId(1),
        boot: 1,
        sequence: n,
    };
    let siblings = Siblings::from_versions(vec![Version {
        dot: Dot { actor, counter: 1 },
        past: VersionVector::EMPTY,
        request: RequestId(n.into()),
        written_at: WallTime(0),
        value: Value::Data(value.clone()),
        expiry: Expiry::NEVER,
        removed: Default::default(),
    }]);
    Record {
        siblings,
        ..Record::default()
    }
}

/// Returns a tombstone for even numbers, and a record with a hint for [`HOME`] for odd ones.
fn hint_or_tombstone(n: u64) -> Record {
    let mut record = record(n);
    if n % 2 == 1 {
        record.hints = vec![HOME];
        return record;
    }
    let mut versions = record.siblings.versions().to_vec();
    versions[0].value = Value::Tombstone;
    Record {
        siblings: Siblings::from_versions(versions),
        ..record
    }
}

pub(super) fn change(key: &Key, before: Option<Record>, now: Option<Record>) -> RecordChange {
    let encode = |now| {
        encode_with_checksum(&encode_key(key), now)
            .expect("within the size limit")
            .into()
    };
    RecordChange {
        key: key.clone(),
        before,
        is_damaged: false,
        encoded: now.as_ref().map(encode),
        now,
    }
}

/// Commits one record, or removes it if `now` is `None`.
pub(super) fn commit(engine: &Engine, key: &Key, now: Option<&Record>) {
    commit_together(engine, [(key.clone(), now.cloned())]);
}

pub(super) fn commit_together(engine: &Engine, records: impl IntoIterator<Item = (Key, Option<Record>)>) {
    let change = |(key, now)| {
        (
            encode_key(&key),
            change(&key, engine.read(&key).expect("readable"), now),
        )
    };
    engine
        .commit(&records.into_iter().map(change).collect())
        .expect("committed");
    engine.sync().expect("synced");
}

fn fill(engine: &Engine, record: impl Fn(u64) -> Record) {
    commit_together(engine, (0..KEYS).map(|n| (key(n), Some(record(n)))));
    engine.db.flush();
}

fn largest_file(dir: PathBuf) -> Option<(u64, PathBuf)> {
    let entries = fs::read_dir(dir)
        .expect("a directory")
        .map(|entry| entry.expect("an entry").path());
    let size = |path: PathBuf| Some((path.metadata().expect("metadata").len(), path));
    entries
        .filter_map(|path| {
            if path.is_dir() {
                largest_file(path)
            } else {
                size(path)
            }
        })
        .max()
}

/// Creates a directory with [`KEYS`] records, and flips one bit at each of `places` in the largest table of
/// `keyspace`. `places` are percentages of the table's length. Returns the directory and its store ID.
fn create_damaged_directory(
    record: impl Fn(u64) -> Record,
    keyspace: &str,
    places: &[u64],
) -> (TempDir, StoreId) {
    let (dir, opened) = new_store(testing::directory());
    fill(&opened.engine, record);
    let store = opened.store;
    let files = opened.engine.path().join(keyspace);
    drop(opened);
    let (size, table) = largest_file(files).expect("a table");
    let mut bytes = fs::read(&table).expect("readable");
    for place in places {
        bytes[usize::try_from(size * place / 100).expect("the number fits")] ^= 1;
    }
    fs::write(&table, bytes).expect("written");
    (dir, store)
}

fn count_intact(engine: &Engine) -> u64 {
    let is_intact = |n: &u64| {
        let held = engine.read(&key(*n)).expect("readable");
        held.is_some_and(|held| held == record(*n))
    };
    (0..KEYS).filter(is_intact).count() as u64
}

#[test]
fn damaged_blocks_are_found_soon_after_the_start_and_only_their_records_are_lost() {
    for places in [&[33][..], &[5, 50, 51, 90]] {
        let (dir, store) = create_damaged_directory(record, "records", places);
        let opened = Store::open(dir.path(), &identity()).expect("opening does not read data blocks");
        let (sender, done) = mpsc::channel();
        let store_that_fails = opened.start(PARTITIONS, move |done| {
            done.into_iter()
                .for_each(|completion| drop(sender.send(completion)));
        });
        let is_reported = done
            .iter()
            .any(|completion| completion == StorageCompletion::SyncFailed);
        assert!(is_reported, "the scrub finds damage that no request has read");
        drop(store_that_fails);

        let opened = Store::open(dir.path(), &identity()).expect("repaired in place");
        assert_ne!(opened.store, store, "the store must get a new id");
        let gaps = Gaps::read(opened.engine.path())
            .expect("the gaps are recorded")
            .tokens;
        assert!(
            (1..=places.len()).contains(&gaps.len()),
            "{gaps:?} of {} places",
            places.len()
        );
        // A block of the engine contains a few records. Records in adjacent blocks may be lost with it.
        let in_gaps = (0..KEYS).filter(|n| contains(&gaps, key(*n).token().0)).count() as u64;
        let lost = KEYS - count_intact(&opened.engine);
        assert!(
            0 < lost && lost <= in_gaps && in_gaps <= 40 * places.len() as u64,
            "{lost} of {in_gaps}"
        );
        let is_kept =
            |n: u64| contains(&gaps, key(n).token().0) || opened.engine.read(&key(n)) == Ok(Some(record(n)));
        assert!((0..KEYS).all(is_kept));
        assert_eq!(
            opened.engine.db.snapshot().iter(Keyspace::Index).count() as u64,
            KEYS - lost
        );
        assert!(
            !file_names(&dir).iter().any(|name| name.starts_with("engine.")),
            "no copy is made"
        );
    }
}

/// The values are in one table, and their removals are in the journal or a later table, which `damage`
/// destroys.
fn check_that_deleted_values_stay_deleted(is_flushed: bool, damage: impl Fn(&Path)) {
    let (dir, opened) = new_store(testing::directory());
    let engine = &opened.engine;
    let path = opened.engine.path().to_owned();
    (0..40).for_each(|n| commit(engine, &key(n), Some(&record(n))));
    commit(engine, &key(40), Some(&hint_or_tombstone(40)));
    engine.db.flush();
    commit(engine, &key(40), Some(&hint_or_tombstone(42)));
    (0..10).for_each(|n| commit(engine, &key(n), None));
    (5..10).for_each(|n| commit(engine, &key(2 * n), Some(&hint_or_tombstone(2 * n))));
    engine.names(&[key(0)]).expect("the node agrees to reap");
    if is_flushed {
        engine.db.flush();
    }
    drop(opened);
    damage(&path);
    let open = || Store::open(dir.path(), &identity());
    let opened = open()
        .or_else(|_| Store::rebuild(dir.path(), &identity()).and_then(|_| open()))
        .expect("repaired");
    let is_found = |n: &u64| {
        opened
            .engine
            .read(&key(*n))
            .expect("readable")
            .is_some_and(|record| record.siblings.is_found())
    };
    assert_eq!(
        Vec::from_iter((0..40).filter(is_found)),
        Vec::from_iter([11, 13, 15, 17].into_iter().chain(19..40))
    );
    assert_eq!(
        opened.engine.read(&key(40)),
        Ok(None),
        "a later tombstone had replaced this one"
    );

    // The sequence numbers of lost batches are reused, so the old removals must not apply to these writes.
    commit(&opened.engine, &key(9), Some(&record(9)));
    drop(opened);
    fs::remove_file(dir.path().join("boot")).expect("removed");
    assert_eq!(
        open().expect("repaired").engine.read(&key(9)),
        Ok(Some(record(9)))
    );
}

#[test]
fn damage_uncovers_no_deleted_value() {
    check_that_deleted_values_stay_deleted(true, |engine| {
        fs::remove_file(engine.join("records/tables/2")).expect("removed");
    });
    check_that_deleted_values_stay_deleted(false, |engine| {
        let files = fs::read_dir(engine)
            .expect("listed")
            .map(|entry| entry.expect("listed").path());
        files
            .filter(|file| file.extension().is_some_and(|extension| extension == "wal"))
            .for_each(|file| fs::write(file, []).expect("cut"));
    });
}

#[test]
fn a_compaction_frees_the_space_of_deleted_values_and_of_their_removals() {
    let (_dir, opened) = new_store(testing::directory());
    let engine = &opened.engine;
    fill(engine, record);
    commit_together(engine, (1..KEYS).map(|n| (key(n), None)));
    let before = engine.db.usage();
    let number = engine.db.request_compaction();
    while engine.db.usage().compaction_ended < number {
        std::thread::yield_now();
    }
    let now = engine.db.usage();
    assert!(
        before.deleted_bytes > 512 * KEYS && now.deleted_bytes == 0,
        "{before:?} {now:?}"
    );
    assert!(now.store_bytes < 64 << 10, "{before:?} {now:?}");
    assert_eq!(count_intact(engine), 1);
}

#[test]
fn listing_leaf_keys_skips_the_removed_records_between_leaves() {
    let (_dir, opened) = new_store(testing::directory());
    let engine = &opened.engine;
    engine.create_trees(1);
    fill(engine, record);
    commit_together(engine, (0..KEYS).map(|n| (key(n), None)));
    let (keys, steps) = testing::with_steps(|| engine.leaf_keys(Partition(0), &[Leaf(0), Leaf(u16::MAX)]));
    assert_eq!(keys, Ok(Vec::new()));
    assert!(steps < 10, "{steps} steps");
}

/// An index with a gap would hide existing records: their hints would never be delivered, and tombstones
/// would stay forever.
#[test]
fn a_damaged_index_is_rebuilt_from_the_records() {
    for keyspace in ["hints", "tombstones"] {
        let (dir, _) = create_damaged_directory(hint_or_tombstone, keyspace, &[33]);
        let RebuildReport { records, gaps, .. } = Store::rebuild(dir.path(), &identity()).expect("rebuilt");
        assert_eq!(records, KEYS);

        let opened = Store::open(dir.path(), &identity()).expect("the repaired store opens");
        let engine = &opened.engine;
        let sorted = |odd: u64| {
            let mut keys: Vec<Key> = (0..KEYS).filter(|n| n % 2 == odd).map(key).collect();
            keys.sort();
            keys
        };
        let hints = engine.scan_hints(HOME, None, u32::MAX).expect("readable");
        assert!(hints.into_iter().map(|(key, _)| key).eq(sorted(1)), "{keyspace}");
        let totals: u64 = opened.hint_totals.iter().map(|(_, total)| total.keys).sum();
        assert_eq!(totals, KEYS / 2, "{keyspace}");
        let dead = engine.scan_tombstones(None, u32::MAX).expect("readable").records;
        assert!(dead.into_iter().map(|(key, _)| key).eq(sorted(0)), "{keyspace}");
        assert_eq!(gaps, 0, "nothing in {keyspace} is lost");
    }
}

#[test]
fn a_start_completes_an_interrupted_rebuild() {
    let (dir, store) = create_damaged_directory(hint_or_tombstone, "records", &[33]);
    let (records, _) = rebuild::make_copy(dir.path()).expect("copied");
    let kept_as = rebuild::set_damaged_aside(dir.path()).expect("renamed");

    let opened = Store::open(dir.path(), &identity()).expect("the copy is complete");
    assert_ne!(opened.store, store, "the store must get a new id");
    let hints = opened
        .engine
        .scan_hints(HOME, None, u32::MAX)
        .expect("readable")
        .len();
    let tombstones = opened
        .engine
        .scan_tombstones(None, u32::MAX)
        .expect("readable")
        .records
        .len();
    assert!(hints > 0);
    assert_eq!((hints + tombstones) as u64, records);
    assert!(kept_as.is_dir());
}

#[test]
fn a_copy_is_made_again_if_the_damaged_engine_is_still_in_place() {
    let (dir, _) = create_damaged_directory(record, "records", &[33]);
    let copied = rebuild::make_copy(dir.path()).expect("copied");
    drop(Store::open(dir.path(), &identity()).expect("opening does not read data blocks"));
    assert!(
        !file_names(&dir).contains(&"engine.salvaged".into()),
        "later writes would be missing from it"
    );
    let RebuildReport { records, gaps, .. } = Store::rebuild(dir.path(), &identity()).expect("rebuilt");
    assert_eq!((records, gaps), copied);
}

/// Replacing a damaged record scans the entire hint index. If the next start did not find the damage, the
/// core would replace the record again and the store would fail again.
#[test]
fn a_start_looks_for_damage_that_a_commit_has_hit() {
    let (dir, _) = create_damaged_directory(hint_or_tombstone, "hints", &[33]);
    let opened = Store::open(dir.path(), &identity()).expect("opening does not read data blocks");
    let disk_key = encode_key(&key(1)).to_vec();
    opened.tamper("records", |records| {
        records.get_mut(&disk_key).expect("stored")[20] ^= 1;
    });
    let (sender, done) = mpsc::channel();
    let store = opened.start(PARTITIONS, move |done| {
        done.into_iter()
            .for_each(|completion| drop(sender.send(completion)));
    });
    let store = store.expect("threads");
    let update = Update::Rebuild {
        siblings: Siblings::default(),
        policy: Policy::KeepSiblings,
        writer: None,
    };
    store.submit(StorageRequest {
        ticket: Ticket(1),
        op: StorageOp::Apply { key: key(1), update },
    });
    assert!(
        done.iter()
            .any(|completion| completion == StorageCompletion::SyncFailed)
    );
    drop(store);
    let opened = Store::open(dir.path(), &identity()).expect("the index is rebuilt");
    assert!(
        opened
            .engine
            .db
            .snapshot()
            .iter(Keyspace::Hints)
            .all(|entry| entry.is_ok())
    );
}

/// A partial copy could use up the space that other programs need.
#[test]
fn a_failed_rebuild_leaves_no_partial_copy() {
    let (dir, _) = create_damaged_directory(record, "records", &[33]);
    // The copy cannot be renamed into place.
    std::os::unix::fs::symlink("nowhere", dir.path().join("engine.salvaged")).expect("created");
    assert!(Store::rebuild(dir.path(), &identity()).is_err());
    assert!(
        !file_names(&dir).contains(&"engine.tmp".into()),
        "{:?}",
        file_names(&dir)
    );
}

/// While a start handles a loss, the engine can flush its memory and free the damaged part of its journal.
#[test]
fn a_crash_while_a_loss_is_handled_does_not_hide_the_loss() {
    let (dir, opened) = new_store(testing::directory());
    (0..20).for_each(|n| commit(&opened.engine, &key(n), Some(&hint_or_tombstone(n))));
    let store = opened.store;
    let path = opened.engine.path().to_owned();
    drop(opened);
    let (_, journal) = largest_file(path.clone()).expect("a journal");
    let mut bytes = fs::read(&journal).expect("readable");
    bytes[8 * 4096..9 * 4096].fill(0);
    fs::write(&journal, bytes).expect("written");

    // The start aborts, because it cannot read this file.
    fs::create_dir(dir.path().join("cluster")).expect("created");
    assert!(Store::open(dir.path(), &identity()).is_err());
    let (db, found) = Database::open(&path).expect("readable");
    assert!(found.is_loss(), "{found}");
    let mut batch = Batch::default();
    db.snapshot()
        .iter(Keyspace::Hints)
        .for_each(|hint| batch.remove(Keyspace::Hints, hint.expect("readable").0));
    db.write(batch).expect("written");
    db.flush();
    drop(db);
    assert!(
        !Database::open(&path).expect("readable").1.is_loss(),
        "the journal no longer reports the loss"
    );
    fs::remove_dir(dir.path().join("cluster")).expect("removed");

    let opened = Store::open(dir.path(), &identity()).expect("readable");
    assert_ne!(opened.store, store, "the store must get a new id");
    let held = (0..20).filter(|n| opened.engine.read(&key(*n)).expect("readable").is_some());
    let with_hint: Vec<u64> = held.filter(|n| n % 2 == 1).collect();
    assert!(with_hint.len() >= 9, "one batch was damaged: {with_hint:?}");
    let hints = opened.engine.scan_hints(HOME, None, u32::MAX).expect("readable");
    assert_eq!(hints.len(), with_hint.len(), "the hint index is complete again");
}

#[test]
fn reading_a_damaged_block_fences_the_store() {
    let (dir, _) = create_damaged_directory(record, "records", &[33]);
    let opened = Store::open(dir.path(), &identity()).expect("opening does not read data blocks");
    let engine = &opened.engine;
    let found = (0..KEYS).find(|n| engine.read(&key(*n)).is_err());
    assert!(found.is_some() && engine.is_damaged() && engine.is_fenced());
}

fn file_names(dir: &TempDir) -> Vec<String> {
    let entries = fs::read_dir(dir.path()).expect("a directory");
    let names = entries.map(|entry| entry.expect("an entry").file_name());
    names.map(|name| name.to_string_lossy().into_owned()).collect()
}
