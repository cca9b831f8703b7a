//! Rules for a dot that was assigned to two writes.

use cartwheel_check::Violation;
use cartwheel_core::version::Dot;

use super::Cause;
use super::trail::{Event, Store, Trail};
use crate::trace::recording::StepKind;
use crate::util::words::seconds;

pub const DOT: &str = "dot (a write's ID: an actor and a counter)";
pub const VECTOR_CLOCK: &str = "vector clock (the dots that its writer had read)";

pub fn issued_twice(trail: &Trail, violation: &Violation, cause: &mut Cause) -> Option<()> {
    let mut dots = trail
        .stores_of(violation)
        .filter_map(|(_, change)| Some(change.issued.as_ref()?.dot));
    let subject = format!("A {DOT} of {}", trail.key());
    dots.find_map(|dot| reused_dot(trail, dot, &subject, cause))
}

pub fn miscounted(trail: &Trail, violation: &Violation, cause: &mut Cause) -> Option<()> {
    let (store, issued) = trail
        .stores_of(violation)
        .find_map(|store| Some((store, store.1.issued.as_ref()?)))?;
    let node = store.0.lane;
    let key = trail.key();
    let at = store.0.at();
    let problem = &violation.detail;
    cause.tell(
        store.0,
        format!(
            "{node} gave {} of {key} the {DOT} {} at {at}, but {problem}",
            issued.write, issued.dot
        ),
    );
    forgotten_count(trail, trail.stores_before(store.0, node).last()?.0, store, cause)
}

/// Explains how `dot` was assigned to two writes. Adds nothing if it was assigned to only one.
pub fn reused_dot(trail: &Trail, dot: Dot, subject: &str, cause: &mut Cause) -> Option<()> {
    let mut uses = trail.coordinations().filter(|(_, issued)| issued.dot == dot);
    let ((first, _), one) = uses.next()?;
    let (second, other) = uses.find(|(_, issued)| issued.write != one.write)?;
    let node = second.0.lane;
    let at = second.0.at();
    cause.tell(
        second.0,
        format!(
            "{subject} was assigned to two writes: {} gave {dot} to {} at {}, and {node} gave it to {} \
             at {at}",
            first.lane,
            one.write,
            first.at(),
            other.write
        ),
    );
    if first.lane == node {
        let result = forgotten_count(trail, first, second, cause);
        cause.follow_up(result);
    } else if let [Some(one), Some(other)] = [first, second.0].map(|event| last_start(trail, event)) {
        let [one_at, other_at] = [one, other].map(|start| seconds(start.at_ns));
        cause.tell(
            first,
            format!(
                "An actor must belong to a single store, but {} (started at {one_at}) and {node} \
                 (started at {other_at}) both issued dots under the same actor",
                first.lane
            ),
        );
    }
    Some(())
}

fn last_start<'a>(trail: &'a Trail, event: &Event) -> Option<&'a Event> {
    trail
        .before(event)
        .find(|step| step.lane == event.lane && step.what == StepKind::Up)
}

/// Looks for a gap between two of the node's updates, during which its record disappeared or changed without
/// an update.
fn forgotten_count(trail: &Trail, first: &Event, second: Store<'_>, cause: &mut Cause) -> Option<()> {
    let node = first.lane;
    let earlier = trail
        .stores_before(second.0, node)
        .take_while(|(event, _)| event.seq >= first.seq);
    let stores: Vec<Store<'_>> = [second].into_iter().chain(earlier).collect();
    let is_gap =
        |pair: &&[Store<'_>]| !pair[0].1.before.is_same(&pair[1].1.after) || pair[1].1.after.is_empty();
    let gap = stores.windows(2).find(is_gap)?;
    let [(next, found), (previous, left)] = [gap[0], gap[1]];
    let predicate = match trail.source(gap[0]) {
        _ if next.seq == second.0.seq && found.before.is_empty() => {
            "had no record of the key, and restarted the counter of its old actor instead of using a \
             new actor"
                .into()
        }
        Some((_, message)) if found.before.is_empty() => format!(
            "had no record of the key until it received {} from {} at {}, and then continued the counter \
             of its old actor from the value in that copy",
            found.incoming.names(),
            message.from,
            next.at()
        ),
        _ => format!(
            "found {} in its record at {}, and continued the counter of its old actor",
            found.before.names(),
            next.at()
        ),
    };
    cause.tell(next, format!("{node} {predicate}"));
    if left.after.is_empty() {
        cause.tell(
            previous,
            format!(
                "It had itself deleted the record at {}, and the counter with it",
                previous.at()
            ),
        );
        return Some(());
    }
    let loss = trail
        .between(previous, next)
        .find(|step| step.lane == node && step.disk_change().is_some())?;
    let fault = trail.fault_behind(loss)?;
    let name = cause.blame(fault);
    cause.tell(
        fault,
        format!(
            "Its record had held {} and the counter until {name}",
            left.after.names()
        ),
    );
    Some(())
}
