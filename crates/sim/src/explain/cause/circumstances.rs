//! What a contributor needs where no rule can name the cause: the request that a node was answering, with its
//! options and replies, and the restart or the failed sync that preceded the violation.

use super::trail::{Event, Trail, hits, lane};
use super::{Cause, obstacles};
use crate::scenario::faults::Trait;
use crate::trace::recording::StepKind;
use crate::trace::{Lane, MessageKind};
use crate::util::words::and;

const REPLIES_MAX: usize = 6;

pub fn tell(trail: &Trail, cause: &mut Cause) {
    let Some(node) = trail.violation.node.map(lane) else {
        return;
    };
    tell_of_request(trail, node, cause);
    tell_of_disk(trail, node, cause);
}

/// Describes the client's request that `node` answered at the time of the violation.
fn tell_of_request(trail: &Trail, node: Lane, cause: &mut Cause) -> Option<()> {
    let responds = |event: &&Event| event.sends(MessageKind::Answer) || event.sends(MessageKind::Refusal);
    let response = trail
        .at(trail.violation.at_ns?)
        .filter(responds)
        .find(|event| event.lane == node)?;
    let arrival = trail
        .before(response)
        .find(|event| event.lane == node && event.arrival().is_some() && event.request == response.request)?;

    let kind = arrival.message.as_ref()?.kind.name();
    let client = arrival.peer()?;
    let at = arrival.at();
    let options = arrival.options();
    let replies = replies(trail, arrival, response);
    cause.tell(
        arrival,
        format!("{node} was answering the {kind} that {client} had sent{options} at {at}, and {replies}"),
    );
    Some(())
}

/// Describes the replies that the node of `start` got until `end`, to the operations that it began meanwhile.
pub fn replies(trail: &Trail, start: &Event, end: &Event) -> String {
    let node = start.lane;
    let own = || {
        trail
            .between(start, end)
            .filter(|event| event.lane == node && event.has_key)
    };
    let is_reply = |event: &&Event| {
        let kinds = [
            MessageKind::ReadReply,
            MessageKind::WriteReply,
            MessageKind::ForwardReply,
        ];
        kinds.into_iter().any(|kind| event.receives(kind))
            && own().any(|sent| sent.what == StepKind::Send && sent.op() == event.op())
    };

    let replies = own().filter(is_reply).take(REPLIES_MAX);
    let replies =
        Vec::from_iter(replies.filter_map(|reply| Some(format!("`{}` from {}", reply.text, reply.peer()?))));
    if replies.is_empty() {
        format!("{node} had no reply from a peer about the key")
    } else {
        format!("{node} had received {} about the key", and(replies))
    }
}

/// Describes the last stop of `node` before the violation, and a failed sync since the start before it.
fn tell_of_disk(trail: &Trail, node: Lane, cause: &mut Cause) {
    let now = trail.moment(&trail.violation);
    let stop = trail
        .before(now)
        .find(|event| event.lane == node && event.what == StepKind::Down);
    let since_ns = stop
        .and_then(|stop| trail.last_start(stop, node))
        .map_or(0, |start| start.at_ns);

    let failed_sync = trail
        .fault(..=now.at_ns, |fault| {
            fault.has(Trait::FailsSyncs) && hits(fault, node)
        })
        .filter(|fault| fault.ends_ns() >= since_ns);
    let stopper = stop.and_then(|stop| obstacles::fault_behind_stop(trail, stop, stop));

    match (stop, failed_sync) {
        (Some(stop), _) => {
            let why = cause.blame_with(" due to", stopper);
            let other =
                failed_sync.filter(|fault| stopper.is_none_or(|stopper| stopper.index != fault.index));
            let syncs = cause.blame_with(", and its syncs could fail during", other);
            cause.tell(
                stop,
                format!("{node} had last stopped at {}{why}{syncs}", stop.at()),
            );
        }
        (None, Some(fault)) => {
            let name = cause.blame(fault);
            cause.tell(fault, format!("The syncs of {node} could fail during {name}"));
        }
        (None, None) => {}
    }
}
