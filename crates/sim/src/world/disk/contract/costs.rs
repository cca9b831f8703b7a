//! Compares what a [device](crate::world::disk::device) charges for each request with the reads that the real
//! store makes for it. Its workers run on the test's thread, whose system calls the kernel counts.

use std::fs::File;
use std::io::Read;
use std::time::Duration;

use super::*;
use crate::world::disk::device::Work;

const KEYS: u64 = 160;
/// A record of this size fills a block, so reading one says nothing about the next.
const VALUE_BYTES: usize = 5_000;
/// The first access to a table also reads its index and its filter, which then stay in the cache.
const INDEX_READS_MAX: usize = 6;

/// Returns how many `read` calls this thread has made. Asking is one of them.
fn read_calls() -> usize {
    let mut buffer = [0; 512];
    let length = File::open("/proc/thread-self/io").and_then(|mut file| file.read(&mut buffer));
    let text = str::from_utf8(&buffer[..length.expect("the kernel counts I/O")]).expect("ASCII");
    let count = text.lines().find_map(|line| line.strip_prefix("syscr: "));
    count.expect("a count").parse().expect("a number")
}

impl Stores {
    /// Returns stores whose records are all in tables. Every tenth has a hint, and every tenth is a tombstone.
    fn filled() -> Self {
        let mut stores = Self::new();
        let value = |number| {
            if number % 10 == 1 {
                Value::Tombstone
            } else {
                data(VALUE_BYTES)
            }
        };
        stores.execute_all(
            (0..KEYS).map(|number| put(number, value(number), (number % 10 == 2).then_some(NodeId(2)))),
        );

        let inspector = stores.real.inspector();
        let round = inspector.compact().expect("it runs");
        while inspector.health().expect("it runs").0.compaction_ended < round {
            std::thread::sleep(Duration::from_millis(1));
        }
        stores
    }

    /// Returns the charge for `op`, and the number of reads that it takes the real store.
    fn measure(&mut self, op: StorageOp) -> (Work, usize) {
        let work = Work::of(&self.simulated, &op);
        let before = read_calls();
        self.execute(op);
        (work, read_calls() - before - 1)
    }
}

#[test]
#[ignore = "second tier: slow"]
fn the_device_charges_what_the_real_store_reads() {
    let stores = Stores::filled();
    let partition = Partition(3);
    let keys = stores
        .simulated
        .keys()
        .filter(|key| key.token().partition(PARTITIONS) == partition);
    let leaves = Vec::from_iter(keys.map(|key| Leaf::of(key.token(), PARTITIONS)));
    let leaf_keys = |leaves| StorageOp::LeafKeys { partition, leaves };
    let hints = |home| StorageOp::ScanHints {
        home: NodeId(home),
        after: None,
        limit: 20,
    };
    let query = Query::Keys {
        bucket: Bucket::of(&key(0)),
        span: Span::default(),
    };

    for op in [
        StorageOp::Occupied,
        StorageOp::TreeHashes {
            partition,
            nodes: vec![TreeNode::ROOT],
        },
        StorageOp::Read { key: key(0) },
        StorageOp::Names {
            keys: (KEYS - 10..KEYS + 30).map(key).collect(),
        },
        hints(2),
        hints(3),
        StorageOp::ScanTombstones {
            after: None,
            limit: 20,
        },
        StorageOp::ScanExpired {
            now: WallTime(9),
            stamped_by: WallTime(9),
            limit: 20,
        },
        StorageOp::ScanPartition {
            partition,
            after: None,
            limit: 20,
        },
        leaf_keys(leaves.clone()),
        leaf_keys(leaves.iter().copied().step_by(5).collect()),
        StorageOp::Scan {
            scan: Box::new(Scan::new(query, [partition].into(), None, 20)),
        },
    ] {
        // A new store has nothing in its caches.
        let (work, reads) = Stores::filled().measure(op.clone());
        let most = work.accesses + work.records_scanned;
        let allowed = if most == 0 {
            0..=0
        } else {
            work.accesses..=most + INDEX_READS_MAX
        };
        assert!(allowed.contains(&reads), "{reads} reads for {op:?}: {work:?}");
    }
}
