//! The end of a chain that no rule can continue: what last happened to the key.

use super::trail::{Event, Trail, lane};
use super::{CHAIN_MAX, Cause};
use crate::trace::Lane;
use crate::trace::recording::StepKind;

const EVENTS_MAX: usize = 3;
const TEXT_BYTES_MAX: usize = 160;

/// Adds the last events before the violation: those of its key if it has one, or else of its node.
pub fn quote(trail: &Trail, cause: &mut Cause) {
    let key = trail.key_name();
    let node = trail.violation.node.map(lane);
    let is_relevant = |event: &&Event| match (&key, node) {
        (Some(_), _) => event.has_key && (Some(event.lane) == node || changes_copy(event)),
        (None, Some(node)) => event.lane == node,
        (None, None) => event.lane != Lane::World && event.message.is_none(),
    };
    let room = EVENTS_MAX.min(CHAIN_MAX - cause.sentences.len());
    let events: Vec<&Event> = trail
        .before(trail.moment(&trail.violation))
        .filter(is_relevant)
        .take(room)
        .collect();

    // The trail has all events of its key, but omits most others.
    let subject = match (key, node) {
        (Some(key), _) => format!("events of {key}"),
        (None, Some(node)) => format!("notable events of {node}"),
        (None, None) => "notable events of the nodes".into(),
    };
    let mut opening = format!("The last {subject}, which may be unrelated: at");
    for event in events.iter().rev() {
        cause.tell(
            event,
            format!("{opening} {}, {} {}", event.at(), event.lane, predicate(event)),
        );
        opening = "At".into();
    }
    cause.quotes = events.len();
}

fn changes_copy(event: &Event) -> bool {
    event.disk_change().is_some()
        || event
            .store()
            .is_some_and(|(_, change)| !change.after.is_same(&change.before))
}

/// Describes `event` as the predicate of a sentence about its node or client.
fn predicate(event: &Event) -> String {
    let (text, rest) = event
        .text
        .split_at(event.text.floor_char_boundary(TEXT_BYTES_MAX));
    let ellipsis = if rest.is_empty() { "" } else { "..." };
    let text = format!("`{text}{ellipsis}`");

    match (event.what, event.message.as_ref()) {
        (StepKind::Send, Some(message)) => format!("sent {} {text} to {}", message.kind.name(), message.to),
        (StepKind::Receive, Some(message)) => {
            format!("received {} {text} from {}", message.kind.name(), message.from)
        }
        (_, Some(message)) => format!("missed {} {text} from {}", message.kind.name(), message.from),
        (StepKind::Store, _) => format!("updated its copy: {text}"),
        (StepKind::Disk, _) => "had its copy changed on disk, without an update".into(),
        _ => format!("logged {text}"),
    }
}
