//! The store's write-ahead journal. It protects batches of bytes from every failure that a correct disk may
//! have.
//!
//! [`Journal`] writes and reads the batches, and does all I/O through the [`Files`] trait. The store
//! implements that trait with a real directory, the simulator with simulated disks, and [`simulated_disk`]
//! with an in-memory directory that can lose power.
//!
//! # Files
//!
//! | file | content |
//! |---|---|
//! | `1.wal`, `2.wal`, ... | segments: batches in the order of their sequence numbers |
//! | `segments` | the numbers of the oldest and the newest segment that must exist |
//! | `spare` | a retired segment, which a new segment will overwrite |
//! | `next`, `segments.new` | files that are being written; they take effect when they are renamed |
//!
//! A segment starts with two pages holding the same header (`SegmentHeader`), followed by one frame per
//! batch. Every frame starts on a new page, so a torn write of the next frame cannot damage it. All numbers
//! are little-endian.
//!
//! # Telling corruption from a torn write
//!
//! After a power cut, the last batch may be incomplete. The journal drops it, since it was never acknowledged
//! as durable. A batch that was synced but has become unreadable, on the other hand, is a loss that the store
//! must be told about ([`DamageReport`]). The following rules distinguish the two cases (see "Protocol-Aware
//! Recovery for Consensus-Based Storage", FAST 2018):
//!
//! - Sequence numbers have no gaps, and a frame is written only after the previous one was synced. Each frame
//!   therefore proves that all earlier batches were synced, even if the frame itself is damaged.
//! - After each sync, the journal writes an empty frame, a *seal*, after the last batch. The next batch
//!   overwrites it. The seal is not synced: it only has to reach the disk before the disk corrupts the last
//!   batch.
//! - Each frame stores its header twice, before and after the payload, so a single flipped bit cannot hide a
//!   batch's existence.
//! - Every `SYNCED_EVERY` batches, the journal records the last synced batch in the second segment header.
//!   This reveals a truncated file.
//! - The `segments` file reveals missing segments.
//! - Once the store has handled a loss, the header of a new segment records it. Any other loss is still
//!   reported, even in the same segment.
//!
//! One case remains: the very last batch is corrupted after it was synced but before its seal reaches the
//! disk. The journal reports this as a torn write ([`DamageReport::torn`]), and only other nodes that
//! remember the batch can detect the loss.
//!
//! # Stale frames
//!
//! - A segment invalidates all batches in earlier segments from its own first sequence number on. Those are
//!   left over from a failed write or sync.
//! - All checksums are seeded with the segment's salt, so the journal ignores frames from an earlier use of
//!   the file, and frames inside a value that contains a copy of a journal.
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
