//! Aims faults at events of the protocol. Random times rarely hit the moment between a promise of a node and the next
//! thing that it does.

use cartwheel_core::id::NodeId;
use cartwheel_core::message::{ForwardMessage, MembershipMessage, Message, ReapMessage};
use cartwheel_core::{Event as CoreEvent, Output};

use super::fault_log::Origin;
use super::nemesis::lossy_nodes;
use super::{Event, Simulator};
use crate::scenario::{Counter, Fault, Trigger};

const HEALING_CHECK_INTERVAL_NS: u64 = 100_000_000;

/// An `after` fault that waits for its event.
#[derive(Debug)]
pub(super) struct AimedFault {
    origin: Origin,
    event: Trigger,
    /// The node is counted from 1.
    node: Option<u32>,
    then: Vec<Fault>,
}

impl Simulator<'_> {
    pub(super) fn aim(&mut self, origin: Origin, event: Trigger, node: Option<u32>, then: &[Fault]) {
        self.fault_log.note(origin, Err("its event never came"));
        if event == Trigger::Healed && !self.waits_for_healing() {
            self.schedule(0, Event::CheckHealing);
        }
        self.aimed_faults.push(AimedFault { origin, event, node, then: then.to_vec() });
    }

    pub(super) fn watch_output(&mut self, node: u32, output: &Output) {
        if let Some(event) = trigger_of(NodeId(u64::from(node) + 1), output) {
            self.on_trigger(node, event);
        }
    }

    pub(super) fn on_trigger(&mut self, node: u32, event: Trigger) {
        let is_due =
            |aimed: &AimedFault| aimed.event == event && aimed.node.is_none_or(|only| only == node + 1);
        while let Some(index) = self.aimed_faults.iter().position(is_due) {
            self.release(index);
        }
    }

    fn waits_for_healing(&self) -> bool {
        self.aimed_faults.iter().any(|aimed| aimed.event == Trigger::Healed)
    }

    /// Releases only one fault, because the cluster has to heal again before the next one.
    pub(super) fn check_healing(&mut self) {
        let Some(index) = self.aimed_faults.iter().position(|aimed| aimed.event == Trigger::Healed) else {
            return;
        };
        // A loss that waits for another event could strike at any moment.
        let mut others = self
            .aimed_faults
            .iter()
            .filter(|aimed| aimed.event != Trigger::Healed)
            .flat_map(|aimed| &aimed.then);
        if others.all(|fault| lossy_nodes(fault).is_empty()) && self.has_healed() {
            self.release(index);
        }
        if self.waits_for_healing() {
            self.schedule(HEALING_CHECK_INTERVAL_NS, Event::CheckHealing);
        }
    }

    /// The faults get events of their own, so that the node finishes its present input first.
    fn release(&mut self, index: usize) {
        let AimedFault { origin, then, .. } = self.aimed_faults.remove(index);
        self.count(Counter::AimedFaults);
        for fault in then {
            let (part, delay_ns) = (self.fault_log.part(origin, &fault), fault.at().ns());
            self.note_possible_loss(&fault, delay_ns);
            self.queue.push(self.now.saturating_add(delay_ns), Event::PartOfFault(part, Box::new(fault)));
        }
    }
}

fn trigger_of(node: NodeId, output: &Output) -> Option<Trigger> {
    match output {
        Output::Reply(reply) => reply.result.as_ref().ok()?.dot.map(|_| Trigger::Responded),
        Output::Send { message, .. } => match message {
            Message::Replica(message) => message.acknowledges().map(|_| Trigger::Acknowledged),
            Message::Forward(ForwardMessage::Request { .. }) => Some(Trigger::Forwarded),
            Message::Forward(ForwardMessage::Accepted { .. }) => Some(Trigger::Accepted),
            Message::Forward(ForwardMessage::Reply { result: Ok(_), .. }) => Some(Trigger::Responded),
            Message::Reap(ReapMessage::Agree { keys, .. }) if !keys.is_empty() => Some(Trigger::Agreed),
            Message::Membership(MembershipMessage::State { cluster, .. }) => {
                let is_reported =
                    cluster.ring.phase().is_some() && cluster.has_seen(node, cluster.ring.version());
                is_reported.then_some(Trigger::ReportedRing)
            }
            _ => None,
        },
        Output::Event(CoreEvent::Reaped { .. }) => Some(Trigger::Reaped),
        Output::Event(CoreEvent::RingChanged { .. }) => Some(Trigger::ChangedRing),
        Output::Event(CoreEvent::PartitionReceived { .. } | CoreEvent::PartitionRecovered { .. }) => {
            Some(Trigger::Fetched)
        }
        Output::Event(CoreEvent::HandedOver { .. } | CoreEvent::HintDelivered { .. }) => {
            Some(Trigger::HandedOver)
        }
        _ => None,
    }
}
