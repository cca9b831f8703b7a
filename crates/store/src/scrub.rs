//! Reads all files of the store again and again, so that damage is repaired while the other copies are still good.
//!
//! The small files are written anew at once. Tables are repaired when the store is opened, so the scrub names them, and then
//! lets the store fail. A read that meets damage begins a scrub too: the store serves its other keys while that finds the table.

mod position;

use std::sync::{Condvar, Mutex, PoisonError};
use std::time::{Duration, Instant, SystemTime};

use cartwheel_core::internal::StorageCompletion;

use self::position::Position;
use crate::boot::BootFile;
use crate::cluster_file;
use crate::database::EngineError;
use crate::engine::Engine;
use crate::handle::Completions;
use crate::identity::Identity;
use crate::sync::lock;

/// The pause before the first scrub. It doubles after each one, so that a node that restarts often is scrubbed too.
const FIRST_PAUSE: Duration = Duration::from_secs(5);
/// A pause is at least this many times as long as a scrub, unless the interval is shorter.
const PAUSE_FACTOR: u32 = 4;
/// After a pause of this length, a scrub moves the journal into tables. So no write lies for long where nothing checks it.
const JOURNAL_PAUSE: Duration = Duration::from_mins(10);
/// A scrub saves its position this often, and when the store is closed.
const SAVE_INTERVAL: Duration = Duration::from_secs(10);

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ScrubSettings {
    /// The longest pause between two scrubs. `None`: the store is scrubbed only on request.
    pub interval: Option<Duration>,
    /// The rate of the scrubs that nobody has requested.
    pub bytes_per_second: u64,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ScrubProgress {
    /// The numbers of the scrubs that have begun and ended last, counted from 1 since the store was opened.
    pub begun: u64,
    pub ended: u64,
    /// The bytes that the last scrub has read, and those that it had to read.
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
    /// A read has failed its checksum.
    has_met_damage: bool,
    is_closing: bool,
    progress: ScrubProgress,
}

impl Scrub {
    fn change<T>(&self, change: impl FnOnce(&mut State) -> T) -> T {
        let result = change(&mut lock(&self.state));
        self.changed.notify_all();
        result
    }

    pub fn configure(&self, settings: ScrubSettings) {
        self.change(|state| state.settings = settings);
    }

    /// Call this before the thread starts.
    pub fn expect_thread(&self) {
        self.change(|state| state.has_thread = true);
    }

    /// Begins a scrub, in place of a running one, and returns its number.
    pub fn request(&self) -> u64 {
        self.change(|state| {
            state.is_requested = true;
            state.progress.begun + 1
        })
    }

    /// Returns false if no thread will look for the damage.
    pub fn report_damage(&self) -> bool {
        self.change(|state| {
            state.is_requested |= !std::mem::replace(&mut state.has_met_damage, true);
            state.has_thread
        })
    }

    pub fn close(&self) {
        self.change(|state| state.is_closing = true);
    }

    pub fn progress(&self) -> ScrubProgress {
        lock(&self.state).progress
    }

    /// Waits for `time`, and returns false if a request or the end of the store has cut that short.
    fn pause(&self, time: Duration) -> bool {
        let goes_on = |state: &mut State| !state.is_requested && !state.is_closing;
        let waited = self.changed.wait_timeout_while(lock(&self.state), time, goes_on);
        goes_on(&mut waited.unwrap_or_else(PoisonError::into_inner).0)
    }
}

impl State {
    /// Returns the pause before the next scrub of a store with `bytes`.
    fn pause(&self, bytes: u64) -> Option<Duration> {
        let doubled = FIRST_PAUSE * (1 << self.progress.ended.min(24));
        Some(doubled.max(PAUSE_FACTOR * self.reading_time(bytes)).min(self.settings.interval?))
    }

    fn reading_time(&self, bytes: u64) -> Duration {
        Duration::from_micros(bytes.saturating_mul(1_000_000) / self.settings.bytes_per_second.max(1))
    }
}

/// Runs until the store is closed, or has to be opened again. `boot` is what the boot file must contain.
pub fn run(engine: &Engine, boot: &BootFile, completions: &Completions) {
    let mut idle_since = Instant::now();
    let mut position = Position::read(engine.path());
    loop {
        let state = *lock(&engine.scrub.state);
        // A scrub that a restart has interrupted has had its long pause already.
        let bytes = if position.is_some() { 0 } else { engine.db.store_bytes() };
        let pause = state.pause(bytes).unwrap_or(Duration::MAX);
        let remaining = pause.saturating_sub(idle_since.elapsed());
        if state.is_closing || engine.is_fenced() {
            return;
        } else if !state.is_requested && !remaining.is_zero() {
            engine.scrub.pause(remaining.min(FIRST_PAUSE));
            continue;
        }
        let empties_journal = !state.has_met_damage && (state.is_requested || pause >= JOURNAL_PAUSE);
        let Some(damaged) = scrub_once(engine, boot, empties_journal, position.take()) else { continue };
        if !damaged.is_empty() || state.has_met_damage {
            engine.db.mark_suspect(&damaged);
            engine.fail_for_damage();
            return completions(vec![StorageCompletion::SyncFailed]);
        }
        engine.scrub.change(|State { progress, .. }| {
            progress.ended = progress.begun;
            progress.ended_at = Some(SystemTime::now());
        });
        idle_since = Instant::now();
    }
}

/// Returns the names of the damaged tables, or `None` if the scrub was interrupted. It begins at `from`, unless it is requested.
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
        tracing::warn!(%error, "the scrub leaves out the journal");
    }
    if let Err(error) = restore_small_files(engine, boot) {
        tracing::error!(%error, "a damaged file cannot be written anew");
    }
    let tables = position::remaining(engine.db.tables(), from.filter(|_| !state.is_requested));
    scrub.change(|state| state.progress.bytes = tables.iter().map(|(.., bytes)| bytes).sum());
    let mut damaged = Vec::new();
    let mut step_began = Instant::now();
    let mut goes_on = true;
    let mut saved_at = Instant::now();
    // The position stays before a damaged table, so that a scrub finds it again after a restart.
    let save = |position: Position, damaged: &[String]| {
        if damaged.is_empty() {
            position.write(engine.path());
        }
    };
    for (keyspace, table, _) in tables {
        let position = Position::of(keyspace, table);
        if saved_at.elapsed() >= SAVE_INTERVAL {
            save(position, &damaged);
            saved_at = Instant::now();
        }
        let checked = engine.db.check_table(keyspace, table, |bytes| {
            scrub.change(|state| state.progress.bytes_read += bytes);
            // Somebody waits for a requested scrub, so that takes half of the disk's time.
            let took = step_began.elapsed();
            goes_on = scrub.pause(if state.is_requested {
                took
            } else {
                state.reading_time(bytes).saturating_sub(took)
            });
            step_began = Instant::now();
            goes_on
        });
        match checked {
            _ if !goes_on => {
                save(position, &damaged);
                return None;
            }
            Err(error) if error.is_damage() => {
                tracing::error!(%error, "the scrub has found damage");
                damaged.push(keyspace.table_name(table));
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
        tracing::error!(dir = %dir.display(), file, "the scrub has found a damaged file, and writes it anew");
        engine.count_damage(1);
    };
    // A directory that is gone as a whole was moved or unmounted.
    if !engine.path().is_dir() {
        return Err(EngineError::damaged(engine.path(), "it is gone").into());
    }
    if !Identity::read(dir).is_ok_and(|found| found.is_some()) {
        count("identity");
        engine.identity()?.0.write(dir, boot.store)?;
    }
    if !BootFile::read(dir).is_ok_and(|found| found.is_some()) {
        count("boot");
        boot.write(dir)?;
    }
    if let Some(saved) = &*lock(&engine.saved_cluster)
        && !cluster_file::are_whole(dir)
    {
        count("cluster");
        cluster_file::write(dir, saved)?;
    }
    engine.db.restore_small_files(count).map_err(Into::into)
}

#[cfg(test)]
mod tests;
