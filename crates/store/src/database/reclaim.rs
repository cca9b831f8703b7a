//! Reclaiming space on a full disk, by merging everything into the last level in pieces that fit in the free
//! space.
//!
//! A deleted value only disappears when the delete reaches its table in the last level. `lsm-tree` merges a
//! table with those it overlaps in the next level, but only if there are few of them. One table can hold
//! thousands of deletes and overlap the entire last level, so it would be stuck forever, along with all
//! tables above it. Everything above the last level is therefore first split into tables with narrow key
//! ranges.

use super::lsm::{Merge, Tree};
use super::{DatabaseState, EngineError};

impl DatabaseState {
    /// Merges everything into the last level, as far as the free space allows.
    pub fn merge_into_last_level(&self, tree: &Tree) -> Result<(), EngineError> {
        self.merge_in_pieces(tree)?;
        let levels = tree.level_bytes();
        let is_done = levels.iter().filter(|bytes| **bytes > 0).count() < 2;
        if is_done || !self.disk_space.has_free(tree.bytes()) {
            return Ok(());
        }
        self.run_merge(tree, Merge::Full { table_bytes: self.limits().table_bytes }).map(drop)
    }

    /// Merges the upper levels into the last one, but may leave one small table.
    pub fn merge_in_pieces(&self, tree: &Tree) -> Result<(), EngineError> {
        repeat_while_upper_levels_shrink(tree, || {
            self.divide_upper_levels(tree)?;
            self.merge_with(tree, Merge::Downward { table_bytes: self.limits().table_bytes })
        })
    }

    /// Merges even the last few deletes into the last level. They can shadow most of the store, but each may
    /// need its own merge.
    pub fn drain_upper_levels(&self, tree: &Tree) -> Result<(), EngineError> {
        repeat_while_upper_levels_shrink(tree, || {
            self.divide_with(tree, Tree::prepare_fine_division)?;
            self.merge_with(
                tree,
                Merge::Drain { table_bytes: tree.drain_table_bytes(self.limits().table_bytes) },
            )
        })
    }

    fn divide_upper_levels(&self, tree: &Tree) -> Result<(), EngineError> {
        // The tables of a single flush are narrow already.
        if middle_levels(tree).is_empty() && tree.snapshot().runs < 2 {
            return Ok(());
        }
        self.divide_with(tree, Tree::prepare_division)
    }

    /// Merges everything above the last level into one level with narrow tables, if there is enough free
    /// space.
    fn divide_with(
        &self,
        tree: &Tree,
        prepare: fn(&Tree, u64) -> Result<Merge, EngineError>,
    ) -> Result<(), EngineError> {
        // Without space for the merge, every attempt would just add the dummy tables below, and fill the disk
        // with them.
        if !self.disk_space.has_free(tree.upper_bytes().max(self.merge_bytes(tree))) {
            return Ok(());
        }
        for pair in middle_levels(tree).windows(2) {
            self.run_merge(tree, Merge::Join { upper: pair[0], lower: pair[1] })?;
        }
        let bytes = tree.level_bytes().iter().rev().skip(1).sum();
        self.merge_once(tree, prepare(tree, bytes)?).map(drop)
    }
}

/// Repeats a `round` of division and merges while it makes progress. Each round leaves smaller tables, so the
/// next splits them into smaller parts.
fn repeat_while_upper_levels_shrink(
    tree: &Tree,
    round: impl Fn() -> Result<(), EngineError>,
) -> Result<(), EngineError> {
    let mut before = u64::MAX;
    loop {
        let upper: u64 = tree.level_bytes().iter().rev().skip(1).sum();
        if upper == 0 || upper >= before {
            return Ok(());
        }
        before = upper;
        round()?;
    }
}

/// Returns the non-empty levels other than the first and the last.
fn middle_levels(tree: &Tree) -> Vec<u8> {
    let levels = tree.level_bytes();
    let middle = (1..).zip(&levels[1..levels.len() - 1]);
    middle.filter(|(_, bytes)| **bytes > 0).map(|(level, _)| level).collect()
}

#[cfg(test)]
mod tests {
    use crate::database::lsm::{Merge, Table};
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

    #[test]
    fn a_few_deletes_free_their_values_without_a_merge_of_all_tables() {
        const TABLE_BYTES: u64 = 1 << 13;
        for (keys, value_bytes) in [(200, TABLE_BYTES), (20, 30 * TABLE_BYTES)] {
            let (_dir, db) = new_database(memory_directory());
            let mix = |n: u64| n.wrapping_mul(0x9e37_79b9_7f4a_7c15).to_be_bytes();
            let value =
                |n: u64| -> Vec<u8> { (n << 20..(n << 20) + value_bytes / 8).flat_map(mix).collect() };
            let mut batch = Batch::default();
            (0..keys).for_each(|n| batch.insert(Keyspace::Records, &mix(n)[..], value(n)));
            db.write(batch).expect("written");
            db.flush();
            let tree = &db.shared.trees[Keyspace::Records as usize];
            db.shared.run_merge(tree, Merge::Full { table_bytes: TABLE_BYTES }).expect("merged");
            db.set_memory_max(TABLE_BYTES);
            let mut batch = Batch::default();
            (0..keys).step_by(2).for_each(|n| batch.remove(Keyspace::Records, &mix(n)[..]));
            db.write(batch).expect("written");
            db.flush();

            db.shared.drain_upper_levels(tree).expect("merged");
            let values: u64 = tree.tables().iter().map(Table::value_count).sum();
            assert!(values <= keys / 2 + keys / 20, "{values} of {keys} values are left");
            for n in 0..keys {
                let found = db.get(Keyspace::Records, &mix(n)).expect("readable");
                assert_eq!(found.map(|found| found.to_vec()), (n % 2 == 1).then(|| value(n)));
            }
        }
    }
}
