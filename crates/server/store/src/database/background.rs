//! The database's background threads: one flushes generations to tables, one merges tables, and one surveys
//! the index for [removed entries](super::sweep).
//!
//! Merges have their own thread so that a long merge cannot delay a flush, which would stall the writer. A
//! flush or merge that would not fit on the disk is retried later, and until then the store rejects updates
//! ([`Database::allowed_updates`](super::Database::allowed_updates)).
//!
//! A deleted or overwritten value stays on disk until its table is merged, which may never happen. When space
//! runs low, the store is therefore [compacted](super::compaction).

mod merges;

use std::collections::VecDeque;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use cartwheel_journal::Journal;
use parking_lot::{Condvar, Mutex, MutexGuard};

use super::files::Directory;
use super::lsm::STEP_TABLES_MAX;
use super::memory::Generation;
use super::{DatabaseState, EngineError, KEYSPACES, Keyspace};
use crate::system::threads;

/// The writer stalls while this many generations are waiting to be flushed.
const FROZEN_MAX: usize = 2;
/// The writer is throttled while there are more unmerged flushes than this ([`batch_pause`]).
const RUNS_WITHOUT_PAUSE: usize = 10;
/// The writer stalls while there are this many unmerged flushes. Every read has to check all of them.
const RUNS_MAX: usize = 64;
/// The most memory, in bytes, that a generation may use while it cannot be frozen for lack of disk space.
const MEMORY_MAX: u64 = 128 << 20;
pub const TABLE_BYTES: RangeInclusive<u64> = 256 << 10..=64 << 20;
const SMALL_DISK_BYTES: u64 = 16 << 30;
/// The delay before a failed flush or merge is retried.
const RETRY_PAUSE: Duration = Duration::from_millis(200);
/// The pause between two rounds of the survey.
const SURVEY_PAUSE: Duration = Duration::from_secs(1);

/// Limits that scale with the disk, because a small disk has no room to merge large tables.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// The memory usage at which a generation is frozen.
    pub memory_bytes: u64,
    /// The size of the journal at which a generation is frozen. Small batches take more space there than in
    /// memory.
    journal_bytes: u64,
    pub table_bytes: u64,
    /// The number of flushes whose tables are merged together.
    merged_flushes: u8,
}

impl Limits {
    fn of_disk(disk_bytes: u64) -> Self {
        Self {
            memory_bytes: (disk_bytes / 64).clamp(4 << 20, 48 << 20),
            journal_bytes: (disk_bytes / 16).clamp(16 << 20, 128 << 20),
            table_bytes: (disk_bytes / 1024).clamp(*TABLE_BYTES.start(), *TABLE_BYTES.end()),
            // Every merge also rewrites older tables, so fewer merges write less in total, but keep old
            // values for longer.
            merged_flushes: if disk_bytes < SMALL_DISK_BYTES { 4 } else { 8 },
        }
    }

    /// Returns the size that any level may reach, which is about what one merge of flushes adds.
    pub fn top_level_bytes(&self) -> u64 {
        u64::from(self.merged_flushes) * self.memory_bytes.max(self.table_bytes)
    }

    /// Returns whether flushes or merges are falling behind the writer. Flushes are behind if more than one
    /// generation is frozen, or if one is and the writer has already filled a quarter of the next. Merges are
    /// behind if there are more unmerged flushes than it takes to start a merge.
    fn is_backlog(&self, frozen: usize, active_bytes: u64, runs: usize) -> bool {
        let is_flush_late = frozen > 1 || (frozen == 1 && active_bytes > self.memory_bytes / 4);
        is_flush_late || runs > usize::from(self.merged_flushes)
    }
}

#[derive(Default)]
pub struct Tasks {
    state: Mutex<State>,
    changed: Condvar,
    /// The most bytes that one step of a merge writes.
    merge_bytes: AtomicU64,
    /// Held while new tables are published to the view.
    publishing: Mutex<()>,
    /// The number of merges since the database was opened.
    pub merges: AtomicU64,
    has_lost_a_thread: AtomicBool,
}

