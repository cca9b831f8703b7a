use alloc::collections::BTreeMap;

use bytes::Bytes;

use super::dots::{DotSet, DotStore};
use crate::version::{Dot, VersionVector};

/// A value that is always assigned as a whole. Concurrent assignments are all kept until the next assignment replaces
/// them. Clients get the one with the highest dot, which is the same on every node, whatever the clocks say.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Register(pub BTreeMap<Dot, Bytes>);

impl Register {
    /// Returns the value for clients, or `None` if all assignments were removed.
    pub fn value(&self) -> Option<&Bytes> {
        self.0.last_key_value().map(|(_, value)| value)
    }

    pub(super) fn assign(&mut self, dot: Dot, value: Bytes) {
        self.0.clear();
        self.0.insert(dot, value);
    }
}

impl DotStore for Register {
    fn merge(&self, clock: &VersionVector, other: &Self, other_clock: &VersionVector) -> Self {
        let mut merged = BTreeMap::new();
        let mut keep = |values: &Self, others: &Self, seen: &VersionVector| {
            for (dot, value) in &values.0 {
                if others.0.contains_key(dot) || !seen.contains(*dot) {
                    merged.entry(*dot).or_insert_with(|| value.clone());
                }
            }
        };
        keep(self, other, other_clock);
        keep(other, self, clock);
        Self(merged)
    }

    fn remove_dots(&mut self, seen: &VersionVector) {
        self.0.retain(|dot, _| !seen.contains(*dot));
    }

    fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

/// If an enable and a disable are concurrent, the enable wins.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Flag(pub DotSet);

impl Flag {
    pub fn is_on(&self) -> bool {
        !self.0.is_empty()
    }
}
