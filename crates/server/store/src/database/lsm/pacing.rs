//! Pacing of flushes and merges. Their disk I/O is split into small steps, so that journal syncs can run in
//! between.
//!
//! `lsm-tree` syncs a table only once it is complete, and deletes replaced tables all at once. A journal sync
//! would then have to wait for the disk to write or discard dozens of megabytes, which takes hundreds of
//! milliseconds.

use std::fs::File;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};
use std::{io, thread};

use super::EngineError;
use crate::system::yielding::Turns;

const SYNC_STEP_BYTES: usize = 512 << 10;
/// The length of a pause relative to the step before it. A request waits for the disk several times, and
/// without pauses it would queue behind another step each time.
const PAUSE_FACTOR: u32 = 3;
/// After a disk stall, a longer pause would only delay the work.
const PAUSE_MAX: Duration = Duration::from_millis(50);
const FREE_STEP_BYTES: u64 = 4 << 20;
/// The most replaced tables to keep open, since each uses a file descriptor.
const REPLACED_TABLES_MAX: usize = 64;
/// How long a merge waits for readers to release the tables that it replaced.
const READERS_WAIT: Duration = Duration::from_millis(100);

/// Checks that tell flushes and merges whether they have time to pause and space to continue. The trees are
/// opened before their database, which installs the checks later. Until then, nothing pauses or stops.
#[derive(Clone, Default)]
pub struct Slack(Arc<SlackChecks>);

#[derive(Default)]
struct SlackChecks {
    time: OnceLock<SlackCheck>,
    space: OnceLock<SlackCheck>,
    is_closing: AtomicBool,
}

type SlackCheck = Box<dyn Fn() -> bool + Send + Sync>;

impl Slack {
    pub fn set_time_check(&self, check: impl Fn() -> bool + Send + Sync + 'static) {
        self.0.time.get_or_init(|| Box::new(check));
    }

    pub fn set_space_check(&self, check: impl Fn() -> bool + Send + Sync + 'static) {
        self.0.space.get_or_init(|| Box::new(check));
    }

    pub fn set_closing(&self, is_closing: bool) {
        self.0.is_closing.store(is_closing, Ordering::Relaxed);
    }

    pub fn check_not_closing(&self) -> Result<(), EngineError> {
        if self.0.is_closing.load(Ordering::Relaxed) {
            Err(EngineError::Closing)
        } else {
            Ok(())
        }
    }

    pub fn has_time(&self) -> bool {
        self.0.time.get().is_some_and(|check| check())
    }

    fn has_space(&self) -> bool {
        self.0.space.get().is_none_or(|check| check())
    }
}

/// Paces one flush or merge: syncs the unfinished table in small steps, pauses after each step, and yields
/// the CPU to other threads.
pub struct Pacer {
    unsynced_bytes: usize,
    /// When the current step started, or `None` if it has not.
    step_began: Option<Instant>,
    slack: Slack,
    turns: Turns,
}

impl Pacer {
    pub fn new(slack: &Slack) -> Self {
        Self {
            unsynced_bytes: 0,
            step_began: None,
            slack: slack.clone(),
            turns: Turns::default(),
        }
    }

    /// Accounts for an entry, and syncs and pauses if a step is complete. An error must fail the flush or
    /// merge, because the final sync of the table may not report it again.
    pub fn before_entry(&mut self, bytes: usize, table: &File) -> io::Result<()> {
        self.turns.yield_if_due();
        let began = *self.step_began.get_or_insert_with(Instant::now);
        self.unsynced_bytes += bytes;
        if self.unsynced_bytes < SYNC_STEP_BYTES {
            return Ok(());
        }

        table.sync_data()?;
        if !self.slack.has_space() {
            return Err(io::ErrorKind::StorageFull.into());
        }
        if self.slack.has_time() {
            thread::sleep((PAUSE_FACTOR * began.elapsed()).min(PAUSE_MAX));
        }

        self.unsynced_bytes = 0;
        self.step_began = None;
        Ok(())
    }
}

/// Open handles to replaced tables, so that when `lsm-tree` deletes them, they are unlinked but their space
/// is not freed yet.
pub struct ReplacedTables(Vec<File>);

