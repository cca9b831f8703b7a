//! Finds out why a node gave up a copy too early, or never passed it on.

use super::deletes::{HINT, reaped_early};
use super::members::changes_members;
use super::trail::{Event, Trail, strikes};
use super::{Cause, Mentions};
use crate::views::trace::Lane;
use crate::views::trace::recording::StepKind;
use crate::views::words::and;

pub fn dropped(trail: &Trail, mentions: &Mentions, cause: &mut Cause) -> Option<()> {
    let node = mentions.node(0)?;
    let is_removal =
        |event: &Event| event.field("update") == "drop" || event.field("update") == "delete_hint";
    let (event, change) = trail.stores_at(node, mentions.time(0)?).find(|(event, _)| is_removal(event))?;
    if change.before.is_deleted() && reaped_early(trail, (event, change), mentions.write(1), cause).is_some()
    {
        return Some(());
    }
    let (key, at, state, (_, problem)) =
        (trail.key(), event.at(), change.before.names(), mentions.sentence.split_once(", but ")?);
    let what = match (event.field("update") == "drop", change.after.is_empty()) {
        (true, _) => "its copy".into(),
        (false, true) => format!("a {HINT} together with its copy"),
        (false, false) => format!("a {HINT} for its copy"),
    };
    cause.tell(event, format!("{node} deleted {what} of {key} ({state}) at {at}, but {problem}"));
    let changed = trail.stores_before(event, node).find(|(_, it)| !it.before.is_same(&it.after))?.0;
    let since = || trail.during(changed.at_ns..=event.at_ns).filter(|it| it.lane == node);
    let is_handover = |it: &Event| ["handoff", "hints"].iter().any(|purpose| it.field("purpose") == *purpose);
    let ops: Vec<_> =
        since().filter(|it| it.what == StepKind::Send && is_handover(it)).map(|it| it.field("op")).collect();
    let is_confirmation = |it: &&Event| {
        it.receives("write-reply") && it.field("error").is_null() && ops.contains(&it.field("op"))
    };
    let mut confirmed: Vec<Lane> = since().filter(is_confirmation).filter_map(Event::peer).collect();
    confirmed.sort();
    confirmed.dedup();
    let confirmed = if confirmed.is_empty() { "none".into() } else { format!("only {}", and(&confirmed)) };
    let hints = match event.field("update") == "drop" || !change.hints.is_empty() {
        true => "",
        false => ", and it stored no hint for any of them instead",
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

pub fn undelivered_hint(trail: &Trail, mentions: &Mentions, cause: &mut Cause) -> Option<()> {
    let (node, home, now) = (mentions.node(0)?, mentions.node(1)?, mentions.time(0)?.end);
    let is_new = |event: &Event| event.list("new_hints").contains(&&*home.to_string());
    let (stored, _) = trail.stores_at(node, 0..now).rev().find(|(event, _)| is_new(event))?;
    let last = trail.during(..now).rev().find(|it| it.lane == node)?;
    cause.tell(last, mentions.sentence.replacen("hint", HINT, 1));
    cause.tell(stored, format!("{node} had stored that hint at {}", stored.at()));
    let is_delivery = |it: &&Event| {
        it.lane == node && it.sends("write") && it.peer() == Some(home) && it.field("purpose") == "hints"
    };
    let start = trail.during(stored.at_ns..now).rev().find(|it| it.lane == node && it.what == StepKind::Up);
    let attempts = trail.during(start.unwrap_or(stored).at_ns..now).filter(is_delivery).count();
    let tries = if attempts == 0 { "never tried".into() } else { format!("tried {attempts} times") };
    let Some(start) = start else {
        cause.tell(stored, format!("It has {tries} to deliver it since"));
        return None;
    };
    let fault =
        trail.fault(stored.at_ns..start.at_ns, |fault| strikes(fault, node) && fault.downtime().is_some());
    let after = fault.map(|fault| format!(", after {}", cause.blame(fault))).unwrap_or_default();
    cause.tell(
        start,
        format!("It started again at {}{after}, and has {tries} to deliver the hint since", start.at()),
    );
    Some(())
}
