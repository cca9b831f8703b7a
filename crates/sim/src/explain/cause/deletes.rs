//! Rules for a value that came back after it was deleted or replaced.

use cartwheel_check::{Violation, WriteId};

use super::custody::Subject;
use super::trail::{Event, Store, Trail, lane};
use super::{Cause, missing_copies, obstacles, versions};
use crate::report::Traffic;
use crate::trace::{Lane, MessageKind, MessageTrace};
use crate::util::words::{and, seconds};

pub const HINT: &str = "hint (a note that a home still lacks a write)";

pub fn returned(trail: &Trail, violation: &Violation, cause: &mut Cause) -> Option<()> {
    if violation.successor.is_some() {
        return versions::kept_alongside(trail, violation, cause).or_else(|| {
            cause
                .sentences
                .is_empty()
                .then(|| outlived(trail, violation, cause))?
        });
    }
    let write = violation.write?;
    let node = lane(violation.node?);
    let arrival = trail
        .stores_of(violation)
        .find(|(_, change)| change.after.has(write) || change.incoming.has(write))?;
    let verb = if arrival.1.after.has(write) {
        "stored"
    } else {
        "received"
    };
    let event = arrival.0;
    let key = trail.key();
    let source = trail.source(arrival);
    let route = source
        .filter(|_| arrival.1.incoming.has(write))
        .map_or_else(String::new, |(arrived, message)| {
            format!(" from {} ({})", message.from, purpose(arrived))
        });
    cause.tell(
        event,
        format!(
            "Version {write} of {key} came back after a later delete: {node} {verb} it at {}{route}",
            event.at()
        ),
    );
    let written = trail.coordination(write)?.0.0;
    let is_reaping = |(step, change): &Store<'_>| {
        step.seq > written.seq && change.before.is_deleted() && change.after.is_empty()
    };
    let reapings: Vec<Store<'_>> = trail
        .stores()
        .take_while(|(step, _)| step.seq < event.seq)
        .filter(is_reaping)
        .collect();
    let of_home = |(step, change): &&Store<'_>| change.homes.iter().any(|home| Lane::of(*home) == step.lane);
    let reaping = *reapings.iter().find(of_home)?;
    if reaped_early(trail, reaping, Some(write), cause).is_some() {
        return Some(());
    }
    let holder = source
        .filter(|_| !arrival.1.before.has(write))
        .map_or(node, |(_, message)| message.from);
    let copy = trail
        .before(event)
        .filter(|step| step.lane == holder && step.state().is_some());
    let regained = copy
        .take_while(|step| step.state().is_some_and(|state| state.has(write)))
        .last();
    if let Some(fault) = regained.and_then(|step| trail.fault_behind(step)) {
        let name = cause.blame(fault);
        cause.tell(
            fault,
            format!(
                "{holder} had regained {write} due to {name}, and continued with what its disk held at \
                 that point"
            ),
        );
        cause.tell(
            reaping.0,
            format!(
                "Nothing superseded it, because {} had {} at {}",
                reaping.0.lane,
                reaped(reaping.0)?,
                reaping.0.at()
            ),
        );
        return Some(());
    }
    let (_, message) = source.filter(|_| arrival.1.before.is_empty() && arrival.1.after.has(write))?;
    let (own, _) = reapings.iter().rfind(|(step, _)| step.lane == node)?;
    accepted_late(trail, event, message, own, cause)
}

/// Explains a version that is back because the write that replaced it was lost.
fn outlived(trail: &Trail, violation: &Violation, cause: &mut Cause) -> Option<()> {
    let old = violation.write.filter(|_| violation.at_ns.is_none())?;
    let successor = Subject::of_write(trail, violation.successor?)?;
    let key = trail.key();
    let new = &successor.name;
    cause.tell(
        successor.coordination,
        format!(
            "In the end, {key} has {old}, although the writer of {new} had read it, and so replaced it at {}",
            successor.coordination.at()
        ),
    );
    missing_copies::fate(trail, &successor, trail.moment(violation), cause)
}

/// Explains why a node stored a version at `event` although it had reaped the key at `own`.
fn accepted_late(
    trail: &Trail,
    event: &Event,
    message: &MessageTrace,
    own: &Event,
    cause: &mut Cause,
) -> Option<()> {
    let node = event.lane;
    cause.tell(
        own,
        format!(
            "{node} accepted it although it had {} at {}, and so had no record of the key",
            reaped(own)?,
            own.at()
        ),
    );
    let is_match = |step: &&Event| {
        step.lane == message.from && step.sends(MessageKind::Write) && step.peer() == Some(node)
    };
    let sent = trail
        .during(message.sent_ns..=message.sent_ns)
        .find(is_match)
        .filter(|step| step.seq < own.seq)?;
    let from = message.from;
    let at = sent.at();
    let took = seconds(event.at_ns - sent.at_ns);
    cause.tell(
        sent,
        format!(
            "{from} had sent that message at {at}, before the reaping, and it took {took} to take effect"
        ),
    );
    Some(())
}

