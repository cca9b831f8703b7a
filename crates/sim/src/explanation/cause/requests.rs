//! Finds out why a response was wrong, and how one put became two writes.

use cartwheel_check::{Violation, ViolationKind};

use super::custody::clauses;
use super::deletes::HINT;
use super::dots::DOT;
use super::trail::{Event, Trail, lane};
use super::{Cause, obstacles};
use crate::explanation::trace::fields::{Error, UpdateKind};
use crate::explanation::trace::recording::StepKind;
use crate::explanation::trace::{Lane, MessageKind};
use crate::explanation::words::and;

pub fn unknown_request(trail: &Trail, violation: &Violation, cause: &mut Cause) -> Option<()> {
    // The value of a put tells its write even under another request id. A delete has no value.
    if trail.stores_of(violation).any(|(_, change)| change.issued.is_some()) {
        return done_twice(trail, violation, cause);
    }
    let node = lane(violation.node?);
    let (event, _) =
        trail.stores_of(violation).find(|(it, _)| it.update() == Some(UpdateKind::Coordinate))?;
    let key = trail.key();
    let at = event.at();
    cause.tell(event, format!("{node} stored a put to {key} at {at} under a request id that no client had sent, so it could take effect twice"));
    let forward = trail
        .before(event)
        .find(|it| it.sends(MessageKind::Forward) && it.peer() == Some(node) && it.write().is_none())?;
    cause.tell(forward, format!("{} had forwarded it there under that id at {}", forward.lane, forward.at()));
    Some(())
}

pub fn done_twice(trail: &Trail, violation: &Violation, cause: &mut Cause) -> Option<()> {
    let (second, issued) =
        trail.stores_of(violation).find_map(|(event, it)| Some((event, it.issued.as_ref()?)))?;
    let write = issued.write;
    let node = second.lane;
    let key = trail.key();
    let put = trail.put(write)?;
    let ((first, _), earlier) = trail.coordination(write)?;
    let what = match first.lane {
        _ if earlier.dot == issued.dot => {
            format!("could become two writes: {node} did not know it as that request, and gave it a {DOT}")
        }
        other => {
            format!("became two writes: {other} gave it a {DOT} at {}, and {node} another one", first.at())
        }
    };
    cause.tell(second, format!("The put {write} of client {} to {key} {what} at {}", put.lane, second.at()));
    let is_offer = |it: &Event| it.sends(MessageKind::Forward) && it.write() == Some(write);
    let forward = trail.before(second).find(|it| is_offer(it) && it.peer() == Some(node))?;
    let request = |event: &Event| event.message.as_ref()?.request;
    let id =
        if request(forward) == request(put) { "" } else { ", under another request id than the client's" };
    let from = forward.lane;
    let at = forward.at();
    if from == first.lane && forward.seq > first.seq {
        let what = "the client's put itself, and not only the version that it had made of it";
        cause.tell(
            forward,
            format!("{from} had already coordinated the put when it sent {node} at {at} {what}{id}"),
        );
        return new_home(trail, second, cause);
    }
    cause.tell(forward, format!("{node} got the put from {from}, which forwarded it there at {at}{id}"));
    let earlier =
        trail.before(forward).find(|it| it.lane == from && is_offer(it) && it.peer() != Some(node))?;
    let other = earlier.peer()?;
    let is_reply = |it: &&Event| it.lane == other && it.peer() == Some(from) && it.op() == earlier.op();
    let is_lost = trail.during(earlier.at_ns..=forward.at_ns).filter(is_reply).any(Event::is_lost);
    let reply = if is_lost { format!(", but a reply of {other} was lost") } else { String::new() };
    cause.tell(earlier, format!("{from} had forwarded the same put to {other} at {}{reply}", earlier.at()));
    Some(())
}

fn new_home(trail: &Trail, event: &Event, cause: &mut Cause) -> Option<()> {
    let ring = trail.before(event).find(|it| it.lane == event.lane && it.ring_change().is_some())?;
    let fault = trail
        .fault(..event.at_ns, super::members::changes_members)
        .filter(|_| ring.ring_change() == Some(true))?;
    let name = cause.blame(fault);
    cause.tell(fault, format!("Keys were moving to new homes then, since {name}"));
    Some(())
}

/// Returns the arrival of the get that a node ends with `response`, and the reads that it has sent for it.
pub fn reads<'a>(trail: &'a Trail, response: &Event) -> Option<(&'a Event, Vec<&'a Event>)> {
    let began =
        trail.before(response).find(|it| it.receives(MessageKind::Get) && it.request == response.request)?;
    let reads =
        || trail.between(began, response).filter(|it| it.lane == began.lane && it.sends(MessageKind::Read));
    let is_new = |read: &&Event| !trail.before(began).any(|it| it.lane == began.lane && it.op() == read.op());
    let op = reads().find(is_new).map(|first| first.op());
    Some((began, reads().filter(|it| Some(it.op()) == op).collect()))
}

