use tempfile::TempDir;

use super::*;
use crate::database::{Batch, Database, TokenFilter};
use crate::testing::{directory, new_database};

#[test]
fn small_disks_have_small_tables_and_early_merges() {
    let [small, large] = [1 << 30, 1 << 40].map(Limits::of_disk);
    assert!(small.memory_bytes < large.memory_bytes && small.journal_bytes < large.journal_bytes);
    assert!(small.table_bytes < large.table_bytes && small.merged_flushes < large.merged_flushes);
}

#[test]
fn writes_become_slower_with_each_flush_that_waits_for_a_merge() {
    let pauses = [5, 10, 11, 15, 20, 40].map(|runs| batch_pause(1 << 20, runs).as_millis());
    assert_eq!(pauses, [0, 0, 1, 25, 102, 921]);
}

/// Creates a database with no merge thread, as if that thread were busy with a long merge.
fn create_database_that_merges() -> (TempDir, Database) {
    let (dir, db) = new_database(directory());
    let shared = Arc::clone(&db.shared);
    drop(db);
    shared.tasks.change(|state| {
        state.is_closing = false;
        state.is_merging = true;
    });
    shared.slack.set_closing(false);
    let flusher = Arc::clone(&shared);
    let threads = vec![threads::spawn("flush", move || flusher.flush_all(), || {}).expect("a thread")];
    let upkeep = BackgroundThreads {
        shared: Arc::clone(&shared),
        threads,
    };
    (
        dir,
        Database {
            _upkeep: upkeep,
            shared,
            repairs: 0,
            token_filter: TokenFilter::default(),
        },
    )
}

#[test]
fn space_is_kept_free_for_a_merge() {
    let (_dir, db) = create_database_that_merges();
    let value = vec![7; 100_000];
    for _ in 0..10 {
        let mut batch = Batch::default();
        batch.insert(Keyspace::Records, "a", value.clone());
        db.write(batch).expect("written");
        db.shared.freeze().expect("there is enough space");
        drop(db.shared.tasks.wait(|state| state.frozen.is_empty()));
        assert!(db.shared.pending_bytes() >= db.shared.trees[Keyspace::Records as usize].bytes());
    }
    assert_eq!(db.free_min(), 0, "nothing is reserved");
    db.disk_space().keep_free(1);
    assert!(
        db.free_min() > 2 * db.shared.pending_bytes(),
        "backups and recordings leave this space free, too"
    );
}

#[test]
fn pruning_the_removal_log_gives_way_to_merges_and_to_a_stop() {
    let (_dir, db) = create_database_that_merges();
    for _ in 0..db.shared.limits().merged_flushes {
        let mut batch = Batch::default();
        batch.insert(Keyspace::Records, "kept", "value");
        batch.remove(Keyspace::Records, "removed");
        db.write(batch).expect("written");
        db.shared.empty_journal().expect("there is enough space");
    }
    let entries = db.shared.removals.entries().count();
    let runs = db.shared.runs();

    db.shared.slack.set_closing(true);
    assert!(matches!(db.shared.prune_removals(), Err(EngineError::Closing)));
    assert_eq!(db.shared.removals.entries().count(), entries);

    db.shared.slack.set_closing(false);
    db.shared.prune_removals().expect("pruned");
    assert!(db.shared.runs() < runs && db.shared.removals.entries().count() < entries);
}

/// A merge of large tables takes minutes.
#[test]
fn writes_continue_while_a_long_merge_is_running() {
    let (_dir, db) = create_database_that_merges();
    let write = |key: &str| {
        let mut batch = Batch::default();
        batch.insert(Keyspace::Records, key, key);
        db.write(batch).expect("written");
    };
    for _ in 0..RUNS_MAX / 2 {
        write("a");
        db.shared.freeze().expect("there is enough space");
        drop(db.shared.tasks.wait(|state| state.frozen.is_empty()));
    }
    assert_eq!(db.shared.runs(), RUNS_MAX / 2);
    // From here on, every write freezes a generation.
    db.set_memory_max(1);
    let (done, is_done) = std::sync::mpsc::channel();
    thread::scope(|scope| {
        scope.spawn(|| {
            write("b");
            done.send(()).expect("the test waits");
        });
        let written = is_done.recv_timeout(Duration::from_secs(60));
        // Otherwise a blocked writer would hang the test.
        db.shared.tasks.change(|state| state.is_closing = true);
        written.expect("the writer does not wait for the merge");
    });
}

