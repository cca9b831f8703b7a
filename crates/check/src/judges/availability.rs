//! Decides whether a failed attempt could reach enough nodes to succeed, and if so, whether an exemption
//! applies.
//!
//! Requests may fail during faults, so a failure alone is no violation, and a node's own error message proves
//! nothing. The checker decides from the record of the faults, in two steps:
//!
//! 1. If the contacted node could not reach a quorum throughout the attempt, the attempt is skipped.
//! 2. Otherwise it is a [`Case`], and a violation unless a documented limit [excuses](Case::excuse) it. The limit
//!    must be one that can cause this kind of error.
//!
//! For example, a write with W = 2 times out, and one of its three homes (primary replicas) crashed in the
//! meantime. A quorum was reachable, so this is a case. If the crashed node was the coordinator, the failure
//! is exempt. If not, and the timeout left time to try other nodes, it is a violation.

#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use super::timetable::Timetable;
use crate::history::Outcome;
use crate::internals::{FailedGet, Internals};
use crate::judgement::{Exemption, Skip};
use crate::observations::{Attempt, Delays, ErrorKind, Failure, Observations, Outage, Part, Write};
use crate::verdict::seconds;

/// A write needs two round trips to its coordinator, one to the replicas, one more after a new fence, and one
/// for a get if it updates a data type.
const WRITE_ROUND_TRIPS: u64 = 5;

/// A get needs one round trip for the digests and one for the state. A hedged get may query its homes in two
/// rounds.
const GET_ROUND_TRIPS: u64 = 3;

/// The faults of a run, indexed by time.
pub(super) struct Timetables<'a> {
    /// Process and link faults, but not disk-only faults.
    any: Timetable,
    /// Those faults in `any` during which nothing got through.
    total: Timetable,
    disk_faults: Timetable,
    disk_stalls: Timetable,
    long_queues: Timetable,
    suspicions: Timetable,
    delays: Delays,
    internals: Option<&'a Internals>,
    /// The same run, as if its congested links were faulty. `None` if it has none.
    with_congestion: Option<Box<Self>>,
}

impl<'a> Timetables<'a> {
    pub fn of(observations: &'a Observations) -> Self {
        let mut timetables = Self::with_outages(observations, &[]);
        if let Some(internals) = &observations.internals
            && !internals.congestions.is_empty()
        {
            timetables.with_congestion =
                Some(Box::new(Self::with_outages(observations, &internals.congestions)));
        }
        timetables
    }

    fn with_outages(observations: &'a Observations, more: &[Outage]) -> Self {
        let Observations {
            outages,
            delays,
            internals,
            ..
        } = observations;
        let of_internals = |list: fn(&Internals) -> &[Outage]| Timetable::of(internals.iter().flat_map(list));
        let disk_faults = internals.iter().flat_map(|internals| &internals.disk_faults);
        Self {
            any: Timetable::of(outages.iter().chain(more)),
            total: Timetable::of(outages.iter().filter(|outage| outage.is_total)),
            disk_faults: of_internals(|internals| &internals.disk_faults),
            disk_stalls: Timetable::of(disk_faults.filter(|fault| fault.is_total)),
            long_queues: of_internals(|internals| &internals.long_queues),
            suspicions: of_internals(|internals| &internals.suspicions),
            delays: *delays,
            internals: internals.as_ref(),
            with_congestion: None,
        }
    }
}

/// A failed attempt that could reach enough nodes. Methods that take `since_ns` consider the period from then
/// until the end of the attempt.
pub(super) struct Case<'a> {
    run: &'a Timetables<'a>,
    attempt: &'a Attempt,
    failure: &'a Failure,
    /// The start of the first attempt, whose work a retry may join.
    first_ns: u64,
    /// `None` if the attempt is a write.
    get: Option<&'a FailedGet>,
}

/// Returns the parts that must work for `from` to talk to `to`.
fn path(from: u32, to: u32) -> [Part; 4] {
    [
        Part::Node(to),
        Part::Link(from, to),
        Part::Link(to, from),
        Part::Network,
    ]
}

