//! What kept a node from receiving a message, or from answering it in time.
//!
//! The recording shows how far the message and its reply got. A fault is blamed only if it was in effect at
//! that place and time. For example, if n1 sends a write to n2 and the reply is lost, the obstacle of n2 is
//! [`Kind::ReplyLost`]. Its fault is a partition only if that separated the two when n2 replied.

use cartwheel_core::Event as Note;
use cartwheel_core::message::ReplicaError;

use super::custody::{Subject, clauses, destroys};
use super::trail::{Event, Store, Trail, hits, lane};
use super::{Cause, members};
use crate::report::Traffic;
use crate::scenario::SlowDisk;
use crate::scenario::faults::{Fault, FaultKind, Stall, Trait};
use crate::trace::fields::Error;
use crate::trace::recording::StepKind;
use crate::trace::{Lane, MessageKind};

/// One reason why a node did not take part in a request or a repair.
#[derive(Clone, Copy)]
pub struct Obstacle<'a> {
    pub kind: Kind<'a>,
    /// The event that shows the obstacle.
    pub event: &'a Event,
    /// The injection of the fault that is responsible, if any is.
    pub fault: Option<&'a Event>,
}

/// What happened to the node. [`Obstacle::predicate`] puts each kind into words.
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
    /// The node is waiting for a disk that is slower by this factor.
    SlowDisk(u32),
    /// The node rejected work because of the queue of a disk that is slower by this factor.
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

impl<'a> Obstacle<'a> {
    pub fn new(kind: Kind<'a>, event: &'a Event, fault: Option<&'a Event>) -> Self {
        Self { kind, event, fault }
    }

    /// Returns whether the obstacle's fault is `fault`, or both are `None`.
    pub fn is_due_to(&self, fault: Option<&Event>) -> bool {
        self.fault.map(|event| event.index) == fault.map(|event| event.index)
    }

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

/// Describes the obstacles of several nodes, and blames their faults.
pub fn describe(obstacles: &[(Lane, Obstacle<'_>)], cause: &mut Cause) -> String {
    let mut predicates = Vec::new();
    for (node, obstacle) in obstacles {
        predicates.push((*node, obstacle.predicate(cause)));
    }
    clauses(predicates)
}

/// Follows the request `sent` to another node, up to `end`. Returns `None` if a successful reply came back.
pub fn of_message<'a>(trail: &'a Trail, sent: &'a Event, end: &'a Event) -> Option<Obstacle<'a>> {
    let from = sent.lane;
    let to = sent.peer()?;
    if sent.is_lost() {
        let fault = cut(trail, sent, |ends| ends == (from, to));
        return Some(Obstacle::new(Kind::Lost, sent, fault));
    }

    let Some(arrival) = trail.arrival(sent, end) else {
        // A crash after the message was sent does not explain why it is late.
        if let Some(obstacle) = down_or_paused(trail, to, end)
            && (obstacle.kind == Kind::Paused || obstacle.event.index < sent.index)
        {
            return Some(obstacle);
        }
        return Some(Obstacle::new(Kind::InFlight, sent, delay(trail, sent, sent, end)));
    };
    if arrival.what == StepKind::Unheard {
        return down_or_paused(trail, to, arrival);
    }

    let is_reply = |step: &&Event| {
        step.lane == to && step.what == StepKind::Send && step.peer() == Some(from) && step.op() == sent.op()
    };
    let Some(reply) = trail.between(arrival, end).find(is_reply) else {
        let stop =
            interruption(trail, to, arrival, end).or_else(|| pause_before_arrival(trail, sent, arrival, end));
        return Some(stop.unwrap_or_else(|| busy(trail, sent, arrival, end)));
    };
    if let Some(error) = reply.error() {
        return Some(of_error(trail, error, sent, reply));
    }
    if reply.is_lost() {
        let fault = cut(trail, reply, |ends| ends == (to, from));
        return Some(Obstacle::new(Kind::ReplyLost, reply, fault));
    }

    if trail.arrival(reply, end).is_some() {
        return None;
    }
    let fault = delay(trail, reply, reply, end).or_else(|| delay(trail, sent, reply, end));
    Some(Obstacle::new(Kind::ReplyInFlight, reply, fault))
}

/// Returns the obstacle if the receiver of `sent` was paused just before `arrival`, and most of the time
/// until `end` had passed by then.
fn pause_before_arrival<'a>(
    trail: &'a Trail,
    sent: &Event,
    arrival: &Event,
    end: &Event,
) -> Option<Obstacle<'a>> {
    let just_before = trail.before(arrival).find(|step| step.at_ns < arrival.at_ns)?;
    let obstacle = down_or_paused(trail, sent.peer()?, just_before)?;
    let is_held_up =
        obstacle.kind == Kind::Paused && 2 * (arrival.at_ns - sent.at_ns) > end.at_ns - sent.at_ns;
    is_held_up.then_some(obstacle)
}

