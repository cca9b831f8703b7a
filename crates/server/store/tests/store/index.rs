//! The index must match the records. Expected results come from [`Scan::of`], a pure function of all stored
//! records.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cartwheel_core::bucket::Bucket;
use cartwheel_core::listing::{Entry, EntryPage, OneValueBuckets, Query, Scan, Span};
use cartwheel_core::ring::Partition;
use cartwheel_core::storage::{StorageCompletion, StorageOp};
use cartwheel_core::time::WallTime;
use cartwheel_core::version::{Expiry, Policy, Siblings};
use cartwheel_core::{Key, Stamp, Update};
use cartwheel_store::{Indexing, OpenedStore, Store};
use tempfile::TempDir;

use crate::support::{PARTITIONS, TestStore, delete, identity, put, put_with_hint};

/// Some of the values have expired at this time.
const NOW: WallTime = WallTime(2);

/// Returns the index entries of a value: its space-separated words of the form `field=term`.
fn index_entries(value: &Bytes) -> Vec<(Bytes, Bytes)> {
    let text = String::from_utf8_lossy(value).into_owned();
    let entries = text.split(' ').filter_map(|word| word.split_once('='));
    entries
        .map(|(field, term)| (field.to_owned().into(), term.to_owned().into()))
        .collect()
}

fn indexing(version: u32) -> Indexing {
    Indexing {
        version,
        indexer: index_entries,
    }
}

fn open_with(dir: &Path, indexing: Indexing) -> OpenedStore {
    Store::open_indexed(dir, &identity(), indexing).expect("our own directory")
}

fn start(dir: &Path) -> TestStore {
    TestStore::start(open_with(dir, indexing(1)))
}

fn typed(bucket: &str, key: &str) -> Key {
    Key::typed(b"t", bucket.as_bytes(), key.as_bytes())
}

fn bucket(name: &str) -> Bucket {
    Bucket {
        bucket_type: b"t".to_vec(),
        name: name.into(),
    }
}

fn span(from: &str, to: Option<&str>) -> Span {
    Span {
        from: Bytes::copy_from_slice(from.as_bytes()),
        to: to.map(|to| to.to_owned().into()),
    }
}

fn queries() -> Vec<Query> {
    let index = |name: &str, from: &str, to: Option<&str>| Query::Index {
        bucket: bucket(name),
        field: "f".into(),
        span: span(from, to),
    };
    let keys = |name: &str, from: &str, to: Option<&str>| Query::Keys {
        bucket: bucket(name),
        span: span(from, to),
    };
    vec![
        Query::Buckets {
            bucket_type: "t".into(),
        },
        Query::Buckets {
            bucket_type: "default".into(),
        },
        keys("b", "", None),
        keys("b", "3", Some("7")),
        keys("b\0", "", None),
        keys("nothing", "", None),
        index("b", "", None),
        index("b", "1", Some("1")),
        index("b", "1", Some("2")),
        index("b\0", "2", None),
    ]
}

fn read_page(store: &TestStore, scan: Scan) -> EntryPage {
    match store.execute(StorageOp::Scan { scan: Box::new(scan) }) {
        StorageCompletion::Found { result, .. } => result.expect("readable"),
        other => panic!("unexpected {other:?}"),
    }
}

fn read_all_pages(store: &TestStore, query: &Query, partitions: &[Partition], limit: u32) -> Vec<Entry> {
    let mut all = Vec::new();
    let mut after = None;
    loop {
        let scan = scan(query, partitions, after, limit);
        let EntryPage { entries, next } = read_page(store, scan);
        assert!(entries.len() <= limit as usize);
        all.extend(entries);
        after = next;
        if after.is_none() {
            return all;
        }
    }
}

/// Returns a scan in which only the bucket `b` has a single visible value per key.
fn scan(query: &Query, partitions: &[Partition], after: Option<Entry>, limit: u32) -> Scan {
    let one_value = OneValueBuckets {
        are_all_others: false,
        names: vec![b"b".to_vec()],
    };
    Scan {
        query: query.clone(),
        partitions: partitions.into(),
        after,
        limit,
        one_value,
        now: NOW,
    }
}

fn expected(records: &BTreeMap<Key, Siblings>, query: &Query, partitions: &[Partition]) -> Vec<Entry> {
    let scan = scan(query, partitions, None, 1_000);
    let found = scan.of(records.iter(), PARTITIONS, index_entries);
    assert_eq!(found.next, None, "the result fits into one page");
    found.entries
}

