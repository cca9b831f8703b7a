//! Execution of all requests other than updates. Each request sees all earlier commits. The committer
//! completes an update only after committing it, so a read submitted after that completion sees the update.

use cartwheel_core::storage::{StorageCompletion, StorageOp, StorageRequest};

use crate::engine::Engine;
use crate::engine::completions::{Completions, failed_update};
use crate::engine::read_ahead::Task;

/// Runs a task, and delivers its completion at once, because the next task may wait for the disk.
pub fn run(engine: &Engine, completions: &Completions, task: Task) {
    let mut done = match task {
        Task::Request(request) => vec![execute(engine, request)],
        Task::Load(key, claim) => {
            claim.get_or_init(|| drop(engine.read(&key)));
            return;
        }
    };

    if engine.is_damaged() && engine.is_fenced() {
        // The next start repairs the store.
        done.push(StorageCompletion::SyncFailed);
    }
    completions(done);
}

/// Executes one request, which fails if the engine is fenced.
fn execute(engine: &Engine, StorageRequest { ticket, op }: StorageRequest) -> StorageCompletion {
    match op {
        StorageOp::Read { key } => {
            let result = engine
                .read(&key)
                .map(|record| record.unwrap_or_default().siblings);
            StorageCompletion::Read { ticket, result }
        }
        StorageOp::ScanHints { home, after, limit } => StorageCompletion::Hints {
            ticket,
            result: engine.scan_hints(home, after.as_ref(), limit),
        },
        StorageOp::TreeHashes { partition, nodes } => StorageCompletion::TreeHashes {
            ticket,
            result: engine.tree_hashes(partition, &nodes),
        },
        StorageOp::LeafKeys { partition, leaves } => StorageCompletion::LeafKeys {
            ticket,
            result: engine.leaf_keys(partition, &leaves),
        },
        StorageOp::ScanPartition {
            partition,
            after,
            limit,
        } => StorageCompletion::Page {
            ticket,
            result: engine.scan_partition(partition, after.as_ref(), limit),
        },
        StorageOp::ScanTombstones { after, limit } => StorageCompletion::Page {
            ticket,
            result: engine.scan_tombstones(after.as_ref(), limit),
        },
        StorageOp::ScanExpired {
            now,
            stamped_by,
            limit,
        } => StorageCompletion::Page {
            ticket,
            result: engine.scan_expired(now, stamped_by, limit),
        },
        StorageOp::Scan { scan } => StorageCompletion::Found {
            ticket,
            result: engine.scan(&scan),
        },
        StorageOp::MatchIndex(question) => StorageCompletion::Terms {
            ticket,
            terms: question.terms(engine.indexing.indexer),
        },
        StorageOp::Occupied => StorageCompletion::Occupied {
            ticket,
            result: engine.occupied(),
        },
        StorageOp::Names { keys } => StorageCompletion::Names {
            ticket,
            result: engine.names(&keys),
        },
        StorageOp::SaveCluster { cluster } => StorageCompletion::Saved {
            ticket,
            result: engine.save_cluster(&cluster),
        },
        // The committer executes updates.
        StorageOp::Apply { .. } => failed_update(ticket),
    }
}
