//! Rules for ledger entries. The ledger's requests do not appear in a recording.

use cartwheel_check::{Violation, ViolationKind};

use super::custody::Subject;
use super::trail::{Event, Trail};
use super::{Cause, deletes, missing_copies, obstacles};
use crate::trace::fields::UpdateKind;
use crate::util::words::and;
use crate::workload::entries::entry;

/// Explains an entry that was lost, came back after its removal, or was counted twice.
pub fn wrong_entry(trail: &Trail, violation: &Violation, cause: &mut Cause) -> Option<()> {
    let number = violation.entry?;
    let subject = Subject::of_entry(trail, number)?;
    let first = subject.coordination;
    cause.tell(
        first,
        format!(
            "In the end, {} of {} {}; {} had first stored it at {}",
            subject.name,
            trail.key(),
            violation.detail,
            first.lane,
            first.at()
        ),
    );

    let end = trail.moment(violation);
    match violation.kind {
        ViolationKind::Lost => missing_copies::fate(trail, &subject, end, cause),
        ViolationKind::Returned => returned(trail, &subject, end, cause),
        _ => counted_twice(trail, &subject, number, cause),
    }
}

fn returned<'a>(trail: &'a Trail, subject: &Subject<'a>, end: &'a Event, cause: &mut Cause) -> Option<()> {
    let (removal, _) = trail.stores().rfind(|(event, change)| {
        event.update() == Some(UpdateKind::Coordinate)
            && subject.is_in(&change.before)
            && !subject.is_in(&change.after)
    })?;
    cause.tell(
        removal,
        format!(
            "{} coordinated a write that removed it at {}",
            removal.lane,
            removal.at()
        ),
    );

    if let Some(reaping) = trail.after(removal).find(|event| event.is_reaping()) {
        cause.note("reaping");
        cause.tell(
            reaping,
            format!("{} reaped the tombstone at {}", reaping.lane, reaping.at()),
        );
    }

    // Trace the entry back from a node that has it to the copy from which it spread again.
    let holders = subject.holders(trail, end);
    let mut arrival = subject.copies(trail, end)[holders.first()?].arrival;
    let mut route = String::new();
    while arrival.index > removal.index
        && let Some((received, message)) = arrival.store().and_then(|store| trail.source(store))
        && let Some(copy) = subject.copies(trail, received).get(&message.from)
    {
        route = format!(
            ", and passed it on to {} at {} ({})",
            arrival.lane,
            arrival.at(),
            deletes::purpose(received)
        );
        arrival = copy.arrival;
    }

    let origin = describe_origin(trail, subject, arrival, removal, cause);
    cause.tell(arrival, format!("{} {origin}{route}", arrival.lane));
    Some(())
}

/// Describes how the node of `arrival` had the entry despite its `removal`, as the predicate of a sentence.
fn describe_origin(
    trail: &Trail,
    subject: &Subject<'_>,
    arrival: &Event,
    removal: &Event,
    cause: &mut Cause,
) -> String {
    let name = &subject.name;
    let at = arrival.at();
    if let Some(fault) = trail.fault_behind(arrival) {
        format!("regained {name} due to {}", cause.blame(fault))
    } else if arrival.index < removal.index {
        let reason = match obstacles::between_nodes(trail, (removal.lane, arrival.lane), removal) {
            Some(obstacle) => format!(" (it {})", obstacle.predicate(cause)),
            None => String::new(),
        };
        format!("had held {name} since {at} and kept it after that write{reason}")
    } else if arrival.update() == Some(UpdateKind::Coordinate) {
        format!("coordinated the write of the entry again at {at}")
    } else if arrival.store().is_some() {
        format!("stored the entry again at {at}, from an import or its own repair")
    } else {
        format!("found the entry on its disk again at {at}")
    }
}

fn counted_twice(trail: &Trail, subject: &Subject<'_>, number: u8, cause: &mut Cause) -> Option<()> {
    let (event, change) = trail
        .stores()
        .find(|(_, change)| change.after.doubled_entries() & entry(number) != 0)?;

    let coordinates_request = |step: &&Event| {
        step.request == subject.coordination.request && step.dot().is_some() && step.store().is_some()
    };
    let places: Vec<String> = trail.events[..=event.index]
        .iter()
        .filter(coordinates_request)
        .map(|step| format!("{} at {}", step.lane, step.at()))
        .collect();
    if places.len() > 1 {
        cause.note("repeated request");
        cause.tell(event, format!("Its request was coordinated by {}", and(places)));
    }

    let action = match trail.source((event, change)) {
        Some((_, message)) if event.update() == Some(UpdateKind::Merge) => {
            format!("merged the copy of {}", message.from)
        }
        _ if event.update() == Some(UpdateKind::Coordinate) => "coordinated an increment".into(),
        _ => "merged an import or a repair".into(),
    };
    cause.tell(
        event,
        format!(
            "{} was the first to count it twice, when it {action} at {}",
            event.lane,
            event.at()
        ),
    );
    Some(())
}
