//! The tombstone index. A directory from a release that lacked it gets one when it is opened. The completion
//! marker is written last, so if a crash or a damaged block interrupts the build, the next start tries again.

use cartwheel_core::Record;
use cartwheel_core::version::Siblings;

use super::{Engine, RecordChange, decode_stored};
use crate::database::{Batch, BatchWriter, Keyspace, Slice};
use crate::error::EngineError;

/// The name of the `meta` entry that marks the index as complete.
pub const INDEXED: &str = "tombstones_indexed";

/// Updates the index. An entry is written again when its tombstones change, so that the removal log also
/// covers the tombstones that they replace.
pub fn index_tombstone(batch: &mut Batch, disk_key: &[u8], RecordChange { before, now, .. }: &RecordChange) {
    match (reapable_state(before.as_ref()), reapable_state(now.as_ref())) {
        (before, Some(now)) if before != Some(now) => batch.insert(Keyspace::Tombstones, disk_key, []),
        (Some(_), None) => batch.remove(Keyspace::Tombstones, disk_key),
        _ => {}
    }
}

fn reapable_state(record: Option<&Record>) -> Option<&Siblings> {
    record
        .filter(|record| record.is_reapable())
        .map(|record| &record.siblings)
}

/// Adds a tombstone to the index. This also rewrites the record, because an entry in this index marks all
/// earlier batches of its key as removed.
pub fn reindex_tombstone(batch: &mut Batch, disk_key: Slice, encoded: Slice) {
    batch.insert(Keyspace::Records, disk_key.clone(), encoded);
    batch.insert(Keyspace::Tombstones, disk_key, []);
}

impl Engine {
    /// Builds the index if it is incomplete. A failure is logged, and the next start tries again. Until then,
    /// tombstones that are missing from the index are not reaped.
    pub fn complete_tombstones(&self) {
        match self.build_tombstones() {
            Ok(0) => {}
            Ok(found) => tracing::info!(found, "built the tombstone index"),
            Err(error) => {
                tracing::error!(%error, "the tombstone index is incomplete; unindexed tombstones are kept");
            }
        }
    }

    fn build_tombstones(&self) -> Result<usize, EngineError> {
        if self.db.get(Keyspace::Meta, INDEXED.as_bytes())?.is_some() {
            return Ok(0);
        }

        let mut found = 0;
        let mut writer = BatchWriter::new(&self.db, Batch::default());
        for entry in self.db.snapshot().iter(Keyspace::Records) {
            let (disk_key, encoded) = entry?;
            if decode_stored(&disk_key, encoded.clone()).is_some_and(|(_, record)| record.is_reapable()) {
                writer.add(|batch| reindex_tombstone(batch, disk_key, encoded))?;
                found += 1;
            }
        }

        writer.add(|batch| batch.insert(Keyspace::Meta, INDEXED, []))?;
        writer.finish()?;
        Ok(found)
    }
}
