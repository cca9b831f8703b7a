//! The page's words for events whose names in a trace would contradict the picture or the glossary.

use std::borrow::Cow;

use cartwheel_core::{ClientError, Event};

use crate::trace::close_ups::Liveness;
use crate::trace::fields::{Error, Field, UpdateKind};
use crate::trace::recording::StepKind;
use crate::trace::{Lane, MessageKind, MessageTrace, Recording, Step};
use crate::util::index::NodeIndex;

/// Returns the name of a message's kind. A request without its quorum is not refused: nodes may have stored it.
pub fn kind(message: &MessageTrace) -> &'static str {
    let error = message.fields.iter().find_map(|field| match field {
        Field::Error(error) if message.kind == MessageKind::Refusal => Some(&**error),
        _ => None,
    });
    match error {
        Some(Error::Client(ClientError::Timeout { .. })) => "timeout",
        Some(Error::Client(ClientError::QuorumUnmet { .. })) => "no-quorum",
        _ => message.kind.name(),
    }
}

/// Returns the text of a step without a message.
pub fn note<'a>(recording: &Recording, step: &'a Step) -> Cow<'a, str> {
    // In the glossary, "down" is what other nodes believe. A real node's recording says why it ends.
    let is_simulated = recording.settings.is_some();
    if step.what == StepKind::Down && is_simulated {
        return "stops running".into();
    }

    let has_no_copy = step.held.is_some_and(|held| held.siblings == 0);
    let text = step.fields.iter().find_map(|field| match field {
        // The trace lists the versions that these updates have removed.
        Field::Update(UpdateKind::Drop) if has_no_copy => Some("drops its copy".into()),
        Field::Update(UpdateKind::DeleteHint) if has_no_copy => Some("deletes its hint and its copy".into()),
        Field::Event(event) => event_in_view(recording, step, event),
        _ => None,
    });
    text.map_or(Cow::Borrowed(&step.text), Cow::Owned)
}

/// A node reports the same events whether it has noticed something itself, or the failure detector has. Its view
/// of the cluster tells them apart.
fn event_in_view(recording: &Recording, step: &Step, event: &Event) -> Option<String> {
    let (origin, view) =
        recording.close_ups.as_ref()?.views.iter().rfind(|(origin, _)| {
            origin.at_ns == step.at_ns && Lane::Node(origin.node.index()) == step.lane
        })?;

    match *event {
        Event::Suspected { node } => {
            let lane = NodeIndex::from_id(node).index();
            let member = view.members.iter().find(|member| member.lane == lane)?;
            (member.liveness == Liveness::Down).then(|| format!("marks {node} as down"))
        }
        Event::Alive { node } => {
            let peer = origin.peer.filter(|peer| *peer != node)?;
            Some(format!("learns from {peer} that {node} is up again"))
        }
        _ => None,
    }
}
