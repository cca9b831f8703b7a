//! Rules for a replaced version that survives, and for copies of a key that never converge.

use cartwheel_check::{Violation, WriteId};
use cartwheel_core::time::WallTime;
use cartwheel_core::version::VersionVector;

use super::Cause;
use super::dots::{DOT, VECTOR_CLOCK};
use super::trail::{Event, Store, Trail};
use crate::trace::Lane;
use crate::trace::record_change::State;
use crate::util::words::{counted, join};
use crate::world::clock::since_epoch;

/// Explains why a node kept a version alongside its successor. Adds nothing if no node held both.
pub fn kept_alongside(trail: &Trail, violation: &Violation, cause: &mut Cause) -> Option<()> {
    let old = violation.write?;
    let new = violation.successor?;
    let (event, change) = trail
        .stores()
        .find(|(_, change)| change.after.has(old) && change.after.has(new))?;
    let node = event.lane;
    let at = event.at();
    let key = trail.key();
    cause.tell(
        event,
        format!(
            "{node} kept {old} of {key} alongside {new} at {at}, although the writer of {new} had read \
             {old} and so replaced it"
        ),
    );

    // Find where the old dot went missing: after the coordination, in the client's context, or in between.
    let dot = change.after.version(old)?.dot;
    let stored = &change.after.version(new)?.past;
    let ((coordinator, made), issued) = trail.coordination(new)?;
    let original = &made.after.version(new)?.past;
    let lack = format!("lacks the {DOT} of {old}");
    if original.contains(dot) && !stored.contains(dot) {
        let from = coordinator.lane;
        let at = coordinator.at();
        let stored_size = counted(stored.entries().len(), "actor");
        let original_size = counted(original.entries().len(), "actor");
        cause.tell(
            event,
            format!("The {VECTOR_CLOCK} with which {node} stored {new} has {stored_size}, and {lack}"),
        );
        cause.tell(
            coordinator,
            format!(
                "The coordinator {from} had created {new} at {at} with a vector clock of {original_size}, \
                 that dot included"
            ),
        );
        return shortened_on_arrival(trail, (event, change), new, cause);
    }

    if !issued.context.contains(dot) {
        let put = trail.put(new)?;
        let client = put.lane;
        let at = put.at();
        cause.tell(
            put,
            format!("The context that {client} sent with {new} at {at} {lack}"),
        );
        return None;
    }

    let node = coordinator.lane;
    let at = coordinator.at();
    let sent = entries(&issued.context);
    let given = entries(original);
    cause.tell(
        coordinator,
        format!(
            "The client sent the context {sent}, but at {at}, {node} gave {new} the {VECTOR_CLOCK} \
             {given}, which {lack}"
        ),
    );
    concurrent_write(trail, node, &made.before, &issued.context, cause)
}

/// Describes a version that the coordinator `node` held, and that its client's `context` did not cover.
fn concurrent_write(
    trail: &Trail,
    node: Lane,
    held: &State,
    context: &VersionVector,
    cause: &mut Cause,
) -> Option<()> {
    let (unseen, _) = held
        .versions()
        .find(|(_, version)| !context.contains(version.dot))?;
    let ((other, _), _) = trail.coordination(unseen)?;
    cause.tell(
        other,
        format!(
            "{node} also held {unseen} at the time, a concurrent write from {} that this client had not read",
            other.at()
        ),
    );
    Some(())
}

fn entries(clock: &VersionVector) -> String {
    format!("{{{}}}", join(clock.entries(), " "))
}

/// Explains a vector clock of `write` that had more entries at its sender than at its receiver.
fn shortened_on_arrival(
    trail: &Trail,
    (event, change): Store<'_>,
    write: WriteId,
    cause: &mut Cause,
) -> Option<()> {
    let (arrival, message) = trail.source((event, change))?;
    let (_, held) = trail
        .stores_before(arrival, message.from)
        .find(|(event, _)| event.at_ns <= message.sent_ns)?;
    let entries = |state: &State| Some(state.version(write)?.past.entries().len());
    if entries(&held.after)? <= entries(&change.incoming)? {
        return None;
    }

    let from = message.from;
    let node = arrival.lane;
    let at = arrival.at();
    cause.tell(
        arrival,
        format!(
            "{from} still had the longer vector clock when it sent {write}, so it was truncated when \
         {node} received it at {at}"
        ),
    );
    Some(())
}

/// An update in which a node of a bucket without siblings kept its own version over an incoming one.
struct Refusal<'a> {
    event: &'a Event,
    kept: WriteId,
    refused: WriteId,
    /// The timestamp of both versions, if it is the same.
    tie: Option<WallTime>,
}

impl<'a> Refusal<'a> {
    fn of((event, change): Store<'a>) -> Option<Self> {
        let (kept, own) = change.before.versions().next()?;
        let (refused, incoming) = change.incoming.versions().next()?;
        if change.keeps_siblings || !change.after.is_same(&change.before) || change.after.has(refused) {
            return None;
        }

        let tie = (own.written_at == incoming.written_at).then_some(own.written_at);
        Some(Self {
            event,
            kept,
            refused,
            tie,
        })
    }
}

/// Describes two nodes that each kept their own version over the other's. Adds nothing if there is no such
/// pair.
pub fn refusals(trail: &Trail, cause: &mut Cause) -> Option<()> {
    let refusals: Vec<_> = trail.stores().filter_map(Refusal::of).collect();
    let Refusal {
        event,
        kept,
        refused,
        tie,
    } = *refusals.last()?;
    let opposite = refusals
        .iter()
        .rfind(|other| other.kept == refused && other.refused == kept)?;

    let times = counted(refusals.len(), "time");
    cause.tell(
        event,
        format!(
            "Repairs delivered the other version {times}, but each node kept the one it already had: {} \
             kept {kept} over {refused}, and {} kept {refused} over {kept}",
            event.lane, opposite.event.lane
        ),
    );

    let (Some(tie), Some(((first, _), _))) = (tie, trail.coordination(kept)) else {
        return Some(());
    };
    let stamp = since_epoch(tie);
    cause.tell(
        first,
        format!(
            "The bucket keeps only the version with the later timestamp (`last_write_wins`), and both \
             have the timestamp {stamp}"
        ),
    );
    Some(())
}
