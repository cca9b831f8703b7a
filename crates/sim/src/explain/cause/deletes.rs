//! Rules for a value that came back after it was deleted or replaced.

use std::collections::BTreeSet;

use cartwheel_check::{Violation, WriteId};

use super::custody::Subject;
use super::trail::{Event, Store, Trail, lane};
use super::{Cause, missing_copies, obstacles, versions};
use crate::report::Traffic;
use crate::trace::{Lane, MessageKind, MessageTrace};
use crate::util::words::{and, seconds};

/// The term with its definition, for use in a sentence.
pub const HINT: &str = "hint (a note that a home still lacks a write)";

/// Explains a version that is present although a later write replaced or deleted it.
pub fn returned(trail: &Trail, violation: &Violation, cause: &mut Cause) -> Option<()> {
    if violation.successor.is_none() {
        return resurrected(trail, violation, cause);
    }
    match versions::kept_alongside(trail, violation, cause) {
        None if cause.sentences.is_empty() => outlived(trail, violation, cause),
        outcome => outcome,
    }
}

/// Explains a deleted version that came back: the tombstone was reaped too early, a fault restored an old
/// copy, or a message arrived after the reaping.
fn resurrected(trail: &Trail, violation: &Violation, cause: &mut Cause) -> Option<()> {
    let write = violation.write?;
    let node = lane(violation.node?);
    let (event, change) = trail
        .stores_of(violation)
        .find(|(_, change)| change.after.has(write) || change.incoming.has(write))?;
    let source = trail.source((event, change));

    let key = trail.key();
    let is_stored = change.after.has(write);
    let verb = if is_stored { "stored" } else { "received" };
    let route = match source {
        Some((arrival, message)) if change.incoming.has(write) => {
            format!(" from {} ({})", message.from, purpose(arrival))
        }
        _ => String::new(),
    };
    cause.tell(
        event,
        format!(
            "Version {write} of {key} came back after a later delete: {node} {verb} it at {}{route}",
            event.at()
        ),
    );

    let ((written, _), _) = trail.coordination(write)?;
    let reapings: Vec<Store<'_>> = trail
        .stores()
        .take_while(|(step, _)| step.seq < event.seq)
        .filter(|(step, _)| step.seq > written.seq && step.is_reaping())
        .collect();
    let (reaping, _) = *reapings.iter().find(|(step, _)| step.is_at_home())?;
    if reaped_early(trail, reaping, Some(write), cause).is_some() {
        return Some(());
    }

    let holder = match source {
        Some((_, message)) if !change.before.has(write) => message.from,
        _ => node,
    };
    if let Some(fault) = restoring_fault(trail, holder, write, event) {
        return blame_restore(fault, holder, write, reaping, cause);
    }

    // The remaining explanation is a late message, which the node stored when it had no record of the key.
    if !change.before.is_empty() || !is_stored {
        return None;
    }
    let (_, message) = source?;
    let (own_reaping, _) = reapings.iter().rfind(|(step, _)| step.lane == node)?;
    accepted_late(trail, event, message, own_reaping, cause)
}

fn blame_restore(
    fault: &Event,
    holder: Lane,
    write: WriteId,
    reaping: &Event,
    cause: &mut Cause,
) -> Option<()> {
    let name = cause.blame(fault);
    cause.tell(
        fault,
        format!(
            "{holder} had regained {write} due to {name}, and continued with what its disk held at \
             that point"
        ),
    );
    cause.tell(
        reaping,
        format!(
            "Nothing superseded it, because {} had {} at {}",
            reaping.lane,
            reaped(reaping)?,
            reaping.at()
        ),
    );
    Some(())
}

/// Returns the fault, if any, that gave `holder` the version of `write` that it still has at `now`.
fn restoring_fault<'a>(trail: &'a Trail, holder: Lane, write: WriteId, now: &Event) -> Option<&'a Event> {
    let regained = trail
        .before(now)
        .filter(|step| step.lane == holder && step.state().is_some())
        .take_while(|step| step.state().is_some_and(|state| state.has(write)))
        .last()?;
    trail.fault_behind(regained)
}

/// Explains a version that is back because the write that replaced it was lost.
fn outlived(trail: &Trail, violation: &Violation, cause: &mut Cause) -> Option<()> {
    // This rule is only for violations that were found in the final state, which have no time.
    if violation.at_ns.is_some() {
        return None;
    }

    let old = violation.write?;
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
    let (_, change) = event.store()?;
    let names = change.before.names();
    Some(format!(
        "reaped the tombstone (permanently erased the marker for {names})"
    ))
}

/// Explains a tombstone that was reaped while another node still held `write` (or any value, if `write` is
/// `None`). Adds nothing if no node did.
pub fn reaped_early(trail: &Trail, event: &Event, write: Option<WriteId>, cause: &mut Cause) -> Option<()> {
    let latest = latest_updates_elsewhere(trail, event);
    let (held, change) = latest.into_iter().find(|(_, change)| match write {
        Some(write) => change.after.has(write),
        None => !change.after.is_empty() && !change.after.is_deleted(),
    })?;

    let holder = held.lane;
    let role = match &change.hints[..] {
        _ if held.is_at_home() => "a home of the key".into(),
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

/// Returns the last update before `event` on each other node, latest first.
fn latest_updates_elsewhere<'a>(trail: &'a Trail, event: &Event) -> Vec<Store<'a>> {
    let mut seen = BTreeSet::from([event.lane]);
    let mut latest = Vec::new();
    for (step, change) in trail.before(event).filter_map(Event::store) {
        if seen.insert(step.lane) {
            latest.push((step, change));
        }
    }
    latest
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
    let asked: BTreeSet<Lane> = round()
        .filter(|event| event.sends(MessageKind::ReapAsk))
        .filter_map(Event::peer)
        .collect();
    let consents = || round().filter(|event| event.has_key && event.receives(MessageKind::ReapAgree));
    let agreed: BTreeSet<Lane> = consents().filter_map(Event::peer).collect();

    let opening = format!(
        "Reaping requires the agreement of all members, and {leader} had asked {} at {}",
        and(&asked),
        ask.at()
    );
    if let Some(consent) = consents().find(|event| event.peer() == Some(holder)) {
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

    blame_downtime(trail, holder, ask, cause);
    Some(())
}

fn blame_downtime(trail: &Trail, holder: Lane, ask: &Event, cause: &mut Cause) {
    if let Some(down) = trail.down_at(ask, holder)
        && let Some(fault) = obstacles::fault_behind_stop(trail, down, ask)
    {
        let name = cause.blame(fault);
        cause.tell(
            fault,
            format!("{holder} was down at the time, and had been since {name}"),
        );
    }
}
