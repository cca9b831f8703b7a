//! Rules for an invalid ring, for members that disagree, and for a node that mistakes its disk for a stale
//! one.

use cartwheel_check::{Violation, ViolationKind};
use cartwheel_core::Event as Note;

use super::Cause;
use super::trail::{Event, Trail, hits, lane};
use crate::scenario::faults::{Fault, Trait};
use crate::trace::MessageKind;
use crate::util::words::{and, counted};

pub fn changes_members(fault: &Fault) -> bool {
    fault.has(Trait::ChangesMembers)
}

pub fn sets_props(fault: &Fault) -> bool {
    fault.has(Trait::SetsProps)
}

pub fn misplaced(trail: &Trail, violation: &Violation, cause: &mut Cause) -> Option<()> {
    let node = lane(violation.node?);
    let problem = &violation.detail;
    let event = trail
        .at(violation.at_ns?)
        .find(|step| step.lane == node && step.ring_change().is_some())?;

    let partitions = trail.partitions;
    let ring =
        format!("ring (the table that assigns N distinct homes to each of the {partitions} partitions)");
    cause.tell(
        event,
        format!(
            "At {}, {node} started using a {ring} in which {problem}",
            event.at()
        ),
    );

    let fault = trail.fault(..=event.at_ns, changes_members)?;
    let name = cause.blame(fault);
    cause.tell(
        fault,
        format!("The claim algorithm, which chooses the homes, had computed this ring after {name}"),
    );
    Some(())
}

/// Explains two members whose cluster states still differ at the end of the run.
pub fn disagreement(trail: &Trail, violation: &Violation, cause: &mut Cause) -> Option<()> {
    let one = lane(violation.node?);
    let other = lane(violation.peer?);
    let faults_ended = trail.faults_end()?;
    let is_exchange = |event: &&Event| {
        event.receives(MessageKind::GossipState)
            && [(one, other), (other, one)].contains(&(event.lane, event.peer().unwrap_or(event.lane)))
    };
    let exchanges: Vec<&Event> = trail.during(faults_ended.at_ns..).filter(is_exchange).collect();
    cause.tell(
        exchanges.last()?,
        format!(
            "In the end, {one} and {other} still disagree on the state of the cluster (its members, its \
             ring and the properties of its buckets), although gossip delivered the full state of one to \
             the other {} after the faults had ended",
            counted(exchanges.len(), "time")
        ),
    );

    let changes: Vec<&Event> = trail
        .events
        .iter()
        .filter(|event| event.fault().is_some_and(sets_props))
        .rev()
        .take(2)
        .collect();
    let [second, first] = changes[..] else { return None };
    let names = cause.blame_all([first, second]);

    let informs_second = |event: &Event| {
        event.receives(MessageKind::GossipState)
            && second.fault().is_some_and(|fault| hits(fault, event.lane))
    };
    let are_concurrent = first.fault()?.nodes() != second.fault()?.nodes()
        && !trail.during(first.at_ns..=second.at_ns).any(informs_second);
    let remark = if are_concurrent {
        ", and neither node knew of the other's change"
    } else {
        ""
    };
    cause.tell(second, format!("The last property changes were {names}{remark}"));
    Some(())
}

/// Explains a node that quarantined or refetched its data although its disk was up to date.
pub fn mistaken_for_stale(trail: &Trail, violation: &Violation, cause: &mut Cause) -> Option<()> {
    let effect = if violation.kind == ViolationKind::StorePutAside {
        "quarantined all its data"
    } else {
        "still refetched its data"
    };
    let node = lane(violation.node?);
    let event = trail
        .during(..=violation.at_ns?)
        .rev()
        .find(|step| step.lane == node && matches!(step.note(), Some(Note::OldCopy { .. })))?;
    let last = trail
        .at(violation.at_ns?)
        .find(|step| step.lane == node)
        .unwrap_or(event);

    cause.tell(
        last,
        format!(
            "{node} {effect} at {} because it treated its disk as stale, although no newer copy exists",
            last.at()
        ),
    );

    let Note::OldCopy { seen, number } = event.note()? else {
        return None;
    };
    cause.tell(
        event,
        format!(
            "According to its disk, this is boot {number} (one run of the node), but \
        it believed that the other members had seen a later boot of it, with the number {seen}"
        ),
    );

    let start = trail.last_start(event, node)?;
    let previous = trail.last_start(start, node)?;
    let faults = trail
        .during(previous.at_ns..start.at_ns)
        .filter(|step| step.fault().is_some_and(|fault| hits(fault, node)));
    let mut names = Vec::new();
    for fault in faults.rev().take(2) {
        names.push(cause.blame(fault));
    }
    let since = if names.is_empty() {
        "no fault".into()
    } else {
        and(names.iter().rev())
    };
    cause.tell(
        start,
        format!(
            "That boot started at {}, and since the previous one, {node} had been hit by {since}",
            start.at()
        ),
    );
    Some(())
}
