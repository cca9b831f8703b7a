//! Decides what is sent to one peer, and when to connect.

mod queue;
mod stream;
mod window;

use std::collections::VecDeque;
use std::time::Duration;

use bytes::{Buf, BytesMut};
use cartwheel_core::id::OpId;
use cartwheel_core::internal::{LinkMessage, Message};
use cartwheel_core::message::ReplicaMessage;
use cartwheel_core::time::Instant;

use self::queue::Queue;
use self::stream::Stream;
use crate::frame::{self, FrameError, Kind};
use crate::lane::Priority;
use crate::{Limits, LinkError};

/// The first pause between two attempts to connect. It doubles with each failure.
pub const BACKOFF_MIN: Duration = Duration::from_millis(50);
/// The longest pause between two attempts to connect.
pub const BACKOFF_MAX: Duration = Duration::from_secs(2);
/// The time that the peer's machine has to accept a connection.
pub const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// The time that both sides have for the handshake. With TLS, it takes three round trips.
pub const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);
/// A peer may be silent for four times the longest recent round trip, within these limits.
const SILENCE_MIN: Duration = Duration::from_secs(2);
const SILENCE_MAX: Duration = Duration::from_secs(8);
/// A timer that is this late shows that this node has stood still.
const STANDSTILL: Duration = Duration::from_millis(100);
/// The longest round trip counts half after this time.
const HALF_LIFE: Duration = Duration::from_secs(15);
/// The core does not need to know of shorter round trips.
const NOTABLE_ROUND_TRIP: Duration = Duration::from_millis(100);
/// The number of background reads that are remembered until their replies.
const BACKGROUND_READS_MAX: usize = 256;

/// Identifies a message among those of one [`Sender`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct MessageId(u64);

/// Something that the driver must learn.
#[derive(Debug, PartialEq, Eq)]
pub enum Event {
    /// A message will not be sent.
    Dropped {
        /// The result of [`Sender::push`].
        id: MessageId,
        /// The result of [`kind_of`](crate::kind_of).
        kind: &'static str,
        /// The reason.
        cause: DropCause,
    },
    /// The driver must pass this to its own core, as a message from the peer.
    Report(LinkMessage),
}

/// The reason why a message was not sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DropCause {
    /// The queue has reached [`Limits::messages_max`].
    TooManyMessages,
    /// The queue has reached [`Limits::bytes_max`].
    TooManyBytes,
    /// The peer could not be reached, or has left the cluster.
    NoConnection,
    /// The peer would close the connection.
    TooLarge {
        /// The size of the encoded message.
        bytes: usize,
    },
    /// An equal message is still in the queue.
    Repetition,
    /// The message is a report, and the peer's version has none.
    Needless,
}

impl DropCause {
    /// Returns whether the peer misses something.
    pub fn is_loss(self) -> bool {
        !matches!(self, Self::Repetition | Self::Needless)
    }
}

/// The sending end of the link to one peer. It outlives its connections.
///
/// After each call, the driver takes the [events](Self::poll_event), and looks at [`connect_at`](Self::connect_at),
/// [`can_transmit`](Self::can_transmit) and [`stalls_at`](Self::stalls_at).
#[derive(Debug)]
pub struct Sender {
    queue: Queue,
    connection: Connection,
    backoff: Duration,
    /// Whether the peer has shown that it lives, so that the next failure needs no pause.
    has_returned: bool,
    /// Whether the last attempt to connect has failed.
    has_failed: bool,
    /// The longest recent round trip, and the time of its measurement.
    peak: (Duration, Instant),
    reported_round_trip: Duration,
    background_reads: VecDeque<OpId>,
}

#[derive(Debug)]
enum Connection {
    Closed { retry_at: Instant },
    Opening,
    Open { stream: Box<Stream>, heard_at: Instant },
}

impl Sender {
    /// Creates a sender without a connection.
    pub fn new(limits: Limits) -> Self {
        Self {
            queue: Queue::new(limits),
            connection: Connection::Closed { retry_at: Instant::default() },
            backoff: BACKOFF_MIN,
            has_returned: false,
            has_failed: false,
            peak: Default::default(),
            reported_round_trip: Duration::ZERO,
            background_reads: VecDeque::new(),
        }
    }

