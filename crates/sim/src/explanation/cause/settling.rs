//! Finds out why the cluster had not converged when the time for that was up.

use cartwheel_check::Violation;

use super::custody::Subject;
use super::deletes::HINT;
use super::trail::{Event, Trail, lane};
use super::{Cause, members, missing_copies, obstacles, versions};
use crate::explanation::report::{CONVERGE, describe_copies};
use crate::explanation::trace::Lane;
use crate::explanation::trace::recording::StepKind;
use crate::explanation::words::{and, counted, seconds};
use crate::internal::Fault;

pub fn diverged(trail: &Trail, violation: &Violation, cause: &mut Cause) -> Option<()> {
    let (end, key) = (trail.moment(violation), trail.key());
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
    let (node, home, end) = (lane(violation.node?), lane(violation.peer?), trail.moment(violation));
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
        it.lane == node && it.sends("write") && it.peer() == Some(home) && it.field("purpose") == "hints"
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
    let (report, end) = (&trail.report, trail.events.last()?);
    if report.oracles.get(CONVERGE)?.violations() == 0 {
        return None;
    }
    let peace = trail.events.iter().find(|it| it.what == StepKind::FaultsEnd)?;

    let ring = trail.before(end).find(|it| it.field("event") == "ring_changed");
    let change = ring
        .filter(|it| !it.field("status").is_null())
        .and_then(|it| trail.fault(..=it.at_ns, members::changes_members));
    if let Some(change) = change {
        let name = cause.blame(change);
        let rate = trail.cluster.as_ref().map(|it| it.background_rate_max);
        let limit = rate.map(|it| format!(" (`background_rate_max` is {it})")).unwrap_or_default();
        cause.tell(change, format!("Partitions were still moving to new homes{limit}, after {name}"));
    }
    if let Some(reply) =
        trail.after(peace).rfind(|it| it.what == StepKind::Operator).filter(|it| it.is_refusal())
    {
        // The node that refuses a request need not be the one that it is about.
        let mut acts = trail.events.iter().filter(|it| it.fault().is_some_and(is_of_operator));
        let only = acts.next().filter(|_| acts.next().is_none());
        let (node, at, of) = (reply.lane, reply.at(), cause.blame_with(" for", only));
        cause.note("operator");
        cause.tell(
            reply,
            format!(
                "At {at}, {node} still refused the request that an operator repeated{of}, with `{}`",
                reply.text
            ),
        );
    }
    let work = match &report.unfinished[..] {
        [] => String::new(),
        all => format!(", when this was unfinished: {}", and(all.iter().take(8))),
    };
    let pace = trail.cluster.as_ref().filter(|it| it.anti_entropy && report.diverged_keys > 0).map(|it| {
        let (interval, partitions) = (it.anti_entropy_interval, trail.partitions);
        format!(
            "; a node compares one of the {partitions} partitions every {interval} (`anti_entropy_interval`)"
        )
    });
    let (pace, settle) = (pace.unwrap_or_default(), seconds(end.at_ns - peace.at_ns));
    cause.note("out of time");
    cause.tell(
        peace,
        format!(
            "All faults ended at {}, and the time to converge (`settle`) was up {settle} later{work}{pace}",
            peace.at()
        ),
    );
    Some(())
}

fn is_of_operator(fault: &Fault) -> bool {
    members::changes_members(fault)
        || ["set_props", "set_quorums", "reset_props", "set_type"].contains(&fault.name())
}
