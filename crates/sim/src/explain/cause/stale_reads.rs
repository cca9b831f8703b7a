//! Rules for a get that missed an acknowledged write: why the nodes that answered did not have it, and why
//! the nodes that had it were not part of the quorum.

use cartwheel_check::Violation;

use super::custody::Subject;
use super::obstacles::{self, Kind, Obstacle};
use super::replacements::{self, LAST_WRITE_WINS};
use super::trail::{Event, Trail, lane};
use super::{Cause, missing_copies, requests, settings};
use crate::scenario::counter::Counter;
use crate::trace::{Lane, MessageKind};
use crate::util::words::{and, counted};

/// Explains a get that did not return an acknowledged write.
pub fn stale(trail: &Trail, violation: &Violation, cause: &mut Cause) -> Option<()> {
    let subject = Subject::of(trail, violation)?;
    let node = lane(violation.node?);
    let is_match = |event: &&Event| match violation.client {
        Some(client) => event.lane == Lane::Client(client - 1) && event.receives(MessageKind::Answer),
        None => event.lane == node && event.sends(MessageKind::Answer) && event.dot().is_none(),
    };
    let answer = trail.at(violation.at_ns?).find(is_match)?;

    let name = &subject.name;
    let key = trail.key();
    let at = answer.at();
    let by = and(answer.quorum());
    let earlier = match subject
        .acknowledgement(trail)
        .filter(|event| event.index < answer.index)
    {
        Some(ack) => {
            cause.note(format!("W = {}", ack.quorum().len()));
            format!(
                "{} had been told at {} that {} had stored it",
                ack.lane,
                ack.at(),
                and(ack.quorum())
            )
        }
        None => "homes had acknowledged it before".into(),
    };
    let opening = if violation.client.is_some() {
        let count = trail.report.count(Counter::StaleReads) + trail.report.measurements.stale_reads_in_warmup;
        let count = counted(count as usize, "stale read");
        format!("The run has {count}, and in the first one, ")
    } else {
        String::new()
    };
    let client = if answer.lane == node {
        answer.peer()?
    } else {
        answer.lane
    };
    cause.tell(
        answer,
        format!("{opening}{client} read {key} from {by} at {at} without seeing {name}, although {earlier}"),
    );

    why_missed(trail, &subject, answer, cause)
}

/// Explains a get that returned an older value than an earlier request had seen.
pub fn not_linearizable(trail: &Trail, violation: &Violation, cause: &mut Cause) -> Option<()> {
    let is_match = |event: &&Event| {
        event.receives(MessageKind::Answer) && event.request.map(|request| request.0) == violation.request
    };
    let answer = trail
        .during(..=violation.at_ns.unwrap_or(u64::MAX))
        .rfind(is_match);
    cause.add(answer.or_else(|| trail.nearest(violation)), &violation.sentence);

    let Some(write) = violation.write else {
        if answer?.dots()?.len() <= 1 {
            return None;
        }
        cause.say(
            "The bucket keeps concurrent writes as siblings, because it does not have `last_write_wins`",
        );
        return Some(());
    };

    let subject = Subject::of_write(trail, write)?;
    let Some(answer) = answer else {
        return replacements::replaced(trail, write, cause);
    };
    why_missed(trail, &subject, answer, cause)?;

    let (began, _) = requests::reads(trail, answer)?;
    let is_partial = subject
        .acknowledgement(trail)
        .is_none_or(|event| event.index > began.index);
    if is_partial && !cause.has_step(LAST_WRITE_WINS) {
        cause.note("unfinished put");
        cause.tell(
            subject.coordination,
            format!(
                "The put of {write} had not been acknowledged, so R + W > N does not help: a get can \
                     return a write that fewer than W nodes have, and repairs the others only after its \
                     response"
            ),
        );
    }
    Some(())
}

/// Picks the rule for a write that `answer` lacks: it was wrongly replaced, no node had it, or the get did
/// not hear from those that did.
fn why_missed<'a>(
    trail: &'a Trail,
    subject: &Subject<'a>,
    answer: &'a Event,
    cause: &mut Cause,
) -> Option<()> {
    if let Some(write) = subject.write
        && let Some(((event, _), drop)) = replacements::wrong_drop(trail, write)
        && event.index < answer.index
        && answer.has_write(drop.new)
    {
        return replacements::replaced(trail, write, cause);
    }

    let (began, _) = requests::reads(trail, answer)?;
    match subject.holders(trail, began)[..] {
        [] => missing_copies::fate(trail, subject, began, cause),
        _ => missed(trail, subject, answer, cause),
    }
}

