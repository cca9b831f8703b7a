//! Frees space on a full disk: merges everything into the last level, in pieces that fit into the free space.
//!
//! A deleted value only disappears when the delete reaches its table in the last level. `lsm-tree` merges a table with
//! those that it overlaps in the next level, but only if they are few. Thousands of deletes fit into one table. Such a
//! table overlaps the whole last level, and would stay where it is for ever, like all tables above it. So everything above
//! the last level is first divided into tables that span few keys.

use std::sync::Arc;

use lsm_tree::compaction::{Leveled, PullDown};
use lsm_tree::{AbstractTree, Slice};

use super::tables::{DROP_OLD_VERSIONS, TableSpan};
use super::{DatabaseState, EngineError, Keyspace};

/// Everything above the last level is divided into this many tables.
const PARTS: u8 = 64;

impl DatabaseState {
    /// Merges only as far as the free space allows.
    pub fn merge_into_last_level(&self, keyspace: Keyspace) -> Result<(), EngineError> {
        self.merge_in_pieces(keyspace)?;
        let levels = self.level_bytes(keyspace);
        let is_done = levels.iter().filter(|bytes| **bytes > 0).count() < 2;
        if is_done || !self.disk_space.has_free(levels.iter().sum()) {
            return Ok(());
        }
        self.run_merge(keyspace, |tree| tree.major_compact(self.limits().table_bytes, DROP_OLD_VERSIONS))
    }

    /// Divides and merges the upper levels until this changes nothing. Each time, the remaining tables are smaller, and so
    /// are their parts.
    pub fn merge_in_pieces(&self, keyspace: Keyspace) -> Result<(), EngineError> {
        let mut before = u64::MAX;
        loop {
            let upper: u64 = self.level_bytes(keyspace).iter().rev().skip(1).sum();
            if upper == 0 || upper >= before {
                return Ok(());
            }
            before = upper;
            self.divide_upper_levels(keyspace)?;
            // This strategy allows at most one table above the last level.
            let down = Leveled::default()
                .with_table_target_size(self.limits().table_bytes)
                .with_l0_threshold(1)
                .with_level_ratio_policy(vec![0.0]);
            self.merge_with(keyspace, &Arc::new(down))?;
        }
    }

    fn level_bytes(&self, keyspace: Keyspace) -> Vec<u64> {
        self.trees[keyspace as usize].current_version().iter_levels().map(|level| level.size()).collect()
    }

    /// Merges everything above the last level into one level with [`PARTS`] tables, if there is enough free space.
    fn divide_upper_levels(&self, keyspace: Keyspace) -> Result<(), EngineError> {
        let tree = &self.trees[keyspace as usize];
        let levels = self.level_bytes(keyspace);
        let upper = &levels[..levels.len() - 1];
        let bytes: u64 = upper.iter().sum();
        let filled: Vec<u8> =
            (1..).zip(&upper[1..]).filter(|(_, bytes)| **bytes > 0).map(|(level, _)| level).collect();
        // The tables of a single flush are narrow already.
        let is_divided = filled.is_empty() && tree.l0_run_count() < 2;
        // Without space for the merge, each attempt would only add the new tables below, and fill the disk with them.
        if is_divided || !self.disk_space.has_free(bytes.max(self.merge_bytes(tree))) {
            return Ok(());
        }
        for pair in filled.windows(2) {
            let strategy = Arc::new(PullDown(pair[0], pair[1]));
            self.run_merge(keyspace, |tree| tree.compact(strategy, DROP_OLD_VERSIONS))?;
        }
        // `lsm-tree` only divides a level again if it merges new tables into it. So there is a new table for each part, with
        // the delete of a key that never exists, because all keys are longer.
        let sequence = tree.get_highest_persisted_seqno().unwrap_or(0);
        let deletes = (0..PARTS).map(|part| Ok((Slice::from([part << 2 | 2]), sequence, None)));
        self.add_tables(keyspace, TableSpan::Narrow, deletes)?;
        // This strategy merges the new tables, and no others.
        let divide = Leveled::default()
            .with_table_target_size(bytes / u64::from(PARTS) + 1)
            .with_l0_threshold(PARTS)
            .with_level_ratio_policy(vec![f32::MAX]);
        self.merge_once(keyspace, &Arc::new(divide)).map(drop)
    }
}

#[cfg(test)]
mod tests {
    use crate::database::{Batch, Builder};

    use super::*;

    /// If these values stayed, a disk that is full of deleted values would stay full.
    #[test]
    fn updates_that_span_all_keys_free_the_earlier_values() {
        const KEYS: u64 = 2_000;
        let dir = tempfile::tempdir().expect("a directory");
        let db = Builder::new(&dir.path().join("db")).and_then(Builder::finish).expect("a database");
        db.set_memory_max(1 << 14);
        let mix = |n: u64| n.wrapping_mul(0x9e37_79b9_7f4a_7c15).to_be_bytes();
        let value = |n: u64, words: u64| -> Vec<u8> { (n * 512..n * 512 + words).flat_map(mix).collect() };
        let write = |keys: &mut dyn Iterator<Item = u64>, words: u64| {
            let mut batch = Batch::default();
            keys.for_each(|n| batch.insert(Keyspace::Records, &mix(n)[..], value(n, words)));
            db.write(batch).expect("written");
        };
        (0..KEYS).step_by(10).for_each(|first| write(&mut (first..first + 10), 512));
        let bytes = || db.shared.level_bytes(Keyspace::Records).iter().sum::<u64>();
        let before = bytes();
        for first in 0..3 {
            write(&mut (first..KEYS).step_by(4), 10);
            db.flush();
        }
        db.shared.merge_in_pieces(Keyspace::Records).expect("merged");
        assert!(bytes() < before / 2, "{} of {before} bytes are left", bytes());
        for n in 0..KEYS {
            let found = db.get(Keyspace::Records, &mix(n)).expect("readable").expect("found");
            assert_eq!(*found, value(n, if n % 4 < 3 { 10 } else { 512 }));
        }
    }
}