fn check_expiries(store: &TestStore, records: &BTreeMap<Key, Siblings>) {
    let mut due: Vec<(Key, Siblings)> = records.clone().into_iter().collect();
    due.retain(|(_, state)| state.next_expiry().is_due(NOW));
    due.sort_by_key(|(_, state)| state.next_expiry());
    for limit in [1, 1_000] {
        let StorageCompletion::Page { result: Ok(page), .. } = store.execute(StorageOp::ScanExpired {
            now: NOW,
            stamped_by: NOW,
            limit,
        }) else {
            panic!("a page");
        };
        assert_eq!(page.records, due[..due.len().min(limit as usize)]);
        assert_eq!(page.next.is_some(), due.len() > limit as usize);
    }
}

fn check_index(store: &TestStore, records: &BTreeMap<Key, Siblings>) {
    check_expiries(store, records);
    let all: Vec<Partition> = (0..PARTITIONS).map(Partition).collect();
    for partitions in [&all[..], &all[2..5], &all[7..]] {
        for query in queries() {
            for limit in [1, 3, 1_000] {
                let wanted = expected(records, &query, partitions);
                let got = read_all_pages(store, &query, partitions, limit);
                assert_eq!(got, wanted, "{query:?} of {partitions:?} by {limit}");
            }
        }
    }
}

/// Applies writes, overwrites, siblings, deletes and drops. Some bucket and key names are prefixes of others.
fn apply_changes(store: &TestStore, records: &mut BTreeMap<Key, Siblings>, from: u64, steps: u64) {
    let buckets = ["b", "b\0", "bb", "c"];
    for step in from..from + steps {
        let random = step.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32;
        let key = typed(buckets[(random % 4) as usize], &(random / 4 % 9).to_string());
        let held = records.get(&key).cloned().unwrap_or_default();
        let mut update = match random / 64 % 7 {
            6 => Update::Expire {
                now: WallTime(1),
                policy: Policy::KeepSiblings,
            },
            0 => delete(step, &held, None),
            1 => Update::Drop { held: held.digest() },
            3 => delete(step, &Siblings::default(), None),
            2 => put_with_hint(step, "f=1 g=1", Some(cartwheel_core::id::NodeId(9))),
            _ => put(step, &format!("f={} f={} g=2 plain", random % 3, random / 7 % 30)),
        };
        if let Update::Coordinate { write, .. } = &mut update
            && random / 64 % 7 >= 4
        {
            Arc::make_mut(write).expiry =
                [1, 2, 3, u64::MAX].map(|time| Expiry(WallTime(time)))[(random / 1_024 % 4) as usize];
        }
        if let Ok(change) = store.apply(&key, update.clone()).expect("applied") {
            records.insert(
                key,
                if let Update::Drop { .. } = update {
                    Siblings::default()
                } else {
                    change.siblings
                },
            );
        }
    }
}

#[test]
fn the_index_matches_the_records_after_any_changes() {
    let dir = TempDir::new().expect("a directory");
    let store = start(dir.path());
    let mut records = BTreeMap::new();
    for round in 0..4 {
        apply_changes(&store, &mut records, 1 + round * 100, 100);
        check_index(&store, &records);
    }
    drop(store);
    check_index(&start(dir.path()), &records);
}

#[test]
fn a_directory_of_a_release_without_the_index_gets_one() {
    let dir = TempDir::new().expect("a directory");
    let store = start(dir.path());
    let mut records = BTreeMap::new();
    apply_changes(&store, &mut records, 1, 100);
    store.close();
    let opened = open_with(dir.path(), indexing(1));
    opened.tamper("meta", |meta| {
        drop(meta.remove(&b"index"[..]).expect("the key exists"));
    });
    opened.tamper("index", |index| index.clear());
    drop(opened);
    let store = start(dir.path());
    check_index(&store, &records);
    apply_changes(&store, &mut records, 101, 50);
    check_index(&store, &records);
}

#[test]
fn writes_of_a_release_without_the_index_are_indexed() {
    let dir = TempDir::new().expect("a directory");
    let store = start(dir.path());
    let mut records = BTreeMap::new();
    apply_changes(&store, &mut records, 1, 50);
    store.close();
    // Restore the index and its marker as they were 50 commits ago.
    let mut marker = Vec::new();
    let mut entries = BTreeMap::new();
    let opened = open_with(dir.path(), indexing(1));
    opened.tamper("meta", |meta| marker.clone_from(&meta[&b"index"[..]]));
    opened.tamper("index", |index| entries.clone_from(index));
    drop(opened);
    let store = start(dir.path());
    apply_changes(&store, &mut records, 51, 50);
    store.close();
    let opened = open_with(dir.path(), indexing(1));
    opened.tamper("index", |index| *index = entries);
    opened.tamper("meta", |meta| drop(meta.insert(b"index".to_vec(), marker)));
    drop(opened);
    check_index(&start(dir.path()), &records);
}

