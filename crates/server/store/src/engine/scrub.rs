//! The scrub, which periodically reads all of the store's files so that damage is repaired while the other
//! replicas are still good.
//!
//! Small files are rewritten immediately. Tables are repaired when the store is opened, so the scrub marks
//! them as suspect and then fails the store. A read that hits damage also starts a scrub, and the store keeps
//! serving other keys while the scrub locates the table.

mod position;

use std::time::{Duration, Instant, SystemTime};

use cartwheel_core::storage::StorageCompletion;
use parking_lot::{Condvar, Mutex};

use self::position::Position;
use crate::database::TableFile;
use crate::directory::boot::BootFile;
use crate::directory::cluster_file;
use crate::directory::identity::Identity;
use crate::engine::Engine;
use crate::engine::completions::Completions;

/// The pause before the first scrub. It starts short and doubles after each scrub, so that even a node that
/// restarts often gets scrubbed.
const FIRST_PAUSE: Duration = Duration::from_secs(5);
/// A pause is at least this many times as long as a scrub, unless the interval is shorter.
const PAUSE_FACTOR: u32 = 4;
/// After a pause this long, a scrub first flushes the journal to tables, so that no write stays unchecked for
/// long.
const JOURNAL_PAUSE: Duration = Duration::from_mins(10);
/// A scrub saves its position this often, and when the store is closed.
const SAVE_INTERVAL: Duration = Duration::from_secs(10);

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ScrubSettings {
    /// The longest pause between two scrubs, or `None` to scrub only on request.
    pub interval: Option<Duration>,
    /// The read rate of periodic scrubs. Requested scrubs are not limited by it.
    pub bytes_per_second: u64,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ScrubProgress {
    /// The number of the last scrub to start, counting from 1 since the store was opened.
    pub begun: u64,
    /// The number of the last scrub to finish.
    pub ended: u64,
    /// The bytes that the latest scrub has read so far, out of `bytes` in total.
    pub bytes_read: u64,
    pub bytes: u64,
    pub ended_at: Option<SystemTime>,
}

#[derive(Default)]
pub struct Scrub {
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Clone, Copy, Default)]
struct State {
    settings: ScrubSettings,
    has_thread: bool,
    is_requested: bool,
    /// Whether a read has failed a checksum.
    has_found_damage: bool,
    is_closing: bool,
    progress: ScrubProgress,
}

impl Scrub {
    fn change<T>(&self, change: impl FnOnce(&mut State) -> T) -> T {
        let result = change(&mut self.state.lock());
        self.changed.notify_all();
        result
    }

    pub fn configure(&self, settings: ScrubSettings) {
        self.change(|state| state.settings = settings);
    }

    /// Records that a scrub thread will run. Must be called before the thread starts.
    pub fn expect_thread(&self) {
        self.change(|state| state.has_thread = true);
    }

    /// Starts a scrub, aborting any running one, and returns its number.
    pub fn request(&self) -> u64 {
        self.change(|state| {
            state.is_requested = true;
            state.progress.begun + 1
        })
    }

    /// Requests a scrub to locate damage. Returns `false` if there is no scrub thread.
    pub fn report_damage(&self) -> bool {
        self.change(|state| {
            if !state.has_found_damage {
                state.has_found_damage = true;
                state.is_requested = true;
            }
            state.has_thread
        })
    }

    pub fn close(&self) {
        self.change(|state| state.is_closing = true);
    }

    pub fn progress(&self) -> ScrubProgress {
        self.state.lock().progress
    }

    /// Waits for `time`. Returns `false` if the wait was interrupted by a request or by the store closing.
    fn wait(&self, time: Duration) -> bool {
        let keep_going = |state: &mut State| !state.is_requested && !state.is_closing;
        let mut state = self.state.lock();
        self.changed.wait_while_for(&mut state, keep_going, time);
        keep_going(&mut state)
    }
}

impl State {
    /// Returns the pause before the next scrub of a store of `bytes` bytes.
    fn pause(&self, bytes: u64) -> Option<Duration> {
        let doubled = FIRST_PAUSE * (1 << self.progress.ended.min(24));
        let pause = doubled.max(PAUSE_FACTOR * self.reading_time(bytes));
        Some(pause.min(self.settings.interval?))
    }

    /// Returns the pause after a step of a scrub that `took` this long to read `bytes`.
    fn pause_after_step(&self, bytes: u64, took: Duration) -> Duration {
        if self.is_requested {
            // Someone is waiting for a requested scrub, so it gets half of the disk's time.
            took
        } else {
            self.reading_time(bytes).saturating_sub(took)
        }
    }

    fn reading_time(&self, bytes: u64) -> Duration {
        Duration::from_micros(bytes.saturating_mul(1_000_000) / self.settings.bytes_per_second.max(1))
    }
}

