//! Keeps the part of a recording that a chain can need: the events of one key, and those of whole nodes.

use std::ops::RangeBounds;

use cartwheel_check::{Violation, WriteId};
use cartwheel_core::Key;
use cartwheel_core::id::RequestId;
use serde_json::Value;

use crate::explanation::report::Report;
use crate::explanation::trace::fields::Fields;
use crate::explanation::trace::record_change::{DiskChange, Issued, RecordChange, State};
use crate::explanation::trace::recording::{Arrival, Detail, StepKind};
use crate::explanation::trace::{Lane, MessageOutcome, MessagePurpose, MessageTrace, Recording, Step};
use crate::explanation::words::seconds;
use crate::internal::Fault;
use crate::internal::shrink::Failure;
use crate::scenario::{ClusterSpec, SlowDisk};

pub struct Trail {
    /// The last event stands for the end of the run.
    pub events: Vec<Event>,
    pub report: Report,
    /// The chain explains this violation. Unfinished work has none.
    pub violation: Violation,
    /// The failure in one sentence.
    pub summary: String,
    pub nodes: u32,
    pub partitions: u32,
    pub cluster: Option<ClusterSpec>,
    pub slow_disks: Vec<SlowDisk>,
    pub has_device: bool,
    pub has_connections: bool,
    key: Option<Key>,
    buckets: Vec<String>,
    steps: u64,
    end_ns: u64,
}

pub struct Event {
    /// The place of the event in the trail.
    pub index: usize,
    /// The `seq` in a trace. An event that is no step has that of the step before it.
    pub seq: u64,
    pub at_ns: u64,
    pub lane: Lane,
    pub what: StepKind,
    pub text: String,
    pub has_key: bool,
    pub request: Option<RequestId>,
    pub message: Option<MessageTrace>,
    /// The sending and the arrival of a message have the same number.
    number: Option<usize>,
    fields: Fields,
    detail: Option<Box<Detail>>,
    disk_change: Option<Box<DiskChange>>,
}

pub type Store<'a> = (&'a Event, &'a RecordChange);

impl Trail {
    /// `run` passes on the parts of the recording.
    pub fn new(report: &Report, failure: Failure, run: impl FnOnce(&mut dyn FnMut(&Recording))) -> Self {
        let mut trail = Self {
            events: Vec::new(),
            report: report.clone(),
            violation: failure.violations(report).next().cloned().unwrap_or_default(),
            summary: failure.summary(report),
            nodes: 0,
            partitions: 0,
            cluster: None,
            slow_disks: Vec::new(),
            has_device: false,
            has_connections: false,
            key: None,
            buckets: Vec::new(),
            steps: 0,
            end_ns: 0,
        };
        run(&mut |part| trail.add(part));
        trail.push(&Step::new(trail.end_ns, Lane::World, StepKind::Timer));
        trail
    }

    fn add(&mut self, part: &Recording) {
        (self.nodes, self.end_ns) = (part.nodes, part.end_ns);
        self.partitions = part.rings.first().map_or(self.partitions, |(_, ring)| ring.partitions());
        if let Some(settings) = &part.settings {
            (self.cluster, self.buckets) = (Some(settings.cluster.clone()), settings.buckets.clone());
            (self.slow_disks, self.has_device) = (settings.slow_disks.clone(), settings.has_device);
            self.has_connections = settings.has_connections;
        }
        let mut changes = part.disk_changes.iter().peekable();
        for (count, step) in (1..).zip(&part.steps) {
            while let Some(change) = changes.next_if(|it| it.steps_before < count) {
                self.add_disk_change(change);
            }
            self.steps += 1;
            let message = step.message.map(|index| &part.messages[index]);
            if self.key.is_none() {
                self.key = step.keys.iter().find(|key| self.is_named(key, message)).cloned();
            }
            let has_key = self.key.as_ref().is_some_and(|key| step.keys.contains(key));
            let is_of_node = match message {
                Some(message) => message.purpose == MessagePurpose::Reap || message.kind == "gossip-state",
                None => step.keys.is_empty() && !step.what.is_noise(),
            };
            if has_key || is_of_node {
                let event = self.push(step);
                (event.text, event.has_key) = (part.text(step).into(), has_key);
                (event.message, event.number) =
                    (message.cloned(), step.message.map(|it| part.message_number(it)));
            }
        }
        changes.for_each(|change| self.add_disk_change(change));
    }

