//! Finds out why a response was wrong, and how one put became two writes.

use super::deletes::HINT;
use super::lost_writes::DOT;
use super::trail::{Event, Trail, strikes};
use super::{Cause, Mentions};
use crate::scenario::Fault;
use crate::views::trace::Lane;
use crate::views::words::and;

pub fn done_twice(trail: &Trail, mentions: &Mentions, cause: &mut Cause) -> Option<()> {
    second_dot(trail, mentions, cause)
        .or_else(|| cause.sentences.is_empty().then(|| unknown_request(trail, mentions, cause))?)
}

/// A delete has no value by which the simulator could tell its write under another request id.
fn unknown_request(trail: &Trail, mentions: &Mentions, cause: &mut Cause) -> Option<()> {
    let node = mentions.node(0).filter(|_| mentions.sentence.contains("no client had sent"))?;
    let (event, _) = trail
        .stores_at(node, mentions.time(0)?)
        .find(|(it, _)| it.field("update") == "coordinate" && it.field("write").is_null())?;
    let (key, at) = (trail.key(), event.at());
    cause.tell(event, format!("{node} stored a put to {key} at {at} under a request id that no client had sent, so it could take effect twice"));
    let forward = trail
        .before(event)
        .find(|it| it.sends("forward") && it.peer() == Some(node) && it.field("write").is_null())?;
    cause.tell(forward, format!("{} had forwarded it there under that id at {}", forward.lane, forward.at()));
    Some(())
}

fn second_dot(trail: &Trail, mentions: &Mentions, cause: &mut Cause) -> Option<()> {
    let stores = trail
        .stores_at(mentions.node(0)?, mentions.time(0)?)
        .filter_map(|(event, it)| Some((event, it.issued.as_ref()?)));
    let (second, issued) = stores
        .rev()
        .find(|(_, issued)| mentions.sentence.contains(&format!(" issued {} for ", issued.dot)))?;
    let (write, node, key) = (issued.write, second.lane, trail.key());
    let (put, ((first, _), earlier)) = (trail.put(write)?, trail.coordination(write)?);
    let what = match first.lane {
        _ if earlier.dot == issued.dot => {
            format!("could become two writes: {node} did not know it as that request, and gave it a {DOT}")
        }
        other => {
            format!("became two writes: {other} gave it a {DOT} at {}, and {node} another one", first.at())
        }
    };
    cause.tell(second, format!("The put {write} of client {} to {key} {what} at {}", put.lane, second.at()));
    let is_offer = |it: &Event| it.sends("forward") && it.field("write") == write.0;
    let forward = trail.before(second).find(|it| is_offer(it) && it.peer() == Some(node))?;
    let request = |event: &Event| event.message.as_ref()?.request;
    let id =
        if request(forward) == request(put) { "" } else { ", under another request id than the client's" };
    let (from, at) = (forward.lane, forward.at());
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
    let is_reply =
        |it: &&Event| it.lane == other && it.peer() == Some(from) && it.field("op") == earlier.field("op");
    let is_lost = trail.during(earlier.at_ns..=forward.at_ns).filter(is_reply).any(Event::is_lost);
    let reply = if is_lost { format!(", but a reply of {other} was lost") } else { String::new() };
    cause.tell(earlier, format!("{from} had forwarded the same put to {other} at {}{reply}", earlier.at()));
    Some(())
}

fn new_home(trail: &Trail, event: &Event, cause: &mut Cause) -> Option<()> {
    let ring = trail.before(event).find(|it| it.lane == event.lane && it.field("event") == "ring_changed")?;
    let fault = trail
        .fault(..event.at_ns, super::members::changes_members)
        .filter(|_| !ring.field("status").is_null())?;
    let name = cause.blame(fault);
    cause.tell(fault, format!("Keys were moving to new homes then, since {name}"));
    Some(())
}