/// Runs until the store is closed or has to be reopened. `boot` is what the boot file must contain.
pub fn run(engine: &Engine, boot: &BootFile, completions: &Completions) {
    let mut idle_since = Instant::now();
    let mut position = Position::read(engine.path());
    loop {
        let state = *engine.scrub.state.lock();
        // A scrub that was interrupted by a restart has already had its long pause.
        let bytes = if position.is_some() {
            0
        } else {
            engine.db.store_bytes()
        };
        let pause = state.pause(bytes).unwrap_or(Duration::MAX);
        let remaining = pause.saturating_sub(idle_since.elapsed());
        if state.is_closing || engine.is_fenced() {
            return;
        }
        if !state.is_requested && !remaining.is_zero() {
            // Neither new settings nor a fenced store end a wait, so it is cut short to check for them.
            engine.scrub.wait(remaining.min(FIRST_PAUSE));
            continue;
        }

        let empties_journal = !state.has_found_damage && (state.is_requested || pause >= JOURNAL_PAUSE);
        let Some(damaged) = scrub_once(engine, boot, empties_journal, position.take()) else {
            continue;
        };
        if !damaged.is_empty() || state.has_found_damage {
            engine.db.mark_suspect(&damaged);
            engine.fail_for_damage();
            completions(vec![StorageCompletion::SyncFailed]);
            return;
        }

        engine.scrub.change(|State { progress, .. }| {
            progress.ended = progress.begun;
            progress.ended_at = Some(SystemTime::now());
        });
        idle_since = Instant::now();
    }
}

/// Returns the names of the damaged tables, or `None` if the scrub was interrupted. Resumes at `from`, unless
/// the scrub was requested.
fn scrub_once(
    engine: &Engine,
    boot: &BootFile,
    empties_journal: bool,
    from: Option<Position>,
) -> Option<Vec<String>> {
    let scrub = &engine.scrub;
    let state = scrub.change(|state| {
        let before = *state;
        state.is_requested = false;
        state.progress.begun += 1;
        state.progress.bytes_read = 0;
        before
    });

    if empties_journal && let Err(error) = engine.db.empty_journal() {
        tracing::warn!(%error, "the scrub is skipping the journal");
    }
    if let Err(error) = restore_small_files(engine, boot) {
        tracing::error!(%error, "a damaged file cannot be rewritten");
    }

    let from = if state.is_requested { None } else { from };
    let tables = position::remaining(engine.db.tables(), from);
    scrub.change(|state| state.progress.bytes = tables.iter().map(|table| table.bytes).sum());
    check_tables(engine, tables, &state)
}

/// Returns the names of the damaged `tables`, or `None` if the scrub was interrupted. `state` is from the
/// start of the scrub. Unless that was requested, it stops at the first damaged table.
fn check_tables(engine: &Engine, tables: Vec<TableFile>, state: &State) -> Option<Vec<String>> {
    let scrub = &engine.scrub;
    let mut damaged = Vec::new();
    let mut step_began = Instant::now();
    let mut keep_going = true;
    let mut saved_at = Instant::now();
    // The position never advances past a damaged table, so that a scrub finds it again after a restart.
    let save = |position: Position, damaged: &[String]| {
        if damaged.is_empty() {
            position.write(engine.path());
        }
    };

    for TableFile { keyspace, number, .. } in tables {
        let position = Position::of(keyspace, number);
        if saved_at.elapsed() >= SAVE_INTERVAL {
            save(position, &damaged);
            saved_at = Instant::now();
        }

        let checked = engine.db.check_table(keyspace, number, |bytes| {
            let settings = scrub.change(|state| {
                state.progress.bytes_read += bytes;
                state.settings
            });
            let pause = State { settings, ..*state }.pause_after_step(bytes, step_began.elapsed());
            keep_going = scrub.wait(pause);
            step_began = Instant::now();
            keep_going
        });
        if !keep_going {
            save(position, &damaged);
            return None;
        }

        match checked {
            Err(error) if error.is_damage() => {
                tracing::error!(%error, "the scrub has found damage");
                damaged.push(keyspace.table_name(number));
                if !state.is_requested {
                    break;
                }
            }
            Err(error) => tracing::warn!(%error, "the scrub cannot read a table"),
            Ok(()) => {}
        }
    }

    Position::remove(engine.path());
    Some(damaged)
}

fn restore_small_files(engine: &Engine, boot: &BootFile) -> Result<(), Box<dyn std::error::Error>> {
    let dir = engine.data_directory();
    let count = |file: &str| {
        tracing::error!(dir = %dir.display(), file, "the scrub has found a damaged file; rewriting it");
        engine.count_damage(1);
    };
    engine.check_in_place()?;

    if !Identity::read(dir).is_ok_and(|found| found.is_some()) {
        count("identity");
        engine.identity()?.0.write(dir, boot.store)?;
    }
    if !BootFile::read(dir).is_ok_and(|found| found.is_some()) {
        count("boot");
        boot.write(dir)?;
    }
    if let Some(saved) = &*engine.saved_cluster.lock()
        && !cluster_file::are_intact(dir)
    {
        count("cluster");
        cluster_file::write(dir, saved)?;
    }

    engine.db.restore_small_files(count).map_err(Into::into)
}

#[cfg(test)]
mod tests;