#[derive(Default)]
struct State {
    /// The last journal segment of each frozen generation, oldest first.
    frozen: VecDeque<u64>,
    merges_are_due: bool,
    is_merging: bool,
    compactions: Compactions,
    /// Whether an update was rejected for lack of space since the merge thread last looked.
    has_rejected: bool,
    /// The earliest time at which the writer may start the next batch, unless the merges finish sooner.
    next_batch_at: Option<Instant>,
    /// Whether the next flush is waiting for disk space. Until it is retried, the journal holds everything.
    flush_lacks_room: bool,
    merge_lacks_room: bool,
    /// Whether a table could not be written, read or registered.
    has_failed: bool,
    is_closing: bool,
}

/// The numbers of the compactions most recently requested, started and finished, counting from 1.
#[derive(Clone, Copy, Default)]
pub struct Compactions {
    requested: u64,
    pub begun: u64,
    pub ended: u64,
    /// The last one to finish without an error.
    pub succeeded: u64,
}

impl State {
    /// Returns whether a merge is due or running. If not, the number of runs will not go down.
    fn will_merge(&self) -> bool {
        self.merges_are_due || self.is_merging
    }

    fn will_compact(&self) -> bool {
        self.compactions.requested > self.compactions.ended && !self.has_failed
    }

    /// Returns whether flushes or merges cannot proceed, so that the writer must not wait for them.
    fn is_stuck(&self) -> bool {
        self.flush_lacks_room || self.merge_lacks_room || self.has_failed
    }
}

impl Tasks {
    fn change(&self, change: impl FnOnce(&mut State)) {
        change(&mut self.state.lock());
        self.changed.notify_all();
    }

    /// Waits until `is_done` returns `true` or the database is closing.
    fn wait(&self, is_done: impl Fn(&State) -> bool) -> MutexGuard<'_, State> {
        let waits = |state: &mut State| !is_done(state) && !state.is_closing;
        let mut state = self.state.lock();
        self.changed.wait_while(&mut state, waits);
        state
    }

    fn pause(&self, duration: Duration) {
        let mut state = self.state.lock();
        self.changed
            .wait_while_for(&mut state, |state| !state.is_closing, duration);
    }
}

/// The flush, merge and survey threads. Dropping this stops them.
pub struct BackgroundThreads {
    shared: Arc<DatabaseState>,
    threads: Vec<JoinHandle<()>>,
}

impl BackgroundThreads {
    pub fn start(shared: &Arc<DatabaseState>) -> Result<Self, EngineError> {
        let database = Arc::downgrade(shared);
        shared
            .slack
            .set_time_check(move || database.upgrade().is_some_and(|database| database.has_slack()));
        let database = Arc::downgrade(shared);
        shared.slack.set_space_check(move || {
            database
                .upgrade()
                .is_none_or(|database| !database.disk_space.is_exhausted())
        });

        let mut upkeep = Self {
            shared: Arc::clone(shared),
            threads: Vec::new(),
        };
        let jobs = [
            ("store-flush", DatabaseState::flush_all as fn(&DatabaseState)),
            ("store-merge", DatabaseState::merge_all),
            ("store-survey", DatabaseState::survey_all),
        ];
        for (name, job) in jobs {
            let working = Arc::clone(shared);
            let failing = Arc::clone(shared);
            let thread = threads::spawn(name, move || job(&working), move || failing.on_panic())?;
            upkeep.threads.push(thread);
        }
        Ok(upkeep)
    }
}

impl Drop for BackgroundThreads {
    fn drop(&mut self) {
        self.shared.begin_closing();
        for thread in self.threads.drain(..) {
            drop(thread.join());
        }
    }
}

impl super::Database {
    pub fn has_lost_a_thread(&self) -> bool {
        self.shared.tasks.has_lost_a_thread.load(Ordering::Relaxed)
    }

    /// Runs the merges that an earlier process has left.
    pub fn resume_merges(&self) {
        self.shared.tasks.change(|state| state.merges_are_due = true);
    }

    /// Abandons flushes and merges for good. The journal and the old tables still have all their data.
    pub fn stop_background_work(&self) {
        self.shared.begin_closing();
    }
}

impl DatabaseState {
    fn begin_closing(&self) {
        self.tasks.change(|state| state.is_closing = true);
        self.slack.set_closing(true);
    }

    /// Makes the next sync fail, instead of waiting for a thread that has panicked.
    fn on_panic(&self) {
        self.tasks.has_lost_a_thread.store(true, Ordering::Relaxed);
        self.tasks.change(|state| state.has_failed = true);
    }

