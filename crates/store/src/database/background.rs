//! Runs the background threads of the database: one flushes generations to tables, one merges tables, and one surveys
//! the index for [removed entries](super::sweep).
//!
//! Merges have their own thread, so that a long merge does not delay a flush, which would stall the writer. A thread does not
//! start a flush or a merge for which the disk has too little free space. It tries again later. Until then, the store
//! refuses updates ([`Database::allowed_updates`](super::Database::allowed_updates)).
//!
//! A value that was deleted or replaced stays on the disk until its table is merged, which may never happen. So when
//! there is too little free space, everything is merged into the last level ([`super::reclaim`]).

mod merges;

use std::collections::VecDeque;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use cartwheel_journal::Journal;

use super::files::Directory;
use super::lsm::{MERGED_TABLES_MAX, TableSpan};
use super::memory::{Garbage, Generation};
use super::{DatabaseState, EngineError, KEYSPACES, Keyspace};
use crate::sync::lock;

/// The writer waits while this many generations wait for their flush.
const FROZEN_MAX: usize = 2;
/// The writer slows down while the tables of more flushes are not merged yet ([`batch_pause`]).
const RUNS_WITHOUT_PAUSE: usize = 10;
/// The writer waits while the tables of this many flushes are not merged yet. Each read looks into all of them.
const RUNS_MAX: usize = 64;
/// The limit that replaces [`RUNS_MAX`] while there is too little free space. A merge of more tables would need more
/// space.
const RUNS_MAX_WITHOUT_ROOM: usize = 20;
/// The maximum memory of a generation that cannot be frozen because there is too little free space, in bytes.
const MEMORY_MAX: u64 = 128 << 20;
const SMALL_DISK_BYTES: u64 = 16 << 30;
/// The minimum time between two attempts to free space by merging everything.
const RECLAIM_INTERVAL: Duration = Duration::from_secs(1);
/// The pause before a failed flush or merge is tried again.
const RETRY_PAUSE: Duration = Duration::from_millis(200);
/// The pause between two rounds of the survey.
const SURVEY_PAUSE: Duration = Duration::from_secs(1);

/// These limits depend on the disk: a small disk has no space for merges of large tables.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// The memory at which a generation is frozen.
    memory_bytes: u64,
    /// The size of the journal at which a generation is frozen. Small batches take more space there than in memory.
    journal_bytes: u64,
    pub table_bytes: u64,
    /// The tables of this many flushes are merged together.
    merged_flushes: u8,
}

impl Limits {
    fn of_disk(disk_bytes: u64) -> Self {
        Self {
            memory_bytes: (disk_bytes / 64).clamp(4 << 20, 48 << 20),
            journal_bytes: (disk_bytes / 16).clamp(16 << 20, 128 << 20),
            table_bytes: (disk_bytes / 1024).clamp(256 << 10, 64 << 20),
            // Each merge also writes older tables again, so fewer merges write less. But they need more free space.
            merged_flushes: if disk_bytes < SMALL_DISK_BYTES { 4 } else { 8 },
        }
    }

    /// Returns true if the writer has filled a quarter of the next generation during a flush, or all of it during a merge.
    fn is_backlog(&self, frozen: usize, active_bytes: u64, runs: usize) -> bool {
        let is_flush_late = frozen > 1 || (frozen == 1 && active_bytes > self.memory_bytes / 4);
        is_flush_late || runs > usize::from(self.merged_flushes)
    }
}

#[derive(Default)]
pub struct Tasks {
    state: Mutex<State>,
    changed: Condvar,
    /// The number of bytes that the largest of the next merges may write.
    merge_bytes: AtomicU64,
    /// The same without the merges of new tables, whose size follows the load.
    level_merge_bytes: AtomicU64,
    /// A thread holds this lock while it gives the view new tables.
    publishing: Mutex<()>,
    /// The number of merges since the database was opened.
    pub merges: AtomicU64,
}

