//! The thread that merges tables.

use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use super::{RETRY_PAUSE, State};
use crate::database::DatabaseState;
use crate::database::compaction::{Activity, Schedule};
use crate::database::lsm::{Merge, Tree};
use crate::error::EngineError;

/// How often the merge thread checks whether a compaction is due.
const IDLE_PAUSE: Duration = Duration::from_secs(1);

/// What the merge thread has woken up for.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Work {
    Merges,
    /// A compaction, followed by any merges that are due.
    Compaction,
}

impl DatabaseState {
    fn is_compaction_due(&self, schedule: &mut Schedule, now: Instant) -> bool {
        let has_rejected = std::mem::take(&mut self.tasks.state.lock().has_rejected);
        let freed_bytes = self.removals.freed_bytes.load(Ordering::Relaxed);
        let is_full = has_rejected
            || !self
                .disk_space
                .has_free(self.disk_space.reserve() / 2 + self.pending_bytes());

        // On a full disk, the first compaction runs even if there seems to be nothing to free, because it
        // also divides the tables that are too large to be merged on this disk.
        schedule.is_due(now, freed_bytes, self.store_bytes())
            || (is_full && (schedule.is_first() || self.may_free_some_space()))
            || (self.is_room_scarce() && self.may_free_much_space())
    }

    /// Waits for work, and marks it as begun. Returns `None` if the database is closing.
    fn wait_for_work(&self, schedule: &mut Schedule, activity: &mut Activity) -> Option<Work> {
        loop {
            let now = Instant::now();
            if activity.has_come_to_rest(now, self.written_bytes.load(Ordering::Relaxed)) {
                self.reclaim_at_rest();
            }
            if schedule.may_check(now) && self.is_compaction_due(schedule, now) {
                *schedule = Schedule::after_compaction(now);
                self.request_compaction();
            }

            let is_idle =
                |state: &mut State| !state.merges_are_due && !state.will_compact() && !state.is_closing;
            let mut state = self.tasks.state.lock();
            self.tasks.changed.wait_while_for(&mut state, is_idle, IDLE_PAUSE);
            if state.is_closing {
                return None;
            }
            if is_idle(&mut state) {
                continue;
            }

            state.merges_are_due = false;
            state.is_merging = true;
            state.compactions.begun = state.compactions.requested;
            let work = if state.will_compact() {
                Work::Compaction
            } else {
                Work::Merges
            };
            return Some(work);
        }
    }

    pub(super) fn merge_all(&self) {
        let mut schedule = Schedule::default();
        let mut activity = Activity::new(Instant::now());
        let mut has_warned = false;
        loop {
            self.update_merge_bytes();
            let Some(work) = self.wait_for_work(&mut schedule, &mut activity) else {
                return;
            };

            let merged = self
                .compact_or_prune(work, &mut has_warned)
                .and_then(|()| self.merge_round());
            self.tasks.change(|state| {
                state.compactions.ended = state.compactions.begun;
                state.is_merging = false;
                // Go on until a round finds nothing to merge. A round that has failed is retried.
                state.merges_are_due |= !matches!(merged, Ok(false));
                let what = "tables cannot be merged";
                state.has_failed |= self.note_outcome(&merged, &mut state.merge_lacks_room, what);
            });
            if merged.is_err() {
                self.tasks.pause(RETRY_PAUSE);
            }
        }
    }

    /// Runs a round of merges during other work of the merge thread. Fails if the store is closing.
    pub fn run_due_merges(&self) -> Result<(), EngineError> {
        self.slack.check_not_closing()?;
        match self.merge_round() {
            Ok(_) | Err(EngineError::NoRoom) => Ok(()),
            Err(error) => Err(error),
        }
    }

    pub fn is_compaction_waiting(&self) -> bool {
        let compactions = &self.tasks.state.lock().compactions;
        compactions.requested > compactions.begun
    }

    /// Runs a compaction, or prunes the removal log. This work is optional, so only damage counts as a
    /// failure. A full disk retries every second, so only the first of several failures is logged.
    fn compact_or_prune(&self, work: Work, has_warned: &mut bool) -> Result<(), EngineError> {
        let done = if work == Work::Compaction {
            let compacted = self.compact();
            if compacted.is_ok() {
                self.tasks
                    .change(|State { compactions, .. }| compactions.succeeded = compactions.begun);
            }
            compacted
        } else if self.removals.has_grown() {
            self.prune_removals()
        } else {
            return Ok(());
        };

        match done {
            // The removal log is pruned once merges have freed enough space.
            Err(EngineError::NoRoom) if work == Work::Merges => Ok(()),
            Err(EngineError::Closing) => Ok(()),
            Err(error) if !error.is_damage() => {
                if !*has_warned {
                    *has_warned = true;
                    tracing::warn!(%error, "the space of deleted values cannot be reclaimed now");
                }
                Ok(())
            }
            done => {
                *has_warned = false;
                done
            }
        }
    }

    /// Runs the most urgent merge of each keyspace, and returns whether there was one. The keyspaces take
    /// turns, because every flush also adds a table to the small ones.
    pub fn merge_round(&self) -> Result<bool, EngineError> {
        let limits = self.limits();
        let mut has_merged = false;
        for tree in &self.trees {
            let mut due = tree
                .runs()
                .due_merge(limits.merged_flushes, limits.top_level_bytes());
            has_merged |= due.is_some();
            while let Some(merge) = due {
                due = self.merge_step(tree, merge)?;
            }
        }
        Ok(has_merged)
    }

    /// Runs one step of `merge`, and publishes the new tables to readers. Returns the rest of the merge, or
    /// `None` if it is complete.
    pub fn merge_step(&self, tree: &Tree, merge: Merge) -> Result<Option<Merge>, EngineError> {
        self.slack.check_not_closing()?;
        let merged = tree.merge_step(merge, self.limits().table_bytes, self.disk_space.usable_bytes())?;
        let Some(step) = merged else { return Ok(None) };

        self.tasks.merges.fetch_add(1, Ordering::Relaxed);
        self.publish_tables(|_| ());
        self.update_merge_bytes();
        // Wake the writer, which may be waiting for this merge.
        self.tasks.change(|_| ());

        step.replaced.free(&self.slack);
        Ok(step.rest)
    }

    pub(super) fn update_merge_bytes(&self) {
        let table_bytes = self.limits().table_bytes;
        let largest = self
            .trees
            .iter()
            .map(|tree| tree.runs().merge_bytes(table_bytes))
            .max();
        self.tasks
            .merge_bytes
            .store(largest.unwrap_or(0), Ordering::Relaxed);
    }
}
