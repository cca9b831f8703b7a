//! Finds out why the cluster had not converged when the time for that was up.

use cartwheel_check::Violation;

use super::custody::Subject;
use super::deletes::HINT;
use super::trail::{Event, Trail, lane};
use super::{Cause, members, missing_copies, obstacles, operators, versions};
use crate::explanation::report::{CONVERGE, Traffic, describe_copies};
use crate::explanation::trace::recording::StepKind;
use crate::explanation::trace::{Lane, MessageKind};
use crate::explanation::words::{and, counted, seconds};

pub fn diverged(trail: &Trail, violation: &Violation, cause: &mut Cause) -> Option<()> {
    let end = trail.moment(violation);
    let key = trail.key();
    let (last, _) = trail.before(end).find_map(Event::store)?;
    let listed = trail.report.diverged.iter().find(|it| it.key == key).filter(|_| violation.at_ns.is_none());
    let copies = listed.map(|it| format!(", with these writes: {}", describe_copies(it))).unwrap_or_default();
    match violation.at_ns {
        None => cause
            .tell(last, format!("The copies of {key} still differ when the time to converge is up{copies}")),
        Some(_) => cause.tell(last, trail.summary.clone()),
    }
    if versions::refusals(trail, cause).is_some() {
        return Some(());
    }
    let homes = trail.homes_at(end);
    let states: Vec<_> = homes
        .iter()
        .map(|home| trail.before(end).filter(|it| it.lane == *home).find_map(Event::state))
        .collect();
    let lacking = |subject: &Subject<'_>| -> Vec<Lane> {
        homes
            .iter()
            .zip(&states)
            .filter(|(_, state)| !state.is_some_and(|it| subject.is_in(it)))
            .map(|(home, _)| *home)
            .collect()
    };
    let mut held: Vec<_> = states.iter().flatten().flat_map(|state| state.versions()).collect();
    held.sort_by_key(|(_, version)| version.written_at);
    let writes = violation.write.into_iter().chain(held.iter().rev().map(|(write, _)| *write));
    let changes = trail
        .stores()
        .rev()
        .filter(|(_, it)| it.issued.is_none() && it.dot.is_some())
        .filter_map(|(it, _)| it.request);
    let mut subjects = writes
        .filter_map(|it| Subject::of_write(trail, it))
        .chain(changes.filter_map(|it| Subject::of_change(trail, it)));
    let subject = subjects.find(|it| (1..homes.len()).contains(&lacking(it).len()))?;
    missing_copies::lacking(trail, &subject, &lacking(&subject), end, cause);
    if violation.at_ns.is_none() { out_of_time(trail, cause) } else { Some(()) }
}

pub fn hint_left(trail: &Trail, violation: &Violation, cause: &mut Cause) -> Option<()> {
    let node = lane(violation.node?);
    let home = lane(violation.peer?);
    let end = trail.moment(violation);
    let has_hint = |it: &Event| {
        it.store().is_some_and(|(_, change)| change.hints.iter().any(|it| Lane::of(*it) == home))
    };
    let (stored, _) = trail.stores_before(end, node).take_while(|(it, _)| has_hint(it)).last()?;
    let last = trail.before(end).find(|it| it.lane == node)?;
    cause.tell(last, format!("{node} still has a {HINT} with {} for {home} at {}", trail.key(), end.at()));
    let sender = trail.source(stored.store()?).map_or(node, |(_, message)| message.from);
    let reason = obstacles::between_nodes(trail, (sender, home), stored);
    let reason = reason.map(|it| format!(", when {home} {}", it.predicate(cause))).unwrap_or_default();
    cause.tell(stored, format!("{node} had stored that hint at {}{reason}", stored.at()));
    let start = trail.between(stored, end).rfind(|it| it.lane == node && it.what == StepKind::Up);
    let is_delivery = |it: &&Event| {
        it.lane == node
            && it.sends(MessageKind::Write)
            && it.peer() == Some(home)
            && it.purpose() == Some(Traffic::Hints)
    };
    let deliveries: Vec<&Event> = trail.between(start.unwrap_or(stored), end).filter(is_delivery).collect();
    let tries = match deliveries.last() {
        None => "never tried to deliver the hint since".into(),
        Some(last) => {
            let reason = obstacles::of_message(trail, last, end)
                .map(|it| format!(", and the last time {home} {}", it.predicate(cause)));
            format!(
                "tried {} to deliver the hint since{}",
                counted(deliveries.len(), "time"),
                reason.unwrap_or_default()
            )
        }
    };
    match start {
        Some(start) => {
            let fault = trail.down_at(start, node).and_then(|down| obstacles::behind_stop(trail, down, down));
            let after = cause.blame_with(", after", fault);
            cause.tell(start, format!("It started again at {}{after}, and has {tries}", start.at()));
        }
        None => cause.tell(deliveries.last().unwrap_or(&stored), format!("It has {tries}")),
    }
    if violation.at_ns.is_none() { out_of_time(trail, cause) } else { start.map(|_| ()) }
}

/// Tells what was still under way at the end. It adds nothing to a run that has converged.
pub fn out_of_time(trail: &Trail, cause: &mut Cause) -> Option<()> {
    let report = &trail.report;
    let end = trail.events.last()?;
    if report.oracles.get(CONVERGE)?.violations() == 0 {
        return None;
    }
    let peace = trail.events.iter().find(|it| it.what == StepKind::FaultsEnd)?;

    // A later change that was refused has moved nothing.
    let rings = trail.before(end).filter(|it| it.ring_change().is_some());
    let first_move = rings.take_while(|it| it.ring_change() == Some(true)).last();
    let change = first_move.and_then(|it| trail.fault(..=it.at_ns, members::changes_members));
    if let Some(change) = change {
        let name = cause.blame(change);
        let rate = trail.cluster.as_ref().map(|it| it.background_rate_max);
        let limit = rate.map(|it| format!(" (`background_rate_max` is {it})")).unwrap_or_default();
        cause.tell(change, format!("Partitions were still moving to new homes{limit}, after {name}"));
    }
    operators::refusal(trail, peace, cause);
    let work = match &report.unfinished[..] {
        [] => String::new(),
        all => format!(", when this was unfinished: {}", and(all.iter().take(8))),
    };
    let pace = trail.cluster.as_ref().filter(|it| it.anti_entropy && report.diverged_keys > 0).map(|it| {
        let interval = it.anti_entropy_interval;
        let partitions = trail.partitions;
        format!(
            "; a node compares one of the {partitions} partitions every {interval} (`anti_entropy_interval`)"
        )
    });
    let pace = pace.unwrap_or_default();
    let settle = seconds(end.at_ns - peace.at_ns);
    let hints = trail.cluster.as_ref().filter(|_| report.hints_left > 0);
    let hints = hints
        .map(|it| format!("; hints are delivered every {} (`hint_interval`)", it.hint_interval))
        .unwrap_or_default();
    cause.note("out of time");
    cause.tell(
        peace,
        format!(
            "All faults ended at {}, and the time to converge (`settle`) was up {settle} later{work}{hints}{pace}",
            peace.at()
        ),
    );
    Some(())
}