#[derive(Default)]
struct State {
    /// The last journal segment of each frozen generation, oldest first.
    frozen: VecDeque<u64>,
    merges_are_due: bool,
    is_merging: bool,
    compactions: Compactions,
    last_reclaim: Option<Instant>,
    /// The writer must not begin the next batch before this time, unless the merges are done earlier.
    next_batch_at: Option<Instant>,
    /// There is too little free space for the next flush, or for the next merge. The thread tries again later. Until
    /// then, the journal contains everything.
    flush_lacks_room: bool,
    merge_lacks_room: bool,
    /// A table could not be written, read or registered.
    has_failed: bool,
    is_closing: bool,
}

/// The numbers of the last compactions that were requested, have begun, and have ended. They count from 1.
#[derive(Clone, Copy, Default)]
struct Compactions {
    requested: u64,
    begun: u64,
    ended: u64,
}

impl State {
    /// Returns true if earlier generations still have to be flushed or merged.
    fn is_busy(&self) -> bool {
        !self.frozen.is_empty() || self.will_merge()
    }

    /// Returns true if a merge is due or running. Otherwise, the number of runs does not fall.
    fn will_merge(&self) -> bool {
        self.merges_are_due || self.is_merging
    }
}

impl Tasks {
    fn change(&self, change: impl FnOnce(&mut State)) {
        change(&mut lock(&self.state));
        self.changed.notify_all();
    }

    /// Waits until `is_done` returns true, or until the database is closed.
    fn wait(&self, is_done: impl Fn(&State) -> bool) -> MutexGuard<'_, State> {
        let waits = |state: &mut State| !is_done(state) && !state.is_closing;
        self.changed.wait_while(lock(&self.state), waits).unwrap_or_else(PoisonError::into_inner)
    }

    fn pause(&self, duration: Duration) {
        let state = lock(&self.state);
        drop(self.changed.wait_timeout_while(state, duration, |state| !state.is_closing));
    }
}

/// Owns the threads that flush, merge and survey. Dropping it ends them.
pub struct BackgroundThreads {
    shared: Arc<DatabaseState>,
    threads: Vec<JoinHandle<()>>,
}

impl BackgroundThreads {
    pub fn start(shared: &Arc<DatabaseState>) -> Result<Self, EngineError> {
        let database = Arc::downgrade(shared);
        shared.slack.set_time_check(move || database.upgrade().is_some_and(|database| database.has_slack()));
        let database = Arc::downgrade(shared);
        shared.slack.set_space_check(move || {
            database.upgrade().is_none_or(|database| !database.disk_space.is_exhausted())
        });
        let mut upkeep = Self { shared: Arc::clone(shared), threads: Vec::new() };
        let jobs = [
            ("store-flush", DatabaseState::flush_all as fn(&DatabaseState)),
            ("store-merge", DatabaseState::merge_all),
            ("store-survey", DatabaseState::survey_all),
        ];
        for (name, job) in jobs {
            let shared = Arc::clone(shared);
            upkeep.threads.push(thread::Builder::new().name(name.into()).spawn(move || job(&shared))?);
        }
        Ok(upkeep)
    }
}

impl Drop for BackgroundThreads {
    fn drop(&mut self) {
        self.shared.tasks.change(|state| state.is_closing = true);
        for thread in self.threads.drain(..) {
            if thread.join().is_err() {
                tracing::error!("a thread of the storage engine has panicked");
            }
        }
    }
}

impl DatabaseState {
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

    /// Returns the number of bytes that must still be written for data that the store already has. What is in memory is
    /// written twice: a flush writes it to new tables, and the next merge writes these again.
    pub fn pending_bytes(&self) -> u64 {
        let flushed: u64 =
            self.view().generations.iter().map(|generation| generation.read().table_bytes()).sum();
        2 * flushed + self.tasks.merge_bytes.load(Ordering::Relaxed)
    }

