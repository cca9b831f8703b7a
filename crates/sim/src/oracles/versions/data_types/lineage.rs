//! Determines which data type updates may have expired. An update lives as long as any version that was built
//! on it before it expired.

use std::collections::{BTreeMap, BTreeSet};

use cartwheel_core::time::WallTime;
use cartwheel_core::version::{Dot, Expiry, Siblings, Value, Version, VersionVector};

#[derive(Debug, Default)]
pub struct Lineage {
    /// For each version, the versions whose content it inherited.
    parents: BTreeMap<Dot, Vec<Dot>>,
    /// The versions that have a time to live.
    with_ttl: Vec<Dot>,
    /// The versions that had expired at a node when it started a new value.
    pub left_behind: VersionVector,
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
        } else {
            self.left_behind.join(&before.context().0);
        }
        if version.expiry != Expiry::NEVER {
            self.with_ttl.push(version.dot);
        }
    }

    /// Returns the dots whose content was given a time to live.
    pub fn expiring(&self) -> BTreeSet<Dot> {
        self.with_ancestors(self.with_ttl.clone())
    }

    /// Returns the dots whose content `states` must still contain.
    pub fn surviving<'a>(&self, states: impl Iterator<Item = &'a Siblings>) -> BTreeSet<Dot> {
        let held = states.flat_map(data_types).map(|version| version.dot);
        self.with_ancestors(held.collect())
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
