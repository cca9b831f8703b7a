//! What kept a node from receiving a message, or from answering it in time.
//!
//! The recording shows how far the message and its reply got. A fault is blamed only if it was in effect at
//! that place and time.

use cartwheel_core::internal::Event as Note;
use cartwheel_core::message::ReplicaError;

use super::custody::{Subject, destroys};
use super::trail::{Event, Store, Trail, hits, lane};
use super::{Cause, members};
use crate::report::Traffic;
use crate::scenario::SlowDisk;
use crate::scenario::faults::{Fault, Stall};
use crate::trace::fields::Error;
use crate::trace::recording::StepKind;
use crate::trace::{Lane, MessageKind};

#[derive(Clone, Copy)]
pub struct Obstacle<'a> {
    pub kind: Kind<'a>,
    /// The event that shows the obstacle.
    pub event: &'a Event,
    pub fault: Option<&'a Event>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Kind<'a> {
    Down,
    Paused,
    CutOff,
    Suspected,
    NotAsked,
    Lost,
    InFlight,
    Busy,
    SlowDisk(u32),
    FullSlowDisk(u32),
    Error(&'a Error),
    ReplyLost,
    ReplyInFlight,
    KeptOther,
    HintRefused,
    NewHome,
    NotServing,
    Overloaded,
    DiskErrors,
    CopyLost,
}

impl Obstacle<'_> {
    /// Describes the obstacle as the predicate of a sentence about the affected nodes.
    pub fn predicate(&self, cause: &mut Cause) -> String {
        let message = if is_read(self.event) {
            "the request to read"
        } else {
            "the message"
        };
        if let Kind::SlowDisk(_) | Kind::FullSlowDisk(_) = self.kind {
            cause.note("slow disk");
        }
        let (what, preposition) = match self.kind {
            Kind::Down => ("had gone down".into(), " due to"),
            Kind::Paused => ("remained paused".into(), " during"),
            Kind::CutOff => ("could not be reached".into(), " during"),
            Kind::Suspected => (
                format!("still appeared unreachable to {}", self.event.lane),
                " after",
            ),
            Kind::NotAsked => ("received no message about it".into(), ""),
            Kind::Lost => ("missed a message that the network lost".into(), " during"),
            Kind::InFlight => (
                format!("had not yet received {message}, which was still in flight"),
                " during",
            ),
            Kind::Busy => (
                format!("had received {message}, but had no result from the disk yet"),
                " during",
            ),
            Kind::SlowDisk(factor) => (
                format!("had no result yet from a disk that is {factor} times slower (`disk.slow`)"),
                "",
            ),
            Kind::FullSlowDisk(factor) => (
                format!(
                    "rejected work, because too much was queued for a disk that is {factor} times \
                     slower (`disk.slow`)"
                ),
                "",
            ),
            Kind::Error(error) => (format!("replied with the error `{error}`"), " because of"),
            Kind::ReplyLost => ("sent a reply that the network lost".into(), " during"),
            Kind::ReplyInFlight => ("sent a reply that was still in flight".into(), " during"),
            Kind::KeptOther => ("received it, but kept another version".into(), ""),
            Kind::HintRefused => {
                cause.note("refused hint");
                (
                    format!(
                        "received no hint, because {} had no room for one (`hint_bytes_max`)",
                        self.event.lane
                    ),
                    "",
                )
            }
            Kind::NewHome => ("became a home only later".into(), ", after"),
            Kind::NotServing => ("did not serve requests".into(), " after"),
            Kind::Overloaded => ("had more work queued than a node accepts".into(), ""),
            Kind::DiskErrors => ("got disk errors".into(), " due to"),
            Kind::CopyLost => ("had lost the key".into(), " due to"),
        };
        if self.fault.is_none() && matches!(self.kind, Kind::Lost | Kind::ReplyLost) {
            if cause.has_connections {
                return format!("{what}, due to a full queue or a broken connection");
            }
            cause.note("random loss");
            return format!("{what} at random (`network.loss`)");
        }
        format!("{what}{}", cause.blame_with(preposition, self.fault))
    }
}

