//! Encoding of the queued messages onto one connection.
//!
//! A connection delivers its bytes in order, so a large value would delay every message behind it. Each write
//! therefore starts with the small messages, and then adds only a few chunks of the *bulk*: the large and the
//! background messages, whose lanes take turns. For example, a ping that is queued in the middle of a 50 MB
//! put goes out before the next chunk of that put.

use std::time::Duration;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use cartwheel_core::message::{LinkMessage, Message};
use cartwheel_core::time::Instant;
use cartwheel_wire::limits::{MESSAGE_BYTES_MAX, OPS_IN_TRANSIT_MAX};
use cartwheel_wire::{DeltaWriter, put_message, put_message_head};

use super::in_flight::InFlight;
use super::queue::{Queue, Transfer};
use super::{DropCause, Event, MessageId};
use crate::frame::{self, Kind};
use crate::lane::{Lane, Priority, Waiter, waiter_of};
use crate::{Limits, REPORT_INTERVAL};

/// Each write stops adding small messages once they have reached this size.
const BATCH_BYTES: usize = 128 << 10;
/// While sending, an acknowledgement is requested at least this often.
const PROBE_INTERVAL: Duration = Duration::from_millis(100);
/// Background traffic gets one in this many turns, however much foreground traffic is waiting.
const TURNS: u64 = 8;

/// The sender's state for one connection.
#[derive(Debug)]
pub(super) struct Stream {
    deltas: DeltaWriter,
    pub in_flight: InFlight,
    turn: u64,
    /// The foreground lane and the background lane that were served last.
    last_lanes: [Lane; 2],
    probe_at: Instant,
    /// Since when large messages have been in transit without a report.
    unreported_since: Option<Instant>,
    /// The number of acknowledged frames at the last report.
    reported_frames: u64,
}

#[derive(Default)]
struct Encoded {
    /// The tail of the message, which was not appended. Empty unless the message is chunked.
    end: Bytes,
    /// The receiver's slots for delta bases that this message fills.
    slots: Vec<u64>,
}

impl Stream {
    pub fn new(limits: &Limits) -> Self {
        Self {
            deltas: DeltaWriter::with_limit(limits.bases_bytes_max).sharing_request_ids(),
            in_flight: InFlight::new(limits.small_bytes_max.div_ceil(4)),
            turn: 0,
            last_lanes: [Lane::SMALL; 2],
            probe_at: Instant::default(),
            unreported_since: None,
            reported_frames: 0,
        }
    }

    /// Appends one write to `out`: small messages, bulk, and a report and a probe if they are due.
    pub fn transmit(
        &mut self,
        now: Instant,
        queue: &mut Queue,
        out: &mut BytesMut,
        on_sent: &mut impl FnMut(MessageId),
    ) {
        let start = out.len();
        while out.len() - start < BATCH_BYTES && !queue.lane(Lane::SMALL).is_empty() {
            if self.encode_first(queue, Lane::SMALL, out).is_some() {
                on_sent(queue.finish_first(Lane::SMALL));
            }
        }
        let small_end = out.len();

        let small_bytes = small_end - start;
        self.put_bulk(now, queue, small_bytes, out, on_sent);

        if !queue.has_bulk() {
            self.unreported_since = None;
        } else if out.len() > small_end {
            self.report(now, queue, out);
        }

        // Small messages are not acknowledged, so without probes their stall would go unnoticed.
        if out.len() > start && now >= self.probe_at && !queue.limits.sends_whole_messages {
            frame::put(out, Kind::Probe, |_| {});
            self.in_flight.on_sent(now, 0);
            self.probe_at = now + PROBE_INTERVAL;
        }
    }

    /// Appends the bulk's share of a write that already has `small_bytes` of small messages.
    fn put_bulk(
        &mut self,
        now: Instant,
        queue: &mut Queue,
        small_bytes: usize,
        out: &mut BytesMut,
        on_sent: &mut impl FnMut(MessageId),
    ) {
        // Small messages alone can fill a link, and must not starve the others.
        let bulk_bytes = self.in_flight.chunk_bytes().max(small_bytes / TURNS as usize);

        let start = out.len();
        while queue.has_bulk() && out.len() - start < bulk_bytes {
            let lane = self.next_lane(queue);
            let is_finished = self.put_chunk(now, queue, lane, out);
            if is_finished {
                on_sent(queue.finish_first(lane));
            }
        }
    }

    /// Returns the lane to serve next. Some lane other than the small one must have a message.
    fn next_lane(&mut self, queue: &Queue) -> Lane {
        self.turn += 1;
        let order = if self.turn.is_multiple_of(TURNS) {
            [Priority::Background, Priority::Foreground]
        } else {
            [Priority::Foreground, Priority::Background]
        };

        let (priority, lane) = order
            .into_iter()
            .find_map(|priority| Some((priority, self.next_lane_with(priority, queue)?)))
            .expect("a lane has a message");
        self.last_lanes[priority as usize] = lane;
        lane
    }

    /// Returns the next bulk lane, in round-robin order, that has a message of `priority`.
    ///
    /// Any message in the lane counts, so that a background message inherits the priority of messages that
    /// wait for a base in it.
    fn next_lane_with(&self, priority: Priority, queue: &Queue) -> Option<Lane> {
        let last = self.last_lanes[priority as usize];
        Lane::all()
            .cycle()
            .skip(last.index() + 1)
            .take(Lane::COUNT)
            .filter(|lane| *lane != Lane::SMALL)
            .find(|lane| queue.lane(*lane).iter().any(|entry| entry.priority == priority))
    }

