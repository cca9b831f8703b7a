//! Finds what kept a node from getting a message, or from answering it in time.
//!
//! The recording shows how far the message and its reply got. A fault is named only if it was in effect at that place and time.

use cartwheel_core::internal::Event as Note;
use cartwheel_core::message::ReplicaError;

use super::custody::{Subject, destroys};
use super::trail::{Event, Store, Trail, lane, strikes};
use super::{Cause, members};
use crate::explanation::report::Traffic;
use crate::explanation::trace::fields::Error;
use crate::explanation::trace::recording::StepKind;
use crate::explanation::trace::{Lane, MessageKind};
use crate::internal::{Fault, Stall};
use crate::scenario::SlowDisk;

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
    UnderWay,
    Busy,
    SlowDisk(u32),
    FullSlowDisk(u32),
    Error(&'a Error),
    ReplyLost,
    ReplyUnderWay,
    KeptOther,
    HintRefused,
    NewHome,
    NotServing,
    Overloaded,
    DiskErrors,
    CopyLost,
}

impl Obstacle<'_> {
    /// Returns the predicate of a sentence about the hindered nodes.
    pub fn predicate(&self, cause: &mut Cause) -> String {
        let message = if is_read(self.event) { "the request to read" } else { "the message" };
        if let Kind::SlowDisk(_) | Kind::FullSlowDisk(_) = self.kind {
            cause.note("slow disk");
        }
        let (what, preposition) = match self.kind {
            Kind::Down => ("had gone down".into(), " through"),
            Kind::Paused => ("stood still".into(), " during"),
            Kind::CutOff => ("could not be reached".into(), " during"),
            Kind::Suspected => (format!("still counted as unreachable at {}", self.event.lane), " after"),
            Kind::NotAsked => ("got no message about it".into(), ""),
            Kind::Lost => ("missed a message that the network lost".into(), " during"),
            Kind::UnderWay => (format!("had not got {message} yet, which was still under way"), " during"),
            Kind::Busy => (format!("had got {message}, but still waited for the disk"), " during"),
            Kind::SlowDisk(factor) => {
                (format!("still waited for a disk that is {factor} times slower (`disk.slow`)"), "")
            }
            Kind::FullSlowDisk(factor) => (
                format!(
                    "refused work, because too much waited for a disk that is {factor} times slower (`disk.slow`)"
                ),
                "",
            ),
            Kind::Error(error) => (format!("replied with the error `{error}`"), " because of"),
            Kind::ReplyLost => ("sent a reply that the network lost".into(), " during"),
            Kind::ReplyUnderWay => ("sent a reply that was still under way".into(), " during"),
            Kind::KeptOther => ("got it, but kept another version".into(), ""),
            Kind::HintRefused => {
                cause.note("refused hint");
                (
                    format!(
                        "got no hint, because {} had no room for one (`hint_bytes_max`)",
                        self.event.lane
                    ),
                    "",
                )
            }
            Kind::NewHome => ("became a home only later".into(), ", after"),
            Kind::NotServing => ("did not serve".into(), " after"),
            Kind::Overloaded => ("had more work waiting than a node accepts".into(), ""),
            Kind::DiskErrors => ("got errors from the disk".into(), " through"),
            Kind::CopyLost => ("had lost the key".into(), " through"),
        };
        if self.fault.is_none() && matches!(self.kind, Kind::Lost | Kind::ReplyLost) {
            if cause.has_connections {
                return format!("{what}, through a full queue or a broken connection");
            }
            cause.note("random loss");
            return format!("{what} at random (`network.loss`)");
        }
        format!("{what}{}", cause.blame_with(preposition, self.fault))
    }
}