pub fn stale_read(trail: &Trail, mentions: &Mentions, cause: &mut Cause) -> Option<()> {
    let (write, node) = (mentions.write(0)?, mentions.node(0)?);
    let lacks_it =
        |it: &Event| it.field("writes").as_array().is_some_and(|all| all.iter().all(|it| *it != write.0));
    let is_it =
        |it: &&Event| it.lane == node && it.sends("answer") && it.field("dot").is_null() && lacks_it(it);
    let answer = trail.during(mentions.time(1)?).find(is_it)?;
    let (key, at) = (trail.key(), answer.at());
    cause.tell(
        answer,
        format!(
            "{node} answered a read of {key} at {at} without {write}, which had been acknowledged before"
        ),
    );
    read_quorum(trail, answer, cause)
}

/// Tells what each node that `answer` names had replied.
fn read_quorum(trail: &Trail, answer: &Event, cause: &mut Cause) -> Option<()> {
    let (node, request) = (answer.lane, answer.message.as_ref()?.request);
    let is_request =
        |it: &&Event| it.receives("get") && it.message.as_ref().is_some_and(|it| it.request == request);
    let began = trail.before(answer).filter(|it| it.lane == node).find(is_request)?;
    let own =
        || trail.events.iter().filter(|it| it.lane == node && (began.seq..answer.seq).contains(&it.seq));
    let op = own().find(|it| it.sends("read") && it.at_ns == began.at_ns)?.field("op");
    let by = answer.list("by");
    let is_named = |lane: Lane| by.contains(&&*lane.to_string());
    let replies = own()
        .filter(|it| it.receives("read-reply") && it.field("op") == op && it.peer().is_some_and(is_named));
    let replies: Vec<&Event> = replies.collect();
    let said = |reply: &&Event| match reply.field("error").is_null() {
        true => Some(format!("{} had replied {}", reply.peer()?, reply.text)),
        false => Some(format!("{} had replied with an error, {}", reply.peer()?, reply.text)),
    };
    let error = replies.iter().find(|it| !it.field("error").is_null());
    let word = if error.is_some() { "although" } else { "where" };
    cause.tell(
        error.or(replies.last())?,
        format!(
            "It counted {} as its quorum (the R nodes that must answer a read), {word} {}",
            and(&by),
            and(replies
                .iter()
                .filter(|it| error.is_none() || !it.field("error").is_null())
                .filter_map(said)
                .collect::<Vec<_>>())
        ),
    );
    let peer = error?.peer()?;
    if error?.field("error") != "storage" {
        return Some(());
    }
    let is_of_disk = |fault: &Fault| matches!(fault, Fault::ReadErrors { .. } | Fault::CorruptRecord { .. });
    let Some(fault) = trail.fault(..answer.at_ns, |fault| is_of_disk(fault) && strikes(fault, peer)) else {
        return Some(());
    };
    let name = cause.blame(fault);
    cause.tell(fault, format!("That error came after {name}"));
    Some(())
}

pub fn short_quorum(trail: &Trail, mentions: &Mentions, cause: &mut Cause) -> Option<()> {
    let (node, (_, problem)) = (mentions.node(0)?, mentions.sentence.split_once(" for it, but ")?);
    let is_read = mentions.sentence.contains(" responded to a read of ");
    let is_it = |it: &&Event| {
        let dot = it.field("dot").as_str();
        let is_of_sentence = dot.map_or(is_read, |dot| mentions.sentence.contains(&format!(" {dot} of ")));
        it.lane == node && (it.sends("answer") || it.sends("forward-reply")) && is_of_sentence
    };
    let answer = trail.during(mentions.time(0)?).find(is_it)?;
    let (what, by) =
        (if is_read { "answered a read" } else { "acknowledged a write" }, and(answer.list("by")));
    cause.tell(
        answer,
        format!("{node} {what} of {} at {} in the name of {by}, but {problem}", trail.key(), answer.at()),
    );
    if is_read {
        return read_quorum(trail, answer, cause);
    }
    let (store, change) = trail.stores_before(answer, node).next()?;
    let written = trail.stores_before(answer, node).find(|(it, _)| it.field("dot") == answer.field("dot"))?.0;
    let is_acknowledgement =
        |it: &Event| it.lane == node && it.receives("write-reply") && it.field("error").is_null();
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
