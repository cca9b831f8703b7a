//! Faults triggered by protocol events. Randomly timed faults rarely hit the moment between a node's making a
//! commitment and its next action.

use cartwheel_core::id::NodeId;
use cartwheel_core::message::{ForwardMessage, MembershipMessage, Message, ReapMessage};
use cartwheel_core::{Event as CoreEvent, Output};

use super::Faults;
use crate::report::Feature;
use crate::run::observers::meter::Meter;
use crate::run::operator::Operator;
use crate::scenario::counter::Counter;
use crate::scenario::faults::{Fault, Trigger};
use crate::util::index::NodeIndex;
use crate::workload::Clients;
use crate::world::event_queue::{Event, EventQueue, Origin};
use crate::world::nemesis::lossy_nodes;
use crate::world::network::Network;
use crate::world::nodes::Nodes;

const HEALING_CHECK_INTERVAL_NS: u64 = 100_000_000;

/// An `after` fault that is waiting for its trigger.
#[derive(Debug)]
pub(crate) struct AimedFault {
    origin: Origin,
    event: Trigger,
    node: Option<NodeIndex>,
    then: Vec<Fault>,
}

impl Faults {
    pub fn has_aimed_faults(&self) -> bool {
        !self.aimed.is_empty()
    }

    /// Makes the faults in `then` wait for `event`, at the node with this number or at any node.
    pub fn aim(
        &mut self,
        queue: &mut EventQueue,
        origin: Origin,
        event: Trigger,
        node: Option<u32>,
        then: &[Fault],
    ) {
        self.log.note(origin, Err("its event never came"));
        if event == Trigger::Healed && !self.waits_for_healing() {
            queue.schedule(0, Event::CheckHealing);
        }
        self.aimed.push(AimedFault {
            origin,
            event,
            node: node.map(NodeIndex::from_number),
            then: then.to_vec(),
        });
    }

    pub fn watch_output(
        &mut self,
        queue: &mut EventQueue,
        meter: &mut Meter,
        node: NodeIndex,
        output: &Output,
    ) {
        if let Some(event) = trigger_of(node.id(), output) {
            self.on_trigger(queue, meter, node, event);
        }
    }

    pub fn on_trigger(&mut self, queue: &mut EventQueue, meter: &mut Meter, node: NodeIndex, event: Trigger) {
        let is_due = |aimed: &AimedFault| aimed.event == event && aimed.node.is_none_or(|only| only == node);
        while let Some(index) = self.aimed.iter().position(is_due) {
            self.release(queue, meter, index);
        }
    }

    fn waits_for_healing(&self) -> bool {
        self.aimed.iter().any(|aimed| aimed.event == Trigger::Healed)
    }

    /// Releases a fault that is waiting for the cluster to heal, if it has. Only one is released, because the
    /// cluster must heal again before the next.
    pub fn check_healing(
        &mut self,
        queue: &mut EventQueue,
        meter: &mut Meter,
        nodes: &Nodes,
        clients: &Clients,
        network: &Network,
        operator: &Operator,
    ) {
        let Some(index) = self.aimed.iter().position(|aimed| aimed.event == Trigger::Healed) else {
            return;
        };

        let is_calm = !self.has_pending_loss() && operator.is_idle() && self.copy_processes.is_empty();
        if is_calm {
            let snapshot = nodes.snapshot(queue, clients.truth(), network);
            if self.healing.has_healed(&snapshot, nodes, clients) {
                self.release(queue, meter, index);
            }
        }

        if self.waits_for_healing() {
            queue.schedule(HEALING_CHECK_INTERVAL_NS, Event::CheckHealing);
        }
    }

    /// Returns whether a data loss is waiting for a trigger other than healing. It could come at any time.
    fn has_pending_loss(&self) -> bool {
        self.aimed
            .iter()
            .filter(|aimed| aimed.event != Trigger::Healed)
            .flat_map(|aimed| &aimed.then)
            .any(|fault| !lossy_nodes(fault).is_empty())
    }

    /// Schedules the triggered faults as separate events, so that the node finishes its current input first.
    fn release(&mut self, queue: &mut EventQueue, meter: &mut Meter, index: usize) {
        let AimedFault { origin, then, .. } = self.aimed.remove(index);
        meter.features.note(Feature::AimedFault);
        meter.count(Counter::AimedFaults);

        for fault in then {
            let part = self.log.part(origin, &fault);
            let delay_ns = fault.at.ns();
            self.healing.note_possible_loss(queue.now(), &fault, delay_ns);
            queue.schedule_at(
                queue.now().saturating_add(delay_ns),
                Event::PartOfFault(part, Box::new(fault)),
            );
        }
    }
}

fn trigger_of(node: NodeId, output: &Output) -> Option<Trigger> {
    match output {
        Output::Reply(reply) => reply.result.as_ref().ok()?.dot.map(|_| Trigger::Responded),
        Output::Send { message, .. } => match message {
            Message::Replica(message) => message.acknowledges().map(|_| Trigger::Acknowledged),
            Message::Forward(ForwardMessage::Request { .. } | ForwardMessage::Proceed { .. }) => {
                Some(Trigger::Forwarded)
            }
            Message::Forward(ForwardMessage::Accepted { .. } | ForwardMessage::Ready { .. }) => {
                Some(Trigger::Accepted)
            }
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
