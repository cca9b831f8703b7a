//! Hint totals per target node. They are updated in the same batch as the records, so that a start does not
//! have to read all hints.
//!
//! One entry in `meta` holds all totals, as three big-endian 8-byte numbers per node: its ID, the number of
//! keys, and the size of their values. The entry is missing in data from older releases, and after a damaged
//! record was replaced along with its hints. The next start then recounts the hints.

use std::collections::BTreeMap;

use cartwheel_core::Record;
use cartwheel_core::id::NodeId;
use cartwheel_core::replica::HintTotal;
use cartwheel_core::storage::StorageError;

use super::{Engine, RecordChange, RecordChanges, decode_hint};
use crate::database::{Batch, Keyspace};
use crate::error::EngineError;

/// The name of the entry in `meta`.
pub const TOTALS: &str = "owed";

type Totals = BTreeMap<NodeId, HintTotal>;

impl Engine {
    /// Returns the stored totals. If they are missing, counts all hints and saves the result.
    pub fn hint_totals(&self) -> Result<Vec<(NodeId, HintTotal)>, StorageError> {
        if let Some(stored) = self.stored_totals().map_err(|error| self.read_failed(&error))? {
            return Ok(stored.into_iter().collect());
        }

        let counted = self.count_hints()?;
        let mut batch = Batch::default();
        batch.insert(Keyspace::Meta, TOTALS, encode(&counted));
        if let Err(error) = self.db.write(batch) {
            tracing::warn!(%error, "cannot save the hint totals; the next start will recount them");
        }
        Ok(counted.into_iter().collect())
    }

    /// Adds the new totals to `batch`, if `changes` affect them.
    pub(super) fn update_hint_totals(
        &self,
        batch: &mut Batch,
        changes: &RecordChanges,
    ) -> Result<(), EngineError> {
        let mut affected = changes
            .values()
            .flat_map(|change| hints(&change.before).chain(hints(&change.now)));
        if affected.next().is_none() {
            return Ok(());
        }
        let Some(mut totals) = self.stored_totals()? else {
            // There is nothing to adjust. The next start recounts the hints, including these.
            return Ok(());
        };

        for RecordChange { before, now, .. } in changes.values() {
            for (home, bytes) in hints(before) {
                let total = totals.entry(home).or_default();
                total.keys = total.keys.saturating_sub(1);
                total.bytes = total.bytes.saturating_sub(bytes);
            }
            for (home, bytes) in hints(now) {
                let total = totals.entry(home).or_default();
                total.keys += 1;
                total.bytes += bytes;
            }
        }

        totals.retain(|_, total| total.keys > 0);
        batch.insert(Keyspace::Meta, TOTALS, encode(&totals));
        Ok(())
    }

    fn stored_totals(&self) -> Result<Option<Totals>, EngineError> {
        Ok(self
            .db
            .get(Keyspace::Meta, TOTALS.as_bytes())?
            .map(|stored| decode(&stored)))
    }

    fn count_hints(&self) -> Result<Totals, StorageError> {
        let mut totals = Totals::new();
        let snapshot = self.db.snapshot();
        for entry in snapshot.iter(Keyspace::Hints) {
            let (hint, _) = entry.map_err(|error| self.read_failed(&error))?;
            let Some((home, disk_key)) = hint.split_first_chunk::<8>() else {
                continue;
            };
            let home = NodeId(u64::from_be_bytes(*home));
            let encoded = snapshot
                .get(Keyspace::Records, disk_key)
                .map_err(|error| self.read_failed(&error))?;
            let Some((_, siblings)) = decode_hint(home, disk_key, encoded) else {
                continue;
            };

            let total = totals.entry(home).or_default();
            total.keys += 1;
            total.bytes += siblings.value_bytes();
        }
        Ok(totals)
    }
}

/// Returns the target node of each of a record's hints, with the size of the record's values.
fn hints(record: &Option<Record>) -> impl Iterator<Item = (NodeId, u64)> {
    record.iter().flat_map(|record| {
        record
            .hints
            .iter()
            .map(|home| (*home, record.siblings.value_bytes()))
    })
}

fn encode(totals: &Totals) -> Vec<u8> {
    totals
        .iter()
        .flat_map(|(home, total)| [home.0, total.keys, total.bytes])
        .flat_map(u64::to_be_bytes)
        .collect()
}

fn decode(stored: &[u8]) -> Totals {
    let (totals, _) = stored.as_chunks::<8>().0.as_chunks::<3>();
    let decode_total = |total: &[[u8; 8]; 3]| {
        let [home, keys, bytes] = total.map(u64::from_be_bytes);
        (NodeId(home), HintTotal { keys, bytes })
    };
    totals.iter().map(decode_total).collect()
}

#[cfg(test)]
mod tests {

    use super::*;
    use crate::engine::tests::{commit, key, record};
    use crate::testing::{memory_directory, new_store};

    cartwheel_laws::laws! {
        /// Each commit changes one of a few keys: it writes a different value or different hints, or removes
        /// the record.
        fn stored_totals_equal_counted_totals(commits: Vec<(u8, Option<(u8, u8)>)>) -> bool {
            let (_dir, opened) = new_store(memory_directory());
            for (name, now) in commits {
                let now = now.map(|(value, homes)| {
                    let hints = (0..3).filter(|home| homes >> home & 1 == 1).map(NodeId).collect();
                    Record { hints, ..record(value.into()) }
                });
                commit(&opened.engine, &key((name % 8).into()), now.as_ref());
            }
            let counted = opened.engine.count_hints().expect("readable");
            opened.engine.stored_totals().expect("readable") == Some(counted)
        }
    }
}
