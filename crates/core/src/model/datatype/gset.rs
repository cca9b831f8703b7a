//! Grow-only sets, from which only a delete of the key removes elements.
//!
//! Each element carries the dots of its latest adds, so a delete removes exactly those that its client had
//! seen. Release 0.1.5 drops these dots, which has two consequences:
//!
//! - A set has dots on all of its elements, or on none. One without dots keeps its content, until an update
//!   gives every element the dot of the version that holds it.
//! - Two replicas can thus give one add different dots. A merge therefore never concludes that an element
//!   was removed, as that of a [`Set`] does. It takes the union, and the sibling deletes are applied again.

use alloc::collections::BTreeMap;
use core::fmt;
use core::hash::{Hash, Hasher};

use bytes::Bytes;

use super::dots::DotStore;
use super::{DotSet, Set};
use crate::model::version::{Dot, VersionVector};

/// A grow-only set.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct GSet(Set);

impl GSet {
    /// Creates a set from elements and their dots. If any element has none, all dots are dropped.
    pub fn new(set: Set) -> Self {
        let mut set = Self(set);
        if set.0.0.values().any(DotSet::is_empty) {
            set.set_dots(&DotSet::default());
        }
        set
    }

    pub fn as_set(&self) -> &Set {
        &self.0
    }

    pub fn elements(&self) -> impl Iterator<Item = &Bytes> {
        self.0.elements()
    }

    /// Gives every element the same `dots`.
    pub(super) fn set_dots(&mut self, dots: &DotSet) {
        for own in self.0.0.values_mut() {
            own.clone_from(dots);
        }
    }

    /// Adds `element`. There must be a `dot` exactly if the other elements have dots.
    pub(super) fn add(&mut self, dot: Option<Dot>, element: Bytes) {
        self.0.0.insert(element, dot.into_iter().collect());
    }

    /// Returns the union, in which an element has the latest dot of each actor that added it.
    #[must_use]
    pub(super) fn merge(&self, other: &Self) -> Self {
        let mut merged: BTreeMap<Bytes, DotSet> = self.0.0.clone();
        for (element, theirs) in &other.0.0 {
            let own = merged.entry(element.clone()).or_insert_with(|| theirs.clone());
            if own != theirs {
                let latest: VersionVector = own.dots().iter().chain(theirs.dots()).copied().collect();
                *own = latest.entries().iter().copied().collect();
            }
        }
        Self(Set(merged))
    }

    /// Applies `remove` to the dots of each element, and removes the elements that had no others.
    pub(super) fn remove_attempts(&mut self, remove: impl Fn(&[u8], &mut DotSet)) {
        self.0.0.retain(|element, own| {
            let had_dots = !own.is_empty();
            remove(element, own);
            !had_dots || !own.is_empty()
        });
    }

    /// Removes the elements that have dots, all of which are in `seen`.
    pub(super) fn remove_dots(&mut self, seen: &VersionVector) {
        self.0.0.retain(|_, dots| {
            let had_dots = !dots.is_empty();
            dots.remove_dots(seen);
            !had_dots || !dots.is_empty()
        });
    }
}

/// Collects elements without dots.
impl FromIterator<Bytes> for GSet {
    fn from_iter<I: IntoIterator<Item = Bytes>>(elements: I) -> Self {
        let without_dots = elements.into_iter().map(|element| (element, DotSet::default()));
        Self(Set(without_dots.collect()))
    }
}

/// Hashes only the elements, so that digests are those of release 0.1.5.
impl Hash for GSet {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        self.0.0.len().hash(hasher);
        for element in self.elements() {
            element.hash(hasher);
        }
    }
}

impl fmt::Debug for GSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.elements()).finish()
    }
}
