use std::path::Path;
use std::thread;

use super::*;
use crate::database::{Batch, Keyspace};
use crate::handle::StoreHandle;
use crate::lifecycle::open::OpenedStore;
use crate::testing::{directory, open};

const LARGE_BYTES: usize = 1 << 20;

/// Waits until `is_reached` accepts the scrub's progress, and returns it.
fn scrub_until(store: &StoreHandle, is_reached: impl Fn(&ScrubProgress) -> bool) -> ScrubProgress {
    loop {
        match store.inspector().health().expect("the store is open") {
            (_, progress) if is_reached(&progress) => return progress,
            _ => thread::sleep(Duration::from_millis(1)),
        }
    }
}

fn start(opened: OpenedStore, interval: Duration, bytes_per_second: u64) -> StoreHandle {
    opened.scrub_regularly(ScrubSettings {
        interval: Some(interval),
        bytes_per_second,
    });
    opened.start(8, drop).expect("started")
}

/// Stops a store while its scrub is reading the only record table. Returns the size of that table, and of all
/// tables.
fn interrupt_scrub(dir: &Path) -> (u64, u64) {
    let opened = open(dir);
    let mut batch = Batch::default();
    batch.insert(Keyspace::Records, "large", vec![7; LARGE_BYTES]);
    opened.engine.db.write(batch).expect("written");
    opened.engine.db.flush();
    let tables = opened.engine.db.tables();
    let all = tables.iter().map(|table| table.bytes).sum();
    let records = tables[0].bytes;
    let store = start(opened, Duration::from_millis(1), 8 << 10);
    scrub_until(&store, |progress| progress.bytes_read > all - records);
    store.close().expect("closed");
    (records, all)
}

#[test]
fn a_scrub_resumes_after_a_restart_and_the_next_one_reads_everything() {
    let dir = directory();
    let (records, all) = interrupt_scrub(dir.path());
    let store = start(open(dir.path()), Duration::from_millis(1), 8 << 10);
    assert_eq!(scrub_until(&store, |progress| progress.bytes > 0).bytes, records);
    store.close().expect("closed");

    let store = start(open(dir.path()), Duration::from_millis(1), 1 << 40);
    assert_eq!(scrub_until(&store, |progress| progress.ended > 1).bytes, all);
}

#[test]
fn a_requested_scrub_reads_everything() {
    let dir = directory();
    let (_, all) = interrupt_scrub(dir.path());
    let opened = open(dir.path());
    let engine = opened.engine.path().to_owned();
    let store = opened.start(8, drop).expect("started");
    store.inspector().scrub();
    assert!(scrub_until(&store, |progress| progress.ended > 0).bytes_read >= all);
    assert_eq!(Position::read(&engine), None);
}
