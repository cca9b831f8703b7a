//! Tests of how many entries listings read. `tests/store/index.rs` checks their results.

use std::ops::Range;
use std::path::Path;

use cartwheel_core::listing::OneValueBuckets;
use cartwheel_core::ring::Partition;
use cartwheel_core::time::WallTime;
use cartwheel_core::version::{Expiry, Siblings, Version};

use super::*;
use crate::engine::tests::{commit_together, record_with};
use crate::lifecycle::open::{OpenedStore, Store};
use crate::testing::{directory, identity, with_steps};

const NOW: WallTime = WallTime(1_000);
const PAGE: u64 = 10;
/// The most entries that a page may read.
const STEPS_MAX: u64 = 64;
const FEW: u64 = 2_000;

/// Opens a store in which a value is its own term in the index `f`.
fn open(dir: &Path) -> OpenedStore {
    let indexing = Indexing {
        version: 1,
        indexer: |value| vec![("f".into(), value.clone())],
    };
    let opened = Store::open_indexed(dir, &identity(), indexing).expect("the store opens");
    opened.engine.create_trees(1);
    opened
}

fn key(bucket: &str, n: u64) -> Key {
    Key::new(bucket.as_bytes(), format!("{n:07}").as_bytes())
}

fn version(n: u64, term: &str) -> Version {
    record_with(n, &term.to_owned().into()).siblings.versions()[0].clone()
}

fn record(versions: &[Version]) -> Record {
    Record {
        siblings: Siblings::from_versions(versions.to_vec()),
        ..Record::default()
    }
}

fn live(n: u64) -> Record {
    record(&[version(n, "a")])
}

fn write(engine: &Engine, numbers: Range<u64>, entry: impl Fn(u64) -> (Key, Option<Record>)) {
    for first in numbers.clone().step_by(1_000) {
        commit_together(engine, (first..numbers.end.min(first + 1_000)).map(&entry));
    }
}

/// Returns the queries for the keys of the bucket `queue`, and for its term `a`.
fn queries() -> [Query; 2] {
    let bucket = Bucket {
        bucket_type: b"default".to_vec(),
        name: b"queue".to_vec(),
    };
    let span = Span {
        from: "a".into(),
        to: Some("a".into()),
    };
    [
        Query::Keys {
            bucket: bucket.clone(),
            span: Span::default(),
        },
        Query::Index {
            bucket,
            field: "f".into(),
            span,
        },
    ]
}

fn buckets() -> Query {
    Query::Buckets {
        bucket_type: "default".into(),
    }
}

fn scan(query: Query) -> Scan {
    Scan {
        now: NOW,
        ..Scan::new(query, [Partition(0)].into(), None, 10)
    }
}

/// Returns the names in a page, and the number of entries that were read for it.
fn page(engine: &Engine, scan: &Scan) -> (Vec<Bytes>, u64) {
    with_steps(|| {
        engine
            .scan(scan)
            .expect("readable")
            .entries
            .into_iter()
            .map(|entry| entry.key)
            .collect()
    })
}

fn names(numbers: Range<u64>) -> Vec<Bytes> {
    numbers
        .map(|n| Bytes::copy_from_slice(key("queue", n).key()))
        .collect()
}

#[track_caller]
fn assert_is_cheap(engine: &Engine, scan: &Scan, expected: &[Bytes]) {
    let (found, steps) = page(engine, scan);
    assert_eq!(found, expected, "{scan:?}");
    assert!(steps <= STEPS_MAX, "{steps} steps for {scan:?}");
}

/// Fills the bucket `queue`, and replaces its first [`FEW`] records with the results of `end`. Only the first
/// page may read their entries.
fn check_pages_behind(one_value: &OneValueBuckets, end: impl Fn(u64) -> Option<Record>) {
    let dir = directory();
    let opened = open(dir.path());
    let engine = &opened.engine;
    write(engine, 0..FEW + PAGE, |n| (key("queue", n), Some(live(n))));
    engine.db.flush();
    write(engine, 0..FEW, |n| (key("queue", n), end(n)));
    let [keys, terms] = queries();
    let rest = names(FEW..FEW + PAGE);
    for (query, expected) in [(keys, &rest), (terms, &rest), (buckets(), &vec!["queue".into()])] {
        let scan = Scan {
            one_value: one_value.clone(),
            ..scan(query)
        };
        assert_eq!(page(engine, &scan).0, *expected);
        assert_is_cheap(engine, &scan, expected);
    }
}

fn tombstone(n: u64) -> Version {
    Version {
        value: Value::Tombstone,
        written_at: WallTime(5),
        ..version(n, "")
    }
}

fn expired(n: u64) -> Record {
    record(&[Version {
        expiry: Expiry(WallTime(1 + n % NOW.0)),
        ..version(n, "a")
    }])
}

#[test]
fn pages_jump_over_tombstones_and_over_reaped_and_expired_keys() {
    for one_value in [OneValueBuckets::NONE, OneValueBuckets::ALL] {
        check_pages_behind(&one_value, |n| {
            [None, Some(record(&[tombstone(n)])), Some(expired(n))]
                .into_iter()
                .nth((n / 100 % 3) as usize)?
        });
    }
}

#[test]
fn pages_jump_over_the_values_that_a_one_value_bucket_hides() {
    check_pages_behind(&OneValueBuckets::ALL, |n| {
        Some(record(&[version(n, "a"), tombstone(FEW + n)]))
    });
}