impl<'a> Case<'a> {
    /// Returns the case for an attempt of `write`, or the reason why it is not checked.
    pub fn of_write(run: &'a Timetables<'a>, write: &Write, attempt: &'a Attempt) -> Result<Self, Skip> {
        let case = Self {
            run,
            attempt,
            failure: attempt.failure.as_ref().ok_or(Skip::NoResponse)?,
            first_ns: write.began_ns(),
            get: None,
        };
        case.with_enough_nodes()
    }

    /// Returns the case for a failed get, or the reason why it is not checked.
    pub fn of_get(run: &'a Timetables<'a>, get: &'a FailedGet) -> Result<Self, Skip> {
        let attempt = &get.attempt;
        let case = Self {
            run,
            attempt,
            failure: attempt.failure.as_ref().ok_or(Skip::NoResponse)?,
            first_ns: attempt.began_ns,
            get: Some(get),
        };

        if !case.is_connected(attempt.node, attempt.node, attempt.began_ns) {
            return Err(Skip::Unreachable);
        }
        case.with_enough_nodes()
    }

    pub fn is_too_large(&self) -> bool {
        self.failure.kind == ErrorKind::TooLarge
    }

    /// Returns whether the node gave up although it had time left, for another reason than its load or a race.
    pub fn has_given_up(&self) -> bool {
        use ErrorKind::{NotServing, QuorumUnmet, StorageFailed};
        let kind = self.failure.kind;
        matches!(kind, NotServing | StorageFailed) || (kind == QuorumUnmet && !self.has_timed_out())
    }

    /// Returns the first exemption that explains the failure, or `None` if the failure is a violation.
    pub fn excuse(&self) -> Option<Exemption> {
        if let Some(limit) = self.failure.limit.filter(|limit| self.can_follow_from(*limit)) {
            return Some(limit);
        }

        let coordinators = self.coordinators();
        let applies = |exemption, test: fn(&Self, u32) -> bool| {
            self.can_follow_from(exemption) && coordinators.iter().any(|node| test(self, *node))
        };
        if applies(Exemption::CoordinatorFailed, Self::has_failed) {
            Some(Exemption::CoordinatorFailed)
        } else if applies(Exemption::Overloaded, Self::is_overloaded) {
            Some(Exemption::Overloaded)
        } else if applies(Exemption::ShortTimeout, Self::lacks_time) {
            Some(Exemption::ShortTimeout)
        } else if applies(Exemption::DetectionTime, Self::may_not_have_detected_recovery) {
            Some(Exemption::DetectionTime)
        } else if self.can_follow_from(Exemption::Overloaded) && self.needs_congested_link() {
            Some(Exemption::Overloaded)
        } else {
            None
        }
    }

    /// Returns whether the limit behind `exemption` can cause the attempt's error, at the time when it came.
    fn can_follow_from(&self, exemption: Exemption) -> bool {
        use Exemption::{CoordinatorFailed, Overloaded, ShortTimeout, SizeLimit};
        if exemption == ShortTimeout && !self.has_timed_out() {
            return false;
        }

        match self.failure.kind {
            // A quorum is also unmet if replicas refuse, or are all suspected when the time is up.
            ErrorKind::Unknown | ErrorKind::QuorumUnmet => true,
            ErrorKind::Timeout => exemption != SizeLimit,
            ErrorKind::StorageFailed => matches!(exemption, CoordinatorFailed | SizeLimit),
            ErrorKind::Disconnected | ErrorKind::NotServing => exemption == CoordinatorFailed,
            ErrorKind::Overloaded => exemption == Overloaded,
            ErrorKind::TooLarge => exemption == SizeLimit,
            ErrorKind::Rejected => false,
        }
    }

