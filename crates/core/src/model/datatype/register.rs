//! Registers and flags, which exist only as fields of a map.

use alloc::collections::BTreeMap;

use bytes::Bytes;

use super::dots::{DotSet, DotStore};
use super::{FieldOp, Op};
use crate::model::time::WallTime;
use crate::model::version::{Dot, VersionVector};

/// Counters from here up are timestamps. No actor gets this far by counting, and every clock is past it (13
/// days after 1970, in microseconds).
const TIMED_COUNTER_MIN: u64 = 1 << 40;

/// A value that is always assigned as a whole. Concurrent assignments are all kept until the next one
/// supersedes them, and clients get the latest, as in Riak.
///
/// The counter of an assignment's dot is a hybrid logical clock: it is raised to the time of the request.
/// That way, every release can store the time and pass it on.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Register(pub BTreeMap<Dot, Bytes>);

impl Register {
    /// Returns the value for clients, or `None` if all assignments were removed.
    pub fn value(&self) -> Option<&Bytes> {
        // Assignments made by older releases have no timestamp, and are ordered by actor.
        let timestamp = |dot: Dot| (dot.counter >= TIMED_COUNTER_MIN).then_some(dot.counter);
        self.0
            .iter()
            .max_by_key(|&(&dot, _)| (timestamp(dot), dot))
            .map(|(_, value)| value)
    }

    pub(super) fn assign(&mut self, dot: Dot, value: Bytes) {
        self.0.clear();
        self.0.insert(dot, value);
    }
}

impl Op {
    /// Returns the dot for this operation, given the `time` of the request and its actor's `next` dot.
    pub(crate) fn timed(&self, next: Dot, time: WallTime) -> Dot {
        let is_timed = self.any_field(|op| matches!(op, FieldOp::Register(_)))
            && (TIMED_COUNTER_MIN..Dot::COUNTER_MAX).contains(&time.0);
        if is_timed {
            Dot {
                counter: next.counter.max(time.0),
                ..next
            }
        } else {
            next
        }
    }
}

impl DotStore for Register {
    fn merge(&self, clock: &VersionVector, other: &Self, other_clock: &VersionVector) -> Self {
        let mut merged = BTreeMap::new();
        for (ours, theirs, seen_by_them) in [(self, other, other_clock), (other, self, clock)] {
            for (dot, value) in &ours.0 {
                if theirs.0.contains_key(dot) || !seen_by_them.contains(*dot) {
                    merged.entry(*dot).or_insert_with(|| value.clone());
                }
            }
        }
        Self(merged)
    }

    fn remove_dots(&mut self, seen: &VersionVector) {
        self.0.retain(|dot, _| !seen.contains(*dot));
    }

    fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

/// An enable-wins flag.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Flag(pub DotSet);

impl Flag {
    pub fn is_on(&self) -> bool {
        !self.0.is_empty()
    }
}
