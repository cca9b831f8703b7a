//! Contract tests: the real store and the simulated disk must return the same completions for the same
//! requests.

#[cfg(target_os = "linux")]
mod costs;

use std::sync::{Arc, mpsc};

use cartwheel_core::anti_entropy::{Leaf, TreeNode};
use cartwheel_core::bucket::Bucket;
use cartwheel_core::id::{NodeId, RequestId, StoreId};
use cartwheel_core::listing::{Entry, EntryPage, Query, Scan, Span};
use cartwheel_core::replica::Write;
use cartwheel_core::ring::Partition;
use cartwheel_core::storage::{StorageCompletion, StorageError, StorageOp, StorageRequest, Ticket};
use cartwheel_core::time::WallTime;
use cartwheel_core::version::{Actor, Context, Expiry, Policy, Pruning, Value};
use cartwheel_core::{Key, Update};
use cartwheel_store::{Identity, Step, Store, StoreHandle, Worker};
use tempfile::TempDir;

use super::Disk;
use crate::scenario::DiskSpec;

const PARTITIONS: u32 = 8;

struct Stores {
    simulated: Disk,
    real: StoreHandle,
    workers: Vec<Worker>,
    completions: mpsc::Receiver<Vec<StorageCompletion>>,
    tickets: u64,
    _directory: TempDir,
}

impl Stores {
    fn new() -> Self {
        let directory = TempDir::new().expect("a directory");
        let identity = Identity {
            cluster: "shop".into(),
            node: "alpha".into(),
        };
        let (sender, completions) = mpsc::channel();
        let opened = Store::open(directory.path(), &identity).expect("a store opens in an empty directory");
        let (real, workers) = opened.start_stepped(PARTITIONS, move |done| drop(sender.send(done)), || {});
        Self {
            simulated: Disk::new(StoreId(1), PARTITIONS),
            real,
            workers,
            completions,
            tickets: 0,
            _directory: directory,
        }
    }

    /// Executes `ops` on both stores, asserts that the completions are equal, and returns them.
    fn execute_all(&mut self, ops: impl IntoIterator<Item = StorageOp>) -> Vec<StorageCompletion> {
        let mut simulated = Vec::new();
        for op in ops {
            self.tickets += 1;
            let ticket = Ticket(self.tickets);
            simulated.push(self.simulated.execute(ticket, op.clone(), false));
            self.real.submit(StorageRequest { ticket, op });
        }
        // Step all workers until none has work left. Unlike `any`, `count` gives each a turn in every round.
        while self
            .workers
            .iter()
            .map(Worker::step)
            .filter(|step| *step == Step::Done)
            .count()
            > 0
        {}
        let mut real: Vec<_> = self.completions.try_iter().flatten().collect();
        real.retain(|done| {
            !matches!(
                done,
                StorageCompletion::Holds { .. } | StorageCompletion::Synced { .. }
            )
        });
        // Values can be megabytes long, so truncate the message.
        let brief = |all: &[StorageCompletion]| format!("{all:?}").chars().take(2_000).collect::<String>();
        assert!(
            real == simulated,
            "real: {}\nsimulated: {}",
            brief(&real),
            brief(&simulated)
        );
        real
    }

    fn execute(&mut self, op: StorageOp) -> StorageCompletion {
        self.execute_all([op]).remove(0)
    }

    fn list(&mut self, partition: u32, after: Option<Entry>) -> EntryPage {
        let query = Query::Keys {
            bucket: Bucket::of(&key(0)),
            span: Span::default(),
        };
        let scan = Box::new(Scan::new(query, [Partition(partition)].into(), after, u32::MAX));
        match self.execute(StorageOp::Scan { scan }) {
            StorageCompletion::Found { result: Ok(page), .. } => page,
            other => panic!("{other:?}"),
        }
    }
}

fn key(number: u64) -> Key {
    Key::new(b"carts", format!("{number:06}").as_bytes())
}

/// Returns a value of zeros, which uses no memory until it is written to.
fn data(bytes: usize) -> Value {
    Value::Data(vec![0; bytes].into())
}

fn put(number: u64, value: Value, hint_for: Option<NodeId>) -> StorageOp {
    put_as(number, key(number), value, hint_for)
}

fn put_as(request: u64, key: Key, value: Value, hint_for: Option<NodeId>) -> StorageOp {
    let write = Write {
        request: RequestId(request.into()),
        context: Context::EMPTY,
        value: value.into(),
        written_at: WallTime(1),
        expiry: Expiry::NEVER,
        was_forwarded: false,
        expiry_cutoff: None,
        read_counts: None,
        is_exact: false,
        condition: None,
        keeps_expiry: false,
    };
    let update = Update::Coordinate {
        write: Arc::new(write),
        earlier_dot: None,
        new_actor: Actor {
            node: NodeId(1),
            store: StoreId(1),
            boot: 1,
            sequence: request,
        },
        continuous_since: 1,
        past_entries_max: 10,
        pruning: Pruning::Always,
        hint_home: hint_for,
        policy: Policy::KeepSiblings,
        flaw: None,
        bytes_max: None,
        kept_ids: None,
        writer: None,
    };
    StorageOp::Apply { key, update }
}

