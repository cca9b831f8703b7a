//! Damage to one file of a closed data directory: a flipped bit, a zeroed page, or a truncation. The node
//! must start, and must have every record that the damage did not hit. If any are missing, the store must
//! have a new ID.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use cartwheel_core::Key;
use cartwheel_core::bucket::Bucket;
use cartwheel_core::listing::{Query, Scan, Span};
use cartwheel_core::ring::Partition;
use cartwheel_core::storage::{StorageCompletion, StorageError, StorageOp};
use cartwheel_core::version::Siblings;
use cartwheel_store::{OpenError, Store};
use tempfile::TempDir;

use crate::kept::{cluster, save};
use crate::support::{
    HOME, PARTITIONS, TestStore, copy, delete, files, identity, key, open, put, put_with_hint,
    temporary_directory,
};

const KEYS: u64 = 90;
const PAGE: usize = 4096;

/// Creates a directory with records in both the tables and the journal, and returns it with its store ID and
/// the records.
fn create_filled_directory() -> (TempDir, u64, BTreeMap<Key, Siblings>) {
    let dir = temporary_directory();
    let mut held = BTreeMap::new();
    for part in 0..3 {
        let opened = open(dir.path());
        opened.set_memory_max(if part == 0 { 1 << 10 } else { 1 << 20 });
        let store = TestStore::start(opened);
        for n in part * KEYS / 3..(part + 1) * KEYS / 3 {
            let key = key(&n.to_string());
            let value = format!("{n}").repeat(50);
            let update = match n % 5 {
                0 => delete(n, &Siblings::default(), None),
                1 => put_with_hint(n, &value, Some(HOME)),
                _ => put(n, &value),
            };
            held.insert(key.clone(), store.write(&key, update).siblings);
        }
        store
            .save_cluster(save(cluster(3)))
            .expect("the cluster's state is saved");
    }
    let store = open(dir.path()).store.0;
    (dir, store, held)
}

/// Starts a node as `cartwheel serve` does: it retries after a failure, and rebuilds a damaged engine.
fn restart(dir: &Path, held: &BTreeMap<Key, Siblings>) -> Restart {
    for _ in 0..4 {
        let opened = match Store::open(dir, &identity()) {
            Err(OpenError::Blocks { .. }) => {
                Store::rebuild(dir, &identity()).expect("rebuilt");
                continue;
            }
            opened => opened.expect("the node starts"),
        };
        let store = opened.store.0;
        if let Ok(missing) = count_missing(&TestStore::start(opened), held) {
            return Restart { store, missing };
        }
    }
    panic!("the store fails after each start");
}

struct Restart {
    store: u64,
    /// The number of records that the store does not return as they were written, or does not list.
    missing: usize,
}

/// Counts the records that the store does not return or list. An error means that the store has failed and
/// must be restarted.
fn count_missing(store: &TestStore, held: &BTreeMap<Key, Siblings>) -> Result<usize, StorageError> {
    let mut missing = 0;
    for (key, siblings) in held {
        match submit_one(store, StorageOp::Read { key: key.clone() }) {
            StorageCompletion::Read {
                result: Ok(found), ..
            } => missing += usize::from(found != *siblings),
            StorageCompletion::Read {
                result: Err(StorageError::Corrupt),
                ..
            } => missing += 1,
            _ => return Err(StorageError::Failed),
        }
    }
    let StorageCompletion::Hints { result: hints, .. } = submit_one(
        store,
        StorageOp::ScanHints {
            home: HOME,
            after: None,
            limit: u32::MAX,
        },
    ) else {
        return Err(StorageError::Failed);
    };
    let StorageCompletion::Page { result: dead, .. } = submit_one(
        store,
        StorageOp::ScanTombstones {
            after: None,
            limit: u32::MAX,
        },
    ) else {
        return Err(StorageError::Failed);
    };
    let query = Query::Keys {
        bucket: Bucket {
            bucket_type: b"default".to_vec(),
            name: b"carts".to_vec(),
        },
        span: Span {
            from: Bytes::new(),
            to: None,
        },
    };
    let partitions = (0..PARTITIONS).map(Partition).collect();
    let scan = Box::new(Scan::new(query, partitions, None, 1_000));
    let StorageCompletion::Found { result: listed, .. } = submit_one(store, StorageOp::Scan { scan }) else {
        return Err(StorageError::Failed);
    };
    let of = |rest: u64| (0..KEYS).filter(|n| n % 5 == rest).count();
    let all = [
        (hints?.len(), of(1)),
        (dead?.records.len(), of(0)),
        (
            listed?.entries.len(),
            held.values().filter(|siblings| siblings.is_found()).count(),
        ),
    ];
    Ok(missing
        + all
            .into_iter()
            .map(|(found, wanted)| wanted.abs_diff(found))
            .sum::<usize>())
}

