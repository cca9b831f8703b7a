use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use cartwheel_core::storage::{StorageCompletion, StorageOp, StorageRequest, Ticket};
use cartwheel_store::{Step, StoreHandle, Worker};
use tempfile::TempDir;

use crate::support::{PARTITIONS, key, open, put, start, values, without_holds};

struct SteppedStore {
    handle: StoreHandle,
    workers: Vec<Worker>,
    completions: Arc<Mutex<Vec<StorageCompletion>>>,
    wakes: Arc<AtomicU64>,
}

impl SteppedStore {
    fn start(dir: &TempDir) -> Self {
        let completions = Arc::new(Mutex::new(Vec::new()));
        let wakes = Arc::new(AtomicU64::new(0));
        let sink = Arc::clone(&completions);
        let wake_count = Arc::clone(&wakes);
        let (handle, workers) = open(dir.path()).start_stepped(
            PARTITIONS,
            move |done| sink.lock().expect("no panic").extend(without_holds(done)),
            move || {
                wake_count.fetch_add(1, Ordering::SeqCst);
            },
        );
        Self {
            handle,
            workers,
            completions,
            wakes,
        }
    }

    fn submit(&self, ticket: u64, op: StorageOp) {
        self.handle.submit(StorageRequest {
            ticket: Ticket(ticket),
            op,
        });
    }

    /// Steps every worker once, and returns whether any of them did something.
    fn step(&self) -> bool {
        self.workers
            .iter()
            .map(Worker::step)
            .filter(|step| *step == Step::Done)
            .count()
            > 0
    }

    fn done(&self) -> Vec<StorageCompletion> {
        std::mem::take(&mut *self.completions.lock().expect("no panic"))
    }
}

fn apply(request: u64) -> StorageOp {
    StorageOp::Apply {
        key: key("alice"),
        update: put(request, "milk"),
    }
}

#[test]
fn nothing_happens_before_a_step_and_one_sync_covers_all_queued_updates() {
    let dir = TempDir::new().expect("a directory");
    let store = SteppedStore::start(&dir);
    (1..=3).for_each(|ticket| store.submit(ticket, apply(ticket)));
    assert_eq!(store.wakes.load(Ordering::SeqCst), 3);
    assert!(store.done().is_empty());

    assert!(store.step());
    let applied = store.done();
    assert!(
        applied
            .iter()
            .all(|done| matches!(done, StorageCompletion::Applied { .. })),
        "{applied:?}"
    );
    assert_eq!(applied.len(), 3);
    // This update is queued after the commit, so it is not in the same batch and is applied only after the
    // sync.
    store.submit(4, apply(4));
    assert!(store.step());
    assert_eq!(store.done(), [StorageCompletion::Synced { through: Ticket(3) }]);
    assert!(store.step());
    assert!(store.step());
    assert_eq!(
        store.done().last(),
        Some(&StorageCompletion::Synced { through: Ticket(4) })
    );
    assert!(!store.step());
}

#[test]
fn close_executes_queued_requests_and_releases_the_directory() {
    let dir = TempDir::new().expect("a directory");
    let SteppedStore {
        handle,
        workers,
        completions,
        ..
    } = SteppedStore::start(&dir);
    let queued = StorageRequest {
        ticket: Ticket(1),
        op: apply(1),
    };
    handle.submit(queued);
    handle.close().expect("closed cleanly");
    let done = completions.lock().expect("no panic").clone();
    assert_eq!(
        done.last(),
        Some(&StorageCompletion::Synced { through: Ticket(1) })
    );
    assert!(workers.iter().all(|worker| worker.step() == Step::Ended));
    // The workers still exist, but the directory is released.
    let again = start(dir.path());
    assert_eq!(values(&again.read(&key("alice")).expect("read")), ["milk"]);
    drop(workers);
}
