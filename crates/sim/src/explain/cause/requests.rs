//! Rules for wrong responses, and for a put that became two writes.

use cartwheel_check::{Violation, ViolationKind, WriteId};

use super::custody::clauses;
use super::deletes::HINT;
use super::dots::DOT;
use super::trail::{Event, Trail, lane};
use super::{Cause, members, obstacles};
use crate::trace::fields::{Error, UpdateKind};
use crate::trace::{Lane, MessageKind};
use crate::util::words::and;

/// Explains a put that was stored under a request ID that no client had sent.
pub fn unknown_request(trail: &Trail, violation: &Violation, cause: &mut Cause) -> Option<()> {
    // A put's value identifies its write even under a different request ID. A delete has no value.
    if trail
        .stores_of(violation)
        .any(|(_, change)| change.issued.is_some())
    {
        return applied_twice(trail, violation, cause);
    }

    let node = lane(violation.node?);
    let (event, _) = trail
        .stores_of(violation)
        .find(|(step, _)| step.update() == Some(UpdateKind::Coordinate))?;
    let key = trail.key();
    let at = event.at();
    cause.tell(
        event,
        format!(
            "{node} stored a put to {key} at {at} under a request ID that no client had sent, so it could \
         take effect twice"
        ),
    );

    let forward = trail.before(event).find(|step| {
        step.sends(MessageKind::Forward) && step.peer() == Some(node) && step.write().is_none()
    })?;
    cause.tell(
        forward,
        format!(
            "{} had forwarded it there under that ID at {}",
            forward.lane,
            forward.at()
        ),
    );
    Some(())
}

/// Explains a put that was coordinated twice, and how it reached the second coordinator.
pub fn applied_twice(trail: &Trail, violation: &Violation, cause: &mut Cause) -> Option<()> {
    let (second, issued) = trail
        .stores_of(violation)
        .find_map(|(event, change)| Some((event, change.issued.as_ref()?)))?;
    let write = issued.write;
    let node = second.lane;
    let key = trail.key();
    let put = trail.put(write)?;
    let ((first, _), earlier) = trail.coordination(write)?;

    let what = if earlier.dot == issued.dot {
        format!("could become two writes: {node} did not recognize it as that request, and gave it a {DOT}")
    } else {
        let other = first.lane;
        let at = first.at();
        format!("became two writes: {other} gave it a {DOT} at {at}, and {node} gave it another")
    };
    cause.tell(
        second,
        format!(
            "The put {write} of client {} to {key} {what} at {}",
            put.lane,
            second.at()
        ),
    );

    let is_forward = |step: &&Event| forwards(step, write) && step.peer() == Some(node);
    let Some(forward) = trail.before(second).find(is_forward) else {
        return earlier_forward(trail, second, write, cause);
    };
    let request = |event: &Event| event.message.as_ref()?.request;
    let id = if request(forward) == request(put) {
        ""
    } else {
        ", under a different request ID from the client's"
    };
    let from = forward.lane;
    let at = forward.at();

    if from == first.lane && forward.seq > first.seq {
        let what = "the client's original put, not just the version it had created from it";
        cause.tell(
            forward,
            format!("{from} had already coordinated the put when, at {at}, it sent {node} {what}{id}"),
        );
        return new_home(trail, second, cause);
    }
    cause.tell(
        forward,
        format!("{node} received the put from {from}, which forwarded it there at {at}{id}"),
    );
    earlier_forward(trail, forward, write, cause)
}

fn forwards(event: &Event, write: WriteId) -> bool {
    event.sends(MessageKind::Forward) && event.write() == Some(write)
}