/// Submits a request, and returns its completion. The store may report a failure after that, which is ignored
/// here.
fn submit_one(store: &TestStore, op: StorageOp) -> StorageCompletion {
    store.submit(op);
    store.receive().remove(0)
}

#[expect(clippy::print_stdout, reason = "a failing test shows what was damaged")]
fn print_damage(damage: &str) {
    println!("{damage}");
}

/// Damages each file in turn in many ways, each time in a fresh copy of the same directory.
fn damage_each_file(name: &str, damages: impl Fn(&[u8]) -> Vec<Vec<u8>>) {
    let (original, store, held) = create_filled_directory();
    let mut all = files(original.path());
    all.retain(|path, _| !path.ends_with("LOCK"));
    assert!(
        all.len() > 20,
        "tables of all keyspaces, table lists, a journal, and metadata files"
    );
    for (path, intact) in all {
        for (number, damaged) in damages(&intact).iter().enumerate() {
            let dir = temporary_directory();
            copy(original.path(), dir.path());
            fs::write(dir.path().join(&path), damaged).expect("written");
            print_damage(&format!(
                "{name} {number} in {} ({} bytes)",
                path.display(),
                intact.len()
            ));
            let found = restart(dir.path(), &held);
            assert!(
                found.missing == 0 || found.store != store,
                "{} records are missing, but the store has kept its id",
                found.missing
            );
            // In a small table, a single block can hold all keys. In the journal, each page holds a batch
            // with one key.
            let is_of_journal =
                path.extension().is_some_and(|extension| extension == "wal") && damaged.len() == intact.len();
            assert!(
                !is_of_journal || found.missing <= 3,
                "{} records are missing after damage to one batch",
                found.missing
            );
        }
    }
}

#[test]
#[ignore = "second tier: slow"]
fn a_flipped_bit_is_reported_or_harmless() {
    // In a small file, flipping a bit in every third byte hits every field. `just ci-full` flips more bits in
    // large files.
    let flips: usize =
        std::env::var("CARTWHEEL_FLIPS_PER_FILE").map_or(10, |value| value.parse().expect("a number"));
    damage_each_file("bit", |intact| {
        let step = if intact.len() < 160 {
            3
        } else {
            (intact.len() / flips).max(3)
        };
        let flipped = |at: usize| {
            let mut damaged = intact.to_vec();
            damaged[at] ^= 1 << (at / step % 8);
            damaged
        };
        (0..intact.len()).step_by(step).map(flipped).collect()
    });
}

#[test]
#[ignore = "second tier: slow"]
fn a_page_of_zeros_is_reported_or_harmless() {
    damage_each_file("page", |intact| {
        let zeroed = |at: usize| {
            let mut damaged = intact.to_vec();
            let end = (at + PAGE).min(intact.len());
            damaged[at..end].fill(0);
            damaged
        };
        (0..intact.len()).step_by(PAGE).take(12).map(zeroed).collect()
    });
}

#[test]
#[ignore = "second tier: slow"]
fn a_truncated_file_is_reported_or_harmless() {
    damage_each_file("end", |intact| {
        [0, 1, 2]
            .map(|part| intact[..intact.len() * part / 3].to_vec())
            .into()
    });
}

#[test]
fn a_damaged_index_is_rebuilt_and_the_store_keeps_its_id() {
    let (original, store, held) = create_filled_directory();
    for index in ["hints", "tombstones", "index"] {
        let dir = temporary_directory();
        copy(original.path(), dir.path());
        let tables = fs::read_dir(dir.path().join("engine").join(index).join("tables")).expect("listed");
        let tables: Vec<PathBuf> = tables.map(|entry| entry.expect("listed").path()).collect();
        assert!(!tables.is_empty(), "{index}");
        for table in tables {
            let mut bytes = fs::read(&table).expect("readable");
            bytes[40] ^= 1;
            fs::write(table, bytes).expect("written");
        }
        let restarted = restart(dir.path(), &held);
        assert_eq!((restarted.store, restarted.missing), (store, 0), "{index}");
    }
}