/// Follows the request `sent` to another node, up to `end`. Returns `None` if a successful reply came back.
pub fn of_message<'a>(trail: &'a Trail, sent: &'a Event, end: &'a Event) -> Option<Obstacle<'a>> {
    let from = sent.lane;
    let to = sent.peer()?;
    let found = |kind, event, fault| Some(Obstacle { kind, event, fault });
    if sent.is_lost() {
        return found(Kind::Lost, sent, cut(trail, sent, |ends| ends == (from, to)));
    }
    let Some(arrival) = trail.arrival(sent, end) else {
        // A crash after the message was sent does not explain why it is late.
        return down_or_paused(trail, to, end)
            .filter(|obstacle| obstacle.kind == Kind::Paused || obstacle.event.index < sent.index)
            .or_else(|| found(Kind::InFlight, sent, delay(trail, sent, sent, end)));
    };
    if arrival.what == StepKind::Unheard {
        return down_or_paused(trail, to, arrival);
    }
    let is_reply = |step: &&Event| {
        step.lane == to && step.what == StepKind::Send && step.peer() == Some(from) && step.op() == sent.op()
    };
    let Some(reply) = trail.between(arrival, end).find(is_reply) else {
        let is_held_up = |obstacle: &Obstacle<'_>| {
            obstacle.kind == Kind::Paused && 2 * (arrival.at_ns - sent.at_ns) > end.at_ns - sent.at_ns
        };
        let held_up = || {
            down_or_paused(
                trail,
                to,
                trail.before(arrival).find(|step| step.at_ns < arrival.at_ns)?,
            )
            .filter(is_held_up)
        };
        return interruption(trail, to, arrival, end)
            .or_else(held_up)
            .or(Some(busy(trail, sent, arrival, end)));
    };
    if let Some(error) = reply.error() {
        return Some(of_error(trail, error, sent, reply));
    }
    if reply.is_lost() {
        return found(
            Kind::ReplyLost,
            reply,
            cut(trail, reply, |ends| ends == (to, from)),
        );
    }
    let is_late = trail.arrival(reply, end).is_none();
    let fault = delay(trail, reply, reply, end).or_else(|| delay(trail, sent, reply, end));
    found(Kind::ReplyInFlight, reply, fault).filter(|_| is_late)
}

/// Returns why `from` could not reach `to` at `now`, or believed that it could not.
pub fn between_nodes<'a>(trail: &'a Trail, (from, to): (Lane, Lane), now: &'a Event) -> Option<Obstacle<'a>> {
    let hindrance = |now| {
        let cut = || cut(trail, now, |ends| ends == (from, to) || ends == (to, from));
        down_or_paused(trail, to, now).or_else(|| {
            Some(Obstacle {
                kind: Kind::CutOff,
                event: now,
                fault: Some(cut()?),
            })
        })
    };
    hindrance(now).or_else(|| {
        let event = trail
            .before(now)
            .find(|step| step.lane == from && (step.what == StepKind::Up || step.suspicion(to).is_some()))?;
        let fault = hindrance(event).and_then(|obstacle| obstacle.fault);
        (event.suspicion(to) == Some(true)).then_some(Obstacle {
            kind: Kind::Suspected,
            event,
            fault,
        })
    })
}