/// Tells what each node that `answer` names had replied.
pub fn read_quorum(trail: &Trail, answer: &Event, cause: &mut Cause) -> Option<()> {
    let (began, reads) = reads(trail, answer)?;
    let own = || trail.between(began, answer).filter(|it| it.lane == answer.lane);
    let op = reads.first()?.op();
    let by = answer.by();
    let is_named = |lane: Lane| by.contains(&lane);
    let replies = own()
        .filter(|it| it.receives(MessageKind::ReadReply) && it.op() == op && it.peer().is_some_and(is_named));
    let replies: Vec<&Event> = replies.collect();
    let said = |reply: &&Event| {
        if reply.error().is_none() {
            Some(format!("{} had replied {}", reply.peer()?, reply.text))
        } else {
            Some(format!("{} had replied with an error, {}", reply.peer()?, reply.text))
        }
    };
    let error = replies.iter().find(|it| it.error().is_some());
    let word = if error.is_some() { "although" } else { "where" };
    cause.tell(
        error.or(replies.last())?,
        format!(
            "It counted {} as its quorum (the R nodes that must answer a read), {word} {}",
            and(&by),
            and(replies
                .iter()
                .filter(|it| error.is_none() || it.error().is_some())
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

/// A node learns of its loss from its peers. So the chain tells why none of them has told it.
pub fn empty_after_loss(trail: &Trail, violation: &Violation, cause: &mut Cause) -> Option<()> {
    let node = lane(violation.node?);
    let peer = lane(violation.peer?);
    let reply = trail.at(violation.at_ns?).find(|it| it.lane == node && it.sends(MessageKind::ReadReply))?;
    let fault = obstacles::behind_recovery(trail, node, reply)?;
    let loss = cause.blame(fault);
    let key = trail.key();
    let at = reply.at();
    cause.tell(reply, format!("{node} told {peer} at {at} that there is nothing of {key}, although it had not fetched its data again since {loss}"));
    let start = trail.before(reply).find(|it| it.lane == node && it.what == StepKind::Up)?;
    let mut silence = |other: Lane| match obstacles::between_nodes(trail, (node, other), start) {
        Some(obstacle) if obstacle.fault.is_some_and(|it| it.lasts_at(reply.at_ns)) => {
            Some((other, obstacle.predicate(cause)))
        }
        _ => {
            let loss =
                obstacles::behind_recovery(trail, other, reply).filter(|it| it.ends_ns() >= fault.at_ns)?;
            Some((other, format!("had lost data too, through {}", cause.blame(loss))))
        }
    };
    let others = (0..trail.cluster.as_ref()?.nodes).map(Lane::Node).filter(|other| *other != node);
    let reasons: Vec<(Lane, String)> = others.map(&mut silence).collect::<Option<_>>()?;
    cause.tell(
        start,
        format!(
            "Only a peer can tell {node} of its loss, and none did after its start at {}: {}",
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
    let is_it = |it: &&Event| {
        it.lane == node
            && (it.sends(MessageKind::Answer) || it.sends(MessageKind::ForwardReply))
            && it.dot().is_none() == is_read
    };
    let of_write = |it: &&Event| violation.write.is_none_or(|write| it.has_write(write));
    let answers = || trail.at(violation.at_ns.unwrap_or(u64::MAX)).filter(is_it);
    let answer = answers().find(of_write).or_else(|| answers().next())?;
    let what = if is_read { "answered a read" } else { "acknowledged a write" };
    let by = and(answer.by());
    cause.tell(
        answer,
        format!("{node} {what} of {} at {} in the name of {by}, but {problem}", trail.key(), answer.at()),
    );
    if is_read {
        return read_quorum(trail, answer, cause);
    }
    let (store, change) = trail.stores_before(answer, node).next()?;
    let written = trail.stores_before(answer, node).find(|(it, _)| it.dot() == answer.dot())?.0;
    let is_acknowledgement =
        |it: &Event| it.lane == node && it.receives(MessageKind::WriteReply) && it.error().is_none();
    if change.hints.is_empty() || trail.during(written.at_ns..=answer.at_ns).any(is_acknowledgement) {
        return None;
    }
    let hints = and(&change.hints);
    cause.tell(
        store,
        format!("No other node had confirmed the write: {node} had only its own copy, with a {HINT} for {hints} on the same disk"),
    );
    Some(())
}