    /// Estimates the size to which the data can grow before the store refuses updates, if it has `bytes` for all its files.
    pub fn capacity_bytes(&self, bytes: u64) -> u64 {
        let Limits { memory_bytes, table_bytes, .. } = self.limits();
        let bytes = bytes.saturating_sub(self.disk_space.reserve());
        let merge_bytes =
            self.tasks.level_merge_bytes.load(Ordering::Relaxed).max(MERGED_TABLES_MAX * table_bytes);
        // Recent writes take two files of the journal, and count twice as pending. For a small store, none of these parts is larger than
        // its data.
        bytes.saturating_sub(4 * memory_bytes + merge_bytes).max(bytes / 5)
    }

    /// Returns true if the store refuses updates because there is too little free space, or will do so soon. On a small
    /// disk, this starts early, because new tables that span all keys could no longer be merged once the disk is full.
    fn is_room_scarce(&self) -> bool {
        let disk_bytes = self.disk_space.disk_bytes();
        let quarter = if disk_bytes < SMALL_DISK_BYTES { disk_bytes / 4 } else { 0 };
        let needed = self.disk_space.reserve().saturating_add(2 * self.pending_bytes());
        !self.disk_space.has_free(needed.max(quarter))
    }

    /// Returns true if flushes and merges are so far ahead of the writer that their pauses cannot make it wait.
    fn has_slack(&self) -> bool {
        let (frozen, is_closing) = {
            let state = lock(&self.tasks.state);
            (state.frozen.len(), state.is_closing)
        };
        let active_bytes = self.active().read().bytes as u64;
        !(is_closing || self.limits().is_backlog(frozen, active_bytes, self.runs()) || self.is_room_scarce())
    }

    /// Returns true if there is no memory for another batch, because there is too little free space to flush the
    /// current generation.
    pub fn is_memory_full(&self) -> bool {
        self.active().read().bytes as u64 > MEMORY_MAX
    }

    /// The last batch must be synced.
    pub fn freeze_if_full(&self) -> Result<(), EngineError> {
        if lock(&self.tasks.state).has_failed {
            return Err(EngineError::Journal("tables cannot be written".into()));
        }
        let limits = self.limits();
        let in_memory = self.active().read().bytes as u64;
        let in_journal = lock(&self.journal).bytes();
        let has_grown = |times: u64| {
            in_memory >= times * limits.memory_bytes || in_journal >= times * limits.journal_bytes
        };
        if !has_grown(1) {
            return Ok(());
        }
        // `reclaim_space` explains why the store waits for the merges.
        if !has_grown(2) && self.is_room_scarce() && lock(&self.tasks.state).is_busy() {
            return Ok(());
        }
        let runs_max = if self.is_room_scarce() { RUNS_MAX_WITHOUT_ROOM } else { RUNS_MAX };
        let has_room = |state: &State| {
            state.frozen.len() < FROZEN_MAX && (self.runs() < runs_max || !state.will_merge())
        };
        let is_stuck = |state: &State| state.flush_lacks_room || state.merge_lacks_room || state.has_failed;
        let state = self.tasks.wait(|state| has_room(state) || is_stuck(state));
        if !has_room(&state) {
            return Ok(());
        }
        drop(state);
        match self.freeze() {
            // The journal continues in the old segment.
            Err(EngineError::NoRoom) => Ok(()),
            frozen => frozen,
        }
    }

    /// Determines when the next batch may begin, after one that takes `bytes` in memory.
    pub fn slow_down(&self, bytes: u64) {
        let runs = self.runs();
        if runs > RUNS_WITHOUT_PAUSE {
            lock(&self.tasks.state).next_batch_at = Some(Instant::now() + batch_pause(bytes, runs));
        }
    }

    pub fn wait_for_merges(&self) {
        let mut state = lock(&self.tasks.state);
        let Some(at) = state.next_batch_at.take() else { return };
        let pause = at.saturating_duration_since(Instant::now());
        let waits = |state: &mut State| {
            state.will_merge() && self.runs() > RUNS_WITHOUT_PAUSE && !state.is_closing && !state.has_failed
        };
        drop(self.tasks.changed.wait_timeout_while(state, pause, waits));
    }

