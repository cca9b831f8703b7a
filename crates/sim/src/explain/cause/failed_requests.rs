//! The rule for a failed request: which nodes each attempt needed, and what kept them from answering.

use cartwheel_check::{Service, Violation};
use cartwheel_core::ClientError;

use super::custody::clauses;
use super::obstacles::{self, Kind, Obstacle};
use super::trail::{Event, Trail, hits};
use super::{Cause, members, requests, settings};
use crate::report::{Traffic, percent};
use crate::scenario::counter::Counter;
use crate::trace::fields::Error;
use crate::trace::recording::StepKind;
use crate::trace::{Lane, MessageKind};
use crate::util::words::{counted, seconds};

/// If a request has more attempts than this, only the last ones are described.
const ATTEMPTS_MAX: usize = 3;

type Obstacles<'a> = Vec<(Lane, Obstacle<'a>)>;

pub fn failed(trail: &Trail, violation: &Violation, cause: &mut Cause) -> Option<()> {
    let is_of_client = |event: &&Event| {
        violation
            .client
            .is_none_or(|client| event.lane == Lane::Client(client - 1))
    };
    let end = trail
        .at(violation.at_ns?)
        .filter(is_of_client)
        .find(|event| ends_attempt(event))?;
    let is_attempt = |event: &&Event| {
        event.lane == end.lane && event.what == StepKind::Send && event.request == end.request
    };
    let mut attempts: Vec<&Event> = trail.before(end).filter(is_attempt).collect();
    // A checker's violation is about one attempt, whereas availability counts whole requests.
    let is_whole = violation.request.is_some();
    attempts.truncate(if is_whole { ATTEMPTS_MAX } else { 1 });
    cause.tell(
        end,
        if is_whole {
            availability(trail, violation)
        } else {
            trail.summary.clone()
        },
    );
    cause.note(attempts.first()?.message.as_ref()?.kind.name());
    cause.note(end.error().map_or("no error".into(), ToString::to_string));
    let mut met = Vec::new();
    let first = *attempts.last()?;
    for sent in attempts.into_iter().rev() {
        let end = trail
            .after(sent)
            .find(|event| event.lane == sent.lane && ends_attempt(event))?;
        let result = match end.message.as_ref().map(|message| message.kind) {
            Some(MessageKind::Answer) => "succeeded".into(),
            Some(_) => format!("got the error \"{}\"", end.text),
            None => "the attempt ended without a response".into(),
        };
        let mut found = obstacles_of(trail, sent, end);
        found.retain(|(_, obstacle)| {
            !end.receives(MessageKind::Answer)
                || obstacle.fault.is_some()
                || matches!(obstacle.kind, Kind::SlowDisk(_))
        });
        met.extend(
            found
                .iter()
                .filter(|(_, obstacle)| obstacle.fault.is_none())
                .map(|(_, obstacle)| obstacle.kind),
        );
        let reasons = match clauses(
            found
                .iter()
                .map(|(node, obstacle)| (*node, obstacle.predicate(cause)))
                .collect::<Vec<_>>(),
        ) {
            reasons if reasons.is_empty() => "; the recording shows no fault that affected it".into(),
            reasons => format!(": {reasons}"),
        };
        let client = sent.lane;
        let node = sent.peer()?;
        cause.tell(
            end,
            format!(
                "{client} asked {node} for {} at {}, and {result} at {}{reasons}",
                trail.key(),
                sent.at(),
                end.at()
            ),
        );
    }
    name_setting(trail, first, end, &met, cause);
    settings::quorums(
        trail,
        Some(end).filter(|event| event.receives(MessageKind::Refusal)),
        cause,
    );
    if violation.check == Service::Recovers.to_string() {
        overload(trail, end, cause);
    }
    Some(())
}

