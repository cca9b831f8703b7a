//! Asks what would have happened if a visit had waited for those that overlap it.

use cartwheel_core::Key;
use cartwheel_sim::ScenarioFile;
use cartwheel_sim::scenario::{AppVisit, Span};

use super::merges::{has_siblings, merging};
use super::{Event, Finding, Inquiry, SUSPECTS_MAX};
use crate::run::{Outcome, Variation};
use crate::story::{Access, Story};

/// The time that a delayed visit leaves for the last write to reach all replicas.
const MARGIN_NS: u64 = 50_000_000;

impl<'a> Inquiry<'a> {
    /// Tests whether the failure depends on a visit that has used a key while another was changing it.
    pub(super) fn race(&self) -> Option<Finding> {
        let visits = self.failed.expanded.app_visit.iter().rev();
        let races = visits.map(|visit| (visit, self.conflicts_of(visit)));
        let mut races = Vec::from_iter(races.filter(|(_, conflicts)| !conflicts.is_empty()));
        // Of two visits that conflict, the one that has read is more likely to rely on stale data.
        races.sort_by_key(|(_, conflicts)| !conflicts[0].0.is_read());

        let mut races = races.into_iter().take(SUSPECTS_MAX);
        races.find_map(|(visit, conflicts)| self.delay(visit, &conflicts))
    }

    /// Returns each access of `visit` with each write to the same key by a visit that overlaps it.
    fn conflicts_of(&self, visit: &AppVisit) -> Vec<(&'a Access, &'a Access)> {
        let who = label(visit);
        let end_ns = self.end_ns(&who);
        let overlaps = |write: &Access| {
            write.who != who && write.at_ns <= end_ns && self.end_ns(&write.who) > visit.at.ns()
        };
        let writes = Vec::from_iter(
            self.writes
                .iter()
                .map(|write| write.first)
                .filter(|write| overlaps(write)),
        );

        let mut conflicts = Vec::new();
        for own in self.accesses.iter().filter(|access| access.who == who) {
            let others = writes.iter().filter(|write| write.key == own.key);
            conflicts.extend(others.map(|write| (own, *write)));
        }
        conflicts
    }

    /// Returns when a visit has ended. One that the failure has interrupted ends with the run's last request.
    fn end_ns(&self, who: &str) -> u64 {
        let last_ns = self.accesses.last().map_or(0, |access| access.at_ns);
        self.failed.story.ends_ns.get(who).copied().unwrap_or(last_ns)
    }

    /// Returns the key of `conflicts` for which one read's result in the run `passed` is enough to pass, or else
    /// the first.
    fn key_that_matters(&self, conflicts: &[(&'a Access, &'a Access)], passed: &Outcome) -> &'a Key {
        let (first, _) = conflicts[0];
        if conflicts.iter().all(|(own, _)| own.key == first.key) {
            return &first.key;
        }

        let is_suspect = |read: &Access| {
            (read.who == self.who || read.who == first.who)
                && conflicts.iter().any(|(own, _)| own.key == read.key)
        };
        let mut reads = self.reads(is_suspect).into_iter().take(SUSPECTS_MAX);
        let decisive = reads.find(|index| self.other_result(*index, passed).is_some());
        decisive.map_or(&first.key, |index| &self.accesses[index].key)
    }

    fn delay(&self, visit: &AppVisit, conflicts: &[(&'a Access, &'a Access)]) -> Option<Finding> {
        let end_ns = conflicts.iter().map(|(_, other)| self.end_ns(&other.who)).max()?;
        let scenario = delayed(&self.failed.expanded, visit, end_ns + MARGIN_NS);
        let outcome = (self.repeat)(&scenario, Story::recording(), Variation::None)?;
        if !self.has_passed(&outcome) || outcome.expanded.app_visit.len() < scenario.app_visit.len() {
            return None;
        }

        let key = self.key_that_matters(conflicts, &outcome);
        let of_key = conflicts.iter().filter(|(own, _)| own.key == *key);
        let (own, other) = *of_key.rev().max_by_key(|(_, other)| self.end_ns(&other.who))?;

        let overlap = Event::from(other).remark(format!("Its visit overlapped with {}", own.who));
        let mut finding = Finding::new(&own.key, [Event::from(own).blamed(), overlap.blamed()]);
        let is_later_write =
            |next: &&Access| next.has_same_sender(own) && next.at_ns > own.at_ns && !next.is_read();
        let writes = self.accesses.iter().filter(is_later_write);
        if let Some(next) = writes.min_by_key(|next| next.key != own.key) {
            let remark = "Nothing keeps other clients out between two requests";
            finding.events.push(Event::from(next).remark(remark).blamed());
        }
        finding.conclusions.push(format!(
            "If {} runs after {} has ended, the run passes",
            own.who, other.who
        ));

        // The store keeps both writes, so the mistake may be in the code that merges them.
        let merges = self
            .accesses
            .iter()
            .filter(|read| read.is_read() && read.key == own.key && has_siblings(read));
        finding
            .events
            .extend(merges.min_by_key(|read| read.who != self.who).map(merging));
        Some(finding)
    }
}

fn label(visit: &AppVisit) -> String {
    format!("{} #{}", visit.name, visit.id)
}

/// Returns `scenario` with `visit` due at `at_ns`. The later visits of its client stay behind it.
fn delayed(scenario: &ScenarioFile, visit: &AppVisit, at_ns: u64) -> ScenarioFile {
    let mut scenario = scenario.clone();
    let mut next_ns = at_ns;
    for other in &mut scenario.app_visit {
        if other.client == visit.client && other.at >= visit.at {
            other.at = other.at.max(Span::from_ns(next_ns));
            next_ns += 1_000;
        }
    }

    let delay_ns = at_ns.saturating_sub(visit.at.ns());
    scenario.duration = Span::from_ns(scenario.duration.ns() + delay_ns + MARGIN_NS);
    scenario
}
