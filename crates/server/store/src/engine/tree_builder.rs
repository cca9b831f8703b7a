//! Incremental building of the [Merkle trees](crate::engine::trees) from the stored records, a few records at
//! a time so that the worker can serve requests in between. The builder also fills the database's token
//! filter.

use std::time::{Duration, Instant};

use cartwheel_core::ring::Partition;
use cartwheel_core::storage::StorageError;

use super::{Engine, commits_in, decode_stored, partition_range};
use crate::database::{Entries, Keyspace};
use crate::engine::trees::Trees;
use crate::system::yielding::yielding;

/// Keeps large records from delaying requests, or a stop.
const STEP_BYTES_MAX: usize = 1 << 20;

#[derive(Default)]
pub struct TreeBuilder {
    /// The partition being built, and the records still to be read for it.
    current: Option<(Partition, Entries)>,
    /// The search for the next incomplete tree starts at this partition.
    next: u32,
    /// Whether there is nothing to build until the next request.
    pub is_idle: bool,
    step_bytes: usize,
    records: u64,
    took: Duration,
}

impl TreeBuilder {
    /// Reads up to `records_max` records, and returns `true` if there may be more to do. After an error, the
    /// next step moves on to another partition, and comes back to the unreadable one later.
    pub fn step(&mut self, engine: &Engine, records_max: usize) -> Result<bool, StorageError> {
        let Some(trees) = engine.trees.get() else {
            return Ok(false);
        };
        if engine.is_fenced() {
            return Ok(false);
        }

        let began = Instant::now();
        self.step_bytes = 0;
        for _ in yielding(0..records_max) {
            if self.step_bytes >= STEP_BYTES_MAX {
                break;
            }
            if !self.advance(engine, trees)? {
                self.report();
                return Ok(false);
            }
        }
        self.took += began.elapsed();
        Ok(true)
    }

    /// Reads one record or starts a tree. Returns `false` if all trees are complete.
    fn advance(&mut self, engine: &Engine, trees: &Trees) -> Result<bool, StorageError> {
        let Some((partition, mut remaining)) = self.current.take() else {
            let Some(partition) = trees.next_missing(Partition(self.next)) else {
                return Ok(false);
            };
            self.next = partition.0 + 1;
            self.current = Some((partition, begin(engine, trees, partition)?));
            return Ok(true);
        };

        let Some(entry) = remaining.next() else {
            trees.complete(partition);
            if trees.missing() == 0 {
                engine.db.token_filter.complete();
            }
            return Ok(true);
        };

        let (disk_key, encoded) = entry.map_err(|error| engine.read_failed(&error))?;
        self.records += 1;
        engine.db.token_filter.add(&disk_key, encoded.len());
        self.step_bytes += encoded.len();

        // A damaged record is skipped as if it did not exist, so that peers send their versions of it.
        if let Some((key, record)) = decode_stored(&disk_key, encoded) {
            let is_discarded = !trees.add(&key, &record.siblings);
            if is_discarded {
                // `current` stays empty, so this tree is started again later, from a new snapshot.
                return Ok(true);
            }
        }
        self.current = Some((partition, remaining));
        Ok(true)
    }

    fn report(&mut self) {
        if self.records > 0 {
            tracing::info!(records = self.records, took = ?self.took, "built the Merkle trees");
        }
        self.records = 0;
        self.took = Duration::ZERO;
    }
}

/// Starts the tree of `partition`, and returns its records.
fn begin(engine: &Engine, trees: &Trees, partition: Partition) -> Result<Entries, StorageError> {
    let take_snapshot = || {
        let snapshot = engine.db.snapshot();
        let commits = commits_in(&snapshot)?;
        Ok((snapshot, commits))
    };
    let snapshot = trees
        .begin(partition, take_snapshot)
        .map_err(|error| engine.read_failed(&error))?;
    Ok(snapshot.range(Keyspace::Records, partition_range(partition, trees.partitions)))
}

#[cfg(test)]
mod tests;