impl ReplacedTables {
    pub fn open<'a>(paths: impl Iterator<Item = &'a Path>) -> Self {
        let files = paths.filter_map(|path| File::options().write(true).open(path).ok());
        let large = files.filter(|file| file.metadata().is_ok_and(|file| file.len() > FREE_STEP_BYTES));
        Self(large.take(REPLACED_TABLES_MAX).collect())
    }

    /// Frees the space in small steps. After an error, the rest of that table is freed all at once when its
    /// file is closed.
    pub fn free(self, slack: &Slack) {
        let deadline = Instant::now() + READERS_WAIT;
        for file in self.0 {
            if slack.check_not_closing().is_err() {
                break;
            }
            drop(shrink_if_deleted(&file, deadline));
        }
    }
}

/// Gradually truncates a deleted file. A file that is still linked at `deadline` is left intact, because a
/// reader needs it or another directory shares it.
fn shrink_if_deleted(file: &File, deadline: Instant) -> io::Result<()> {
    while file.metadata()?.nlink() > 0 {
        if Instant::now() >= deadline {
            return Ok(());
        }
        thread::sleep(Duration::from_millis(1));
    }

    for step in (0..file.metadata()?.len().div_ceil(FREE_STEP_BYTES)).rev() {
        let began = Instant::now();
        file.set_len(step * FREE_STEP_BYTES)?;
        thread::sleep(began.elapsed());
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::PathBuf;

    use super::*;
    use crate::database::lsm::tests::merge_flushes;
    use crate::database::lsm::{Caches, EngineError, Entry, Slice};

    #[test]
    fn only_unlinked_tables_are_shrunk() {
        let dir = tempfile::tempdir().expect("a directory");
        let bytes = 2 * FREE_STEP_BYTES + 1;
        let paths = ["deleted", "read", "shared"].map(|name| dir.path().join(name));
        let files = paths.each_ref().map(|path| File::create(path).expect("a file"));
        files
            .iter()
            .for_each(|file| file.set_len(bytes).expect("a length"));
        fs::hard_link(&paths[2], dir.path().join("link")).expect("a link");

        let replaced = ReplacedTables::open(paths.iter().map(PathBuf::as_path));
        [&paths[0], &paths[2]]
            .into_iter()
            .for_each(|path| fs::remove_file(path).expect("deleted"));
        replaced.free(&Slack::default());
        assert_eq!(
            files.map(|file| file.metadata().expect("a length").len()),
            [0, bytes, bytes]
        );
    }

    #[test]
    fn a_table_is_synced_after_each_step_and_a_failure_is_reported() {
        let unsyncable = File::open("/dev/null").expect("opened");
        let mut pacer = Pacer::new(&Slack::default());
        assert!(pacer.before_entry(SYNC_STEP_BYTES - 1, &unsyncable).is_ok());
        assert!(pacer.before_entry(1, &unsyncable).is_err());
    }

    #[test]
    fn flushes_and_merges_ask_for_slack_after_each_step() {
        let dir = tempfile::tempdir().expect("a directory");
        let caches = Caches::default();
        let tree = caches.create(dir.path()).expect("a tree");
        let (asked, questions) = std::sync::mpsc::channel();
        caches.slack.set_time_check(move || asked.send(()).is_ok());
        for sequence in 1..=2 {
            let value = Slice::from(vec![7; SYNC_STEP_BYTES / 2]);
            let entries = (0..6).map(|key| Ok(Entry::new(Slice::from([key]), sequence, Some(value.clone()))));
            tree.add(u64::MAX, entries).expect("flushed");
            assert_eq!(questions.try_iter().count(), 3);
        }
        merge_flushes(&tree).expect("merged");
        assert_eq!(questions.try_iter().count(), 3);
    }

    #[test]
    fn flushes_and_merges_stop_when_the_space_runs_out() {
        let dir = tempfile::tempdir().expect("a directory");
        let caches = Caches::default();
        let tree = caches.create(dir.path()).expect("a tree");
        let flush = |sequence| {
            let entry = Entry::new(
                Slice::from("key"),
                sequence,
                Some(Slice::from(vec![7; SYNC_STEP_BYTES])),
            );
            tree.add(u64::MAX, std::iter::once(Ok(entry)))
        };
        assert!(flush(1).is_ok() && flush(2).is_ok());
        caches.slack.set_space_check(|| false);

        assert!(matches!(flush(3), Err(EngineError::NoRoom)));
        assert!(matches!(merge_flushes(&tree), Err(EngineError::NoRoom)));
        assert_eq!(tree.last_sequence(), Some(2));
        assert_eq!(
            fs::read_dir(tree.table_folder()).expect("listed").count(),
            2,
            "no file is left behind"
        );
    }
}
