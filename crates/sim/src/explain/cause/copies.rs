//! The rule for a node that dropped a copy too early.

use cartwheel_check::Violation;

use super::Cause;
use super::deletes::{HINT, reaped_early};
use super::members::changes_members;
use super::trail::{Event, Trail, lane};
use crate::report::Traffic;
use crate::trace::fields::UpdateKind;
use crate::trace::recording::StepKind;
use crate::trace::{Lane, MessageKind};
use crate::util::words::and;

pub fn dropped(trail: &Trail, violation: &Violation, cause: &mut Cause) -> Option<()> {
    let node = lane(violation.node?);
    let is_removal =
        |event: &Event| matches!(event.update(), Some(UpdateKind::Drop | UpdateKind::DeleteHint));
    let (event, change) = trail.stores_of(violation).find(|(event, _)| is_removal(event))?;
    if change.before.is_deleted() && reaped_early(trail, (event, change), violation.write, cause).is_some() {
        return Some(());
    }
    let key = trail.key();
    let at = event.at();
    let state = change.before.names();
    let problem = &violation.detail;
    let what = match (event.update() == Some(UpdateKind::Drop), change.after.is_empty()) {
        (true, _) => "its copy".into(),
        (false, true) => format!("a {HINT} together with its copy"),
        (false, false) => format!("a {HINT} for its copy"),
    };
    cause.tell(
        event,
        format!("{node} deleted {what} of {key} ({state}) at {at}, but {problem}"),
    );
    let changed = trail
        .stores_before(event, node)
        .find(|(_, update)| !update.before.is_same(&update.after))?
        .0;
    let since = || {
        trail
            .during(changed.at_ns..=event.at_ns)
            .filter(|step| step.lane == node)
    };
    let is_handover = |step: &Event| matches!(step.purpose(), Some(Traffic::Handoff | Traffic::Hints));
    let ops: Vec<_> = since()
        .filter(|sent| sent.what == StepKind::Send && is_handover(sent))
        .map(|sent| sent.op())
        .collect();
    let is_confirmation = |step: &&Event| {
        step.receives(MessageKind::WriteReply) && step.error().is_none() && ops.contains(&step.op())
    };
    let mut confirmed: Vec<Lane> = since().filter(is_confirmation).filter_map(Event::peer).collect();
    confirmed.sort();
    confirmed.dedup();
    let confirmed = if confirmed.is_empty() {
        "none of them".into()
    } else {
        format!("only {}", and(&confirmed))
    };
    let hints = if event.update() == Some(UpdateKind::Drop) || !change.hints.is_empty() {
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
    if let Some(fault) = trail.fault(..event.at_ns, changes_members) {
        let name = cause.blame(fault);
        cause.tell(
            fault,
            format!("The last membership change before that was {name}"),
        );
    }
    Some(())
}