/// Returns why `from` could not reach `to` at `now`, or believed that it could not.
pub fn between_nodes<'a>(trail: &'a Trail, (from, to): (Lane, Lane), now: &'a Event) -> Option<Obstacle<'a>> {
    if let Some(obstacle) = outage(trail, (from, to), now) {
        return Some(obstacle);
    }

    // A suspicion can outlast its reason, but not a restart of the node that holds it.
    let event = trail
        .before(now)
        .find(|step| step.lane == from && (step.what == StepKind::Up || step.suspicion(to).is_some()))?;
    if event.suspicion(to) != Some(true) {
        return None;
    }
    let fault = outage(trail, (from, to), event).and_then(|obstacle| obstacle.fault);
    Some(Obstacle::new(Kind::Suspected, event, fault))
}

/// Returns the obstacle if, at `now`, `to` is down or paused, or its link to `from` is cut in either
/// direction.
fn outage<'a>(trail: &'a Trail, (from, to): (Lane, Lane), now: &'a Event) -> Option<Obstacle<'a>> {
    if let Some(obstacle) = down_or_paused(trail, to, now) {
        return Some(obstacle);
    }
    let fault = cut(trail, now, |ends| ends == (from, to) || ends == (to, from))?;
    Some(Obstacle::new(Kind::CutOff, now, Some(fault)))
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
        return vec![Obstacle::new(Kind::KeptOther, event, None)];
    }

    let first = against_replication(trail, subject, node, end);
    let mut obstacles = vec![first];
    if let Some(refusal) = refused_hint(trail, node, start, end) {
        obstacles.push(Obstacle::new(Kind::HintRefused, refusal, None));
    }

    // A later obstacle matters only if the first one no longer explains why the write is missing at `end`.
    let is_over = first.fault.is_none_or(|fault| !fault.lasts_at(end.at_ns))
        && !matches!(first.kind, Kind::InFlight | Kind::Busy);
    if is_over
        && let Some(later) = against_repair(trail, subject, node, end)
        && !later.is_due_to(first.fault)
    {
        obstacles.push(later);
    }
    obstacles
}

/// Returns what first kept the write from `node`.
fn against_replication<'a>(
    trail: &'a Trail,
    subject: &Subject<'a>,
    node: Lane,
    end: &'a Event,
) -> Obstacle<'a> {
    let start = subject.coordination;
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

    // Prefer the coordinator's own message, then its reason for sending none, then any other message.
    if let Some(sent) = of_put
        && let Some(obstacle) = of_message(trail, sent, end)
    {
        return obstacle;
    }
    if was_home && let Some(obstacle) = between_nodes(trail, (start.lane, node), start) {
        return obstacle;
    }
    if let Some(sent) = sent
        && let Some(obstacle) = of_message(trail, sent, end)
    {
        return obstacle;
    }

    if was_home {
        return Obstacle::new(Kind::NotAsked, start, None);
    }
    let change = trail.fault(..end.at_ns, members::changes_members);
    Obstacle::new(Kind::NewHome, start, change)
}

/// Returns the first refusal of a hint for `node` between the two events, unless another hint was stored for
/// it or hints are turned off.
fn refused_hint<'a>(trail: &'a Trail, node: Lane, start: &Event, end: &Event) -> Option<&'a Event> {
    if !trail.cluster.as_ref()?.hints {
        return None;
    }

    let mut refusal = None;
    for event in trail.between(start, end) {
        match event.note() {
            Some(Note::HintStored { home, .. }) if Lane::of(*home) == node => return None,
            Some(Note::HintRefused { home, .. }) if Lane::of(*home) == node => {
                refusal = refusal.or(Some(event));
            }
            _ => {}
        }
    }
    refusal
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
        return Some(Obstacle::new(
            Kind::Down,
            down,
            fault_behind_stop(trail, down, now),
        ));
    }

    let pauses = |fault: &Fault| fault.has(Trait::Pauses) && hits(fault, node);
    let fault = trail.lasting_fault(now, pauses)?;
    Some(Obstacle::new(Kind::Paused, fault, Some(fault)))
}

