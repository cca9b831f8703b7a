//! Rules for a replaced version that survives, and for copies of a key that never converge.

use cartwheel_check::{Violation, WriteId};
use cartwheel_core::version::VersionVector;

use super::Cause;
use super::dots::{DOT, VECTOR_CLOCK};
use super::trail::{Store, Trail};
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
    let dot = change.after.version(old)?.dot;
    let stored = &change.after.version(new)?.past;
    let ((coordinator, made), issued) = trail.coordination(new)?;
    let original = &made.after.version(new)?.past;
    let lack = format!("lacks the {DOT} of {old}");
    if original.contains(dot) && !stored.contains(dot) {
        let from = coordinator.lane;
        let sizes = [original, stored].map(|clock| counted(clock.entries().len(), "actor"));
        cause.tell(
            event,
            format!(
                "The {VECTOR_CLOCK} with which {node} stored {new} has {}, and {lack}",
                sizes[1]
            ),
        );
        cause.tell(
            coordinator,
            format!(
                "The coordinator {from} had created {new} at {} with a vector clock of {}, that dot included",
                coordinator.at(),
                sizes[0]
            ),
        );
        return shortened_on_arrival(trail, (event, change), new, cause);
    }
    let node = coordinator.lane;
    let at = coordinator.at();
    if !issued.context.contains(dot) {
        let put = trail.put(new)?;
        cause.tell(
            put,
            format!(
                "The context that {} sent with {new} at {} {lack}",
                put.lane,
                put.at()
            ),
        );
        return None;
    }
    let sent = entries(&issued.context);
    let given = entries(original);
    cause.tell(
        coordinator,
        format!(
            "The client sent the context {sent}, but at {at}, {node} gave {new} the {VECTOR_CLOCK} \
             {given}, which {lack}"
        ),
    );
    let (unseen, _) = made
        .before
        .versions()
        .find(|(_, version)| !issued.context.contains(version.dot))?;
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

fn shortened_on_arrival(trail: &Trail, store: Store<'_>, write: WriteId, cause: &mut Cause) -> Option<()> {
    let (arrival, message) = trail.source(store)?;
    let (_, held) = trail
        .stores_before(arrival, message.from)
        .find(|(event, _)| event.at_ns <= message.sent_ns)?;
    let entries = |state: &State| Some(state.version(write)?.past.entries().len());
    if entries(&held.after)? <= entries(&store.1.incoming)? {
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

/// Describes two nodes that each kept their own version over the other's. Adds nothing if there is no such
/// pair.
pub fn refusals(trail: &Trail, cause: &mut Cause) -> Option<()> {
    let refusals = trail.stores().filter_map(|store| {
        let kept = store.1.before.versions().next()?;
        let refused = store.1.incoming.versions().next()?;
        let is_refusal = !store.1.keeps_siblings
            && store.1.after.is_same(&store.1.before)
            && !store.1.after.has(refused.0);
        is_refusal.then_some((store.0, kept, refused))
    });
    let refusals: Vec<_> = refusals.collect();
    let (event, kept, refused) = *refusals.last()?;
    let (other, ..) = refusals
        .iter()
        .rfind(|(_, its, theirs)| (its.0, theirs.0) == (refused.0, kept.0))?;
    let times = counted(refusals.len(), "time");
    cause.tell(
        event,
        format!(
            "Repairs delivered the other version {times}, but each node kept the one it already had: {} \
             kept {} over {}, and {} kept {} over {}",
            event.lane, kept.0, refused.0, other.lane, refused.0, kept.0
        ),
    );
    let Some(((first, _), _)) = trail
        .coordination(kept.0)
        .filter(|_| kept.1.written_at == refused.1.written_at)
    else {
        return Some(());
    };
    let stamp = since_epoch(kept.1.written_at);
    cause.tell(
        first,
        format!(
            "The bucket keeps only the version with the later timestamp (last-write-wins), and both \
             have the timestamp {stamp}"
        ),
    );
    Some(())
}
