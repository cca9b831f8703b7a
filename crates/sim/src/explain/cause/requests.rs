//! Rules for wrong responses, and for a put that became two writes.

use cartwheel_check::{Violation, ViolationKind};

use super::custody::clauses;
use super::deletes::HINT;
use super::dots::DOT;
use super::trail::{Event, Trail, lane};
use super::{Cause, obstacles};
use crate::trace::fields::{Error, UpdateKind};
use crate::trace::recording::StepKind;
use crate::trace::{Lane, MessageKind};
use crate::util::words::and;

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

pub fn applied_twice(trail: &Trail, violation: &Violation, cause: &mut Cause) -> Option<()> {
    let (second, issued) = trail
        .stores_of(violation)
        .find_map(|(event, change)| Some((event, change.issued.as_ref()?)))?;
    let write = issued.write;
    let node = second.lane;
    let key = trail.key();
    let put = trail.put(write)?;
    let ((first, _), earlier) = trail.coordination(write)?;
    let what = match first.lane {
        _ if earlier.dot == issued.dot => {
            format!(
                "could become two writes: {node} did not recognize it as that request, and gave it a {DOT}"
            )
        }
        other => {
            format!(
                "became two writes: {other} gave it a {DOT} at {}, and {node} gave it another",
                first.at()
            )
        }
    };
    cause.tell(
        second,
        format!(
            "The put {write} of client {} to {key} {what} at {}",
            put.lane,
            second.at()
        ),
    );
    let is_offer = |step: &Event| step.sends(MessageKind::Forward) && step.write() == Some(write);
    let forward = trail
        .before(second)
        .find(|step| is_offer(step) && step.peer() == Some(node))?;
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
    let earlier = trail
        .before(forward)
        .find(|step| step.lane == from && is_offer(step) && step.peer() != Some(node))?;
    let other = earlier.peer()?;
    let is_reply =
        |step: &&Event| step.lane == other && step.peer() == Some(from) && step.op() == earlier.op();
    let is_lost = trail
        .during(earlier.at_ns..=forward.at_ns)
        .filter(is_reply)
        .any(Event::is_lost);
    let reply = if is_lost {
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

fn new_home(trail: &Trail, event: &Event, cause: &mut Cause) -> Option<()> {
    let ring = trail
        .before(event)
        .find(|step| step.lane == event.lane && step.ring_change().is_some())?;
    let fault = trail
        .fault(..event.at_ns, super::members::changes_members)
        .filter(|_| ring.ring_change() == Some(true))?;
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
    let own = || {
        trail
            .between(began, answer)
            .filter(|event| event.lane == answer.lane)
    };
    let op = reads.first()?.op();
    let by = answer.by();
    let is_named = |lane: Lane| by.contains(&lane);
    let replies = own().filter(|event| {
        event.receives(MessageKind::ReadReply) && event.op() == op && event.peer().is_some_and(is_named)
    });
    let replies: Vec<&Event> = replies.collect();
    let said = |reply: &&Event| {
        if reply.error().is_none() {
            Some(format!("{} had replied {}", reply.peer()?, reply.text))
        } else {
            Some(format!(
                "{} had replied with an error, {}",
                reply.peer()?,
                reply.text
            ))
        }
    };
    let error = replies.iter().find(|reply| reply.error().is_some());
    let word = if error.is_some() { "although" } else { "where" };
    cause.tell(
        error.or(replies.last())?,
        format!(
            "It counted {} as its quorum (the R nodes that must answer a read), {word} {}",
            and(&by),
            and(replies
                .iter()
                .filter(|reply| error.is_none() || reply.error().is_some())
                .filter_map(said)
                .collect::<Vec<_>>())
        ),
    );
    let peer = error?.peer()?;
    let error = error?;
    let fault = obstacles::disk_error(trail, peer, reads[0], error)
        .filter(|_| error.error().is_some_and(Error::is_of_storage));
    let Some(fault) = fault else { return Some(()) };
    let name = cause.blame(fault);
    cause.tell(fault, format!("That error came after {name}"));
    Some(())
}

/// Explains why no peer told a node that it had lost data, which is how a node finds out.
pub fn empty_after_loss(trail: &Trail, violation: &Violation, cause: &mut Cause) -> Option<()> {
    let node = lane(violation.node?);
    let peer = lane(violation.peer?);
    let reply = trail
        .at(violation.at_ns?)
        .find(|event| event.lane == node && event.sends(MessageKind::ReadReply))?;
    let fault = obstacles::behind_recovery(trail, node, reply)?;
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
    let start = trail
        .before(reply)
        .find(|event| event.lane == node && event.what == StepKind::Up)?;
    let mut silence = |other: Lane| match obstacles::between_nodes(trail, (node, other), start) {
        Some(obstacle) if obstacle.fault.is_some_and(|fault| fault.lasts_at(reply.at_ns)) => {
            Some((other, obstacle.predicate(cause)))
        }
        _ => {
            let loss = obstacles::behind_recovery(trail, other, reply)
                .filter(|event| event.ends_ns() >= fault.at_ns)?;
            Some((other, format!("had also lost data due to {}", cause.blame(loss))))
        }
    };
    let others = (0..trail.cluster.as_ref()?.nodes)
        .map(Lane::Node)
        .filter(|other| *other != node);
    let reasons: Vec<(Lane, String)> = others.map(&mut silence).collect::<Option<_>>()?;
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

pub fn short_quorum(trail: &Trail, violation: &Violation, cause: &mut Cause) -> Option<()> {
    let node = lane(violation.node?);
    let problem = &violation.detail;
    let is_read = violation.kind == ViolationKind::ShortReadQuorum;
    let is_match = |event: &&Event| {
        event.lane == node
            && (event.sends(MessageKind::Answer) || event.sends(MessageKind::ForwardReply))
            && event.dot().is_none() == is_read
    };
    let of_write = |event: &&Event| violation.write.is_none_or(|write| event.has_write(write));
    let answers = || trail.at(violation.at_ns.unwrap_or(u64::MAX)).filter(is_match);
    let answer = answers().find(of_write).or_else(|| answers().next())?;
    let what = if is_read {
        "answered a read"
    } else {
        "acknowledged a write"
    };
    let by = and(answer.by());
    cause.tell(
        answer,
        format!(
            "{node} {what} of {} at {} on behalf of {by}, but {problem}",
            trail.key(),
            answer.at()
        ),
    );
    if is_read {
        return read_quorum(trail, answer, cause);
    }
    let (store, change) = trail.stores_before(answer, node).next()?;
    let written = trail
        .stores_before(answer, node)
        .find(|(event, _)| event.dot() == answer.dot())?
        .0;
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
