//! Implements the journal of the store. It keeps batches of bytes safe from every failure that a correct disk may have.
//!
//! [`Journal`] writes and reads the batches. It accesses its files through the trait [`Files`]. The store implements this trait with a
//! directory, the simulator with simulated disks, and [`simulated_disk`] with a directory in memory that can lose power.
//!
//! # Files
//!
//! | file | content |
//! |---|---|
//! | `1.wal`, `2.wal`, ... | segments: batches in the order of their sequence numbers |
//! | `segments` | the numbers of the oldest and the newest segment that must exist |
//! | `spare` | a segment that is not needed any more; a new segment will overwrite it |
//! | `next`, `segments.new` | files that are being written; they take effect when they are renamed |
//!
//! A segment has two pages with the same header (`SegmentHeader`), followed by frames, one for each batch. Each frame begins on a new page,
//! so a torn write of the next frame cannot damage it. All numbers are little-endian.
//!
//! # The difference between damage and a torn write
//!
//! After a power cut, the last batch may be incomplete. The journal drops it, because nobody was told that it is durable. In contrast, a
//! batch that was synced and cannot be read any more is a loss, and the store must know about it ([`DamageReport`]). These rules
//! distinguish the two cases (compare "Protocol-Aware Recovery for Consensus-Based Storage", FAST 2018):
//!
//! - Sequence numbers have no gaps, and a frame is written only after the previous one was synced. So each frame proves that all batches
//!   before it were synced, even if the frame itself is damaged.
//! - After each sync, the journal writes an empty frame, a *seal*, behind the last batch. The next batch overwrites it. The seal is not
//!   synced: it only has to reach the disk before the disk damages the last batch.
//! - Each frame has its header twice, before and behind the payload. So one flipped bit cannot hide that there was a batch.
//! - Every `SYNCED_EVERY` batches, the journal updates the second segment header with the last synced batch. This reveals a file that has
//!   lost its end.
//! - The file `segments` reveals missing segments.
//! - When the store has handled a loss, the header of a new segment names it. Any other loss is reported, even in the same segment.
//!
//! One case remains: the very last batch is damaged after it was synced, but before its seal has reached the disk. The journal reports this
//! as a torn write ([`DamageReport::torn`]). Only other nodes that remember the batch can detect the loss.
//!
//! # Bytes that the journal does not accept as batches
//!
//! - A segment voids all batches in earlier segments from its own first sequence number on. These are the remains of a failed write or
//!   sync.
//! - All checksums start from the segment's salt. So the journal does not accept frames from an earlier use of the file, or from a value
//!   that contains a copy of a journal.
#![no_std]

extern crate alloc;

mod files;
mod format;
mod journal;
mod read;
mod segments;
pub mod simulated_disk;

pub use files::{FileError, Files};
pub use journal::Journal;
pub use read::DamageReport;
