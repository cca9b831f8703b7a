//! Runs the thread that merges tables.

use std::collections::BTreeSet;
use std::fs;
use std::sync::atomic::Ordering;
use std::sync::{Arc, PoisonError};
use std::time::{Duration, Instant};

use lsm_tree::compaction::Leveled;
use lsm_tree::{AbstractTree, Table, Tree};

use super::{LeftoverTables, Limits, State};
use crate::database::compaction::Schedule;
use crate::database::pacing::ReplacedTables;
use crate::database::tables::{DROP_OLD_VERSIONS, change_tables, current};
use crate::database::{DatabaseState, EngineError, KEYSPACES, Keyspace};
use crate::sync::lock;

/// `lsm-tree` merges tables with at most this many tables of the next level.
const MERGED_TABLES_MAX: u64 = 50;
/// The thread that merges looks this often whether a compaction is due.
const IDLE_PAUSE: Duration = Duration::from_secs(1);

impl DatabaseState {
    /// Waits for work, and returns whether it includes a compaction. `None`: the database is closed.
    fn await_merges(&self, schedule: &mut Schedule) -> Option<bool> {
        loop {
            if schedule.is_due(
                Instant::now(),
                self.removals.freed_bytes.load(Ordering::Relaxed),
                self.store_bytes(),
            ) {
                *schedule = Schedule::default();
                self.request_compaction();
            }
            let compacts =
                |state: &State| state.compactions.requested > state.compactions.ended && !state.has_failed;
            let waits = |state: &mut State| !state.merges_are_due && !compacts(state) && !state.is_closing;
            let waited = self.tasks.changed.wait_timeout_while(lock(&self.tasks.state), IDLE_PAUSE, waits);
            let (mut state, _) = waited.unwrap_or_else(PoisonError::into_inner);
            if state.is_closing {
                return None;
            } else if !waits(&mut state) {
                (state.merges_are_due, state.is_merging) = (false, true);
                state.compactions.begun = state.compactions.requested;
                return Some(compacts(&state));
            }
        }
    }

    pub(super) fn merge_all(&self) {
        let mut schedule = Schedule::default();
        loop {
            self.update_merge_bytes();
            let Some(compacts) = self.await_merges(&mut schedule) else { return };
            // Failed flushes and merges leave files behind, which may take the space that the next merge needs.
            KEYSPACES.into_iter().for_each(|keyspace| self.remove_leftovers(keyspace));
            let merged = self.merge_in_turns().and_then(|()| self.compact_or_prune(compacts));
            self.tasks.change(|state| {
                state.compactions.ended = state.compactions.begun;
                state.is_merging = false;
                state.merges_are_due |= merged.is_err();
                let what = "tables cannot be merged";
                state.has_failed |= self.is_permanent(&merged, &mut state.merge_lacks_room, what);
            });
            if matches!(merged, Err(EngineError::NoRoom)) {
                // The merge may find enough space without this file.
                drop(lock(&self.journal).remove_spare());
            }
            if merged.is_err() {
                self.tasks.pause();
            }
        }
    }

    /// The store can do without this work, so only damage counts as a failure.
    fn compact_or_prune(&self, compacts: bool) -> Result<(), EngineError> {
        let done = match compacts {
            true => self.compact(),
            false if self.removals.has_grown() => self.prune_removals(),
            false => Ok(()),
        };
        match done {
            Err(error) if !error.is_damage() => {
                tracing::warn!(%error, "the space of deleted values cannot be freed now");
                Ok(())
            }
            done => done,
        }
    }

    /// Merges tables as far as necessary, with one merge in each keyspace after the other. The merges of the records can
    /// take minutes. Meanwhile, each flush adds a table to the small keyspaces, too.
    pub(super) fn merge_in_turns(&self) -> Result<(), EngineError> {
        let mut has_merged = true;
        while has_merged {
            has_merged = false;
            for keyspace in KEYSPACES {
                has_merged |= self.merge(keyspace)?;
            }
        }
        Ok(())
    }

    /// Runs the next merge in `keyspace`, and returns true if there was one. If there is too little free space, the
    /// function runs all of them, and returns false.
    fn merge(&self, keyspace: Keyspace) -> Result<bool, EngineError> {
        let Limits { table_bytes, merged_flushes, .. } = self.limits();
        let usual = Leveled::default().with_table_target_size(table_bytes).with_l0_threshold(merged_flushes);
        if !self.is_room_scarce() {
            return self.merge_once(keyspace, &Arc::new(usual));
        }
        self.merge_into_last_level(keyspace)?;
        self.merge_with(keyspace, &Arc::new(usual))?;
        Ok(false)
    }

