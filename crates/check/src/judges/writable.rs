//! Judges that a write succeeds if W nodes can be reached. Each attempt is a case, unless too few nodes worked during it.

use std::collections::BTreeMap;

use super::{Court, describe};
use crate::history::Outcome;
use crate::judgement::{Exemption, Guarantee};
use crate::observations::{Attempt, Delays, Failure, Outage, Part};
use crate::verdict::seconds;

pub(super) fn judge(court: &mut Court<'_>) {
    let observations = court.observations;
    let any = Timetable::of(observations.outages.iter());
    let total = Timetable::of(observations.outages.iter().filter(|outage| outage.is_total));
    for key in &observations.keys {
        for (write, attempt) in
            key.writes.iter().flat_map(|write| write.attempts.iter().map(move |it| (write, it)))
        {
            let Some(failure) = &attempt.failure else {
                court.count(Guarantee::Writable, (attempt.outcome == Outcome::Acked).into());
                continue;
            };
            let case = Case { any: &any, total: &total, delays: observations.delays, attempt, failure };
            if !case.has_quorum(attempt.node, attempt.began_ns) {
                continue;
            }
            court.count(Guarantee::Writable, 1);
            match case.excuse() {
                Some(exemption) => court.exempt(exemption),
                None => court
                    .convict(Guarantee::Writable, || format!("{}: {}", describe(key, write), case.explain())),
            }
        }
    }
}

/// The outages of each part as pairs of times. The pairs are sorted, and do not overlap.
struct Timetable(BTreeMap<Part, Vec<(u64, u64)>>);

impl Timetable {
    fn of<'a>(outages: impl Iterator<Item = &'a Outage>) -> Self {
        let mut parts: BTreeMap<Part, Vec<(u64, u64)>> = BTreeMap::new();
        for Outage { part, period, .. } in outages {
            parts.entry(*part).or_default().push((*period.start(), *period.end()));
        }
        for periods in parts.values_mut() {
            periods.sort_unstable();
            periods.dedup_by(|later, earlier| {
                let overlaps = later.0 <= earlier.1;
                if overlaps {
                    earlier.1 = earlier.1.max(later.1);
                }
                overlaps
            });
        }
        Self(parts)
    }

    /// Returns the last outage of `part` that began at `ns` or earlier.
    fn last(&self, part: Part, ns: u64) -> Option<(u64, u64)> {
        let periods = self.0.get(&part)?;
        periods[..periods.partition_point(|(from, _)| *from <= ns)].last().copied()
    }

    fn touches(&self, part: Part, from_ns: u64, until_ns: u64) -> bool {
        self.last(part, until_ns).is_some_and(|(_, until)| until >= from_ns)
    }

    fn covers(&self, part: Part, from_ns: u64, until_ns: u64) -> bool {
        self.last(part, from_ns).is_some_and(|(_, until)| until >= until_ns)
    }
}

/// A failed attempt. Its methods look at the time from `since_ns` to the end of the attempt.
struct Case<'a> {
    any: &'a Timetable,
    total: &'a Timetable,
    delays: Delays,
    attempt: &'a Attempt,
    failure: &'a Failure,
}

/// Returns the parts that `from` needs to talk with `to`.
fn path(from: u32, to: u32) -> [Part; 4] {
    [Part::Node(to), Part::Link(from, to), Part::Link(to, from), Part::Network]
}