    /// Freezes the current generation, so that it will be flushed. The last batch must be synced.
    pub fn freeze(&self) -> Result<(), EngineError> {
        self.freeze_with(&mut lock(&self.journal))
    }

    fn freeze_with(&self, journal: &mut Journal<Directory>) -> Result<(), EngineError> {
        let through = journal.rotate()?;
        let next = Arc::new(self.active().successor(journal.last_sequence()));
        self.view_mut().generations.insert(0, next);
        self.tasks.change(|state| state.frozen.push_back(through));
        Ok(())
    }

    /// Moves all writes into tables, and deletes the files of the journal that held them. Any thread but the one that writes may
    /// call this.
    pub fn empty_journal(&self) -> Result<(), EngineError> {
        let is_stuck = |state: &State| state.flush_lacks_room || state.has_failed || state.is_closing;
        let failed = || EngineError::Journal("what was written cannot go into tables".into());
        let mut journal = lock(&self.journal);
        // A batch is synced within milliseconds, unless the disk has failed.
        for _ in 0..1_000 {
            if journal.is_durable() {
                break;
            }
            drop(journal);
            thread::sleep(Duration::from_millis(1));
            journal = lock(&self.journal);
        }
        if !journal.is_durable() {
            return Err(failed());
        }
        // The next segment would take over the spare file, with its size and its old values.
        journal.remove_spare()?;
        self.freeze_with(&mut journal)?;
        let last = journal.last_sequence();
        drop(journal);
        let is_done = |state: &State| self.retired.load(Ordering::SeqCst) >= last || state.frozen.is_empty();
        if !is_done(&self.tasks.wait(|state| is_done(state) || is_stuck(state))) {
            return Err(failed());
        }
        Ok(lock(&self.journal).remove_spare()?)
    }

    pub fn is_closing(&self) -> bool {
        lock(&self.tasks.state).is_closing
    }

    /// Returns the number of the compaction.
    pub fn request_compaction(&self) -> u64 {
        let mut number = 0;
        self.tasks.change(|State { compactions, .. }| {
            number = compactions.begun + 1;
            compactions.requested = number;
        });
        number
    }

    /// Returns the numbers of the compactions that have begun and ended last.
    pub fn compactions(&self) -> (u64, u64) {
        let Compactions { begun, ended, .. } = lock(&self.tasks.state).compactions;
        (begun, ended)
    }

    /// Starts to drop old values, but not too often, and does not wait for the result. The last batch must be synced.
    ///
    /// New deletes are in memory first. The store flushes them to tables only after it has merged the earlier ones.
    /// Otherwise, `lsm-tree` would first merge overlapping new tables with one another, into a few tables that span all
    /// keys.
    pub fn reclaim_space(&self) {
        let mut state = lock(&self.tasks.state);
        let is_early = state.last_reclaim.is_some_and(|last| last.elapsed() < RECLAIM_INTERVAL);
        if is_early || state.is_busy() || state.has_failed {
            return;
        }
        state.last_reclaim = Some(Instant::now());
        drop(state);
        // If there is too little free space for a new segment, the journal continues in the old one.
        let is_frozen = self.active().read().bytes > 0
            && self
                .freeze()
                .inspect_err(|error| tracing::debug!(%error, "what is in memory stays there"))
                .is_ok();
        if !is_frozen {
            self.tasks.change(|state| state.merges_are_due = true);
        }
    }

    #[cfg(test)]
    pub fn wait_for_flush(&self) {
        drop(self.tasks.wait(|state| state.frozen.is_empty() && !state.merges_are_due));
    }

