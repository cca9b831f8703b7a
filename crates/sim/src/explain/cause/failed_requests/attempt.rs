//! The obstacles that one attempt of a request met.
//!
//! The search follows the request: from the client to its node, from there to a coordinator if a put is
//! forwarded, and on to the replicas. For example, if the client's own message was lost, that is the only
//! obstacle, whatever state the replicas were in.

use cartwheel_core::ClientError;

use crate::explain::cause::obstacles::{self, Kind, Obstacle};
use crate::explain::cause::trail::{Event, Trail, hits};
use crate::explain::cause::{members, requests};
use crate::report::Traffic;
use crate::trace::fields::Error;
use crate::trace::recording::StepKind;
use crate::trace::{Lane, MessageKind};

type Obstacles<'a> = Vec<(Lane, Obstacle<'a>)>;

/// Returns the obstacles of one attempt, at most one for each node. `sent` and `end` are the client's events.
pub fn obstacles_of<'a>(trail: &'a Trail, sent: &'a Event, end: &'a Event) -> Obstacles<'a> {
    let Some(node) = sent.peer() else {
        return Vec::new();
    };

    // The request may not have reached the node.
    if sent.is_lost() {
        let fault = obstacles::cut(trail, sent, |(_, to)| to == node);
        return vec![(node, Obstacle::new(Kind::CutOff, sent, fault))];
    }
    let arrival = trail.arrival(sent, end);
    let Some(arrival) = arrival.filter(|event| event.what == StepKind::Receive) else {
        let stop = obstacles::down_or_paused(trail, node, arrival.unwrap_or(end));
        return vec![(node, stop.unwrap_or(Obstacle::new(Kind::InFlight, sent, None)))];
    };

    // The response may have been lost, or the node may have stopped before sending it.
    let response = trail
        .between(arrival, end)
        .find(|event| event.lane == node && event.what == StepKind::Send && event.peer() == Some(sent.lane));
    if let Some(response) = response
        && response.is_lost()
    {
        let fault = obstacles::cut(trail, response, |(from, _)| from == node);
        return vec![(node, Obstacle::new(Kind::ReplyLost, response, fault))];
    }
    if response.is_none()
        && let Some(stop) = obstacles::interruption(trail, node, arrival, end)
    {
        return vec![(node, stop)];
    }

    let end = response.unwrap_or(end);
    let mut found = match requests::reads(trail, end) {
        Some((_, reads)) if sent.sends(MessageKind::Get) => of_peers(trail, arrival, end, &reads),
        _ => of_put(trail, sent, arrival, end),
    };
    if let Some(obstacle) = of_contacted_node(trail, sent, arrival, end) {
        found.push((node, obstacle));
    }

    found.sort_by_key(|(node, _)| *node);
    found.dedup_by_key(|(node, _)| *node);
    found
}

/// Returns the obstacles of the homes, and of any other recipients of the messages in `sent`.
fn of_peers<'a>(trail: &'a Trail, start: &'a Event, end: &'a Event, sent: &[&'a Event]) -> Obstacles<'a> {
    sent.iter()
        .filter_map(|event| event.peer())
        .chain(start.homes())
        .filter(|peer| *peer != start.lane)
        .filter_map(|peer| Some((peer, of_peer(trail, peer, start, end, sent)?)))
        .collect()
}

/// Returns the obstacle of `peer`, preferably one that a fault explains. Returns `None` if it answered any
/// of the messages in `sent` successfully.
fn of_peer<'a>(
    trail: &'a Trail,
    peer: Lane,
    start: &'a Event,
    end: &'a Event,
    sent: &[&'a Event],
) -> Option<Obstacle<'a>> {
    let mut found = Vec::new();
    for message in sent.iter().filter(|event| event.peer() == Some(peer)) {
        // A message without an obstacle was answered, so the peer as a whole has none.
        let obstacle = obstacles::of_message(trail, message, end)?;
        found.push(obstacle);
    }
    if found.is_empty() {
        return obstacles::between_nodes(trail, (start.lane, peer), start);
    }

    let explained = found.iter().find(|obstacle| obstacle.fault.is_some());
    explained.or(found.first()).copied()
}

/// Returns what kept a put from finding a coordinator, or from being replicated once it had one.
fn of_put<'a>(trail: &'a Trail, sent: &'a Event, arrival: &'a Event, end: &'a Event) -> Obstacles<'a> {
    let node = arrival.lane;
    let offers: Vec<&Event> = trail
        .between(arrival, end)
        .filter(|event| {
            event.lane == node && event.sends(MessageKind::Forward) && event.request == sent.request
        })
        .collect();
    let is_candidate = |lane| lane == node || offers.iter().any(|event| event.peer() == Some(lane));
    let stored = trail
        .before(end)
        .find(|event| event.store().is_some() && event.request == sent.request && is_candidate(event.lane));
    if let Some(stored) = stored {
        return of_replication(trail, stored, end, &offers);
    }

    // If the node gave up for a local reason, its peers are not to blame, unless it could reach none of them.
    let mut found = of_peers(trail, arrival, end, &offers);
    let others = arrival.homes().into_iter().filter(|home| *home != node).count();
    if offers.is_empty() && found.len() < others && of_contacted_node(trail, sent, arrival, end).is_some() {
        return Vec::new();
    }

    for offer in offers {
        if let Some(peer) = offer.peer()
            && let Some(obstacle) = of_coordinator(trail, offer, end)
        {
            found.push((peer, obstacle));
        }
    }
    found
}

