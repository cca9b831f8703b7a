//! These tests fill the queue before the committer reads it, which makes the contents of each batch
//! deterministic.

use std::sync::{Arc, Mutex, mpsc};

use cartwheel_core::id::{NodeId, RequestId, StoreId};
use cartwheel_core::replica::Write;
use cartwheel_core::storage::{StorageError, StorageOp, StorageRequest};
use cartwheel_core::time::WallTime;
use cartwheel_core::version::{Actor, Context, Expiry, Policy, Pruning, Value};

use super::*;
use crate::lifecycle::open::OpenedStore;
use crate::testing::{directory, new_store};

fn key(name: &str) -> Key {
    Key::new(b"carts", name.as_bytes())
}

/// Returns a write with an empty context. `n` identifies the request.
fn put(n: u64, value: &[u8]) -> Update {
    Update::Coordinate {
        write: Arc::new(Write {
            request: RequestId(n.into()),
            context: Context::EMPTY,
            value: Value::Data(value.to_vec().into()).into(),
            written_at: WallTime(n),
            expiry: Expiry::NEVER,
            was_forwarded: false,
            expiry_cutoff: None,
            read_counts: None,
            is_exact: false,
            condition: None,
            keeps_expiry: false,
        }),
        earlier_dot: None,
        new_actor: Actor {
            node: NodeId(1),
            store: StoreId(1),
            boot: 1,
            sequence: n,
        },
        continuous_since: 1,
        past_entries_max: 10,
        pruning: Pruning::Always,
        hint_home: None,
        policy: Policy::KeepSiblings,
        flaw: None,
        bytes_max: None,
        kept_ids: None,
        writer: None,
    }
}

/// Runs a committer on a queue of exactly `updates`, with tickets starting at 1, and returns the completions.
fn run_committer(opened: &OpenedStore, updates: Vec<(Key, Update)>) -> Vec<StorageCompletion> {
    let (queue, to_apply) = mpsc::channel();
    for (ticket, (key, update)) in (1..).map(Ticket).zip(updates) {
        queue
            .send(vec![QueuedUpdate { ticket, key, update }])
            .expect("the receiver exists");
    }
    drop(queue);
    let seen = Arc::new(Mutex::new(Vec::new()));
    let sink = Arc::clone(&seen);
    let completions: Completions = Arc::new(move |new| sink.lock().expect("no panic").extend(new));
    let mut committer = Committer::new(Arc::clone(&opened.engine), completions);
    while let Some(received) = committer
        .has_pending()
        .then(Vec::new)
        .or_else(|| to_apply.recv().ok())
    {
        committer.commit(received, &to_apply);
        committer.sync_if_due();
    }
    std::mem::take(&mut *seen.lock().expect("no panic"))
}

/// Opens a store in which each byte of a value stands for an index entry of 30 kB.
fn open_with_large_entries(dir: &std::path::Path) -> OpenedStore {
    let indexing = crate::Indexing {
        version: 1,
        indexer: |value| vec![("f".into(), [b't'; 30_000].as_slice().into()); value.len()],
    };
    crate::Store::open_indexed(dir, &crate::testing::identity(), indexing).expect("the store opens")
}

#[test]
#[ignore = "second tier: slow"]
fn a_write_cannot_take_the_index_entries_of_siblings_beyond_their_limit() {
    let dir = directory();
    let opened = open_with_large_entries(dir.path());
    let mut batch = Batch::new(&opened.engine);
    let mut apply = |name, update: Update| batch.apply(&key(name), &update).expect("the store works");

    // Each of these values has 15 MB of entries.
    for n in 1..=4 {
        assert!(apply("k", put(n, &[0; 500])).is_ok());
    }
    let refused = cartwheel_core::replica::UpdateError::SiblingsTooLarge { bytes: 2_000 };
    assert_eq!(apply("k", put(5, &[0; 500])), Err(refused));

    // A single value can be restored whatever its size, and a replica accepts every state.
    let merge = Update::Merge {
        siblings: apply("other", put(6, &[0; 3_000]))
            .expect("a single value")
            .siblings,
        hint_home: None,
        policy: Policy::KeepSiblings,
        writer: None,
    };
    assert!(apply("k", merge).is_ok());
    assert!(apply("k", put(7, b"")).is_ok(), "the entries do not grow");
}

#[test]
fn index_entries_count_toward_the_size_of_a_batch() {
    let dir = directory();
    let opened = open_with_large_entries(dir.path());
    let updates = (1..=3).map(|n| (key(&n.to_string()), put(n, &[0; 40])));
    assert_eq!(watermarks(&run_committer(&opened, updates.collect())), [1, 2, 3]);
}

