//! The recent updates of a simulated disk, stored in the production journal on a directory that can lose
//! power.
//!
//! A journal batch contains only the numbers of its updates. This module keeps the updates themselves, each
//! with the record that it replaced, so that it can undo those that a restart does not find. Older updates
//! count as flushed to tables.
//!
//! Each update is first applied, then written, then synced. Suppose that updates 1 to 9 are applied, 1 to 7
//! written, and 1 to 4 synced. A power cut keeps 1 to 4, loses 8 and 9, and may keep the batch of 5 to 7.

use std::cell::OnceCell;
use std::collections::{BTreeSet, VecDeque};

use cartwheel_core::storage::Ticket;
use cartwheel_core::version::Value;
use cartwheel_core::{Key, Record};
use cartwheel_journal::simulated_disk::{Directory, PowerCut};
use cartwheel_journal::{DamageReport, FileError, Files, Journal};
use cartwheel_wire::{encode_record, encode_record_delta};
use xxhash_rust::xxh3::xxh3_64;

use super::batches::{Batch, WrittenBatches};
use crate::streams::Draws;

/// The number of journal batches after which their updates are flushed to tables.
const BATCHES_MAX: u64 = 16;

const PAGE_BYTES: usize = 4096;

/// An update of one record, with everything that is needed to undo it.
#[derive(Clone, Debug)]
pub struct LoggedUpdate {
    pub number: u64,
    pub ticket: Ticket,
    pub key: Key,
    pub before: Option<Record>,
    pub after: Option<Record>,
    pub was_damaged: bool,
    /// Whether a real journal could store this update as a delta, which is lost if the key's previous update
    /// is.
    pub is_delta: bool,
}

/// The journal, and the updates that are not in tables yet.
#[derive(Clone, Debug)]
pub struct Log {
    /// Created lazily, because most copies of a disk never need it.
    journal: OnceCell<Journal<Directory>>,
    /// The updates that are not in tables yet, in order, excluding those of wiped keys.
    recent: VecDeque<LoggedUpdate>,
    /// The number of the last applied update, and its ticket.
    applied: u64,
    applied_ticket: Ticket,
    /// The number of the last update in the journal.
    written: u64,
    /// The number of the last update that is durable, according to the disk.
    synced: u64,
    /// The ticket of the last update in the journal.
    written_ticket: Ticket,
    /// How much of the journal is in tables.
    in_tables: Position,
    flushing: Option<Flush>,
    /// The number of times that the journal has been reopened, from which its salt is derived.
    opens: u32,
    batches: WrittenBatches,
    /// The last update before the final batch, if a restart found that batch in the journal and has not
    /// rewritten it yet. Until then, the node cannot know whether the batch is durable.
    before_doubtful_batch: Option<u64>,
    is_full: bool,
    /// Whether syncs report success without doing anything.
    is_lying: bool,
}

/// The end of a batch: its sequence number, and the number of its last update.
#[derive(Clone, Copy, Debug)]
struct Position {
    batch: u64,
    update: u64,
}

/// A flush to tables that is in progress.
#[derive(Clone, Copy, Debug)]
struct Flush {
    /// The last segment that the flush covers.
    segment: u64,
    through: Position,
}

/// What a restart found in the journal.
#[derive(Debug)]
pub struct JournalContents {
    pub updates: BTreeSet<u64>,
    pub damage: DamageReport,
    /// An error if the batches or the report do not match what was written and damaged.
    pub replay: Result<(), String>,
}

impl Log {
    /// Creates an empty journal for a disk that has applied `applied` updates. All of them are in tables.
    pub fn new(applied: u64) -> Self {
        Self {
            journal: OnceCell::new(),
            recent: VecDeque::new(),
            applied,
            written: applied,
            synced: applied,
            applied_ticket: Ticket(0),
            written_ticket: Ticket(0),
            in_tables: Position {
                batch: 0,
                update: applied,
            },
            flushing: None,
            opens: 0,
            batches: WrittenBatches::default(),
            before_doubtful_batch: None,
            is_full: false,
            is_lying: false,
        }
    }

