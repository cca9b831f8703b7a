//! Tests of partition scans, which a node uses to find records that belong to other nodes.

use cartwheel_core::ring::Partition;
use cartwheel_core::storage::{RecordSummary, StorageCompletion, StorageError, StorageOp};
use cartwheel_core::{Key, Update};
use cartwheel_store::PartitionStats;
use tempfile::TempDir;

use crate::support::{HOME, PARTITIONS, TestStore, key, new_store, put, put_with_hint, start};

fn keys(count: u64) -> Vec<Key> {
    (0..count).map(|n| key(&n.to_string())).collect()
}

fn start_with_records(dir: &TempDir, value: &str) -> TestStore {
    let store = start(dir.path());
    for (n, key) in (1..).zip(keys(40)) {
        store.write(&key, put(n, value));
    }
    store
}

fn scan(partition: u32) -> impl Fn(Option<Key>, u32) -> StorageOp {
    move |after, limit| StorageOp::ScanPartition {
        partition: Partition(partition),
        after,
        limit,
    }
}

#[test]
fn the_pages_of_all_partitions_contain_all_records_in_key_order() {
    let dir = TempDir::new().expect("a directory");
    let store = start_with_records(&dir, "milk");
    let mut all = Vec::new();
    for partition in 0..PARTITIONS {
        let (keys, pages) = store.read_pages(3, scan(partition));
        assert!(
            keys.iter()
                .all(|key| key.token().partition(PARTITIONS) == Partition(partition))
        );
        assert_eq!(pages, keys.len().div_ceil(3).max(1), "no page is empty");
        all.extend(keys);
    }
    let mut expected = keys(40);
    expected.sort();
    assert_eq!(all, expected);
}

#[test]
fn partitions_with_records_are_listed() {
    let (_dir, store) = new_store();
    let occupied = || match store.execute(StorageOp::Occupied) {
        StorageCompletion::Occupied { result, .. } => result,
        other => panic!("{other:?}"),
    };
    assert_eq!(occupied(), Ok(vec![]));
    let mut expected: Vec<Partition> = Vec::new();
    for (n, key) in (1..).zip(keys(5)) {
        store.write(&key, put(n, "milk"));
        expected.push(key.token().partition(PARTITIONS));
        expected.sort_unstable();
        expected.dedup();
        assert_eq!(occupied().as_ref(), Ok(&expected));
    }
    assert!(expected.len() > 1, "the keys are spread");
}

#[test]
fn a_page_is_limited_in_bytes_but_has_at_least_one_record() {
    let dir = TempDir::new().expect("a directory");
    let store = start_with_records(&dir, &"x".repeat(700 << 10));
    for partition in 0..PARTITIONS {
        let page = store.page(scan(partition)(None, 100));
        assert!(
            (1..=2).contains(&page.records.len()),
            "{} of 700 KiB",
            page.records.len()
        );
    }
    drop(store);
    let (_dir, store) = new_store();
    let large = key("large");
    store.write(&large, put(1, &"x".repeat(3 << 20)));
    let page = store.page(scan(large.token().partition(PARTITIONS).0)(None, 100));
    assert_eq!((page.records.len(), page.next), (1, None));
}

#[test]
fn records_with_hints_are_in_no_page() {
    let (_dir, store) = new_store();
    let hinted = key("hinted");
    store.write(&hinted, put_with_hint(1, "milk", Some(HOME)));
    let partition = hinted.token().partition(PARTITIONS).0;
    assert_eq!(store.read_pages(10, scan(partition)), (vec![], 1));
    store
        .apply(
            &hinted,
            Update::Redirect {
                home: HOME,
                to: vec![],
            },
        )
        .unwrap()
        .unwrap();
    assert_eq!(store.read_pages(10, scan(partition)).0, [hinted]);
}

#[test]
fn a_record_that_all_homes_hold_is_dropped_durably() {
    let (dir, store) = new_store();
    let stray = key("stray");
    let held = store.write(&stray, put(1, "milk")).siblings.digest();
    store.apply(&stray, Update::Drop { held }).unwrap().unwrap();
    drop(store);
    let store = start(dir.path());
    assert_eq!(
        store
            .read_pages(10, scan(stray.token().partition(PARTITIONS).0))
            .0,
        []
    );
}

#[test]
fn a_partition_that_the_ring_does_not_have_is_an_error() {
    let (_dir, store) = new_store();
    let answer = store.execute(scan(PARTITIONS)(None, 1));
    assert!(
        matches!(
            answer,
            StorageCompletion::Page {
                result: Err(StorageError::Failed),
                ..
            }
        ),
        "{answer:?}"
    );
}

#[test]
fn names_contain_the_digest_and_whether_there_are_hints() {
    let (_dir, store) = new_store();
    let held = store.write(&key("held"), put(1, "milk")).siblings.digest();
    let hinted = store
        .write(&key("hinted"), put_with_hint(2, "milk", Some(HOME)))
        .siblings
        .digest();
    let keys = vec![key("hinted"), key("nothing"), key("held")];
    let StorageCompletion::Names { result, .. } = store.execute(StorageOp::Names { keys }) else {
        panic!("no names")
    };
    let name = |digest, is_owed| RecordSummary { digest, is_owed };
    assert_eq!(
        result,
        Ok(vec![
            name(Some(hinted), true),
            name(None, false),
            name(Some(held), false)
        ])
    );
}

#[test]
fn partition_stats_count_the_records_of_each_partition() {
    let dir = TempDir::new().expect("a directory");
    let store = start_with_records(&dir, "milk");
    store.write(&key("hinted"), put_with_hint(99, "milk", Some(HOME)));
    let handle = store.into_handle();
    let inspector = handle.inspector();
    let partition_stats = inspector.partition_stats().expect("readable");
    assert_eq!(partition_stats.len(), PARTITIONS as usize);
    let total = |of: fn(&PartitionStats) -> u64| partition_stats.iter().map(of).sum::<u64>();
    assert_eq!(
        [
            total(|stats| stats.records),
            total(|stats| stats.hinted),
            total(|stats| stats.bytes)
        ],
        [41, 1, 164]
    );
    handle.close().expect("a clean stop");
    assert_eq!(
        inspector.partition_stats(),
        Err(StorageError::Failed),
        "the inspector does not keep the store open"
    );
}
