//! An index of when each part of the cluster was down.

use std::collections::BTreeMap;

use crate::observations::{Outage, Part};

/// The outages of each part, as sorted, non-overlapping `(start, end)` pairs.
pub(super) struct Timetable(BTreeMap<Part, Vec<(u64, u64)>>);

impl Timetable {
    pub fn of<'a>(outages: impl Iterator<Item = &'a Outage>) -> Self {
        let mut parts: BTreeMap<Part, Vec<(u64, u64)>> = BTreeMap::new();
        for Outage { part, period, .. } in outages {
            parts
                .entry(*part)
                .or_default()
                .push((*period.start(), *period.end()));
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

    /// Returns the last outage of `part` that started at or before `ns`.
    fn last(&self, part: Part, ns: u64) -> Option<(u64, u64)> {
        let periods = self.0.get(&part)?;
        periods[..periods.partition_point(|(from, _)| *from <= ns)]
            .last()
            .copied()
    }

    pub fn touches(&self, part: Part, from_ns: u64, until_ns: u64) -> bool {
        self.last(part, until_ns)
            .is_some_and(|(_, until)| until >= from_ns)
    }

    pub fn covers(&self, part: Part, from_ns: u64, until_ns: u64) -> bool {
        self.last(part, from_ns)
            .is_some_and(|(_, until)| until >= until_ns)
    }
}