    fn journal(&self) -> &Journal<Directory> {
        self.journal
            .get_or_init(|| Journal::create(Directory::default(), 1, 0).expect("an empty folder has room"))
    }

    fn journal_mut(&mut self) -> &mut Journal<Directory> {
        self.journal();
        self.journal.get_mut().expect("the journal was just created")
    }

    /// Adds an applied `update`, and assigns it the next number.
    pub fn add(&mut self, update: LoggedUpdate) {
        self.applied += 1;
        self.applied_ticket = update.ticket;
        self.recent.push_back(LoggedUpdate {
            number: self.applied,
            ..update
        });
    }

    pub fn ends_with_delta(&self) -> bool {
        self.recent.back().is_some_and(|update| update.is_delta)
    }

    /// Returns the size of the last update in a real journal, if it has changed a record with a data type.
    pub fn last_data_type_bytes(&self) -> Option<u64> {
        let LoggedUpdate { before, after, .. } = self.recent.back()?;
        let record = after.as_ref()?;
        let mut values = record.siblings.versions().iter().map(|version| &version.value);
        if !values.any(|value| matches!(value, Value::DataType(_))) || before == after {
            return None;
        }

        let bytes = match before
            .as_ref()
            .and_then(|before| encode_record_delta(before, record))
        {
            Some(delta) => delta.len(),
            None => encode_record(record).ok()?.len(),
        };
        Some(bytes as u64)
    }

    /// Records that a fault has damaged the journal's files.
    pub fn note_damage(&mut self) {
        self.batches.is_damaged = true;
    }

    pub fn next_number(&self) -> u64 {
        self.applied + 1
    }

    /// Forgets the updates of `key` after a fault has wiped it, so that a power cut does not restore an older
    /// state. The node is still notified when these updates are synced.
    pub fn forget(&mut self, key: &Key) {
        self.recent.retain(|update| update.key != *key);
    }

    /// Returns the number of the last update that was written, synced or not.
    pub fn written(&self) -> u64 {
        self.written
    }

    /// Returns the number of the last update that the node knows to be durable.
    pub fn known_synced(&self) -> u64 {
        self.before_doubtful_batch.unwrap_or(self.synced)
    }

    /// Returns the number of the last update that is durable, according to the disk.
    pub fn synced(&self) -> u64 {
        self.synced
    }

    /// Returns the updates that are not in tables yet.
    pub fn recent(&self) -> impl Iterator<Item = &LoggedUpdate> {
        self.recent.iter()
    }

    /// Returns the updates that are not durable, according to the disk.
    pub fn unsynced(&self) -> impl DoubleEndedIterator<Item = &LoggedUpdate> {
        self.recent.range(self.first_after(self.synced)..)
    }

    /// Returns the index in `recent` of the first update after `number`. It is usually near the end.
    fn first_after(&self, number: u64) -> usize {
        self.recent
            .iter()
            .rposition(|update| update.number <= number)
            .map_or(0, |index| index + 1)
    }