impl Case<'_> {
    fn reaches(&self, from: u32, to: u32, since_ns: u64) -> bool {
        path(from, to).into_iter().all(|part| !self.any.touches(part, since_ns, self.attempt.ended_ns))
    }

    fn is_cut_off(&self, from: u32, to: u32, since_ns: u64) -> bool {
        path(from, to).into_iter().any(|part| self.total.covers(part, since_ns, self.attempt.ended_ns))
    }

    fn has_quorum(&self, from: u32, since_ns: u64) -> bool {
        let Failure { w, pw, members, homes, .. } = self.failure;
        let reached = |nodes: &[u32]| {
            nodes.iter().filter(|to| members.contains(to) && self.reaches(from, **to, since_ns)).count()
        };
        let has_homes = match &homes[..] {
            _ if *pw == 0 => true,
            [] => reached(members) == members.len(),
            homes => homes.iter().all(|homes| reached(homes) >= *pw),
        };
        members.contains(&from) && reached(members) >= *w && has_homes
    }

    /// Returns the nodes that may have coordinated the write: its homes, unless the node asked may have avoided them all.
    fn coordinators(&self, since_ns: u64) -> Vec<u32> {
        let (asked, Failure { members, homes, .. }) = (self.attempt.node, self.failure);
        let is_home = |node: &u32| !homes.is_empty() && homes.iter().all(|homes| homes.contains(node));
        if is_home(&asked) {
            return vec![asked];
        }
        let has_home = members.iter().any(|node| is_home(node) && self.reaches(asked, *node, since_ns));
        let mut nodes = if has_home { homes.concat() } else { members.clone() };
        nodes.extend(&self.failure.offered_to);
        nodes.retain(|node| !self.is_cut_off(asked, *node, self.attempt.began_ns));
        nodes
    }

    fn excuse(&self) -> Option<Exemption> {
        let Attempt { node: asked, began_ns, .. } = *self.attempt;
        let recently_ns = began_ns.saturating_sub(self.delays.recovery_ns);
        let coordinators = self.coordinators(recently_ns);
        let all_work = |since_ns| {
            let works = |node: &u32| self.reaches(asked, *node, since_ns) && self.has_quorum(*node, since_ns);
            works(&asked) && coordinators.iter().all(works)
        };
        if self.failure.limit.is_some() {
            self.failure.limit
        } else if self.lacks_room() {
            Some(Exemption::Overloaded)
        } else if !all_work(began_ns) {
            Some(Exemption::CoordinatorFailed)
        } else if coordinators.iter().chain([&asked]).any(|node| self.lacks_time(*node, recently_ns)) {
            Some(Exemption::ShortTimeout)
        } else {
            (!all_work(recently_ns)).then_some(Exemption::DetectionTime)
        }
    }

    /// Checks whether fewer than W of the nodes that could be reached had room for the write.
    fn lacks_room(&self) -> bool {
        let (Attempt { node, began_ns, .. }, Failure { w, members, full_fallbacks, .. }) =
            (self.attempt, self.failure);
        let takes_it = |to: &&u32| !full_fallbacks.contains(to) && self.reaches(*node, **to, *began_ns);
        members.iter().filter(takes_it).count() < *w
    }

    /// Checks whether `from` may use up the time of the write on nodes that it does not yet know to be unreachable.
    fn lacks_time(&self, from: u32, since_ns: u64) -> bool {
        let Delays { write_ns, try_ns, detection_ns, .. } = self.delays;
        let Attempt { began_ns, ended_ns, .. } = *self.attempt;
        let known_ns = began_ns.saturating_sub(detection_ns);
        let has_watched = !self.total.touches(Part::Node(from), known_ns, ended_ns);
        let is_known = |to| has_watched && self.is_cut_off(from, to, known_ns);
        let tried =
            self.failure.members.iter().filter(|to| !self.reaches(from, **to, since_ns) && !is_known(**to));
        let has_run_out = ended_ns - began_ns >= self.failure.timeout_ns / 2;
        has_run_out && write_ns + tried.count() as u64 * try_ns > self.failure.timeout_ns
    }

    fn explain(&self) -> String {
        let (Attempt { node, began_ns, ended_ns, .. }, Failure { error, w, members, .. }) =
            (self.attempt, self.failure);
        let reached = members.iter().filter(|to| self.reaches(*node, **to, *began_ns));
        let reached: Vec<String> = reached.map(|node| format!("n{node}")).collect();
        let (began, ended, reached) = (seconds(*began_ns), seconds(*ended_ns), reached.join("+"));
        format!(
            "the attempt at n{node} from {began} to {ended} failed ({error}), although W is {w} and {reached} could be reached"
        )
    }
}