/// Returns the obstacle if `node` went down between the two events, or is down or paused at the second one.
pub fn interruption<'a>(trail: &'a Trail, node: Lane, start: &Event, end: &'a Event) -> Option<Obstacle<'a>> {
    let down = trail
        .between(start, end)
        .find(|event| event.lane == node && event.what == StepKind::Down);
    match down {
        Some(down) => Some(Obstacle::new(
            Kind::Down,
            down,
            fault_behind_stop(trail, down, down),
        )),
        None => down_or_paused(trail, node, end),
    }
}

/// Returns the fault that stopped a node at `down`, or a later one that keeps it down at `now`.
pub fn fault_behind_stop<'a>(trail: &'a Trail, down: &Event, now: &Event) -> Option<&'a Event> {
    let stops = |fault: &Fault| stops_node(fault, down.lane);
    let first = trail
        .before(down)
        .take_while(|event| event.at_ns == down.at_ns)
        .find(|event| event.fault().is_some_and(stops));
    if first.is_some_and(|event| event.lasts_at(now.at_ns)) {
        return first;
    }
    if let Some(fault) = trail.lasting_fault(now, stops).or(first) {
        return Some(fault);
    }

    // No fault stopped the node directly, so it may have stopped itself because its disk failed.
    trail.lasting_fault(down, |fault| {
        fault.has(Trait::FailsSyncs) && hits(fault, down.lane)
    })
}

fn stops_node(fault: &Fault, node: Lane) -> bool {
    let stops_own = fault.has(Trait::StopsNodes) || destroys(fault);
    fault.has(Trait::StopsCluster) || (stops_own && targets_existing(fault, node))
}

/// Like [`hits`], but excludes the joining node of a `replace`.
fn targets_existing(fault: &Fault, node: Lane) -> bool {
    hits(fault, node) && !matches!(fault.kind, FaultKind::Replace { with } if lane(with) == node)
}

/// Returns the fault that, at `now`, drops messages on a link whose ends satisfy `is_wanted`.
pub fn cut<'a>(trail: &'a Trail, now: &Event, is_wanted: impl Fn((Lane, Lane)) -> bool) -> Option<&'a Event> {
    let is_reply = now.sends(MessageKind::ReadReply) || now.sends(MessageKind::WriteReply);
    let links = (1..=trail.nodes).flat_map(|from| (1..=trail.nodes).map(move |to| (from, to)));
    let wanted: Vec<(u32, u32)> = links
        .filter(|(from, to)| from != to && is_wanted((lane(*from), lane(*to))))
        .collect();

    trail.lasting_fault(now, |fault| {
        wanted.iter().any(|(one, other)| match &fault.kind {
            FaultKind::Partition { side } => side.contains(one) != side.contains(other),
            FaultKind::PartialPartition { pairs } => {
                pairs.contains(&[*one, *other]) || pairs.contains(&[*other, *one])
            }
            FaultKind::OneWay { from, to } => from.contains(one) && to.contains(other),
            FaultKind::DropAcks { from, to } => is_reply && from.contains(one) && to.contains(other),
            _ => false,
        })
    })
}

/// Returns the fault that delayed the message `sent`, if that accounts for half of its time in flight, or if
/// the message `awaited` would otherwise have arrived by `end`.
fn delay<'a>(trail: &'a Trail, sent: &Event, awaited: &Event, end: &Event) -> Option<&'a Event> {
    let last = trail.events.last()?;
    let arrival_ns = |message| trail.arrival(message, last).unwrap_or(last).at_ns;
    let took_ns = arrival_ns(sent) - sent.at_ns;
    let decisive_ns = arrival_ns(awaited)
        .saturating_sub(end.at_ns)
        .min(took_ns / 2)
        .max(1);

    trail.lasting_fault(sent, |fault| {
        added_delay_ns(trail, fault, sent, took_ns) >= decisive_ns
    })
}