    /// Starts writing after a restart, and rewrites the last batch if it may be only in the page cache. Does
    /// nothing if the disk is full.
    pub fn begin(&mut self) -> Result<(), FileError> {
        match self.journal_mut().begin() {
            Ok(()) => {
                if self.before_doubtful_batch.is_some() {
                    self.before_doubtful_batch = None;
                    self.synced = self.written;
                    self.batches.synced = self.journal().last_sequence();
                }
                Ok(())
            }
            Err(FileError::NoRoom) => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// Writes all updates since the last batch, repeating each one's number to fill `update_bytes`. Returns
    /// `false` if a sync is in progress, nothing is new, or the disk is full.
    pub fn write(&mut self, update_bytes: usize) -> Result<bool, FileError> {
        self.begin()?;
        let is_syncing = self.written != self.synced;
        if self.before_doubtful_batch.is_some() || is_syncing || self.applied == self.written {
            return Ok(false);
        }

        // `recent` lacks the updates of wiped keys, so the batch could be empty, and the journal treats an
        // empty frame as a seal. The number of the last update is therefore written even if it was wiped.
        let is_last_wiped = self
            .recent
            .back()
            .is_none_or(|update| update.number < self.applied);
        let new = self.first_after(self.written);
        let numbers = self
            .recent
            .range(new..)
            .map(|update| update.number)
            .chain(is_last_wiped.then_some(self.applied));

        let journal = self.journal.get_mut().expect("`begin` has created the journal");
        let mut hash = 0;
        let fill = |frame: &mut Vec<u8>| {
            let begin = frame.len();
            for number in numbers {
                for _ in 0..update_bytes / size_of::<u64>() {
                    frame.extend(number.to_le_bytes());
                }
            }
            hash = xxh3_64(&frame[begin..]);
        };
        let sequence = match journal.write(fill) {
            Ok(sequence) => sequence,
            Err(FileError::NoRoom) => return Ok(false),
            Err(error) => return Err(error),
        };

        self.batches.push(Batch { sequence, hash });
        self.written = self.applied;
        self.written_ticket = self.applied_ticket;
        Ok(true)
    }

    /// Syncs the last batch, and returns its last ticket. If `fails` is set, the journal has to rewrite the
    /// batch.
    pub fn sync(&mut self, fails: bool) -> Result<Option<Ticket>, FileError> {
        if self.written == self.synced {
            return Ok(None);
        }

        if fails {
            self.journal_mut().files_mut().fail_sync_after(0);
        }
        self.journal_mut().sync()?;

        self.synced = self.written;
        self.batches.synced = self.journal().last_sequence();
        self.flush_if_needed();
        Ok(Some(self.written_ticket))
    }

    /// Flushes updates to tables once the journal has enough batches. A later call removes the old segments.
    fn flush_if_needed(&mut self) {
        if let Some(Flush { segment, .. }) = self.flushing {
            self.finish_flush();

            // This fails on a full disk. The segments then remain, and the next call retries.
            if self.journal_mut().retire(segment).is_ok() {
                self.flushing = None;
            }
        } else if !self.is_lying && self.journal().last_sequence() >= self.in_tables.batch + BATCHES_MAX {
            let through = Position {
                batch: self.journal().last_sequence(),
                update: self.synced,
            };
            if let Ok(segment) = self.journal_mut().rotate() {
                self.flushing = Some(Flush { segment, through });
            }
        }
    }

    /// Moves the checkpoint to the end of the flush in progress, if there is one.
    pub fn finish_flush(&mut self) {
        let Some(Flush { through, .. }) = self.flushing else {
            return;
        };

        self.in_tables = through;
        self.batches.forget_through(through.batch);
        let in_tables = self
            .recent
            .partition_point(|recent| recent.number <= through.update);
        self.recent.drain(..in_tables);
    }

    pub fn is_full(&self) -> bool {
        self.is_full
    }

    pub fn set_full(&mut self, is_full: bool) {
        self.is_full = is_full;
        let files = self.journal_mut().files_mut();
        let bytes = files.bytes();
        files.limit(is_full.then_some(bytes));
    }

    pub fn set_lying(&mut self, is_lying: bool) {
        self.is_lying = is_lying;
        self.journal_mut().files_mut().set_ignores_syncs(is_lying);
    }

    pub fn files_mut(&mut self) -> &mut Directory {
        self.journal_mut().files_mut()
    }

    pub fn lose_segment(&mut self, draws: &mut Draws) {
        let names = segments(self.journal().files());
        if let Some(name) = names.get(draws.index(names.len())) {
            let files = self.journal_mut().files_mut();
            files
                .remove(name)
                .and_then(|()| files.sync_directory())
                .expect("the file to remove exists");
        }
    }

    /// Returns the directory as a power cut would leave it. A disk with lying syncs keeps a random prefix of
    /// the unsynced changes. Other disks can lose any of them, fully or partly.
    pub fn after_power_cut(&self, draws: &mut Draws) -> Directory {
        let files = self.journal().files();
        let cut = if self.is_lying {
            PowerCut::First(draws.index(files.unsynced() + 1))
        } else {
            PowerCut::draw(files.unsynced(), |count| draws.index(count))
        };
        files.after_power_cut(cut)
    }

    /// Returns the directory as a clean stop would leave it.
    pub fn directory(&self) -> Directory {
        self.journal().files().clone()
    }

    /// Opens the journal in `directory`, as a restart does. Updates after `synced_max` may be only in the
    /// page cache.
    ///
    /// Returns the recent updates and the journal's contents. The caller must undo the updates that are
    /// missing from the journal, and [keep](Self::keep) the others.
    pub fn open(
        &mut self,
        directory: Directory,
        synced_max: u64,
    ) -> (VecDeque<LoggedUpdate>, JournalContents) {
        self.opens += 1;
        let salt = self.opens.wrapping_mul(0x9e37_79b9);

        let in_tables = self.in_tables;
        let mut updates = BTreeSet::new();
        let mut before_last_batch = in_tables.update;
        let mut replayed = Vec::new();
        let (journal, damage) = Journal::open(directory, in_tables.batch, salt, |sequence, payload| {
            if sequence > in_tables.batch {
                replayed.push(Batch {
                    sequence,
                    hash: xxh3_64(payload),
                });
            }
            // `write` repeats each number to pad the batch.
            let numbers = payload
                .as_chunks()
                .0
                .chunk_by(PartialEq::eq)
                .map(|same| u64::from_le_bytes(same[0]));
            before_last_batch = in_tables.update.max(updates.last().copied().unwrap_or(0));
            updates.extend(numbers);
        })
        .expect("files in memory can be read");
        let mut replay = self.batches.check_replay(&replayed, &damage);

        let last_update = in_tables.update.max(updates.last().copied().unwrap_or(0));
        self.continue_after(journal, last_update);
        self.before_doubtful_batch = None;
        if !self.journal().is_durable() {
            self.before_doubtful_batch = Some(before_last_batch);
            self.synced = self.applied.min(synced_max);
        } else if last_update > synced_max {
            replay = Err("the journal takes a batch for durable that was never synced".into());
        }

        // If the disk is full, the acknowledgement fails, and the next restart reports the loss again.
        self.batches.is_damaged = false;
        if damage.is_loss() {
            self.batches.is_damaged = self.journal_mut().acknowledge_losses().is_err();
        }

        let contents = JournalContents {
            updates,
            damage,
            replay,
        };
        (std::mem::take(&mut self.recent), contents)
    }

    fn continue_after(&mut self, journal: Journal<Directory>, last_update: u64) {
        self.batches.synced = self.batches.synced.min(journal.last_sequence());
        self.journal = OnceCell::from(journal);
        self.applied = last_update;
        self.written = last_update;
        self.synced = last_update;
        self.flushing = None;
        self.set_full(self.is_full);
        self.set_lying(self.is_lying);
    }

    /// Keeps an update that [`open`](Self::open) returned and that is in the journal.
    pub fn keep(&mut self, update: LoggedUpdate) {
        self.recent.push_back(update);
    }
}

/// Damages a random page of the segments: flips a bit in its first bytes, or overwrites the page with zeros.
pub fn damage_page(files: &mut Directory, draws: &mut Draws) {
    let names = segments(files);
    let size = |name: &String| {
        files
            .read(name, 0..u64::MAX)
            .map_or(0, |bytes| bytes.len() as u64)
    };
    let sizes: Vec<u64> = names.iter().map(size).collect();
    let Some(chosen) = draws.weighted(sizes.into_iter()) else {
        return;
    };

    files.damage(&names[chosen], |bytes| {
        let page = draws.index(bytes.len() / PAGE_BYTES) * PAGE_BYTES;
        // A power cut can leave a new segment shorter than a page.
        let Some(page) = bytes.get_mut(page..page + PAGE_BYTES) else {
            return;
        };
        if draws.below(2) == 0 {
            page.fill(0);
        } else {
            page[draws.index(64)] ^= 1 << draws.below(8);
        }
    });
}

fn segments(files: &Directory) -> Vec<String> {
    let mut names = files.list().unwrap_or_default();
    names.retain(|name| name.ends_with(".wal"));
    names
}
