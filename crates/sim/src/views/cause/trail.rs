//! Keeps the part of a recording that a chain can need: the events of one key, and those of whole nodes.

use std::collections::BTreeMap;
use std::ops::{Range, RangeBounds};

use cartwheel_check::WriteId;
use cartwheel_core::Key;
use serde_json::Value;

use super::Mentions;
use crate::node_index::NodeIndex;
use crate::scenario::Fault;
use crate::shrink::Symptom;
use crate::views::report::Report;
use crate::views::trace::fields::Fields;
use crate::views::trace::record_change::{Issued, RecordChange};
use crate::views::trace::recording::{Detail, StepKind};
use crate::views::trace::{Lane, MessageOutcome, MessagePurpose, MessageTrace, Recording};
use crate::views::words::seconds;

pub struct Trail {
    pub key: Option<String>,
    pub events: Vec<Event>,
    pub report: Report,
    pub partitions: u32,
    /// The key is the first one that this sentence names.
    sentence: String,
    is_named: BTreeMap<Key, bool>,
    steps: u64,
}

pub struct Event {
    pub seq: u64,
    pub at_ns: u64,
    pub lane: Lane,
    pub what: StepKind,
    pub text: String,
    pub has_key: bool,
    pub message: Option<MessageTrace>,
    fields: Fields,
    detail: Option<Box<Detail>>,
}

pub type Store<'a> = (&'a Event, &'a RecordChange);

impl Trail {
    pub fn new(report: &Report, symptom: Symptom) -> Self {
        let sentence = symptom.examples(report).into_iter().next().unwrap_or_default();
        Self {
            key: None,
            events: Vec::new(),
            report: report.clone(),
            partitions: 0,
            sentence,
            is_named: BTreeMap::new(),
            steps: 0,
        }
    }

    pub fn add(&mut self, part: &Recording) {
        self.partitions = part.rings.first().map_or(self.partitions, |(_, ring)| ring.partitions());
        for step in &part.steps {
            self.steps += 1;
            let message = step.message.map(|index| &part.messages[index]);
            let has_key = step.keys.iter().any(|key| self.is_key(key));
            let is_of_node = match message {
                Some(message) => message.purpose == MessagePurpose::Reap || message.kind == "gossip-state",
                None => step.keys.is_empty() && !step.what.is_noise(),
            };
            if has_key || is_of_node {
                self.events.push(Event {
                    seq: self.steps,
                    at_ns: step.at_ns,
                    lane: step.lane,
                    what: step.what,
                    text: part.text(step).into(),
                    has_key,
                    message: message.cloned(),
                    fields: step.fields.clone(),
                    detail: step.detail.clone(),
                });
            }
        }
    }

    fn is_key(&mut self, key: &Key) -> bool {
        if let Some(is_named) = self.is_named.get(key) {
            return *is_named;
        }
        let is_named = self.key.is_none() && names(&self.sentence, &key.to_string());
        if is_named {
            self.key = Some(key.to_string());
        }
        *self.is_named.entry(key.clone()).or_insert(is_named)
    }

    pub fn key(&self) -> &str {
        self.key.as_deref().unwrap_or("a key")
    }

    /// Returns the first example of `symptom` that is about the key, if there is a key.
    pub fn mentions(&self, symptom: Symptom) -> Option<Mentions> {
        let key = self.key.as_deref();
        let sentence =
            symptom.examples(&self.report).into_iter().find(|it| key.is_none_or(|key| names(it, key)))?;
        Some(Mentions::new(&sentence, key))
    }

    /// Returns the last event up to the first time in a sentence. Without a time, that is the end of the run.
    pub fn nearest(&self, mentions: &Mentions) -> Option<&Event> {
        let events = self.during(..mentions.time(0).map_or(u64::MAX, |time| time.end));
        events.rev().find(|event| event.has_key || self.key.is_none())
    }

    pub fn during(&self, time: impl RangeBounds<u64>) -> impl DoubleEndedIterator<Item = &Event> {
        self.events.iter().filter(move |event| time.contains(&event.at_ns))
    }

    /// Returns the events before `event`, the latest one first.
    pub fn before(&self, event: &Event) -> impl Iterator<Item = &Event> {
        self.events[..self.events.partition_point(|it| it.seq < event.seq)].iter().rev()
    }