/// Returns the obstacles of a put that its coordinator applied in the update `stored`.
fn of_replication<'a>(
    trail: &'a Trail,
    stored: &'a Event,
    end: &'a Event,
    offers: &[&'a Event],
) -> Obstacles<'a> {
    let coordinator = stored.lane;
    let offer = offers.iter().find(|event| event.peer() == Some(coordinator));
    let own = offer.and_then(|offer| of_coordinator(trail, offer, end));
    if let Some(obstacle) = own
        && obstacle.kind != Kind::Busy
    {
        return vec![(coordinator, obstacle)];
    }

    // The first message with the stored state tells which operation belongs to this put.
    let all_writes = trail.between(stored, end).filter(|event| {
        event.lane == coordinator && event.sends(MessageKind::Write) && event.purpose() == Some(Traffic::Puts)
    });
    let writes = match all_writes.clone().find(|event| event.dots() == stored.dots()) {
        Some(first) => all_writes.filter(|event| event.op() == first.op()).collect(),
        None => Vec::new(),
    };

    let mut found = of_peers(trail, stored, end, &writes);
    if let Some(obstacle) = own {
        found.push((coordinator, obstacle));
    }
    found
}

/// Returns the obstacle that a node hit after receiving `offer`, which asks it to coordinate a put.
fn of_coordinator<'a>(trail: &'a Trail, offer: &'a Event, end: &'a Event) -> Option<Obstacle<'a>> {
    let node = offer.lane;
    let peer = offer.peer()?;
    let arrival = trail
        .arrival(offer, end)
        .filter(|event| event.what == StepKind::Receive)?;
    let messages = || {
        trail
            .between(arrival, end)
            .filter(|event| event.what == StepKind::Send && event.op() == offer.op())
    };

    let declined = messages().find(|step| step.lane == peer && step.sends(MessageKind::ForwardDeclined));
    if let Some(event) = declined
        && let Some(error) = event.error()
    {
        return Some(obstacles::of_error(trail, error, offer, event));
    }

    let failed = messages()
        .find(|step| step.lane == peer && step.sends(MessageKind::ForwardReply) && step.error().is_some());
    if let Some(event) = failed
        && let Some(fault) = obstacles::disk_error(trail, peer, offer, event)
    {
        return Some(Obstacle::new(Kind::DiskErrors, event, Some(fault)));
    }

    if let Some(stop) = obstacles::interruption(trail, peer, arrival, end) {
        return Some(stop);
    }

    let lost = messages().rfind(|event| {
        event.is_lost() && [(node, Some(peer)), (peer, Some(node))].contains(&(event.lane, event.peer()))
    });
    if let Some(event) = lost {
        let (kind, ends) = if event.lane == node {
            (Kind::Lost, (node, peer))
        } else {
            (Kind::ReplyLost, (peer, node))
        };
        let fault = obstacles::cut(trail, event, |link| link == ends);
        return Some(Obstacle::new(kind, event, fault));
    }

    let stall = obstacles::stall(trail, peer, offer, end)?;
    Some(Obstacle::new(Kind::Busy, arrival, Some(stall)))
}

/// Returns the obstacle at the node that the client contacted.
fn of_contacted_node<'a>(
    trail: &'a Trail,
    sent: &Event,
    arrival: &'a Event,
    end: &'a Event,
) -> Option<Obstacle<'a>> {
    let node = arrival.lane;
    let error = end.error();
    if error == Some(&Error::Client(ClientError::NotAMember)) {
        let fault = fault_behind_not_a_member(trail, node, end);
        return Some(Obstacle::new(Kind::NotServing, end, fault));
    }

    // The node's disk is not to blame for a request that the node only passes on.
    let is_stored = trail
        .stores_before(end, node)
        .any(|(event, _)| event.request == sent.request);
    let uses_disk = is_stored || arrival.is_at_home() || error.is_some_and(Error::is_of_storage);
    if uses_disk {
        if !is_stored && let Some(fault) = obstacles::disk_error(trail, node, sent, end) {
            return Some(Obstacle::new(Kind::DiskErrors, end, Some(fault)));
        }
        let busy = obstacles::busy(trail, sent, arrival, end);
        let is_stalled_or_slow = busy.fault.is_some() || busy.kind != Kind::Busy;
        if is_stalled_or_slow {
            return Some(busy);
        }
    }

    if error.is_some_and(Error::is_overload) {
        return Some(of_overload(trail, node, end));
    }

    if uses_disk && sent.sends(MessageKind::Get) {
        let last = trail.last_state_change(end, node)?;
        let fault = trail.fault_behind(last)?;
        if last.state()?.is_empty() {
            return Some(Obstacle::new(Kind::CopyLost, end, Some(fault)));
        }
    }
    None
}

/// Returns why `node` refused a request as a non-member: the fault behind a recent restart, or else a
/// membership change, or else a loss of data.
fn fault_behind_not_a_member<'a>(trail: &'a Trail, node: Lane, end: &Event) -> Option<&'a Event> {
    let restart = obstacles::fault_behind_start(trail, node, end);
    let change = trail.fault(..end.at_ns, |fault| {
        members::changes_members(fault) && hits(fault, node)
    });
    let data_loss = obstacles::fault_behind_recovery(trail, node, end);
    restart.or(change).or(data_loss)
}

fn of_overload<'a>(trail: &'a Trail, node: Lane, end: &'a Event) -> Obstacle<'a> {
    if let Some(restart) = obstacles::fault_behind_start(trail, node, end) {
        return Obstacle::new(Kind::NotServing, end, Some(restart));
    }
    let kind = obstacles::slowness(trail, end).map_or(Kind::Overloaded, Kind::FullSlowDisk);
    Obstacle::new(kind, end, None)
}