/// Explains why the response `answer` to a get does not contain the write.
pub fn missed<'a>(
    trail: &'a Trail,
    subject: &Subject<'a>,
    answer: &'a Event,
    cause: &mut Cause,
) -> Option<()> {
    let sent = trail.events[..=answer.index]
        .iter()
        .rfind(|event| event.sends(MessageKind::Answer) && event.request == answer.request)?;
    let (began, reads) = requests::reads(trail, sent)?;
    let quorum = sent.quorum();
    let homes = began.homes();
    cause.note(format!("R = {}", quorum.len()));

    let holders = subject.holders(trail, began);
    if quorum.iter().any(|node| holders.contains(node)) {
        return requests::read_quorum(trail, sent, cause);
    }

    let (asked_homes, fallbacks): (Vec<Lane>, Vec<Lane>) =
        quorum.iter().partition(|node| homes.contains(node));
    missing_copies::lacking(trail, subject, &asked_homes, began, cause);

    let unheard = unheard_holders(trail, &holders, began, &reads, sent);
    if let Some((_, first)) = unheard.first() {
        let reasons = obstacles::describe(&unheard, cause);
        let nodes = and(unheard.iter().map(|(node, _)| node));
        cause.tell(
            first.event,
            format!(
                "{nodes} had {}, but did not count toward the quorum of the get at {}: {reasons}",
                subject.name, sent.lane
            ),
        );
    }

    overlap(trail, subject, sent, &fallbacks, &homes, cause);
    settings::quorums(trail, answer, cause);
    if let Some(acknowledgement) = subject.acknowledgement(trail) {
        settings::quorums(trail, acknowledgement, cause);
    }
    Some(())
}

/// Returns what kept `holders` out of the quorum of the get that `began` and was answered by `sent`. A
/// fallback that was not asked is listed only if no home had the write.
fn unheard_holders<'a>(
    trail: &'a Trail,
    holders: &[Lane],
    began: &'a Event,
    reads: &[&'a Event],
    sent: &'a Event,
) -> Vec<(Lane, Obstacle<'a>)> {
    let homes = began.homes();
    let is_on_a_home = holders.iter().any(|holder| homes.contains(holder));

    let mut unheard = Vec::new();
    for &node in holders {
        let is_home = homes.contains(&node);
        if let Some(read) = reads.iter().find(|event| event.peer() == Some(node)) {
            if let Some(obstacle) = obstacles::of_message(trail, read, sent) {
                unheard.push((node, obstacle));
            }
        } else if is_home && node == sent.lane {
            // The coordinator reads its own copy without a message.
            let obstacle = match obstacles::disk_error(trail, node, began, sent) {
                Some(fault) => Obstacle::new(Kind::DiskErrors, began, Some(fault)),
                None => obstacles::busy(trail, began, began, sent),
            };
            unheard.push((node, obstacle));
        } else if is_home || !is_on_a_home {
            unheard.push((node, Obstacle::new(Kind::NotAsked, began, None)));
        }
    }
    unheard
}

/// Explains why the put and get quorums need not overlap, if that is the case.
fn overlap(
    trail: &Trail,
    subject: &Subject<'_>,
    answer: &Event,
    fallbacks: &[Lane],
    homes: &[Lane],
    cause: &mut Cause,
) {
    let Some(writers) = subject.acknowledgement(trail).map(|event| event.quorum()) else {
        return;
    };

    let r = answer.quorum().len();
    let w = writers.len();
    let n = homes.len();
    let put_fallbacks: Vec<&Lane> = writers
        .iter()
        .filter(|node| !subject.coordination.homes().contains(node))
        .collect();
    let roles: Vec<String> = [(and(put_fallbacks), "put"), (and(fallbacks), "get")]
        .into_iter()
        .filter(|(nodes, _)| !nodes.is_empty())
        .map(|(nodes, request)| format!("{nodes} for the {request}"))
        .collect();

    if r + w <= n {
        cause.tell(
            answer,
            format!(
                "The get counted {r} and the put {w} of N = {n} nodes, so their quorums need not \
                 overlap (R + W ≤ N)"
            ),
        );
    } else if !roles.is_empty() {
        cause.note("sloppy quorum");
        let homes = and(homes);
        let roles = roles.join(", and ");
        cause.tell(
            answer,
            format!(
                "The two quorums did not overlap, because fallbacks may stand in for the homes {homes} (a \
             sloppy quorum): {roles}"
            ),
        );
    }
}