    /// Merges tables with `strategy` until there is nothing left to merge, or until the merges only follow new writes.
    pub fn merge_with(&self, keyspace: Keyspace, strategy: &Arc<Leveled>) -> Result<(), EngineError> {
        let tree = &self.trees[keyspace as usize];
        let mut merges = 0..(tree.table_count() + 64) * tree.current_version().level_count();
        while merges.next().is_some() && self.merge_once(keyspace, strategy)? {}
        Ok(())
    }

    /// Runs the merge that `strategy` chooses. It returns false if there is nothing left to merge.
    pub fn merge_once(&self, keyspace: Keyspace, strategy: &Arc<Leveled>) -> Result<bool, EngineError> {
        if lock(&self.tasks.state).is_closing {
            return Ok(false);
        }
        let tree = &self.trees[keyspace as usize];
        let version = tree.current_version().id();
        if !self.disk_space.has_free(self.merge_bytes(tree)) {
            return Err(EngineError::NoRoom);
        }
        self.run_merge(keyspace, |tree| tree.compact(strategy.clone(), DROP_OLD_VERSIONS))?;
        Ok(tree.current_version().id() != version)
    }

    /// Runs one merge, and shows the new tables to readers. After a failure, the function remembers the files that the
    /// merge has left behind.
    pub fn run_merge(
        &self,
        keyspace: Keyspace,
        merge: impl FnOnce(&Tree) -> lsm_tree::Result<()>,
    ) -> Result<(), EngineError> {
        let tree = &self.trees[keyspace as usize];
        let (before, first) = (tree.current_version(), tree.next_table_id());
        if let Err(error) = change_tables(tree, merge) {
            let tables = first..tree.next_table_id();
            lock(&self.tasks.leftovers).push(LeftoverTables { keyspace, tables });
            return Err(error);
        }
        if tree.current_version().id() != before.id() {
            let kept: BTreeSet<u64> = tree.current_version().iter_tables().map(Table::id).collect();
            let replaced = before.iter_tables().filter(|table| !kept.contains(&table.id()));
            let replaced = ReplacedTables::open(replaced.map(|table| table.path.as_path()));
            drop(before);
            self.tasks.merges.fetch_add(1, Ordering::Relaxed);
            self.publish_tables(|_| ());
            self.update_merge_bytes();
            // The writer may wait for this merge.
            self.tasks.change(|_| ());
            replaced.free();
        }
        Ok(())
    }

    /// Deletes the table files that failed flushes and merges have left behind. The disk may be full, and needs the
    /// space. No merge may be running, because its new tables are in no list either.
    fn remove_leftovers(&self, keyspace: Keyspace) {
        let mut leftovers = lock(&self.tasks.leftovers);
        let tree = &self.trees[keyspace as usize];
        let (path, version) = (&tree.tree_config().path, tree.current_version());
        for LeftoverTables { tables, .. } in leftovers.extract_if(.., |it| it.keyspace == keyspace) {
            // The current list of tables may have been written although the write was reported as failed. Then its
            // tables are still needed.
            if !current(path).is_ok_and(|(_, number)| number == version.id()) {
                continue;
            }
            let known: BTreeSet<u64> = version.iter_tables().map(|table| table.id()).collect();
            for table in tables.filter(|table| !known.contains(table)) {
                // The file may never have been created.
                drop(fs::remove_file(path.join("tables").join(table.to_string())));
            }
        }
    }

    pub(super) fn update_merge_bytes(&self) {
        let largest = self.trees.iter().map(|tree| self.merge_bytes(tree)).max();
        self.tasks.merge_bytes.store(largest.unwrap_or(0), Ordering::Relaxed);
    }

    /// Returns the maximum number of bytes that the next merge in `tree` writes. This merge combines either all new
    /// tables with the whole first level below them, or a few tables of one level with the overlapping tables of the
    /// next one. The latter have at most the size of [`MERGED_TABLES_MAX`] tables.
    pub fn merge_bytes(&self, tree: &Tree) -> u64 {
        let version = tree.current_version();
        let mut levels = version.iter_levels().map(|level| level.size());
        let new = levels.next().unwrap_or(0);
        let first = levels.find(|size| *size > 0).unwrap_or(0);
        let below: u64 = first + levels.sum::<u64>();
        let Limits { table_bytes, merged_flushes, .. } = self.limits();
        // Usually, the first level has at most `merged_flushes` tables.
        (new + first.min(2 * u64::from(merged_flushes) * table_bytes))
            .max(MERGED_TABLES_MAX * table_bytes)
            .min(new + below)
    }
}
