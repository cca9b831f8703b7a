//! Rules for a write that a node discarded in favour of a version whose writer had not read it.

use cartwheel_check::WriteId;

use super::clocks::Stamp;
use super::custody::Subject;
use super::dots::{DOT, VECTOR_CLOCK, reused_dot};
use super::trail::{Event, Store, Trail};
use super::{Cause, clocks, settings, stale_reads};
use crate::trace::MessageKind;
use crate::trace::record_change::{Reason, RecordChange, Replacement};
use crate::world::clock::since_epoch;

pub const LAST_WRITE_WINS: &str = "last-write-wins";

/// Explains why a node wrongly discarded `write`. Adds nothing if none did.
pub fn replaced(trail: &Trail, write: WriteId, cause: &mut Cause) -> Option<()> {
    let ((event, change), drop) = wrong_drop(trail, write)?;
    let victim = if drop.old == write {
        write.to_string()
    } else {
        format!("{}, a later version that contains {write},", drop.old)
    };
    let opening = format!("{} discarded {victim} at {}", event.lane, event.at());

    match drop.reason {
        Reason::Time => by_clock(trail, (event, change), &opening, drop, cause),
        _ => by_vector_clock(trail, event, &opening, drop, cause),
    }
}

/// Returns the first time `write` was discarded for a version whose writer had not read it. If the writer had
/// read it, the search continues with that version.
pub fn wrong_drop(trail: &Trail, mut write: WriteId) -> Option<(Store<'_>, Replacement)> {
    let drops: Vec<_> = trail
        .stores()
        .flat_map(|(event, change)| {
            change
                .replacements
                .iter()
                .map(move |drop| ((event, change), *drop))
        })
        .collect();

    loop {
        let mut of_write = drops.iter().filter(|(_, drop)| drop.old == write);
        if let Some(found) = of_write.clone().find(|(_, drop)| !drop.is_justified) {
            return Some(*found);
        }
        let (_, justified) = of_write.find(|(_, drop)| drop.new > write)?;
        write = justified.new;
    }
}

/// Explains why the new version's dot or vector clock covered a write that its writer had not read.
fn by_vector_clock(
    trail: &Trail,
    event: &Event,
    opening: &str,
    drop: Replacement,
    cause: &mut Cause,
) -> Option<()> {
    let Replacement { old, new, .. } = drop;
    let why = match drop.reason {
        Reason::SameDot => {
            format!("as a duplicate of {new}, although they are different writes: both have the same {DOT}")
        }
        _ => format!(
            "as superseded by {new}, whose writer had never read it: the {DOT} of {old} is in the \
             {VECTOR_CLOCK} of {new}"
        ),
    };
    cause.note("vector clock");
    cause.tell(event, format!("{opening} {why}"));

    let (_, discarded) = trail.coordination(old)?;
    let dot = discarded.dot;
    if reused_dot(trail, dot, "That dot", cause).is_some() {
        return Some(());
    }
    for (_, other) in trail
        .coordinations()
        .filter(|(_, other)| other.dot.actor == dot.actor)
    {
        if reused_dot(trail, other.dot, "A dot of the same actor", cause).is_some() {
            return Some(());
        }
    }

    let ((coordinator, change), issued) = trail.coordination(new)?;
    let setting = settings::one_value(trail, coordinator);
    if setting.is_some() || !change.keeps_siblings {
        let since = cause.blame_with(", as set by", setting);
        cause.tell(
            setting.unwrap_or(coordinator),
            format!(
                "The bucket keeps only one value{since}, so a write also replaces versions that its \
                 client has not seen: a known limit"
            ),
        );
        return concurrency(trail, drop, cause);
    }

    // The recording shows whether the client's context covered the old write, but not why the vector clock
    // was wrong, so from here on the chain stays incomplete.
    let put = trail.put(new)?;
    let node = coordinator.lane;
    let at = coordinator.at();
    if issued.context.contains(dot) {
        cause.tell(
            put,
            format!(
                "Client {} sent {new} at {} with a context that already covered {old}",
                put.lane,
                put.at()
            ),
        );
    } else {
        cause.tell(
            coordinator,
            format!("{node} coordinated {new} at {at}, and the context of its client did not cover {old}"),
        );
    }
    None
}

/// Explains a write that lost to another under last-write-wins.
fn by_clock(
    trail: &Trail,
    (event, change): Store<'_>,
    opening: &str,
    drop: Replacement,
    cause: &mut Cause,
) -> Option<()> {
    let Replacement { old, new, .. } = drop;
    let kept = stamp_in(change, new)?;
    let lost = stamp_in(change, old)?;
    let stamps = match [kept.time, lost.time].map(since_epoch) {
        [kept, lost] if kept == lost => {
            format!("both have the timestamp {kept}, so their dots broke the tie")
        }
        [kept, lost] => format!("{new} has the timestamp {kept}, and {old} has {lost}"),
    };

    let since = cause.blame_with(", as set by", settings::one_value(trail, event));
    cause.note(LAST_WRITE_WINS);
    cause.tell(
        event,
        format!(
            "{opening} and kept {new}, because the bucket keeps only the version with the latest \
             timestamp (`last_write_wins`){since}: {stamps}"
        ),
    );

    if clocks::wrong_order(trail, kept, lost, cause).is_some() {
        return Some(());
    }
    concurrency(trail, drop, cause)
}

/// Returns the timestamp that `write` has in an update that stored, received or coordinated it.
fn stamp_in(change: &RecordChange, write: WriteId) -> Option<Stamp> {
    let states = [&change.before, &change.incoming, &change.after];
    let time = match states.iter().find_map(|state| state.version(write)) {
        Some(version) => version.written_at,
        None => {
            change
                .issued
                .as_ref()
                .filter(|issued| issued.write == write)?
                .written_at
        }
    };
    Some(Stamp { write, time })
}

/// Explains why the writer of the winning version had not read the other write.
fn concurrency(trail: &Trail, Replacement { old, new, .. }: Replacement, cause: &mut Cause) -> Option<()> {
    let first = trail.put(old)?;
    let second = trail.put(new)?;
    let subject = Subject::of_write(trail, old)?;
    let opening = format!(
        "{} sent {old} at {}, and {} sent {new} at {}",
        first.lane,
        first.at(),
        second.lane,
        second.at()
    );

    if let Some((began, read)) = preceding_get(trail, second)
        && let Some(acknowledged) = subject.acknowledgement(trail)
    {
        let holders = subject.holders(trail, began);
        if holders.iter().any(|node| read.quorum().contains(node)) {
            cause.note("hidden");
            cause.tell(
                read,
                format!(
                    "{opening}, after a read that showed only the latest of the concurrent versions, and \
                 not {old}"
                ),
            );
            return Some(());
        }
        if acknowledged.index < began.index {
            cause.tell(second, format!("{opening}, after a stale read that missed {old}"));
            return stale_reads::missed(trail, &subject, read, cause);
        }
    }

    cause.tell(
        second,
        format!("The two writes are concurrent: {opening} without having read {old}"),
    );
    Some(())
}

/// Returns the request and the response of the get that a client finished at the moment it sent `put`.
fn preceding_get<'a>(trail: &'a Trail, put: &Event) -> Option<(&'a Event, &'a Event)> {
    let response = trail
        .before(put)
        .take_while(|event| event.at_ns == put.at_ns)
        .find(|event| {
            event.lane == put.lane && event.receives(MessageKind::Answer) && event.dot().is_none()
        })?;
    let request = trail
        .before(response)
        .find(|event| event.sends(MessageKind::Get) && event.request == response.request)?;
    Some((request, response))
}
