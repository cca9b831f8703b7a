//! Frees space on a full disk: merges everything into the last level, in pieces that fit into the free space.
//!
//! A deleted value only disappears when the delete reaches its table in the last level. `lsm-tree` merges a table with
//! those that it overlaps in the next level, but only if they are few. Thousands of deletes fit into one table. Such a
//! table overlaps the whole last level, and would stay where it is for ever, like all tables above it. So everything above
//! the last level is first divided into tables that span few keys.

use super::lsm::{Merge, Tree};
use super::{DatabaseState, EngineError};

impl DatabaseState {
    /// Merges only as far as the free space allows.
    pub fn merge_into_last_level(&self, tree: &Tree) -> Result<(), EngineError> {
        self.merge_in_pieces(tree)?;
        let levels = tree.level_bytes();
        let is_done = levels.iter().filter(|bytes| **bytes > 0).count() < 2;
        if is_done || !self.disk_space.has_free(tree.bytes()) {
            return Ok(());
        }
        self.run_merge(tree, Merge::Whole { table_bytes: self.limits().table_bytes }).map(drop)
    }

    /// Divides and merges the upper levels until this changes nothing. Each time, the remaining tables are smaller, and so
    /// are their parts.
    pub fn merge_in_pieces(&self, tree: &Tree) -> Result<(), EngineError> {
        let mut before = u64::MAX;
        loop {
            let upper: u64 = tree.level_bytes().iter().rev().skip(1).sum();
            if upper == 0 || upper >= before {
                return Ok(());
            }
            before = upper;
            self.divide_upper_levels(tree)?;
            self.merge_with(tree, Merge::Downward { table_bytes: self.limits().table_bytes })?;
        }
    }

    /// Merges everything above the last level into one level with narrow tables, if there is enough free space.
    fn divide_upper_levels(&self, tree: &Tree) -> Result<(), EngineError> {
        let levels = tree.level_bytes();
        let upper = &levels[..levels.len() - 1];
        let bytes: u64 = upper.iter().sum();
        let filled: Vec<u8> =
            (1..).zip(&upper[1..]).filter(|(_, bytes)| **bytes > 0).map(|(level, _)| level).collect();
        // The tables of a single flush are narrow already.
        let is_divided = filled.is_empty() && tree.snapshot().runs < 2;
        // Without space for the merge, each attempt would only add the new tables below, and fill the disk with them.
        if is_divided || !self.disk_space.has_free(tree.upper_bytes().max(self.merge_bytes(tree))) {
            return Ok(());
        }
        for pair in filled.windows(2) {
            self.run_merge(tree, Merge::Join { upper: pair[0], lower: pair[1] })?;
        }
        self.merge_once(tree, tree.prepare_division(bytes)?).map(drop)
    }
}

#[cfg(test)]
mod tests {
    use crate::database::{Batch, Keyspace};
    use crate::testing::{memory_directory, new_database};

    /// If these values stayed, a disk that is full of deleted values would stay full.
    #[test]
    fn updates_that_span_all_keys_free_the_earlier_values() {
        // One table of updates may stay above the last level, so the updates must fill several.
        const KEYS: u64 = 1_000;
        let (_dir, db) = new_database(memory_directory());
        db.set_memory_max(1 << 14);
        let mix = |n: u64| n.wrapping_mul(0x9e37_79b9_7f4a_7c15).to_be_bytes();
        let value = |n: u64, words: u64| -> Vec<u8> { (n * 512..n * 512 + words).flat_map(mix).collect() };
        let write = |keys: &mut dyn Iterator<Item = u64>, words: u64| {
            let mut batch = Batch::default();
            keys.for_each(|n| batch.insert(Keyspace::Records, &mix(n)[..], value(n, words)));
            db.write(batch).expect("written");
        };
        (0..KEYS).step_by(50).for_each(|first| write(&mut (first..first + 50), 512));
        let tree = &db.shared.trees[Keyspace::Records as usize];
        let before = tree.bytes();
        for first in 0..3 {
            write(&mut (first..KEYS).step_by(4), 10);
            db.flush();
        }
        db.shared.merge_in_pieces(tree).expect("merged");
        assert!(tree.bytes() < before / 2, "{} of {before} bytes are left", tree.bytes());
        for n in 0..KEYS {
            let found = db.get(Keyspace::Records, &mix(n)).expect("readable").expect("found");
            assert_eq!(*found, value(n, if n % 4 < 3 { 10 } else { 512 }));
        }
    }
}