#[test]
fn retained_tombstones_are_found_by_the_start_of_their_retention() {
    let dir = TempDir::new().expect("a directory");
    let store = start(dir.path());
    let keys = ["of 803ff86f", "earlier", "later"].map(|name| typed("b", name));
    for (key, since) in keys.iter().zip([None, Some(WallTime(10)), Some(WallTime(20))]) {
        let digest = store
            .write(key, delete(1, &Siblings::default(), None))
            .siblings
            .digest();
        let mut stamp = Stamp::new(digest, 1, WallTime(0), Duration::from_micros(1_000));
        stamp.since = since;
        store.write(key, Update::Stamp { stamp, valid_from: 1 });
    }
    let check = |store: &TestStore| {
        for (stamped_by, count) in [(9, 1), (10, 2), (20, 3)] {
            let scan = StorageOp::ScanExpired {
                now: WallTime(30),
                stamped_by: WallTime(stamped_by),
                limit: 9,
            };
            let due: Vec<Key> = store.page(scan).records.into_iter().map(|(key, _)| key).collect();
            assert_eq!(due, keys[..count]);
        }
    };
    check(&store);
    store.close();

    // Release 803ff86f uses index format 2, which lists tombstones by the end of their retention.
    let opened = open_with(dir.path(), indexing(1));
    opened.tamper("meta", |meta| {
        meta.get_mut(&b"index"[..]).expect("the key exists")[0] = 2;
    });
    opened.tamper("index", |index| {
        let by_end = |entry: &Vec<u8>| [&entry[..2], &1_000_u64.to_be_bytes(), &entry[10..]].concat();
        *index = index.keys().map(|entry| (by_end(entry), Vec::new())).collect();
    });
    drop(opened);
    check(&start(dir.path()));
}

#[test]
fn a_different_indexer_rebuilds_the_index() {
    let dir = TempDir::new().expect("a directory");
    let store = TestStore::start(open_with(dir.path(), Indexing::default()));
    let mut records = BTreeMap::new();
    apply_changes(&store, &mut records, 1, 100);
    let all: Vec<Partition> = (0..PARTITIONS).map(Partition).collect();
    let query = &queries()[6];
    assert_eq!(
        read_all_pages(&store, query, &all, 10),
        [],
        "without an index function, values have no index entries"
    );
    assert_ne!(
        read_all_pages(&store, &queries()[2], &all, 10),
        [],
        "keys are still listed"
    );
    store.close();
    check_index(&start(dir.path()), &records);
}

#[test]
fn a_rebuilt_record_has_exactly_its_new_index_entries() {
    let dir = TempDir::new().expect("a directory");
    let store = start(dir.path());
    let key = typed("b", "1");
    let mut records = BTreeMap::new();
    store.write(&key, put(1, "f=1 f=2"));
    let other = store.write(&typed("b", "2"), put(2, "f=1")).siblings;
    store.close();
    open_with(dir.path(), indexing(1)).tamper("records", |records| {
        let sealed = records
            .get_mut(&cartwheel_wire::encode_key(&key)[..])
            .expect("the key exists");
        *sealed.last_mut().expect("not empty") ^= 1;
    });
    let store = start(dir.path());
    assert!(store.read(&key).is_err());
    let elsewhere = TempDir::new().expect("a directory");
    let copy = start(elsewhere.path()).write(&key, put(3, "f=2 f=3")).siblings;
    let rebuild = Update::Rebuild {
        siblings: copy.clone(),
        policy: cartwheel_core::version::Policy::KeepSiblings,
        writer: None,
    };
    store.write(&key, rebuild);
    records.extend([(key, copy), (typed("b", "2"), other)]);
    check_index(&store, &records);
}

#[test]
#[ignore = "second tier: slow"]
fn a_scan_of_few_partitions_among_many_keys_is_complete() {
    let dir = TempDir::new().expect("a directory");
    let store = start(dir.path());
    let mut records = BTreeMap::new();
    for number in 0..2_000_u64 {
        let key = typed("b", &format!("{number:05}"));
        let change = store.write(&key, put(1 + number, "f=1"));
        records.insert(key, change.siblings);
    }
    for partition in (0..PARTITIONS).map(Partition) {
        for query in queries() {
            assert_eq!(
                read_all_pages(&store, &query, &[partition], 100),
                expected(&records, &query, &[partition])
            );
        }
    }
}
