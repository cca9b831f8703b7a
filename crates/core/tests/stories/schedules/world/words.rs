//! The readable account of a run.

use cartwheel_core::Answer;
use cartwheel_core::id::RequestId;
use cartwheel_core::message::{Message, ReplicaMessage};

use super::{Step, World};
use crate::lab::describe;
use crate::schedules::client::{Client, Failure, names};
use crate::schedules::deviation::Deviation;
use crate::schedules::story::Action;

impl World<'_> {
    pub(super) fn note(&mut self, line: impl FnOnce(&Self) -> String) {
        self.log = self.log.take().map(|log| log + &line(self) + "\n");
    }
}

pub fn client(id: RequestId) -> char {
    ('A'..='Z')
        .zip(1..)
        .find(|(_, number)| *number == id.0)
        .map_or('?', |(name, _)| name)
}

pub fn request(sender: &Client) -> String {
    let action = if sender.is_reading() {
        Action::Get
    } else {
        sender.action
    };
    format!("{} asks n{}: {action}", client(sender.id), sender.node)
}

pub fn answer(receiver: &Client, answer: &Answer) -> String {
    if receiver.is_reading() {
        format!(
            "{} reads [{}]",
            client(receiver.id),
            names(&answer.siblings).join(", ")
        )
    } else {
        format!("{} gets its acknowledgement", client(receiver.id))
    }
}

pub fn failure(receiver: &Client, failure: &Failure) -> String {
    let name = client(receiver.id);
    match failure {
        Failure::Unreachable => format!("{name} cannot connect to n{}", receiver.node),
        Failure::ConnectionBroken => format!("{name} loses its connection"),
        Failure::NoResponse => format!("{name} gets no response"),
        Failure::Error(error) => format!("{name} gets an error: {error}"),
    }
}

pub fn deviation(node: u64, step: &Step, deviation: Deviation) -> String {
    let step = match step {
        Step::Clock { .. } | Step::Receive { .. } => String::new(),
        Step::Request(_) => "reads the request".into(),
        Step::Store(_) => "applies an update".into(),
        Step::Sync => "syncs".into(),
        Step::Send {
            to,
            message: Message::Replica(ReplicaMessage::Write { siblings, .. }),
        } => {
            format!("sends [{}] to n{to}", names(siblings).join(", "))
        }
        Step::Send { to, message } => {
            format!(
                "sends `{}`",
                describe::message(node, *to, message, false).unwrap_or_default()
            )
        }
        Step::Respond(_) => "responds".into(),
    };
    match deviation {
        Deviation::Dropped => format!("* n{node} {step}, which is lost"),
        Deviation::Overtaken => format!("* n{node} {step}, which is overtaken"),
        Deviation::Held => format!("* n{node} {step}, which is held"),
        Deviation::DiskHangs => format!("* the disk of n{node} hangs before it {step}"),
        Deviation::Paused => format!("* n{node} is paused before it {step}"),
        Deviation::Killed => format!("* n{node} is killed before it {step}"),
        Deviation::Restarted => format!("* n{node} is killed before it {step}, and starts again"),
        Deviation::PowerLost => format!("* n{node} loses power before it {step}"),
        Deviation::CutOff => format!("* n{node} is cut off before it {step}"),
        Deviation::ClockAhead => format!("* the clock of n{node} jumps a day ahead"),
        Deviation::ClockBehind => format!("* the clock of n{node} jumps a day back"),
    }
}
