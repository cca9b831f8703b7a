//! Decoding of a connection's bytes into messages.

use bytes::{Buf, BufMut, Bytes, BytesMut};
use cartwheel_core::message::{LinkMessage, Message};
use cartwheel_core::time::Instant;
use cartwheel_wire::limits::MESSAGE_BYTES_MAX;
use cartwheel_wire::{DecodeError, DeltaReader, is_delta};

use crate::frame::{self, FrameError, Kind};
use crate::lane::{Lane, Priority};
use crate::{LinkError, REPORT_INTERVAL};

/// When the buffer has less spare capacity than this, it reserves `READ_BYTES` more.
const READ_BYTES_MIN: usize = 4 << 10;
const READ_BYTES: usize = 64 << 10;
/// The limit on the total size of partly received messages.
const UNFINISHED_BYTES_MAX: usize = 2 * MESSAGE_BYTES_MAX;

/// The receiving end of one connection.
#[derive(Debug, Default)]
pub struct Receiver {
    buffer: BytesMut,
    unfinished: [Option<Unfinished>; Lane::COUNT],
    deltas: DeltaReader,
    /// The number of chunks and probes received.
    received: u64,
    acknowledged: u64,
    /// When the current incomplete frame started arriving, or when it was last reported.
    waiting_since: Option<Instant>,
}

/// A message of which only some chunks have arrived.
#[derive(Debug)]
struct Unfinished {
    bytes: BytesMut,
    total: usize,
}

/// A received message.
#[derive(Debug)]
#[non_exhaustive]
pub struct Received {
    /// The message, or the reason why this release cannot decode it. A later release may add message types.
    pub message: Result<Message, DecodeError>,
    /// The regular encoding of the message, or `None` if it arrived as a delta.
    pub encoding: Option<Bytes>,
    /// The size of the message as it arrived, without framing.
    pub bytes: usize,
    /// The priority at the sender, for
    /// [`Sender::on_background_request`](crate::Sender::on_background_request).
    pub priority: Priority,
}

impl Receiver {
    /// Creates the receiver of a connection whose first bytes are in `buffer`.
    pub fn with_buffer(buffer: BytesMut) -> Self {
        Self {
            buffer,
            ..Self::default()
        }
    }

    /// Returns the buffer to which the driver appends incoming bytes. It always has spare capacity.
    pub fn buffer(&mut self) -> &mut BytesMut {
        if self.buffer.capacity() - self.buffer.len() < READ_BYTES_MIN {
            self.buffer.reserve(READ_BYTES);
        }
        &mut self.buffer
    }

    /// Appends bytes that the driver has read already. Unlike [`Self::buffer`], this reserves no room for more.
    pub fn push(&mut self, bytes: BytesMut) {
        self.buffer.unsplit(bytes);
    }

    /// Frees the buffer if it is empty, for drivers with many idle connections.
    pub fn release_idle_memory(&mut self) {
        if self.buffer.is_empty() {
            self.buffer = BytesMut::new();
        }
    }

    /// Returns the next message in the buffer. Call this until it returns `None`.
    ///
    /// # Errors
    ///
    /// On error, the driver must close the connection.
    pub fn next_message(&mut self) -> Result<Option<Received>, LinkError> {
        while let Some((kind, payload)) = frame::take(&mut self.buffer, MESSAGE_BYTES_MAX)? {
            self.waiting_since = None;
            match kind {
                Kind::Whole => return self.decode(payload, Priority::Foreground).map(Some),
                Kind::Probe => self.received += 1,
                Kind::Chunk => {
                    self.received += 1;
                    if let Some((lane, bytes)) = self.add_chunk(payload)? {
                        return self.decode(bytes, lane.priority()).map(Some);
                    }
                }
                Kind::Ack => return Err(FrameError::Kind(kind as u8).into()),
            }
        }
        Ok(None)
    }

    /// Appends an acknowledgement if one is due. The driver sends it back on the same connection.
    pub fn acknowledge(&mut self, out: &mut BytesMut) {
        if self.acknowledged < self.received {
            self.acknowledged = self.received;
            frame::put(out, Kind::Ack, |out| out.put_u64(self.received));
        }
    }

    /// Returns a report for the core if a frame is slow to arrive. Call this after each read, once all
    /// messages have been taken.
    ///
    /// The sender cannot interrupt a frame to signal that it is alive, and on a slow path even a chunk takes long.
    pub fn report(&mut self, now: Instant) -> Option<Message> {
        if self.buffer.is_empty() {
            return None;
        }

        let since = self.waiting_since.get_or_insert(now);
        if now.since(*since) < REPORT_INTERVAL {
            return None;
        }
        *since = now;
        Some(Message::Link(LinkMessage::InTransit { ops: Vec::new() }))
    }

    /// Returns the message that `chunk` completes, if any.
    fn add_chunk(&mut self, mut chunk: Bytes) -> Result<Option<(Lane, Bytes)>, LinkError> {
        let lane = chunk.try_get_u8().ok().and_then(Lane::from_number);
        let (Some(lane), Ok(remaining)) = (lane, chunk.try_get_u32()) else {
            return Err(LinkError::Protocol("a chunk has no valid header"));
        };

        let missing = chunk.len().saturating_add(remaining as usize);
        let mut message = match self.unfinished[lane.index()].take() {
            None if remaining == 0 => return Ok(Some((lane, chunk))),
            None => self.begin_message(missing)?,
            Some(message) if message.total - message.bytes.len() == missing => message,
            Some(_) => return Err(LinkError::Protocol("a chunk does not continue its message")),
        };

        message.bytes.extend_from_slice(&chunk);
        if remaining == 0 {
            return Ok(Some((lane, message.bytes.freeze())));
        }
        self.unfinished[lane.index()] = Some(message);
        Ok(None)
    }

    /// Allocates a message of `total` bytes. The peer chooses that size, so it is checked first.
    fn begin_message(&self, total: usize) -> Result<Unfinished, LinkError> {
        let others: usize = self
            .unfinished
            .iter()
            .flatten()
            .map(|message| message.total)
            .sum();
        if total > MESSAGE_BYTES_MAX.min(UNFINISHED_BYTES_MAX - others) {
            return Err(LinkError::Protocol("its messages are too large"));
        }
        Ok(Unfinished {
            bytes: BytesMut::with_capacity(total),
            total,
        })
    }

    fn decode(&mut self, bytes: Bytes, priority: Priority) -> Result<Received, LinkError> {
        let encoding = (!is_delta(&bytes)).then(|| bytes.clone());
        let len = bytes.len();
        match self.deltas.decode_message(bytes) {
            Err(error @ DecodeError::NoBase) => Err(LinkError::NoBase(error)),
            message => Ok(Received {
                message,
                encoding,
                bytes: len,
                priority,
            }),
        }
    }
}
