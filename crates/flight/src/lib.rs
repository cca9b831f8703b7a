//! Implements the flight recorder. It records everything that happens to a node, with the exact times, in a limited
//! space on the disk. A recorded boot can be executed again, to show that the core does the same again.
//!
//! The core is a function of its settings, its [`Boot`](cartwheel_core::Boot) (which includes the seed), and the
//! sequence of `(now, input)`. So these are recorded. Of the outputs, only a digest is recorded after each input. The
//! [`Recorder`] is the part in the node: it collects the inputs, and a thread of its own writes them. [`find`] and
//! [`re_execute`] read the recordings.
//!
//! # The format
//!
//! A recording is a directory of *segments* with the names `NNNNNN.rec`. Their numbers continue over all starts of the
//! node. A segment consists of the eight bytes [`MAGIC`](format::MAGIC), followed by *frames*. A frame consists of the
//! length of its payload (32 bits, little-endian), a crc32c, and the payload, which is compressed with LZ4.
//!
//! The first frame is the head of the segment. It names the node and the boot, and contains the number of the first
//! input. In the first segment of a boot, it also contains everything that the core was given at the start. Each other
//! frame contains the number of its first input, followed by entries: the time since the head, the digest of the
//! outputs, and the input. Entries are encoded in protobuf, in the same way as in `cartwheel-wire`. Large values that the
//! segment already contains are replaced by their hashes (`repeated_values.rs`). An input with large sets or maps is an
//! [amendment](cartwheel_wire::AmendmentWriter), whose bases are in the same segment.
//!
//! A torn or damaged frame does not prevent reading the others; only the values in it remain hashes, and the frames
//! that need a base from it count as damaged. The numbers show which inputs are missing.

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
mod writer;

pub use entry::{BootStart, Entries, Head, Origin, RecordedInput, Values};
pub use read::{Item, Segment, SegmentError};
pub use recorder::{Gauges, Limits, RecordOutcome, Recorder};
pub use recording::{BootRecording, FindError, RecordingSet, find};
pub use redact::redact;
pub use repeated_values::WrittenValues;
pub use replay::{Difference, Outcome, ReplayStep, re_execute};
pub use ring::default_bytes_max;
