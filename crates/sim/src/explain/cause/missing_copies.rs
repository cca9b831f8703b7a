//! Rules for a missing write: either all of its copies are gone, or some homes do not have it.

use std::collections::{BTreeMap, BTreeSet};

use cartwheel_check::{Violation, ViolationKind, WriteId};
use cartwheel_core::version::Value;

use super::custody::{Custody, Subject, clauses};
use super::trail::{Event, Trail};
use super::{Cause, deletes, obstacles, replacements, requests, settings, settling};
use crate::trace::Lane;
use crate::util::words::and;

const OR_SUCCESSOR: &str = " or a later version that contains it";

/// Explains an acknowledged write that no home has in the end.
pub fn lost(trail: &Trail, violation: &Violation, cause: &mut Cause) -> Option<()> {
    let subject = Subject::of(trail, violation)?;
    let end = trail.moment(violation);
    let answer = subject.acknowledgement(trail)?;

    let name = &subject.name;
    let key = trail.key();
    let version = subject
        .write
        .and_then(|write| subject.coordination.state()?.version(write));
    let is_delete = version.is_some_and(|version| version.value == Value::Tombstone);
    let what = match subject.write {
        None => format!("change {name} of {key}, which {}", violation.detail),
        Some(_) if is_delete => format!("delete {name} of {key}"),
        Some(_) => format!("write {name} to {key}"),
    };
    let is_held = !subject.holders(trail, end).is_empty();
    let result = match (is_held, is_delete) {
        (true, _) => "no home has it",
        (false, true) => "it has been undone",
        (false, false) => "no node has it",
    };

    let client = answer.lane;
    let at = answer.at();
    let quorum = answer.quorum();
    let homes = subject.coordination.homes();
    cause.note(format!("W = {}", quorum.len()));
    if quorum.iter().any(|node| !homes.contains(node)) {
        cause.note("sloppy quorum");
    }
    cause.tell(
        answer,
        format!(
            "Client {client} was told at {at} that {} had acknowledged its {what}, but in the end {result}",
            and(quorum)
        ),
    );

    fate(trail, &subject, end, cause)
}

/// Explains why no home holds the write at `end`.
pub fn fate<'a>(trail: &'a Trail, subject: &Subject<'a>, end: &'a Event, cause: &mut Cause) -> Option<()> {
    let copies = subject.copies(trail, end);
    let holders = subject.holders(trail, end);
    if !holders.is_empty() {
        cause.tell(
            copies[&holders[0]].arrival,
            describe_holders(trail, subject, &holders, end),
        );
        lacking(trail, subject, &trail.homes_at(end), end, cause);
        return settling::out_of_time(trail, cause);
    }

    let removals = copies.values().filter_map(|copy| copy.removal);
    let Some(last) = removals.max_by_key(|event| event.index) else {
        return replacements::replaced(trail, subject.write?, cause);
    };

    // Other rules explain a delete that was undone after its reaping, and a write that was wrongly replaced.
    let is_resurrection =
        |found: &Violation| found.kind == ViolationKind::Returned && found.successor.is_none();
    if last.is_reaping()
        && let Some(returned) = trail.violation(is_resurrection)
    {
        return deletes::returned(trail, returned, cause);
    }
    if let Some((_, change)) = last.store()
        && change.replacements.iter().any(|drop| !drop.is_justified)
    {
        return replacements::replaced(trail, subject.write?, cause);
    }

    let removals = describe_removals(trail, subject, &copies, cause);
    cause.tell(last, removals);
    if last.is_reaping() {
        tell_return(trail, subject, last, cause);
    }
    why_no_more_copies(trail, subject, &copies, last, cause)
}

/// Says which write came back after `reaping`, although the subject had replaced it. Otherwise, a write that was
/// deleted would not count as lost.
fn tell_return(trail: &Trail, subject: &Subject<'_>, reaping: &Event, cause: &mut Cause) -> Option<()> {
    let written = subject.coordination.state()?;
    let was_replaced = |write: WriteId| {
        !written.has(write) && Subject::of_write(trail, write).is_some_and(|older| older.is_in(written))
    };

    for event in trail.after(reaping) {
        let Some((_, change)) = event.store() else {
            continue;
        };
        let mut writes = change.after.versions().map(|(write, _)| write);
        if let Some(write) = writes.find(|write| !change.before.has(*write) && was_replaced(*write)) {
            let node = event.lane;
            let name = &subject.name;
            let at = event.at();
            cause.tell(
                event,
                format!("At {at}, {node} got {write} back, which {name} had replaced"),
            );
            return Some(());
        }
    }
    None
}

