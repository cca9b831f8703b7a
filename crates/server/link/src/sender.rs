//! The sending end of a link, which decides what to send and when to connect.

mod in_flight;
mod queue;
mod stream;

use std::collections::VecDeque;
use std::time::Duration;

use bytes::{Buf, BytesMut};
use cartwheel_core::id::OpId;
use cartwheel_core::message::{LinkMessage, Message, ReplicaMessage};
use cartwheel_core::time::Instant;

use self::queue::Queue;
use self::stream::Stream;
use crate::frame::{self, FrameError, Kind};
use crate::lane::Priority;
use crate::{Limits, LinkError};

/// The initial backoff between connection attempts. It doubles with each failure.
pub const BACKOFF_MIN: Duration = Duration::from_millis(50);
/// The maximum backoff between connection attempts.
pub const BACKOFF_MAX: Duration = Duration::from_secs(2);
/// The timeout for establishing a connection.
pub const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// The handshake timeout, on both sides. With TLS, a handshake takes three round trips.
pub const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);
/// A peer may be silent for four times the longest recent round trip, within these limits.
const SILENCE_MIN: Duration = Duration::from_secs(2);
const SILENCE_MAX: Duration = Duration::from_secs(8);
/// A timer that fires this late indicates that this node was paused.
const PAUSE_MIN: Duration = Duration::from_millis(100);
/// The half-life with which the peak round-trip time decays.
const HALF_LIFE: Duration = Duration::from_secs(15);
/// Shorter round-trip times are not reported to the core.
const NOTABLE_ROUND_TRIP: Duration = Duration::from_millis(100);
/// The maximum number of background reads that are tracked until their replies.
const BACKGROUND_READS_MAX: usize = 256;

/// The ID of a message, unique within one [`Sender`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct MessageId(u64);

/// An event for the driver to handle.
#[derive(Debug, PartialEq, Eq)]
pub enum Event {
    /// A message will not be sent.
    Dropped {
        /// The ID returned by [`Sender::push`].
        id: MessageId,
        /// The result of [`kind_of`](crate::kind_of).
        kind: &'static str,
        /// Why the message was dropped.
        cause: DropCause,
    },
    /// A report that the driver must pass to the local core as a message from the peer.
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
    /// The message exceeds the size limit, so the peer would close the connection.
    TooLarge {
        /// The size of the encoded message.
        bytes: usize,
    },
    /// An identical message is already queued.
    Repetition,
}

impl DropCause {
    /// Returns `true` if the peer misses information because of the drop.
    pub fn is_loss(self) -> bool {
        self != Self::Repetition
    }
}