#[test]
fn reads_and_scans_give_the_same_results() {
    let mut stores = Stores::new();
    let value = |number| {
        if number % 3 == 0 {
            Value::Tombstone
        } else {
            data(10)
        }
    };
    stores.execute_all(
        (0..24).map(|number| put(number, value(number), (number % 4 == 0).then_some(NodeId(2)))),
    );
    // This leaves a partition empty.
    let partition_of = |key: &Key| key.token().partition(PARTITIONS);
    for key in (0..24)
        .map(key)
        .filter(|other| partition_of(other) == partition_of(&key(1)))
    {
        let held = stores.simulated.read(&key).digest();
        stores.execute(StorageOp::Apply {
            key,
            update: Update::Drop { held },
        });
    }
    stores.execute(StorageOp::Occupied);
    stores.execute(StorageOp::Names {
        keys: (0..30).map(key).collect(),
    });
    for (number, limit) in (0..30).zip([0, 1, 2, 100].into_iter().cycle()) {
        let key = key(number);
        let partition = partition_of(&key);
        let after = (number % 5 > 1).then(|| key.clone());
        stores.execute(StorageOp::ScanHints {
            home: NodeId(2),
            after: after.clone(),
            limit,
        });
        stores.execute(StorageOp::ScanTombstones {
            after: after.clone(),
            limit,
        });
        stores.execute(StorageOp::ScanPartition {
            partition,
            after,
            limit,
        });
        stores.execute(StorageOp::TreeHashes {
            partition,
            nodes: vec![TreeNode::ROOT],
        });
        stores.execute(StorageOp::LeafKeys {
            partition,
            leaves: vec![Leaf::of(key.token(), PARTITIONS)],
        });
        stores.execute(StorageOp::Read { key });
        stores.list(partition.0, None);
    }
}

#[test]
fn both_refuse_a_record_beyond_the_limit_and_keep_the_old_one() {
    let mut stores = Stores::new();
    stores.execute(put(1, data(1), None));
    let refused = stores.execute(put_as(
        2,
        key(1),
        data(DiskSpec::default().record_bytes_max as usize),
        None,
    ));
    assert!(matches!(
        refused,
        StorageCompletion::Applied {
            result: Err(StorageError::Failed),
            ..
        }
    ));
    stores.execute(StorageOp::Read { key: key(1) });
}

#[test]
fn pages_of_large_records_end_early_in_both() {
    let mut stores = Stores::new();
    let half = DiskSpec::default().page_bytes_max as usize / 2;
    let in_first = (0..).filter(|number| key(*number).token().partition(PARTITIONS) == Partition(0));
    let hint_for = |index| (index >= 3).then_some(NodeId(2));
    stores.execute_all(
        in_first
            .zip(0..12)
            .map(|(number, index)| put(number, data(half), hint_for(index))),
    );
    let page = stores.execute(StorageOp::ScanPartition {
        partition: Partition(0),
        after: None,
        limit: 100,
    });
    assert!(matches!(page, StorageCompletion::Page { result: Ok(page), .. } if page.records.len() == 2));
    let hints = stores.execute(StorageOp::ScanHints {
        home: NodeId(2),
        after: None,
        limit: 100,
    });
    assert!(matches!(hints, StorageCompletion::Hints { result: Ok(hints), .. } if hints.len() == 8));
}

#[test]
fn a_page_of_a_listing_ends_without_an_entry_in_both() {
    let mut stores = Stores::new();
    let scanned = DiskSpec::default().scanned_entries_max as usize;
    let is_in_first = |number: &u64| key(*number).token().partition(PARTITIONS) == Partition(0);
    let others = (0..).filter(|number| !is_in_first(number)).take(scanned);
    let numbers: Vec<u64> = others.chain((100_000..).find(is_in_first)).collect();
    for numbers in numbers.chunks(1_000) {
        stores.execute_all(numbers.iter().map(|number| put(*number, data(1), None)));
    }
    let first = stores.list(0, None);
    assert!(first.entries.is_empty() && first.next.is_some());
    let second = stores.list(0, first.next);
    assert_eq!((second.entries.len(), second.next), (1, None));
}

/// The simulated disk may return any state that the key had while the read was in flight, and completes
/// updates in order. The real store's threads must do nothing else.
#[test]
fn parallel_reads_return_a_state_from_their_own_time() {
    const KEYS: u64 = 50;
    let directory = TempDir::new().expect("a directory");
    let identity = Identity {
        cluster: "shop".into(),
        node: "alpha".into(),
    };
    let opened = Store::open(directory.path(), &identity).expect("opened");
    // Records come from tables, and are too large for the cache to keep them across an update.
    opened.set_memory_max(1 << 20);
    let (sender, completions) = mpsc::channel();
    let real = opened
        .start(PARTITIONS, move |done| drop(sender.send(done)))
        .expect("started");
    let mut simulated = Disk::new(StoreId(1), PARTITIONS);
    for round in 0..6 {
        let mut updates = Vec::new();
        let mut possible_reads = Vec::new();
        for number in round * KEYS..(round + 1) * KEYS {
            let [early, update, late] = [1, 2, 3].map(|offset| Ticket(3 * number + offset));
            let read = StorageOp::Read {
                key: key(number % KEYS),
            };
            let write = put_as(number, key(number % KEYS), data(20_000), None);
            possible_reads.extend([early, late].map(|ticket| simulated.execute(ticket, read.clone(), false)));
            updates.push(simulated.execute(update, write.clone(), false));
            possible_reads.extend([early, late].map(|ticket| simulated.execute(ticket, read.clone(), false)));
            let requests = [(early, read.clone()), (update, write), (late, read)];
            real.submit_all(requests.map(|(ticket, op)| StorageRequest { ticket, op }));
        }
        let mut applied = Vec::new();
        let mut reads = 0;
        while reads < 2 * KEYS || applied.len() < updates.len() {
            for done in completions.recv().expect("the store runs") {
                match done {
                    StorageCompletion::Applied { .. } => applied.push(done),
                    StorageCompletion::Read { ticket, .. } => {
                        assert!(possible_reads.contains(&done), "{ticket:?}");
                        reads += 1;
                    }
                    _ => {}
                }
            }
        }
        assert!(applied == updates, "round {round}");
    }
}