    /// Queues a message. If that exceeds a limit, a message is dropped, which can be this one.
    pub fn push(&mut self, message: Message, mut priority: Priority) -> MessageId {
        if let Message::Replica(ReplicaMessage::ReadReply { op, .. }) = &message
            && let Some(at) = self.background_reads.iter().position(|read| read == op)
        {
            self.background_reads.remove(at);
            priority = Priority::Background;
        }
        self.queue.push(message, priority)
    }

    /// Records a message that the peer has sent with a low priority, because a reply has the priority of its request.
    pub fn on_background_request(&mut self, message: &Message) {
        if let Message::Replica(ReplicaMessage::Read { op, .. }) = message {
            if self.background_reads.len() == BACKGROUND_READS_MAX {
                self.background_reads.pop_front();
            }
            self.background_reads.push_back(*op);
        }
    }

    /// Returns the number of messages that are not completely sent.
    pub fn queued(&self) -> usize {
        self.queue.len()
    }

    /// Drops all queued messages. The driver must close the connection, because it may be in the middle of one.
    pub fn clear(&mut self) {
        self.queue.clear();
        if let Connection::Open { .. } = self.connection {
            self.connection = Connection::Opening;
        }
    }

    /// Removes and returns the oldest event.
    pub fn poll_event(&mut self) -> Option<Event> {
        self.queue.events.pop_front()
    }

    /// Returns the time at which the driver must connect, or `None` if there is a connection, an attempt, or nothing to send.
    pub fn connect_at(&self) -> Option<Instant> {
        match self.connection {
            Connection::Closed { retry_at } if self.queued() > 0 => Some(retry_at),
            _ => None,
        }
    }

    /// Records that the driver begins to connect. The attempt ends with [`on_connected`](Self::on_connected) or
    /// [`on_failed`](Self::on_failed).
    pub fn on_connecting(&mut self) {
        self.connection = Connection::Opening;
    }

    /// Returns whether there is a connection.
    pub fn is_connected(&self) -> bool {
        matches!(self.connection, Connection::Open { .. })
    }

    /// Records that the handshake has agreed on `version`.
    pub fn on_connected(&mut self, now: Instant, version: u32) {
        let stream = Box::new(Stream::new(version, &self.queue.limits));
        self.connection = Connection::Open { stream, heard_at: now };
        self.backoff = BACKOFF_MIN;
        self.set_failed(false);
    }

    fn set_failed(&mut self, has_failed: bool) {
        if std::mem::replace(&mut self.has_failed, has_failed) != has_failed {
            self.queue.events.push_back(Event::Report(LinkMessage::Connected(!has_failed)));
        }
    }

    /// Records that an attempt has failed, or that the connection has ended. `random` is any random number, so that nodes do not retry in
    /// step.
    pub fn on_failed(&mut self, now: Instant, random: u64) {
        if let Connection::Open { .. } = self.connection {
            self.queue.interrupt_transfers();
        } else {
            // When the peer can be reached again, no request will wait for these messages any more.
            self.queue.clear();
            self.set_failed(true);
        }
        let half = self.backoff / 2;
        let pause = half + Duration::from_nanos(random % half.as_nanos() as u64);
        self.connection = Connection::Closed { retry_at: now + pause };
        self.backoff = BACKOFF_MAX.min(2 * self.backoff);
        if std::mem::take(&mut self.has_returned) {
            self.on_peer_returned();
        }
    }

    /// Ends the pause before the next attempt. Call this when the peer has connected to this node or has answered again, or fallbacks
    /// would replace it for the rest of the pause.
    pub fn on_peer_returned(&mut self) {
        match &mut self.connection {
            Connection::Closed { retry_at } => {
                *retry_at = Instant::default();
                self.backoff = BACKOFF_MIN;
            }
            Connection::Opening | Connection::Open { .. } => self.has_returned = true,
        }
    }

    /// Returns whether [`transmit`](Self::transmit) has work.
    pub fn can_transmit(&self) -> bool {
        matches!(&self.connection, Connection::Open { stream, .. } if stream.can_transmit(&self.queue))
    }

