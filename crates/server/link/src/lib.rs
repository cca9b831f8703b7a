//! The link from one node to another, as a sans-IO state machine. Both the production node and the simulator
//! use it.
//!
//! A [`Sender`] queues messages, decides when to connect, and encodes the messages into an ordered byte
//! stream. A [`Receiver`] decodes the bytes of one connection back into messages. The driver moves the bytes
//! and supplies the current time.
//!
//! - **Small messages go first.** Large and background messages are split into chunks and share the remaining
//!   bandwidth.
//! - **Chunks queue here, not in the socket.** The driver keeps its [send buffer](UNSENT_BYTES_MAX) short, and
//!   congestion control is left to TCP.
//! - **Slow is not dead.** A connection is closed only if nothing is acknowledged within a timeout that grows
//!   with the observed round-trip time. While large messages are in transit, the link tells both nodes' cores
//!   which requests are waiting for them.
//!
//! Messages can be lost or reordered, which the core tolerates. See `docs/design/connections.md` for the
//! rationale.

pub mod frame;
mod lane;
mod receiver;
mod sender;

use std::time::Duration;

use cartwheel_wire::{BASES_BYTES_MAX, DecodeError};

pub use self::frame::FrameError;
pub use self::lane::{Priority, kind_of};
pub use self::receiver::{Received, Receiver};
pub use self::sender::{
    BACKOFF_MAX, BACKOFF_MIN, CONNECT_TIMEOUT, DropCause, Event, HANDSHAKE_TIMEOUT, MessageId, Sender,
};

/// The version of the peer protocol, which the handshake checks.
pub const VERSION: u32 = 4;

/// The unsent bytes at which the socket must block the driver, because small messages cannot overtake them.
pub const UNSENT_BYTES_MAX: u32 = 16 << 10;

/// The interval between reports that large messages are in transit. Must be well below the core's
/// `replica_timeout`.
const REPORT_INTERVAL: Duration = Duration::from_millis(50);

/// The limits of a link. Real nodes use the defaults.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Limits {
    /// The maximum number of queued messages.
    pub messages_max: usize,
    /// The maximum total size of the queued values, excluding the largest message.
    pub bytes_max: u64,
    /// The size above which a message is split into chunks.
    pub small_bytes_max: u64,
    /// The memory limit for delta bases. Must not exceed the default.
    pub bases_bytes_max: u64,
    /// A planted bug: counts the versions of a large set or map as if they shared no memory.
    pub charges_whole_values: bool,
    /// A planted bug: sends neither chunks nor probes, so no small message can overtake a large one.
    pub sends_whole_messages: bool,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            messages_max: 10_000,
            bytes_max: 128 << 20,
            small_bytes_max: 16 << 10,
            bases_bytes_max: BASES_BYTES_MAX,
            charges_whole_values: false,
            sends_whole_messages: false,
        }
    }
}

/// An error that requires closing the connection, because the rest of its stream cannot be trusted.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum LinkError {
    /// An invalid frame.
    #[error(transparent)]
    Frame(#[from] FrameError),
    /// A valid frame with invalid content, or out of sequence.
    #[error("the peer violated the protocol: {0}")]
    Protocol(&'static str),
    /// The two ends disagree about the delta bases. Reconnecting fixes that, because the sender then starts
    /// with full values.
    #[error(transparent)]
    NoBase(DecodeError),
}