    pub fn limits(&self) -> Limits {
        let limits = Limits::of_disk(self.disk_space.disk_bytes());
        let memory_max = self.memory_max.load(Ordering::Relaxed);
        Limits {
            memory_bytes: limits.memory_bytes.min(memory_max),
            journal_bytes: limits.journal_bytes.min(memory_max.saturating_mul(4)),
            table_bytes: limits.table_bytes.min(memory_max),
            ..limits
        }
    }

    /// Returns the number of bytes still to be written for data that the store already has. Data in memory
    /// counts twice: a flush writes it to new tables, and the next merge rewrites them.
    pub fn pending_bytes(&self) -> u64 {
        let unflushed: u64 = self
            .view()
            .generations
            .iter()
            .map(|generation| generation.read().table_bytes())
            .sum();
        2 * unflushed + self.tasks.merge_bytes.load(Ordering::Relaxed)
    }

    /// Estimates how large the data can grow before the store rejects updates, given `bytes` for all its
    /// files.
    pub fn capacity_bytes(&self, bytes: u64) -> u64 {
        let Limits {
            memory_bytes,
            table_bytes,
            ..
        } = self.limits();
        let bytes = bytes.saturating_sub(self.disk_space.reserve());
        let merge_bytes = self
            .tasks
            .merge_bytes
            .load(Ordering::Relaxed)
            .max(STEP_TABLES_MAX * table_bytes);
        // Subtract the space for the journal and for a merge. On a small disk, their limits could leave
        // nothing, although neither gets larger than the data itself, so the estimate has a floor.
        bytes.saturating_sub(memory_bytes + merge_bytes).max(bytes / 5)
    }

    /// Returns whether the store is rejecting updates for lack of space, or soon will. This triggers early on
    /// a small disk, which writes can fill before a compaction has ended.
    pub fn is_room_scarce(&self) -> bool {
        let disk_bytes = self.disk_space.disk_bytes();
        let quarter = if disk_bytes < SMALL_DISK_BYTES {
            disk_bytes / 4
        } else {
            0
        };
        let needed = self.disk_space.reserve().saturating_add(2 * self.pending_bytes());
        !self.disk_space.has_free(needed.max(quarter))
    }

    /// Returns whether flushes and merges are far enough ahead of the writer that pausing them cannot stall
    /// it.
    fn has_slack(&self) -> bool {
        let frozen = self.tasks.state.lock().frozen.len();
        let active_bytes = self.active().read().bytes as u64;
        !(self.limits().is_backlog(frozen, active_bytes, self.runs()) || self.is_room_scarce())
    }

    /// Returns whether there is no memory left for another batch, because the active generation cannot be
    /// flushed for lack of disk space.
    pub fn is_memory_full(&self) -> bool {
        self.active().read().bytes as u64 > MEMORY_MAX
    }

    /// Freezes the active generation if it has reached its limits. The last batch must have been synced.
    pub fn freeze_if_full(&self) -> Result<(), EngineError> {
        if self.tasks.state.lock().has_failed {
            return Err(EngineError::Journal("tables cannot be written".into()));
        }

        let limits = self.limits();
        let in_memory = self.active().read().bytes as u64;
        let in_journal = self.journal.lock().bytes();
        if in_memory < limits.memory_bytes && in_journal < limits.journal_bytes {
            return Ok(());
        }

        let state = self
            .tasks
            .wait(|state| self.may_freeze(state) || state.is_stuck());
        if !self.may_freeze(&state) {
            return Ok(());
        }
        drop(state);

        match self.freeze() {
            // The journal continues in the old segment.
            Err(EngineError::NoRoom) => Ok(()),
            frozen => frozen,
        }
    }

    /// Returns whether flushes and merges have caught up enough for another frozen generation.
    fn may_freeze(&self, state: &State) -> bool {
        state.frozen.len() < FROZEN_MAX && (self.runs() < RUNS_MAX || !state.will_merge())
    }

    /// Sets when the next batch may start, after one that used `bytes` of memory.
    pub fn slow_down(&self, bytes: u64) {
        let runs = self.runs();
        if runs > RUNS_WITHOUT_PAUSE {
            self.tasks.state.lock().next_batch_at = Some(Instant::now() + batch_pause(bytes, runs));
        }
    }