/// The sending end of the link to one peer. It outlives its connections.
///
/// After each call, the driver drains the [events](Self::poll_event), and checks
/// [`connect_at`](Self::connect_at), [`can_transmit`](Self::can_transmit) and [`stalls_at`](Self::stalls_at).
#[derive(Debug)]
pub struct Sender {
    queue: Queue,
    connection: Connection,
    backoff: Duration,
    /// Whether the peer has shown signs of life, so that the next failure skips the backoff.
    has_returned: bool,
    /// Whether the queued messages have outlived the last failed attempt. None outlives two.
    has_kept_queue: bool,
    /// The outcome of the last connection attempt.
    last_attempt: LinkMessage,
    /// The longest recent round-trip time, and when it was measured.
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
            connection: Connection::Closed {
                retry_at: Instant::default(),
            },
            backoff: BACKOFF_MIN,
            has_returned: false,
            has_kept_queue: false,
            last_attempt: LinkMessage::Connected(true),
            peak: Default::default(),
            reported_round_trip: Duration::ZERO,
            background_reads: VecDeque::new(),
        }
    }

    /// Queues a message. If that exceeds a limit, drops a message, possibly this one.
    pub fn push(&mut self, message: impl Into<Box<Message>>, mut priority: Priority) -> MessageId {
        let message = message.into();
        if let Message::Replica(ReplicaMessage::ReadReply { op, .. }) = &*message
            && let Some(index) = self.background_reads.iter().position(|read| read == op)
        {
            self.background_reads.remove(index);
            priority = Priority::Background;
        }
        self.queue.push(message, priority)
    }

    /// Records a background request from the peer, so that the reply gets the same priority.
    pub fn on_background_request(&mut self, message: &Message) {
        if let Message::Replica(ReplicaMessage::Read { op, .. }) = message {
            if self.background_reads.len() == BACKGROUND_READS_MAX {
                self.background_reads.pop_front();
            }
            self.background_reads.push_back(*op);
        }
    }

    /// Returns the number of messages that have not been fully sent.
    pub fn queued(&self) -> usize {
        self.queue.len()
    }

    /// Drops all queued messages. The driver must close the connection, because a message may be partly sent.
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

    /// Returns when the driver must connect, or `None` if it is connected, is connecting, or has nothing to
    /// send.
    pub fn connect_at(&self) -> Option<Instant> {
        match self.connection {
            Connection::Closed { retry_at } if self.queued() > 0 => Some(retry_at),
            _ => None,
        }
    }

    /// Records the start of a connection attempt, which ends with [`on_connected`](Self::on_connected) or
    /// [`on_failed`](Self::on_failed).
    pub fn on_connecting(&mut self) {
        self.connection = Connection::Opening;
    }

    /// Returns whether there is a connection.
    pub fn is_connected(&self) -> bool {
        matches!(self.connection, Connection::Open { .. })
    }

    /// Records that the handshake has succeeded.
    pub fn on_connected(&mut self, now: Instant) {
        let stream = Box::new(Stream::new(&self.queue.limits));
        self.connection = Connection::Open {
            stream,
            heard_at: now,
        };
        self.backoff = BACKOFF_MIN;
        self.has_kept_queue = false;
        self.report_attempt(LinkMessage::Connected(true));
    }

    /// Reports the outcome of a connection attempt to the core, if it differs from the previous one.
    fn report_attempt(&mut self, outcome: LinkMessage) {
        if self.last_attempt != outcome {
            self.last_attempt = outcome.clone();
            self.queue.events.push_back(Event::Report(outcome));
        }
    }

    /// Records that an attempt failed or that the connection closed. `random` provides jitter, so that nodes
    /// do not retry in lockstep.
    pub fn on_failed(&mut self, now: Instant, random: u64) {
        self.close(now, random, LinkMessage::Connected(false));
    }

    /// Like [`on_failed`](Self::on_failed), for an attempt which found that nothing listens at the address.
    pub fn on_refused(&mut self, now: Instant, random: u64) {
        self.close(now, random, LinkMessage::Refused);
    }

    fn close(&mut self, now: Instant, random: u64, outcome: LinkMessage) {
        if let Connection::Open { .. } = self.connection {
            self.queue.interrupt_transfers();
        } else {
            // By the time the peer is reachable again, no request will be waiting for these messages. But if
            // it has returned during this attempt, the core is already sending it new work, such as hints.
            self.has_kept_queue = self.has_returned && !self.has_kept_queue;
            if !self.has_kept_queue {
                self.queue.clear();
            }
            self.report_attempt(outcome);
        }

        let half = self.backoff / 2;
        let pause = half + Duration::from_nanos(random % half.as_nanos() as u64);
        self.connection = Connection::Closed {
            retry_at: now + pause,
        };
        self.backoff = BACKOFF_MAX.min(2 * self.backoff);

        if std::mem::take(&mut self.has_returned) {
            self.on_peer_returned();
        }
    }

    /// Cancels the backoff. Call this when the peer connects to this node or responds again. Otherwise
    /// fallbacks would stand in for it until the backoff expires.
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
        self.is_connected() && self.queued() > 0
    }

    /// Appends the next bytes to send to `out`, and calls `on_sent` for each message that they complete. The
    /// driver must write all of them before calling this again.
    pub fn transmit(&mut self, now: Instant, out: &mut BytesMut, mut on_sent: impl FnMut(MessageId)) {
        if let Connection::Open { stream, .. } = &mut self.connection {
            stream.transmit(now, &mut self.queue, out, &mut on_sent);
        }
    }

    /// Consumes the complete frames in `bytes`, which the peer sent back on the connection.
    ///
    /// # Errors
    ///
    /// On error, the driver must close the connection.
    pub fn on_bytes(&mut self, now: Instant, bytes: &mut BytesMut) -> Result<(), LinkError> {
        // Acknowledgements are cumulative, so only the last one matters.
        let mut count = None;
        while let Some((kind, mut payload)) = frame::take(bytes, size_of::<u64>())? {
            match (kind, payload.try_get_u64()) {
                (Kind::Ack, Ok(number)) => count = Some(number),
                _ => return Err(FrameError::Kind(kind as u8).into()),
            }
        }
        let Some(count) = count else {
            return Ok(());
        };

        let Connection::Open { stream, heard_at } = &mut self.connection else {
            return Ok(());
        };
        let round_trip = stream.in_flight.on_ack(now, count)?;
        *heard_at = now;

        self.note_round_trip(now, round_trip);
        self.report_round_trip(now);
        Ok(())
    }

    /// Returns when the driver must next call [`is_stalled`](Self::is_stalled), regardless of what happens in
    /// the meantime.
    pub fn next_stall_check(&self, now: Instant) -> Instant {
        // A frame that is sent from now on cannot stall sooner than this.
        let latest = now + SILENCE_MIN;
        self.stalls_at().map_or(latest, |stalls_at| stalls_at.min(latest))
    }

    /// Returns when the connection will count as stalled unless an acknowledgement arrives, or `None` if none
    /// is outstanding.
    pub fn stalls_at(&self) -> Option<Instant> {
        let Connection::Open { stream, heard_at } = &self.connection else {
            return None;
        };
        let since = stream.in_flight.oldest_unacknowledged()?.max(*heard_at);
        Some(since + self.silence_max(since))
    }

    /// Returns whether the driver must close the connection because acknowledgements have stopped. After a
    /// partition, TCP can take minutes to retransmit.
    pub fn is_stalled(&mut self, now: Instant) -> bool {
        let Some(due_at) = self.stalls_at().filter(|due_at| *due_at <= now) else {
            return false;
        };

        // If this node was paused, the silence says nothing about the peer.
        if now.since(due_at) >= PAUSE_MIN
            && let Connection::Open { heard_at, .. } = &mut self.connection
        {
            *heard_at = now;
            return false;
        }

        // The peer may just be slow. The timeout is four round trips, so recording half of it as a round trip
        // doubles it for the next connection, up to `SILENCE_MAX`.
        self.note_round_trip(now, self.silence_max(now) / 2);
        true
    }

    /// Returns the peak round-trip time, halved for each [`HALF_LIFE`] since it was measured.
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

    /// Reports the round-trip time to the core if it has halved, or grown by half, since the last report.
    fn report_round_trip(&mut self, now: Instant) {
        let mut recent = self.recent_round_trip(now);
        if recent < NOTABLE_ROUND_TRIP {
            recent = Duration::ZERO;
        }

        let reported = self.reported_round_trip;
        let has_halved = 2 * recent <= reported;
        let has_grown_by_half = 2 * recent >= 3 * reported;
        if recent != reported && (has_halved || has_grown_by_half) {
            self.reported_round_trip = recent;
            self.queue
                .events
                .push_back(Event::Report(LinkMessage::RoundTrip(recent)));
        }
    }

    /// Returns how long the peer may take to acknowledge.
    fn silence_max(&self, now: Instant) -> Duration {
        self.recent_round_trip(now)
            .saturating_mul(4)
            .clamp(SILENCE_MIN, SILENCE_MAX)
    }
}
