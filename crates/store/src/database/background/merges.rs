//! The thread that merges tables.

use std::sync::PoisonError;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use super::{Limits, RETRY_PAUSE, State};
use crate::database::compaction::{Room, Schedule};
use crate::database::lsm::{Merge, Tree};
use crate::database::{DatabaseState, EngineError};
use crate::sync::lock;

/// How often the merge thread checks whether a compaction is due.
const IDLE_PAUSE: Duration = Duration::from_secs(1);
/// How long the disk is considered full after an update was rejected.
const REFUSAL_SPAN: Duration = Duration::from_mins(1);

impl DatabaseState {
    fn room(&self) -> Room {
        let last_reclaim = lock(&self.tasks.state).last_reclaim;
        if last_reclaim.is_some_and(|last| last.elapsed() < REFUSAL_SPAN) {
            Room::Lacking
        } else {
            Room::Enough
        }
    }

    /// Waits for work, and returns whether it includes a compaction, or `None` if the database is closing.
    fn await_merges(&self, schedule: &mut Schedule) -> Option<bool> {
        loop {
            if schedule.is_due(
                Instant::now(),
                self.removals.freed_bytes.load(Ordering::Relaxed),
                self.store_bytes(),
                self.room(),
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
                state.merges_are_due = false;
                state.is_merging = true;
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
            // Failed flushes and merges leave files behind, which may take the space that the next merge
            // needs.
            self.trees.iter().for_each(Tree::remove_leftovers);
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
                self.tasks.pause(RETRY_PAUSE);
            }
        }
    }

    /// Runs a compaction, or prunes the removal log. This work is optional, so only damage counts as a
    /// failure.
    fn compact_or_prune(&self, compacts: bool) -> Result<(), EngineError> {
        let done = if compacts {
            self.compact()
        } else if self.removals.has_grown() {
            self.prune_removals()
        } else {
            Ok(())
        };
        match done {
            // The removal log is pruned once merges have freed enough space.
            Err(EngineError::NoRoom) if !compacts => Ok(()),
            Err(error) if !error.is_damage() => {
                tracing::warn!(%error, "the space of deleted values cannot be reclaimed now");
                Ok(())
            }
            done => done,
        }
    }

    /// Runs all necessary merges, round-robin across the keyspaces. Merging the records can take minutes, and
    /// meanwhile every flush also adds a table to the small keyspaces.
    pub(super) fn merge_in_turns(&self) -> Result<(), EngineError> {
        let mut has_merged = true;
        while has_merged {
            has_merged = false;
            for tree in &self.trees {
                has_merged |= self.merge(tree)?;
            }
        }
        Ok(())
    }

    /// Runs the next merge in `tree`, and returns whether there was one. If space is low, runs all of them
    /// and returns `false`.
    fn merge(&self, tree: &Tree) -> Result<bool, EngineError> {
        let Limits { table_bytes, merged_flushes, .. } = self.limits();
        let usual = Merge::Usual { table_bytes, flushes: merged_flushes };
        if !self.is_room_scarce() {
            return self.merge_once(tree, usual);
        }
        self.merge_into_last_level(tree)?;
        self.merge_with(tree, usual)?;
        Ok(false)
    }

    /// Repeats `merge` until there is nothing left to merge, or until it is only chasing new writes.
    pub fn merge_with(&self, tree: &Tree, merge: Merge) -> Result<(), EngineError> {
        let mut merges = 0..(tree.tables().len() + 64) * tree.level_bytes().len();
        while merges.next().is_some() && self.merge_once(tree, merge)? {}
        Ok(())
    }

    /// Runs `merge`, unless the database is closing or the disk has no space for a regular merge.
    pub fn merge_once(&self, tree: &Tree, merge: Merge) -> Result<bool, EngineError> {
        if self.is_closing() {
            return Ok(false);
        }
        if !self.disk_space.has_free(self.merge_bytes(tree)) {
            return Err(EngineError::NoRoom);
        }
        self.run_merge(tree, merge)
    }

    /// Runs one merge and publishes the new tables to readers. Returns `false` if there was nothing to merge.
    pub fn run_merge(&self, tree: &Tree, merge: Merge) -> Result<bool, EngineError> {
        let Some(replaced) = tree.merge(merge)? else { return Ok(false) };
        self.tasks.merges.fetch_add(1, Ordering::Relaxed);
        self.publish_tables(|_| ());
        self.update_merge_bytes();
        // The writer may be waiting for this merge.
        self.tasks.change(|_| ());
        replaced.free();
        Ok(true)
    }

    pub(super) fn update_merge_bytes(&self) {
        let largest = self.trees.iter().map(|tree| self.merge_bytes(tree)).max();
        self.tasks.merge_bytes.store(largest.unwrap_or(0), Ordering::Relaxed);
        let table_bytes = self.limits().table_bytes;
        let largest = self.trees.iter().map(|tree| tree.level_merge_bytes(table_bytes)).max();
        self.tasks.level_merge_bytes.store(largest.unwrap_or(0), Ordering::Relaxed);
    }

    pub fn merge_bytes(&self, tree: &Tree) -> u64 {
        let Limits { table_bytes, merged_flushes, .. } = self.limits();
        tree.merge_bytes(table_bytes, merged_flushes)
    }
}
