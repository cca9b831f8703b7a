//! Load feedback for stateful read policies: how busy a replica was when it replied. A real replica would
//! include this in its reply.

use std::time::Duration;

use cartwheel_core::id::OpId;
use cartwheel_core::message::{Message, ReplicaMessage};
use cartwheel_core::read_policy::ReadPolicy;

use crate::run::Simulator;
use crate::scenario::file::ScenarioFile;
use crate::util::index::NodeIndex;
use crate::world::network::PendingRequests;
use crate::world::nodes::process::Process;

/// The load reports attached to replies in flight.
#[derive(Debug, Default)]
pub(crate) struct Feedback(PendingRequests<Load>);

#[derive(Clone, Copy, Debug)]
struct Load {
    queue: u32,
    service_time: Duration,
}

impl Feedback {
    /// Returns `None` if the scenario's read policy does not use feedback.
    pub fn new(scenario: &ScenarioFile) -> Option<Box<Self>> {
        matches!(scenario.read_policy(), ReadPolicy::Stateful(_)).then(Box::default)
    }
}

impl Process {
    fn load(&self) -> Load {
        Load {
            queue: self.device.waiting().count() as u32,
            service_time: Duration::from_nanos(self.read_took_ns),
        }
    }

    fn report_load(&mut self, replica: NodeIndex, load: Load) {
        if let Some(core) = &mut self.node {
            core.report_load(replica.id(), load.queue, load.service_time);
        }
    }
}

impl Simulator<'_> {
    #[inline(always)]
    pub fn attach_load(&mut self, from: NodeIndex, to: NodeIndex, message: &Message) {
        if let Some(feedback) = &mut self.feedback
            && let Some(op) = read_of_reply(message)
        {
            feedback
                .0
                .add(self.queue.now(), (from, to), op, self.nodes[from].load());
        }
    }

    #[inline(always)]
    pub fn report_attached_load(&mut self, from: NodeIndex, to: NodeIndex, message: &Message) {
        if let Some(feedback) = &mut self.feedback
            && let Some(op) = read_of_reply(message)
            && let Some(load) = feedback.0.remove((from, to), op)
        {
            self.nodes[to].report_load(from, load);
        }
    }

    pub fn report_own_load(&mut self, node: NodeIndex) {
        if self.feedback.is_some() {
            let load = self.nodes[node].load();
            self.nodes[node].report_load(node, load);
        }
    }
}

fn read_of_reply(message: &Message) -> Option<OpId> {
    match message {
        Message::Replica(ReplicaMessage::ReadReply { op, .. } | ReplicaMessage::DigestReply { op, .. }) => {
            Some(*op)
        }
        _ => None,
    }
}