    /// Appends the next part of the first message of `lane`, and returns whether it was the last.
    fn put_chunk(&mut self, now: Instant, queue: &mut Queue, lane: Lane, out: &mut BytesMut) -> bool {
        if queue.lane(lane)[0].transfer.is_none() {
            let mut bytes = BytesMut::new();
            let Some(Encoded { end, slots }) = self.encode_first(queue, lane, &mut bytes) else {
                return false;
            };
            let entry = queue.first_mut(lane).expect("the message has stayed in its lane");
            entry.transfer = Some(Transfer {
                rest: bytes.freeze().chain(end),
                slots,
            });
        }

        let is_unchunked = queue.limits.sends_whole_messages;
        let transfer = queue.first_mut(lane).and_then(|entry| entry.transfer.as_mut());
        let rest = &mut transfer.expect("the transfer has started").rest;
        if is_unchunked {
            frame::put(out, Kind::Whole, |out| out.put(rest));
            return true;
        }

        let chunk_bytes = self.in_flight.chunk_bytes().min(rest.remaining());
        let bytes = frame::put(out, Kind::Chunk, |out| {
            out.put_u8(lane.number());
            out.put_u32((rest.remaining() - chunk_bytes) as u32);
            out.put(rest.take(chunk_bytes));
        });
        self.in_flight.on_sent(now, bytes as u64);
        !rest.has_remaining()
    }

    /// Appends the first message of `lane`, framed unless it will be chunked. Returns `None` if the message
    /// was moved to another lane or dropped instead, which can happen because its exact size is known only
    /// after encoding.
    fn encode_first(&mut self, queue: &mut Queue, lane: Lane, out: &mut BytesMut) -> Option<Encoded> {
        let entry = &queue.lane(lane)[0];
        let is_delta = self.deltas.writes_delta(&entry.message);
        let mut deltas = is_delta.then_some(&mut self.deltas);
        let lane_for = |bytes| Lane::new(entry.priority, is_delta, bytes, queue.limits.small_bytes_max);

        // Encoding a delta changes the writer's bases, so its lane is chosen beforehand, from an estimate.
        if let Some(deltas) = &mut deltas {
            let plan = deltas.plan(&entry.message);
            // A delta must not overtake its base.
            if let Some(lane_of_base) = plan.slots.iter().find_map(|slot| queue.lane_with_slot(*slot)) {
                queue.move_first(lane, lane_of_base);
                return None;
            }
            let needed = lane_for(plan.bytes);
            if needed.class() > lane.class() {
                queue.move_first(lane, needed);
                return None;
            }
        }

        let start = out.len();
        let is_chunked = lane != Lane::SMALL;
        let mut encoded = Encoded::default();
        let mut encode = |out: &mut BytesMut| match &mut deltas {
            Some(writer) => {
                let is_busy = |slot| queue.lane_with_slot(slot).is_some();
                encoded.slots = writer.put_message(out, &entry.message, is_busy);
            }
            None if is_chunked => encoded.end = put_message_head(out, &entry.message),
            None => put_message(out, &entry.message),
        };
        let bytes = if is_chunked {
            encode(out);
            out.len() - start + encoded.end.len()
        } else {
            frame::put(out, Kind::Whole, encode)
        };

        if bytes > MESSAGE_BYTES_MAX {
            // The receiver never gets the bases in this message.
            if let Some(writer) = deltas {
                writer.forget_bases();
            }
            queue.drop_first(lane, DropCause::TooLarge { bytes });
            out.truncate(start);
            return None;
        }

        // The queue only counted the values, so a message that seemed small may turn out to be large.
        let needed = lane_for(bytes as u64);
        if !is_delta && lane.class() == 0 && needed.class() > 0 {
            queue.move_first(lane, needed);
            out.truncate(start);
            return None;
        }
        Some(encoded)
    }

    /// Tells this node's core and the peer's which of their requests are waiting for a queued bulk message,
    /// so that they can tell a slow transfer from a failed node. Call this after sending part of a large
    /// message, if more remains.
    fn report(&mut self, now: Instant, queue: &mut Queue, out: &mut BytesMut) {
        let is_first = self.unreported_since.is_none();
        let since = self.unreported_since.get_or_insert(now);
        if !is_first && now.since(*since) < REPORT_INTERVAL {
            return;
        }
        *since = now;

        let mut own = Vec::new();
        let mut theirs = Vec::new();
        for lane in Lane::all().filter(|lane| *lane != Lane::SMALL) {
            for entry in queue.lane(lane).iter().take(OPS_IN_TRANSIT_MAX / Lane::COUNT) {
                match waiter_of(&entry.message) {
                    Some(Waiter::Sender(op)) => own.push(op),
                    Some(Waiter::Receiver(op)) => theirs.push(op),
                    None => {}
                }
            }
        }

        // The local core takes a report as a message from the peer. The socket accepts bytes even if the peer
        // is dead, so require a new acknowledgement.
        let has_progress = self.reported_frames < self.in_flight.acknowledged;
        self.reported_frames = self.in_flight.acknowledged;
        if !is_first && has_progress {
            queue
                .events
                .push_back(Event::Report(LinkMessage::InTransit { ops: own }));
        }

        let report = Message::Link(LinkMessage::InTransit { ops: theirs });
        frame::put(out, Kind::Whole, |out| put_message(out, &report));
    }
}