/// Follows the request `sent` to another node until `end`. It returns `None` if a reply without an error has come back.
pub fn of_message<'a>(trail: &'a Trail, sent: &'a Event, end: &'a Event) -> Option<Obstacle<'a>> {
    let from = sent.lane;
    let to = sent.peer()?;
    let found = |kind, event, fault| Some(Obstacle { kind, event, fault });
    if sent.is_lost() {
        return found(Kind::Lost, sent, cut(trail, sent, |ends| ends == (from, to)));
    }
    let Some(arrival) = trail.arrival(sent, end) else {
        return standstill(trail, to, end)
            .filter(|it| it.kind == Kind::Paused)
            .or_else(|| found(Kind::UnderWay, sent, delay(trail, sent)));
    };
    if arrival.what == StepKind::Unheard {
        return standstill(trail, to, arrival);
    }
    let is_reply = |it: &&Event| {
        it.lane == to && it.what == StepKind::Send && it.peer() == Some(from) && it.op() == sent.op()
    };
    let Some(reply) = trail.between(arrival, end).find(is_reply) else {
        let is_held_up = |it: &Obstacle<'_>| {
            it.kind == Kind::Paused && 2 * (arrival.at_ns - sent.at_ns) > end.at_ns - sent.at_ns
        };
        let held_up = || {
            standstill(trail, to, trail.before(arrival).find(|it| it.at_ns < arrival.at_ns)?)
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
        return found(Kind::ReplyLost, reply, cut(trail, reply, |ends| ends == (to, from)));
    }
    let is_late = trail.arrival(reply, end).is_none();
    found(Kind::ReplyUnderWay, reply, delay(trail, reply).or_else(|| delay(trail, sent))).filter(|_| is_late)
}

/// Returns why `from` had no use for a message to `to` at `now`.
pub fn between_nodes<'a>(trail: &'a Trail, (from, to): (Lane, Lane), now: &'a Event) -> Option<Obstacle<'a>> {
    let hindrance = |now| {
        let cut = || cut(trail, now, |ends| ends == (from, to) || ends == (to, from));
        standstill(trail, to, now)
            .or_else(|| Some(Obstacle { kind: Kind::CutOff, event: now, fault: Some(cut()?) }))
    };
    hindrance(now).or_else(|| {
        let event = trail
            .before(now)
            .find(|it| it.lane == from && (it.what == StepKind::Up || it.suspicion(to).is_some()))?;
        let fault = hindrance(event).and_then(|it| it.fault);
        (event.suspicion(to) == Some(true)).then_some(Obstacle { kind: Kind::Suspected, event, fault })
    })
}

/// Returns why `node`, which has never held the write, still lacks it at `end`: the obstacle when the write was made, and a later one
/// if another fault has taken over.
pub fn of_write<'a>(
    trail: &'a Trail,
    subject: &Subject<'a>,
    node: Lane,
    end: &'a Event,
) -> Vec<Obstacle<'a>> {
    let start = subject.coordination;
    let is_refusal = |(it, change): &Store<'_>| it.index == start.index || subject.is_in(&change.incoming);
    if let Some((event, _)) = trail.stores_before(end, node).find(is_refusal) {
        return vec![Obstacle { kind: Kind::KeptOther, event, fault: None }];
    }
    let states: Vec<_> =
        trail.stores().filter(|(_, it)| subject.is_in(&it.after)).map(|(it, _)| it.dots()).collect();
    let has_write =
        |it: &&Event| it.sends(MessageKind::Write) && it.peer() == Some(node) && states.contains(&it.dots());
    let sent = trail.between(start, end).find(has_write);
    let was_home = start.homes().contains(&node);
    let of_put = sent.filter(|it| {
        it.lane == start.lane && it.dots() == start.dots() && it.purpose() == Some(Traffic::Puts)
    });
    let first = of_put
        .and_then(|sent| of_message(trail, sent, end))
        .or_else(|| between_nodes(trail, (start.lane, node), start).filter(|_| was_home))
        .or_else(|| of_message(trail, sent?, end))
        .unwrap_or_else(|| {
            if was_home {
                Obstacle { kind: Kind::NotAsked, event: start, fault: None }
            } else {
                Obstacle {
                    kind: Kind::NewHome,
                    event: start,
                    fault: trail.fault(..end.at_ns, members::changes_members),
                }
            }
        });
    let is_over = first.fault.is_none_or(|fault| !fault.lasts_at(end.at_ns))
        && !matches!(first.kind, Kind::UnderWay | Kind::Busy);
    let later = against_repair(trail, subject, node, end)
        .filter(|it| is_over && it.fault.map(|it| it.index) != first.fault.map(|it| it.index));
    let is_refusal =
        |it: &&Event| matches!(it.note(), Some(Note::HintRefused { home, .. }) if Lane::of(*home) == node);
    let is_hint =
        |it: &Event| matches!(it.note(), Some(Note::HintStored { home, .. }) if Lane::of(*home) == node);
    let lacks_hint =
        trail.cluster.as_ref().is_some_and(|it| it.hints) && !trail.between(start, end).any(is_hint);
    let refusal = trail.between(start, end).find(is_refusal).filter(|_| lacks_hint);
    let refusal = refusal.map(|event| Obstacle { kind: Kind::HintRefused, event, fault: None });
    [first].into_iter().chain(refusal).chain(later).collect()
}

