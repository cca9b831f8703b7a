//! Finds out why a node gave up a copy too early.

use cartwheel_check::Violation;

use super::Cause;
use super::deletes::{HINT, reaped_early};
use super::members::changes_members;
use super::trail::{Event, Trail, lane};
use crate::explanation::report::Traffic;
use crate::explanation::trace::fields::UpdateKind;
use crate::explanation::trace::recording::StepKind;
use crate::explanation::trace::{Lane, MessageKind};
use crate::explanation::words::and;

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
    cause.tell(event, format!("{node} deleted {what} of {key} ({state}) at {at}, but {problem}"));
    let changed = trail.stores_before(event, node).find(|(_, it)| !it.before.is_same(&it.after))?.0;
    let since = || trail.during(changed.at_ns..=event.at_ns).filter(|it| it.lane == node);
    let is_handover = |it: &Event| matches!(it.purpose(), Some(Traffic::Handoff | Traffic::Hints));
    let ops: Vec<_> =
        since().filter(|it| it.what == StepKind::Send && is_handover(it)).map(|it| it.op()).collect();
    let is_confirmation =
        |it: &&Event| it.receives(MessageKind::WriteReply) && it.error().is_none() && ops.contains(&it.op());
    let mut confirmed: Vec<Lane> = since().filter(is_confirmation).filter_map(Event::peer).collect();
    confirmed.sort();
    confirmed.dedup();
    let confirmed = if confirmed.is_empty() { "none".into() } else { format!("only {}", and(&confirmed)) };
    let hints = if event.update() == Some(UpdateKind::Drop) || !change.hints.is_empty() {
        ""
    } else {
        ", and it stored no hint for any of them instead"
    };
    cause.tell(
        changed,
        format!(
            "By its own ring, the homes (the nodes that must keep the key) were {}; since it stored this state at {}, it had \
             handed it over to {confirmed} of them with a confirmation{hints}",
            and(&change.homes),
            changed.at()
        ),
    );
    if let Some(fault) = trail.fault(..event.at_ns, changes_members) {
        let name = cause.blame(fault);
        cause.tell(fault, format!("The last change of the members before that was {name}"));
    }
    Some(())
}