fn watermarks(completions: &[StorageCompletion]) -> Vec<u64> {
    completions
        .iter()
        .filter_map(|completion| match completion {
            StorageCompletion::Synced { through } => Some(through.0),
            _ => None,
        })
        .collect()
}

fn failed(ticket: u64) -> StorageCompletion {
    failed_update(Ticket(ticket))
}

#[test]
fn updates_of_one_key_in_one_batch_see_each_other() {
    let (_dir, opened) = new_store(directory());
    let cart = key("alice");
    let home = NodeId(9);
    let updates = [put(1, b"milk"), put(2, b"bread"), Update::AddHint { home }];
    let done = run_committer(&opened, updates.map(|update| (cart.clone(), update)).into());
    let counts: Vec<usize> = done
        .iter()
        .filter_map(|completion| match completion {
            StorageCompletion::Applied {
                result: Ok(Ok(change)),
                ..
            } => Some(change.siblings.versions().len()),
            _ => None,
        })
        .collect();
    assert_eq!(counts, [1, 2, 2]);
    assert_eq!(watermarks(&done), [3], "one batch, one sync");
    let record = opened.engine.read(&cart).expect("readable").expect("stored");
    let counters: Vec<u64> = record
        .siblings
        .versions()
        .iter()
        .map(|version| version.dot.counter)
        .collect();
    assert_eq!(counters, [1, 2], "both dots come from one actor");
    assert_eq!(record.hints, [home]);
    assert_eq!(opened.engine.commits(), 1);
}

#[test]
fn a_long_queue_is_cut_into_batches_with_rising_watermarks() {
    let (_dir, opened) = new_store(directory());
    let many = u64::try_from(2 * BATCH_UPDATES_MAX + 1).expect("the number fits");
    let updates = (1..=many)
        .map(|n| (key(&n.to_string()), put(n, b"milk")))
        .collect();
    assert_eq!(watermarks(&run_committer(&opened, updates)), [512, 1_024, 1_025]);
    let large = vec![0; BATCH_BYTES_MAX / 2];
    let updates = (1..=5).map(|n| (key("large"), put(many + n, &large))).collect();
    assert_eq!(
        watermarks(&run_committer(&opened, updates)),
        [2, 4, 5],
        "a full MiB closes a batch"
    );
}

/// Unless it is stored as a delta, an update rewrites all siblings of its key. A batch that could change many
/// large records would be unbounded in size.
#[test]
fn a_batch_writes_one_large_record_and_then_only_updates_of_it() {
    let (_dir, opened) = new_store(directory());
    let large = vec![0; BATCH_BYTES_MAX];
    run_committer(
        &opened,
        [1, 2].map(|n| (key(&n.to_string()), put(n, &large))).into(),
    );
    let names = ["1", "1", "2", "small", "small", "1"];
    let updates = (3..)
        .zip(names)
        .map(|(n, name)| (key(name), put(n, b"milk")))
        .collect();
    let done = run_committer(&opened, updates);
    assert_eq!(
        watermarks(&done),
        [2, 3, 6],
        "a small record does not end a batch"
    );
    let applied = done.iter().filter_map(|completion| match completion {
        StorageCompletion::Applied {
            ticket,
            result: Ok(Ok(_)),
        } => Some(ticket.0),
        _ => None,
    });
    assert!(applied.eq(1..=6), "all applied in order: {done:?}");
}

#[test]
fn a_retried_request_changes_nothing_and_is_durable_without_another_commit() {
    let (_dir, opened) = new_store(directory());
    run_committer(&opened, vec![(key("alice"), put(1, b"milk"))]);
    let again = run_committer(&opened, vec![(key("alice"), put(1, b"milk"))]);
    assert_eq!(watermarks(&again), [1]);
    assert_eq!(opened.engine.commits(), 1);
}

/// A confirmation states that a primary replica has a state durably, so it must cover everything applied
/// before it.
#[test]
fn a_confirmation_is_durable_after_what_came_before_it() {
    let (_dir, opened) = new_store(directory());
    let updates = vec![(key("alice"), put(1, b"milk")), (key("alice"), Update::Confirm)];
    assert_eq!(watermarks(&run_committer(&opened, updates)), [2], "in one batch");
    assert_eq!(
        watermarks(&run_committer(&opened, vec![(key("alice"), Update::Confirm)])),
        [1],
        "a confirmation alone is reported as durable"
    );
    assert_eq!(
        watermarks(&run_committer(&opened, vec![(key("bob"), Update::Confirm)])),
        [1],
        "a confirmation of a missing key is reported as durable"
    );
    assert_eq!(opened.engine.commits(), 1);
}

