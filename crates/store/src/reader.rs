//! Execution of all requests other than updates. Each request sees all earlier commits. The committer
//! completes an update only after committing it, so a read submitted after that completion sees the update.

use std::sync::mpsc::Receiver;

use cartwheel_core::internal::{StorageCompletion, StorageOp, StorageRequest};

use crate::engine::Engine;
use crate::handle::{Completions, failed_update};

/// The most completions to deliver together. It is small, so that a cached read does not wait for many disk
/// reads.
const COMPLETIONS_MAX: usize = 16;

/// Executes `first` and the requests queued after it, up to a limit, and delivers their completions.
pub fn execute_batch(
    engine: &Engine,
    completions: &Completions,
    first: StorageRequest,
    queue: &Receiver<StorageRequest>,
) {
    let mut done = vec![execute(engine, first)];
    while done.len() < COMPLETIONS_MAX
        && let Ok(next) = queue.try_recv()
    {
        done.push(execute(engine, next));
    }
    if engine.is_damaged() && engine.is_fenced() {
        // The next start repairs the store.
        done.push(StorageCompletion::SyncFailed);
    }
    completions(done);
}

/// Executes one request, which fails if the engine is fenced.
pub fn execute(engine: &Engine, StorageRequest { ticket, op }: StorageRequest) -> StorageCompletion {
    match op {
        StorageOp::Read { key } => {
            let result = engine.read(&key).map(|record| record.unwrap_or_default().siblings);
            StorageCompletion::Read { ticket, result }
        }
        StorageOp::ScanHints { home, after, limit } => {
            StorageCompletion::Hints { ticket, result: engine.scan_hints(home, after.as_ref(), limit) }
        }
        StorageOp::TreeHashes { partition, nodes } => {
            StorageCompletion::TreeHashes { ticket, result: engine.tree_hashes(partition, &nodes) }
        }
        StorageOp::LeafKeys { partition, leaves } => {
            StorageCompletion::LeafKeys { ticket, result: engine.leaf_keys(partition, &leaves) }
        }
        StorageOp::ScanPartition { partition, after, limit } => StorageCompletion::Page {
            ticket,
            result: engine.scan_partition(partition, after.as_ref(), limit),
        },
        StorageOp::ScanTombstones { after, limit } => {
            StorageCompletion::Page { ticket, result: engine.scan_tombstones(after.as_ref(), limit) }
        }
        StorageOp::ScanExpired { now, stamped_by, limit } => {
            StorageCompletion::Page { ticket, result: engine.scan_expired(now, stamped_by, limit) }
        }
        StorageOp::Scan { scan } => StorageCompletion::Found { ticket, result: engine.scan(&scan) },
        StorageOp::Occupied => StorageCompletion::Occupied { ticket, result: engine.occupied() },
        StorageOp::Names { keys } => StorageCompletion::Names { ticket, result: engine.names(&keys) },
        StorageOp::SaveCluster { cluster } => {
            StorageCompletion::Saved { ticket, result: engine.save_cluster(&cluster) }
        }
        // The committer executes updates.
        StorageOp::Apply { .. } => failed_update(ticket),
    }
}
