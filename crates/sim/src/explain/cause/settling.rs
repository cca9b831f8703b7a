//! Rules for a cluster that did not converge in time.

use cartwheel_check::Violation;

use super::custody::Subject;
use super::deletes::HINT;
use super::trail::{Event, Trail, lane};
use super::{Cause, members, missing_copies, obstacles, operators, versions};
use crate::report::{CONVERGE, Traffic, describe_copies};
use crate::trace::record_change::State;
use crate::trace::recording::StepKind;
use crate::trace::{Lane, MessageKind};
use crate::util::words::{and, counted, seconds};

/// Explains why the homes of a key have different states.
pub fn diverged(trail: &Trail, violation: &Violation, cause: &mut Cause) -> Option<()> {
    let end = trail.moment(violation);
    let key = trail.key();
    let (last, _) = trail.before(end).find_map(Event::store)?;
    let is_at_end = violation.at_ns.is_none();
    if is_at_end {
        let copies = match trail.report.diverged.iter().find(|diverged| diverged.key == key) {
            Some(diverged) => format!(", with these writes: {}", describe_copies(diverged)),
            None => String::new(),
        };
        cause.tell(
            last,
            format!("The copies of {key} still differ at the convergence deadline{copies}"),
        );
    } else {
        cause.tell(last, &trail.summary);
    }

    if versions::refusals(trail, cause).is_some() {
        return Some(());
    }

    // Follow a write that some homes have and others lack.
    let homes = trail.homes_at(end);
    let states: Vec<_> = homes
        .iter()
        .map(|home| trail.last_state_change(end, *home)?.state())
        .collect();
    let lacking = |subject: &Subject<'_>| -> Vec<Lane> {
        homes
            .iter()
            .zip(&states)
            .filter(|(_, state)| !state.is_some_and(|state| subject.is_in(state)))
            .map(|(home, _)| *home)
            .collect()
    };
    let subject = candidate_writes(trail, violation, &states)
        .find(|subject| (1..homes.len()).contains(&lacking(subject).len()))?;
    missing_copies::lacking(trail, &subject, &lacking(&subject), end, cause);

    if is_at_end {
        out_of_time(trail, cause)?;
    }
    Some(())
}

/// Returns the writes in which `states` may differ: that of the violation, then their versions, then the
/// updates of a data type. Within each group, the latest comes first.
fn candidate_writes<'a>(
    trail: &'a Trail,
    violation: &Violation,
    states: &[Option<&'a State>],
) -> impl Iterator<Item = Subject<'a>> {
    let mut held: Vec<_> = states
        .iter()
        .flatten()
        .flat_map(|state| state.versions())
        .collect();
    held.sort_by_key(|(_, version)| version.written_at);
    let writes = violation
        .write
        .into_iter()
        .chain(held.into_iter().rev().map(|(write, _)| write));

    let changes = trail
        .stores()
        .rev()
        .filter(|(_, change)| change.issued.is_none() && change.dot.is_some())
        .filter_map(|(event, _)| event.request);
    writes
        .filter_map(|write| Subject::of_write(trail, write))
        .chain(changes.filter_map(|request| Subject::of_change(trail, request)))
}

/// Explains a hint that was not delivered: why it was stored, and what its node has tried since.
pub fn hint_left(trail: &Trail, violation: &Violation, cause: &mut Cause) -> Option<()> {
    let node = lane(violation.node?);
    let home = lane(violation.peer?);
    let end = trail.moment(violation);
    let has_hint = |event: &Event| {
        event
            .store()
            .is_some_and(|(_, change)| change.hints.iter().any(|hint| Lane::of(*hint) == home))
    };
    let (stored, _) = trail
        .stores_before(end, node)
        .take_while(|(event, _)| has_hint(event))
        .last()?;

    let last = trail.before(end).find(|event| event.lane == node)?;
    cause.tell(
        last,
        format!(
            "{node} still has a {HINT} on {} for {home} at {}",
            trail.key(),
            end.at()
        ),
    );

    let sender = trail
        .source(stored.store()?)
        .map_or(node, |(_, message)| message.from);
    let reason = match obstacles::between_nodes(trail, (sender, home), stored) {
        Some(obstacle) => format!(", when {home} {}", obstacle.predicate(cause)),
        None => String::new(),
    };
    cause.tell(
        stored,
        format!("{node} had stored that hint at {}{reason}", stored.at()),
    );

    let restart = trail
        .between(stored, end)
        .rfind(|event| event.lane == node && event.what == StepKind::Up);
    tell_deliveries(trail, stored, home, restart, end, cause);

    if violation.at_ns.is_none() {
        out_of_time(trail, cause)
    } else {
        // Before the end of the run, only a restart counts as a complete explanation.
        restart.map(|_| ())
    }
}