    /// Returns the number of flushes whose tables are not merged yet. The writer must not ask the trees for it, because a
    /// merge locks its tree while it completes and syncs its last table.
    pub fn runs(&self) -> usize {
        self.view().tables.iter().map(|tables| tables.runs).max().unwrap_or(0)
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
            let Some(&through) = state.frozen.front().filter(|_| !state.is_closing) else { return };
            drop(state);
            let flushed = self.flush(through);
            self.tasks.change(|state| {
                if flushed.is_ok() {
                    state.frozen.pop_front();
                }
                // This is also necessary after a failure: the merge thread deletes the files that the flush has left
                // behind.
                state.merges_are_due = true;
                let what = "what was written cannot go into tables";
                state.has_failed |= self.is_permanent(&flushed, &mut state.flush_lacks_room, what);
            });
            if flushed.is_err() {
                self.tasks.pause(RETRY_PAUSE);
            }
        }
    }

    /// Flushes the oldest generation to tables, and deletes its journal segments. The last of them is `through`.
    fn flush(&self, through: u64) -> Result<(), EngineError> {
        // After a failure, the generation may be flushed already, and only its segments have to be deleted.
        let frozen = self.view().generations[1..].last().cloned();
        let last = frozen.as_ref().map_or(0, |oldest| oldest.read().sequence);
        if let Some(oldest) = frozen {
            self.removals.secure(last, 0)?;
            if !self.disk_space.has_free(oldest.read().table_bytes()) {
                return Err(EngineError::NoRoom);
            }
            for keyspace in KEYSPACES {
                self.flush_keyspace(&oldest, keyspace)?;
            }
            self.publish_tables(|view| drop(view.generations.pop()));
            // While a long merge is running, many flushes can add tables. The next merge needs space for all of them.
            self.update_merge_bytes();
            // If a reader still has the generation, that reader frees it.
            let garbage = Arc::into_inner(oldest).map(Generation::into_garbage);
            let earlier = std::mem::replace(&mut *lock(&self.garbage), garbage);
            earlier.into_iter().for_each(Garbage::free_all);
        }
        match lock(&self.journal).retire(through) {
            // The next flush deletes the segments.
            Err(cartwheel_journal::FileError::NoRoom) => Ok(()),
            retired => Ok(retired.map(|()| _ = self.retired.fetch_max(last, Ordering::SeqCst))?),
        }
    }

    fn flush_keyspace(&self, generation: &Generation, keyspace: Keyspace) -> Result<(), EngineError> {
        let tree = &self.trees[keyspace as usize];
        let maps = generation.read();
        if maps.last_change(keyspace) <= tree.last_sequence() {
            // Either there is nothing to flush, or this keyspace was flushed before the flush of another one failed.
            return Ok(());
        }
        let span = if self.is_room_scarce() { TableSpan::Narrow } else { TableSpan::Any };
        tree.add(span, maps.entries(keyspace).map(Ok))
    }

    /// Replaces the tables of the view with the current ones, and applies `change` to the view at the same time.
    fn publish_tables(&self, change: impl FnOnce(&mut super::View)) {
        let _publishing = lock(&self.tasks.publishing);
        let tables = self.trees.each_ref().map(|tree| Arc::new(tree.snapshot()));
        let mut view = self.view_mut();
        change(&mut view);
        let before = std::mem::replace(&mut view.tables, tables);
        drop(view);
        // This deletes files that no reader needs any more.
        drop(before);
    }

    /// Returns true if `done` is a permanent failure. It logs each error, but a continuing lack of free space only
    /// once.
    fn is_permanent(&self, done: &Result<(), EngineError>, lacks_room: &mut bool, what: &str) -> bool {
        let did_lack_room = std::mem::replace(lacks_room, matches!(done, Err(EngineError::NoRoom)));
        let Err(error) = done else { return false };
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

/// Returns the pause after a batch that takes `bytes` in memory, while the tables of `runs` flushes are not merged yet.
/// It grows with the square of `runs`. So the writes become as slow as the merges, and never stop for a whole merge.
fn batch_pause(bytes: u64, runs: usize) -> Duration {
    let excess = runs.saturating_sub(RUNS_WITHOUT_PAUSE) as u64;
    // At 20 runs, this allows about 10 MB per second, and at 40 runs 1 MB.
    Duration::from_micros(excess * excess * bytes / 1_024)
}

#[cfg(test)]
mod tests;
