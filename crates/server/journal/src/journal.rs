//! Writing batches, and starting and retiring segments.

use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::mem;

use crate::files::{FileError, Files};
use crate::format::{FRAMES_BEGIN, Frame, PAGE_BYTES, SegmentHeader, seal};
use crate::read::{DamageReport, Replay, replay};
use crate::segments::{self, Span, name};

/// The number of batches between updates of the second segment header.
pub const SYNCED_EVERY: u64 = 64;

/// The file of a retired segment, which a new segment will overwrite.
const SPARE: &str = "spare";
/// The file of a new segment, until it is complete.
const NEXT: &str = "next";

/// A durable, ordered sequence of batches.
///
/// [`write`](Self::write) writes a batch, and [`sync`](Self::sync) makes it durable. Each batch must be
/// synced before the next is written. Once the batches in the current segments are also stored elsewhere,
/// [`rotate`](Self::rotate) and [`retire`](Self::retire) free those segments.
///
/// An opened journal writes nothing until [`begin`](Self::begin), so it can be opened on a full disk.
///
/// If a batch cannot be written to either the current segment or a new one, the state of the disk is unknown,
/// and every operation fails until the journal is reopened.
#[derive(Clone, Debug)]
pub struct Journal<F> {
    files: F,
    state: State,
    /// The number of the current segment, which receives new batches.
    segment: u64,
    /// The file name of the current segment. Empty until this run has started a segment.
    file_name: String,
    header: SegmentHeader,
    /// The oldest segment that is still needed.
    oldest: u64,
    /// The sequence number of the next batch.
    next: u64,
    /// The offset in the current segment at which the next batch will be written.
    position: u64,
    /// The last batch that was written.
    frame: Frame,
    /// The number of bytes that were written to earlier segments since the last rotation.
    earlier_bytes: u64,
    /// Everything that was missing when the journal was opened, including known losses.
    losses: DamageReport,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    /// Nothing has been written since the journal was opened. If `rewrites_last` is set, `frame` holds the
    /// last batch, which may exist only in the page cache and must be rewritten.
    Opened { rewrites_last: bool },
    /// Everything is durable.
    Synced,
    /// The last batch is not durable yet.
    Written,
    /// The state of the disk is unknown, and the journal must be reopened.
    Failed,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum SegmentStart {
    Empty,
    /// The segment is empty, and its header lists the losses in earlier segments that the store has
    /// acknowledged.
    LossesKnown,
    /// The segment starts with the batch in `frame`, which has this sequence number.
    Frame(u64),
}

impl<F: Files> Journal<F> {
    /// Creates a journal in an empty directory. `first` is the sequence number of its first batch. `salt`
    /// should be a random number, or at least one that was not used recently.
    pub fn create(files: F, first: u64, salt: u32) -> Result<Self, FileError> {
        let mut journal = Self::new(files, first, salt);
        journal.begin()?;
        Ok(journal)
    }

    /// Opens the journal in a directory, and passes every readable batch and its sequence number to `take`.
    /// Batches up to `checkpoint` are also stored elsewhere, so the next batch always gets a higher number.
    ///
    /// A [loss](DamageReport::is_loss) is reported on every start until the caller calls
    /// [`acknowledge_losses`](Self::acknowledge_losses).
    pub fn open(
        files: F,
        checkpoint: u64,
        salt: u32,
        take: impl FnMut(u64, &[u8]),
    ) -> Result<(Self, DamageReport), FileError> {
        let Replay {
            mut report,
            known_losses,
            next,
            last,
            newest,
            oldest,
            bytes,
        } = replay(&files, take)?;

        if newest == 0 {
            // A journal has at least one segment, so this one was lost.
            report.lost_segments.push(1);
        }
        let newest = newest.max(1);
        // The checkpoint proves that the journal once had more batches than could be replayed.
        if next <= checkpoint {
            report.damaged.push((next, checkpoint));
        }

        let mut journal = Self::new(files, next.max(checkpoint + 1), salt);
        journal.segment = newest;
        journal.oldest = oldest.min(newest);
        journal.earlier_bytes = bytes;

        // The last batch may be only in the page cache, which matters unless the checkpoint covers it.
        if next > checkpoint + 1
            && let Some(last) = last
        {
            journal.state = State::Opened { rewrites_last: true };
            journal.frame.fill(|payload| payload.extend_from_slice(&last));
        }

        journal.losses = report.clone();
        Ok((journal, report.without(&known_losses)))
    }

    fn new(files: F, next: u64, salt: u32) -> Self {
        Self {
            files,
            state: State::Opened { rewrites_last: false },
            segment: 0,
            file_name: String::new(),
            header: SegmentHeader {
                first: next,
                synced: next - 1,
                salt,
                known_losses: None,
            },
            oldest: 1,
            next,
            position: FRAMES_BEGIN as u64,
            frame: Frame::default(),
            earlier_bytes: 0,
            losses: DamageReport::default(),
        }
    }

