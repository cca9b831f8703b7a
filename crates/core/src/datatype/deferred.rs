use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use bytes::Bytes;

use super::map::Field;
use crate::version::{Dot, VersionVector};

/// Deferred removes: the clients knew dots that this copy lacks. The removes are grouped by the missing dots. If an
/// element arrives with a missing dot, it is removed then. Once all missing dots have arrived, the remove is complete,
/// and is deleted.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct DeferredRemovals(pub BTreeMap<Vec<Dot>, BTreeSet<Removal>>);

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Removal {
    /// The fields that lead from the outermost map to the target. The path is empty for a set that is not in a map.
    pub path: Vec<Field>,
    pub removed: RemovalTarget,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum RemovalTarget {
    /// The last field of the path.
    Field,
    /// An element of the set at the end of the path.
    Element(Bytes),
    /// The enabled state of the flag at the end of the path.
    Flag,
}

/// Returns those of `dots` that can still arrive at a value with this clock. Dots in the clock have already arrived.
/// Their elements are removed at once, and no copy can bring them back. The dots of `foreign` versions never arrive,
/// because these versions are never merged into the value.
pub(super) fn missing(dots: &[Dot], clock: &VersionVector, foreign: &[Dot]) -> Vec<Dot> {
    let before_foreign = |&dot: &Dot| {
        let mut dot = dot;
        while foreign.contains(&dot) {
            dot.counter -= 1;
        }
        dot
    };
    let is_missing = |dot: &Dot| dot.counter > 0 && !clock.contains(*dot);
    dots.iter().map(before_foreign).filter(is_missing).collect()
}

impl DeferredRemovals {
    pub fn len(&self) -> usize {
        self.0.values().map(BTreeSet::len).sum()
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn with_values(&self, convert: &dyn Fn(&Bytes) -> Bytes) -> Self {
        let removal = |removal: &Removal| match &removal.removed {
            RemovalTarget::Element(element) => {
                Removal { removed: RemovalTarget::Element(convert(element)), ..removal.clone() }
            }
            RemovalTarget::Field | RemovalTarget::Flag => removal.clone(),
        };
        let waiting = self.0.iter().map(|(dots, all)| (dots.clone(), all.iter().map(removal).collect()));
        Self(waiting.collect())
    }

    pub(super) fn add(&mut self, missing: &[Dot], removal: Removal) {
        self.0.entry(missing.to_vec()).or_default().insert(removal);
    }

    /// Stops waiting for the dots in `clock` and for those of `foreign` versions. It deletes the removes that are then
    /// complete.
    pub(super) fn remove_arrived(&mut self, clock: &VersionVector, foreign: &[Dot]) {
        for (dots, removals) in core::mem::take(&mut self.0) {
            let missing = missing(&dots, clock, foreign);
            if !missing.is_empty() {
                self.0.entry(missing).or_default().extend(removals);
            }
        }
    }

    pub(super) fn join(&mut self, other: &Self) {
        for (dots, removals) in &other.0 {
            self.0.entry(dots.clone()).or_default().extend(removals.iter().cloned());
        }
    }

    pub(super) fn removals(&self) -> impl Iterator<Item = (VersionVector, &Removal)> {
        self.0.iter().flat_map(|(dots, removals)| {
            let dots: VersionVector = dots.iter().copied().collect();
            removals.iter().map(move |removal| (dots.clone(), removal))
        })
    }

    pub(super) fn remove_completed(&mut self, clock: &VersionVector) {
        self.0.retain(|dots, _| !dots.iter().all(|&dot| clock.contains(dot)));
    }
}