/// Returns the fault that stood between `node` and all holders of the write just before `end`.
pub fn against_repair<'a>(
    trail: &'a Trail,
    subject: &Subject<'a>,
    node: Lane,
    end: &'a Event,
) -> Option<Obstacle<'a>> {
    let now = trail.before(end).find(|it| it.at_ns < end.at_ns)?;
    let holders = subject.holders(trail, now).into_iter();
    let obstacles: Vec<Obstacle<'_>> =
        holders.map(|holder| between_nodes(trail, (holder, node), now)).collect::<Option<_>>()?;
    obstacles
        .into_iter()
        .find(|it| it.kind != Kind::Suspected && it.fault.is_some_and(|it| it.lasts_at(end.at_ns)))
}

/// Returns the obstacle if `node` is down or paused at `now`.
pub fn standstill<'a>(trail: &'a Trail, node: Lane, now: &'a Event) -> Option<Obstacle<'a>> {
    if let Some(down) = trail.down_at(now, node) {
        return Some(Obstacle { kind: Kind::Down, event: down, fault: behind_stop(trail, down, now) });
    }
    let pauses =
        |fault: &Fault| matches!(fault, Fault::Pause { .. } | Fault::Suspend { .. }) && strikes(fault, node);
    trail.lasting_fault(now, pauses).map(|fault| Obstacle {
        kind: Kind::Paused,
        event: fault,
        fault: Some(fault),
    })
}

/// Returns the obstacle if `node` has stopped between two events, or stands still at the second one.
pub fn interruption<'a>(trail: &'a Trail, node: Lane, start: &Event, end: &'a Event) -> Option<Obstacle<'a>> {
    let down = trail.between(start, end).find(|it| it.lane == node && it.what == StepKind::Down);
    let stop =
        down.map(|down| Obstacle { kind: Kind::Down, event: down, fault: behind_stop(trail, down, down) });
    stop.or_else(|| standstill(trail, node, end))
}

/// Returns the fault that has stopped a node at `down`, or a later one that keeps it down at `now`.
pub fn behind_stop<'a>(trail: &'a Trail, down: &Event, now: &Event) -> Option<&'a Event> {
    let stops = |fault: &Fault| {
        let is_of_all = matches!(fault, Fault::PowerCut { .. } | Fault::RestoreCluster { .. });
        is_of_all || ((fault.stops_nodes() || destroys(fault)) && fault_takes(fault, down.lane))
    };
    let first =
        trail.before(down).take_while(|it| it.at_ns == down.at_ns).find(|it| it.fault().is_some_and(stops));
    let of_disk = |fault: &Fault| {
        matches!(fault, Fault::SyncErrors { .. } | Fault::DiskFull { .. }) && strikes(fault, down.lane)
    };
    let lasting = first.filter(|it| it.lasts_at(now.at_ns)).or_else(|| trail.lasting_fault(now, stops));
    lasting.or(first).or_else(|| trail.lasting_fault(down, of_disk))
}

/// A `replace` names its new node too.
fn fault_takes(fault: &Fault, node: Lane) -> bool {
    strikes(fault, node) && !matches!(fault, Fault::Replace { with, .. } if Lane::Node(with - 1) == node)
}

/// Returns the fault that loses the messages on a link for whose ends `is_wanted` is true, at the time of `now`.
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

