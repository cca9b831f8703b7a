//! The state of the production [links](cartwheel_link) between simulated nodes.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;

use bytes::BytesMut;
use cartwheel_check::Peaks;
use cartwheel_core::flaw::Flaw;
use cartwheel_core::id::OpId;
use cartwheel_core::message::Message;
use cartwheel_core::time::Instant;
use cartwheel_link::{BACKOFF_MAX, HANDSHAKE_TIMEOUT, Limits, MessageId, Receiver, Sender};

use crate::report::Traffic;
use crate::scenario::file::ScenarioFile;
use crate::util::index::NodeIndex;
use crate::world::network::{RETRANSMISSION_NS, Segment};

/// The size of a cluster up to which idle links keep their buffers.
const SMALL_CLUSTER_NODES_MAX: usize = 32;

/// The sender and the receiver of a directed link.
pub(crate) type Ends = (NodeIndex, NodeIndex);

/// The links between all nodes.
#[derive(Debug)]
pub(crate) struct Links {
    pub limits: Limits,
    /// Indexed by the positions of the sender and the receiver. Boxed, because each event takes its link out.
    by_ends: Vec<Vec<Option<Box<Link>>>>,
}

/// One node's send queue for a peer, and the connection that drains it.
#[derive(Debug)]
pub(crate) struct Link {
    pub ends: Ends,
    /// The start count of the sending process.
    pub start: u32,
    pub sender: Sender,
    /// Boxed, because a message moves from here to the connection, and is large.
    pub queued: BTreeMap<MessageId, Box<Tracked>>,
    /// When the current connection attempt ends, and whether the peer will have responded by then.
    pub attempt: Option<(u64, bool)>,
    /// When the last connection attempt failed.
    pub failed_ns: Option<u64>,
    pub connection: Option<Connection>,
    /// The time of the earliest scheduled event.
    pub wake_ns: Option<u64>,
    pub oracle: LinkOracle,
}

/// An established TCP connection, with the receiving end of its link.
#[derive(Debug, Default)]
pub(crate) struct Connection {
    /// The start count of the receiving process.
    pub start: u32,
    pub receiver: Receiver,
    pub forward: Pipe,
    pub backward: Pipe,
    /// When few enough bytes are unsent for the socket to take more.
    pub writable_ns: u64,
    /// The messages fully written to `forward`, in order.
    pub written: VecDeque<Box<Tracked>>,
}

/// A message in flight from one core to another.
#[derive(Debug)]
pub(crate) struct Tracked {
    pub message: Message,
    pub traffic: Traffic,
    pub sent_ns: u64,
    pub turn: Option<Turn>,
    /// Its number in the recording, if there is one.
    pub recorded: Option<usize>,
}

impl Links {
    /// Returns `None` if the scenario does not simulate connections.
    pub fn of(scenario: &ScenarioFile) -> Option<Self> {
        if !scenario.has_connections() {
            return None;
        }

        let keys = &scenario.network;
        let mut limits = keys.link_limits();
        limits.charges_whole_values = scenario.flaw == Some(Flaw::DeltasFillQueue);
        limits.sends_whole_messages = scenario.flaw == Some(Flaw::LargeValueBlocksLink);

        Some(Self {
            limits,
            by_ends: Vec::new(),
        })
    }

    pub fn get(&self, (from, to): Ends) -> Option<&Link> {
        self.by_ends.get(from.position())?.get(to.position())?.as_deref()
    }

    pub fn take(&mut self, (from, to): Ends) -> Option<Box<Link>> {
        self.by_ends
            .get_mut(from.position())?
            .get_mut(to.position())?
            .take()
    }

    pub fn put(&mut self, mut link: Box<Link>) {
        if self.by_ends.len() > SMALL_CLUSTER_NODES_MAX {
            link.release_idle_memory();
        }

        let (from, to) = link.ends;
        *to.entry_in(from.entry_in(&mut self.by_ends)) = Some(link);
    }

    /// Returns the links in the order of their ends.
    pub fn iter(&self) -> impl Iterator<Item = &Link> {
        self.by_ends.iter().flatten().filter_map(Option::as_deref)
    }

    /// Returns each message that is in a queue or a connection, with its sender and its receiver.
    pub fn messages(&self) -> impl Iterator<Item = (Ends, &Message)> {
        self.iter()
            .flat_map(|link| link.tracked().map(|tracked| (link.ends, &tracked.message)))
    }
}

