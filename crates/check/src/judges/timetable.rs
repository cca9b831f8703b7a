//! An index of when each part of the cluster was down.

use std::collections::BTreeMap;

use crate::observations::{Outage, Part};

/// The outages of each part, as sorted periods that do not overlap.
pub(super) struct Timetable(BTreeMap<Part, Vec<Period>>);

/// A period that includes both its ends.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Period {
    from_ns: u64,
    until_ns: u64,
}

impl Timetable {
    pub fn of<'a>(outages: impl Iterator<Item = &'a Outage>) -> Self {
        let mut parts: BTreeMap<Part, Vec<Period>> = BTreeMap::new();
        for Outage { part, period, .. } in outages {
            parts.entry(*part).or_default().push(Period {
                from_ns: *period.start(),
                until_ns: *period.end(),
            });
        }

        // Merge overlapping periods, so that a query needs to look at only one.
        for periods in parts.values_mut() {
            periods.sort_unstable();
            periods.dedup_by(|later, earlier| {
                let overlaps = later.from_ns <= earlier.until_ns;
                if overlaps {
                    earlier.until_ns = earlier.until_ns.max(later.until_ns);
                }
                overlaps
            });
        }
        Self(parts)
    }

    /// Returns the last outage of `part` that started at or before `ns`.
    fn last(&self, part: Part, ns: u64) -> Option<&Period> {
        let periods = self.0.get(&part)?;
        let started = periods.partition_point(|period| period.from_ns <= ns);
        periods[..started].last()
    }

    /// Returns the end of the last outage of `part` that started at or before `ns`.
    pub fn last_end(&self, part: Part, ns: u64) -> Option<u64> {
        self.last(part, ns).map(|outage| outage.until_ns)
    }

    /// Returns whether `part` was down at any time in the period.
    pub fn touches(&self, part: Part, from_ns: u64, until_ns: u64) -> bool {
        self.last(part, until_ns)
            .is_some_and(|outage| outage.until_ns >= from_ns)
    }

    /// Returns whether `part` was down for the whole period.
    pub fn covers(&self, part: Part, from_ns: u64, until_ns: u64) -> bool {
        self.last(part, from_ns)
            .is_some_and(|outage| outage.until_ns >= until_ns)
    }
}