fn describe_holders(trail: &Trail, subject: &Subject<'_>, holders: &[Lane], end: &Event) -> String {
    let lacks_version = |node: &Lane| {
        let state = trail.last_state_change(end, *node).and_then(Event::state);
        subject
            .write
            .zip(state)
            .is_some_and(|(write, state)| !state.has(write))
    };
    let or_successor = if holders.iter().any(lacks_version) {
        OR_SUCCESSOR
    } else {
        ""
    };
    format!(
        "At {}, {}{or_successor} is only on {}",
        end.at(),
        subject.name,
        and(holders)
    )
}

/// Explains why the write had no copies besides `copies`. `last` is the event that removed the last of them.
fn why_no_more_copies<'a>(
    trail: &'a Trail,
    subject: &Subject<'a>,
    copies: &BTreeMap<Lane, Custody<'a>>,
    last: &'a Event,
    cause: &mut Cause,
) -> Option<()> {
    let short_quorum = trail
        .violation(|found| found.kind == ViolationKind::ShortWriteQuorum && found.write == subject.write);
    if let Some(violation) = short_quorum {
        return requests::short_quorum(trail, violation, cause);
    }

    let mut others = trail.homes_at(last);
    others.retain(|home| !copies.contains_key(home) && subject.coordination.homes().contains(home));
    lacking(trail, subject, &others, last, cause);
    blocked_repairs(trail, subject, copies, last, cause);
    if let Some(answer) = subject.acknowledgement(trail) {
        settings::quorums(trail, answer, cause);
    }
    Some(())
}

fn describe_removals(
    trail: &Trail,
    subject: &Subject<'_>,
    copies: &BTreeMap<Lane, Custody<'_>>,
    cause: &mut Cause,
) -> String {
    let mut in_order = Vec::from_iter(copies);
    in_order.sort_by_key(|(_, copy)| copy.removal.map(|event| event.index));
    let mut removals = Vec::new();
    for (node, copy) in in_order {
        if let Some(predicate) = copy.describe_removal(trail, subject, cause) {
            removals.push((*node, predicate));
        }
    }

    let mut first_states = copies.values().filter_map(|copy| copy.arrival.state());
    let or_successor = match subject.write {
        Some(write) if first_states.any(|state| !state.has(write)) => OR_SUCCESSOR,
        _ => "",
    };
    let nodes = and(copies.keys());
    let removals = clauses(removals);
    format!(
        "Only {nodes} ever stored {}{or_successor}: {removals}",
        subject.name
    )
}

/// Explains what kept repairs from the homes that lost their copies before `last`, the final loss.
fn blocked_repairs<'a>(
    trail: &'a Trail,
    subject: &Subject<'a>,
    copies: &BTreeMap<Lane, Custody<'a>>,
    last: &'a Event,
    cause: &mut Cause,
) {
    let homes = trail.homes_at(last);
    let mut blocked = Vec::new();
    for (node, copy) in copies {
        // The fault that removed the copy has been mentioned already.
        if let Some(removal) = copy.removal
            && removal.at_ns < last.at_ns
            && homes.contains(node)
            && let Some(obstacle) = obstacles::against_repair(trail, subject, *node, last)
            && !obstacle.is_due_to(trail.fault_behind(removal))
        {
            blocked.push((*node, obstacle));
        }
    }

    let Some((_, first)) = blocked.first() else { return };
    let reasons = obstacles::describe(&blocked, cause);
    cause.note("earlier loss");
    cause.tell(
        first.event,
        format!("Just before the last loss, no repair could restore a copy lost earlier: {reasons}"),
    );
}

/// Explains why `nodes` do not have the write at `end`. Adds nothing if `nodes` is empty.
pub fn lacking<'a>(
    trail: &'a Trail,
    subject: &Subject<'a>,
    nodes: &[Lane],
    end: &'a Event,
    cause: &mut Cause,
) {
    let copies = subject.copies(trail, end);
    let mut events = Vec::new();
    let mut reasons = Vec::new();
    for node in BTreeSet::from_iter(nodes) {
        if let Some(copy) = copies.get(node) {
            events.extend(copy.removal);
            if let Some(removal) = copy.describe_removal(trail, subject, cause) {
                reasons.push((*node, format!("had stored it, but {removal}")));
            }
            continue;
        }

        let found = obstacles::of_write(trail, subject, *node, end);
        cause.note(if found[0].fault.is_some() {
            "hindered home"
        } else {
            "home that is behind"
        });
        events.push(found[0].event);

        let mut predicates = Vec::new();
        for obstacle in found {
            predicates.push(obstacle.predicate(cause));
        }
        reasons.push((*node, predicates.join(", and later ")));
    }

    let Some(event) = events.first() else { return };
    let homes = if reasons.len() == 1 { "home" } else { "homes" };
    let name = &subject.name;
    let nodes = and(reasons.iter().map(|(node, _)| node));
    let off = settings::repairs_off(trail);
    cause.tell(
        event,
        format!(
            "{name} was not on the {homes} {nodes} at {}{off}: {}",
            end.at(),
            clauses(reasons)
        ),
    );
}
