//! Rules for a missing write: either all of its copies are gone, or some homes do not have it.

use std::collections::BTreeSet;

use cartwheel_check::{Violation, ViolationKind};
use cartwheel_core::version::Value;

use super::custody::{Subject, clauses};
use super::trail::{Event, Trail};
use super::{Cause, deletes, obstacles, replacements, requests, settings, settling};
use crate::trace::Lane;
use crate::util::words::{and, join};

const OR_SUCCESSOR: &str = " or a later version that contains it";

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
    let by = answer.by();
    cause.note(format!("W = {}", by.len()));
    if answer
        .by()
        .iter()
        .any(|node| !subject.coordination.homes().contains(node))
    {
        cause.note("sloppy quorum");
    }
    cause.tell(
        answer,
        format!(
            "Client {client} was told at {at} that {} had acknowledged its {what}, but in the end {result}",
            and(by)
        ),
    );
    fate(trail, &subject, end, cause)
}

/// Explains why no home holds the write at `end`.
pub fn fate<'a>(trail: &'a Trail, subject: &Subject<'a>, end: &'a Event, cause: &mut Cause) -> Option<()> {
    let copies = subject.copies(trail, end);
    let holders = subject.holders(trail, end);
    if !holders.is_empty() {
        let lacks_version = |node: &Lane| {
            let state = trail
                .before(end)
                .filter(|event| event.lane == *node)
                .find_map(Event::state);
            subject
                .write
                .zip(state)
                .is_some_and(|(write, state)| !state.has(write))
        };
        let heirs = if holders.iter().any(lacks_version) {
            OR_SUCCESSOR
        } else {
            ""
        };
        cause.tell(
            copies[&holders[0]].arrival,
            format!(
                "At {}, {}{heirs} is only on {}",
                end.at(),
                subject.name,
                and(&holders)
            ),
        );
        lacking(trail, subject, &trail.homes_at(end), end, cause);
        return settling::out_of_time(trail, cause);
    }
    let Some(last) = copies
        .values()
        .filter_map(|copy| copy.removal)
        .max_by_key(|event| event.index)
    else {
        return replacements::replaced(trail, subject.write?, cause);
    };
    if let Some((_, change)) = last.store() {
        let returned =
            trail.violation(|found| found.kind == ViolationKind::Returned && found.successor.is_none());
        match returned.filter(|_| change.before.is_deleted() && change.after.is_empty()) {
            Some(returned) => return deletes::returned(trail, returned, cause),
            None if change.replacements.iter().any(|drop| !drop.is_justified) => {
                return replacements::replaced(trail, subject.write?, cause);
            }
            None => {}
        }
    }
    let mut in_order = Vec::from_iter(&copies);
    in_order.sort_by_key(|(_, copy)| copy.removal.map(|event| event.index));
    let ends: Vec<_> = in_order
        .into_iter()
        .filter_map(|(node, copy)| Some((*node, copy.end(trail, subject, cause)?)))
        .collect();
    let is_inherited = subject.write.is_some_and(|write| {
        copies
            .values()
            .any(|copy| copy.arrival.state().is_some_and(|state| !state.has(write)))
    });
    let heirs = if is_inherited { OR_SUCCESSOR } else { "" };
    cause.tell(
        last,
        format!(
            "Only {} ever stored {}{heirs}: {}",
            and(copies.keys()),
            subject.name,
            clauses(ends)
        ),
    );
    let is_of_write =
        |found: &Violation| found.kind == ViolationKind::ShortWriteQuorum && found.write == subject.write;
    if let Some(short) = trail.violation(is_of_write) {
        return requests::short_quorum(trail, short, cause);
    }
    let mut others = trail.homes_at(last);
    others.retain(|home| !copies.contains_key(home) && subject.coordination.homes().contains(home));
    lacking(trail, subject, &others, last, cause);
    let hindered = copies.iter().filter_map(|(node, copy)| {
        let removal = copy
            .removal
            .filter(|event| event.at_ns < last.at_ns && trail.homes_at(last).contains(node))?;
        let obstacle = obstacles::against_repair(trail, subject, *node, last)?;
        let is_new =
            obstacle.fault.map(|event| event.index) != trail.fault_behind(removal).map(|event| event.index);
        is_new.then_some((*node, obstacle))
    });
    if let hindered @ [(_, first), ..] = &Vec::from_iter(hindered)[..] {
        let reasons = clauses(
            hindered
                .iter()
                .map(|(node, why)| (*node, why.predicate(cause)))
                .collect::<Vec<_>>(),
        );
        cause.note("earlier loss");
        cause.tell(
            first.event,
            format!("Just before the last loss, no repair could restore a copy lost earlier: {reasons}"),
        );
    }
    settings::quorums(trail, subject.acknowledgement(trail), cause);
    Some(())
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
    let mut reason = |node: &Lane| {
        if let Some(copy) = copies.get(node) {
            events.extend(copy.removal);
            return Some((
                *node,
                format!("had stored it, but {}", copy.end(trail, subject, cause)?),
            ));
        }
        let found = obstacles::of_write(trail, subject, *node, end);
        cause.note(if found[0].fault.is_some() {
            "hindered home"
        } else {
            "home that is behind"
        });
        events.push(found[0].event);
        Some((
            *node,
            join(
                found.iter().map(|obstacle| obstacle.predicate(cause)),
                ", and later ",
            ),
        ))
    };
    let reasons: Vec<(Lane, String)> = BTreeSet::from_iter(nodes)
        .into_iter()
        .filter_map(&mut reason)
        .collect();
    let homes = if reasons.len() == 1 { "home" } else { "homes" };
    let Some(event) = events.first() else { return };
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