    /// Appends the next bytes of the connection to `out`, and passes each message that ends in them to `on_sent`. The driver must write
    /// all of them before it calls this again.
    pub fn transmit(&mut self, now: Instant, out: &mut BytesMut, mut on_sent: impl FnMut(MessageId)) {
        if let Connection::Open { stream, .. } = &mut self.connection {
            stream.transmit(now, &mut self.queue, out, &mut on_sent);
        }
    }

    /// Removes the complete frames from `bytes`, which the peer has sent back on the connection.
    ///
    /// # Errors
    ///
    /// The driver must close the connection.
    pub fn on_bytes(&mut self, now: Instant, bytes: &mut BytesMut) -> Result<(), LinkError> {
        let mut count = None;
        while let Some((kind, mut payload)) = frame::take(bytes, size_of::<u64>())? {
            let number = payload.try_get_u64().ok().filter(|_| kind == Kind::Ack);
            count = Some(number.ok_or(FrameError::Kind(kind as u8))?);
        }
        let Some(count) = count else {
            return Ok(());
        };
        let Connection::Open { stream, heard_at } = &mut self.connection else {
            return Ok(());
        };
        let window = stream.window.as_mut().ok_or(FrameError::Kind(Kind::Ack as u8))?;
        let round_trip = window.on_ack(now, count)?;
        *heard_at = now;
        self.note_round_trip(now, round_trip);
        self.report_round_trip(now);
        Ok(())
    }

    /// Returns the time at which the driver must call [`is_stalled`](Self::is_stalled), whatever happens until then.
    pub fn next_stall_check(&self, now: Instant) -> Instant {
        let soonest_of_a_new_frame = now + SILENCE_MIN;
        self.stalls_at().map_or(soonest_of_a_new_frame, |at| at.min(soonest_of_a_new_frame))
    }

    /// Returns the time at which the connection is stalled unless an acknowledgement arrives, or `None` if none is missing.
    pub fn stalls_at(&self) -> Option<Instant> {
        let Connection::Open { stream, heard_at } = &self.connection else { return None };
        let since = stream.window.as_ref()?.oldest_unacknowledged()?.max(*heard_at);
        Some(since + self.silence_max(since))
    }

    /// Returns whether the driver must close the connection, because nothing is acknowledged. After a partition, TCP can take minutes
    /// to send again.
    pub fn is_stalled(&mut self, now: Instant) -> bool {
        let Some(due_at) = self.stalls_at().filter(|due_at| *due_at <= now) else { return false };
        if now.since(due_at) >= STANDSTILL
            && let Connection::Open { heard_at, .. } = &mut self.connection
        {
            *heard_at = now;
            return false;
        }
        // The peer may only be slow, so the next connection has twice the time.
        self.note_round_trip(now, self.silence_max(now) / 2);
        true
    }

    /// Returns whether the driver must close the connection now that the core suspects the peer. Without acknowledgements, that is the
    /// only sign of a stall, unless a large message is moving.
    pub fn is_stalled_if_suspected(&self, now: Instant) -> bool {
        let Connection::Open { stream, .. } = &self.connection else { return false };
        stream.window.is_none() && stream.unreported_since.is_none_or(|at| now.since(at) >= SILENCE_MIN)
    }

    fn recent_round_trip(&self, now: Instant) -> Duration {
        let (peak, measured_at) = self.peak;
        let halvings = now.since(measured_at).as_secs() / HALF_LIFE.as_secs();
        peak / (1 << halvings.min(31))
    }

    fn note_round_trip(&mut self, now: Instant, round_trip: Duration) {
        if round_trip >= self.recent_round_trip(now) {
            self.peak = (round_trip, now);
        }
    }

    /// Tells the core of each change by a factor of about two.
    fn report_round_trip(&mut self, now: Instant) {
        let recent =
            Some(self.recent_round_trip(now)).filter(|it| *it >= NOTABLE_ROUND_TRIP).unwrap_or_default();
        let reported = self.reported_round_trip;
        if recent != reported && (2 * recent <= reported || 2 * recent >= 3 * reported) {
            self.reported_round_trip = recent;
            self.queue.events.push_back(Event::Report(LinkMessage::RoundTrip(recent)));
        }
    }

    /// Returns how long the peer may take to acknowledge.
    fn silence_max(&self, now: Instant) -> Duration {
        self.recent_round_trip(now).saturating_mul(4).clamp(SILENCE_MIN, SILENCE_MAX)
    }
}