#[test]
fn a_merge_that_changes_nothing_is_durable_without_another_commit() {
    let (_dir, opened) = new_store(directory());
    run_committer(&opened, vec![(key("alice"), put(1, b"milk"))]);
    let siblings = opened
        .engine
        .read(&key("alice"))
        .expect("readable")
        .expect("stored")
        .siblings;
    let merge = Update::Merge {
        siblings,
        hint_home: None,
        policy: Policy::KeepSiblings,
        writer: None,
    };
    assert_eq!(
        watermarks(&run_committer(&opened, vec![(key("alice"), merge)])),
        [1]
    );
    assert_eq!(opened.engine.commits(), 1);
}

#[test]
fn a_refused_update_awaits_no_sync() {
    let (_dir, opened) = new_store(directory());
    let done = run_committer(
        &opened,
        vec![(key("nobody"), Update::AddHint { home: NodeId(2) })],
    );
    let refused = Ok(Err(cartwheel_core::replica::UpdateError::NotFound));
    assert_eq!(
        done,
        [StorageCompletion::Applied {
            ticket: Ticket(1),
            result: refused
        }]
    );
}

#[test]
fn after_a_failed_sync_everything_is_refused() {
    let (_dir, opened) = new_store(directory());
    opened.faults().fail_syncs();
    let done = run_committer(&opened, vec![(key("alice"), put(1, b"milk"))]);
    assert!(matches!(
        done[0],
        StorageCompletion::Applied {
            result: Ok(Ok(_)),
            ..
        }
    ));
    assert_eq!(
        done[1..],
        [StorageCompletion::SyncFailed],
        "applied, but not reported as durable"
    );
    assert_eq!(
        run_committer(&opened, vec![(key("bob"), put(2, b"bread"))]),
        [failed(1)]
    );
    assert_eq!(opened.engine.read(&key("alice")), Err(StorageError::Failed));
    assert_eq!(
        opened.engine.scan_hints(NodeId(2), None, 1),
        Err(StorageError::Failed)
    );
}

#[test]
fn a_failed_commit_leaves_its_batch_in_doubt_and_fails_all_that_follow() {
    let (_dir, opened) = new_store(directory());
    opened.faults().fail_commits();
    let done = run_committer(
        &opened,
        vec![(key("alice"), put(1, b"milk")), (key("bob"), put(2, b"bread"))],
    );
    assert!(done[..2].iter().all(|completion| matches!(
        completion,
        StorageCompletion::Applied {
            result: Ok(Ok(_)),
            ..
        }
    )));
    assert_eq!(
        done[2..],
        [StorageCompletion::SyncFailed],
        "neither refused nor durable"
    );
    assert_eq!(
        run_committer(&opened, vec![(key("alice"), put(3, b"milk"))]),
        [failed(1)]
    );
}

#[test]
fn an_update_is_either_cancelled_or_applied() {
    let (_dir, opened) = new_store(directory());
    let seen = Arc::new(Mutex::new(Vec::new()));
    let sink = Arc::clone(&seen);
    let (store, workers) = opened.start_stepped(8, move |new| sink.lock().unwrap().extend(new), || ());
    seen.lock().unwrap().clear();
    for n in [1, 2] {
        let op = StorageOp::Apply {
            key: key("alice"),
            update: put(n, b"milk"),
        };
        store.submit(StorageRequest {
            ticket: Ticket(n),
            op,
        });
    }
    store.cancel(Ticket(1));
    assert_eq!(*seen.lock().unwrap(), [failed(1)], "the committer has not run");
    _ = workers[0].step();
    store.cancel(Ticket(2));
    let seen = seen.lock().unwrap().clone();
    let [
        _,
        StorageCompletion::Applied {
            ticket: Ticket(2),
            result: Ok(Ok(change)),
        },
    ] = &seen[..]
    else {
        panic!("{seen:?}");
    };
    assert_eq!(change.siblings.versions().len(), 1);
}

#[test]
fn an_update_that_makes_a_record_unreadable_is_refused_alone() {
    let (_dir, opened) = new_store(directory());
    let too_large = vec![0; cartwheel_wire::limits::RECORD_BYTES_MAX];
    let long = Key::new(b"carts", &vec![b'k'; cartwheel_wire::limits::KEY_BYTES_MAX]);
    let updates = vec![
        (key("alice"), put(1, b"milk")),
        (key("alice"), put(2, &too_large)),
        (long.clone(), put(3, b"milk")),
    ];
    let done = run_committer(&opened, updates);
    assert!(matches!(
        done[0],
        StorageCompletion::Applied {
            result: Ok(Ok(_)),
            ..
        }
    ));
    assert!(done.contains(&failed(2)) && done.contains(&failed(3)), "{done:?}");
    let record = opened
        .engine
        .read(&key("alice"))
        .expect("readable")
        .expect("stored");
    assert_eq!(record.siblings.versions().len(), 1);
    assert_eq!(opened.engine.read(&long), Err(StorageError::Failed));
}
