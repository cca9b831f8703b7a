//! Sentences about the cluster and bucket settings that allowed a failure.

use super::Cause;
use super::trail::{Event, Trail};
use crate::scenario::faults::{Fault, FaultKind};
use crate::trace::MessageKind;
use crate::util::words::and;

/// Returns the last change to the bucket before `now` that satisfies `is_wanted`, unless its properties have
/// been reset since.
fn last_change<'a>(trail: &'a Trail, now: &Event, is_wanted: impl Fn(&Fault) -> bool) -> Option<&'a Event> {
    let is_reset = |fault: &Fault| matches!(fault.kind, FaultKind::ResetProps { .. });
    let is_match = |event: &&Event| {
        event
            .fault()
            .is_some_and(|fault| trail.changes_bucket(fault) && (is_wanted(fault) || is_reset(fault)))
    };
    trail
        .before(now)
        .find(is_match)
        .filter(|event| !event.fault().is_some_and(is_reset))
}

/// Returns the last fault before `now` that made the bucket keep only one value. Nodes may still apply that
/// setting after it is reverted.
pub fn one_value<'a>(trail: &'a Trail, now: &Event) -> Option<&'a Event> {
    trail.fault(..=now.at_ns, |fault| match &fault.kind {
        FaultKind::SetProps {
            allow_mult,
            last_write_wins,
            ..
        } => trail.changes_bucket(fault) && (*allow_mult == Some(false) || *last_write_wins == Some(true)),
        _ => false,
    })
}

/// Describes the faults, if any, that set the quorums for the response `answer`.
pub fn quorums(trail: &Trail, answer: &Event, cause: &mut Cause) {
    let is_get = trail
        .before(answer)
        .any(|event| event.sends(MessageKind::Get) && event.request == answer.request);
    let is_success = answer.receives(MessageKind::Answer);

    // PR, PW and `node_confirms` only add conditions, so they are blamed only for a request that failed.
    let of_quorums = last_change(trail, answer, |fault| match &fault.kind {
        FaultKind::SetQuorums { r, pr, .. } if is_get => r.is_some() || (!is_success && pr.is_some()),
        FaultKind::SetQuorums { w, pw, dw, .. } => {
            w.is_some() || dw.is_some() || (!is_success && pw.is_some())
        }
        _ => false,
    });
    let of_homes = last_change(trail, answer, |fault| match &fault.kind {
        FaultKind::SetProps {
            n_val, node_confirms, ..
        } => n_val.is_some() || (!is_success && !is_get && node_confirms.is_some()),
        _ => false,
    });

    let changes: Vec<&Event> = of_quorums.into_iter().chain(of_homes).collect();
    if let Some(first) = changes.first() {
        let names = cause.blame_all(changes.iter().copied());
        let faults = changes.iter().filter_map(|event| event.fault());
        let values = and(faults.flat_map(quorum_values));
        cause.tell(first, format!("The bucket had {values}, as set by {names}"));
    }
}

/// Returns the replica counts and quorums that `fault` sets, such as `n_val = 1`.
fn quorum_values(fault: &Fault) -> Vec<String> {
    // A fault serializes as an object with one entry, from its name to its fields.
    let tagged = serde_json::to_value(fault).unwrap_or_default();
    let value = |name| {
        let value = tagged
            .as_object()?
            .values()
            .next()?
            .get(name)
            .filter(|value| !value.is_null())?;
        Some(format!("`{name} = {value}`"))
    };
    ["n_val", "r", "w", "pr", "pw", "dw", "node_confirms"]
        .into_iter()
        .filter_map(value)
        .collect()
}

/// Returns a remark that lists the disabled repair mechanisms, or an empty string if all are enabled.
pub fn repairs_off(trail: &Trail) -> String {
    let Some(cluster) = &trail.cluster else {
        return String::new();
    };

    let repairs = [
        (cluster.hints, "`hints`"),
        (cluster.read_repair, "`read_repair`"),
        (cluster.anti_entropy, "`anti_entropy`"),
    ];
    let off: Vec<&str> = repairs
        .into_iter()
        .filter(|(is_on, _)| !is_on)
        .map(|(_, name)| name)
        .collect();

    if off.is_empty() {
        String::new()
    } else {
        format!(" (the scenario turns off {})", and(off))
    }
}