pub fn purpose(arrival: &Event) -> &'static str {
    match arrival.purpose() {
        Some(Traffic::ReadRepair) => "a read repair, which updates a copy that a read found out of date",
        Some(Traffic::Hints) => "hinted handoff, which delivers a write that a home has missed",
        Some(Traffic::AntiEntropy) => "anti-entropy, which compares copies in the background",
        Some(Traffic::Handoff) => "a handoff, which moves a record to its homes",
        _ => "as part of a client's request",
    }
}

fn reaped(event: &Event) -> Option<String> {
    Some(format!(
        "reaped the tombstone (permanently erased the marker for {})",
        event.store()?.1.before.names()
    ))
}

/// Explains a tombstone that was reaped while another node still held `write` (or any value, if `write` is
/// `None`). Adds nothing if no node did.
pub fn reaped_early(
    trail: &Trail,
    (event, _): Store<'_>,
    write: Option<WriteId>,
    cause: &mut Cause,
) -> Option<()> {
    let mut seen = vec![event.lane];
    let mut latest = trail.before(event).filter_map(Event::store).filter(|(step, _)| {
        let is_new = !seen.contains(&step.lane);
        seen.push(step.lane);
        is_new
    });
    let (held, change) = latest.find(|(_, change)| match write {
        Some(write) => change.after.has(write),
        None => !change.after.is_empty() && !change.after.is_deleted(),
    })?;
    let holder = held.lane;
    let is_home = change.homes.iter().any(|home| Lane::of(*home) == held.lane);
    let role = match &change.hints[..] {
        _ if is_home => "a home of the key".into(),
        [] => "not a home of the key".into(),
        hints => format!("a fallback with a {HINT} for {}", and(hints)),
    };
    let node = event.lane;
    let at = event.at();
    let names = change.after.names();
    cause.tell(
        event,
        format!(
            "{node} {} at {at}, while {holder}, {role}, had last stored {names}",
            reaped(event)?
        ),
    );
    let result = agreement(trail, event, holder, cause);
    cause.follow_up(result);
    Some(())
}

/// Describes the role of `holder` in the round that approved `reaping`.
fn agreement(trail: &Trail, reaping: &Event, holder: Lane, cause: &mut Cause) -> Option<()> {
    let ask = trail
        .before(reaping)
        .find(|event| event.has_key && event.sends(MessageKind::ReapAsk))?;
    let orders = trail
        .before(reaping)
        .take_while(|event| event.seq > ask.seq)
        .filter(|event| event.has_key && event.sends(MessageKind::ReapDrop));
    let leader = ask.lane;
    let decision = orders.last().unwrap_or(reaping);
    let round = || {
        trail
            .before(decision)
            .filter(|event| event.lane == leader && event.op() == ask.op())
    };
    let peers = |is_wanted: fn(&Event) -> bool| {
        let mut peers: Vec<Lane> = round()
            .filter(|event| is_wanted(event))
            .filter_map(Event::peer)
            .collect();
        peers.sort();
        peers.dedup();
        peers
    };
    let asked = peers(|event| event.sends(MessageKind::ReapAsk));
    let agreed = peers(|event| event.has_key && event.receives(MessageKind::ReapAgree));
    let opening = format!(
        "Reaping requires the agreement of all members, and {leader} had asked {} at {}",
        and(&asked),
        ask.at()
    );
    if agreed.contains(&holder) {
        let consent = round().find(|event| {
            event.has_key && event.receives(MessageKind::ReapAgree) && event.peer() == Some(holder)
        })?;
        cause.tell(consent, format!("{opening}; {holder} agreed despite its copy"));
    } else if asked.contains(&holder) {
        let agreed = if agreed.is_empty() {
            "no other node".into()
        } else {
            format!("only {}", and(&agreed))
        };
        cause.tell(
            ask,
            format!("{opening}, but it went ahead when {agreed} had agreed, without {holder}"),
        );
    } else if holder != leader {
        cause.tell(ask, format!("{opening}, but not {holder}"));
    }
    if let Some(fault) = trail
        .down_at(ask, holder)
        .and_then(|down| obstacles::behind_stop(trail, down, ask))
    {
        let name = cause.blame(fault);
        cause.tell(
            fault,
            format!("{holder} was down at the time, and had been since {name}"),
        );
    }
    Some(())
}