/// Describes how a node had already forwarded `write` to another one before `forward`, in which it forwards or
/// coordinates it.
fn earlier_forward(trail: &Trail, forward: &Event, write: WriteId, cause: &mut Cause) -> Option<()> {
    let from = forward.lane;
    let earlier = trail
        .before(forward)
        .find(|step| step.lane == from && forwards(step, write) && step.peer() != forward.peer())?;
    let other = earlier.peer()?;

    let is_reply =
        |step: &&Event| step.lane == other && step.peer() == Some(from) && step.op() == earlier.op();
    let is_lost = trail
        .during(earlier.at_ns..=forward.at_ns)
        .filter(is_reply)
        .any(Event::is_lost);
    let is_refusal = |step: &&Event| {
        step.receives(MessageKind::ForwardReply)
            && step.lane == from
            && step.op() == earlier.op()
            && step.error().is_some()
    };
    let reply = if let Some(refusal) = trail.between(earlier, forward).find(is_refusal) {
        format!(", and had received `{}`", refusal.text)
    } else if is_lost {
        format!(", but a reply from {other} was lost")
    } else {
        String::new()
    };
    cause.tell(
        earlier,
        format!(
            "{from} had forwarded the same put to {other} at {}{reply}",
            earlier.at()
        ),
    );
    Some(())
}

/// Blames the last membership change if partitions were moving at `event`.
fn new_home(trail: &Trail, event: &Event, cause: &mut Cause) -> Option<()> {
    let ring = trail
        .before(event)
        .find(|step| step.lane == event.lane && step.ring_change().is_some())?;
    if ring.ring_change() != Some(true) {
        return None;
    }

    let fault = trail.fault(..event.at_ns, members::changes_members)?;
    let name = cause.blame(fault);
    cause.tell(
        fault,
        format!("Keys were moving to new homes at the time, following {name}"),
    );
    Some(())
}

/// Returns the arrival of the get that a node answers with `response`, and the replica reads that it sent for
/// that get.
pub fn reads<'a>(trail: &'a Trail, response: &Event) -> Option<(&'a Event, Vec<&'a Event>)> {
    let began = trail
        .before(response)
        .find(|event| event.receives(MessageKind::Get) && event.request == response.request)?;

    let reads = || {
        trail
            .between(began, response)
            .filter(|event| event.lane == began.lane && event.sends(MessageKind::Read))
    };
    // An operation that the node had used before this get arrived belongs to another request.
    let is_new = |read: &&Event| {
        !trail
            .before(began)
            .any(|event| event.lane == began.lane && event.op() == read.op())
    };
    let op = reads().find(is_new).map(|first| first.op());
    Some((began, reads().filter(|event| Some(event.op()) == op).collect()))
}

/// Describes the reply of each node in the quorum of `answer`.
pub fn read_quorum(trail: &Trail, answer: &Event, cause: &mut Cause) -> Option<()> {
    let (began, reads) = reads(trail, answer)?;
    let op = reads.first()?.op();
    let quorum = answer.quorum();
    let mut replies: Vec<&Event> = trail
        .between(began, answer)
        .filter(|event| event.lane == answer.lane && event.receives(MessageKind::ReadReply))
        .filter(|reply| reply.op() == op && reply.peer().is_some_and(|peer| quorum.contains(&peer)))
        .collect();

    let failure = replies.iter().copied().find(|reply| reply.error().is_some());
    if failure.is_some() {
        replies.retain(|reply| reply.error().is_some());
    }
    let word = if failure.is_some() { "although" } else { "where" };
    let nodes = and(&quorum);
    let contents = and(replies.iter().copied().filter_map(describe_reply));
    cause.tell(
        failure.or(replies.last().copied())?,
        format!("It counted {nodes} as its quorum (the R nodes that must answer a read), {word} {contents}"),
    );

    // The replies explain the answer only if one of them was an error.
    let failure = failure?;
    let peer = failure.peer()?;
    if failure.error().is_some_and(Error::is_of_storage)
        && let Some(fault) = obstacles::disk_error(trail, peer, reads[0], failure)
    {
        let name = cause.blame(fault);
        cause.tell(fault, format!("That error came after {name}"));
    }
    Some(())
}

fn describe_reply(reply: &Event) -> Option<String> {
    let peer = reply.peer()?;
    Some(match reply.error() {
        None => format!("{peer} had replied {}", reply.text),
        Some(_) => format!("{peer} had replied with an error, {}", reply.text),
    })
}

