//! One event of a trail, with the accessors that rules need.

use cartwheel_check::WriteId;
use cartwheel_core::id::{NodeId, OpId, RequestId};
use cartwheel_core::membership::PlanError;
use cartwheel_core::ring::Partition;
use cartwheel_core::version::Dot;
use cartwheel_core::{AdminOp, Event as Note};

use super::Store;
use crate::report::Traffic;
use crate::scenario::faults::Fault;
use crate::trace::fields::{Error, Field, Fields, UpdateKind};
use crate::trace::record_change::{DiskChange, State};
use crate::trace::recording::{Arrival, Detail, StepKind};
use crate::trace::{Lane, MessageKind, MessageOutcome, MessageTrace};
use crate::util::words::seconds;
use crate::world::network::Holdup;

/// A step of the recording, or a change to a disk between two steps.
pub struct Event {
    /// The index of the event in the trail.
    pub index: usize,
    /// The `seq` in a trace. An event that is not a step has the `seq` of the preceding step.
    pub seq: u64,
    pub at_ns: u64,
    /// Where the event happened: at a node, at a client, or in the world around them.
    pub lane: Lane,
    pub what: StepKind,
    pub text: String,
    /// Whether the event involves the trail's key.
    pub has_key: bool,
    pub request: Option<RequestId>,
    pub message: Option<MessageTrace>,
    /// The message number, shared by the send and the arrival.
    pub(super) number: Option<usize>,
    pub(super) fields: Fields,
    pub(super) detail: Option<Box<Detail>>,
    pub(super) disk_change: Option<Box<DiskChange>>,
}

/// Returns the content of the first field of the given variant, in an event or in its message.
macro_rules! field {
    ($event:expr, $variant:ident) => {
        $event.all_fields().find_map(|field| {
            if let Field::$variant(content) = field {
                Some(content)
            } else {
                None
            }
        })
    };
}

