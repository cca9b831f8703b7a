//! Making records and indexes consistent again in the token ranges where damage has lost changes.

use std::collections::BTreeSet;

use cartwheel_core::id::NodeId;
use cartwheel_core::ring::Token;
use xxhash_rust::xxh3::xxh3_128;

use super::expiries::record_of_entry;
use super::index::decode_index_entry;
use super::tombstones::reindex_tombstone;
use super::{Engine, HINT_TOTALS, INDEX_MARKER, UNINDEXED, decode_stored, hint_key, token_range};
use crate::database::{ALL_TOKENS, Batch, BatchWriter, Keyspace, Tokens, contains, token_of};
use crate::error::EngineError;

impl Engine {
    /// Removes the records within `tokens` that had been deleted but have reappeared, and returns how many
    /// there were. Their indexes must be rebuilt next.
    pub fn remove_uncovered(&self, tokens: &[Tokens]) -> Result<usize, EngineError> {
        let mut removed = BTreeSet::new();
        let mut writer = BatchWriter::new(&self.db, Batch::default());
        for disk_key in self.db.uncovered(tokens) {
            let disk_key = disk_key?;
            if removed.insert(xxh3_128(&disk_key)) {
                writer.add(|batch| batch.remove(Keyspace::Records, disk_key))?;
            }
        }

        writer.finish()?;
        Ok(removed.len())
    }

    /// Builds all indexes if they were damaged, or if the store was restored from a backup without them.
    pub fn build_missing_indexes(&self) -> Result<(), EngineError> {
        if self.db.needs_reindex() {
            self.rebuild_indexes(&[ALL_TOKENS])?;
            self.db.finish_reindex()?;
        }

        if self.db.get(Keyspace::Meta, UNINDEXED.as_bytes())?.is_none() {
            return Ok(());
        }
        tracing::info!("building the indexes of the restored data");
        self.rebuild_indexes(&[ALL_TOKENS])?;

        let mut batch = Batch::default();
        batch.remove(Keyspace::Meta, UNINDEXED);
        batch.insert(Keyspace::Meta, super::tombstones::INDEXED, []);
        batch.insert(Keyspace::Meta, INDEX_MARKER, self.indexing.marker(self.commits()));
        self.db.write(batch)
    }

    /// Rebuilds the entries of all indexes for the keys within `tokens`. Scans every index, but only those
    /// records.
    pub fn rebuild_indexes(&self, tokens: &[Tokens]) -> Result<(), EngineError> {
        let snapshot = self.db.snapshot();
        let mut writer = BatchWriter::new(&self.db, Batch::default());
        writer.add(|batch| batch.remove(Keyspace::Meta, HINT_TOTALS))?;

        for keyspace in [Keyspace::Hints, Keyspace::Tombstones, Keyspace::Index] {
            for entry in snapshot.iter(keyspace) {
                let (entry, _) = entry?;
                if token_of_entry(keyspace, &entry).is_none_or(|token| contains(tokens, token)) {
                    writer.add(|batch| batch.remove(keyspace, entry))?;
                }
            }
        }

        let ranges = tokens
            .iter()
            .map(|range| token_range(Token(*range.start()), Token(*range.end())));
        for entry in ranges.flat_map(|range| snapshot.range(Keyspace::Records, range)) {
            let (disk_key, encoded) = entry?;
            let Some((key, record)) = decode_stored(&disk_key, encoded.clone()) else {
                continue;
            };
            writer.add(|batch| {
                for &home in &record.hints {
                    batch.insert(Keyspace::Hints, hint_key(home, &disk_key), []);
                }
                for (entry, value) in self.indexing.entries(&key, Some(&record)) {
                    batch.insert(Keyspace::Index, entry, value);
                }
                if record.is_reapable() {
                    reindex_tombstone(batch, disk_key, encoded);
                }
            })?;
        }
        writer.finish()
    }
}

/// Returns the token of the record that an entry of an index refers to, or `None` if the entry is malformed.
fn token_of_entry(keyspace: Keyspace, entry: &[u8]) -> Option<u64> {
    match keyspace {
        Keyspace::Hints => entry.get(size_of::<NodeId>()..).map(token_of),
        Keyspace::Index => match record_of_entry(entry) {
            Some(disk_key) => Some(token_of(disk_key)),
            None => decode_index_entry(entry).map(|(key, _)| key.token().0),
        },
        _ => Some(token_of(entry)),
    }
}
