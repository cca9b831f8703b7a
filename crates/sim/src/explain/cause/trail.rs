//! The part of a recording that a chain may need: the events of one key, and those that affect whole nodes.

mod event;

use std::ops::RangeBounds;

use cartwheel_check::{Violation, ViolationKind, WriteId};
use cartwheel_core::Key;
use cartwheel_core::ring::Partition;

pub use self::event::Event;
use crate::report::Report;
use crate::report::failure::Failure;
use crate::scenario::faults::{Fault, FaultKind};
use crate::scenario::{ClusterSpec, SlowDisk};
use crate::trace::fields::Field;
use crate::trace::record_change::{DiskChange, Issued, RecordChange};
use crate::trace::recording::StepKind;
use crate::trace::{Lane, MessageKind, MessagePurpose, MessageTrace, Recording, Step};

/// The recorded events that concern one violation, with the queries that rules make of them.
pub struct Trail {
    /// The events in order. The last one is a sentinel for the end of the run.
    pub events: Vec<Event>,
    pub report: Report,
    /// The violation that the chain explains. For unfinished work, this is the default value.
    pub violation: Violation,
    /// The failure in one sentence.
    pub summary: String,
    pub nodes: u32,
    pub partitions: u32,
    pub cluster: Option<ClusterSpec>,
    pub slow_disks: Vec<SlowDisk>,
    /// Whether each disk serves only one request at a time.
    pub has_device: bool,
    pub has_connections: bool,
    key: Option<Key>,
    buckets: Vec<String>,
    /// The number of steps read from the recording so far, including those that were not kept.
    steps: u64,
    end_ns: u64,
}

/// An event in which a node updated its record of the key, and the effect of that update.
pub type Store<'a> = (&'a Event, &'a RecordChange);

impl Trail {
    /// Builds the trail from `run`, which must pass on each part of the recording.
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
        self.nodes = part.nodes;
        self.end_ns = part.end_ns;
        if let Some((_, ring)) = part.rings.first() {
            self.partitions = ring.partitions();
        }
        if let Some(settings) = &part.settings {
            self.cluster = Some(settings.cluster.clone());
            self.buckets = settings.buckets.clone();
            self.slow_disks = settings.slow_disks.clone();
            self.has_device = settings.has_device;
            self.has_connections = settings.has_connections;
        }

        let mut changes = part.disk_changes.iter().peekable();
        for (count, step) in (1..).zip(&part.steps) {
            while let Some(change) = changes.next_if(|change| change.steps_before < count) {
                self.add_disk_change(change);
            }

            self.steps += 1;
            let message = step.message.map(|index| &part.messages[index]);
            if self.key.is_none() {
                self.key = step.keys.iter().find(|key| self.is_named(key, message)).cloned();
            }

            let has_key = self.key.as_ref().is_some_and(|key| step.keys.contains(key));
            if has_key || self.concerns_whole_node(step, message) {
                let event = self.push(step);
                event.text = part.text(step).into();
                event.has_key = has_key;
                event.message = message.cloned();
                event.number = step.message.map(|index| part.message_number(index));
            }
        }