/// Returns why `node`, which never held the write, still does not have it at `end`: the obstacle at the time
/// of the write, and a later one if another fault took over.
pub fn of_write<'a>(
    trail: &'a Trail,
    subject: &Subject<'a>,
    node: Lane,
    end: &'a Event,
) -> Vec<Obstacle<'a>> {
    let start = subject.coordination;
    let is_refusal =
        |(event, change): &Store<'_>| event.index == start.index || subject.is_in(&change.incoming);
    if let Some((event, _)) = trail.stores_before(end, node).find(is_refusal) {
        return vec![Obstacle {
            kind: Kind::KeptOther,
            event,
            fault: None,
        }];
    }
    let states: Vec<_> = trail
        .stores()
        .filter(|(_, change)| subject.is_in(&change.after))
        .map(|(store, _)| store.dots())
        .collect();
    let has_write = |step: &&Event| {
        step.sends(MessageKind::Write) && step.peer() == Some(node) && states.contains(&step.dots())
    };
    let sent = trail.between(start, end).find(has_write);
    let was_home = start.homes().contains(&node);
    let of_put = sent.filter(|step| {
        step.lane == start.lane && step.dots() == start.dots() && step.purpose() == Some(Traffic::Puts)
    });
    let first = of_put
        .and_then(|sent| of_message(trail, sent, end))
        .or_else(|| between_nodes(trail, (start.lane, node), start).filter(|_| was_home))
        .or_else(|| of_message(trail, sent?, end))
        .unwrap_or_else(|| {
            if was_home {
                Obstacle {
                    kind: Kind::NotAsked,
                    event: start,
                    fault: None,
                }
            } else {
                Obstacle {
                    kind: Kind::NewHome,
                    event: start,
                    fault: trail.fault(..end.at_ns, members::changes_members),
                }
            }
        });
    let is_over = first.fault.is_none_or(|fault| !fault.lasts_at(end.at_ns))
        && !matches!(first.kind, Kind::InFlight | Kind::Busy);
    let later = against_repair(trail, subject, node, end).filter(|later| {
        is_over && later.fault.map(|fault| fault.index) != first.fault.map(|fault| fault.index)
    });
    let is_refusal = |step: &&Event| matches!(step.note(), Some(Note::HintRefused { home, .. }) if Lane::of(*home) == node);
    let is_hint =
        |step: &Event| matches!(step.note(), Some(Note::HintStored { home, .. }) if Lane::of(*home) == node);
    let lacks_hint = trail.cluster.as_ref().is_some_and(|cluster| cluster.hints)
        && !trail.between(start, end).any(is_hint);
    let refusal = trail.between(start, end).find(is_refusal).filter(|_| lacks_hint);
    let refusal = refusal.map(|event| Obstacle {
        kind: Kind::HintRefused,
        event,
        fault: None,
    });
    [first].into_iter().chain(refusal).chain(later).collect()
}

/// Returns the fault that separated `node` from all holders of the write just before `end`.
pub fn against_repair<'a>(
    trail: &'a Trail,
    subject: &Subject<'a>,
    node: Lane,
    end: &'a Event,
) -> Option<Obstacle<'a>> {
    let now = trail.before(end).find(|event| event.at_ns < end.at_ns)?;
    let holders = subject.holders(trail, now).into_iter();
    let obstacles: Vec<Obstacle<'_>> = holders
        .map(|holder| between_nodes(trail, (holder, node), now))
        .collect::<Option<_>>()?;
    obstacles.into_iter().find(|obstacle| {
        obstacle.kind != Kind::Suspected && obstacle.fault.is_some_and(|fault| fault.lasts_at(end.at_ns))
    })
}

/// Returns the obstacle if `node` is down or paused at `now`.
pub fn down_or_paused<'a>(trail: &'a Trail, node: Lane, now: &'a Event) -> Option<Obstacle<'a>> {
    if let Some(down) = trail.down_at(now, node) {
        return Some(Obstacle {
            kind: Kind::Down,
            event: down,
            fault: behind_stop(trail, down, now),
        });
    }
    let pauses =
        |fault: &Fault| matches!(fault, Fault::Pause { .. } | Fault::Suspend { .. }) && hits(fault, node);
    trail.lasting_fault(now, pauses).map(|fault| Obstacle {
        kind: Kind::Paused,
        event: fault,
        fault: Some(fault),
    })
}

/// Returns the obstacle if `node` went down between the two events, or is down or paused at the second one.
pub fn interruption<'a>(trail: &'a Trail, node: Lane, start: &Event, end: &'a Event) -> Option<Obstacle<'a>> {
    let down = trail
        .between(start, end)
        .find(|event| event.lane == node && event.what == StepKind::Down);
    let stop = down.map(|down| Obstacle {
        kind: Kind::Down,
        event: down,
        fault: behind_stop(trail, down, down),
    });
    stop.or_else(|| down_or_paused(trail, node, end))
}

/// Returns the fault that stopped a node at `down`, or a later one that keeps it down at `now`.
pub fn behind_stop<'a>(trail: &'a Trail, down: &Event, now: &Event) -> Option<&'a Event> {
    let stops = |fault: &Fault| {
        let is_of_all = matches!(fault, Fault::PowerCut { .. } | Fault::RestoreCluster { .. });
        is_of_all || ((fault.stops_nodes() || destroys(fault)) && targets_existing(fault, down.lane))
    };
    let first = trail
        .before(down)
        .take_while(|event| event.at_ns == down.at_ns)
        .find(|event| event.fault().is_some_and(stops));
    let of_disk = |fault: &Fault| {
        matches!(fault, Fault::SyncErrors { .. } | Fault::DiskFull { .. }) && hits(fault, down.lane)
    };
    let lasting = first
        .filter(|event| event.lasts_at(now.at_ns))
        .or_else(|| trail.lasting_fault(now, stops));
    lasting.or(first).or_else(|| trail.lasting_fault(down, of_disk))
}