#[test]
fn a_page_finds_expired_keys_again_when_the_clock_has_gone_backwards() {
    let dir = directory();
    let opened = open(dir.path());
    let engine = &opened.engine;
    write(engine, 0..FEW, |n| (key("queue", n), Some(live(n))));
    write(engine, 0..FEW, |n| {
        (key("queue", n), (n == 999).then(|| expired(n)))
    });
    let [keys, _] = queries();
    assert_eq!(page(engine, &scan(keys.clone())).0, names(0..0));
    let earlier = Scan {
        now: WallTime(7),
        ..scan(keys)
    };
    assert_eq!(page(engine, &earlier).0, names(999..1_000));
    assert_is_cheap(engine, &earlier, &names(999..1_000));
}

#[test]
fn a_list_of_buckets_jumps_over_those_that_are_gone() {
    let dir = directory();
    let opened = open(dir.path());
    let engine = &opened.engine;
    write(engine, 0..FEW + 1, |n| {
        (key(&format!("{n:04}"), n), Some(live(n)))
    });
    write(engine, 0..FEW, |n| {
        (key(&format!("{n:04}"), n), (n % 2 == 0).then(|| expired(n)))
    });
    page(engine, &scan(buckets()));
    assert_is_cheap(engine, &scan(buckets()), &[FEW.to_string().into()]);
}

#[test]
fn a_range_query_jumps_over_the_earlier_terms_of_a_key() {
    let dir = directory();
    let opened = open(dir.path());
    let engine = &opened.engine;
    let [_, Query::Index { bucket, field, .. }] = queries() else {
        unreachable!()
    };
    let scan = scan(Query::Index {
        bucket,
        field,
        span: Span::default(),
    });
    for round in 0..200 {
        write(engine, 0..PAGE, |n| {
            (
                key("queue", n),
                Some(record(&[version(n, &format!("{round:03}"))])),
            )
        });
        assert_is_cheap(engine, &scan, &names(0..PAGE));
    }
}

#[test]
fn each_page_of_a_queue_is_cheap() {
    let dir = directory();
    let opened = open(dir.path());
    let engine = &opened.engine;
    for first in (0..FEW).step_by(10) {
        write(engine, first..first + PAGE, |n| (key("queue", n), Some(live(n))));
        for query in queries() {
            assert_is_cheap(engine, &scan(query), &names(first..first + PAGE));
        }
        write(engine, first..first + PAGE, |n| (key("queue", n), None));
        if first % 700 == 0 {
            engine.db.flush();
        }
    }
}

#[test]
fn the_first_pages_after_a_start_are_cheap() {
    let dir = directory();
    let opened = open(dir.path());
    write(&opened.engine, 0..FEW, |n| (key("other", n), Some(live(n))));
    write(&opened.engine, 0..FEW + PAGE, |n| {
        (key("queue", n), Some(live(n)))
    });
    opened.engine.db.flush();
    write(&opened.engine, 0..FEW, |n| {
        (key("queue", n), Some(record(&[tombstone(n)])))
    });
    drop(opened);

    let opened = open(dir.path());
    let engine = &opened.engine;
    engine.db.survey();
    for query in queries() {
        assert_is_cheap(engine, &scan(query), &names(FEW..FEW + PAGE));
    }
    assert_is_cheap(engine, &scan(buckets()), &["other".into(), "queue".into()]);
}

/// Deletes `count` keys that follow `kept` others, in the given order. The survey runs after each `burst` of
/// deletes.
fn check_first_pages_after_deletes(kept: u64, count: u64, burst: u64, order: impl Fn(u64) -> u64) {
    let dir = directory();
    let opened = open(dir.path());
    let engine = &opened.engine;
    engine.db.survey();
    let end = kept + count;
    write(engine, 0..end + PAGE, |n| (key("queue", n), Some(live(n))));
    for first in (0..count).step_by(burst.try_into().expect("the number fits")) {
        write(engine, first..first + burst, |n| {
            (key("queue", kept + order(n)), None)
        });
        engine.db.survey();
    }
    for query in queries() {
        let is_of_keys = matches!(query, Query::Keys { .. });
        let term = Bytes::from(if is_of_keys { "" } else { "a" });
        let after = names(0..kept).pop().map(|key| Entry { term, key });
        let (found, steps) = page(engine, &Scan { after, ..scan(query) });
        assert_eq!(found, names(end..end + PAGE));
        // The survey may have missed the removals before its first sample, and those since its last one.
        assert!(steps < 400, "{steps} steps");
    }
}

#[test]
fn the_first_pages_after_deletes_in_any_order_are_cheap() {
    check_first_pages_after_deletes(0, FEW, 500, |n| n * 1_237 % FEW);
}

#[test]
fn the_first_pages_after_slow_deletes_amid_other_keys_are_cheap() {
    check_first_pages_after_deletes(500, FEW, 50, |n| n);
}

#[test]
#[ignore = "second tier: slow"]
fn the_first_pages_after_50_000_deletes_are_cheap() {
    const COUNT: u64 = 50_000;
    check_first_pages_after_deletes(0, COUNT, 5_000, |n| n * 309_017 % COUNT);
}

#[test]
fn the_work_of_the_survey_does_not_depend_on_other_data() {
    let dir = directory();
    let opened = open(dir.path());
    let engine = &opened.engine;
    engine.db.survey();
    write(engine, 0..2 * FEW, |n| (key("queue", n), Some(live(n))));
    write(engine, 0..200, |n| (key("queue", n), None));
    let ((), steps) = with_steps(|| engine.db.survey());
    assert!(steps < 1_000, "{steps} steps");
    assert_eq!(with_steps(|| engine.db.survey()).1, 0);
}