impl Link {
    /// Returns the period up to `now_ns` in which the link was down, although its fault may have ended. It
    /// lasts until the next connection attempt, which must not take longer than the maximum backoff plus the
    /// handshake.
    pub(crate) fn time_without_connection(&self, now_ns: u64) -> Option<Range<u64>> {
        let failed_ns = self.failed_ns?;
        let deadline = Instant(failed_ns) + BACKOFF_MAX + HANDSHAKE_TIMEOUT;
        Some(failed_ns..now_ns.min(deadline.0))
    }

    /// Frees the empty queues. A large cluster has a link for each pair of nodes, and nearly all are idle.
    fn release_idle_memory(&mut self) {
        if self.queued.is_empty() {
            self.queued.clear();
        }
        if let Some(connection) = &mut self.connection
            && connection.written.is_empty()
        {
            connection.written.shrink_to_fit();
            connection.receiver.release_idle_memory();
        }
    }

    pub(crate) fn tracked(&self) -> impl Iterator<Item = &Tracked> {
        self.connection
            .iter()
            .flat_map(|connection| &connection.written)
            .chain(self.queued.values())
            .map(Box::as_ref)
    }
}

/// The state of the oracle that checks one link for needless delays and drops.
#[derive(Debug)]
pub struct LinkOracle {
    pub(crate) ends: (NodeIndex, NodeIndex),
    pub(crate) limits: Limits,
    /// The link's bandwidth. With 0, delays are not checked.
    pub(crate) bandwidth_kib: u64,
    /// When the link would have finished sending all small messages so far.
    pub(crate) free_ns: u64,
    /// The recent delays that the link did not cause.
    pub(crate) delays: Peaks,
    /// When the last message that an obstacle had held back was sent.
    pub(crate) released_ns: u64,
    /// Whether the next new message may wait behind those that the last connection had not delivered.
    pub(crate) may_be_resending: bool,
    /// Until this time, a pause, a cut or a missing connection may have held messages back.
    pub(crate) blocked_until_ns: u64,
    /// The peer's unanswered background reads, whose replies may wait too.
    pub(crate) background_reads: Vec<OpId>,
}

/// When a small message was queued, and when it is due to be sent.
#[derive(Clone, Copy, Debug)]
pub struct Turn {
    pub(crate) queued_ns: u64,
    pub(crate) due_ns: u64,
}

/// A write arrives in pieces that are at least this large, and at least `PIECE_NS` apart.
const PACKET_BYTES: u64 = 1_448;
const PIECE_NS: u64 = 1_000_000;
/// How many times the retransmission timeout can double.
const DOUBLINGS_MAX: u32 = 4;

/// One direction of a TCP connection: the bytes in flight, which arrive in the order in which they were written.
#[derive(Debug, Default)]
pub(crate) struct Pipe {
    /// Each piece, with its earliest arrival time.
    segments: VecDeque<(u64, BytesMut)>,
    bytes: u64,
    retransmissions: u32,
}

impl Pipe {
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Adds a write, split into pieces that arrive evenly over its transmission time.
    pub fn push(&mut self, now_ns: u64, segment: Segment, mut bytes: BytesMut) {
        let total = bytes.len() as u64;
        self.bytes += total;

        let begins_ns = now_ns + segment.queued_ns + segment.latency_ns;
        let pieces = (total / PACKET_BYTES)
            .min(segment.transmission_ns / PIECE_NS)
            .max(1);
        for piece in 1..pieces {
            let pieces_left = pieces - piece + 1;
            let length = bytes.len() / pieces_left as usize;
            let arrival_ns = begins_ns + segment.transmission_ns * piece / pieces;
            self.segments.push_back((arrival_ns, bytes.split_to(length)));
        }
        self.segments
            .push_back((begins_ns + segment.transmission_ns, bytes));
    }

    pub fn next_arrival_ns(&self) -> Option<u64> {
        self.segments.front().map(|(at_ns, _)| *at_ns)
    }

    /// Delays the first segment until its next retransmission, and returns that time.
    pub fn hold_back(&mut self, now_ns: u64) -> u64 {
        let retry_ns = now_ns + (RETRANSMISSION_NS << self.retransmissions.min(DOUBLINGS_MAX));
        self.retransmissions += 1;
        if let Some((at_ns, _)) = self.segments.front_mut() {
            *at_ns = retry_ns;
        }
        retry_ns
    }

    pub fn take_arrived(&mut self, now_ns: u64) -> BytesMut {
        self.retransmissions = 0;
        let mut arrived = BytesMut::new();
        while let Some((_, bytes)) = self.segments.pop_front_if(|(at_ns, _)| *at_ns <= now_ns) {
            self.bytes -= bytes.len() as u64;
            arrived.unsplit(bytes);
        }
        arrived
    }
}