    /// Returns whether the attempt lasted for its whole timeout, on the fastest clock. Without [`Internals`], half
    /// is enough, because a node gives up on a silent coordinator after that time.
    fn has_timed_out(&self) -> bool {
        let took_ns = self.attempt.ended_ns.saturating_sub(self.attempt.began_ns);
        let margin_ns = match self.run.internals {
            Some(internals) => took_ns
                .div_ceil(1_000_000)
                .saturating_mul(internals.drift_max_ppm.into()),
            None => took_ns,
        };
        took_ns.saturating_add(margin_ns) >= self.failure.timeout_ns
    }

    pub fn explain(&self) -> String {
        let Attempt {
            node,
            began_ns,
            ended_ns,
            ..
        } = self.attempt;
        let Failure {
            error, w, members, ..
        } = self.failure;

        let reached = members
            .iter()
            .filter(|to| self.reaches(*node, **to))
            .map(|node| format!("n{node}"))
            .collect::<Vec<_>>()
            .join("+");
        let began = seconds(*began_ns);
        let ended = seconds(*ended_ns);
        let quorum = if self.get.is_some() { 'R' } else { 'W' };
        format!(
            "the attempt at n{node} from {began} to {ended} failed ({error}), although {quorum} is {w} \
             and {reached} could be reached"
        )
    }

    /// Keeps the case only if a quorum existed, and the contacted node could reach it. No outage makes a key too
    /// large, so that error always needs its proof.
    fn with_enough_nodes(self) -> Result<Self, Skip> {
        if self.failure.kind == ErrorKind::TooLarge {
            return Ok(self);
        }

        let asked = self.attempt.node;
        if !self.failure.members.contains(&asked) || !self.has_quorum(|_| true) {
            return Err(Skip::TooFewVoters);
        }
        if !self.has_quorum(|to| self.reaches(asked, to)) {
            return Err(Skip::Unreachable);
        }
        Ok(self)
    }

    /// Returns whether the nodes that satisfy `is_usable` meet W and PW, or for a get R and PR. A get also
    /// needs one authoritative reply.
    fn has_quorum(&self, is_usable: impl Fn(u32) -> bool) -> bool {
        let Failure {
            w,
            pw,
            members,
            homes,
            ..
        } = self.failure;
        let usable = |nodes: &[u32]| {
            nodes
                .iter()
                .filter(|to| self.can_vote(**to) && is_usable(**to))
                .count()
        };

        let has_homes = if *pw == 0 {
            true
        } else if homes.is_empty() {
            // The homes are unknown, so any member could be one.
            usable(members) == members.len()
        } else {
            homes.iter().all(|homes| usable(homes) >= *pw)
        };
        usable(members) >= *w && has_homes && self.get.is_none_or(|get| usable(&get.witnesses) > 0)
    }

    /// Returns whether a reply from `node` would count towards the quorum.
    fn can_vote(&self, node: u32) -> bool {
        self.failure.members.contains(&node)
            && self
                .get
                .is_none_or(|get| get.witnesses.contains(&node) || get.fillers.contains(&node))
    }

    /// Returns whether the process of `to`, and the links between the two nodes, had no fault at all.
    fn is_connected(&self, from: u32, to: u32, since_ns: u64) -> bool {
        path(from, to)
            .into_iter()
            .all(|part| !self.run.any.touches(part, since_ns, self.attempt.ended_ns))
    }

    /// Returns whether the nodes were connected, and the disk of `to` had no fault either.
    fn reaches_since(&self, from: u32, to: u32, since_ns: u64) -> bool {
        self.is_connected(from, to, since_ns)
            && !self
                .run
                .disk_faults
                .touches(Part::Node(to), since_ns, self.attempt.ended_ns)
    }

    fn reaches(&self, from: u32, to: u32) -> bool {
        self.reaches_since(from, to, self.attempt.began_ns)
    }

    /// Returns whether one part of the path was completely down for the whole period.
    fn is_cut_off(&self, from: u32, to: u32, since_ns: u64) -> bool {
        path(from, to)
            .into_iter()
            .any(|part| self.run.total.covers(part, since_ns, self.attempt.ended_ns))
    }

    /// Returns whether `from` suspected `to` at any time during the attempt.
    fn suspects(&self, from: u32, to: u32) -> bool {
        self.run
            .suspicions
            .touches(Part::Link(from, to), self.attempt.began_ns, self.attempt.ended_ns)
    }