/// Estimates how much `fault` added to the `took_ns` for which the message `sent` was in flight between two
/// nodes.
fn added_delay_ns(trail: &Trail, fault: &Fault, sent: &Event, took_ns: u64) -> u64 {
    let (Lane::Node(sender), Some(Lane::Node(receiver))) = (sent.lane, sent.peer()) else {
        return 0;
    };
    // Faults number the nodes from 1.
    let sender = sender + 1;
    let receiver = receiver + 1;
    let is_on_link = |from: &[u32], to: &[u32]| from.contains(&sender) && to.contains(&receiver);

    // With simulated connections, bytes are delayed rather than messages, and a message's own delay is not
    // known. Its whole time in flight then serves as an upper estimate.
    match &fault.kind {
        FaultKind::SlowNode { factor } if [sender, receiver].contains(&fault.target()) => {
            took_ns - took_ns / u64::from(*factor)
        }
        FaultKind::LateLink { from, to, by, .. } if is_on_link(from, to) => {
            let late_ns = if trail.has_connections {
                took_ns
            } else {
                sent.holdup().late_ns
            };
            // The delay is exponentially distributed with the mean `by`, so it hardly ever exceeds this.
            late_ns.min(by.ns().saturating_mul(10))
        }
        FaultKind::NarrowLink { from, to, .. } if is_on_link(from, to) => {
            if trail.has_connections {
                took_ns
            } else {
                sent.holdup().queued_ns
            }
        }
        _ => 0,
    }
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
    let kind = match slowness(trail, arrival) {
        Some(factor) if fault.is_none() => Kind::SlowDisk(factor),
        _ => Kind::Busy,
    };
    Obstacle::new(kind, arrival, fault)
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
    let fault = fault_behind_error(trail, error, sent, reply);
    let kind = match slowness(trail, reply) {
        Some(factor) if error.is_overload() && fault.is_none() => Kind::FullSlowDisk(factor),
        _ => Kind::Error(error),
    };
    Obstacle::new(kind, reply, fault)
}

/// Returns the fault that stalls the disk of `node` for `request`.
pub fn stall<'a>(trail: &'a Trail, node: Lane, request: &Event, now: &Event) -> Option<&'a Event> {
    trail.lasting_fault(now, |fault| {
        matches!(fault.kind, FaultKind::DiskStall { what } if what == Stall::Everything || !is_read(request))
            && hits(fault, node)
    })
}

/// Returns the fault that makes the disk of `node` fail `request`.
pub fn disk_error<'a>(trail: &'a Trail, node: Lane, request: &Event, now: &Event) -> Option<&'a Event> {
    if let Some(last) = trail.last_state_change(now, node)
        && let Some(damage) = trail.fault_behind(last)
        && matches!(
            damage.fault().map(|fault| &fault.kind),
            Some(FaultKind::CorruptRecord { .. })
        )
    {
        return Some(damage);
    }

    let fails_request = |fault: &Fault| match &fault.kind {
        FaultKind::ReadErrors { .. } => is_read(request) && hits(fault, node),
        FaultKind::WriteErrors { .. } | FaultKind::DiskFull => !is_read(request) && hits(fault, node),
        _ => false,
    };
    trail
        .lasting_fault(now, fails_request)
        .or_else(|| trail.lasting_fault(request, fails_request))
}

fn fault_behind_error<'a>(trail: &'a Trail, error: &Error, sent: &Event, reply: &Event) -> Option<&'a Event> {
    match error {
        _ if error.is_of_storage() => {
            disk_error(trail, reply.lane, sent, reply).or_else(|| stall(trail, reply.lane, sent, reply))
        }
        _ if error.is_overload() => {
            stall(trail, reply.lane, sent, reply).or_else(|| fault_behind_start(trail, reply.lane, reply))
        }
        Error::Replica(ReplicaError::Recovering) => fault_behind_recovery(trail, reply.lane, reply),
        _ => None,
    }
}

/// Returns the fault from which `node` has only just restarted, so that it is still waiting for its peers.
pub fn fault_behind_start<'a>(trail: &'a Trail, node: Lane, now: &Event) -> Option<&'a Event> {
    let wait_ns = trail.cluster.as_ref()?.gossip_interval.ns();
    let start = trail.last_start(now, node)?;
    let down = trail.down_at(start, node)?;
    if now.at_ns > start.at_ns + wait_ns {
        return None;
    }
    fault_behind_stop(trail, down, down)
}

/// Returns the last fault that forces `node` to refetch its data.
pub fn fault_behind_recovery<'a>(trail: &'a Trail, node: Lane, now: &Event) -> Option<&'a Event> {
    trail.fault(..=now.at_ns, |fault| {
        fault.has(Trait::ForcesRecovery) && hits(fault, node)
    })
}