        for change in changes {
            self.add_disk_change(change);
        }
    }

    /// Returns whether rules may need `step` even if it does not mention the key.
    fn concerns_whole_node(&self, step: &Step, message: Option<&MessageTrace>) -> bool {
        let Some(message) = message else {
            return step.keys.is_empty() && !step.what.is_noise();
        };
        message.purpose == MessagePurpose::Reap
            || message.kind == MessageKind::GossipState
            || (message.kind == MessageKind::List && self.violation.kind == ViolationKind::WrongListing)
    }

    /// Returns whether the violation is about `key`. A violation without a key is about the key of its write.
    fn is_named(&self, key: &Key, message: Option<&MessageTrace>) -> bool {
        let has_write = |write: WriteId| {
            message.is_some_and(|message| {
                message
                    .fields
                    .iter()
                    .any(|field| matches!(field, Field::Write(own) if *own == write))
            })
        };
        match &self.violation.key {
            Some(name) => key.to_string() == *name,
            None => self.violation.write.is_some_and(has_write),
        }
    }

    fn add_disk_change(&mut self, change: &DiskChange) {
        if self.key.as_ref() == Some(&change.key) {
            let event = self.push(&Step::new(change.at_ns, Lane::Node(change.node), StepKind::Disk));
            event.has_key = true;
            event.disk_change = Some(Box::new(change.clone()));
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

    /// Calls `tell` on the trail with `fault` removed. The fault is restored if `tell` returns `None`.
    pub fn without_fault<T>(&mut self, fault: &Fault, tell: impl FnOnce(&Self) -> Option<T>) -> Option<T> {
        let is_match = |event: &Event| event.at_ns == fault.at.ns() && event.fault() == Some(fault);
        let index = self.events.iter().position(is_match)?;

        // Without its fields, the event no longer counts as a fault, and all events keep their indexes.
        let fields = std::mem::take(&mut self.events[index].fields);
        let told = tell(self);
        if told.is_none() {
            self.events[index].fields = fields;
        }
        told
    }

    pub fn partition(&self) -> Option<Partition> {
        Some(self.key.as_ref()?.token().partition(self.partitions))
    }

    pub fn key_name(&self) -> Option<String> {
        self.key.as_ref().map(Key::to_string)
    }

    /// Returns the key's name for use in a sentence.
    pub fn key(&self) -> String {
        self.key_name().unwrap_or_else(|| "a key".into())
    }

    /// Returns whether `fault` changes the properties of the key's bucket.
    pub fn changes_bucket(&self, fault: &Fault) -> bool {
        let (FaultKind::SetProps { bucket, .. }
        | FaultKind::SetQuorums { bucket, .. }
        | FaultKind::ResetProps { bucket }) = &fault.kind
        else {
            return false;
        };
        self.key
            .as_ref()
            .zip(self.buckets.get(*bucket as usize))
            .is_some_and(|(key, name)| key.bucket() == name.as_bytes())
    }

    /// Returns the first violation, from any check, that is about the key and satisfies `is_wanted`.
    pub fn violation(&self, is_wanted: impl Fn(&Violation) -> bool) -> Option<&Violation> {
        self.report
            .judgement
            .violations
            .iter()
            .find(|violation| violation.key == self.key_name() && is_wanted(violation))
    }

    /// Returns the first event after `violation` was detected.
    pub fn moment(&self, violation: &Violation) -> &Event {
        let later = self
            .events
            .partition_point(|event| violation.at_ns.is_none_or(|at_ns| event.at_ns <= at_ns));
        &self.events[later.min(self.events.len() - 1)]
    }

    /// Returns the key's last event up to the time `violation` was detected.
    pub fn nearest(&self, violation: &Violation) -> Option<&Event> {
        self.before(self.moment(violation))
            .find(|event| event.has_key || self.key.is_none())
    }

    pub fn at(&self, at_ns: u64) -> impl DoubleEndedIterator<Item = &Event> {
        self.during(at_ns..=at_ns)
    }

    pub fn during(&self, time: impl RangeBounds<u64>) -> impl DoubleEndedIterator<Item = &Event> {
        self.events
            .iter()
            .filter(move |event| time.contains(&event.at_ns))
    }

    /// Returns the events before `event`, latest first.
    pub fn before(&self, event: &Event) -> std::iter::Rev<std::slice::Iter<'_, Event>> {
        self.events[..event.index].iter().rev()
    }

    pub fn after(&self, event: &Event) -> std::slice::Iter<'_, Event> {
        self.events[event.index + 1..].iter()
    }

    /// Returns the events strictly between `start` and `end`.
    pub fn between(&self, start: &Event, end: &Event) -> std::slice::Iter<'_, Event> {
        self.events
            .get(start.index + 1..end.index)
            .unwrap_or_default()
            .iter()
    }

    /// Returns the event before `end` in which the message `sent` arrived, or found its receiver down.
    pub fn arrival(&self, sent: &Event, end: &Event) -> Option<&Event> {
        self.between(sent, end).find(|event| event.number == sent.number)
    }

    /// Returns the key's homes according to the last node that used the key before `now`.
    pub fn homes_at(&self, now: &Event) -> Vec<Lane> {
        self.before(now)
            .map(Event::homes)
            .find(|homes| !homes.is_empty())
            .unwrap_or_default()
    }

    pub fn last_start(&self, now: &Event, node: Lane) -> Option<&Event> {
        self.before(now)
            .find(|event| event.lane == node && event.what == StepKind::Up)
    }

    /// Returns the last update or disk change of the key on `node` before `now`.
    pub fn last_state_change(&self, now: &Event, node: Lane) -> Option<&Event> {
        self.before(now)
            .find(|event| event.lane == node && event.state().is_some())
    }

    pub fn faults_end(&self) -> Option<&Event> {
        self.events.iter().find(|event| event.what == StepKind::FaultsEnd)
    }

    /// Returns the updates of the key on all nodes, in order.
    pub fn stores(&self) -> impl DoubleEndedIterator<Item = Store<'_>> {
        self.events.iter().filter_map(Event::store)
    }

    /// Returns the updates of the key on `node` before `event`, latest first.
    pub fn stores_before(&self, event: &Event, node: Lane) -> impl Iterator<Item = Store<'_>> + use<'_> {
        self.before(event)
            .filter(move |step| step.lane == node)
            .filter_map(Event::store)
    }

    /// Returns the updates at the node and the time of `violation`.
    pub fn stores_of(&self, violation: &Violation) -> impl DoubleEndedIterator<Item = Store<'_>> + use<'_> {
        let node = violation.node.map(lane);
        self.at(violation.at_ns.unwrap_or(u64::MAX))
            .filter(move |event| Some(event.lane) == node)
            .filter_map(Event::store)
    }

    /// Returns the updates in which a coordinator gave a write its dot.
    pub fn coordinations(&self) -> impl DoubleEndedIterator<Item = (Store<'_>, &Issued)> {
        self.stores()
            .filter_map(|(event, change)| Some(((event, change), change.issued.as_ref()?)))
    }

    /// Returns the first update in which a coordinator gave `write` a dot.
    pub fn coordination(&self, write: WriteId) -> Option<(Store<'_>, &Issued)> {
        self.coordinations().find(|(_, issued)| issued.write == write)
    }

    /// Returns the event in which a client first sent `write`.
    pub fn put(&self, write: WriteId) -> Option<&Event> {
        self.events
            .iter()
            .find(|event| event.sends(MessageKind::Put) && event.write() == Some(write))
    }

    /// Returns the arrival of the message whose state an update merged.
    pub fn source(&self, (event, change): Store<'_>) -> Option<(&Event, &MessageTrace)> {
        let dots = change.incoming.dots();
        let has_state =
            |step: &&Event| step.receives(MessageKind::Write) || step.receives(MessageKind::ReadReply);
        let mut arrivals = self
            .before(event)
            .filter(|step| step.lane == event.lane)
            .filter(has_state);
        let arrival = arrivals.find(|step| step.dots() == Some(&dots))?;
        Some((arrival, arrival.message.as_ref()?))
    }

    /// Returns the last fault during `time` that satisfies `is_wanted`.
    pub fn fault(&self, time: impl RangeBounds<u64>, is_wanted: impl Fn(&Fault) -> bool) -> Option<&Event> {
        self.during(time)
            .rev()
            .find(|event| event.fault().is_some_and(&is_wanted))
    }

    /// Returns the last fault that satisfies `is_wanted` and is still in effect at `now`.
    pub fn lasting_fault(&self, now: &Event, is_wanted: impl Fn(&Fault) -> bool) -> Option<&Event> {
        let mut earlier = self
            .before(now)
            .take_while(|event| event.what != StepKind::FaultsEnd);
        earlier.find(|event| event.fault().is_some_and(&is_wanted) && event.lasts_at(now.at_ns))
    }

    /// Returns the fault, if any, that caused the disk change in `event`.
    pub fn fault_behind(&self, event: &Event) -> Option<&Event> {
        if !event.disk_change()?.is_in_fault {
            return None;
        }
        self.before(event)
            .find(|step| step.what == StepKind::Fault)
            .filter(|step| step.fault().is_some())
    }

    /// Returns the event in which `node` went down, if it is still down at `event`.
    pub fn down_at(&self, event: &Event, node: Lane) -> Option<&Event> {
        let is_change =
            |step: &&Event| step.lane == node && matches!(step.what, StepKind::Up | StepKind::Down);
        self.before(event)
            .find(is_change)
            .filter(|step| step.what == StepKind::Down)
    }
}

/// Returns whether a fault targets `node` or all nodes.
pub fn hits(fault: &Fault, node: Lane) -> bool {
    let nodes = fault.nodes();
    nodes.is_empty() || nodes.into_iter().any(|number| lane(number) == node)
}

/// Converts a 1-based node number, as used in scenarios and violations, to its lane.
pub fn lane(number: u32) -> Lane {
    Lane::Node(number - 1)
}