/// Like [`hits`], but excludes the joining node of a `replace`.
fn targets_existing(fault: &Fault, node: Lane) -> bool {
    hits(fault, node) && !matches!(fault, Fault::Replace { with, .. } if Lane::Node(with - 1) == node)
}

/// Returns the fault that, at `now`, drops messages on a link whose ends satisfy `is_wanted`.
pub fn cut<'a>(trail: &'a Trail, now: &Event, is_wanted: impl Fn((Lane, Lane)) -> bool) -> Option<&'a Event> {
    let is_reply = now.sends(MessageKind::ReadReply) || now.sends(MessageKind::WriteReply);
    let links = || (1..=trail.nodes).flat_map(|from| (1..=trail.nodes).map(move |to| (from, to)));
    let wanted: Vec<(u32, u32)> = links()
        .filter(|(from, to)| from != to && is_wanted((Lane::Node(from - 1), Lane::Node(to - 1))))
        .collect();
    trail.lasting_fault(now, |fault| {
        wanted.iter().any(|(one, other)| match fault {
            Fault::Partition { side, .. } => side.contains(one) != side.contains(other),
            Fault::PartialPartition { pairs, .. } => {
                pairs.contains(&[*one, *other]) || pairs.contains(&[*other, *one])
            }
            Fault::OneWay { from, to, .. } => from.contains(one) && to.contains(other),
            Fault::DropAcks { from, to, .. } => is_reply && from.contains(one) && to.contains(other),
            _ => false,
        })
    })
}

/// Returns the fault that delayed the message `sent`, if that accounts for half of its time in flight, or if
/// the message `awaited` would otherwise have arrived by `end`.
fn delay<'a>(trail: &'a Trail, sent: &Event, awaited: &Event, end: &Event) -> Option<&'a Event> {
    let Lane::Node(one) = sent.lane else { return None };
    let Some(Lane::Node(other)) = sent.peer() else {
        return None;
    };
    let last = trail.events.last()?;
    let arrival_ns = |message| trail.arrival(message, last).unwrap_or(last).at_ns;
    let took_ns = arrival_ns(sent) - sent.at_ns;
    let decisive_ns = arrival_ns(awaited)
        .saturating_sub(end.at_ns)
        .min(took_ns / 2)
        .max(1);
    let is_on_link = |from: &[u32], to: &[u32]| from.contains(&(one + 1)) && to.contains(&(other + 1));
    // A connection delays bytes rather than messages, so only an upper estimate is known.
    let added_ns = |fault: &Fault| match fault {
        Fault::SlowNode { node, factor, .. } if [one + 1, other + 1].contains(node) => {
            took_ns - took_ns / u64::from(*factor)
        }
        Fault::LateLink { from, to, by, .. } if is_on_link(from, to) => {
            let late_ns = if trail.has_connections {
                took_ns
            } else {
                sent.holdup().late_ns
            };
            late_ns.min(by.ns().saturating_mul(10))
        }
        Fault::NarrowLink { from, to, .. } if is_on_link(from, to) => {
            if trail.has_connections {
                took_ns
            } else {
                sent.holdup().queued_ns
            }
        }
        _ => 0,
    };
    trail.lasting_fault(sent, |fault| added_ns(fault) >= decisive_ns)
}

fn is_read(request: &Event) -> bool {
    request
        .message
        .as_ref()
        .is_some_and(|message| matches!(message.kind, MessageKind::Read | MessageKind::Get))
}

/// Returns the obstacle for a node that received `request` at `arrival` and whose disk has not finished the
/// work by `now`.
pub fn busy<'a>(trail: &'a Trail, request: &Event, arrival: &'a Event, now: &Event) -> Obstacle<'a> {
    let fault = stall(trail, arrival.lane, request, now);
    let kind = slowness(trail, arrival)
        .filter(|_| fault.is_none())
        .map_or(Kind::Busy, Kind::SlowDisk);
    Obstacle {
        kind,
        event: arrival,
        fault,
    }
}