/// Returns the fault that slows the message `sent` down.
fn delay<'a>(trail: &'a Trail, sent: &Event) -> Option<&'a Event> {
    let Lane::Node(one) = sent.lane else { return None };
    let Some(Lane::Node(other)) = sent.peer() else { return None };
    trail.lasting_fault(sent, |fault| match fault {
        Fault::SlowNode { node, .. } => [one + 1, other + 1].contains(node),
        Fault::LateLink { from, to, .. } => from.contains(&(one + 1)) && to.contains(&(other + 1)),
        _ => false,
    })
}

fn is_read(request: &Event) -> bool {
    request.message.as_ref().is_some_and(|it| matches!(it.kind, MessageKind::Read | MessageKind::Get))
}

/// The node has got `request` at `arrival`, and its disk has not done the work by `now`.
pub fn busy<'a>(trail: &'a Trail, request: &Event, arrival: &'a Event, now: &Event) -> Obstacle<'a> {
    let fault = stall(trail, arrival.lane, request, now);
    let kind = slowness(trail, arrival).filter(|_| fault.is_none()).map_or(Kind::Busy, Kind::SlowDisk);
    Obstacle { kind, event: arrival, fault }
}

/// Returns the factor if the disk of the event's node is a slow one at that time.
pub fn slowness(trail: &Trail, now: &Event) -> Option<u32> {
    let is_slow = |disk: &&SlowDisk| {
        let end_ns = disk.lasts.map_or(u64::MAX, |lasts| disk.at.ns().saturating_add(lasts.ns()));
        lane(disk.node) == now.lane && (disk.at.ns()..end_ns).contains(&now.at_ns)
    };
    trail.slow_disks.iter().filter(is_slow).map(|disk| disk.factor).max()
}

/// A node has answered the request `sent` with `reply`, which has this error.
pub fn of_error<'a>(trail: &'a Trail, error: &'a Error, sent: &Event, reply: &'a Event) -> Obstacle<'a> {
    let fault = behind_error(trail, error, sent, reply);
    let slowness = slowness(trail, reply).filter(|_| error.is_overload() && fault.is_none());
    Obstacle { kind: slowness.map_or(Kind::Error(error), Kind::FullSlowDisk), event: reply, fault }
}

/// Returns the fault that holds up the work of the disk of `node` for `request`.
pub fn stall<'a>(trail: &'a Trail, node: Lane, request: &Event, now: &Event) -> Option<&'a Event> {
    trail.lasting_fault(now, |fault| {
        matches!(fault, Fault::DiskStall { what, .. } if *what == Stall::Everything || !is_read(request))
            && strikes(fault, node)
    })
}

/// Returns the fault that lets the disk of `node` fail the work for `request`.
pub fn disk_error<'a>(trail: &'a Trail, node: Lane, request: &Event, now: &Event) -> Option<&'a Event> {
    let fails = |fault: &Fault| match fault {
        Fault::ReadErrors { .. } => is_read(request),
        Fault::WriteErrors { .. } | Fault::DiskFull { .. } => !is_read(request),
        _ => false,
    };
    let damage = || {
        let last = trail.before(now).find(|it| it.lane == node && it.state().is_some())?;
        trail.fault_behind(last).filter(|it| matches!(it.fault(), Some(Fault::CorruptRecord { .. })))
    };
    let is_fault = |fault: &Fault| fails(fault) && strikes(fault, node);
    damage().or_else(|| trail.lasting_fault(now, is_fault)).or_else(|| trail.lasting_fault(request, is_fault))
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

/// Returns the fault from which `node` has only just come back. It then waits for its peers.
pub fn behind_start<'a>(trail: &'a Trail, node: Lane, now: &Event) -> Option<&'a Event> {
    let wait_ns = trail.cluster.as_ref()?.gossip_interval.ns();
    let start = trail.before(now).find(|it| it.lane == node && it.what == StepKind::Up)?;
    let down = trail.down_at(start, node).filter(|_| now.at_ns <= start.at_ns + wait_ns)?;
    behind_stop(trail, down, down)
}

/// Returns the last fault after which `node` has to fetch its data again.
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
    trail.fault(..=now.at_ns, |fault| takes_data(fault) && strikes(fault, node))
}
