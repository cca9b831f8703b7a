//! The rule for a listing with a missing or an extra key.

use cartwheel_check::Violation;

use super::Cause;
use super::trail::{Event, Trail, lane};
use crate::trace::fields::UpdateKind;
use crate::trace::{Lane, MessageKind};
use crate::util::words::seconds;

/// Explains which node a listing read the key's partition from, and what that node held at the time.
pub fn wrong(trail: &Trail, violation: &Violation, cause: &mut Cause) -> Option<()> {
    let node = lane(violation.node?);
    let end = trail.moment(violation);
    let at = seconds(violation.at_ns?);
    cause.add(
        trail.nearest(violation),
        format!("The listing that {node} finished at {at} {}", violation.detail),
    );

    let partition = trail.partition()?;
    let is_request =
        |event: &&Event| event.lane == node && event.sends(MessageKind::List) && event.lists(partition);
    let request = trail.before(end).find(is_request);
    let asked = request.and_then(Event::peer).unwrap_or(node);
    let arrival = request.map_or(end, |request| trail.arrival(request, end).unwrap_or(request));

    let role = if trail.homes_at(arrival).contains(&asked) {
        "a home"
    } else {
        "not a home"
    };
    let key = trail.key();
    let source = match request {
        Some(request) => format!("last asked {asked} ({role} of the key) at {}", request.at()),
        None => format!("asked no other node, and was itself {role} of the key"),
    };
    cause.add(
        request.or_else(|| trail.nearest(violation)),
        format!("For the partition of {key}, {node} {source}"),
    );
    tell_held_state(trail, asked, arrival, cause)
}

fn tell_held_state(trail: &Trail, asked: Lane, arrival: &Event, cause: &mut Cause) -> Option<()> {
    let key = trail.key();
    let Some(last) = trail.last_state_change(arrival, asked) else {
        cause.tell(arrival, format!("{asked} had never stored {key}"));
        return Some(());
    };
    let through = cause.blame_with(", due to", trail.fault_behind(last));
    cause.tell(
        last,
        format!(
            "{asked} had held {} for the key since {}{through}",
            last.state()?.names(),
            last.at()
        ),
    );

    let next = trail
        .after(last)
        .find(|event| event.lane == asked && event.state().is_some());
    if let Some(expiry) = next.filter(|event| event.update() == Some(UpdateKind::Expire)) {
        cause.note("expiry");
        cause.tell(
            expiry,
            format!(
                "That value had a time to live, and {asked} did not delete it as expired until {}",
                expiry.at()
            ),
        );
    }
    Some(())
}
