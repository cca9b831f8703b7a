//! The flight recorder, which records all of a node's inputs with their exact times, in bounded disk space. A
//! recorded boot (one run of the node's process) can be replayed to reproduce what the core did.
//!
//! The core is a function of its settings, its [`Boot`](cartwheel_core::Boot) (which includes the seed) and
//! the sequence of `(now, input)`, so those are what is recorded. Outputs are recorded only as one digest per
//! input. The [`Recorder`] runs in the node: it collects the inputs, and a dedicated thread writes them.
//! [`find`] and [`re_execute`] read recordings.
//!
//! An input is recorded before the core sees it, so one that causes a panic is included. The server task encodes
//! it immediately, which is cheaper than keeping it for the thread that compresses and writes.
//!
//! The recorder deletes its oldest files, because the latest events matter most after an incident. A boot that
//! has lost its beginning can be read but not replayed. There are no snapshots of the core, because every state
//! machine would need an encoding that changes with the code.
//!
//! Inputs say little without re-execution: results are outputs, and a storage completion does not name its key.
//! So the recorder also writes *summaries*, which pair each request with its result. It does so from the start,
//! so that the remaining files stay useful when the first one is deleted. By default it writes nothing else,
//! because inputs would keep deleted values on the disk, and a busy node outgrows its first file within minutes.
//!
//! # Format
//!
//! A recording is a directory of *segments* named `NNNNNN.rec`. The numbering continues across restarts. A
//! segment consists of the eight bytes [`MAGIC`](format::MAGIC), followed by *frames*. A frame consists of
//! the payload length (32 bits, little-endian), a crc32c and the LZ4-compressed payload.
//!
//! The first frame is the segment header. It identifies the node and the boot, and holds the number of the
//! first input. In the first segment of a boot, it also holds everything that was passed to the core at
//! startup. Every other frame holds the number of its first input, followed by entries: a relative time, the
//! digest of the outputs, and the input. Entries are encoded in protobuf, as in `cartwheel-wire`. Large
//! values that the segment already contains are replaced by their hashes (`repeated_values.rs`). An input
//! with large sets or maps, or many request IDs, is written as a [delta](cartwheel_wire::DeltaWriter) against
//! bases in the same segment.
//!
//! An entry also holds a [`Summary`] of each thing that its input completed. With [`Values::None`], or once
//! the boot can no longer be re-executed, entries have neither input nor digest, and most inputs get no entry
//! and no number.
//!
//! A torn or damaged frame does not prevent reading the others. However, later references to its values
//! cannot be resolved and stay hashes, and frames that need a base from it count as damaged. Gaps in the
//! input numbers show which inputs are missing.

mod digest;
mod entry;
pub mod format;
mod read;
mod recorder;
mod recording;
mod redact;
mod repeated_values;
mod replay;
mod ring;
mod summary;
mod writer;

pub use entry::{BootStart, Entries, Head, Origin, RecordedInput, Values};
pub use read::{Item, Segment, SegmentError};
pub use recorder::{Gauges, Limits, RecordOutcome, Recorder};
pub use recording::{BootRecording, FindError, RecordingSet, find};
pub use redact::redact;
pub use repeated_values::WrittenValues;
pub use replay::{Difference, Outcome, ReplayStep, re_execute};
pub use ring::{default_bytes_max, delete_all, delete_values};
pub use summary::{Summary, SummaryKind};