    /// Waits for the time that [`slow_down`](Self::slow_down) has set, or until the merges have caught up.
    pub fn wait_for_merges(&self) {
        let mut state = self.tasks.state.lock();
        let Some(deadline) = state.next_batch_at.take() else {
            return;
        };

        let pause = deadline.saturating_duration_since(Instant::now());
        let waits = |state: &mut State| {
            state.will_merge() && self.runs() > RUNS_WITHOUT_PAUSE && !state.is_closing && !state.has_failed
        };
        self.tasks.changed.wait_while_for(&mut state, waits, pause);
    }

    /// Freezes the active generation so that it gets flushed. The last batch must have been synced.
    pub fn freeze(&self) -> Result<(), EngineError> {
        self.freeze_with(&mut self.journal.lock())
    }

    fn freeze_with(&self, journal: &mut Journal<Directory>) -> Result<(), EngineError> {
        let through = journal.rotate()?;
        let next = Arc::new(self.active().successor(journal.last_sequence()));
        self.view_mut().generations.insert(0, next);
        self.tasks.change(|state| state.frozen.push_back(through));
        Ok(())
    }

    /// Flushes all writes to tables and deletes the journal files that held them. Must not be called from the
    /// writer thread.
    pub fn empty_journal(&self) -> Result<(), EngineError> {
        let failed = || EngineError::Journal("cannot flush recent writes to tables".into());

        // While flushes lack space, each attempt would only add another frozen generation.
        if self.tasks.state.lock().flush_lacks_room {
            self.journal.lock().remove_spare()?;
            return Err(EngineError::NoRoom);
        }

        let mut journal = self.lock_durable_journal().ok_or_else(failed)?;

        // Otherwise the next segment would reuse the spare file, keeping its size and its old values.
        journal.remove_spare()?;
        self.freeze_with(&mut journal)?;
        let last = journal.last_sequence();
        drop(journal);

        if !self.wait_until_retired(last) {
            return Err(failed());
        }
        Ok(self.journal.lock().remove_spare()?)
    }