    /// Starts this run's first segment, if it has none yet. Afterwards, every batch that was replayed is
    /// durable. On [`NoRoom`](FileError::NoRoom), nothing has changed and the caller can retry.
    pub fn begin(&mut self) -> Result<(), FileError> {
        match self.state {
            State::Opened { rewrites_last: true } => self.start_segment(SegmentStart::Frame(self.next - 1)),
            State::Opened { rewrites_last: false } => self.start_segment(SegmentStart::Empty),
            State::Synced | State::Written => Ok(()),
            State::Failed => Err(failure()),
        }
    }

    /// Writes the bytes that `fill` appends as one batch, and returns its sequence number. The batch must not
    /// be empty, and the previous one must have been synced. On [`NoRoom`](FileError::NoRoom), the caller can
    /// retry.
    pub fn write(&mut self, fill: impl FnOnce(&mut Vec<u8>)) -> Result<u64, FileError> {
        self.begin()?;
        assert_eq!(
            self.state,
            State::Synced,
            "a batch must be synced before the next is written"
        );

        self.frame.fill(fill);
        let sequence = self.next;
        match self.write_frame(sequence) {
            Ok(()) => self.state = State::Written,
            // The next batch overwrites the partial write.
            Err(FileError::NoRoom) => return Err(FileError::NoRoom),
            Err(_) => self.save_frame(sequence)?,
        }
        self.next = sequence + 1;
        Ok(sequence)
    }

    fn write_frame(&mut self, sequence: u64) -> Result<(), FileError> {
        // Replay detects a truncated file by the progress that the second header records.
        if sequence.is_multiple_of(SYNCED_EVERY) {
            self.header.synced = sequence - 1;
            self.files
                .write(&self.file_name, PAGE_BYTES as u64, &self.header.page())?;
        }

        self.frame.write(
            &mut self.files,
            (&self.file_name, self.position),
            sequence,
            self.header.salt,
        )
    }

    /// Makes the last batch durable.
    ///
    /// After a failed sync, the OS may treat data as written although it never reached the disk. The journal
    /// therefore abandons the file and rewrites the batch, which is still in memory, to a new one.
    pub fn sync(&mut self) -> Result<(), FileError> {
        match self.state {
            State::Written => {}
            State::Failed => return Err(failure()),
            // The last batch may be only in the page cache.
            State::Opened { rewrites_last: true } => return self.begin(),
            State::Opened { rewrites_last: false } | State::Synced => return Ok(()),
        }

        if self.files.sync(&self.file_name).is_err() {
            return self.save_frame(self.next - 1);
        }
        self.state = State::Synced;
        self.position += self.frame.len();

        let seal = seal(self.next, self.header.salt);
        // Errors are ignored: the seal only matters if the disk later corrupts the last batch.
        drop(
            self.files
                .write_page(&self.file_name, self.position, &seal, &seal),
        );
        Ok(())
    }

    /// Starts a new segment and returns the number of the old one. Once the batches in that segment and all
    /// earlier ones are also stored elsewhere, the caller can [retire](Self::retire) them. The last batch
    /// must have been synced. On [`NoRoom`](FileError::NoRoom), nothing has changed.
    pub fn rotate(&mut self) -> Result<u64, FileError> {
        self.begin()?;
        assert_eq!(
            self.state,
            State::Synced,
            "a batch must be synced before a new segment starts"
        );

        let old = self.segment;
        self.start_segment(SegmentStart::Empty)?;
        self.earlier_bytes = 0;
        Ok(old)
    }

    /// Records that the store has handled the reported losses, so that later starts do not report them. The
    /// last batch must have been synced.
    pub fn acknowledge_losses(&mut self) -> Result<(), FileError> {
        self.begin()?;
        assert_eq!(
            self.state,
            State::Synced,
            "a batch must be synced before a new segment starts"
        );
        self.start_segment(SegmentStart::LossesKnown)
    }

    /// Frees the segments up to and including `through`, which must precede the current one. All their
    /// batches must be stored elsewhere. One file is kept as a spare for a later segment to overwrite: its
    /// blocks are already allocated, so syncing it writes no metadata.
    pub fn retire(&mut self, through: u64) -> Result<(), FileError> {
        assert!(through < self.segment, "the current segment cannot be retired");

        // The new range is published before any file is renamed, because all segments in the published range
        // must exist.
        let span = Span {
            oldest: through + 1,
            newest: self.segment,
        };
        span.write_new(&mut self.files)?;
        segments::publish(&mut self.files)?;
        self.oldest = span.oldest;

        // Each rename replaces the previous spare file, so one remains.
        for segment in segments::list(&self.files)? {
            if segment <= through {
                self.files.rename(&name(segment), SPARE)?;
            }
        }
        Ok(())
    }

