//! The bounded queue of messages for one peer.

use std::cmp::Reverse;
use std::collections::VecDeque;

use bytes::Bytes;
use bytes::buf::Chain;
use cartwheel_core::message::Message;
use cartwheel_core::{Charge, QueuedValues};
use cartwheel_wire::DeltaWriter;

use super::{DropCause, Event, MessageId};
use crate::Limits;
use crate::lane::{Lane, Priority, kind_of, value_bytes};

#[derive(Debug)]
pub(super) struct Queue {
    pub limits: Limits,
    lanes: [VecDeque<Entry>; Lane::COUNT],
    len: usize,
    values: QueuedValues,
    last_id: u64,
    pub events: VecDeque<Event>,
}

#[derive(Debug)]
pub(super) struct Entry {
    pub id: MessageId,
    /// Boxed, because an entry is moved several times.
    pub message: Box<Message>,
    pub priority: Priority,
    charge: Charge,
    /// Set once sending has started. Only the first entry of a lane can have one.
    pub transfer: Option<Transfer>,
    /// Whether a connection closed in the middle of this message.
    was_interrupted: bool,
}

/// A partly sent message.
#[derive(Debug)]
pub(super) struct Transfer {
    pub rest: Chain<Bytes, Bytes>,
    /// The receiver's slots for delta bases that this message fills.
    pub slots: Vec<u64>,
}

impl Queue {
    pub fn new(limits: Limits) -> Self {
        Self {
            limits,
            lanes: Default::default(),
            len: 0,
            values: QueuedValues::by_memory(),
            last_id: 0,
            events: VecDeque::new(),
        }
    }

    pub fn len(&self) -> usize {
        self.len
    }

    pub fn lane(&self, lane: Lane) -> &VecDeque<Entry> {
        &self.lanes[lane.index()]
    }

    pub fn first_mut(&mut self, lane: Lane) -> Option<&mut Entry> {
        self.lanes[lane.index()].front_mut()
    }

    /// Returns whether any lane but the small one has a message.
    pub fn has_bulk(&self) -> bool {
        self.len > self.lane(Lane::SMALL).len()
    }

    /// Returns the lane of the unfinished message that fills `slot`, if there is one.
    pub fn lane_with_slot(&self, slot: u64) -> Option<Lane> {
        Lane::all().find(|lane| {
            let transfer = self.lane(*lane).front().and_then(|entry| entry.transfer.as_ref());
            transfer.is_some_and(|transfer| transfer.slots.contains(&slot))
        })
    }

    /// Adds `message`, and drops messages if that exceeds a limit.
    pub fn push(&mut self, message: Box<Message>, priority: Priority) -> MessageId {
        self.last_id += 1;
        let id = MessageId(self.last_id);

        let is_delta = DeltaWriter::uses_delta(&message);
        let bytes = value_bytes(&message);
        let charge = match DeltaWriter::state_of(&message) {
            Some(state) if is_delta && !self.limits.charges_whole_values => self.values.add_state(state),
            _ => self.values.add_bytes(bytes),
        };

        // The size of a delta is not known yet: it depends on which bases the receiver has when it is sent.
        let expected_bytes = if DeltaWriter::may_use_delta(&message) {
            0
        } else {
            bytes
        };
        let lane = Lane::new(priority, is_delta, expected_bytes, self.limits.small_bytes_max);
        self.len += 1;
        self.append(
            lane,
            Entry {
                id,
                message,
                priority,
                charge,
                transfer: None,
                was_interrupted: false,
            },
        );

        while let Some((lane, cause)) = self.next_victim() {
            let entries = &mut self.lanes[lane.index()];
            // A partly sent message cannot be dropped.
            let index = usize::from(entries[0].transfer.is_some());
            let entry = entries.remove(index).expect("the lane has an unsent message");
            self.discard(&entry, cause);
        }
        id
    }

    /// Moves the first message of `from`, which must be unsent, to the end of `to`.
    pub fn move_first(&mut self, from: Lane, to: Lane) {
        if let Some(entry) = self.lanes[from.index()].pop_front() {
            self.append(to, entry);
        }
    }