    /// A violation without a key is about that of its write.
    fn is_named(&self, key: &Key, message: Option<&MessageTrace>) -> bool {
        let has_write =
            |write: WriteId| message.is_some_and(|it| it.fields.contains(&("write", write.0.into())));
        match &self.violation.key {
            Some(name) => key.to_string() == *name,
            None => self.violation.write.is_some_and(has_write),
        }
    }

    fn add_disk_change(&mut self, change: &DiskChange) {
        if self.key.as_ref() == Some(&change.key) {
            let event = self.push(&Step::new(change.at_ns, Lane::Node(change.node), StepKind::Disk));
            (event.has_key, event.disk_change) = (true, Some(Box::new(change.clone())));
        }
    }

    fn push(&mut self, step: &Step) -> &mut Event {
        self.events.push_mut(Event {
            index: self.events.len(),
            seq: self.steps,
            at_ns: step.at_ns,
            lane: step.lane,
            what: step.what,
            text: String::new(),
            has_key: false,
            request: step.request,
            message: None,
            number: None,
            fields: step.fields.clone(),
            detail: step.detail.clone(),
            disk_change: None,
        })
    }

    pub fn key_name(&self) -> Option<String> {
        self.key.as_ref().map(Key::to_string)
    }

    pub fn key(&self) -> String {
        self.key_name().unwrap_or_else(|| "a key".into())
    }

    /// Returns whether `fault` changes the properties of the key's bucket.
    pub fn changes_bucket(&self, fault: &Fault) -> bool {
        let (Fault::SetBucketProps { bucket, .. }
        | Fault::SetProps { bucket, .. }
        | Fault::SetQuorums { bucket, .. }
        | Fault::ResetProps { bucket, .. }) = fault
        else {
            return false;
        };
        self.key
            .as_ref()
            .zip(self.buckets.get(*bucket as usize))
            .is_some_and(|(key, name)| key.bucket() == name.as_bytes())
    }

    /// Returns the first violation of any check that is about the key and `is_wanted`.
    pub fn violation(&self, is_wanted: impl Fn(&Violation) -> bool) -> Option<&Violation> {
        self.report.judgement.violations.iter().find(|it| it.key == self.key_name() && is_wanted(it))
    }

    /// Returns the first event after `violation` has shown.
    pub fn moment(&self, violation: &Violation) -> &Event {
        let later = self.events.partition_point(|it| violation.at_ns.is_none_or(|at_ns| it.at_ns <= at_ns));
        &self.events[later.min(self.events.len() - 1)]
    }

    /// Returns the last event of the key until `violation` has shown.
    pub fn nearest(&self, violation: &Violation) -> Option<&Event> {
        self.before(self.moment(violation)).find(|event| event.has_key || self.key.is_none())
    }

    pub fn at(&self, at_ns: u64) -> impl DoubleEndedIterator<Item = &Event> {
        self.during(at_ns..=at_ns)
    }

    pub fn during(&self, time: impl RangeBounds<u64>) -> impl DoubleEndedIterator<Item = &Event> {
        self.events.iter().filter(move |event| time.contains(&event.at_ns))
    }

