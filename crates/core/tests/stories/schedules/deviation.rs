//! How and where a run can deviate from the default order of its steps.

use cartwheel_core::message::{Message, ReplicaMessage};
use cartwheel_core::storage::{StorageOp, StorageRequest};

use super::world::Step;

use Deviation::*;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Deviation {
    Dropped,
    /// The rest of the action overtakes the message, and so does the next action.
    Overtaken,
    /// The message arrives when the faults end.
    Held,
    DiskHangs,
    Paused,
    Killed,
    /// The node is killed and restarts immediately.
    Restarted,
    PowerLost,
    /// Only clients can reach the node.
    CutOff,
    ClockAhead,
    ClockBehind,
}

/// The deviations of a run, each with the number of the step before which it happens.
pub type Schedule = Vec<(u32, Deviation)>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Placement {
    EveryStep,
    /// Only the steps that decide which nodes learn of a write.
    MainSteps,
}

impl Placement {
    /// Returns the deviations that can hit `step`, or its node just before it.
    pub fn deviations(self, step: &Step) -> &'static [Deviation] {
        let (every, main): (&[_], &[_]) = match step {
            Step::Clock { has_expiry: true } => (&[ClockAhead, ClockBehind], &[ClockAhead, ClockBehind]),
            Step::Clock { has_expiry: false } => (&[ClockAhead, ClockBehind], &[]),
            Step::Request(_) => (&[Paused, Killed, Restarted, PowerLost, CutOff], &[]),
            Step::Store(StorageRequest {
                op: StorageOp::Apply { update, .. },
                ..
            }) => (
                &[DiskHangs, Paused, Killed, Restarted, PowerLost, CutOff],
                if update.write().is_some() {
                    &[DiskHangs, Paused, CutOff]
                } else {
                    &[Killed]
                },
            ),
            Step::Sync => (
                &[DiskHangs, Paused, Killed, Restarted, PowerLost, CutOff],
                &[PowerLost],
            ),
            Step::Send {
                message: message @ (Message::Replica(_) | Message::Forward(_) | Message::Reap(_)),
                ..
            } => (
                &[
                    Dropped, Overtaken, Held, Paused, Killed, Restarted, PowerLost, CutOff,
                ],
                match message {
                    Message::Replica(ReplicaMessage::Write { .. }) => &[Dropped, Overtaken, Held, Killed],
                    Message::Replica(ReplicaMessage::ReadReply { .. }) => &[Overtaken],
                    Message::Forward(_) => &[Held, Killed],
                    _ => &[],
                },
            ),
            Step::Respond(reply) => (
                &[Dropped, Paused, Killed, Restarted, PowerLost, CutOff],
                if reply.result.as_ref().is_ok_and(|answer| answer.dot.is_some()) {
                    &[Dropped, Restarted]
                } else {
                    &[]
                },
            ),
            Step::Store(_) | Step::Send { .. } | Step::Receive { .. } => (&[], &[]),
        };
        if self == Self::EveryStep { every } else { main }
    }
}

impl Deviation {
    /// Reordering is not a fault, because a healthy network does it too.
    pub fn is_fault(self) -> bool {
        self != Overtaken
    }
}