    /// Locks the journal at a moment when its last batch is synced. Returns `None` after about a second.
    fn lock_durable_journal(&self) -> Option<MutexGuard<'_, Journal<Directory>>> {
        let mut journal = self.journal.lock();
        // A batch is synced within milliseconds, unless the disk has failed.
        for _ in 0..1_000 {
            if journal.is_durable() {
                break;
            }
            drop(journal);
            thread::sleep(Duration::from_millis(1));
            journal = self.journal.lock();
        }
        journal.is_durable().then_some(journal)
    }

    /// Waits until the journal has retired batch `last`, or no generation is left to flush. Returns `false`
    /// if the flushes cannot get that far.
    fn wait_until_retired(&self, last: u64) -> bool {
        let is_done = |state: &State| self.retired.load(Ordering::SeqCst) >= last || state.frozen.is_empty();
        let cannot_flush = |state: &State| state.flush_lacks_room || state.has_failed || state.is_closing;
        let state = self.tasks.wait(|state| is_done(state) || cannot_flush(state));
        is_done(&state)
    }

    pub fn is_closing(&self) -> bool {
        self.tasks.state.lock().is_closing
    }

    /// Requests a compaction and returns its number.
    pub fn request_compaction(&self) -> u64 {
        let mut number = 0;
        self.tasks.change(|State { compactions, .. }| {
            number = compactions.begun + 1;
            compactions.requested = number;
        });
        number
    }

    pub fn compactions(&self) -> Compactions {
        self.tasks.state.lock().compactions
    }

    /// Makes the merge thread compact the store soon, if that can free space.
    pub fn reclaim_space(&self) {
        self.tasks.state.lock().has_rejected = true;
    }

    #[cfg(test)]
    pub fn wait_for_flush(&self) {
        drop(
            self.tasks
                .wait(|state| state.frozen.is_empty() && !state.will_merge()),
        );
    }

    /// Returns the number of unmerged flushes.
    pub fn runs(&self) -> usize {
        self.view()
            .tables
            .iter()
            .map(|tables| tables.flushes())
            .max()
            .unwrap_or(0)
    }

    fn survey_all(&self) {
        while !self.is_closing() {
            // Listings are correct without the survey, and the scrub reports damage.
            if !self.sweeps.survey.take_is_busy()
                && let Err(error) = self.survey()
            {
                tracing::debug!(%error, "the index cannot be surveyed");
            }
            self.tasks.pause(SURVEY_PAUSE);
        }
    }

    fn flush_all(&self) {
        loop {
            let state = self.tasks.wait(|state| !state.frozen.is_empty());
            if state.is_closing {
                return;
            }
            let Some(&through) = state.frozen.front() else {
                return;
            };
            drop(state);

            let flushed = self.flush(through);
            self.tasks.change(|state| {
                if flushed.is_ok() {
                    state.frozen.pop_front();
                }
                state.merges_are_due = true;
                let what = "cannot flush recent writes to tables";
                state.has_failed |= self.note_outcome(&flushed, &mut state.flush_lacks_room, what);
            });
            if flushed.is_err() {
                self.tasks.pause(RETRY_PAUSE);
            }
        }
    }

    /// Flushes the oldest generation to tables, and deletes its journal segments up to `through`.
    fn flush(&self, through: u64) -> Result<(), EngineError> {
        // On a retry, the generation may already be flushed, leaving only its segments to delete.
        let frozen = self.view().generations[1..].last().cloned();
        let last = frozen.as_ref().map_or(0, |oldest| oldest.read().sequence);
        if let Some(oldest) = frozen {
            // The removal log must cover these batches before the tables have them. Otherwise the next start
            // would find it incomplete, and rebuild it.
            self.removals.secure(last, 0)?;
            if !self.disk_space.has_free(oldest.read().table_bytes()) {
                return Err(EngineError::NoRoom);
            }

            for keyspace in KEYSPACES {
                self.flush_keyspace(&oldest, keyspace)?;
            }

            self.publish_tables(|view| drop(view.generations.pop()));
            self.update_merge_bytes();

            // If a reader still holds the generation, that reader frees it.
            let garbage = Arc::into_inner(oldest).map(Generation::into_garbage);
            let earlier = std::mem::replace(&mut *self.garbage.lock(), garbage);
            if let Some(earlier) = earlier {
                earlier.free_all();
            }
        }

        match self.journal.lock().retire(through) {
            Ok(()) => {
                self.retired.fetch_max(last, Ordering::SeqCst);
                Ok(())
            }
            // The next flush deletes the segments.
            Err(cartwheel_journal::FileError::NoRoom) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }

    fn flush_keyspace(&self, generation: &Generation, keyspace: Keyspace) -> Result<(), EngineError> {
        let tree = &self.trees[keyspace as usize];
        let maps = generation.read();
        if maps.last_change(keyspace) <= tree.last_sequence() {
            // Either there is nothing to flush, or this keyspace was flushed before another one's flush
            // failed.
            return Ok(());
        }
        tree.add(self.limits().table_bytes, maps.entries(keyspace).map(Ok))
    }

    /// Replaces the view's tables with the current ones, and applies `change` to the view in the same step.
    fn publish_tables(&self, change: impl FnOnce(&mut super::View)) {
        let _publishing = self.tasks.publishing.lock();
        let tables = self.trees.each_ref().map(|tree| Arc::new(tree.snapshot()));
        let mut view = self.view_mut();
        change(&mut view);
        let before = std::mem::replace(&mut view.tables, tables);
        drop(view);
        // This deletes files that no reader needs any more.
        drop(before);
    }

    /// Records the outcome of a flush or merge, and returns whether it is a permanent failure. Logs every
    /// error, but an ongoing lack of space only once.
    fn note_outcome<T>(&self, done: &Result<T, EngineError>, lacks_room: &mut bool, what: &str) -> bool {
        let did_lack_room = std::mem::replace(lacks_room, matches!(done, Err(EngineError::NoRoom)));
        let error = match done {
            Ok(_) | Err(EngineError::Closing) => return false,
            Err(error) => error,
        };

        if !*lacks_room {
            tracing::error!(%error, "{what}");
        } else if !did_lack_room {
            tracing::warn!(%error, "{what} until the disk has more free space");
        }
        if error.is_damage() {
            self.mark_suspect(&[]);
        }
        !*lacks_room
    }
}

/// Returns the pause after a batch that used `bytes` of memory, given `runs` unmerged flushes. It grows
/// quadratically with `runs`, so writes slow to the pace of the merges but never stall for an entire merge.
fn batch_pause(bytes: u64, runs: usize) -> Duration {
    let excess = runs.saturating_sub(RUNS_WITHOUT_PAUSE) as u64;
    // At 20 runs, this allows about 10 MB per second, and at 40 runs 1 MB.
    Duration::from_micros(excess * excess * bytes / 1_024)
}

#[cfg(test)]
mod tests;