    /// Returns whether `from` can reach `to`, and can be expected to know that.
    ///
    /// A node may still avoid a peer for `recovery_ns` after a fault has ended. A simulator knows whether
    /// `from` really suspected `to`. If it did not, such a recent fault matters only if it overlapped an
    /// earlier attempt of the same request, whose work this attempt may have joined.
    fn relies_on(&self, from: u32, to: u32) -> bool {
        let recently_ns = self.attempt.began_ns.saturating_sub(self.run.delays.recovery_ns);
        let may_suspect = self.run.internals.is_none() || self.suspects(from, to);
        let since_ns = if may_suspect {
            recently_ns
        } else {
            recently_ns.max(self.first_ns)
        };
        self.reaches_since(from, to, since_ns)
    }

    /// Returns whether `node` is known to be a home of the key. During a ring change, it must be one in both
    /// rings.
    fn is_home(&self, node: u32) -> bool {
        !self.failure.homes.is_empty() && self.failure.homes.iter().all(|homes| homes.contains(&node))
    }

    /// Returns the node that the client contacted, and those that coordinated on its behalf. Without
    /// internals, that could be any home, or any member if the contacted node may have avoided all homes.
    fn coordinators(&self) -> Vec<u32> {
        let asked = self.attempt.node;
        let Failure {
            members,
            homes,
            offered_to,
            ..
        } = self.failure;

        let mut nodes = Vec::new();
        if self.run.internals.is_some() {
            nodes.extend(offered_to);
        } else if self.get.is_none() && !self.is_home(asked) {
            let has_home = members
                .iter()
                .any(|node| self.is_home(*node) && self.relies_on(asked, *node));
            nodes = if has_home { homes.concat() } else { members.clone() };
            nodes.extend(offered_to);
            nodes.retain(|node| !self.is_cut_off(asked, *node, self.attempt.began_ns));
        }
        nodes.push(asked);
        nodes
    }

    /// Returns whether the attempt depended on a faulty disk at `coordinator`. A get, or a write that was definitely
    /// not applied or was left to another node, could do without that disk.
    fn needs_faulty_disk(&self, coordinator: u32) -> bool {
        let Attempt {
            node: asked,
            began_ns,
            ended_ns,
            outcome,
            ..
        } = *self.attempt;
        let has_delegated = coordinator == asked && !self.failure.offered_to.is_empty();
        if self.get.is_some() || outcome == Outcome::Refused || has_delegated {
            return false;
        }

        // A write moves on from a disk that fails, unless it is a retry to which another node might give a second dot.
        let is_retry = self.first_ns < began_ns;
        let faults = if is_retry {
            &self.run.disk_faults
        } else {
            &self.run.disk_stalls
        };
        faults.touches(Part::Node(coordinator), began_ns, ended_ns)
    }

    /// Returns whether `coordinator` had a fault that matters to the attempt, or could not reach a quorum.
    fn has_failed(&self, coordinator: u32) -> bool {
        let Attempt {
            node: asked,
            began_ns,
            ..
        } = *self.attempt;
        !self.is_connected(asked, coordinator, began_ns)
            || self.needs_faulty_disk(coordinator)
            || !self.has_quorum(|to| self.reaches(coordinator, to))
    }

    /// Returns whether the attempt needed a node whose fault had ended too recently to rely on it.
    fn may_not_have_detected_recovery(&self, coordinator: u32) -> bool {
        !self.has_quorum(|to| self.relies_on(coordinator, to))
            || (self.run.internals.is_none() && !self.relies_on(self.attempt.node, coordinator))
    }

    /// Returns whether `node`'s disk had a long queue that the cluster did not cause itself.
    fn is_busy(&self, node: u32) -> bool {
        let Attempt {
            began_ns, ended_ns, ..
        } = *self.attempt;
        let mut strains = self.run.internals.iter().flat_map(|internals| &internals.strains);
        self.run.long_queues.touches(Part::Node(node), began_ns, ended_ns)
            && strains.any(|strain| *strain.start() <= ended_ns && *strain.end() >= began_ns)
    }

