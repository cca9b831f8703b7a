//! Decides whether a failed attempt could reach enough nodes to succeed, and if so, whether an exemption
//! applies.

#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use super::timetable::Timetable;
use crate::history::Outcome;
use crate::internals::{FailedGet, Internals};
use crate::judgement::{Exemption, Skip};
use crate::observations::{Attempt, Delays, Failure, Observations, Outage, Part, Write};
use crate::verdict::seconds;

/// A write needs two round trips to its coordinator, one to the replicas, one more after a new fence, and one
/// for a get if it updates a data type.
const WRITE_ROUND_TRIPS: u64 = 5;

/// A get needs one round trip for the digests and one for the state. A hedged get may query its homes in two
/// rounds.
const GET_ROUND_TRIPS: u64 = 3;

pub(super) struct Timetables<'a> {
    /// Process and link faults, but not disk-only faults.
    any: Timetable,
    total: Timetable,
    disk_faults: Timetable,
    long_queues: Timetable,
    suspicions: Timetable,
    delays: Delays,
    internals: Option<&'a Internals>,
}

impl<'a> Timetables<'a> {
    pub fn of(
        Observations {
            outages,
            delays,
            internals,
            ..
        }: &'a Observations,
    ) -> Self {
        let of_internals = |list: fn(&Internals) -> &[Outage]| Timetable::of(internals.iter().flat_map(list));
        Self {
            any: Timetable::of(outages.iter()),
            total: Timetable::of(outages.iter().filter(|outage| outage.is_total)),
            disk_faults: of_internals(|internals| &internals.disk_faults),
            long_queues: of_internals(|internals| &internals.long_queues),
            suspicions: of_internals(|internals| &internals.suspicions),
            delays: *delays,
            internals: internals.as_ref(),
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

    pub fn of_get(run: &'a Timetables<'a>, get: &'a FailedGet) -> Result<Self, Skip> {
        let attempt = &get.attempt;
        let case = Self {
            run,
            attempt,
            failure: attempt.failure.as_ref().ok_or(Skip::NoResponse)?,
            first_ns: attempt.began_ns,
            get: Some(get),
        };
        if case.talks(attempt.node, attempt.node, attempt.began_ns) {
            case.with_enough_nodes()
        } else {
            Err(Skip::Unreachable)
        }
    }

    pub fn excuse(&self) -> Option<Exemption> {
        let coordinators = self.coordinators();
        let any = |is_so: fn(&Self, u32) -> bool| coordinators.iter().any(|node| is_so(self, *node));
        if self.failure.limit.is_some() {
            self.failure.limit
        } else if any(Self::has_failed) {
            Some(Exemption::CoordinatorFailed)
        } else if any(Self::lacks_room) || any(Self::is_overloaded) {
            Some(Exemption::Overloaded)
        } else if any(Self::lacks_time) {
            Some(Exemption::ShortTimeout)
        } else {
            any(Self::may_not_have_detected_recovery).then_some(Exemption::DetectionTime)
        }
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
        let reached = members.iter().filter(|to| self.reaches(*node, **to));
        let reached: Vec<String> = reached.map(|node| format!("n{node}")).collect();
        let began = seconds(*began_ns);
        let ended = seconds(*ended_ns);
        let reached = reached.join("+");
        let quorum = if self.get.is_some() { 'R' } else { 'W' };
        format!(
            "the attempt at n{node} from {began} to {ended} failed ({error}), although {quorum} is {w} \
             and {reached} could be reached"
        )
    }

    fn with_enough_nodes(self) -> Result<Self, Skip> {
        let asked = self.attempt.node;
        if !self.failure.members.contains(&asked) || !self.has_quorum(|_| true) {
            return Err(Skip::TooFewVoters);
        }
        if self.has_quorum(|to| self.reaches(asked, to)) {
            Ok(self)
        } else {
            Err(Skip::Unreachable)
        }
    }

    fn has_quorum(&self, is_usable: impl Fn(u32) -> bool) -> bool {
        let Failure {
            w,
            pw,
            members,
            homes,
            ..
        } = self.failure;
        let votes = |node: &u32| {
            self.get
                .is_none_or(|get| get.witnesses.contains(node) || get.fillers.contains(node))
        };
        let usable = |nodes: &[u32]| {
            nodes
                .iter()
                .filter(|to| members.contains(to) && votes(to) && is_usable(**to))
                .count()
        };
        let has_homes = match &homes[..] {
            _ if *pw == 0 => true,
            [] => usable(members) == members.len(),
            homes => homes.iter().all(|homes| usable(homes) >= *pw),
        };
        usable(members) >= *w && has_homes && self.get.is_none_or(|get| usable(&get.witnesses) > 0)
    }

    fn talks(&self, from: u32, to: u32, since_ns: u64) -> bool {
        path(from, to)
            .into_iter()
            .all(|part| !self.run.any.touches(part, since_ns, self.attempt.ended_ns))
    }

    fn reaches_since(&self, from: u32, to: u32, since_ns: u64) -> bool {
        self.talks(from, to, since_ns)
            && !self
                .run
                .disk_faults
                .touches(Part::Node(to), since_ns, self.attempt.ended_ns)
    }

    fn reaches(&self, from: u32, to: u32) -> bool {
        self.reaches_since(from, to, self.attempt.began_ns)
    }

    fn is_cut_off(&self, from: u32, to: u32, since_ns: u64) -> bool {
        path(from, to)
            .into_iter()
            .any(|part| self.run.total.covers(part, since_ns, self.attempt.ended_ns))
    }

    fn suspects(&self, from: u32, to: u32) -> bool {
        self.run
            .suspicions
            .touches(Part::Link(from, to), self.attempt.began_ns, self.attempt.ended_ns)
    }

    /// Returns whether `from` can reach `to` and must be aware of that. An earlier fault counts only while
    /// the suspicion it caused lasts, or if it hit an earlier attempt.
    fn relies_on(&self, from: u32, to: u32) -> bool {
        let recently_ns = self.attempt.began_ns.saturating_sub(self.run.delays.recovery_ns);
        let may_suspect = self.run.internals.is_none() || self.suspects(from, to);
        self.reaches_since(
            from,
            to,
            if may_suspect {
                recently_ns
            } else {
                recently_ns.max(self.first_ns)
            },
        )
    }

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

    /// A get, or a write that was definitely not applied, could have used other nodes' disks instead.
    fn needs_disk_of_coordinator(&self) -> bool {
        self.get.is_none() && self.attempt.outcome != Outcome::Refused
    }

    fn has_failed(&self, coordinator: u32) -> bool {
        let Attempt {
            node: asked,
            began_ns,
            ..
        } = *self.attempt;
        !self.failure.members.contains(&coordinator)
            || !self.talks(asked, coordinator, began_ns)
            || (self.needs_disk_of_coordinator() && !self.reaches(asked, coordinator))
            || !self.has_quorum(|to| self.reaches(coordinator, to))
    }

    fn may_not_have_detected_recovery(&self, coordinator: u32) -> bool {
        !self.has_quorum(|to| self.relies_on(coordinator, to))
            || (self.run.internals.is_none() && !self.relies_on(self.attempt.node, coordinator))
    }

    fn lacks_room(&self, coordinator: u32) -> bool {
        !self.has_quorum(|to| self.reaches(coordinator, to) && !self.failure.full_fallbacks.contains(&to))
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

    /// Fallbacks must stand in for one busy home, but not for several, which would spread the overload.
    fn is_overloaded(&self, coordinator: u32) -> bool {
        let is_free = |to| self.reaches(coordinator, to) && !self.is_busy(to);
        let busy = self
            .failure
            .members
            .iter()
            .filter(|node| self.is_busy(**node))
            .count();
        let has_busy_home = self
            .failure
            .homes
            .iter()
            .flatten()
            .any(|home| self.is_busy(*home));
        (self.needs_disk_of_coordinator() && self.is_busy(coordinator))
            || !self.has_quorum(is_free)
            || (busy > 1 && has_busy_home && !self.has_quorum(|to| is_free(to) && self.is_home(to)))
    }

    /// Returns whether the attempt timed out, and the timeout was too short for the work plus the unusable
    /// nodes that `from` had to try.
    fn lacks_time(&self, from: u32) -> bool {
        let Attempt {
            began_ns, ended_ns, ..
        } = *self.attempt;
        let has_run_out = ended_ns.saturating_sub(began_ns) >= self.failure.timeout_ns / 2;
        // A fallback gets a write only after the contacted node has tried the homes, and then tries them
        // again itself.
        let is_second = from != self.attempt.node && self.run.internals.is_some() && !self.is_home(from);
        let tries = self.tries(from)
            + if is_second {
                self.tries(self.attempt.node)
            } else {
                0
            };
        has_run_out && self.work_ns(from) + tries * self.run.delays.try_ns > self.failure.timeout_ns
    }

    /// Returns how long the attempt takes if every step is as slow as the slowest one at that time.
    fn work_ns(&self, from: u32) -> u64 {
        let Some(Internals {
            message_times,
            disk_times,
            ..
        }) = self.run.internals
        else {
            return self.run.delays.write_ns;
        };
        let round_trips = match self.get {
            None => WRITE_ROUND_TRIPS + self.failure.full_fallbacks.len() as u64,
            Some(_) if self.has_quorum(|to| self.is_home(to) && self.relies_on(from, to)) => GET_ROUND_TRIPS,
            // The get asks the fallbacks for a copy one at a time.
            Some(_) => GET_ROUND_TRIPS + self.failure.members.len() as u64,
        };
        round_trips * (2 * message_times.during(self.attempt) + disk_times.during(self.attempt))
    }

    /// Counts the unusable nodes that `from` may wait for. All those it knows to be unreachable count as a
    /// single try.
    fn tries(&self, from: u32) -> u64 {
        let &Attempt {
            began_ns, ended_ns, ..
        } = self.attempt;
        let members = &self.failure.members;
        let known_ns = began_ns.saturating_sub(self.run.delays.detection_ns);
        let has_watched = !self.run.total.touches(Part::Node(from), known_ns, ended_ns);
        let needs_suspects = !self.has_quorum(|to| self.reaches(from, to) && !self.suspects(from, to));
        let is_known = |to: &u32| {
            (has_watched && self.is_cut_off(from, *to, known_ns))
                || (!needs_suspects
                    && self
                        .run
                        .suspicions
                        .covers(Part::Link(from, *to), began_ns, ended_ns))
        };
        let homes = self
            .failure
            .homes
            .iter()
            .flatten()
            .filter(|home| !members.contains(home));
        let unusable = members
            .iter()
            .filter(|to| !self.relies_on(from, **to) || self.is_busy(**to));
        let (known, unknown): (BTreeSet<u32>, BTreeSet<u32>) =
            unusable.chain(homes).copied().partition(is_known);
        unknown.len() as u64 + u64::from(self.run.internals.is_some() && !known.is_empty())
    }
}