/// Points to the setting responsible for a request whose first attempt is `first`. `met` lists the obstacles
/// it encountered that no fault explains.
fn name_setting(trail: &Trail, first: &Event, end: &Event, met: &[Kind<'_>], cause: &mut Cause) {
    let is_overloaded = met
        .iter()
        .any(|kind| *kind == Kind::Overloaded || matches!(kind, Kind::Error(error) if error.is_overload()));
    let has_queued = met
        .iter()
        .any(|kind| matches!(kind, Kind::Busy | Kind::SlowDisk(_) | Kind::FullSlowDisk(_)));
    if end.receives(MessageKind::Answer) {
        let way = client_transit_ns(trail, first, end).map(|ns| {
            format!(
                "{} of that time was spent between the client and its node (`network.client`), and a",
                seconds(ns)
            )
        });
        let opening = way.unwrap_or_else(|| "A".into());
        cause.tell(
            end,
            format!(
                "{opening} client makes one request at a time, so its later visits had to wait (`clients`, \
             `rate`)"
            ),
        );
    } else if trail.has_device && (has_queued || is_overloaded) {
        cause.note("queue");
        cause.tell(
            end,
            "Each disk serves one request at a time (`disk.device`), so its queue grows with the load \
             (`rate`, `clients`)",
        );
    } else if first.is_strict() {
        cause.note("strict");
        cause.tell(
            first,
            "The request was `strict`, so no fallback could stand in for a home",
        );
    } else if is_overloaded {
        cause.tell(
            end,
            "A node rejects work that would wait too long for its disk (`storage_wait_max`), which \
             depends on the load and on `[disk]`",
        );
    } else if let Some(cluster) = trail.cluster.as_ref().filter(|_| {
        cause.faults.is_empty() && matches!(end.error(), Some(Error::Client(ClientError::Timeout { .. })))
    }) {
        cause.tell(
            end,
            format!(
                "An attempt without an explicit timeout may take up to {} (`request_timeout`)",
                cluster.request_timeout
            ),
        );
    }
}

/// Returns how long the request `sent` and its response were in flight, if that accounts for most of the
/// latency.
fn client_transit_ns(trail: &Trail, sent: &Event, end: &Event) -> Option<u64> {
    let response = trail
        .before(end)
        .find(|event| event.what == StepKind::Send && event.peer() == Some(sent.lane))?;
    let transit_ns = (trail.arrival(sent, end)?.at_ns - sent.at_ns) + (end.at_ns - response.at_ns);
    (2 * transit_ns > end.at_ns - sent.at_ns).then_some(transit_ns)
}

fn ends_attempt(event: &Event) -> bool {
    matches!(event.lane, Lane::Client(_)) && matches!(event.what, StepKind::Receive | StepKind::Broken)
}

fn availability(trail: &Trail, Violation { sentence, detail, .. }: &Violation) -> String {
    let report = &trail.report;
    let share = percent(report.availability);
    let failed = report.gets.failed.total() + report.puts.failed.total();
    let missed = match report.count_of(Counter::MissedVisits) {
        0 => String::new(),
        missed => {
            format!(
                " and {} never started because clients were busy",
                counted(missed as usize, "visit")
            )
        }
    };
    let reason = if detail.is_empty() {
        String::new()
    } else {
        format!(" ({detail})")
    };
    format!(
        "The availability was {share}, because {} failed{reason}{missed}; for example, {sentence}",
        counted(failed as usize, "request")
    )
}

/// Explains failures that continued after the last fault ended.
fn overload(trail: &Trail, end: &Event, cause: &mut Cause) {
    let Some(fault) = trail.events[..end.index]
        .iter()
        .filter(|event| event.fault().is_some())
        .max_by_key(|event| event.ends_ns())
    else {
        return;
    };
    let name = cause.blame(fault);
    let over = seconds(fault.ends_ns());
    cause.tell(
        fault,
        format!(
            "The last fault to end was {name}, at {over}, so after that only client load and repairs kept \
         the nodes busy"
        ),
    );
}

/// Returns the obstacles of one attempt. `sent` and `end` are the client's events.
fn obstacles_of<'a>(trail: &'a Trail, sent: &'a Event, end: &'a Event) -> Obstacles<'a> {
    let Some(node) = sent.peer() else {
        return Vec::new();
    };
    let only = |obstacle: Option<Obstacle<'a>>| Vec::from_iter(obstacle.map(|obstacle| (node, obstacle)));
    if sent.is_lost() {
        return only(Some(Obstacle {
            kind: Kind::CutOff,
            event: sent,
            fault: obstacles::cut(trail, sent, |(_, to)| to == node),
        }));
    }
    let arrival = trail.arrival(sent, end);
    let Some(arrival) = arrival.filter(|event| event.what == StepKind::Receive) else {
        let in_flight = Obstacle {
            kind: Kind::InFlight,
            event: sent,
            fault: None,
        };
        return only(obstacles::down_or_paused(trail, node, arrival.unwrap_or(end)).or(Some(in_flight)));
    };
    let is_response = |event: &&Event| {
        event.lane == node && event.what == StepKind::Send && event.peer() == Some(sent.lane)
    };
    let response = trail.between(arrival, end).find(is_response);
    if let Some(event) = response.filter(|step| step.is_lost()) {
        return only(Some(Obstacle {
            kind: Kind::ReplyLost,
            event,
            fault: obstacles::cut(trail, event, |(from, _)| from == node),
        }));
    }
    if let Some(stop) = obstacles::interruption(trail, node, arrival, end).filter(|_| response.is_none()) {
        return only(Some(stop));
    }
    let end = response.unwrap_or(end);
    let mut found = match requests::reads(trail, end).filter(|_| sent.sends(MessageKind::Get)) {
        Some((_, reads)) => of_peers(trail, arrival, end, &reads),
        None => of_put(trail, sent, arrival, end),
    };
    found.extend(of_own(trail, sent, arrival, end).map(|obstacle| (node, obstacle)));
    found.sort_by_key(|(node, _)| *node);
    found.dedup_by_key(|(node, _)| *node);
    found
}

