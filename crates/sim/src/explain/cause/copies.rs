//! The rule for a node that dropped a copy too early.

use std::collections::BTreeSet;

use cartwheel_check::Violation;

use super::Cause;
use super::deletes::{HINT, reaped_early};
use super::members::changes_members;
use super::trail::{Event, Trail, lane};
use crate::report::Traffic;
use crate::trace::fields::UpdateKind;
use crate::trace::record_change::RecordChange;
use crate::trace::recording::StepKind;
use crate::trace::{Lane, MessageKind};
use crate::util::words::and;

/// Explains which copy or hint a node deleted, and which homes had confirmed that they have the key.
pub fn dropped(trail: &Trail, violation: &Violation, cause: &mut Cause) -> Option<()> {
    let node = lane(violation.node?);
    let is_removal =
        |event: &Event| matches!(event.update(), Some(UpdateKind::Drop | UpdateKind::DeleteHint));
    let (event, change) = trail.stores_of(violation).find(|(event, _)| is_removal(event))?;
    if change.before.is_deleted() && reaped_early(trail, event, violation.write, cause).is_some() {
        return Some(());
    }

    let key = trail.key();
    let at = event.at();
    let state = change.before.names();
    let problem = &violation.detail;
    let is_drop = event.update() == Some(UpdateKind::Drop);
    let what = match (is_drop, change.after.is_empty()) {
        (true, _) => "its copy".into(),
        (false, true) => format!("a {HINT} together with its copy"),
        (false, false) => format!("a {HINT} for its copy"),
    };
    cause.tell(
        event,
        format!("{node} deleted {what} of {key} ({state}) at {at}, but {problem}"),
    );

    tell_confirmations(trail, node, event, change, cause)?;
    if let Some(fault) = trail.fault(..event.at_ns, changes_members) {
        let name = cause.blame(fault);
        cause.tell(
            fault,
            format!("The last membership change before that was {name}"),
        );
    }
    Some(())
}

fn tell_confirmations(
    trail: &Trail,
    node: Lane,
    event: &Event,
    change: &RecordChange,
    cause: &mut Cause,
) -> Option<()> {
    let (changed, _) = trail
        .stores_before(event, node)
        .find(|(_, update)| !update.before.is_same(&update.after))?;
    let confirmed = confirmed_handoffs(trail, node, changed, event);
    let confirmed = if confirmed.is_empty() {
        "none of them".into()
    } else {
        format!("only {}", and(&confirmed))
    };

    let is_drop = event.update() == Some(UpdateKind::Drop);
    let hints = if is_drop || !change.hints.is_empty() {
        ""
    } else {
        ", and it stored no hint for any of them instead"
    };
    cause.tell(
        changed,
        format!(
            "According to its ring, the homes (the nodes that must keep the key) were {}; since it \
             stored this state at {}, it had received a handoff confirmation from {confirmed}{hints}",
            and(&change.homes),
            changed.at()
        ),
    );

    let is_refusal = |reply: &&Event| {
        reply.lane == node
            && reply.has_key
            && reply.receives(MessageKind::WriteReply)
            && reply.error().is_some()
    };
    if let Some(refusal) = trail.between(changed, event).rfind(is_refusal) {
        let home = refusal.peer()?;
        cause.tell(
            refusal,
            format!("{home} had replied `{}` at {}", refusal.text, refusal.at()),
        );
    }
    Some(())
}

/// Returns the peers that confirmed a handoff or a hint delivery from `node` between `start` and `end`.
fn confirmed_handoffs(trail: &Trail, node: Lane, start: &Event, end: &Event) -> BTreeSet<Lane> {
    let events = || {
        trail
            .during(start.at_ns..=end.at_ns)
            .filter(|event| event.lane == node)
    };
    let ops: Vec<_> = events()
        .filter(|event| event.what == StepKind::Send)
        .filter(|sent| matches!(sent.purpose(), Some(Traffic::Handoff | Traffic::Hints)))
        .map(Event::op)
        .collect();

    events()
        .filter(|event| event.receives(MessageKind::WriteReply))
        .filter(|reply| reply.error().is_none() && ops.contains(&reply.op()))
        .filter_map(Event::peer)
        .collect()
}