    /// Removes the first message of `lane` after it was sent.
    pub fn finish_first(&mut self, lane: Lane) -> MessageId {
        let entry = self.lanes[lane.index()]
            .pop_front()
            .expect("the lane has a message");
        self.release(&entry);
        entry.id
    }

    pub fn drop_first(&mut self, lane: Lane, cause: DropCause) {
        if let Some(entry) = self.lanes[lane.index()].pop_front() {
            self.discard(&entry, cause);
        }
    }

    /// Restarts the partly sent messages. Each is retried only once, or it could block its lane forever.
    pub fn interrupt_transfers(&mut self) {
        for lane in Lane::all() {
            let Some(entry) = self.first_mut(lane) else {
                continue;
            };
            if entry.transfer.is_none() {
                continue;
            }

            entry.transfer = None;
            if entry.was_interrupted {
                self.drop_first(lane, DropCause::NoConnection);
            } else {
                entry.was_interrupted = true;
            }
        }
    }

    pub fn clear(&mut self) {
        for entry in std::mem::take(&mut self.lanes).iter().flatten() {
            self.discard(entry, DropCause::NoConnection);
        }
    }

    /// Appends `entry`, unless it duplicates a large message in the lane. The core retries slow requests, and
    /// a second copy would only delay the next message.
    fn append(&mut self, lane: Lane, entry: Entry) {
        if lane.class() > 0 && self.lane(lane).iter().any(|other| other.message == entry.message) {
            self.discard(&entry, DropCause::Repetition);
        } else {
            self.lanes[lane.index()].push_back(entry);
        }
    }

    /// If a limit is exceeded, returns the lane whose oldest unsent message must be dropped. That message's
    /// request has waited longest, and will time out first.
    fn next_victim(&self) -> Option<(Lane, DropCause)> {
        let cause = if self.has_too_many_bytes() {
            DropCause::TooManyBytes
        } else if self.len > self.limits.messages_max {
            DropCause::TooManyMessages
        } else {
            return None;
        };

        let candidates = Lane::all().filter_map(|lane| Some((lane, self.oldest_unsent(lane)?)));
        let (lane, _) = candidates.max_by_key(|(lane, entry)| {
            // With too many bytes queued, drop from the largest size class, so that a few large values do
            // not evict many small requests. Among equals, background messages go first, and then the oldest.
            let size = match cause {
                DropCause::TooManyBytes => Some((lane.class(), value_bytes(&entry.message) > 0)),
                _ => None,
            };
            (size, entry.priority == Priority::Background, Reverse(entry.id))
        })?;
        Some((lane, cause))
    }

    fn oldest_unsent(&self, lane: Lane) -> Option<&Entry> {
        self.lane(lane).iter().find(|entry| entry.transfer.is_none())
    }

    /// Returns whether the byte limit is exceeded. The largest message does not count, so that a state of any
    /// size gets through.
    fn has_too_many_bytes(&self) -> bool {
        let Some(excess) = self.values.bytes().checked_sub(self.limits.bytes_max) else {
            return false;
        };

        let waiting = self
            .lanes
            .iter()
            .flatten()
            .filter(|entry| entry.transfer.is_none());
        // A partly sent message cannot be dropped, so it must not cause others to be dropped either.
        let begun = self
            .lanes
            .iter()
            .filter_map(VecDeque::front)
            .filter(|entry| entry.transfer.is_some());

        let size = |entry: &Entry| entry.charge.bytes_alone();
        excess > waiting.map(size).max().unwrap_or(0) + begun.map(size).sum::<u64>()
    }

    fn discard(&mut self, entry: &Entry, cause: DropCause) {
        self.release(entry);
        self.events.push_back(Event::Dropped {
            id: entry.id,
            kind: kind_of(&entry.message),
            cause,
        });
    }

    fn release(&mut self, entry: &Entry) {
        self.len -= 1;
        self.values.remove(&entry.charge);
    }
}