/// Returns the obstacles of the homes, and of any other recipients of the messages in `sent`.
fn of_peers<'a>(trail: &'a Trail, start: &'a Event, end: &'a Event, sent: &[&'a Event]) -> Obstacles<'a> {
    let mut peers: Vec<Lane> = sent
        .iter()
        .filter_map(|event| event.peer())
        .chain(start.homes())
        .collect();
    peers.retain(|peer| *peer != start.lane);
    let obstacle = |peer: Lane| {
        let tries = sent
            .iter()
            .filter(|event| event.peer() == Some(peer))
            .map(|event| obstacles::of_message(trail, event, end));
        let tries: Vec<Obstacle<'_>> = tries.collect::<Option<_>>()?;
        let tried = tries
            .iter()
            .find(|obstacle| obstacle.fault.is_some())
            .or(tries.first())
            .copied();
        Some((
            peer,
            tried.or_else(|| obstacles::between_nodes(trail, (start.lane, peer), start))?,
        ))
    };
    peers.into_iter().filter_map(obstacle).collect()
}

fn of_put<'a>(trail: &'a Trail, sent: &'a Event, arrival: &'a Event, end: &'a Event) -> Obstacles<'a> {
    let node = arrival.lane;
    let offers = trail.between(arrival, end).filter(|event| {
        event.lane == node && event.sends(MessageKind::Forward) && event.request == sent.request
    });
    let offers: Vec<&Event> = offers.collect();
    let is_candidate = |lane| lane == node || offers.iter().any(|event| event.peer() == Some(lane));
    let stored = trail
        .before(end)
        .find(|event| event.store().is_some() && event.request == sent.request && is_candidate(event.lane));
    let Some(stored) = stored else {
        let mut found = of_peers(trail, arrival, end, &offers);
        // If the node gave up for a local reason, its peers are not to blame, unless it could reach none of
        // them.
        let others = arrival.homes().into_iter().filter(|home| *home != node).count();
        if offers.is_empty() && found.len() < others && of_own(trail, sent, arrival, end).is_some() {
            return Vec::new();
        }
        found.extend(
            offers
                .iter()
                .filter_map(|offer| Some((offer.peer()?, of_coordinator(trail, offer, end)?))),
        );
        return found;
    };
    let is_write = |event: &&Event| {
        event.lane == stored.lane && event.sends(MessageKind::Write) && event.purpose() == Some(Traffic::Puts)
    };
    let writes = || trail.between(stored, end).filter(is_write);
    let first = writes().find(|event| event.dots() == stored.dots());
    let writes: Vec<&Event> = writes()
        .filter(|event| first.is_some_and(|first| event.op() == first.op()))
        .collect();
    let offer = offers.iter().find(|event| event.peer() == Some(stored.lane));
    match offer.and_then(|offer| of_coordinator(trail, offer, end)) {
        Some(obstacle) if obstacle.kind != Kind::Busy => vec![(stored.lane, obstacle)],
        own => of_peers(trail, stored, end, &writes)
            .into_iter()
            .chain(own.map(|obstacle| (stored.lane, obstacle)))
            .collect(),
    }
}

/// Returns the obstacle that a node hit after receiving `offer`, which asks it to coordinate a put.
fn of_coordinator<'a>(trail: &'a Trail, offer: &'a Event, end: &'a Event) -> Option<Obstacle<'a>> {
    let node = offer.lane;
    let peer = offer.peer()?;
    let arrival = trail
        .arrival(offer, end)
        .filter(|event| event.what == StepKind::Receive)?;
    let of_offer = || {
        trail
            .between(arrival, end)
            .filter(|event| event.what == StepKind::Send && event.op() == offer.op())
    };
    let lost = of_offer().rfind(|event| {
        event.is_lost() && [(node, Some(peer)), (peer, Some(node))].contains(&(event.lane, event.peer()))
    });
    let lost = lost.map(|event| {
        let (kind, ends) = if event.lane == node {
            (Kind::Lost, (node, peer))
        } else {
            (Kind::ReplyLost, (peer, node))
        };
        Obstacle {
            kind,
            event,
            fault: obstacles::cut(trail, event, |link| link == ends),
        }
    });
    let declined = of_offer()
        .find(|step| step.lane == peer && step.sends(MessageKind::ForwardDeclined))
        .and_then(|event| Some(obstacles::of_error(trail, event.error()?, offer, event)));
    let failed = of_offer()
        .find(|step| step.lane == peer && step.sends(MessageKind::ForwardReply) && step.error().is_some());
    let failed = failed.and_then(|event| {
        Some(Obstacle {
            kind: Kind::DiskErrors,
            event,
            fault: Some(obstacles::disk_error(trail, peer, offer, event)?),
        })
    });
    let busy = || {
        Some(Obstacle {
            kind: Kind::Busy,
            event: arrival,
            fault: Some(obstacles::stall(trail, peer, offer, end)?),
        })
    };
    declined
        .or(failed)
        .or_else(|| obstacles::interruption(trail, peer, arrival, end))
        .or(lost)
        .or_else(busy)
}