    pub fn stores(&self) -> impl DoubleEndedIterator<Item = Store<'_>> {
        self.events.iter().filter_map(Event::store)
    }

    /// Returns the updates of the key on `node` before `event`, the latest one first.
    pub fn stores_before(&self, event: &Event, node: Lane) -> impl Iterator<Item = Store<'_>> {
        self.before(event).filter(move |it| it.lane == node).filter_map(Event::store)
    }

    pub fn stores_at(&self, node: Lane, time: Range<u64>) -> impl DoubleEndedIterator<Item = Store<'_>> {
        self.during(time).filter(move |event| event.lane == node).filter_map(Event::store)
    }

    pub fn coordinations(&self) -> impl DoubleEndedIterator<Item = (Store<'_>, &Issued)> {
        self.stores().filter_map(|store| Some((store, store.1.issued.as_ref()?)))
    }

    pub fn coordination(&self, write: WriteId) -> Option<(Store<'_>, &Issued)> {
        self.coordinations().find(|(_, issued)| issued.write == write)
    }

    /// Returns the event in which a client first sent `write`.
    pub fn put(&self, write: WriteId) -> Option<&Event> {
        self.events.iter().find(|it| it.sends("put") && it.field("write") == write.0)
    }

    /// Returns the arrival of the message whose state an update has merged.
    pub fn source(&self, (event, change): Store<'_>) -> Option<(&Event, &MessageTrace)> {
        let dots = Value::from(change.incoming.dots());
        let has_state = |it: &&Event| it.receives("write") || it.receives("read-reply");
        let mut arrivals = self.before(event).filter(|it| it.lane == event.lane).filter(has_state);
        let arrival = arrivals.find(|it| *it.field("dots") == dots)?;
        Some((arrival, arrival.message.as_ref()?))
    }

    /// Returns the last fault during `time` that `is_wanted`.
    pub fn fault(&self, time: impl RangeBounds<u64>, is_wanted: impl Fn(&Fault) -> bool) -> Option<&Event> {
        self.during(time).rev().find(|event| event.fault().is_some_and(&is_wanted))
    }

    /// Returns the event in which `node` went down, if it is still down at `event`.
    pub fn down_at(&self, event: &Event, node: Lane) -> Option<&Event> {
        let is_change = |it: &&Event| it.lane == node && matches!(it.what, StepKind::Up | StepKind::Down);
        self.before(event).find(is_change).filter(|it| it.what == StepKind::Down)
    }
}

impl Event {
    pub fn store(&self) -> Option<Store<'_>> {
        if let Detail::Record(change) = self.detail.as_deref()? { Some((self, change)) } else { None }
    }

    pub fn fault(&self) -> Option<&Fault> {
        if let Detail::Fault(fault) = self.detail.as_deref()? { Some(fault) } else { None }
    }

    pub fn sends(&self, kind: &str) -> bool {
        self.what == StepKind::Send && self.message.as_ref().is_some_and(|it| it.kind == kind)
    }

    pub fn receives(&self, kind: &str) -> bool {
        self.what == StepKind::Receive && self.message.as_ref().is_some_and(|it| it.kind == kind)
    }

    /// Returns the other end of its message.
    pub fn peer(&self) -> Option<Lane> {
        self.message.as_ref().map(|it| if it.from == self.lane { it.to } else { it.from })
    }

    pub fn is_lost(&self) -> bool {
        self.message.as_ref().is_some_and(|it| it.outcome == MessageOutcome::Lost)
    }

    /// The names are those of a trace. A missing field is null.
    pub fn field(&self, name: &str) -> &Value {
        let mut fields = self.fields.iter().chain(self.message.iter().flat_map(|it| &it.fields));
        fields.find(|(of, _)| *of == name).map_or(&Value::Null, |(_, value)| value)
    }

    /// Returns a field that lists texts.
    pub fn list(&self, name: &str) -> Vec<&str> {
        self.field(name).as_array().into_iter().flatten().filter_map(Value::as_str).collect()
    }

    pub fn at(&self) -> String {
        seconds(self.at_ns)
    }
}

/// Returns whether a fault names `node`, or strikes all nodes.
pub fn strikes(fault: &Fault, node: Lane) -> bool {
    let nodes = fault.nodes();
    nodes.is_empty() || nodes.iter().any(|number| Lane::Node(NodeIndex::from_number(*number).index()) == node)
}

/// `carts/cart-1` is not named by a sentence about `carts/cart-10`.
fn names(sentence: &str, key: &str) -> bool {
    sentence.match_indices(key).any(|(at, _)| {
        let (before, after) = (sentence[..at].chars().next_back(), sentence[at + key.len()..].chars().next());
        before.is_none_or(|it| it == ' ') && after.is_none_or(|it| " ,:)".contains(it))
    })
}