impl Event {
    pub fn store(&self) -> Option<Store<'_>> {
        if let Detail::Record(change) = self.detail.as_deref()? {
            Some((self, change))
        } else {
            None
        }
    }

    /// Returns whether the event is an update that erases a tombstone.
    pub fn is_reaping(&self) -> bool {
        self.store()
            .is_some_and(|(_, change)| change.before.is_deleted() && change.after.is_empty())
    }

    pub fn fault(&self) -> Option<&Fault> {
        field!(self, Fault).map(Box::as_ref)
    }

    /// Returns what the node knew, if the event is the arrival of a client's request.
    pub fn arrival(&self) -> Option<&Arrival> {
        if let Detail::Arrival(arrival) = self.detail.as_deref()? {
            Some(arrival)
        } else {
            None
        }
    }

    pub fn holdup(&self) -> Holdup {
        if let Some(Detail::Holdup(holdup)) = self.detail.as_deref() {
            *holdup
        } else {
            Holdup::default()
        }
    }

    pub fn disk_change(&self) -> Option<&DiskChange> {
        self.disk_change.as_deref()
    }

    /// Returns the node's copy after an update or a disk change.
    pub fn state(&self) -> Option<&State> {
        self.store()
            .map(|(_, change)| &change.after)
            .or_else(|| Some(&self.disk_change()?.after))
    }

    /// Returns the key's homes. Empty unless the event is an update or the arrival of a request.
    pub fn homes(&self) -> Vec<Lane> {
        let homes = self
            .store()
            .map(|(_, change)| &change.homes)
            .or_else(|| Some(&self.arrival()?.homes));
        homes.into_iter().flatten().map(|home| Lane::of(*home)).collect()
    }

    pub fn is_at_home(&self) -> bool {
        self.homes().contains(&self.lane)
    }

    /// Returns the time at which a fault ends.
    pub fn ends_ns(&self) -> u64 {
        let lasts_ns = self.fault().and_then(Fault::lasts_ns);
        self.at_ns.saturating_add(lasts_ns.unwrap_or(0))
    }

    pub fn lasts_at(&self, at_ns: u64) -> bool {
        (self.at_ns..self.ends_ns()).contains(&at_ns)
    }

    pub fn sends(&self, kind: MessageKind) -> bool {
        self.what == StepKind::Send && self.message.as_ref().is_some_and(|message| message.kind == kind)
    }

    pub fn receives(&self, kind: MessageKind) -> bool {
        self.what == StepKind::Receive && self.message.as_ref().is_some_and(|message| message.kind == kind)
    }

    /// Returns the node or client at the other end of the event's message.
    pub fn peer(&self) -> Option<Lane> {
        self.message.as_ref().map(|message| {
            if message.from == self.lane {
                message.to
            } else {
                message.from
            }
        })
    }

    pub fn is_lost(&self) -> bool {
        self.message
            .as_ref()
            .is_some_and(|message| message.outcome == MessageOutcome::Lost)
    }

    fn all_fields(&self) -> impl Iterator<Item = &Field> {
        self.fields
            .iter()
            .chain(self.message.iter().flat_map(|message| &message.fields))
    }

    pub fn write(&self) -> Option<WriteId> {
        field!(self, Write).copied()
    }

    /// Returns whether the state in the event's message contains a version of `write`.
    pub fn has_write(&self, write: WriteId) -> bool {
        field!(self, Writes).is_some_and(|writes| writes.contains(&write))
    }

    pub fn dots(&self) -> Option<&[Dot]> {
        field!(self, Dots).map(Vec::as_slice)
    }

    pub fn dot(&self) -> Option<Dot> {
        field!(self, Dot).map(|dot| **dot)
    }

    /// Returns the nodes that formed the quorum of a response.
    pub fn quorum(&self) -> Vec<Lane> {
        field!(self, By)
            .into_iter()
            .flatten()
            .map(|node| Lane::of(*node))
            .collect()
    }

    pub fn error(&self) -> Option<&Error> {
        field!(self, Error).map(Box::as_ref)
    }

    pub fn op(&self) -> Option<OpId> {
        field!(self, Op).copied()
    }

    pub fn purpose(&self) -> Option<Traffic> {
        field!(self, Purpose).copied()
    }

    pub fn is_strict(&self) -> bool {
        self.all_fields().any(|field| matches!(field, Field::Strict))
    }

    pub fn has_own_timeout(&self) -> bool {
        self.all_fields().any(|field| matches!(field, Field::OwnTimeout))
    }

    /// Returns the options of a client's request as the end of a sentence, such as ` with r = 1`.
    pub fn options(&self) -> String {
        field!(self, Options)
            .map(|options| format!(" with {options}"))
            .unwrap_or_default()
    }

    pub fn update(&self) -> Option<UpdateKind> {
        field!(self, Update).copied()
    }

    /// Returns what the node reported in this event.
    pub fn note(&self) -> Option<&Note> {
        field!(self, Event).map(Box::as_ref)
    }

    /// If the node switches to a new ring in this event, returns whether partitions are moving in that ring.
    pub fn ring_change(&self) -> Option<bool> {
        if let Note::RingChanged { phase, .. } = self.note()? {
            Some(phase.is_some())
        } else {
            None
        }
    }

    /// If the node changes its opinion of `peer` in this event, returns whether it now suspects the peer.
    pub fn suspicion(&self, peer: Lane) -> Option<bool> {
        let is_peer = |node: &NodeId| Lane::of(*node) == peer;
        match self.note()? {
            Note::Suspected { node } if is_peer(node) => Some(true),
            Note::Alive { node } if is_peer(node) => Some(false),
            _ => None,
        }
    }

    /// Returns whether the event's message is a listing request for the keys of `partition`.
    pub fn lists(&self, partition: Partition) -> bool {
        field!(self, Listed).is_some_and(|partitions| partitions.contains(&partition))
    }

    pub fn command(&self) -> Option<&AdminOp> {
        field!(self, Command).map(Box::as_ref)
    }

    pub fn refusal(&self) -> Option<&PlanError> {
        field!(self, Refusal).map(Box::as_ref)
    }

    /// Formats the event's time, such as `2.310 s`.
    pub fn at(&self) -> String {
        seconds(self.at_ns)
    }
}
