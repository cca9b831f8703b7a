//! Rules for a dot that was assigned to two writes.

use cartwheel_check::Violation;
use cartwheel_core::version::Dot;

use super::Cause;
use super::trail::{Event, Store, Trail};

// Terms with their definitions, for use in sentences.
pub const DOT: &str = "dot (a write's ID: an actor and a counter)";
pub const VECTOR_CLOCK: &str = "vector clock (the dots that its writer had read)";

/// Explains a coordinator that issued a dot which another write already had.
pub fn issued_twice(trail: &Trail, violation: &Violation, cause: &mut Cause) -> Option<()> {
    let subject = format!("A {DOT} of {}", trail.key());
    for (_, change) in trail.stores_of(violation) {
        let Some(issued) = &change.issued else { continue };
        if reused_dot(trail, issued.dot, &subject, cause).is_some() {
            return Some(());
        }
    }
    None
}

/// Explains a coordinator that issued a dot with the wrong counter.
pub fn miscounted(trail: &Trail, violation: &Violation, cause: &mut Cause) -> Option<()> {
    let (event, change) = trail
        .stores_of(violation)
        .find(|(_, change)| change.issued.is_some())?;
    let issued = change.issued.as_ref()?;

    let node = event.lane;
    let key = trail.key();
    let at = event.at();
    let problem = &violation.detail;
    cause.tell(
        event,
        format!(
            "{node} gave {} of {key} the {DOT} {} at {at}, but {problem}",
            issued.write, issued.dot
        ),
    );

    let (first, _) = trail.stores_before(event, node).last()?;
    forgotten_count(trail, first, event, cause)
}

/// Explains how `dot` was assigned to two writes. Adds nothing if it was assigned to only one.
pub fn reused_dot(trail: &Trail, dot: Dot, subject: &str, cause: &mut Cause) -> Option<()> {
    let mut uses = trail.coordinations().filter(|(_, issued)| issued.dot == dot);
    let ((first, _), one) = uses.next()?;
    let ((second, _), other) = uses.find(|(_, issued)| issued.write != one.write)?;

    let node = second.lane;
    let at = second.at();
    cause.tell(
        second,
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
    } else if let Some(one) = trail.last_start(first, first.lane)
        && let Some(other) = trail.last_start(second, node)
    {
        let one_at = one.at();
        let other_at = other.at();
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

/// Explains how a node forgot its counter between its updates `first` and `second`. Looks for two consecutive
/// updates where the earlier one `left` no record, or a different one than the later one `found`.
fn forgotten_count(trail: &Trail, first: &Event, second: &Event, cause: &mut Cause) -> Option<()> {
    let node = first.lane;
    let earlier = trail
        .stores_before(second, node)
        .take_while(|(event, _)| event.seq >= first.seq);
    let latest_first: Vec<Store<'_>> = [second.store()?].into_iter().chain(earlier).collect();
    let (&(next, found), &(previous, left)) = latest_first
        .iter()
        .zip(&latest_first[1..])
        .find(|((_, found), (_, left))| !found.before.is_same(&left.after) || left.after.is_empty())?;

    let predicate = match trail.source((next, found)) {
        _ if next.seq == second.seq && found.before.is_empty() => {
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
