//! The link from one node to another, as a state machine without I/O. The production node and the simulator both run it.
//!
//! A [`Sender`] queues messages, decides when to connect, and turns the messages into the bytes of an ordered stream. A [`Receiver`]
//! turns the bytes of one connection back into messages. The driver moves the bytes, and passes the time with each call.
//!
//! - **Small messages go first.** Large ones and those of background work are cut into chunks, and share the rest of the link.
//! - **Chunks wait here, not in the network.** The receiver acknowledges them, and the sender keeps only so many in flight that the
//!   round trip stays short.
//! - **Slow is not dead.** A connection is given up only if nothing is acknowledged for a time that grows with the observed round trips.
//!   While large messages move, the link tells the cores of both nodes which requests wait for them.
//!
//! Messages can get lost or overtake each other, which the core expects. `docs/design/connections.md` has the reasons.

pub mod frame;
mod lane;
mod receiver;
mod sender;

use std::ops::RangeInclusive;
use std::time::Duration;

use cartwheel_wire::{BASES_BYTES_MAX, DecodeError};

pub use self::frame::FrameError;
pub use self::lane::{Priority, kind_of};
pub use self::receiver::{Received, Receiver};
pub use self::sender::{
    BACKOFF_MAX, BACKOFF_MIN, CONNECT_TIMEOUT, DropCause, Event, HANDSHAKE_TIMEOUT, MessageId, Sender,
};

/// The versions of the protocol that this release speaks. The handshake chooses one for each connection.
pub const VERSIONS: RangeInclusive<u32> = 1..=CHUNKS_VERSION;
/// From this version on, a message with large sets or maps can be an [amendment](cartwheel_wire::AmendmentWriter).
pub const AMENDMENTS_VERSION: u32 = 2;
/// From this version on, there are chunks, acknowledgements and reports.
pub const CHUNKS_VERSION: u32 = 3;

/// The time between two reports that large messages are moving. It must be well below the core's `replica_timeout`.
const REPORT_INTERVAL: Duration = Duration::from_millis(50);

/// The limits of a link. The default is that of a real node.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Limits {
    /// The number of messages in the queue.
    pub messages_max: usize,
    /// The size of the values in the queue, beside the largest message.
    pub bytes_max: u64,
    /// A larger message is cut into chunks. This is also the least that may be in flight.
    pub small_bytes_max: u64,
    /// The memory for the bases of differences. It must not exceed the default.
    pub bases_bytes_max: u64,
    /// A planted bug: the versions of a large set or map count as if they shared no memory.
    #[doc(hidden)]
    pub charges_whole_values: bool,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            messages_max: 10_000,
            bytes_max: 128 << 20,
            small_bytes_max: 16 << 10,
            bases_bytes_max: BASES_BYTES_MAX,
            charges_whole_values: false,
        }
    }
}

/// A reason to give a connection up. No later byte of it can be trusted.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum LinkError {
    /// The bytes are no valid frame.
    #[error(transparent)]
    Frame(#[from] FrameError),
    /// A valid frame has the wrong content or place.
    #[error("the peer has broken the protocol: {0}")]
    Protocol(&'static str),
    /// The two ends disagree about the bases of differences. On a new connection, the sender sends each value whole first.
    #[error(transparent)]
    NoBase(DecodeError),
}
