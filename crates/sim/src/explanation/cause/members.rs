//! Finds out how the ring, or what the members know of each other, went wrong.

use cartwheel_check::{Violation, ViolationKind};
use cartwheel_core::internal::Event as Note;

use super::Cause;
use super::trail::{Event, Trail, lane, strikes};
use crate::explanation::trace::MessageKind;
use crate::explanation::trace::recording::StepKind;
use crate::explanation::words::{and, counted};
use crate::internal::Fault;

pub fn changes_members(fault: &Fault) -> bool {
    matches!(
        fault,
        Fault::Join { .. }
            | Fault::Leave { .. }
            | Fault::Replace { .. }
            | Fault::Remove { .. }
            | Fault::Reshare { .. }
            | Fault::RaiseN { .. }
            | Fault::Cancel { .. }
    )
}

pub fn sets_props(fault: &Fault) -> bool {
    matches!(
        fault,
        Fault::SetBucketProps { .. }
            | Fault::SetProps { .. }
            | Fault::ResetProps { .. }
            | Fault::SetQuorums { .. }
    )
}

pub fn misplaced(trail: &Trail, violation: &Violation, cause: &mut Cause) -> Option<()> {
    let node = lane(violation.node?);
    let problem = &violation.detail;
    let event = trail.at(violation.at_ns?).find(|it| it.lane == node && it.ring_change().is_some())?;
    let partitions = trail.partitions;
    let ring = format!(
        "ring (the table of the N different homes for each of the {partitions} partitions of the keys)"
    );
    cause.tell(event, format!("{node} began at {} to use a {ring} in which {problem}", event.at()));
    let fault = trail.fault(..=event.at_ns, changes_members)?;
    let name = cause.blame(fault);
    cause.tell(fault, format!("The claim, which chooses the homes, had computed this ring after {name}"));
    Some(())
}

pub fn disagreement(trail: &Trail, violation: &Violation, cause: &mut Cause) -> Option<()> {
    let one = lane(violation.node?);
    let other = lane(violation.peer?);
    let peace = trail.events.iter().find(|it| it.what == StepKind::FaultsEnd)?;
    let is_exchange = |it: &&Event| {
        it.receives(MessageKind::GossipState)
            && [(one, other), (other, one)].contains(&(it.lane, it.peer().unwrap_or(it.lane)))
    };
    let exchanges: Vec<&Event> = trail.during(peace.at_ns..).filter(is_exchange).collect();
    cause.tell( exchanges.last()?,
        format!(
            "In the end, {one} and {other} still disagree on the state of the cluster (its members, its ring and the properties \
             of its buckets), although gossip brought one the whole state of the other {} after the faults had ended",
            counted(exchanges.len(), "time")
        ),
    );
    let changes: Vec<&Event> =
        trail.events.iter().filter(|it| it.fault().is_some_and(sets_props)).rev().take(2).collect();
    let [second, first] = changes[..] else { return None };
    let from = first.fault()?.nodes();
    let to = second.fault()?.nodes();
    let names = and([first, second].map(|it| cause.blame(it)));
    let hears = |it: &Event| {
        it.receives(MessageKind::GossipState) && second.fault().is_some_and(|fault| strikes(fault, it.lane))
    };
    let unheard = from != to && !trail.during(first.at_ns..=second.at_ns).any(hears);
    let how = if unheard { ", where neither node knew of the other change" } else { "" };
    cause.tell(second, format!("The last changes of properties were {names}{how}"));
    Some(())
}

pub fn taken_for_old_copy(trail: &Trail, violation: &Violation, cause: &mut Cause) -> Option<()> {
    let effect = if violation.kind == ViolationKind::StorePutAside {
        "put all its data aside"
    } else {
        "still fetched its data again"
    };
    let node = lane(violation.node?);
    let event = trail
        .during(..=violation.at_ns?)
        .rev()
        .find(|it| it.lane == node && matches!(it.note(), Some(Note::OldCopy { .. })))?;
    let last = trail.at(violation.at_ns?).find(|it| it.lane == node).unwrap_or(event);
    cause.tell(
        last,
        format!("{node} {effect} at {} as an old copy of its disk, although no newer copy exists", last.at()),
    );
    let Note::OldCopy { seen, number } = event.note()? else { return None };
    cause.tell(
        event,
        format!(
            "Its disk counts this as boot {number} (one run of the node), but it believed that the other members know a later \
             boot of it, to which they give the number {seen}"
        ),
    );
    let start = trail.before(event).find(|it| it.lane == node && it.what == StepKind::Up)?;
    let previous = trail.before(start).find(|it| it.lane == node && it.what == StepKind::Up)?;
    let faults = trail
        .during(previous.at_ns..start.at_ns)
        .filter(|it| it.fault().is_some_and(|fault| strikes(fault, node)));
    let faults: Vec<String> = faults.rev().take(2).map(|it| cause.blame(it)).collect();
    let since = if faults.is_empty() { "no fault".into() } else { and(faults.iter().rev()) };
    cause.tell(
        start,
        format!("That boot began at {}, and since the one before, {node} had met {since}", start.at()),
    );
    Some(())
}