#[test]
fn writes_and_reads_continue_while_a_merge_locks_its_tree() {
    let (_dir, db) = create_database_that_merges();
    let (done, is_done) = std::sync::mpsc::channel();
    thread::scope(|scope| {
        let _merge = db.shared.trees[Keyspace::Records as usize].lock_list();
        scope.spawn(|| {
            let mut batch = Batch::default();
            batch.insert(Keyspace::Records, "a", "value");
            db.write(batch).expect("written");
            done.send(db.get(Keyspace::Records, b"b").expect("read"))
                .expect("the test waits");
        });
        assert_eq!(is_done.recv_timeout(Duration::from_secs(60)), Ok(None));
    });
}

#[test]
fn the_tables_of_several_flushes_are_merged_at_once() {
    let (_dir, db) = new_database(directory());
    let tree = &db.shared.trees[Keyspace::Records as usize];
    let first = tree.next_table_number();
    let merged = u64::from(db.shared.limits().merged_flushes);
    for _ in 0..4 * merged {
        let mut batch = Batch::default();
        ["a", "z"]
            .into_iter()
            .for_each(|key| batch.insert(Keyspace::Records, key, key));
        db.write(batch).expect("written");
        db.flush();
    }
    let merges = tree.next_table_number() - first - 4 * merged;
    assert!((1..=4).contains(&merges), "{merges} merges of {merged} tables");
}

#[test]
fn pauses_end_before_the_writer_would_have_to_wait() {
    for limits in [Limits::of_disk(1 << 30), Limits::of_disk(1 << 40)] {
        let full = limits.memory_bytes;
        let due = usize::from(limits.merged_flushes);
        assert!(!limits.is_backlog(1, full / 8, 0), "a flush has just begun");
        assert!(!limits.is_backlog(0, full / 2, due), "a merge has just begun");
        assert!(limits.is_backlog(1, full / 2, 0));
        assert!(limits.is_backlog(FROZEN_MAX, 0, 0));
        assert!(limits.is_backlog(0, 0, RUNS_WITHOUT_PAUSE));
    }
}

#[test]
fn a_database_has_slack_until_its_disk_is_nearly_full() {
    let (_dir, db) = new_database(directory());
    assert!(db.shared.slack.has_time() || db.shared.is_room_scarce());
    db.disk_space().keep_free(u64::MAX / 2);
    assert!(!db.shared.slack.has_time());
}

fn write_keys(db: &Database, keys: std::ops::Range<u32>) -> Result<(), EngineError> {
    let mut batch = Batch::default();
    for key in keys {
        let mut value = vec![0; 10_000];
        getrandom::fill(&mut value).expect("random bytes");
        batch.insert(Keyspace::Records, key.to_be_bytes(), value);
    }
    db.write(batch)
}

fn database_with_a_due_merge() -> (TempDir, Database) {
    let (dir, db) = create_database_that_merges();
    for _ in 0..8 {
        write_keys(&db, 0..10).expect("written");
        db.empty_journal().expect("flushed");
    }
    (dir, db)
}

#[test]
fn a_merge_stops_within_its_step_and_resumes_after_a_restart() {
    let (_dir, db) = database_with_a_due_merge();
    db.stop_background_work();
    let tree = &db.shared.trees[Keyspace::Records as usize];
    let merge = tree.runs().due_merge(8, 1 << 30).expect("a merge is due");
    assert!(matches!(
        tree.merge_step(merge, 1 << 20, u64::MAX),
        Err(EngineError::Closing)
    ));
    assert_eq!(std::fs::read_dir(tree.table_folder()).expect("listed").count(), 8);

    let path = db.path().to_owned();
    drop(db);
    let (db, _) = Database::open(&path).expect("opened");
    db.resume_merges();
    db.shared.wait_for_flush();
    assert_eq!(db.shared.runs(), 0);
    assert_eq!(db.snapshot().iter(Keyspace::Records).count(), 10);
}

#[test]
fn a_panic_in_the_background_fails_the_next_write() {
    let (_dir, db) = new_database(directory());
    db.shared.on_panic();
    assert!(write_keys(&db, 0..1).is_err());
}

#[test]
fn a_store_at_rest_is_compacted_only_after_overwrites() {
    const LIVE_BYTES: u64 = 10_000_000;
    let (_dir, db) = new_database(directory());
    for round in 0..2 {
        write_keys(&db, 0..1_000).expect("written");
        db.note_replaced(round * LIVE_BYTES);
        db.shared.reclaim_at_rest();
        assert_eq!(db.shared.compactions().requested, round);
        drop(db.shared.tasks.wait(|state| state.compactions.ended == round));
        assert!(db.usage().store_bytes < LIVE_BYTES * 13 / 10, "{:?}", db.usage());
    }
}