/// Explains why no peer told a node that it had lost data, which is how a node finds out.
pub fn empty_after_loss(trail: &Trail, violation: &Violation, cause: &mut Cause) -> Option<()> {
    let node = lane(violation.node?);
    let peer = lane(violation.peer?);
    let reply = trail
        .at(violation.at_ns?)
        .find(|event| event.lane == node && event.sends(MessageKind::ReadReply))?;
    let fault = obstacles::fault_behind_recovery(trail, node, reply)?;

    let loss = cause.blame(fault);
    let key = trail.key();
    let at = reply.at();
    cause.tell(
        reply,
        format!(
            "{node} told {peer} at {at} that {key} does not exist, although it had not refetched its data \
         since {loss}"
        ),
    );

    let start = trail.last_start(reply, node)?;
    let others = (0..trail.cluster.as_ref()?.nodes)
        .map(Lane::Node)
        .filter(|other| *other != node);
    let mut reasons = Vec::new();
    for other in others {
        if let Some(obstacle) = obstacles::between_nodes(trail, (node, other), start)
            && obstacle.fault.is_some_and(|fault| fault.lasts_at(reply.at_ns))
        {
            reasons.push((other, obstacle.predicate(cause)));
        } else {
            let loss = obstacles::fault_behind_recovery(trail, other, reply)
                .filter(|event| event.ends_ns() >= fault.at_ns)?;
            let name = cause.blame(loss);
            reasons.push((other, format!("had also lost data due to {name}")));
        }
    }

    cause.tell(
        start,
        format!(
            "Only a peer can tell {node} that it has lost data, and none did after it started at {}: {}",
            start.at(),
            clauses(reasons)
        ),
    );
    Some(())
}

/// Explains a response that a node sent without a proper quorum.
pub fn short_quorum(trail: &Trail, violation: &Violation, cause: &mut Cause) -> Option<()> {
    let node = lane(violation.node?);
    let problem = &violation.detail;
    let is_read = violation.kind == ViolationKind::ShortReadQuorum;

    // Only the response to a put has a dot.
    let is_match = |event: &&Event| {
        event.lane == node
            && (event.sends(MessageKind::Answer) || event.sends(MessageKind::ForwardReply))
            && event.dot().is_none() == is_read
    };
    let answers: Vec<&Event> = trail
        .at(violation.at_ns.unwrap_or(u64::MAX))
        .filter(is_match)
        .collect();
    let with_write = answers
        .iter()
        .find(|event| violation.write.is_none_or(|write| event.has_write(write)));
    let answer = with_write.or(answers.first())?;

    let what = if is_read {
        "answered a read"
    } else {
        "acknowledged a write"
    };
    let by = and(answer.quorum());
    let request = trail.before(answer).find(|event| {
        event.arrival().is_some() && event.request.is_some() && event.request == answer.request
    });
    let options = request.map(Event::options).unwrap_or_default();
    cause.tell(
        answer,
        format!(
            "{node} {what} of {}{options} at {} on behalf of {by}, but {problem}",
            trail.key(),
            answer.at()
        ),
    );

    if is_read {
        read_quorum(trail, answer, cause)
    } else {
        only_own_copy(trail, answer, cause)
    }
}

/// Explains the acknowledgement `answer` if its node had only its own copy, with hints for other homes.
fn only_own_copy(trail: &Trail, answer: &Event, cause: &mut Cause) -> Option<()> {
    let node = answer.lane;
    let (store, change) = trail.stores_before(answer, node).next()?;
    let (written, _) = trail
        .stores_before(answer, node)
        .find(|(event, _)| event.dot() == answer.dot())?;
    let is_acknowledgement = |event: &Event| {
        event.lane == node && event.receives(MessageKind::WriteReply) && event.error().is_none()
    };
    if change.hints.is_empty() || trail.during(written.at_ns..=answer.at_ns).any(is_acknowledgement) {
        return None;
    }

    let hints = and(&change.hints);
    cause.tell(
        store,
        format!(
            "No other node had confirmed the write: {node} had only its own copy, with a {HINT} for \
             {hints} on the same disk"
        ),
    );
    Some(())
}