/// Returns the obstacle at the node that the client contacted.
fn of_own<'a>(trail: &'a Trail, sent: &Event, arrival: &'a Event, end: &'a Event) -> Option<Obstacle<'a>> {
    let node = arrival.lane;
    let error = end.error();
    let found = |kind, fault| {
        Some(Obstacle {
            kind,
            event: end,
            fault,
        })
    };
    if error == Some(&Error::Client(ClientError::NotAMember)) {
        let change = || {
            trail.fault(..end.at_ns, |fault| {
                members::changes_members(fault) && hits(fault, node)
            })
        };
        return found(
            Kind::NotServing,
            obstacles::behind_start(trail, node, end)
                .or_else(change)
                .or_else(|| obstacles::behind_recovery(trail, node, end)),
        );
    }
    let is_own =
        |event: &Event| event.lane == node && event.store().is_some() && event.request == sent.request;
    let is_stored = trail.before(end).any(is_own);
    let uses_disk = is_stored || arrival.homes().contains(&node) || error.is_some_and(Error::is_of_storage);
    let of_error = obstacles::disk_error(trail, node, sent, end).filter(|_| uses_disk && !is_stored);
    let busy = Some(obstacles::busy(trail, sent, arrival, end))
        .filter(|obstacle| uses_disk && (obstacle.fault.is_some() || obstacle.kind != Kind::Busy));
    match (of_error, busy) {
        (Some(_), _) => found(Kind::DiskErrors, of_error),
        (_, Some(_)) => busy,
        _ if error.is_some_and(Error::is_overload) => match obstacles::behind_start(trail, node, end) {
            None => found(
                obstacles::slowness(trail, end).map_or(Kind::Overloaded, Kind::FullSlowDisk),
                None,
            ),
            start => found(Kind::NotServing, start),
        },
        _ if sent.sends(MessageKind::Get) && uses_disk => {
            let last = trail
                .before(end)
                .find(|event| event.lane == node && event.state().is_some())?;
            found(
                Kind::CopyLost,
                Some(
                    trail
                        .fault_behind(last)
                        .filter(|_| last.state().is_some_and(|state| state.is_empty()))?,
                ),
            )
        }
        _ => None,
    }
}