    /// Deletes the spare file, if there is one, to free disk space.
    pub fn remove_spare(&mut self) -> Result<(), FileError> {
        if self.has_spare()? {
            self.files.remove(SPARE)?;
        }
        Ok(())
    }

    fn has_spare(&self) -> Result<bool, FileError> {
        Ok(self.files.list()?.iter().any(|name| name == SPARE))
    }

    /// Returns `false` if a power cut could lose the last batch. That is possible even before
    /// [`begin`](Self::begin) has succeeded, because the batch may come from a process that was killed before
    /// it synced.
    pub fn is_durable(&self) -> bool {
        matches!(self.state, State::Synced | State::Opened { rewrites_last: false })
    }

    /// Returns the number of bytes that the next start would replay, across all segments that cannot be
    /// retired yet.
    pub fn bytes(&self) -> u64 {
        self.earlier_bytes + self.position
    }

    pub fn last_sequence(&self) -> u64 {
        self.next - 1
    }

    pub fn files(&self) -> &F {
        &self.files
    }

    /// Lets a simulator inject disk faults while the journal is in use.
    pub fn files_mut(&mut self) -> &mut F {
        &mut self.files
    }

    /// Abandons the failed file and writes the batch in `frame` to a new segment. If that also fails, the
    /// batch may or may not be on disk, so the error is never [`NoRoom`](FileError::NoRoom).
    fn save_frame(&mut self, sequence: u64) -> Result<(), FileError> {
        if let Err(error) = self.start_segment(SegmentStart::Frame(sequence)) {
            self.state = State::Failed;
            return Err(FileError::Failed(error.to_string()));
        }
        Ok(())
    }

    /// Durably creates the next segment, and makes it the current one.
    fn start_segment(&mut self, start: SegmentStart) -> Result<(), FileError> {
        let (first, has_frame) = match start {
            SegmentStart::Empty | SegmentStart::LossesKnown => (self.next, false),
            SegmentStart::Frame(sequence) => (sequence, true),
        };
        // A new salt invalidates the frames that are left in a reused file.
        let salt = self.header.salt.wrapping_mul(0x915f_77f5).wrapping_add(1);
        let known_losses = (start == SegmentStart::LossesKnown).then(|| self.losses.clone());
        let header = SegmentHeader {
            first,
            synced: first - 1,
            salt,
            known_losses,
        };

        let segment = self.segment + 1;
        if let Err(error) = self.prepare_segment(segment, &header, has_frame) {
            if error != FileError::NoRoom {
                // The sync of this file may have failed, so it must never be used again.
                drop(self.files.remove(NEXT));
            }
            return Err(error);
        }

        // The file gets its segment name last, because a reused file with its old header could be mistaken
        // for an old segment. After the rename, the new segment invalidates the previous segment's batches
        // from `first` on, so any later error is fatal.
        let before = mem::replace(&mut self.state, State::Failed);
        let file_name = name(segment);
        let named = self.files.rename(NEXT, &file_name);
        if named == Err(FileError::NoRoom) {
            self.state = before;
        }
        named?;
        self.files.sync_directory()?;
        segments::publish(&mut self.files)?;

        self.earlier_bytes += self.position;
        self.position = FRAMES_BEGIN as u64 + if has_frame { self.frame.len() } else { 0 };
        self.segment = segment;
        self.file_name = file_name;
        self.header = header;
        self.state = State::Synced;
        Ok(())
    }

    /// Writes a new segment and the span that includes it, both under temporary names.
    fn prepare_segment(
        &mut self,
        segment: u64,
        header: &SegmentHeader,
        has_frame: bool,
    ) -> Result<(), FileError> {
        if self.has_spare()? {
            self.files.rename(SPARE, NEXT)?;
        }

        self.files.write(NEXT, 0, [header.page(); 2].as_flattened())?;
        if has_frame {
            self.frame.write(
                &mut self.files,
                (NEXT, FRAMES_BEGIN as u64),
                header.first,
                header.salt,
            )?;
        }

        self.files.sync(NEXT)?;
        // Without this sync, a power cut could undo the rename that made this file the spare, yet keep the
        // renames that follow.
        self.files.sync_directory()?;

        let span = Span {
            oldest: self.oldest.min(segment),
            newest: segment,
        };
        span.write_new(&mut self.files)
    }
}

fn failure() -> FileError {
    FileError::Failed("the journal has failed: its directory must be reopened".into())
}