    /// Returns the events before `event`, the latest one first.
    pub fn before(&self, event: &Event) -> std::iter::Rev<std::slice::Iter<'_, Event>> {
        self.events[..event.index].iter().rev()
    }

    pub fn after(&self, event: &Event) -> std::slice::Iter<'_, Event> {
        self.events[event.index + 1..].iter()
    }

    /// Neither `start` nor `end` is included.
    pub fn between(&self, start: &Event, end: &Event) -> std::slice::Iter<'_, Event> {
        self.events.get(start.index + 1..end.index).unwrap_or_default().iter()
    }

    /// Returns the event before `end` in which the message `sent` arrived, or found its receiver down.
    pub fn arrival(&self, sent: &Event, end: &Event) -> Option<&Event> {
        self.between(sent, end).find(|it| it.number == sent.number)
    }

    /// Returns the homes of the key as the last node knew them that used the key before `now`.
    pub fn homes_at(&self, now: &Event) -> Vec<Lane> {
        self.before(now).map(Event::homes).find(|homes| !homes.is_empty()).unwrap_or_default()
    }

    pub fn stores(&self) -> impl DoubleEndedIterator<Item = Store<'_>> {
        self.events.iter().filter_map(Event::store)
    }

    /// Returns the updates of the key on `node` before `event`, the latest one first.
    pub fn stores_before(&self, event: &Event, node: Lane) -> impl Iterator<Item = Store<'_>> + use<'_> {
        self.before(event).filter(move |it| it.lane == node).filter_map(Event::store)
    }

    /// Returns the updates at the node and the time of `violation`.
    pub fn stores_of(&self, violation: &Violation) -> impl DoubleEndedIterator<Item = Store<'_>> + use<'_> {
        let node = violation.node.map(lane);
        self.at(violation.at_ns.unwrap_or(u64::MAX))
            .filter(move |it| Some(it.lane) == node)
            .filter_map(Event::store)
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

    /// Returns the last fault that `is_wanted` and still lasts at `now`.
    pub fn lasting_fault(&self, now: &Event, is_wanted: impl Fn(&Fault) -> bool) -> Option<&Event> {
        let mut earlier = self.before(now).take_while(|it| it.what != StepKind::FaultsEnd);
        earlier.find(|it| it.fault().is_some_and(&is_wanted) && it.lasts_at(now.at_ns))
    }

    /// Returns the fault that has changed a disk in `event`, if one has.
    pub fn fault_behind(&self, event: &Event) -> Option<&Event> {
        event.disk_change().filter(|it| it.is_in_fault)?;
        self.before(event).find(|it| it.fault().is_some())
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

    pub fn arrival(&self) -> Option<&Arrival> {
        if let Detail::Arrival(arrival) = self.detail.as_deref()? { Some(arrival) } else { None }
    }

    pub fn is_refusal(&self) -> bool {
        matches!(self.detail.as_deref(), Some(Detail::Refusal))
    }

    pub fn disk_change(&self) -> Option<&DiskChange> {
        self.disk_change.as_deref()
    }

    /// Returns the copy that an update or a change of the disk has left.
    pub fn state(&self) -> Option<&State> {
        self.store().map(|(_, it)| &it.after).or_else(|| Some(&self.disk_change()?.after))
    }

    /// Only updates and the arrivals of requests have homes.
    pub fn homes(&self) -> Vec<Lane> {
        let homes = self.store().map(|(_, it)| &it.homes).or_else(|| Some(&self.arrival()?.homes));
        homes.into_iter().flatten().map(|home| Lane::of(*home)).collect()
    }

    /// Returns the end of a fault.
    pub fn ends_ns(&self) -> u64 {
        self.at_ns.saturating_add(self.field("lasts_ns").as_u64().unwrap_or(0))
    }

    pub fn lasts_at(&self, at_ns: u64) -> bool {
        (self.at_ns..self.ends_ns()).contains(&at_ns)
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

    /// Returns whether the state in its message has a version of `write`.
    pub fn has_write(&self, write: WriteId) -> bool {
        self.field("writes").as_array().is_some_and(|all| all.contains(&write.0.into()))
    }

    /// Returns a field that lists nodes.
    pub fn lanes(&self, name: &str) -> Vec<Lane> {
        self.list(name)
            .into_iter()
            .filter_map(|node| Some(lane(node.strip_prefix('n')?.parse().ok()?)))
            .collect()
    }

    pub fn at(&self) -> String {
        seconds(self.at_ns)
    }
}

/// Returns whether a fault names `node`, or strikes all nodes.
pub fn strikes(fault: &Fault, node: Lane) -> bool {
    let nodes = fault.nodes();
    nodes.is_empty() || nodes.into_iter().any(|number| lane(number) == node)
}

/// Scenarios and violations count nodes from 1.
pub fn lane(number: u32) -> Lane {
    Lane::Node(number - 1)
}