/// Says how often the node has tried to deliver its hint to `home` since its `restart`, or since the hint was
/// `stored` if it has not restarted.
fn tell_deliveries(
    trail: &Trail,
    stored: &Event,
    home: Lane,
    restart: Option<&Event>,
    end: &Event,
    cause: &mut Cause,
) {
    let node = stored.lane;
    let is_delivery = |event: &&Event| {
        event.lane == node
            && event.sends(MessageKind::Write)
            && event.peer() == Some(home)
            && event.purpose() == Some(Traffic::Hints)
    };
    let deliveries: Vec<&Event> = trail
        .between(restart.unwrap_or(stored), end)
        .filter(is_delivery)
        .collect();
    let tries = match deliveries.last() {
        None => "never tried to deliver the hint since".into(),
        Some(last) => {
            let times = counted(deliveries.len(), "time");
            let reason = match obstacles::of_message(trail, last, end) {
                Some(obstacle) => format!(", and on the last attempt {home} {}", obstacle.predicate(cause)),
                None => String::new(),
            };
            format!("tried {times} to deliver the hint since{reason}")
        }
    };

    match restart {
        Some(start) => {
            let fault = trail
                .down_at(start, node)
                .and_then(|down| obstacles::fault_behind_stop(trail, down, down));
            let after = cause.blame_with(", after", fault);
            cause.tell(
                start,
                format!("It restarted at {}{after}, and has {tries}", start.at()),
            );
        }
        None => cause.tell(deliveries.last().unwrap_or(&stored), format!("It has {tries}")),
    }
}

/// Describes the work that was still in progress at the end. Adds nothing if the run converged.
pub fn out_of_time(trail: &Trail, cause: &mut Cause) -> Option<()> {
    let report = &trail.report;
    let end = trail.events.last()?;
    if report.oracles.get(CONVERGE)?.violations() == 0 {
        return None;
    }
    let faults_ended = trail.faults_end()?;

    blame_unfinished_move(trail, end, cause);
    operators::refusal(trail, faults_ended, cause);

    let work = describe_remaining_work(trail);
    let settle = seconds(end.at_ns - faults_ended.at_ns);
    cause.note("out of time");
    cause.tell(
        faults_ended,
        format!(
            "All faults ended at {}, and the time allowed for convergence (`settle`) ran out {settle} \
             later{work}",
            faults_ended.at()
        ),
    );
    Some(())
}

fn blame_unfinished_move(trail: &Trail, end: &Event, cause: &mut Cause) {
    // Blame the change that started the move: a later one may have been refused.
    let rings = trail.before(end).filter(|event| event.ring_change().is_some());
    let first_move = rings.take_while(|event| event.ring_change() == Some(true)).last();
    let change = first_move.and_then(|event| trail.fault(..=event.at_ns, members::changes_members));
    if let Some(change) = change {
        let name = cause.blame(change);
        let rate = trail.cluster.as_ref().map(|cluster| cluster.background_rate_max);
        let limit = rate
            .map(|rate| format!(" (`background_rate_max` is {rate})"))
            .unwrap_or_default();
        cause.tell(
            change,
            format!("Partitions were still moving to new homes{limit}, after {name}"),
        );
    }
}

/// Returns clauses to append to a sentence, each with its leading punctuation.
fn describe_remaining_work(trail: &Trail) -> String {
    let report = &trail.report;
    let work = match &report.unfinished[..] {
        [] => String::new(),
        unfinished => format!(", with this work unfinished: {}", and(unfinished)),
    };
    let hints = match &trail.cluster {
        Some(cluster) if report.hints_left > 0 => format!(
            "; hints are delivered every {} (`hint_interval`)",
            cluster.hint_interval
        ),
        _ => String::new(),
    };
    let pace = match &trail.cluster {
        Some(cluster) if cluster.anti_entropy && report.diverged_keys > 0 => format!(
            "; a node compares one of the {} partitions every {} (`anti_entropy_interval`)",
            trail.partitions, cluster.anti_entropy_interval
        ),
        _ => String::new(),
    };
    format!("{work}{hints}{pace}")
}
