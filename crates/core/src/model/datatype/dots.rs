//! The merge rule that all observed-remove types share.

use alloc::collections::{BTreeMap, BTreeSet};

use smallvec::SmallVec;

use super::{Flag, Map, Set};
use crate::model::version::{Dot, VersionVector};

/// A part of a value that exists as long as at least one of its dots does, as defined by Almeida, Shoker and
/// Baquero (section 7). Merging two copies takes the clocks of their values: a dot that is in a copy's clock
/// but not in the copy was removed there.
pub(super) trait DotStore {
    /// Merges two copies. `clock` belongs to the value that contains this copy, and `other_clock` to the
    /// value that contains `other`.
    #[must_use]
    fn merge(&self, clock: &VersionVector, other: &Self, other_clock: &VersionVector) -> Self;

    /// Removes everything that was written by dots in `seen`.
    fn remove_dots(&mut self, seen: &VersionVector);

    fn is_empty(&self) -> bool;
}

/// A sorted list of dots without duplicates. Nearly all have one dot, which needs no allocation.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct DotSet(SmallVec<[Dot; 1]>);

impl DotSet {
    pub fn dots(&self) -> &[Dot] {
        &self.0
    }

    /// Replaces all dots with `dot`, whose writer has seen all of them.
    pub(super) fn replace(&mut self, dot: Dot) {
        self.0.clear();
        self.0.push(dot);
    }

    pub(super) fn remove_all(&mut self, dots: &BTreeSet<Dot>) {
        self.0.retain(|dot| !dots.contains(dot));
    }
}

impl FromIterator<Dot> for DotSet {
    fn from_iter<I: IntoIterator<Item = Dot>>(dots: I) -> Self {
        let mut dots: SmallVec<[Dot; 1]> = dots.into_iter().collect();
        dots.sort_unstable();
        dots.dedup();
        Self(dots)
    }
}

impl DotStore for DotSet {
    fn merge(&self, clock: &VersionVector, other: &Self, other_clock: &VersionVector) -> Self {
        // A dot stays unless the other copy has removed it, that is, has seen it and no longer has it.
        let stays = |dot: &Dot, others: &Self, seen: &VersionVector| {
            others.0.binary_search(dot).is_ok() || !seen.contains(*dot)
        };
        let own = self.0.iter().filter(|dot| stays(dot, other, other_clock));
        let added = other.0.iter().filter(|dot| stays(dot, self, clock));
        own.chain(added).copied().collect()
    }

    fn remove_dots(&mut self, seen: &VersionVector) {
        self.0.retain(|dot| !seen.contains(*dot));
    }

    fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

/// Merges the parts of a set or map key by key. A part without dots is removed.
impl<K: Clone + Ord, V: DotStore + Clone> DotStore for BTreeMap<K, V> {
    fn merge(&self, clock: &VersionVector, other: &Self, other_clock: &VersionVector) -> Self {
        let own = self.iter().map(|(key, part)| match other.get(key) {
            Some(others) => (key, part.merge(clock, others, other_clock)),
            None => (key, without_dots(part, other_clock)),
        });
        let added = other
            .iter()
            .filter(|(key, _)| !self.contains_key(key))
            .map(|(key, part)| (key, without_dots(part, clock)));

        own.chain(added)
            .filter(|(_, part)| !part.is_empty())
            .map(|(key, part)| (key.clone(), part))
            .collect()
    }

    fn remove_dots(&mut self, seen: &VersionVector) {
        self.retain(|_, part| {
            part.remove_dots(seen);
            !part.is_empty()
        });
    }

    fn is_empty(&self) -> bool {
        self.is_empty()
    }
}

/// Returns what remains of `part` after a merge with a value that lacks it, and has the clock `seen`.
fn without_dots<V: DotStore + Clone>(part: &V, seen: &VersionVector) -> V {
    let mut part = part.clone();
    part.remove_dots(seen);
    part
}

/// Implements [`DotStore`] for newtypes around one.
macro_rules! delegate_dot_store {
    ($($wrapper:ty),*) => {
        $(impl DotStore for $wrapper {
            fn merge(&self, clock: &VersionVector, other: &Self, other_clock: &VersionVector) -> Self {
                Self(self.0.merge(clock, &other.0, other_clock))
            }

            fn remove_dots(&mut self, seen: &VersionVector) {
                self.0.remove_dots(seen);
            }

            fn is_empty(&self) -> bool {
                self.0.is_empty()
            }
        })*
    };
}

delegate_dot_store!(Flag, Map, Set);