    fn needs_congested_link(&self) -> bool {
        let Some(run) = &self.run.with_congestion else {
            return false;
        };
        let case = Case { run, ..*self };
        case.excuse().is_some()
    }

    /// Returns whether the attempt needed a busy disk.
    fn is_overloaded(&self, coordinator: u32) -> bool {
        let is_free = |to| self.reaches(coordinator, to) && !self.is_busy(to);
        if !self.has_quorum(is_free) {
            return true;
        }

        // Fallbacks must stand in for one busy home, but not if several nodes are busy, which would spread
        // the overload.
        let Failure { members, homes, .. } = self.failure;
        let busy_nodes = members.iter().filter(|node| self.is_busy(**node)).count();
        let has_busy_home = homes.iter().flatten().any(|home| self.is_busy(*home));
        busy_nodes > 1 && has_busy_home && !self.has_quorum(|to| is_free(to) && self.is_home(to))
    }

    /// Returns whether the timeout was too short for the work plus the unusable nodes that `from` had to try.
    fn lacks_time(&self, from: u32) -> bool {
        let needed_ns = self.held_ns(from) + self.work_ns() + self.tries(from) * self.run.delays.try_ns;
        needed_ns + self.failure.transfer_ns > self.failure.timeout_ns
    }

    /// Returns how long a stalled disk held a write before giving it back. Until then the write might still
    /// have been applied, so no other node could coordinate it.
    fn held_ns(&self, coordinator: u32) -> u64 {
        let Attempt {
            began_ns, ended_ns, ..
        } = *self.attempt;
        match self.run.disk_stalls.last_end(Part::Node(coordinator), ended_ns) {
            Some(end_ns) if self.get.is_none() && end_ns < ended_ns => end_ns.saturating_sub(began_ns),
            _ => 0,
        }
    }

    /// Returns how long the attempt takes if every step is as slow as the slowest one at that time.
    fn work_ns(&self) -> u64 {
        let Some(Internals {
            message_times,
            disk_times,
            ..
        }) = self.run.internals
        else {
            return self.run.delays.write_ns;
        };

        let round_trips = if self.get.is_some() {
            GET_ROUND_TRIPS
        } else {
            WRITE_ROUND_TRIPS
        };
        round_trips * (2 * message_times.during(self.attempt) + disk_times.during(self.attempt))
    }

    /// Counts the unusable nodes that `from` may wait for, because it need not know that they are unreachable.
    fn tries(&self, from: u32) -> u64 {
        let Failure { members, homes, .. } = self.failure;
        let unusable_members = members.iter().filter(|to| !self.relies_on(from, **to));
        let absent_homes = homes.iter().flatten().filter(|home| !members.contains(home));

        // A suspected node can only be passed over if there is a quorum without the suspects.
        let can_skip_suspects = self.has_quorum(|to| self.reaches(from, to) && !self.suspects(from, to));
        let is_known = |to| {
            self.must_have_detected(from, to) || (can_skip_suspects && self.suspects_throughout(from, to))
        };
        let unknown: BTreeSet<&u32> = unusable_members
            .chain(absent_homes)
            .filter(|to| !is_known(**to))
            .collect();
        unknown.len() as u64
    }

    /// Returns whether `from` had been up, and cut off from `to`, for long enough to detect the failure
    /// before the attempt.
    fn must_have_detected(&self, from: u32, to: u32) -> bool {
        let since_ns = self.attempt.began_ns.saturating_sub(self.run.delays.detection_ns);
        let was_up = !self
            .run
            .total
            .touches(Part::Node(from), since_ns, self.attempt.ended_ns);
        was_up && self.is_cut_off(from, to, since_ns)
    }

    fn suspects_throughout(&self, from: u32, to: u32) -> bool {
        self.run
            .suspicions
            .covers(Part::Link(from, to), self.attempt.began_ns, self.attempt.ended_ns)
    }
}
