//! Determines which data type updates may have expired. An update lives as long as any version that was built
//! on it before it expired.

use std::collections::{BTreeMap, BTreeSet};

use cartwheel_core::time::WallTime;
use cartwheel_core::version::{Dot, Expiry, Siblings, Value, Version};

#[derive(Debug, Default)]
pub struct Lineage {
    /// For each version, the versions whose content it inherited.
    parents: BTreeMap<Dot, Vec<Dot>>,
    /// The versions that have a time to live.
    mortal: Vec<Dot>,
}

fn data_types(state: &Siblings) -> impl Iterator<Item = &Version> {
    state
        .versions()
        .iter()
        .filter(|version| matches!(version.value, Value::DataType(_)))
}

impl Lineage {
    /// Records that a coordinator holding `before` created `version` at time `now`.
    pub fn on_version(&mut self, before: &Siblings, version: &Version, now: WallTime) {
        if data_types(before).any(|held| !held.expiry.is_due(now)) {
            self.parents
                .insert(version.dot, data_types(before).map(|held| held.dot).collect());
        }
        self.mortal
            .extend((version.expiry != Expiry::NEVER).then_some(version.dot));
    }

    /// Returns the dots that were given a time to live, and those whose content `states` must still contain.
    pub fn mortal_and_living<'a>(&self, states: impl Iterator<Item = &'a Siblings>) -> [BTreeSet<Dot>; 2] {
        let held = states.flat_map(data_types).map(|version| version.dot).collect();
        [self.mortal.clone(), held].map(|dots| self.with_ancestors(dots))
    }

    fn with_ancestors(&self, mut pending: Vec<Dot>) -> BTreeSet<Dot> {
        let mut all = BTreeSet::new();
        while let Some(dot) = pending.pop() {
            if all.insert(dot) {
                pending.extend(self.parents.get(&dot).into_iter().flatten());
            }
        }
        all
    }
}