/// Returns the slowdown factor if the disk of the event's node is slow at that time.
pub fn slowness(trail: &Trail, now: &Event) -> Option<u32> {
    let is_slow = |disk: &&SlowDisk| {
        let end_ns = disk
            .lasts
            .map_or(u64::MAX, |lasts| disk.at.ns().saturating_add(lasts.ns()));
        lane(disk.node) == now.lane && (disk.at.ns()..end_ns).contains(&now.at_ns)
    };
    trail
        .slow_disks
        .iter()
        .filter(is_slow)
        .map(|disk| disk.factor)
        .max()
}

/// Returns the obstacle for a node whose `reply` to the request `sent` carries `error`.
pub fn of_error<'a>(trail: &'a Trail, error: &'a Error, sent: &Event, reply: &'a Event) -> Obstacle<'a> {
    let fault = behind_error(trail, error, sent, reply);
    let slowness = slowness(trail, reply).filter(|_| error.is_overload() && fault.is_none());
    Obstacle {
        kind: slowness.map_or(Kind::Error(error), Kind::FullSlowDisk),
        event: reply,
        fault,
    }
}

/// Returns the fault that stalls the disk of `node` for `request`.
pub fn stall<'a>(trail: &'a Trail, node: Lane, request: &Event, now: &Event) -> Option<&'a Event> {
    trail.lasting_fault(now, |fault| {
        matches!(fault, Fault::DiskStall { what, .. } if *what == Stall::Everything || !is_read(request))
            && hits(fault, node)
    })
}

/// Returns the fault that makes the disk of `node` fail `request`.
pub fn disk_error<'a>(trail: &'a Trail, node: Lane, request: &Event, now: &Event) -> Option<&'a Event> {
    let fails = |fault: &Fault| match fault {
        Fault::ReadErrors { .. } => is_read(request),
        Fault::WriteErrors { .. } | Fault::DiskFull { .. } => !is_read(request),
        _ => false,
    };
    let damage = || {
        let last = trail
            .before(now)
            .find(|event| event.lane == node && event.state().is_some())?;
        trail
            .fault_behind(last)
            .filter(|event| matches!(event.fault(), Some(Fault::CorruptRecord { .. })))
    };
    let is_fault = |fault: &Fault| fails(fault) && hits(fault, node);
    damage()
        .or_else(|| trail.lasting_fault(now, is_fault))
        .or_else(|| trail.lasting_fault(request, is_fault))
}

fn behind_error<'a>(trail: &'a Trail, error: &Error, sent: &Event, reply: &Event) -> Option<&'a Event> {
    match error {
        _ if error.is_of_storage() => {
            disk_error(trail, reply.lane, sent, reply).or_else(|| stall(trail, reply.lane, sent, reply))
        }
        _ if error.is_overload() => {
            stall(trail, reply.lane, sent, reply).or_else(|| behind_start(trail, reply.lane, reply))
        }
        Error::Replica(ReplicaError::Recovering) => behind_recovery(trail, reply.lane, reply),
        _ => None,
    }
}

/// Returns the fault from which `node` has only just restarted, so that it is still waiting for its peers.
pub fn behind_start<'a>(trail: &'a Trail, node: Lane, now: &Event) -> Option<&'a Event> {
    let wait_ns = trail.cluster.as_ref()?.gossip_interval.ns();
    let start = trail
        .before(now)
        .find(|event| event.lane == node && event.what == StepKind::Up)?;
    let down = trail
        .down_at(start, node)
        .filter(|_| now.at_ns <= start.at_ns + wait_ns)?;
    behind_stop(trail, down, down)
}

/// Returns the last fault that forces `node` to refetch its data.
pub fn behind_recovery<'a>(trail: &'a Trail, node: Lane, now: &Event) -> Option<&'a Event> {
    let takes_data = |fault: &Fault| {
        matches!(
            fault,
            Fault::WipeDisk { .. }
                | Fault::RestoreDisk { .. }
                | Fault::StartCopy { .. }
                | Fault::DamageDisk { .. }
                | Fault::RollBack { .. }
                | Fault::RestoreCluster { .. }
                | Fault::LyingSync { .. }
        )
    };
    trail.fault(..=now.at_ns, |fault| takes_data(fault) && hits(fault, node))
}
